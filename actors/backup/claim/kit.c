/*
 * kit - stores the server's recovery kit beside the marker (actors/encryption/kit.h).
 *
 * The kit has no row, and the backup cannot read it. We write the file each time the place opens,
 * after each KIT, and when a scan finds other bytes in it. The kits of other keys stay.
 */
#include "actors/backup/claim/claim.h"

#include "base/clock.h"
#include "base/log.h"

enum { RETRY_MS = 1000, BUCKET_RETRY_MS = 60000 };

void
on_kit(void *arg, struct envelope *envelope)
{
    const struct view sealed = body_view(envelope_body(envelope));
    struct backup *self = arg;
    struct stored_kit *kit;

    if (!self->claim || sealed.length > KIT_BYTES_MAX)
        return;
    kit = &self->claim->kit;
    kit->sealed.length = 0;
    bytes_add(&kit->sealed, sealed);
    kit->key = envelope_message(envelope)->kit.key;
    kit->due_ms = 0;
    kit->is_written = false;
}

static bool
has_bytes(struct blocking place, const char *path, struct view wanted)
{
    struct reading reading = { .path = path,
        .into = memory_new(wanted.length),
        .length = wanted.length,
        .is_check = true };
    struct report ignored;
    const bool has = blocking_read(place, &reading, &ignored) == DONE &&
        reading.entry.size == wanted.length &&
        view_equal((struct view){ reading.into, reading.got }, wanted);

    free(reading.into);
    return has;
}

/* Plan the next attempt. One failure may be chance, so only a second one goes into the status. */
static void
note_failure(struct backup *self, const struct report *report)
{
    struct stored_kit *kit = &self->claim->kit;
    const bool is_repeated = ++kit->failures > 1;

    if (kit->due_ms == UINT64_MAX)
        kit->due_ms =
            clock_ms() + (is_repeated && backup_is_bucket(self) ? BUCKET_RETRY_MS : RETRY_MS);
    if (is_repeated)
        report_set(&kit->refusal, RETRY, report->cause, "the kit cannot be written: %s",
            report->text);
    else
        LOG(WARN, "kit_unsaved", "reason=%s", log_quote(report->text));
}

enum outcome
kit_store(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct backup *self = owner;
    struct stored_kit *kit = &self->claim->kit;
    const struct blocking place = backup_place(self, fiber);
    const bool may_be_there = kit->is_written;
    const uint64_t key = kit->key;
    struct bytes sealed = { NULL, 0, 0 }; /* the next KIT may come meanwhile */
    char path[KIT_PATH_BYTES];
    enum outcome outcome = DONE;

    (void) arg;
    bytes_add(&sealed, bytes_view(&kit->sealed));
    kit_path(path, key);
    kit->due_ms = UINT64_MAX;
    kit->is_storing = kit->is_written = true;
    if (sealed.length > 0 && !(may_be_there && has_bytes(place, path, bytes_view(&sealed))))
        outcome = blocking_change(place,
            &(struct change){ .kind = PUT,
                .path = path,
                .seq = ++self->number,
                .size = sealed.length,
                .mode = 0600 },
            sealed.at, report);
    kit->stored_key = outcome == DONE && sealed.length > 0 ? key : 0;
    bytes_free(&sealed);
    kit->is_storing = false;
    if (outcome == DONE) {
        kit->failures = 0;
        kit->refusal.text[0] = '\0';
    } else if (fiber_is_cancelled(fiber)) {
        kit->due_ms = clock_ms() + RETRY_MS;
    } else {
        note_failure(self, report);
    }
    return DONE;
}

static void
on_stored(void *owner, void *arg, enum outcome outcome, const struct report *report)
{
    struct backup *self = owner;

    (void) arg, (void) outcome, (void) report;
    if (self->phase == FOLLOWING)
        rounds_want(self, ROUND_NOW); /* for the flush */
    host_wake_at(self->host, 0);
}

uint64_t
kit_work(struct backup *self)
{
    const struct stored_kit *kit = &self->claim->kit;

    if (kit->sealed.length > 0 && !kit->is_storing && clock_ms() >= kit->due_ms)
        fiber_start(&self->jobs.fibers, kit_store, on_stored, NULL);
    return kit->sealed.length == 0 || kit->is_storing ? UINT64_MAX : kit->due_ms;
}
