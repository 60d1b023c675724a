#include "actors/journal/alarm/overwritten.h"

#include "base/memory.h"

#include <stdlib.h>
#include <string.h>
#include <uthash.h>

/* The saved form is an array of these. */
struct record {
    uint64_t digest, files;
    uint64_t at_ns; /* when the last of these files was overwritten */
};

struct overwritten_content {
    struct record record;
    UT_hash_handle hh;
};

static struct overwritten_content *
find(const struct overwritten *self, uint64_t digest)
{
    struct overwritten_content *content;

    HASH_FIND(hh, self->table, &digest, sizeof digest, content);
    return content;
}

static void
add(struct overwritten *self, struct record record)
{
    struct overwritten_content *content = find(self, record.digest);

    if (!content) {
        content = memory_new(sizeof *content);
        content->record.digest = record.digest;
        HASH_ADD(hh, self->table, record.digest, sizeof record.digest, content);
    }
    content->record.files += record.files;
    content->record.at_ns = record.at_ns;
}

static void
forget(struct overwritten *self, struct overwritten_content *content)
{
    HASH_DEL(self->table, content);
    free(content);
}

void
overwritten_fini(struct overwritten *self)
{
    while (self->table)
        forget(self, self->table);
}

size_t
overwritten_count(const struct overwritten *self)
{
    return HASH_COUNT(self->table);
}

void
overwritten_add(struct overwritten *self, uint64_t digest, uint64_t at_ns)
{
    add(self, (struct record){ digest, .files = 1, .at_ns = at_ns });
    self->is_unsaved = true;
}

bool
overwritten_take(struct overwritten *self, uint64_t digest, const struct bursts *bursts)
{
    struct overwritten_content *content = find(self, digest);

    if (!content || !bursts_worst_covers(bursts, content->record.at_ns))
        return false;
    if (--content->record.files == 0)
        forget(self, content);
    self->is_unsaved = true;
    return true;
}

struct bytes
overwritten_save(struct overwritten *self, const struct bursts *bursts)
{
    struct overwritten_content *content, *next;
    struct bytes saved = { NULL, 0, 0 };

    HASH_ITER(hh, self->table, content, next)
    {
        const struct record *record = &content->record;

        if (bursts_worst_covers(bursts, record->at_ns) || record->at_ns >= bursts->latest.start_ns)
            bytes_add(&saved, (struct view){ (const char *) record, sizeof *record });
        else
            forget(self, content);
    }
    self->is_unsaved = false;
    return saved;
}

void
overwritten_load(struct overwritten *self, struct view saved)
{
    for (struct record record; saved.length >= sizeof record;) {
        memcpy(&record, saved.at, sizeof record);
        add(self, record);
        saved = view_after(saved, sizeof record);
    }
}
