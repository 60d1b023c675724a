/*
 * restore --missing and --newer, while a server runs: a client reads files from a backup and writes
 * them to the primary.  Every other restore needs a stopped server, and the server's program does
 * the work.
 *
 * The client compares the backup with the primary, directory by directory:
 *
 *     --missing    files that the server once wrote, and that disappeared from the primary's disk
 *     --newer      also held files, and files with a later time on the backup.  From a backup that
 *                  is ahead of the primary: every other version, unless a client has changed the file since
 *
 * A restored file keeps its time on the backup, so an interrupted restore can simply start again.
 */

#include "cli/knarr/commands/restore.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/uri.h"
#include "cli/knarr/call.h"
#include "cli/knarr/commands/past.h"
#include "cli/knarr/copy/relay.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/progress.h"
#include "cli/knarr/output/text.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* ---- for every kind of restore --------------------------------------------------------------- */

enum exit_code
restoring_begin(struct restoring *all)
{
    struct report report;

    if (!call_connect(all->reader))
        return all->reader->status;
    strcpy(all->below, "/");
    if (all->uri && call_path(all->uri, all->below, &report) != DONE)
        return call_failed("%s", report.text);
    return EXIT_DONE;
}

void
restoring_fini(struct restoring *all)
{
    for (uint64_t i = 0; i < all->count; i++)
        free(all->files[i].path);
    free(all->files);
    for (size_t i = 0; i < all->noticed_count; i++)
        free(all->noticed[i]);
    free(all->noticed);
    for (char **name = all->backups; name && *name; name++)
        free(*name);
    free(all->backups);
}

void
restoring_add(struct restoring *all, const struct knarr_entry *entry, enum knarr_how how)
{
    all->files = memory_resize(all->files, (all->count + 1) * sizeof *all->files);
    all->files[all->count++] =
        (struct restored_file){ memory_print("%s", entry->uri), *entry, how };
    all->bytes += entry->size;
}

bool
restoring_is_done(struct restoring *all, struct knarr_result *result)
{
    const bool is_done = result->outcome == KNARR_DONE;

    all->failed += !is_done;
    all->is_over |= !is_done && strcmp(result->cause, "timeout") == 0;
    if (!is_done && !all->is_quiet) {
        progress_end(&all->progress);
        call_refused(result);
    }
    knarr_result_clear(result);
    return is_done;
}

static bool
note_account(void *context, const struct knarr_entry *entry)
{
    bool *is_account = context;

    *is_account |= name_shows_account(path_name(view_of(entry->uri)), entry->is_directory);
    return !*is_account;
}

bool
restoring_finds_account(const struct restoring *all, const char *path, struct knarr_result *result)
{
    bool is_account = false;

    knarr_list_copy(all->reader->knarr, all->backup, path, false, note_account, &is_account,
        result);
    return is_account;
}

/* ---- the server's records of a file that the primary lacks ----------------------------------- */

static bool
note_missing(void *context, const struct knarr_finding *target)
{
    struct restoring *all = context;

    if (strcmp(target->kind, "lost") != 0)
        return true;
    all->noticed = memory_resize(all->noticed, (all->noticed_count + 1) * sizeof *all->noticed);
    all->noticed[all->noticed_count++] = memory_copy(target->path, strlen(target->path));
    return true;
}

static int
by_text(const void *one, const void *other)
{
    return strcmp(*(const char *const *) one, *(const char *const *) other);
}

struct record {
    const char *path, *backup;
    bool is_pending, is_in_sync;
};

static bool
note_record(void *context, const struct knarr_target *target)
{
    struct record *record = context;

    if (strcmp(target->path, record->path) != 0)
        return false;
    if (strcmp(target->backup, record->backup) == 0 && strcmp(target->op, "compare") != 0)
        *(target->in_sync ? &record->is_in_sync : &record->is_pending) = true;
    return true;
}

static struct record
find_record(struct restoring *all, const char *path, const char *uri)
{
    struct record record = { .path = path, .backup = all->backup };
    struct knarr_result result;

    if (knarr_status(all->writer->knarr, uri, NULL, NULL, note_record, &record, &result) !=
        KNARR_DONE)
        record.is_pending = true; /* unknown, so the primary keeps its state */
    knarr_result_clear(&result);
    return record;
}

static bool
is_newer(struct restoring *all, const struct knarr_entry *there, const struct knarr_entry *here,
    const char *uri)
{
    const uint64_t precision_ns = 2000000000; /* of FAT, the coarsest file system */

    if (mtime_is_before(here->mtime_ns, there->mtime_ns))
        return true;
    return all->is_ahead &&
        (there->size != here->size ||
            mtime_is_before(there->mtime_ns + precision_ns, here->mtime_ns)) &&
        !find_record(all, there->uri, uri).is_pending;
}

/*
 * A pending change may be a removal that has not reached the backup yet.  A file is in sync only if
 * the last recorded change wrote the file, so a held file is neither pending nor in sync.
 */
static bool
may_come_back(struct restoring *all, const char *path, const char *uri)
{
    struct record record;

    if (all->noticed && bsearch(&path, all->noticed, all->noticed_count, sizeof path, by_text))
        return true;
    record = find_record(all, path, uri);
    return !record.is_pending && (record.is_in_sync || all->takes_newer);
}

/* ---- one file ------------------------------------------------------------------------------ */

static void
put_back(struct restoring *all, const struct restored_file *file, struct knarr_result *result)
{
    struct relay relay = { all->reader->knarr, file->path, { .backup = all->backup },
        .progress = &all->progress };
    struct described found = { .attributes = "" };
    struct knarr_wish wish = { .how = file->how,
        .acks = KNARR_ACKS_CONFIGURED,
        .attributes = found.attributes };
    char uri[URI_BYTES_MAX + 1];

    knarr_describe_copy(all->reader->knarr, all->backup, file->path, described_take, &found,
        result);
    if (result->outcome != KNARR_DONE || !call_connect_for(all->writer, file->path, uri))
        return;
    wish.mode = found.entry.mode;
    wish.mtime_ns = file->how == KNARR_REPAIR ? file->entry.mtime_ns : found.entry.mtime_ns;
    relay.size = found.entry.size;
    knarr_result_clear(result);
    relay_put(&relay, all->writer->knarr, uri, &wish, result);
}

static void
restore_one(struct restoring *all, const struct restored_file *file)
{
    struct knarr_result result;
    char uri[URI_BYTES_MAX + 1];

    if (!all->takes_newer && call_connect_for(all->writer, file->path, uri) &&
        !may_come_back(all, file->path, uri)) {
        all->left++; /* a client changed the path after the comparison */
        progress_add_file(&all->progress);
        return;
    }
    put_back(all, file, &result);
    if (result.outcome == KNARR_DONE && !all->writer->knarr)
        all->failed++;
    else if (restoring_is_done(all, &result))
        all->restored++;
    progress_add_file(&all->progress);
}

static enum exit_code
restore_all(struct restoring *all)
{
    char files[TEXT_SIZE_BYTES], size[TEXT_SIZE_BYTES], time[TEXT_SIZE_BYTES];

    progress_begin_files(&all->progress, all->count, all->bytes);
    for (uint64_t i = 0; i < all->count && !all->is_over; i++)
        restore_one(all, &all->files[i]);
    progress_end(&all->progress);
    printf("restored %s file%s, %s, from '%s' in %s\n", text_count(all->restored, files),
        all->restored == 1 ? "" : "s", text_size(all->progress.done, size), all->backup,
        text_duration(clock_ms() - all->progress.began_ms, time));
    if (all->left > 0)
        printf("%s left out: held, or with a pending change. To copy held files, too: knarr "
               "restore %s --newer\n",
            text_count(all->left, files), all->backup);
    return all->failed > 0 ? EXIT_FAILED : EXIT_DONE;
}

/* ---- the comparison ------------------------------------------------------------------------- */

/* True for an entry at the top that is no account, as in cli/knarrd/restore/foreign.h. */
static bool
is_foreign(const struct restoring *all, const struct knarr_entry *there)
{
    struct knarr_result result;
    bool is_account;

    if (strchr(there->uri + 1, '/'))
        return false;
    if (!there->is_directory)
        return true;
    is_account = restoring_finds_account(all, there->uri, &result) || result.outcome != KNARR_DONE;
    knarr_result_clear(&result);
    return !is_account;
}

static bool compare(void *context, const struct knarr_entry *there);

static void
compare_all_in(struct restoring *all, const char *path)
{
    struct knarr_result result;

    knarr_list_copy(all->reader->knarr, all->backup, path, false, compare, all, &result);
    restoring_is_done(all, &result);
}

/*
 * --missing judges each file of a directory; --newer must skip a directory that is being removed.
 */
static void
compare_missing(struct restoring *all, const struct knarr_entry *there, const char *uri)
{
    const bool is_wanted =
        (there->is_directory && !all->takes_newer) || may_come_back(all, there->uri, uri);

    if (!is_wanted)
        all->left += !all->takes_newer;
    else if (there->is_directory)
        compare_all_in(all, there->uri);
    else
        restoring_add(all, there, KNARR_CREATE);
}

/* The file has a row, so the server takes only the recorded content, with the recorded time. */
static void
compare_recorded(struct restoring *all, struct knarr_entry there, const struct knarr_entry *here,
    const char *uri)
{
    struct knarr_entry stored;
    struct knarr_result result;

    knarr_describe_copy(all->writer->knarr, "", there.uri, call_keep_entry, &stored, &result);
    there.mtime_ns = here->mtime_ns;
    if (result.outcome == KNARR_DONE || strcmp(result.cause, "not_found") != 0)
        restoring_is_done(all, &result);
    else if (may_come_back(all, there.uri, uri))
        restoring_add(all, &there, KNARR_REPAIR);
    else
        all->left += !all->takes_newer;
    knarr_result_clear(&result);
}

/* Lists the next directory from inside the callback: between two pages, the connection is free. */
static bool
compare(void *context, const struct knarr_entry *there)
{
    struct restoring *all = context;
    struct knarr_entry here = { .size = 0 };
    struct knarr_result result;
    char uri[URI_BYTES_MAX + 1];
    bool is_missing;

    if (strcmp(there->uri, "/") == 0) {
        compare_all_in(all, "/");
        return true;
    }
    if (is_foreign(all, there)) {
        if (!all->is_quiet)
            text_line(stdout, "%s is no account, and is left out", there->uri);
        return true;
    }
    if (!call_connect_for(all->writer, there->uri, uri))
        return all->writer->knarr;
    knarr_stat(all->writer->knarr, uri, call_keep_entry, &here, &result);
    is_missing = result.outcome != KNARR_DONE && strcmp(result.cause, "not_found") == 0;
    if (result.outcome != KNARR_DONE && !is_missing)
        restoring_is_done(all, &result);
    else if (is_missing)
        compare_missing(all, there, uri);
    else if (there->is_directory && here.is_directory)
        compare_all_in(all, there->uri);
    else if (all->takes_newer && !here.is_directory && !there->is_directory &&
        is_newer(all, there, &here, uri))
        restoring_add(all, there, KNARR_REPLACE);
    else if (!here.is_directory && !there->is_directory)
        compare_recorded(all, *there, &here, uri);
    knarr_result_clear(&result);
    return !all->is_over;
}

/* False: the comparison could not begin. */
static bool
find_files(struct restoring *all)
{
    struct knarr *reader = all->reader->knarr;
    struct knarr_result result;

    if (knarr_findings(reader, all->backup, note_missing, all, &result) == KNARR_DONE) {
        if (all->noticed)
            qsort(all->noticed, all->noticed_count, sizeof *all->noticed, by_text);
        knarr_result_clear(&result);
        knarr_list_copy(reader, all->backup, all->below, true, compare, all, &result);
    }
    return restoring_is_done(all, &result);
}

/* Of all reasons for `down`, only the reason of a backup that is ahead names this command. */
static bool
note_state(void *context, const struct knarr_lag *lag)
{
    struct restoring *all = context;

    if (strcmp(lag->backup, all->backup) == 0 && strcmp(lag->state, "down") == 0)
        all->is_ahead = strstr(lag->reason, " --newer") != NULL;
    return true;
}

static bool
find_state(struct restoring *all)
{
    struct knarr_result result;

    knarr_status(all->reader->knarr, NULL, NULL, note_state, NULL, all, &result);
    return restoring_is_done(all, &result);
}

/*
 * The server does not use a backup with newer changes.  The primary has these changes now, so the
 * server can use the backup again.
 */
static enum exit_code
use_again(struct restoring *all)
{
    struct knarr_result result;

    knarr_accept(all->reader->knarr, all->backup, false, &result);
    return call_end(&result);
}

/* ---- the command ------------------------------------------------------------------------- */

static enum exit_code
restore_served(struct call *call, const char *backup, const char *uri, bool takes_newer)
{
    struct call reader = { .command = call->command };
    struct restoring all = { call, &reader, backup, uri, .takes_newer = takes_newer };
    enum exit_code code = restoring_begin(&all);

    if (code == EXIT_DONE)
        code = find_state(&all) && find_files(&all) ? restore_all(&all) : EXIT_FAILED;
    if (code == EXIT_DONE && takes_newer && all.is_ahead && !uri)
        code = use_again(&all);
    restoring_fini(&all);
    knarr_close(&reader.knarr);
    return code;
}

/*
 * With a running server, a client restores missing or newer files.  The server's program does the
 * rest.
 */
enum exit_code
run_restore(struct call *call)
{
    const char *words[2] = { NULL, NULL };
    bool is_missing = false, is_newer = false;
    int count = 0;

    if (restore_has_time(call))
        return restore_at(call);
    for (int i = 0; i < call->count; i++)
        if (strcmp(call->arguments[i], "--missing") == 0)
            is_missing = true;
        else if (strcmp(call->arguments[i], "--newer") == 0)
            is_newer = true;
        else if (strcmp(call->arguments[i], "--force") == 0)
            return become_server(call); /* no client can write outside an account */
        else if (count++ < 2)
            words[count - 1] = call->arguments[i];
    if (is_missing != is_newer && (count == 1 || count == 2) && call_is_served())
        return restore_served(call, words[0], words[1], is_newer);
    return become_server(call);
}

/* ---- a report without a restore -------------------------------------------------------------- */

/* Compares from inside the callback: the page has arrived, so the connection is free. */
static bool
print_missing_of(void *context, const struct knarr_lag *lag)
{
    struct call *reader = context, writer = { .command = reader->command };
    char *backup = memory_copy(lag->backup, strlen(lag->backup));
    struct restoring all = { .writer = &writer,
        .reader = reader,
        .backup = backup,
        .below = "/",
        .is_quiet = true };

    if (strcmp(lag->state, "down") != 0 && strcmp(lag->kind, "memory") != 0 && find_files(&all) &&
        all.count > 0)
        printf("%" PRIu64 " %s missing on the primary and %s on '%s': knarr restore %s --missing\n",
            all.count, all.count == 1 ? "file is" : "files are", all.count == 1 ? "is" : "are",
            backup, backup);
    restoring_fini(&all);
    knarr_close(&writer.knarr);
    free(backup);
    return true;
}

void
restore_print_missing(struct call *call)
{
    char *account = options.account; /* `call` still uses the name */
    struct knarr_result result;

    options.account = NULL;
    options.wait = 0; /* the further connections wait for no backup */
    knarr_status(call->knarr, NULL, NULL, print_missing_of, NULL, call, &result);
    knarr_result_clear(&result);
    free(options.account);
    options.account = account;
}
