/*
 * compare - handle the findings when a backup is compared with a tree of the primary.
 *
 * The reader reports the primary's files. The backup's store finds the files that the primary does
 * not have. In an unreadable part, no file is copied or removed; that part is enqueued separately.
 */

#include "actors/journal/journal_internal.h"

#include "actors/policy/plan.h"
#include "base/log.h"

static void
log_passed(const struct journal *self, unsigned backup, const char *path, struct view reason)
{
    char *text = view_dup(reason);

    LOG(WARN, "not_compared", "backup=%s path=%s reason=%s", self->backups[backup].name,
        log_quote(path), log_quote(text));
    free(text);
}

static void
found(struct journal *self, unsigned backup, const struct message_place *place)
{
    char *path = view_dup(place->path);

    if (place->is_directory || !plan_rule(self->conf, backup, path, place->size))
        queue_walk_found(self->queues, backup, path, place->size);
    free(path);
}

static void
found_closed(struct journal *self, unsigned backup, const struct message_unlisted *closed)
{
    char *path = view_dup(closed->path);

    if (queue_walk_closed(self->queues, backup, path, closed->reason))
        log_passed(self, backup, path, closed->reason);
    free(path);
}

void
on_walked(void *arg, struct envelope *envelope)
{
    const struct message_walked *m = &envelope_message(envelope)->walked;
    struct view body = body_view(envelope_body(envelope));
    unsigned backup = (unsigned) (m->ticket % BACKUPS_MAX);
    struct journal *self = arg;
    struct message message;

    if (m->ticket >= OLDER_TICKET) {
        older_walked(self, m, body);
        return;
    }
    if (m->ticket & OWN_ATTEMPT) {
        migrate_walked(self, m, body);
        return;
    }
    if (backup >= self->backup_count ||
        queue_walk_number(self->queues, backup) != m->ticket / BACKUPS_MAX)
        return;
    if (m->outcome != DONE) {
        queue_walk_failed(self->queues, backup, m->outcome, m->cause, m->reason);
        return;
    }
    while (message_next(&body, &message)) {
        if (message.tag == PLACE)
            found(self, backup, &message.place);
        else if (message.tag == UNLISTED)
            found_closed(self, backup, &message.unlisted);
    }
    queue_walk_paged(self->queues, backup, m->more, m->next);
}

void
on_passed(void *arg, struct envelope *envelope)
{
    const struct message_passed *m = &envelope_message(envelope)->passed;
    struct journal *self = arg;
    const unsigned backup = journal_backup_of(self, m->store);
    char *path;

    if (backup >= self->backup_count)
        return;
    path = view_dup(m->path);
    if (queue_passed(self->queues, backup, m->attempt, path, m->is_directory, m->reason))
        log_passed(self, backup, path, m->reason);
    free(path);
}
