/*
 * rollback - notices that an older copy has replaced the files of the primary, or `.knarr`.
 *
 * The markers tell two runs of the server apart (backends/place/marker.h).  Within a run,
 * only the highest change tells. Each checkpoint writes that number to
 * /.knarr-place-seq and to the catalog. A lower number in the file stops the start
 * (backends/place/ownership.c). A bucket gets each number above 0 as a name (seq_name.h).
 *
 * The primary's number is durable in the journal before the file gets the number, and durable in
 * the file before the catalog gets the number. So no crash looks like a rollback. A number above
 * the end of the journal shows an older `.knarr`.
 *
 * The primary's file is separate from the marker, because a power cut may leave the file empty.
 */

#include "actors/journal/primary/primary_internal.h"

#include "backends/place/place.h"
#include "base/memory.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

static enum outcome
write_seq(struct journal *self, struct step *step)
{
    const enum outcome outcome = step_change(step,
        (struct change){ .kind = PUT, .path = PLACE_SEQ, .size = strlen(step->text), .mode = 0600 },
        step->text);

    self->primary->rollback.is_written = outcome == DONE;
    return outcome;
}

static enum outcome
store_name(struct journal *self, struct step *step)
{
    struct rollback *rollback = &self->primary->rollback;
    const struct seq_name next = { PRIMARY_TAG, rollback->seq };
    const enum outcome outcome =
        seq_name_store(step->place, &rollback->name, next, primary_number(self), &step->report);

    rollback->is_written = outcome == DONE;
    return outcome;
}

void
rollback_note_primary(struct journal *self)
{
    struct rollback *rollback = &self->primary->rollback;

    if (!rollback->is_on || (rollback->is_written && rollback->seq == self->durable_seq))
        return;
    assert(rollback->seq <= self->durable_seq);
    rollback->seq = self->durable_seq;
    if (self->primary_kind->traits & HAS_NO_NETWORK || rollback->seq == 0)
        primary_start(self,
            (struct step){ .run = write_seq,
                .path = PLACE_SEQ,
                .text = memory_print("%" PRIu64 "\n", rollback->seq) });
    else
        primary_start(self, (struct step){ .run = store_name, .path = SEQ_NAME_DIRECTORY });
}

/*
 * Copy the number from the primary's file to the catalog, but only for a disk. A bucket's listing may
 * lag, and show an older number.
 */
enum outcome
rollback_commit(struct journal *self, struct report *report)
{
    if (!self->primary->rollback.is_written || !(self->primary_kind->traits & HAS_NO_NETWORK))
        return DONE;
    return catalog_set_number(self->catalog, PRIMARY_SEQ, self->primary->rollback.seq, report);
}
