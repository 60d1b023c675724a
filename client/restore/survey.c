/*
 * survey - looks at both trees before a restore changes anything. It checks the users' names, finds the
 * logs of databases, counts the bytes, and learns whether the backups reach the time.
 */
#include "client/restore/step.h"

#include <xxhash.h>

enum { LARGE_FILES = 256, LARGE_BYTES = 64 << 20 };

struct survey {
    struct restore *restore;
    uint64_t files, bytes;
};

void
restore_note_log(struct restore *self, const char *path)
{
    AUTO_FREE char *database = database_of_log(path);

    if (database)
        text_set_add(&self->logged, database);
}

static void
survey_entry(struct restore *self, const struct target_entry *entry)
{
    if (!entry->is_directory)
        restore_note_log(self, entry->path);
}

/* A *stamp* tells that a file has only moved with its directory, which changes none of its times. */
static uint64_t
stamp_of(const char *path, uint64_t size, uint64_t mtime_ns)
{
    const char *name = strrchr(path, '/');

    return XXH3_64bits_withSeed(name, strlen(name), size ^ mtime_ns);
}

static int
compare_stamps(const void *one, const void *other)
{
    return memcmp(one, other, sizeof(uint64_t));
}

bool
restore_had_file(const struct restore *self, const char *path, uint64_t size, uint64_t mtime_ns)
{
    const uint64_t stamp = stamp_of(path, size, mtime_ns);

    return self->stamps.length > 0 &&
        bsearch(&stamp, self->stamps.at, self->stamps.length / sizeof stamp, sizeof stamp,
            compare_stamps);
}

static void
note_stamp(struct restore *self, const struct earlier_entry *file)
{
    const uint64_t stamp = stamp_of(file->path, file->entry.size, file->entry.mtime_ns);

    bytes_add(&self->stamps, (struct view){ (const char *) &stamp, sizeof stamp });
}

static bool
survey_earlier(void *survey, const struct earlier_entry *found)
{
    struct survey *self = survey;
    struct restore *restore = self->restore;
    const struct restore_options *options = restore->options;

    if (!found->exists || !*found->entry.uri || restore_skips(restore, found->path))
        return true;
    if (options->folder)
        restore_check_names(restore, found->path, &found->entry, false);
    if (found->entry.is_directory)
        return true;
    restore_note_log(restore, found->path);
    if (options->folder && options->has_time)
        note_stamp(restore, found);
    restore->result->is_file |= strcmp(found->path, options->path) == 0;
    options->on_expected(options->context, found->entry.size);
    self->files++;
    self->bytes += found->entry.size;
    return true;
}

/* Return true if the named path is a file that the primary has not changed since the time. */
static bool
is_settled_file(struct restore *self)
{
    struct described present;

    return restore_describe(self, self->options->path, &present) && !present.entry.is_directory &&
        rollback_is_answer(&self->rollback, &present.entry, nullptr);
}

bool
restore_survey(struct restore *self)
{
    const char *path = self->options->path;
    AUTO_FREE char *database = database_of_log(path);
    struct survey found = { .restore = self };
    bool is_certain = restore_list_backups(self, SCOPE_PATH, survey_earlier, &found);

    text_set_add(&self->logged, database ? database : path);
    if (!self->result->is_file) {
        is_certain &= restore_list_backups(self, SCOPE_TREE, survey_earlier, &found);
        self->target->list(self, survey_entry);
    }
    if (self->options->folder && !self->result->is_file)
        restore_survey_primary(self);
    if (self->stamps.length > 0)
        qsort(self->stamps.at, self->stamps.length / sizeof(uint64_t), sizeof(uint64_t),
            compare_stamps);
    if (!is_certain && self->rollback.time.at_ns > 0 && !self->result->is_aborted &&
        !is_settled_file(self))
        self->result->is_uncertain = true;
    return found.files > LARGE_FILES || (found.files > 1 && found.bytes > LARGE_BYTES);
}
