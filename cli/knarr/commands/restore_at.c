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
struct rollback {
    struct call *writer, reader;
    const char *word; /* the last argument: a URI, or the name of a backup */
    bool overwrites, is_dry;
    bool is_aborted;     /* the server or the backup does not answer any more */
    bool skipped_access; /* the account with the keys and the bucket settings */
    uint64_t restored, unchanged, skipped, failed;
    struct progress progress;
};

/* Count and print a failure, and clear the result. */
static bool
is_done(struct rollback *self, struct knarr_result *result)
{
    if (result->outcome != KNARR_DONE) {
        self->failed++;
        self->is_aborted |=
            strcmp(result->cause, "timeout") == 0 || strcmp(result->cause, "network") == 0;
        progress_end(&self->progress);
    }
    return call_end(result) == EXIT_DONE;
}

/* ---- one file -------------------------------------------------------------------------------- */

enum copy { EARLIER_COPY, PRESENT_COPY };

/* Compare the primary's file with this copy on the backup. */
static enum content_match
compare_content(struct rollback *self, const char *uri, enum copy copy)
{
    struct content_hash *present = content_hash_new(), *other = content_hash_new();
    const struct knarr_read_options backup = { .backup = past_backup() },
                                    fresh = { .consistency = KNARR_FRESH };
    char path[PATH_BYTES_MAX + 1] = "";
    uint8_t hash[CONTENT_HASH_BYTES];
    struct knarr_result result;
    bool is_same;

    call_path(uri, path, &(struct report){ CAUSE_NONE, "" });
    knarr_get(self->writer->knarr, uri, 0, UINT64_MAX, content_hash_take, present, &fresh, &result);
    if (result.outcome == KNARR_DONE && copy == EARLIER_COPY)
        past_get(self->reader.knarr, uri, 0, UINT64_MAX, content_hash_take, other, NULL, &result);
    else if (result.outcome == KNARR_DONE)
        knarr_get(self->reader.knarr, path, 0, UINT64_MAX, content_hash_take, other, &backup,
            &result);
    content_hash_result(present, hash);
    is_same = result.outcome == KNARR_DONE && content_hash_is(other, hash);
    content_hash_free(&present);
    content_hash_free(&other);
    knarr_result_clear(&result);
    return is_same ? CONTENT_SAME : CONTENT_DIFFERENT;
}

/*
 * Write the earlier file to the primary.  Replace only the version `present`, because the backup
 * may miss a later version.  `present` NULL: the primary has no file.
 */
static void
write_earlier(struct rollback *self, const struct knarr_entry *earlier,
    const struct knarr_entry *present)
{
    struct described details = { .attributes = "" };
    const struct knarr_write_options write_options = { .how =
                                                           present ? KNARR_REPLACE : KNARR_CREATE,
        .version = present ? present->version : 0,
        .attributes = details.attributes,
        .mode = earlier->mode,
        .acks = KNARR_ACKS_CONFIGURED,
        .mtime_ns = earlier->mtime_ns > 0 ? earlier->mtime_ns : 1 };
    struct relay relay = { self->reader.knarr, earlier->uri, .progress = &self->progress };
    struct knarr_result result = { .outcome = KNARR_DONE };

    if (self->is_dry)
        text_line(stdout, "would %s %s", present ? "replace" : "restore", earlier->uri);
    else if (past_stat(self->reader.knarr, earlier->uri, described_take, &details, &result) ==
        KNARR_DONE)
        relay_put(&relay, self->writer->knarr, earlier->uri, &write_options, &result);
    if (is_done(self, &result))
        self->restored++;
    else
        call_failed("%s is not restored", earlier->uri);
}

static void
skip(struct rollback *self, const char *uri, const char *why)
{
    self->skipped++;
    progress_end(&self->progress);
    text_line(stdout, "%s %s", uri, why);
}

/* Restore a file at a path where the primary has an entry, or print why the entry stays. */
static void
restore_over(struct rollback *self, const struct knarr_entry *earlier,
    const struct knarr_entry *present)
{
    struct rollback_facts facts = {
        .may_overwrite = self->overwrites,
        .is_directory = present->is_directory,
        .has_same_size = present->size == earlier->size,
    };

    for (;;)
        switch (overwrite_for_rollback(facts)) {
        case ROLLBACK_COMPARE_EARLIER:
            facts.earlier = compare_content(self, earlier->uri, EARLIER_COPY);
            break;
        case ROLLBACK_COMPARE_BACKUP:
            facts.backup = compare_content(self, earlier->uri, PRESENT_COPY);
            break;
        case ROLLBACK_UNCHANGED: self->unchanged++; return;
        case ROLLBACK_KEEP_DIRECTORY:
            skip(self, earlier->uri, "is a directory now, and stays");
            return;
        case ROLLBACK_KEEP_CHANGED: skip(self, earlier->uri, "has changed, and stays"); return;
        case ROLLBACK_KEEP_ONLY_COPY:
            skip(self, earlier->uri,
                "stays: the backup does not have the present version, which would be lost");
            return;
        case ROLLBACK_REPLACE: write_earlier(self, earlier, present); return;
        }
}

static bool
restore_file(void *context, const struct knarr_entry *earlier)
{
    struct rollback *self = context;
    struct knarr_result result;
    struct knarr_entry present;

    if (earlier->is_directory)
        return true;
    knarr_describe(self->writer->knarr, earlier->uri, call_copy_entry, &present, &result);
    if (strcmp(result.cause, "not_found") == 0)
        write_earlier(self, earlier, NULL);
    else if (is_done(self, &result))
        restore_over(self, earlier, &present);
    else
        call_failed("%s is not restored", earlier->uri);
    progress_add_file(&self->progress);
    return !self->is_aborted;
}

/* ---- all files ------------------------------------------------------------------------------- */

/*
 * Descend from the root through the accounts, and restore each scope.  No URI leads into other
 * people's directories.
 */
static bool
restore_scopes(void *context, const struct knarr_entry *earlier)
{
    const char *path = past_plain(view_of(earlier->uri)).at;
    struct knarr_result result = { .outcome = KNARR_DONE };
    struct rollback *self = context;
    char uri[URI_BYTES_MAX + 1];

    if (strcmp(path, "/" GATEWAY_ACCOUNT) == 0)
        self->skipped_access = true;
    else if (earlier->is_directory && !strchr(path + 1, '/'))
        knarr_list_copy(self->reader.knarr, past_backup(), earlier->uri, false, restore_scopes,
            self, &result);
    else if (earlier->is_directory && call_connect_for(self->writer, path, uri))
        past_ls(self->reader.knarr, uri, 0, true, restore_file, self, &result);
    if (strcmp(result.cause, "not_found") != 0)
        is_done(self, &result);
    self->failed += self->writer->status != EXIT_DONE;
    return !self->is_aborted && self->writer->status == EXIT_DONE;
}

static enum exit_code
restore_all(struct rollback *self, const char *uri)
{
    char files[TEXT_FIELD_BYTES], same[TEXT_FIELD_BYTES], time[TEXT_FIELD_BYTES];
    char *root = past_path(past_moment(), "/");
    struct knarr_result result = { .outcome = KNARR_DONE };

    if (!self->is_dry)
        progress_begin_files(&self->progress, PROGRESS_UNKNOWN, PROGRESS_UNKNOWN);
    if (uri)
        past_ls(self->reader.knarr, uri, 0, true, restore_file, self, &result);
    else
        restore_scopes(self, &(struct knarr_entry){ .uri = root, .is_directory = true });
    is_done(self, &result);
    progress_end(&self->progress);
    free(root);
    if (self->skipped_access)
        puts("Access keys and bucket settings stay as they are now. See restore in knarr(1)");
    text_time(past_moment(), time);
    if (self->restored + self->unchanged + self->skipped == 0)
        return self->failed > 0 ? EXIT_FAILED
                                : call_failed("'%s' has no file of %s", past_backup(), time);
    printf("%s %s file%s from '%s' as of %s; %s unchanged\n",
        self->is_dry ? "would restore" : "restored", text_count(self->restored, files),
        self->restored == 1 ? "" : "s", past_backup(), time, text_count(self->unchanged, same));
    if (self->skipped > 0)
        printf("%s not restored%s\n", text_count(self->skipped, files),
            self->overwrites ? "" : ". To replace changed files, add --overwrite");
    return self->failed + self->skipped > 0 ? EXIT_FAILED : EXIT_DONE;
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
read_arguments(struct rollback *self, const struct call *call)
{
    for (int i = 0; i < call->count; i++) {
        const char *word = call->arguments[i];

        if (strcmp(word, "--at") == 0) {
            options.at = ++i < call->count ? call->arguments[i] : "";
        } else if (strncmp(word, "--at=", 5) == 0) {
            options.at = word + 5;
        } else if (strcmp(word, "--overwrite") == 0) {
            self->overwrites = true;
        } else if (strcmp(word, "--dry-run") == 0) {
            self->is_dry = true;
        } else if (strcmp(word, "--from") == 0 && !options.from && i + 1 < call->count) {
            options.from = call->arguments[++i];
        } else if (word[0] == '-' || (options.from && self->word)) {
            return call_usage(call, "unexpected argument '%s' with --at", word);
        } else {
            if (self->word)
                options.from = self->word;
            self->word = word;
        }
    }
    return option_moment(call, options.at, &(uint64_t){ 0 }) ? EXIT_DONE : EXIT_USAGE;
}

/*
 * Take the only argument as a backup if this backup has that name.  Otherwise the argument is a
 * short path.
 */
static bool
try_name(void *context, const struct knarr_backup_status *status)
{
    struct rollback *self = context;

    if (!options.from && self->word && strcmp(self->word, status->backup) == 0) {
        options.from = self->word;
        self->word = NULL;
    }
    return true;
}

enum exit_code
restore_at(struct call *call)
{
    struct rollback self = { .writer = call, .reader.command = call->command };
    enum exit_code code = read_arguments(&self, call);
    struct knarr_result result;
    char *uri;

    if (code != EXIT_DONE || !call_connect(call))
        return code != EXIT_DONE ? code : call->status;
    if (knarr_status(call->knarr, NULL, NULL, try_name, NULL, &self, &result) != KNARR_DONE)
        return call_end(&result);
    uri = self.word ? arguments_uri(self.word) : NULL;
    code = past_connect(&self.reader, uri) ? restore_all(&self, uri) : self.reader.status;
    knarr_close(&self.reader.knarr);
    free(uri);
    return code;
}
