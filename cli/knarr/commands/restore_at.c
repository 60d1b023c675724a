/*
 * restore --at: a client reads the files of an earlier time from a backup (base/names/past.h), and
 * writes them to the primary.
 *
 *     the primary has                 without --overwrite     with --overwrite
 *     no such file                    restored                restored
 *     the same file                   nothing                 nothing
 *     another version                 named, and stays        replaced, if the backup has the
 *                                                             primary's version to keep
 *
 * A version has no recorded hash. So it is compared with the same version on the other backups.
 *
 * No file is removed. A restored file keeps its time, so an interrupted restore can start again.
 */

#include "base/clock.h"
#include "base/content_hash.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/past.h"
#include "base/names/uri.h"
#include "cli/knarr/call.h"
#include "cli/knarr/commands/restore.h"
#include "cli/knarr/copy/relay.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/progress.h"
#include "cli/knarr/output/text.h"

#include <stdlib.h>

enum { COARSE_NS = 10000000 }; /* the finest step of exFAT */

static const char *
plain(const char *path)
{
    return past_plain(view_of(path)).at;
}

static bool
is_missing(const struct knarr_result *result)
{
    return result->outcome != KNARR_DONE && strcmp(result->cause, "not_found") == 0;
}

/* After a failed connection, the server is gone. */
static bool
find_uri(struct restoring *all, const char *path, char uri[URI_BYTES_MAX + 1])
{
    if (call_connect_for(all->writer, path, uri))
        return true;
    all->failed += all->writer->status != EXIT_DONE;
    all->is_over |= all->writer->status != EXIT_DONE;
    return false;
}

/* ---- the comparison -------------------------------------------------------------------------- */

static bool
take_for_hash(void *context, const void *bytes, size_t length, uint64_t size)
{
    (void) size;
    content_hash_add(context, bytes, length);
    return true;
}

static bool
hash_file(struct knarr *knarr, const char *name, const struct knarr_need *need, uint8_t *hash)
{
    struct content_hash *state = content_hash_new();
    struct knarr_result result;
    const bool is_read =
        knarr_get(knarr, name, 0, UINT64_MAX, take_for_hash, state, need, &result) == KNARR_DONE;

    content_hash_result(state, hash);
    content_hash_free(&state);
    knarr_result_clear(&result);
    return is_read;
}

static bool
has_same_content(struct restoring *all, const char *path, const char *uri)
{
    const struct knarr_need backup = { .backup = all->backup };
    const struct knarr_need fresh = { .consistency = KNARR_FRESH };
    uint8_t one[CONTENT_HASH_BYTES], other[CONTENT_HASH_BYTES];

    return hash_file(all->reader->knarr, path, &backup, one) &&
        hash_file(all->writer->knarr, uri, &fresh, other) && memcmp(one, other, sizeof one) == 0;
}

/* On a disk with coarse times, two versions may have one time, and one version two times. */
static bool
is_same(struct restoring *all, const struct knarr_entry *then, const char *uri,
    const struct knarr_entry *here)
{
    const bool is_exact = mtime_magnitude(then->mtime_ns) % COARSE_NS != 0;

    return then->size == here->size &&
        ((is_exact && then->mtime_ns == here->mtime_ns) || has_same_content(all, then->uri, uri));
}

static void
compare_file(struct restoring *all, const struct knarr_entry *then)
{
    struct knarr_entry here = { .size = 0 };
    struct knarr_result result;
    char uri[URI_BYTES_MAX + 1];

    if (!find_uri(all, plain(then->uri), uri))
        return;
    knarr_stat(all->writer->knarr, uri, call_keep_entry, &here, &result);
    if (is_missing(&result)) {
        knarr_result_clear(&result);
        restoring_add(all, then, KNARR_CREATE);
        return;
    }
    if (!restoring_is_done(all, &result))
        return;
    if (!here.is_directory && is_same(all, then, uri, &here)) {
        all->unchanged++;
    } else if (!here.is_directory && all->overwrites) {
        restoring_add(all, then, KNARR_REPLACE);
    } else {
        all->left++;
        text_line(stdout, "%s%s", uri,
            here.is_directory ? " is a directory now, and stays" : " has changed, and stays");
    }
}

/* Lists the next directory from inside the callback: between two pages, the connection is free. */
static bool
compare(void *context, const struct knarr_entry *then)
{
    struct restoring *all = context;
    const char *path = plain(then->uri);
    struct knarr_result result;
    bool is_wanted = !path[1] || strchr(path + 1, '/');

    if (!then->is_directory) {
        compare_file(all, then);
        return !all->is_over;
    }
    if (!is_wanted) { /* other people's directories may be beside the accounts */
        is_wanted = restoring_finds_account(all, then->uri, &result);
        restoring_is_done(all, &result);
    }
    if (is_wanted) {
        knarr_list_copy(all->reader->knarr, all->backup, then->uri, false, compare, all, &result);
        restoring_is_done(all, &result);
    }
    return !all->is_over;
}

/* A lookup of the past need not find a directory. */
static void
find_files(struct restoring *all, const char *path)
{
    char *start = past_path(all->at_ns, path);
    struct knarr_entry then = { .is_directory = true };
    struct knarr_result result;

    knarr_list_copy(all->reader->knarr, all->backup, start, true, call_keep_entry, &then, &result);
    then.uri = start;
    if (is_missing(&result) || restoring_is_done(all, &result))
        compare(all, &then);
    knarr_result_clear(&result);
    free(start);
}

/* ---- one file -------------------------------------------------------------------------------- */

/* If the backup has the primary's version, the backup will keep that version. */
static bool
may_replace(struct restoring *all, const char *path, const char *uri)
{
    if (has_same_content(all, path, uri))
        return true;
    all->left++;
    progress_end(&all->progress);
    text_line(stdout, "%s stays: the backup does not have the present version, which would be lost",
        uri);
    return false;
}

/* True if the backup has this version with other bytes. */
static bool
disagrees(struct restoring *all, const struct restored_file *file, char *backup,
    const uint8_t *hash)
{
    struct knarr_entry there = { .is_directory = true };
    struct knarr_result result;
    uint8_t other[CONTENT_HASH_BYTES];

    knarr_list_copy(all->reader->knarr, backup, file->path, true, call_keep_entry, &there, &result);
    if (strcmp(result.cause, "timeout") == 0)
        *backup = '\0'; /* do not wait again for every file */
    knarr_result_clear(&result);
    return !there.is_directory && there.mtime_ns == file->entry.mtime_ns &&
        hash_file(all->reader->knarr, file->path, &(struct knarr_need){ .backup = backup },
            other) &&
        memcmp(hash, other, sizeof other) != 0;
}

/* The right copy is unknown, so the restored file stays. */
static void
compare_backups(struct restoring *all, const struct restored_file *file, const uint8_t *hash,
    const char *uri)
{
    for (char **name = all->backups; *name; name++) {
        if (**name == '\0' || strcmp(*name, all->backup) == 0 || !disagrees(all, file, *name, hash))
            continue;
        all->failed++;
        progress_end(&all->progress);
        call_failed("%s is restored, but may be damaged: '%s' has other bytes for the same version",
            uri, *name);
    }
}

static void
restore_one(struct restoring *all, const struct restored_file *file)
{
    struct described then = { .attributes = "" };
    const struct knarr_wish wish = { .how = file->how,
        .attributes = then.attributes,
        .mode = file->entry.mode,
        .acks = KNARR_ACKS_CONFIGURED,
        .mtime_ns = file->entry.mtime_ns > 0 ? file->entry.mtime_ns : 1 };
    struct relay relay = { all->reader->knarr, file->path, { .backup = all->backup },
        file->entry.size, .progress = &all->progress };
    struct knarr_result result;
    char uri[URI_BYTES_MAX + 1];

    if (!find_uri(all, plain(file->path), uri) ||
        (file->how == KNARR_REPLACE && !may_replace(all, plain(file->path), uri)))
        return;
    if (all->is_dry) {
        text_line(stdout, "would %s %s", file->how == KNARR_REPLACE ? "replace" : "restore", uri);
        all->restored++;
        return;
    }
    knarr_describe_copy(all->reader->knarr, all->backup, file->path, described_take, &then,
        &result);
    if (!restoring_is_done(all, &result))
        return;
    relay_put(&relay, all->writer->knarr, uri, &wish, &result);
    if (!restoring_is_done(all, &result))
        return;
    all->restored++;
    compare_backups(all, file, relay.hash, uri);
}

static enum exit_code
restore_all(struct restoring *all)
{
    char files[TEXT_SIZE_BYTES], same[TEXT_SIZE_BYTES], time[TEXT_SIZE_BYTES];

    if (all->count + all->unchanged + all->left == 0)
        return all->failed > 0
            ? EXIT_FAILED
            : call_failed("'%s' had no file %s %s at %s", all->backup, all->uri ? "in" : "at",
                  all->uri ? all->uri : "all", text_time(all->at_ns, time));
    if (!all->is_dry)
        progress_begin_files(&all->progress, all->count, all->bytes);
    for (uint64_t i = 0; i < all->count && !all->is_over; i++) {
        restore_one(all, &all->files[i]);
        progress_add_file(&all->progress);
    }
    progress_end(&all->progress);
    printf("%s %s file%s from '%s' as of %s; %s unchanged\n",
        all->is_dry ? "would restore" : "restored", text_count(all->restored, files),
        all->restored == 1 ? "" : "s", all->backup, text_time(all->at_ns, time),
        text_count(all->unchanged, same));
    if (all->left > 0)
        printf("%s not restored%s\n", text_count(all->left, files),
            all->overwrites ? "" : ". To replace changed files, add --overwrite");
    return all->failed + all->left > 0 ? EXIT_FAILED : EXIT_DONE;
}

/* ---- the command ----------------------------------------------------------------------------- */

static enum exit_code
read_arguments(struct restoring *all, const struct call *call)
{
    for (int i = 0; i < call->count; i++) {
        const char *word = call->arguments[i];

        if (strcmp(word, "--at") == 0)
            all->time = ++i < call->count ? call->arguments[i] : "";
        else if (strncmp(word, "--at=", 5) == 0)
            all->time = word + 5;
        else if (strcmp(word, "--overwrite") == 0)
            all->overwrites = true;
        else if (strcmp(word, "--dry-run") == 0)
            all->is_dry = true;
        else if (word[0] == '-' || all->uri)
            return call_usage(call, "unexpected argument '%s' with --at", word);
        else
            *(all->backup ? &all->uri : &all->backup) = word;
    }
    if (!all->backup)
        return call_usage(call, "restore needs the name of a backup");
    if (!moment_parse(all->time, clock_wall_ns(), &all->at_ns))
        return call_usage(call, "'%s' is not a time. Examples: '2026-05-12 10:02', 90m, 2h, 3d",
            all->time);
    if (all->at_ns > clock_wall_ns())
        return call_usage(call, "'%s' is in the future", all->time);
    return EXIT_DONE;
}

struct names {
    char **at;
    size_t count;
};

static bool
add_name(void *context, const struct knarr_lag *lag)
{
    struct names *names = context;

    names->at = memory_resize(names->at, (names->count + 2) * sizeof *names->at);
    names->at[names->count++] = view_dup(view_of(lag->backup));
    names->at[names->count] = NULL;
    return true;
}

static char **
checked_backups(struct knarr *knarr)
{
    struct names names = { memory_new(sizeof *names.at), 0 };
    struct knarr_result result;

    knarr_status(knarr, NULL, NULL, add_name, NULL, &names, &result);
    knarr_result_clear(&result);
    return names.at;
}

enum exit_code
restore_at(struct call *call)
{
    struct call reader = { .command = call->command };
    struct restoring all = { .writer = call, .reader = &reader };
    enum exit_code code = read_arguments(&all, call);

    if (code == EXIT_DONE)
        code = restoring_begin(&all);
    if (code == EXIT_DONE) {
        find_files(&all, all.below);
        all.backups = checked_backups(reader.knarr);
        code = restore_all(&all);
    }
    restoring_fini(&all);
    knarr_close(&reader.knarr);
    return code;
}
