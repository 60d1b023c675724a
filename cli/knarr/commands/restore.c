/*
 * restore --missing and --newer, while a server runs: a client reads files from a backup and writes
 * them to the primary.  Every other restore needs a stopped server, and the server's program does
 * the work.
 *
 * The client compares the backup with the primary, directory by directory:
 *
 *     --missing    files that the server once wrote, and that disappeared from the primary's disk
 *     --newer      also held files, and files with a later time on the backup
 *
 * A restored file keeps its time on the backup, so an interrupted restore can simply start again.
 */

#include "cli/knarr/commands/restore.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/names/uri.h"
#include "cli/knarr/described.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/progress.h"
#include "cli/knarr/output/text.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* A path, because the meaning of a client's URI depends on the account. */
struct file {
    char *path;
    uint64_t size;
    enum knarr_how how;
};

/* Reading and writing overlap, so each has a connection. */
struct restoring {
    struct call *writer, *reader;
    const char *backup;
    char below[PATH_BYTES_MAX + 1];
    struct file *files;
    uint64_t count, bytes, restored, failed;
    char **noticed; /* sorted paths that the server lists as missing */
    size_t noticed_count;
    uint64_t left_out; /* --missing: files that are held, or have a pending change */
    bool takes_newer;
    bool is_quiet; /* only counts, and prints nothing */
    bool is_over;  /* the backup does not answer any more */
    struct progress progress;
};

struct piece {
    struct restoring *all;
    const struct file *file;
    uint64_t offset;
    char *into;
    size_t got;
    struct knarr_result result; /* of the last read */
};

static void
add_file(struct restoring *all, const char *path, uint64_t size, enum knarr_how how)
{
    all->files = memory_resize(all->files, (all->count + 1) * sizeof *all->files);
    all->files[all->count++] = (struct file){ memory_copy(path, strlen(path)), size, how };
    all->bytes += size;
}

static void
tell_failed(struct restoring *all, const struct knarr_result *result)
{
    all->failed++;
    all->is_over |= strcmp(result->cause, "timeout") == 0;
    if (all->is_quiet)
        return;
    progress_end(&all->progress);
    call_refused(result);
}

/* ---- the server's records of a file that the primary lacks ----------------------------------- */

static bool
note_missing(void *context, const struct knarr_target *target)
{
    struct restoring *all = context;

    if (strcmp(target->op, "missing") != 0)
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
    if (strcmp(target->backup, record->backup) == 0)
        *(target->in_sync ? &record->is_in_sync : &record->is_pending) = true;
    return true;
}

/*
 * A pending change may be a removal that has not reached the backup yet.  A file is in sync only if
 * the last recorded change wrote the file, so a held file is neither pending nor in sync.
 */
static bool
may_come_back(struct restoring *all, const char *path, const char *uri)
{
    struct record record = { .path = path, .backup = all->backup };
    struct knarr_result result;

    if (all->noticed && bsearch(&path, all->noticed, all->noticed_count, sizeof path, by_text))
        return true;
    knarr_status(all->writer->knarr, uri, NULL, NULL, note_record, &record, &result);
    knarr_result_clear(&result);
    return !record.is_pending && (record.is_in_sync || all->takes_newer);
}

/* ---- one file ------------------------------------------------------------------------------ */

static bool
take(void *context, const void *bytes, size_t length, uint64_t size)
{
    struct piece *piece = context;

    (void) size;
    memcpy(piece->into + piece->got, bytes, length);
    piece->got += length;
    return true;
}

static ssize_t
read_more(void *context, void *into, size_t room)
{
    struct piece *piece = context;
    const struct knarr_need need = { .backup = piece->all->backup };

    piece->into = into;
    piece->got = 0;
    knarr_result_clear(&piece->result);
    if (knarr_get(piece->all->reader->knarr, piece->file->path, piece->offset, room, take, piece,
            &need, &piece->result) != KNARR_DONE)
        return -1;
    piece->offset += piece->got;
    progress_add(&piece->all->progress, piece->got);
    return (ssize_t) piece->got;
}

static bool
take_entry(void *context, const struct knarr_entry *entry)
{
    *(struct knarr_entry *) context = *entry;
    return true;
}

static void
put_back(struct restoring *all, const struct file *file, struct knarr_result *result)
{
    struct piece piece = { .all = all, .file = file };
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
    wish.mtime_ns = found.entry.mtime_ns;
    knarr_result_clear(result);
    knarr_put(all->writer->knarr, uri, found.entry.size, read_more, &piece, &wish, result);
    if (piece.result.outcome != KNARR_DONE) { /* the failed read is the cause of the failed write */
        knarr_result_clear(result);
        *result = piece.result;
    } else {
        knarr_result_clear(&piece.result);
    }
}

static void
restore_one(struct restoring *all, const struct file *file)
{
    struct knarr_result result;
    char uri[URI_BYTES_MAX + 1];

    if (!all->takes_newer && call_connect_for(all->writer, file->path, uri) &&
        !may_come_back(all, file->path, uri)) {
        all->left_out++; /* a client changed the path after the comparison */
        progress_add_file(&all->progress);
        return;
    }
    put_back(all, file, &result);
    if (result.outcome != KNARR_DONE)
        tell_failed(all, &result);
    else if (all->writer->knarr)
        all->restored++;
    else
        all->failed++;
    progress_add_file(&all->progress);
    knarr_result_clear(&result);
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
    if (all->left_out > 0)
        printf("%s left out: held, or with a pending change. To copy held files, too: knarr "
               "restore %s --newer\n",
            text_count(all->left_out, files), all->backup);
    return all->failed > 0 ? EXIT_FAILED : EXIT_DONE;
}

/* ---- the comparison ------------------------------------------------------------------------- */

static bool
note_account(void *context, const struct knarr_entry *entry)
{
    bool *is_account = context;

    *is_account |= name_shows_account(path_name(view_of(entry->uri)), entry->is_directory);
    return !*is_account;
}

/* True for an entry at the top that is no account, as in cli/knarrd/restore/foreign.h. */
static bool
is_foreign(const struct restoring *all, const struct knarr_entry *there)
{
    struct knarr_result result;
    bool is_account = false;

    if (strchr(there->uri + 1, '/'))
        return false;
    if (!there->is_directory)
        return true;
    if (knarr_list_copy(all->reader->knarr, all->backup, there->uri, false, note_account,
            &is_account, &result) != KNARR_DONE)
        is_account = true;
    knarr_result_clear(&result);
    return !is_account;
}

static void
tell_foreign(const char *path)
{
    text_print(stdout, path);
    puts(" is no account, and is left out");
}

static bool compare(void *context, const struct knarr_entry *there);

static void
compare_all_in(struct restoring *all, const char *path)
{
    struct knarr_result result;

    if (knarr_list_copy(all->reader->knarr, all->backup, path, false, compare, all, &result) !=
        KNARR_DONE)
        tell_failed(all, &result);
    knarr_result_clear(&result);
}

/* --missing judges each file of a directory; --newer must skip a directory that is being removed. */
static void
compare_missing(struct restoring *all, const struct knarr_entry *there, const char *uri)
{
    const bool is_wanted =
        (there->is_directory && !all->takes_newer) || may_come_back(all, there->uri, uri);

    if (!is_wanted)
        all->left_out += !all->takes_newer;
    else if (there->is_directory)
        compare_all_in(all, there->uri);
    else
        add_file(all, there->uri, there->size, KNARR_CREATE);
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
            tell_foreign(there->uri);
        return true;
    }
    if (!call_connect_for(all->writer, there->uri, uri))
        return all->writer->knarr;
    knarr_stat(all->writer->knarr, uri, take_entry, &here, &result);
    is_missing = result.outcome != KNARR_DONE && strcmp(result.cause, "not_found") == 0;
    if (result.outcome != KNARR_DONE && !is_missing)
        tell_failed(all, &result);
    else if (is_missing)
        compare_missing(all, there, uri);
    else if (there->is_directory && here.is_directory)
        compare_all_in(all, there->uri);
    else if (all->takes_newer && !here.is_directory && there->mtime_ns > here.mtime_ns)
        add_file(all, there->uri, there->size, KNARR_REPLACE);
    knarr_result_clear(&result);
    return !all->is_over;
}

/* False: the comparison could not begin. */
static bool
find_files(struct restoring *all)
{
    struct knarr *reader = all->reader->knarr;
    struct knarr_result result;
    bool is_done;

    if (knarr_extras(reader, all->backup, note_missing, all, &result) == KNARR_DONE) {
        if (all->noticed)
            qsort(all->noticed, all->noticed_count, sizeof *all->noticed, by_text);
        knarr_result_clear(&result);
        knarr_list_copy(reader, all->backup, all->below, true, compare, all, &result);
    }
    is_done = result.outcome == KNARR_DONE;
    if (!is_done)
        tell_failed(all, &result);
    knarr_result_clear(&result);
    return is_done;
}

static void
forget_files(struct restoring *all)
{
    for (uint64_t i = 0; i < all->count; i++)
        free(all->files[i].path);
    free(all->files);
    for (size_t i = 0; i < all->noticed_count; i++)
        free(all->noticed[i]);
    free(all->noticed);
}

struct state {
    const char *backup;
    bool is_down;
};

static bool
note_state(void *context, const struct knarr_lag *lag)
{
    struct state *state = context;

    state->is_down |= strcmp(lag->backup, state->backup) == 0 && strcmp(lag->state, "down") == 0;
    return true;
}

/*
 * The server does not use a backup with newer changes.  The primary has these changes now, so the
 * server can use the backup again.
 */
static enum exit_code
use_again(struct restoring *all)
{
    struct state state = { all->backup, false };
    enum exit_code code = EXIT_DONE;
    struct knarr_result result;

    knarr_status(all->reader->knarr, NULL, NULL, note_state, NULL, &state, &result);
    if (result.outcome == KNARR_DONE && state.is_down) {
        knarr_result_clear(&result);
        knarr_accept(all->reader->knarr, all->backup, false, &result);
    }
    if (result.outcome != KNARR_DONE)
        code = call_refused(&result);
    knarr_result_clear(&result);
    return code;
}

/* ---- the command ------------------------------------------------------------------------- */

/* `uri` may be NULL: all accounts. */
static bool
find_start(struct restoring *all, const char *uri)
{
    const struct view account = view_of(options.account ? options.account : "default");
    const struct view user = view_of(options.user ? options.user : "default");
    struct report report;

    strcpy(all->below, "/");
    if (!uri || uri_to_path(view_of(uri), account, user, all->below, &report) == DONE)
        return true;
    call_failed("%s", report.text);
    return false;
}

enum exit_code
restore_served(struct call *call, const char *backup, const char *uri, bool takes_newer)
{
    struct call reader = { .command = call->command };
    struct restoring all = { .writer = call,
        .reader = &reader,
        .backup = backup,
        .takes_newer = takes_newer };
    enum exit_code code;

    if (!call_connect(&reader))
        return reader.status;
    code = find_start(&all, uri) && find_files(&all) ? restore_all(&all) : EXIT_FAILED;
    if (code == EXIT_DONE && takes_newer && !uri)
        code = use_again(&all);
    forget_files(&all);
    knarr_close(&reader.knarr);
    return code;
}

/* ---- a report without a restore -------------------------------------------------------------- */

/* Compares from inside the callback: the page has arrived, so the connection is free. */
static bool
tell_missing_of(void *context, const struct knarr_lag *lag)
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
    forget_files(&all);
    knarr_close(&writer.knarr);
    free(backup);
    return true;
}

void
restore_tell_missing(struct call *call)
{
    char *account = options.account; /* `call` still uses the name */
    struct knarr_result result;

    options.account = NULL;
    options.wait = 0; /* the further connections wait for no backup */
    knarr_status(call->knarr, NULL, NULL, tell_missing_of, NULL, call, &result);
    knarr_result_clear(&result);
    free(options.account);
    options.account = account;
}
