#include "actors/recovery/stages.h"

#include "actors/encryption/file_header.h"
#include "actors/journal/notes.h"
#include "backends/encrypted/encrypted.h"
#include "backends/place/aside.h"
#include "backends/place/walk.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/names/object.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#define LIST_NAME "stages"

enum { LIST_BYTES_MAX = 64 << 20 };

struct stage {
    char *path;
    struct entry entry;
    char *origin;               /* the client's path; NULL: we need not keep the stage */
    struct fingerprint content; /* only with a catalog */
    char *row_path;             /* of a row with that content; or NULL */
};

struct stages {
    struct stage *at;
    size_t count;
    struct bytes list;
};

/* ---- the list ------------------------------------------------------------------------------ */

void
stages_list_add(struct bytes *list, const char *stage, const char *lacking_path)
{
    if (!path_is_under(view_of(stage), view_of(STAGE_DIRECTORY)))
        return;
    bytes_add(list, path_name(view_of(stage)));
    bytes_add(list, (struct view){ lacking_path, strlen(lacking_path) + 1 });
}

/* The list only spares false alarms and gives names, so one that we cannot read counts as empty. */
static struct bytes
read_list(const char *directory)
{
    char *path = memory_print("%s/" LIST_NAME, directory);
    struct bytes list = { NULL, 0, 0 };
    size_t length;
    char *text = disk_read_file(path, LIST_BYTES_MAX, &length);

    if (text)
        bytes_add(&list, (struct view){ text, length });
    free(text);
    free(path);
    return list;
}

enum outcome
stages_list_save(const struct bytes *entries, const char *directory, struct report *report)
{
    char *path = memory_print("%s/" LIST_NAME, directory);
    struct bytes list = read_list(directory);
    enum outcome outcome = DONE;

    bytes_add(&list, bytes_view(entries));
    if (!disk_replace_file(path, list.at, list.length))
        outcome = report_errno(report, errno, "cannot write %s", path);
    bytes_free(&list);
    free(path);
    return outcome;
}

/* Return the listed path of the stage, which may be empty; or NULL. */
static const char *
find_in_list(struct bytes *list, const char *number)
{
    const char *text = bytes_text(list), *found = NULL;

    for (const char *entry = text; entry < text + list->length; entry += strlen(entry) + 1)
        if (view_is((struct view){ entry, strcspn(entry, "/") }, number))
            found = entry + strlen(number);
    return found;
}

/* ---- the stages ---------------------------------------------------------------------------- */

static enum outcome
list_stages(struct blocking stored, struct stages *all, struct report *report)
{
    enum outcome outcome;
    struct walk walk;

    walk_init(&walk, stored.kind, stored.backend, STAGE_DIRECTORY);
    walk.fiber = stored.fiber;
    walk.shows_internal = true;
    while (walk_next(&walk) == WALK_ENTRY) {
        all->at = memory_resize(all->at, (all->count + 1) * sizeof *all->at);
        all->at[all->count++] = (struct stage){ view_dup(view_of(walk.path)), .entry = walk.entry };
    }
    *report = walk.report;
    outcome = is_absent(walk.outcome, report) ? DONE : walk.outcome;
    walk_fini(&walk);
    return outcome;
}

/* A file may have several names among the stages, for example after a rename. */
static bool
has_name_in_tree(struct blocking stored, const struct stages *all, const struct stage *stage)
{
    struct stat status;
    size_t names = 0;

    for (const struct stage *other = all->at; other < all->at + all->count; other++)
        names += other->entry.version == stage->entry.version;
    return disk->statat(stored.kind->directory(stored.backend), stage->path + 1, &status) == 0 &&
        status.st_nlink > names;
}

/* Return a path in the account whose key opens the stage. Without a key, guess the usual one. */
static char *
make_up_path(struct blocking stored, struct keys *keys, const struct stage *stage)
{
    const uint64_t id = stage->entry.version;
    struct file_header header;
    struct report ignored;
    struct walk accounts;
    char *path = NULL;

    file_header_read(&header, stored, stage->path, 0, &ignored);
    if (header.view.length == 0)
        return memory_print("/unnamed-%016" PRIx64, id);
    walk_init(&accounts, stored.kind, stored.backend, "/");
    accounts.fiber = stored.fiber;
    while (!path && keys && walk_next(&accounts) == WALK_ENTRY) {
        char *candidate = memory_print("%s/unnamed-%016" PRIx64, accounts.path, id);

        if (file_header_root(keys, candidate, header.view) != KEY_UNKNOWN)
            path = candidate;
        else
            free(candidate);
        walk_prune(&accounts);
    }
    walk_fini(&accounts);
    return path ? path : memory_print("/default/unnamed-%016" PRIx64, id);
}

/*
 * Return the client's path of a stage that we must keep, or NULL. A stage is named by a number, unlike
 * the pins and the probe beside it. No backup ever gets the part of an upload, so we do not miss it.
 */
static char *
find_origin(const struct stage_search *search, struct stages *all, const struct stage *stage)
{
    const struct blocking stored = encrypted_unwrap(search->primary);
    const char *number = stage->path + sizeof STAGE_DIRECTORY;
    const char *listed = find_in_list(&all->list, number);

    if (stage->entry.is_directory || stage->entry.is_placeholder ||
        number[strspn(number, "0123456789abcdef")] != '\0' || has_name_in_tree(stored, all, stage))
        return NULL;
    if (!listed)
        return make_up_path(stored, search->keys, stage);
    return path_flaw(view_of(listed)) || path_is_in_uploads(view_of(listed))
        ? NULL
        : view_dup(view_of(listed));
}

/* The hash of a damaged stage stays unknown. */
static void
hash_stage(struct blocking primary, struct stage *stage)
{
    struct verification reading = { .path = stage->path, .owner = stage->origin };
    struct lookup plain = { .path = stage->path };
    struct report ignored;

    if (blocking_lookup(primary, &plain, &ignored) != DONE)
        return;
    stage->content.size = plain.entry.size;
    if (verify_copy(primary, &reading, &stage->content, &ignored) == DONE)
        content_hash_result(reading.hash, stage->content.hash);
    verification_fini(&reading);
}

static bool
match_row(void *stages, const struct catalog_row *row)
{
    struct stages *all = stages;

    for (struct stage *stage = all->at; stage < all->at + all->count; stage++)
        if (fingerprint_is_known(&stage->content) &&
            memcmp(row->hash, stage->content.hash, CONTENT_HASH_BYTES) == 0) {
            free(stage->row_path);
            stage->row_path = view_dup(view_of(row->path));
        }
    return true;
}

/* Return true if the server has the stage's content. A missing file keeps its row, too. */
static bool
is_served(const struct stage_search *search, const struct stage *stage)
{
    struct verification reading = { .path = stage->row_path };
    struct report ignored;
    const bool has_content = stage->row_path &&
        (!search->lacks_files ||
            verify_copy(search->primary, &reading, &stage->content, &ignored) == DONE);

    verification_fini(&reading);
    return has_content;
}

/* A backup's row cannot tell two writes with the same content apart, so it explains neither. */
static bool
is_in_history(const struct stage_search *search, const struct stages *all,
    const struct stage *stage)
{
    for (const struct stage *other = all->at; other < all->at + all->count; other++)
        if (other->entry.version != stage->entry.version &&
            memcmp(other->content.hash, stage->content.hash, CONTENT_HASH_BYTES) == 0 &&
            other->entry.mtime_ns == stage->entry.mtime_ns)
            return false;
    return search->catalog &&
        search->is_in_history(search->context, search->primary.fiber, stage->origin,
            &stage->content, stage->entry.mtime_ns);
}

static enum outcome
keep_stage(struct blocking primary, const struct stage *stage, struct report *report)
{
    char *name = aside_name_of_unreplicated(stage->origin, stage->entry.version);
    const enum outcome outcome = aside_link(primary, "primary", 1,
        &(struct verification){ .path = stage->path, .entry = stage->entry }, name, report);

    free(name);
    return outcome;
}

enum outcome
stages_keep(const struct stage_search *search, struct report *report)
{
    const struct blocking primary = search->primary;
    struct stages all = { .count = 0 };
    /* A primary in a bucket answers a write only once the object has its path. */
    enum outcome outcome =
        primary.kind->directory ? list_stages(encrypted_unwrap(primary), &all, report) : DONE;

    if (search->directory)
        all.list = read_list(search->directory);
    for (size_t i = 0; i < all.count; i++) {
        all.at[i].origin = find_origin(search, &all, &all.at[i]);
        if (all.at[i].origin && search->catalog)
            hash_stage(primary, &all.at[i]);
    }
    if (all.count > 0 && search->catalog)
        catalog_rows_after(search->catalog, journal_hidden_position(search->catalog), match_row,
            &all);
    for (size_t i = 0; i < all.count; i++) {
        if (outcome == DONE && all.at[i].origin && !is_served(search, &all.at[i]) &&
            !is_in_history(search, &all, &all.at[i]))
            outcome = keep_stage(primary, &all.at[i], report);
        free(all.at[i].path);
        free(all.at[i].origin);
        free(all.at[i].row_path);
    }
    free(all.at);
    bytes_free(&all.list);
    return outcome == DONE && all.count > 0 ? blocking_flush(primary, report) : outcome;
}
