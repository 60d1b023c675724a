#include "actors/journal/alarm/lost_hashes.h"

#include "base/memory.h"

#include <stdlib.h>
#include <string.h>
#include <uthash.h>

/* The saved form is an array of these. */
struct record {
    uint64_t digest, files;
    uint64_t at_ns; /* when the last of these files was lost */
};

struct lost_content {
    struct record record;
    UT_hash_handle hh;
};

static struct lost_content *
find(const struct lost_hashes *self, uint64_t digest)
{
    struct lost_content *content;

    HASH_FIND(hh, self->table, &digest, sizeof digest, content);
    return content;
}

static void
add(struct lost_hashes *self, struct record record)
{
    struct lost_content *content = find(self, record.digest);

    if (!content) {
        content = memory_new(sizeof *content);
        content->record.digest = record.digest;
        HASH_ADD(hh, self->table, record.digest, sizeof record.digest, content);
    }
    content->record.files += record.files;
    content->record.at_ns = record.at_ns;
}

static void
forget(struct lost_hashes *self, struct lost_content *content)
{
    HASH_DEL(self->table, content);
    free(content);
    self->is_unsaved = true;
}

void
lost_hashes_clear(struct lost_hashes *self)
{
    while (self->table)
        forget(self, self->table);
}

size_t
lost_hashes_count(const struct lost_hashes *self)
{
    return HASH_COUNT(self->table);
}

void
lost_hashes_add(struct lost_hashes *self, uint64_t digest, uint64_t at_ns)
{
    add(self, (struct record){ digest, .files = 1, .at_ns = at_ns });
    self->is_unsaved = true;
}

void
lost_hashes_add_all(struct lost_hashes *self, const struct lost_hashes *more)
{
    for (const struct lost_content *content = more->table; content; content = content->hh.next)
        add(self, content->record);
    self->is_unsaved = true;
}

uint64_t
lost_hashes_time(const struct lost_hashes *self, uint64_t digest)
{
    const struct lost_content *content = find(self, digest);

    return content ? content->record.at_ns : 0;
}

void
lost_hashes_take(struct lost_hashes *self, uint64_t digest)
{
    struct lost_content *content = find(self, digest);

    if (--content->record.files == 0)
        forget(self, content);
    self->is_unsaved = true;
}

void
lost_hashes_keep_bursts(struct lost_hashes *self, const struct bursts *bursts)
{
    const uint64_t kept_from_ns =
        bursts->deferred.start_ns > 0 ? bursts->deferred.start_ns : bursts->latest.start_ns;
    struct lost_content *content, *next;

    HASH_ITER(hh, self->table, content, next)
    {
        const uint64_t at_ns = content->record.at_ns;

        if (!burst_covers(&bursts->worst, at_ns) && at_ns < kept_from_ns)
            forget(self, content);
    }
}

struct bytes
lost_hashes_save(struct lost_hashes *self)
{
    struct bytes saved = { NULL, 0, 0 };

    for (const struct lost_content *content = self->table; content; content = content->hh.next)
        bytes_add(&saved, (struct view){ (const char *) &content->record, sizeof(struct record) });
    self->is_unsaved = false;
    return saved;
}

void
lost_hashes_load(struct lost_hashes *self, struct view saved)
{
    for (struct record record; saved.length >= sizeof record;) {
        memcpy(&record, saved.at, sizeof record);
        add(self, record);
        saved = view_after(saved, sizeof record);
    }
}
