#include "tests/sim/checks/logged.h"

#include "actors/backup/backup.h"
#include "actors/manifest/intake_internal.h"
#include "actors/manifest/manifest.h"
#include "base/crypto/cipher.h"
#include "base/wal/wal.h"
#include "tests/sim/checks/inspect.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/world.h"

#include <fcntl.h>

/* The records since the last flush. */
struct log {
    struct bytes changes; /* each after its length */
    size_t complete;      /* the length of the changes whose group has an end */
    struct bytes end;     /* of the last group */
};

static enum outcome
on_record(void *context, const struct wal_record *record, struct report *report)
{
    struct log *self = context;

    (void) report;
    if (record->type == INTAKE_CHANGE) {
        bytes_add(&self->changes, (struct view){ (char *) &record->data.length, sizeof(size_t) });
        bytes_add(&self->changes, record->data);
        return DONE;
    }
    if (record->type == INTAKE_FLUSHED)
        self->changes.length = 0;
    self->complete = self->changes.length;
    self->end.length = 0;
    bytes_add(&self->end, record->data);
    return DONE;
}

/* Read the log in no simulated time, and leave the world's random numbers alone. */
static struct view
log_read(struct log *self, unsigned place)
{
    void (*const took)(uint64_t) = sim_disk_took;
    const struct random random = world->random;
    const struct disk *const was = disk;
    char *path = memory_print("%s/" INTAKE_NAME, settings_root(&world->settings, place));
    struct wal_found found;
    struct report ignored;
    int directory;

    *self = (struct log){ .complete = 0 };
    sim_disk_took = NULL;
    disk = &sim_disk;
    directory = disk->openat(AT_FDCWD, path, O_RDONLY | O_DIRECTORY, 0);
    if (directory >= 0) {
        wal_read(directory, on_record, self, &found, &ignored);
        disk->close(directory);
    }
    disk = was;
    sim_disk_took = took;
    world->random = random;
    free(path);
    return (struct view){ self->changes.at, self->complete };
}

static void
log_fini(struct log *self)
{
    bytes_free(&self->changes);
    bytes_free(&self->end);
}

static bool
next_change(struct view *rest, struct message *item, struct view *stored)
{
    if (rest->length == 0)
        return false;
    memcpy(&stored->length, rest->at, sizeof stored->length);
    stored->at = rest->at + sizeof stored->length;
    *rest = view_after(*rest, sizeof stored->length + stored->length);
    return message_next(stored, item);
}

/* Describe the plain content of a change. False: the change writes no readable file. */
static bool
describe(struct keys *keys, const struct message_item *item, struct view content,
    struct snapshot_entry *entry)
{
    char *path = view_dup(item->path);
    struct bytes plain = { 0 };
    struct report ignored;
    bool is_file = item->kind == (snapshot_is_prior(path) ? NO_ROW : PUT);

    if (is_file && keys) {
        is_file = cipher_decrypt(keys, snapshot_owner(path), content, &plain, &ignored) == DONE;
        content = bytes_view(&plain);
    }
    entry->size = content.length;
    hash_print(content.at ? content.at : "", content.length, entry->hash);
    bytes_free(&plain);
    free(path);
    return is_file;
}

static struct keys *
keys_for(unsigned place, struct view changes)
{
    return changes.length > 0 && settings_encrypts(&world->settings, place) ? inspect_keys() : NULL;
}

bool
logged_has(unsigned place, const char *path, struct view content)
{
    struct log log;
    struct view rest = log_read(&log, place), stored;
    struct keys *keys = keys_for(place, rest);
    struct snapshot_entry wanted, entry;
    struct message m;
    bool has = false;

    hash_print(content.at, content.length, wanted.hash);
    while (next_change(&rest, &m, &stored))
        if (view_is(m.item.path, path))
            has = describe(keys, &m.item, stored, &entry) && strcmp(entry.hash, wanted.hash) == 0;
    keys_free(&keys);
    log_fini(&log);
    return has;
}

void
logged_add(unsigned place, struct snapshot *snapshot, struct bytes *redone)
{
    struct log log;
    struct view rest = log_read(&log, place), end = bytes_view(&log.end), stored;
    struct keys *keys = keys_for(place, rest);
    struct message head = { .tag = SEGMENT }, m;

    if (rest.length > 0 && message_next(&end, &head))
        message_append(&head, redone);
    while (next_change(&rest, &m, &stored)) {
        struct snapshot_entry entry = { .path = NULL };

        if (describe(keys, &m.item, stored, &entry)) {
            entry.path = memory_print(PRIOR_DIRECTORY "/logged/%zu", rest.length);
            snapshot_add(snapshot, &entry);
        }
        if (!item_is_history(&(struct item){ .row = m.item })) {
            m.item.state = ITEM_APPLIED;
            m.item.series = head.segment.series;
        }
        message_append(&m, redone);
    }
    snapshot_sort(snapshot);
    keys_free(&keys);
    log_fini(&log);
}
