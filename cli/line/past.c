#include "cli/line/past.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "base/content_hash.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/shell.h"
#include "base/text_set.h"
#include "cli/line/options.h"
#include "cli/line/watched_path.h"
#include "cli/output/text.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

static struct {
    struct earlier_time time; /* at_ns 0: the present */
    struct earlier_months months;
    struct bytes warnings; /* why each backup does not cover the time; each with a NUL */
    struct bytes failed;   /* the backups whose failure is printed; each with a NUL */
    struct text_set *gaps; /* the names that we have printed */
    bool is_uncertain, has_closed_directory;
} past;

static enum knarr_outcome
refuse(struct knarr_result *result, const struct report *report)
{
    *result = (struct knarr_result){ .outcome = KNARR_REFUSED };
    snprintf(result->cause, sizeof result->cause, "%s", cause_name(report->cause));
    snprintf(result->code, sizeof result->code, "%s", cause_code(report->cause));
    snprintf(result->reason, sizeof result->reason, "%s", report->text);
    return result->outcome;
}

static bool
find_path(const char *uri, char path[PATH_BYTES_MAX + 1], struct knarr_result *result)
{
    struct report report;

    if (call_path(uri, path, &report) == DONE)
        return true;
    refuse(result, &report);
    return false;
}

/* ---- the backups ----------------------------------------------------------------------------- */

struct coverage {
    size_t backups;
    bool has_versions;
    uint64_t point_ns; /* the newest */
};

/* A backup may fail at any page of a listing. */
void
past_note_failure(void *context, const struct earlier_backup *backup)
{
    bool is_printed = false;

    (void) context;
    for (size_t at = 0; at < past.failed.length; at += strlen(past.failed.at + at) + 1)
        is_printed |= strcmp(past.failed.at + at, backup->name) == 0;
    if (!*backup->failure || is_printed)
        return;
    bytes_add(&past.failed, (struct view){ backup->name, strlen(backup->name) + 1 });
    call_notice("backup '%s' was not seen: %s", backup->name, backup->failure);
}

static void
note_backup(void *context, const struct earlier_backup *backup)
{
    struct coverage *self = context;
    const char *lag = earlier_is_frozen(backup) ? "has kept no versions since its promotion"
                                                : "has not caught up to that time. See " CMD
                                                  "knarr status" CMD_END;
    const char *lack = backup->keep_days == 0 ? "keeps no versions; see \"keep_days\" in ov.conf(5)"
        : backup->point_ns == 0               ? "has no complete history of that time"
                                              : lag;
    const bool is_too_early = backup->keep_days > 0 && backup->first_ns > past.time.at_ns;
    char time[TEXT_FIELD_BYTES];
    char *warning = memory_print("'%s' %s%s%s", backup->name, lack,
        is_too_early ? "; its history begins at " : "",
        is_too_early ? text_time(backup->first_ns, time) : "");

    self->backups++;
    self->has_versions |= backup->keep_days > 0;
    self->point_ns = backup->point_ns > self->point_ns ? backup->point_ns : self->point_ns;
    past_note_failure(NULL, backup);
    if (!*backup->failure && (!backup->covers || backup->keep_days == 0))
        bytes_add(&past.warnings, (struct view){ warning, strlen(warning) + 1 });
    free(warning);
}

static void
print_warnings(void)
{
    for (size_t at = 0; at < past.warnings.length; at += strlen(past.warnings.at + at) + 1)
        call_failed("%s", past.warnings.at + at);
    bytes_free(&past.warnings);
}

static bool
skip_entry(void *context, const struct earlier_entry *found)
{
    (void) context, (void) found;
    return true;
}

/* Ask how far the backups cover the time. --consistent moves the time to the point. */
static bool
check_backups(struct knarr *knarr)
{
    struct coverage found = { .backups = 0 };
    struct earlier_listing listing = { past.time, "/", SCOPE_PATH, skip_entry, note_backup,
        .context = &found };
    struct knarr_result result;
    char time[TEXT_FIELD_BYTES];

    earlier_list(knarr, &listing, &result);
    if (call_end(&result) != EXIT_DONE)
        return false;
    if (found.backups == 0 && options.from)
        call_failed("there is no backup '%s' that keeps versions", options.from);
    else if (found.backups == 0)
        call_failed("there is no backup that keeps versions; see \"keep_days\" in ov.conf(5)");
    if (!found.has_versions || (past.time.is_consistent && found.point_ns == 0)) {
        print_warnings();
        return false;
    }
    if (past.time.is_consistent) {
        past.time.at_ns = found.point_ns;
        call_notice("the recovery point is from %s", text_time(found.point_ns, time));
    }
    return true;
}

static void
note_point(void *found, const struct earlier_backup *backup)
{
    struct earlier_backup *self = found;

    if (backup->month_ns > 0)
        self->month_ns = backup->month_ns;
    self->covers |= backup->keep_days > 0 && backup->point_ns > 0;
}

void
past_warn_if_too_early(struct knarr *knarr, uint64_t since_ns)
{
    struct earlier_backup found = {};
    struct earlier_listing listing = { { since_ns, .backup = options.from }, "/", SCOPE_PATH,
        skip_entry, note_point, .context = &found };
    struct knarr_result result;

    if (earlier_list(knarr, &listing, &result) == KNARR_DONE && !found.covers)
        call_notice("%s, so the list may lack the earliest changes",
            found.month_ns > 0 ? "only the ends of the months are kept from that time"
                               : "the history begins after that time");
    knarr_result_clear(&result);
}

/* ---- the time -------------------------------------------------------------------------------- */

struct modified {
    struct period period;
    uint64_t mtime_ns, since_ns; /* of the last version that was modified in the period; or 0 */
};

/* The oldest of several versions with one mtime wins, because ransomware may keep a file's time. */
static bool
note_modified(void *context, const struct earlier_entry *found)
{
    struct modified *self = context;
    const uint64_t mtime_ns = found->entry.mtime_ns;

    if (found->exists && !found->entry.is_directory && self->period.first_ns <= mtime_ns &&
        mtime_ns <= self->period.last_ns && mtime_ns >= self->mtime_ns) {
        self->mtime_ns = mtime_ns;
        self->since_ns = found->since_ns;
    }
    return found->since_ns > self->period.last_ns;
}

/*
 * Return the time to read a path at. ls and stat show when a file was modified, but its version counts
 * from when it reached us: seconds later in a watched folder, or years later after an import. So if
 * you name the second in which this file was modified, you get that version.
 */
static uint64_t
choose_time(struct knarr *knarr, const char *path, struct period period)
{
    struct modified found = { period, .since_ns = 0 };
    struct earlier_listing listing = { { period.last_ns, .backup = options.from }, path, SCOPE_PATH,
        note_modified, .context = &found, .rows = ROWS_ALL };
    struct knarr_result result;
    char time[TEXT_FIELD_BYTES];

    if (!*path || options.consistent || options.has_several ||
        period.last_ns - period.first_ns >= MTIME_SECOND)
        return period.last_ns;
    earlier_list(knarr, &listing, &result);
    knarr_result_clear(&result);
    if (found.since_ns <= period.last_ns)
        return period.last_ns;
    call_notice("the file was modified at that time; knarr has had this version since %s",
        text_time(found.since_ns, time));
    return found.since_ns;
}

/* Between the ends of two months, take the earlier one. With --overwrite, the user has to choose. */
static bool
choose_month(struct knarr *knarr, const char *path)
{
    const bool is_single = *path && !options.consistent && !options.has_several;
    struct knarr_result result;
    char before[TEXT_FIELD_BYTES], after[TEXT_FIELD_BYTES];

    past.months = earlier_find_months(knarr, past.time, is_single ? path : nullptr, &result);
    if (past.months.before_ns > 0)
        past.time.at_ns = past.months.before_ns;
    if (past.months.before_ns > 0 && !options.overwrite)
        call_notice("only the ends of the months are kept from that time, so you get the state of "
                    "%s; the next one is from %s",
            text_time(past.months.before_ns, before), text_time(past.months.after_ns, after));
    return call_end(&result) == EXIT_DONE;
}

/* `period` NULL: now. */
static bool
begin(struct call *call, const char *uri, const struct period *period)
{
    struct knarr_result result = { .outcome = KNARR_DONE };
    char path[PATH_BYTES_MAX + 1] = "";

    if (!call_connect(call))
        return false;
    if (uri)
        find_path(uri, path, &result);
    if (call_end(&result) == EXIT_DONE) {
        past.time = (struct earlier_time){ period ? choose_time(call->knarr, path, *period)
                                                  : clock_wall_ns(),
            options.consistent, options.from };
        if ((!period || choose_month(call->knarr, path)) && check_backups(call->knarr))
            return true;
    }
    past.time.at_ns = 0;
    call->status = EXIT_FAILED;
    return false;
}

bool
past_connect(struct call *call, const char *uri)
{
    struct period period;

    if (!options.at && (options.from || options.consistent))
        call->status = call_usage(call, "%s needs --at", options.from ? "--from" : "--consistent");
    else if (!options.at || past.time.at_ns > 0) /* a command may connect several times */
        return call_connect(call);
    else if (!option_period(call, options.at, &period))
        call->status = EXIT_USAGE;
    else
        return begin(call, uri, &period);
    return false;
}

bool
past_connect_now(struct call *call, const char *uri, char path[PATH_BYTES_MAX + 1])
{
    return begin(call, uri, NULL) &&
        call_path(uri, path, &(struct report){ CAUSE_NONE, "" }) == DONE;
}

enum exit_code
past_exit_code(enum exit_code code)
{
    return code == EXIT_DONE && (past.is_uncertain || past.gaps) ? EXIT_FAILED : code;
}

struct earlier_months
past_months(void)
{
    return past.months;
}

struct earlier_time
past_chosen_time(void)
{
    return past.time;
}

/* ---- doubts ---------------------------------------------------------------------------------- */

void
past_note_uncertainty(void)
{
    if (past.is_uncertain)
        return;
    past.is_uncertain = true;
    call_failed("no backup reaches that time, so files may be missing or older than asked");
    print_warnings();
}

static void
note_uncertainty(const struct earlier_listing *listing, const struct knarr_result *result)
{
    if (listing->is_uncertain && result->outcome == KNARR_DONE)
        past_note_uncertainty();
}

static void
note_gap(const char *name)
{
    if (text_set_add(&past.gaps, name))
        call_failed("%s may have had a version at that time that no backup has", name);
}

static bool
note_sure(void *is_sure, const struct earlier_entry *found)
{
    *(bool *) is_sure = !found->is_unsure;
    return true;
}

bool
past_may_replace(struct knarr *knarr, const char *uri, const char *local_path,
    struct knarr_result *result)
{
    char path[PATH_BYTES_MAX + 1], time[MOMENT_BYTES];
    bool is_sure = false;
    struct report report;

    call_path_or_empty(uri, path);
    earlier_list(knarr,
        &(struct earlier_listing){ past.time, path, SCOPE_PATH, note_sure, .context = &is_sure },
        result);
    if (result->outcome != KNARR_DONE)
        return false;
    if ((is_sure && past.months.before_ns == 0) || !watched_path_is_in_folder(knarr, local_path))
        return true;
    report_set(&report, REFUSED, CAUSE_CONFLICT,
        "%s stays, because no backup is sure of its version at that time. To take the newest one "
        "that is known, and keep the present one: " CMD
        "knarr restore %s --at %s --overwrite" CMD_END,
        local_path, shell_word(watched_path_name(uri).text).text,
        moment_print(past.time.at_ns, time));
    refuse(result, &report);
    return false;
}

static bool
note_existing(void *exists, const struct earlier_entry *found)
{
    *(bool *) exists = found->exists;
    return !found->exists;
}

/*
 * Return true if an absent path with a gap was a directory, because something below it existed. The
 * primary remembers the files that a folder has lost, but not their directories.
 */
static bool
is_missed_directory(struct knarr *knarr, const struct earlier_entry *found)
{
    struct knarr_result result;
    bool exists = false;

    if (found->exists || !found->has_gap)
        return false;
    earlier_list(knarr,
        &(struct earlier_listing){ past.time, found->path, SCOPE_TREE, note_existing,
            .context = &exists },
        &result);
    knarr_result_clear(&result);
    return exists;
}

struct visitor {
    struct knarr *knarr;
    bool (*visit)(void *context, const struct earlier_entry *);
    void *context;
};

static bool
note_gap_and_visit(void *context, const struct earlier_entry *found)
{
    const struct visitor *self = context;
    const char *uri = found->entry.uri;
    struct earlier_entry directory = *found;

    if (!*uri)
        return true;
    if (found->has_gap)
        note_gap(watched_path_name(uri).text);
    if (is_missed_directory(self->knarr, found)) {
        directory.exists = directory.entry.is_directory = true;
        directory.entry.mode = S_IRWXU;
        found = &directory;
    }
    return !found->exists || self->visit(self->context, found);
}

/* Visit the files and directories of the chosen time that have a URI. */
static enum knarr_outcome
past_visit(struct knarr *knarr, const char *path, enum history_scope scope,
    bool (*visit)(void *context, const struct earlier_entry *), void *context,
    struct knarr_result *result)
{
    struct earlier_listing listing = { past.time, path, scope, note_gap_and_visit,
        past_note_failure, .context = &(struct visitor){ knarr, visit, context } };

    earlier_list(knarr, &listing, result);
    note_uncertainty(&listing, result);
    return result->outcome;
}

enum knarr_outcome
past_visit_rows(struct knarr *knarr, const char *path, enum history_scope scope,
    enum history_rows rows, bool (*visit)(void *context, const struct earlier_entry *),
    void *context, struct knarr_result *result)
{
    struct earlier_listing listing = { past.time, path, scope, visit, past_note_failure, context,
        .rows = rows };

    (rows == ROWS_LAST ? earlier_list_deleted : earlier_list)(knarr, &listing, result);
    note_uncertainty(&listing, result);
    return result->outcome;
}

static enum knarr_outcome
refuse_absent(const char *uri, struct knarr_result *result)
{
    char time[TEXT_FIELD_BYTES];
    struct report report;

    report_set(&report, REFUSED, CAUSE_NOT_FOUND, "no backup has %.300s as of %s",
        watched_path_name(uri).text, text_time(past.time.at_ns, time));
    return refuse(result, &report);
}

/* ---- listings -------------------------------------------------------------------------------- */

struct walk {
    knarr_found *found;
    void *context;
    enum history_scope scope;
    bool skips_hidden, is_for_download, exists;
    char path[PATH_BYTES_MAX + 1];
};

static void
close_directory(struct knarr_entry *entry)
{
    if (!past.has_closed_directory)
        call_notice("a directory without its version of that time is closed to group and others");
    past.has_closed_directory = true;
    entry->mode &= S_IRWXU;
}

static bool
pass_entry(void *context, const struct earlier_entry *found)
{
    struct walk *self = context;
    const char *below = found->path + strnlen(found->path, strlen(self->path));
    const bool is_entered = !*below && found->entry.is_directory && self->scope != SCOPE_PATH;
    struct knarr_entry entry = found->entry;

    if (self->is_for_download && earlier_lacks_mode(found))
        close_directory(&entry);
    self->exists = true;
    if (!*below && !is_entered)
        self->scope = SCOPE_PATH;
    return is_entered || (self->skips_hidden && strstr(below, "/.")) ||
        self->found(self->context, &entry);
}

static enum knarr_outcome
walk(struct knarr *knarr, const char *uri, struct walk *self, struct knarr_result *result)
{
    if (find_path(uri, self->path, result) &&
        past_visit(knarr, self->path, SCOPE_PATH, pass_entry, self, result) == KNARR_DONE &&
        self->scope != SCOPE_PATH)
        past_visit(knarr, self->path, self->scope, pass_entry, self, result);
    return result->outcome != KNARR_DONE || self->exists ? result->outcome
                                                         : refuse_absent(uri, result);
}

enum knarr_outcome
past_stat(struct knarr *knarr, const char *uri, knarr_found *found, void *context,
    struct knarr_result *result)
{
    if (past.time.at_ns == 0)
        return knarr_stat(knarr, uri, found, context, result);
    return walk(knarr, uri, &(struct walk){ found, context, .scope = SCOPE_PATH }, result);
}

enum knarr_outcome
past_ls(struct knarr *knarr, const char *uri, uint64_t depth, bool hidden, knarr_found *found,
    void *context, struct knarr_result *result)
{
    if (past.time.at_ns == 0)
        return knarr_list(knarr, uri, depth, hidden, found, context, result);
    return walk(knarr, uri,
        &(struct walk){ found, context, depth == 0 ? SCOPE_TREE : SCOPE_CHILDREN,
            .skips_hidden = !hidden },
        result);
}

enum knarr_outcome
past_stat_for_download(struct knarr *knarr, const char *uri, knarr_found *found, void *context,
    struct knarr_result *result)
{
    return walk(knarr, uri, &(struct walk){ found, context, SCOPE_PATH, .is_for_download = true },
        result);
}

enum knarr_outcome
past_ls_for_download(struct knarr *knarr, const char *uri, knarr_found *found, void *context,
    struct knarr_result *result)
{
    return walk(knarr, uri,
        &(struct walk){ found, context, SCOPE_CHILDREN, .is_for_download = true }, result);
}

/* ---- content --------------------------------------------------------------------------------- */

struct download {
    struct knarr *knarr;
    const char *uri;
    uint64_t offset, length;
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size);
    void *context;
    struct knarr_result *result;
    struct knarr_entry present; /* on the primary */
    enum earlier_use use;
};

static void
read_present(const struct download *self)
{
    earlier_get_present(self->knarr, self->uri, self->use, self->offset, self->length, self->take,
        self->context,
        &(struct knarr_read_options){ KNARR_PRIMARY, .verifies = true,
            .version = self->present.version },
        self->result);
}

/* A result has a source from its first byte on. */
static bool
has_no_bytes(const struct knarr_result *result)
{
    return result->outcome != KNARR_DONE && !*result->source;
}

/* Read from the primary if its file has that content. */
static bool
read_version_of(void *context, const struct earlier_entry *found)
{
    const struct download *self = context;

    if (!found->exists || found->entry.is_directory)
        return true;
    if (found->has_hash)
        read_present(self);
    if (has_no_bytes(self->result))
        earlier_get(self->knarr, found, past.time.backup, self->use, self->offset, self->length,
            self->take, self->context, self->result);
    return true;
}

enum knarr_outcome
past_get(struct knarr *knarr, const char *uri, enum earlier_use use, uint64_t offset,
    uint64_t length, bool (*take)(void *context, const void *bytes, size_t length, uint64_t size),
    void *context, const struct knarr_read_options *read_options, struct knarr_result *result)
{
    struct download self = { knarr, uri, offset, length, take, context, .result = result,
        .use = use };
    char path[PATH_BYTES_MAX + 1];
    uint8_t hash[CONTENT_HASH_BYTES] = { 0 };
    struct earlier_listing listing = { past.time, path, SCOPE_PATH, read_version_of,
        .context = &self };
    struct knarr_result listed;

    if (past.time.at_ns == 0)
        return earlier_get_present(knarr, uri, use, offset, length, take, context, read_options,
            result);
    if (!find_path(uri, path, result))
        return result->outcome;
    /* Only a read of the whole file verifies the primary's bytes by their hash. */
    if (!past.time.backup && offset == 0 && length == UINT64_MAX)
        knarr_describe(knarr, uri, call_copy_entry, &self.present, result);
    for (size_t i = 0; i < sizeof hash && self.present.hash[0]; i++)
        sscanf(self.present.hash + 2 * i, "%2" SCNx8, &hash[i]);
    listing.hash = content_hash_view(hash);
    refuse_absent(uri, result);
    if (earlier_list(knarr, &listing, &listed) != KNARR_DONE)
        *result = listed;
    note_uncertainty(&listing, &listed);
    return result->outcome;
}

const struct poptOption past_options[] = {
    { "at", 0, POPT_ARG_STRING, &options.at, 0,
        "use the files as they were at this time, such as " MOMENT_EXAMPLES, "TIME" },
    { "consistent", 0, POPT_ARG_NONE, &options.consistent, 0,
        "with --at: use the last recovery point before that time, at which all files fit together",
        NULL },
    { "from", 0, POPT_ARG_STRING, &options.from, 0, "use only the versions in this backup",
        "BACKUP" },
    POPT_TABLEEND,
};
