#ifndef BACKENDS_PLACE_ASIDE_H
#define BACKENDS_PLACE_ASIDE_H
/*
 * aside - sets a file aside before knarr overwrites it by its own decision, as in a repair. Only a
 * client may destroy content, so such a file first gets a second name:
 *
 *     a newer version on a backup    PATH.aside-TIME
 *     an unreplicated write          /.knarr-aside/unreplicated-ID/PATH
 *     any other wrong copy           /.knarr-aside/ID/PATH
 *
 * TIME and ID follow from the file, so a repetition makes no further name. `recover --unlisted`
 * brings the first kind to the primary, and no client or recovery sees the last kind. Both stay
 * until `knarr backup prune` (actors/journal/scans/extra_files.c).
 *
 * A file is *unreplicated* if it dates from before the loss of a primary, and may be an
 * acknowledged write that the present server lacks. Its name says so, because a name outlasts a
 * lost catalog or a promotion. No prune removes it, but `knarr backup rescue` reads it, and then
 * turns it into the last kind.
 */
#include "backends/place/verification.h"
#include "base/names/path.h"

#define ASIDE_DIRECTORY "/" INTERNAL_PREFIX "-aside"
#define ASIDE_INFIX ".aside-"
enum { ASIDE_MODE = 0700 }; /* of ASIDE_DIRECTORY: a file may come from a private directory */

/*
 * Return the second name for a file, which the caller frees. `version` is its entry.version, and a
 * verification (verification.h) describes a copy that has turned out wrong, or newer than its row.
 */
char *aside_name(const char *path, uint64_t version);
char *aside_name_of_unreplicated(const char *path, uint64_t version);
char *aside_name_of(const struct verification *wrong);
char *aside_name_of_newer(const struct verification *newer);

/*
 * Give the copy the second name. Flush before the copy is replaced. `seq` is as in a change, and
 * `owner` names the place in messages. The cause of a failure is never DAMAGED or CONFLICT.
 */
enum outcome aside_link(struct blocking, const char *owner, uint64_t seq,
    const struct verification *, const char *name, struct report *);

/* Visit the files in ASIDE_DIRECTORY. */
typedef void aside_visit(void *context, const char *path, uint64_t size);
void asides_list(struct blocking, aside_visit *, void *context);

#endif
