/*
 * rollback - notices that an older copy has replaced the files of a place, or `.knarr`.
 *
 * Lives in the markers tell two runs of the server apart (actors/place/marker.h).  Within a run,
 * only the highest change tells.  The place and the catalog both store that number:
 *
 *     place        file                  written              a lower number than in the catalog
 *     the primary  /.knarr-place-seq     by each checkpoint   stops the start (actors/place/judge.c)
 *     a backup     /.knarr-place         by the store         leads to a comparison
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
    if (m->store > 0 || m->attempt != self->rollback.attempt)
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

/* A power cut may undo the last marker, too.  Then the comparison finds no difference. */
void
rollback_check_backup(struct journal *self, unsigned backup, uint64_t marked_seq)
{
    const struct journal_backup *b = &self->backups[backup];
    char name[TEXT_BYTES];
    struct report report;
    uint64_t known_seq;

    snprintf(name, sizeof name, "marked/%" PRIu32, self->ids[backup]);
    known_seq = catalog_number(self->catalog, name);
    if (marked_seq == known_seq)
        return;
    catalog_set_number(self->catalog, name, marked_seq, &report); /* a failure breaks the catalog */
    if (marked_seq > known_seq || !b->receives)
        return;
    LOG(WARN, "backup_set_back", "backup=%s had=%" PRIu64 " has=%" PRIu64, b->name, known_seq,
        marked_seq);
    if (b->has_history && !(self->spared & (UINT64_C(1) << backup)))
        journal_enqueue(self, backup, REMOVE_TREE, "/", 0); /* compares, and removes nothing */
}
