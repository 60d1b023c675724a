#ifndef ACTORS_READER_INSPECTION_H
#define ACTORS_READER_INSPECTION_H

/*
 * inspection - describes and hashes files of the primary, when the journal asks the reader with
 * INSPECT because their rows lack these facts.
 *
 * A plain local file also gets its block checksums (base/sums/sums.h), if it has none.
 */

#include "actors/reader/source.h"
#include "base/bytes.h"

/*
 * Describe the files, with frequent pauses. `asked` and `found` are the bodies of INSPECT and
 * INSPECTED.
 */
void inspection_run(struct sources *, struct fiber *, bool is_plain, struct view asked,
    struct bytes *found);

#endif
