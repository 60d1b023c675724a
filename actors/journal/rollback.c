/*
 * rollback - notices that an older copy has replaced the files of the primary, or `.knarr`.
 *
 * Lives in the markers tell two runs of the server apart (actors/place/marker.h).  Within a run,
 * only the highest change tells.  Each checkpoint writes that number to
 * /.knarr-place-seq and to the catalog. A lower number in the file stops the start
 * (actors/place/judge.c).
 *
 * The primary's number is durable in the journal before the file gets the number, and durable in
 * the file before the catalog gets the number.  So no crash looks like a rollback.  A number above
 * the end of the journal shows an older `.knarr`.
 *
 * The primary's file is separate from the marker, because a power cut may leave the file empty.
 */

#include "actors/journal/journal_internal.h"

#include "actors/place/place.h"
#include "base/log.h"

#include <inttypes.h>
#include <stdio.h>

enum { TEXT_BYTES = 32 };

void
rollback_note_primary(struct journal *self)
{
    struct rollback *rollback = &self->rollback;
    char text[TEXT_BYTES];
    struct body body;

    if (!rollback->is_on || (rollback->is_written && rollback->seq == self->durable_seq))
        return;
    rollback->attempt = OWN_ATTEMPT | self->next_own++;
    rollback->seq = self->durable_seq;
    rollback->is_written = false;
    snprintf(text, sizeof text, "%" PRIu64 "\n", rollback->seq);
    body_copy(&body, view_of(text));
    host_post(self->host, "store/0",
        &(struct message){
            .tag = APPLY,
            .apply = { .attempt = rollback->attempt,
                .kind = PUT,
                .path = view_of(PLACE_SEQ),
                .size = view_of(text).length,
                .mode = 0600,
                .inlined = true },
        },
        &body);
}

bool
rollback_applied(struct journal *self, const struct message_applied *m)
{
    if (m->attempt != self->rollback.attempt)
        return false;
    self->rollback.is_written = m->outcome == DONE;
    return true;
}

/* In a bucket, a late request may bring an older number back. */
enum outcome
rollback_commit(struct journal *self, struct report *report)
{
    if (!self->rollback.is_written || !(self->primary.wraps->traits & ENDS_AT_ONCE))
        return DONE;
    return catalog_set_number(self->catalog, PRIMARY_SEQ, self->rollback.seq, report);
}
