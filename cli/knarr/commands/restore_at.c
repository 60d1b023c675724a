/*
 * restore_at - reads the files of an earlier time like get --at, and writes them to the primary.
 *
 *     the primary has      without --overwrite    with --overwrite
 *     no such file         restored               restored
 *     the same content     nothing                nothing
 *     other content        named, and stays       replaced, if the backup has the
 *                                                 primary's version to keep
 *
 * No file is removed, and an interrupted restore can start again. Access keys and bucket settings
 * return only with their account and URI, because an earlier state may undo a revocation.
 */
#include "base/memory.h"
#include "base/names/past.h"
#include "cli/knarr/commands/past.h"
#include "cli/knarr/copy/relay.h"
#include "cli/knarr/line/arguments.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/text.h"
#include "cli/knarr/overwrite.h"
#include "conf/gateway/key_list.h"

#include <stdlib.h>
#include <string.h>

/* Reading and writing overlap, so each has a connection. */
struct restoring {
    struct call *writer, reader;
    const char *word; /* the last argument: a URI, or the name of a backup */
    bool overwrites, is_dry;
    bool is_over;        /* the server or the backup does not answer any more */
    bool skipped_access; /* the account with the keys and the bucket settings */
    uint64_t restored, unchanged, left, failed;
    struct progress progress;
};

/* Count and print a failure, and clear the result. */
static bool
is_done(struct restoring *all, struct knarr_result *result)
{
    if (result->outcome != KNARR_DONE) {
        all->failed++;
        all->is_over |=
            strcmp(result->cause, "timeout") == 0 || strcmp(result->cause, "network") == 0;
        progress_end(&all->progress);
    }
    return call_end(result) == EXIT_DONE;
}

/* ---- one file -------------------------------------------------------------------------------- */

enum copy { EARLIER_COPY, PRESENT_COPY };

/* Compare the primary's file with this copy on the backup. */
static enum content_match
compare_content(struct restoring *all, const char *uri, enum copy copy)
{
    struct content_hash *here = content_hash_new(), *there = content_hash_new();
    const struct knarr_read_options backup = { .backup = past_backup() },
                                    fresh = { .consistency = KNARR_FRESH };
    char path[PATH_BYTES_MAX + 1] = "";
    uint8_t hash[CONTENT_HASH_BYTES];
    struct knarr_result result;
    bool is_same;

    call_path(uri, path, &(struct report){ CAUSE_NONE, "" });
    knarr_get(all->writer->knarr, uri, 0, UINT64_MAX, content_hash_take, here, &fresh, &result);
    if (result.outcome == KNARR_DONE && copy == EARLIER_COPY)
        past_get(all->reader.knarr, uri, 0, UINT64_MAX, content_hash_take, there, NULL, &result);
    else if (result.outcome == KNARR_DONE)
        knarr_get(all->reader.knarr, path, 0, UINT64_MAX, content_hash_take, there, &backup,
            &result);
    content_hash_result(here, hash);
    is_same = result.outcome == KNARR_DONE && content_hash_is(there, hash);
    content_hash_free(&here);
    content_hash_free(&there);
    knarr_result_clear(&result);
    return is_same ? CONTENT_SAME : CONTENT_DIFFERENT;
}

/*
 * Write the earlier file to the primary.  Replace only the version `here`, because the backup may
 * miss a later version.  `here` NULL: the primary has no file.
 */
static void
put_back(struct restoring *all, const struct knarr_entry *then, const struct knarr_entry *here)
{
    struct described details = { .attributes = "" };
    const struct knarr_write_options wish = { .how = here ? KNARR_REPLACE : KNARR_CREATE,
        .version = here ? here->version : 0,
        .attributes = details.attributes,
        .mode = then->mode,
        .acks = KNARR_ACKS_CONFIGURED,
        .mtime_ns = then->mtime_ns > 0 ? then->mtime_ns : 1 };
    struct relay relay = { all->reader.knarr, then->uri, .progress = &all->progress };
    struct knarr_result result = { .outcome = KNARR_DONE };

    if (all->is_dry)
        text_line(stdout, "would %s %s", here ? "replace" : "restore", then->uri);
    else if (past_stat(all->reader.knarr, then->uri, described_take, &details, &result) ==
        KNARR_DONE)
        relay_put(&relay, all->writer->knarr, then->uri, &wish, &result);
    if (is_done(all, &result))
        all->restored++;
    else
        call_failed("%s is not restored", then->uri);
}

static void
leave(struct restoring *all, const char *uri, const char *why)
{
    all->left++;
    progress_end(&all->progress);
    text_line(stdout, "%s %s", uri, why);
}

/* Restore a file at a path where the primary has an entry, or print why the entry stays. */
static void
restore_over(struct restoring *all, const struct knarr_entry *then, const struct knarr_entry *here)
{
    struct rollback_facts facts = {
        .may_overwrite = all->overwrites,
        .is_directory = here->is_directory,
        .has_same_size = here->size == then->size,
    };

    for (;;)
        switch (overwrite_for_rollback(facts)) {
        case ROLLBACK_COMPARE_EARLIER:
            facts.earlier = compare_content(all, then->uri, EARLIER_COPY);
            break;
        case ROLLBACK_COMPARE_BACKUP:
            facts.backup = compare_content(all, then->uri, PRESENT_COPY);
            break;
        case ROLLBACK_UNCHANGED: all->unchanged++; return;
        case ROLLBACK_KEEP_DIRECTORY:
            leave(all, then->uri, "is a directory now, and stays");
            return;
        case ROLLBACK_KEEP_CHANGED: leave(all, then->uri, "has changed, and stays"); return;
        case ROLLBACK_KEEP_ONLY_COPY:
            leave(all, then->uri,
                "stays: the backup does not have the present version, which would be lost");
            return;
        case ROLLBACK_REPLACE: put_back(all, then, here); return;
        }
}

static bool
restore_file(void *context, const struct knarr_entry *then)
{
    struct restoring *all = context;
    struct knarr_result result;
    struct knarr_entry here;

    if (then->is_directory)
        return true;
    knarr_describe(all->writer->knarr, then->uri, call_keep_entry, &here, &result);
    if (strcmp(result.cause, "not_found") == 0)
        put_back(all, then, NULL);
    else if (is_done(all, &result))
        restore_over(all, then, &here);
    else
        call_failed("%s is not restored", then->uri);
    progress_add_file(&all->progress);
    return !all->is_over;
}

/* ---- all files ------------------------------------------------------------------------------- */

/*
 * Descend from the root through the accounts, and restore each scope.  No URI leads into other
 * people's directories.
 */
static bool
restore_scopes(void *context, const struct knarr_entry *then)
{
    const char *path = past_plain(view_of(then->uri)).at;
    struct knarr_result result = { .outcome = KNARR_DONE };
    struct restoring *all = context;
    char uri[URI_BYTES_MAX + 1];

    if (strcmp(path, "/" GATEWAY_ACCOUNT) == 0)
        all->skipped_access = true;
    else if (then->is_directory && !strchr(path + 1, '/'))
        knarr_list_copy(all->reader.knarr, past_backup(), then->uri, false, restore_scopes, all,
            &result);
    else if (then->is_directory && call_connect_for(all->writer, path, uri))
        past_ls(all->reader.knarr, uri, 0, true, restore_file, all, &result);
    if (strcmp(result.cause, "not_found") != 0)
        is_done(all, &result);
    all->failed += all->writer->status != EXIT_DONE;
    return !all->is_over && all->writer->status == EXIT_DONE;
}

static enum exit_code
restore_all(struct restoring *all, const char *uri)
{
    char files[TEXT_FIELD_BYTES], same[TEXT_FIELD_BYTES], time[TEXT_FIELD_BYTES];
    char *root = past_path(past_moment(), "/");
    struct knarr_result result = { .outcome = KNARR_DONE };

    if (!all->is_dry)
        progress_begin_files(&all->progress, PROGRESS_UNKNOWN, PROGRESS_UNKNOWN);
    if (uri)
        past_ls(all->reader.knarr, uri, 0, true, restore_file, all, &result);
    else
        restore_scopes(all, &(struct knarr_entry){ .uri = root, .is_directory = true });
    is_done(all, &result);
    progress_end(&all->progress);
    free(root);
    if (all->skipped_access)
        puts("Access keys and bucket settings stay as they are now. See restore in knarr(1)");
    text_time(past_moment(), time);
    if (all->restored + all->unchanged + all->left == 0)
        return all->failed > 0 ? EXIT_FAILED
                               : call_failed("'%s' has no file of %s", past_backup(), time);
    printf("%s %s file%s from '%s' as of %s; %s unchanged\n",
        all->is_dry ? "would restore" : "restored", text_count(all->restored, files),
        all->restored == 1 ? "" : "s", past_backup(), time, text_count(all->unchanged, same));
    if (all->left > 0)
        printf("%s not restored%s\n", text_count(all->left, files),
            all->overwrites ? "" : ". To replace changed files, add --overwrite");
    return all->failed + all->left > 0 ? EXIT_FAILED : EXIT_DONE;
}

/* ---- the command ----------------------------------------------------------------------------- */

bool
restore_has_time(const struct call *call)
{
    for (int i = 0; i < call->count; i++)
        if (strcmp(call->arguments[i], "--at") == 0 || strncmp(call->arguments[i], "--at=", 5) == 0)
            return true;
    return false;
}

static enum exit_code
read_arguments(struct restoring *all, const struct call *call)
{
    for (int i = 0; i < call->count; i++) {
        const char *word = call->arguments[i];

        if (strcmp(word, "--at") == 0) {
            options.at = ++i < call->count ? call->arguments[i] : "";
        } else if (strncmp(word, "--at=", 5) == 0) {
            options.at = word + 5;
        } else if (strcmp(word, "--overwrite") == 0) {
            all->overwrites = true;
        } else if (strcmp(word, "--dry-run") == 0) {
            all->is_dry = true;
        } else if (strcmp(word, "--from") == 0 && !options.from && i + 1 < call->count) {
            options.from = call->arguments[++i];
        } else if (word[0] == '-' || (options.from && all->word)) {
            return call_usage(call, "unexpected argument '%s' with --at", word);
        } else {
            if (all->word)
                options.from = all->word;
            all->word = word;
        }
    }
    return option_moment(call, options.at, &(uint64_t){ 0 }) ? EXIT_DONE : EXIT_USAGE;
}

/*
 * Take the only argument as a backup if this backup has that name.  Otherwise the argument is a
 * short path.
 */
static bool
try_name(void *context, const struct knarr_backup_status *lag)
{
    struct restoring *all = context;

    if (!options.from && all->word && strcmp(all->word, lag->backup) == 0) {
        options.from = all->word;
        all->word = NULL;
    }
    return true;
}

enum exit_code
restore_at(struct call *call)
{
    struct restoring all = { .writer = call, .reader.command = call->command };
    enum exit_code code = read_arguments(&all, call);
    struct knarr_result result;
    char *uri;

    if (code != EXIT_DONE || !call_connect(call))
        return code != EXIT_DONE ? code : call->status;
    if (knarr_status(call->knarr, NULL, NULL, try_name, NULL, &all, &result) != KNARR_DONE)
        return call_end(&result);
    uri = all.word ? arguments_uri(all.word) : NULL;
    code = past_connect(&all.reader, uri) ? restore_all(&all, uri) : all.reader.status;
    knarr_close(&all.reader.knarr);
    free(uri);
    return code;
}
