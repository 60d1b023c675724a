#include "cli/knarr/commands/past.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/names/moment.h"
#include "base/names/past.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/entry.h"
#include "cli/knarr/output/text.h"
#include "client/backups/lag.h"
#include "conf/conf.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { CATCH_UP_MS = 1000 };

/* Reasons to prefer another backup, the weakest first. */
enum drawback { IS_REMOTE = 1, IS_PARTIAL = 2, IS_BEHIND = 4, IS_DOWN = 8 };

struct candidate {
    char name[132], lack[128];
    unsigned drawbacks;
    bool has_excludes;
    struct knarr_result result; /* of the last lookup; after a failure, no further lookup follows */
    struct knarr_entry entry;
};

static struct {
    uint64_t at_ns;
    struct candidate candidates[BACKUPS_MAX], *chosen;
    size_t count;
    struct bytes others; /* the backups to try, as options */
    bool is_incomplete;
} past;

/* ---- lookups --------------------------------------------------------------------------------- */

static enum knarr_outcome
refuse(struct knarr_result *result, const struct report *report)
{
    *result = (struct knarr_result){ .outcome = KNARR_REFUSED };
    snprintf(result->cause, sizeof result->cause, "%s", cause_name(report->cause));
    snprintf(result->code, sizeof result->code, "%s", cause_code(report->cause));
    snprintf(result->reason, sizeof result->reason, "%s", report->text);
    return result->outcome;
}

/* Return the path of the URI at the chosen time, on the heap.  NULL: see the result. */
static char *
path_of(const char *uri, struct knarr_result *result)
{
    char path[PATH_BYTES_MAX + 1] = "/";
    struct report report;

    if (!uri || call_path(uri, path, &report) == DONE)
        return past_path(past.at_ns, path);
    refuse(result, &report);
    return NULL;
}

static bool
look_up(struct knarr *knarr, struct candidate *candidate, const char *path)
{
    return candidate->result.outcome == KNARR_DONE &&
        knarr_list_copy(knarr, candidate->name, path, true, call_copy_entry, &candidate->entry,
            &candidate->result) == KNARR_DONE;
}

/* ---- the choice of a backup ------------------------------------------------------------------ */

static void
add_other(const char *backup)
{
    bytes_add_text(&past.others, past.others.length > 0 ? ", --from " : "--from ");
    bytes_add_text(&past.others, backup);
}

static bool
add_candidate(void *context, const struct knarr_backup_status *status)
{
    const bool is_behind =
        status->pending > 0 && clock_wall_ns() - status->lag_ms * 1000000 <= past.at_ns;
    struct candidate candidate = { .drawbacks =
                                       strcmp(status->kind, "local") == 0 ? 0 : IS_REMOTE };
    size_t at = past.count;

    (void) context;
    if (at == BACKUPS_MAX || strcmp(status->kind, "memory") == 0 ||
        strcmp(status->kind, "standby") == 0)
        return true;
    if (options.from && strcmp(options.from, status->backup) != 0) {
        add_other(status->backup);
        return true;
    }
    candidate.has_excludes = status->has_excludes || status->left_out > 0;
    snprintf(candidate.name, sizeof candidate.name, "%s", status->backup);
    snprintf(candidate.lack, sizeof candidate.lack, "%s",
        status->has_excludes ? "excludes some files" : status->gap);
    candidate.drawbacks |= *candidate.lack ? IS_PARTIAL : 0;
    candidate.drawbacks |= is_behind ? IS_BEHIND : 0;
    candidate.drawbacks |= strcmp(status->state, "down") == 0 || lag_is_away(status) ? IS_DOWN : 0;
    for (past.count++; at > 0 && past.candidates[at - 1].drawbacks > candidate.drawbacks; at--)
        past.candidates[at] = past.candidates[at - 1];
    past.candidates[at] = candidate;
    return true;
}

/*
 * Return true if `other` has the better answer for the path.  A partial backup does not know that a
 * path had no file.
 */
static bool
has_better_answer(const struct candidate *other, const struct candidate *best)
{
    if (other->entry.is_directory != best->entry.is_directory &&
        ((other->entry.is_directory ? other : best)->drawbacks & IS_PARTIAL))
        return best->entry.is_directory;
    return other->entry.since_ns > best->entry.since_ns;
}

/*
 * Choose the backup with the best answer for the URI.  A backup that is down may take long to fail,
 * and so is the last resort.  False: no answer.
 */
static bool
choose(struct knarr *knarr, const char *uri)
{
    char *path = path_of(uri, &past.candidates->result);

    past.chosen = NULL;
    for (struct candidate *candidate = past.candidates;
         path && candidate < past.candidates + past.count; candidate++) {
        if (past.chosen && (candidate->drawbacks & IS_DOWN))
            refuse(&candidate->result, &(struct report){ CAUSE_NETWORK, "the backup is down" });
        if (look_up(knarr, candidate, path) &&
            (!past.chosen || has_better_answer(candidate, past.chosen)))
            past.chosen = candidate;
    }
    free(path);
    return past.chosen;
}

/*
 * Print the failed lookups.  Return false if a backup has failed for a reason other than having no
 * versions of the time.
 */
static bool
print_failures(bool with_limits)
{
    bool are_all_seen = true;

    for (const struct candidate *candidate = past.candidates;
         candidate < past.candidates + past.count; candidate++) {
        const bool is_limit = strcmp(candidate->result.cause, cause_name(CAUSE_UNSUPPORTED)) == 0 ||
            strcmp(candidate->result.cause, cause_name(CAUSE_INVALID_ARGUMENT)) == 0;

        if (candidate->result.outcome == KNARR_DONE)
            continue;
        if (!is_limit)
            call_failed("'%s' was not seen: %s", candidate->name, candidate->result.reason);
        else if (with_limits)
            call_refused(&candidate->result);
        are_all_seen &= is_limit;
    }
    return are_all_seen;
}

/*
 * Rank the backups, and choose the best backup.  Pending changes count only below the URI, and get
 * a moment to arrive.
 */
static bool
find_candidates(struct call *call, const char *uri)
{
    struct knarr_result result;

    knarr_status(call->knarr, NULL, NULL, add_candidate, NULL, NULL, &result);
    if (call_end(&result) != EXIT_DONE)
        return false;
    if (past.count == 0 && options.from)
        call_failed("there is no backup '%s' that keeps versions", options.from);
    else if (past.count == 0)
        call_failed("there is no backup that keeps versions; see \"keep_days\" in ov.conf(5)");
    if (choose(call->knarr, uri) && (past.chosen->drawbacks & IS_BEHIND) &&
        knarr_sync_wait(call->knarr, 0, uri, past.chosen->name, CATCH_UP_MS, &result) ==
            KNARR_DONE) {
        past.chosen->drawbacks &= ~(unsigned) IS_BEHIND;
        choose(call->knarr, uri);
    }
    knarr_result_clear(&result);
    return past.chosen;
}

/*
 * Warn of a finding below `top`.  The versions show the backup's files, also where these files
 * differ from the rows.
 */
static bool
print_finding(void *top, const struct knarr_finding *finding)
{
    const struct view path = view_of(finding->path);

    if (path_is_internal(path) || !path_overlaps(path, past_plain(view_of(top))))
        return true;
    if (strcmp(finding->kind, "missing") == 0 || strcmp(finding->kind, "blocked") == 0) {
        call_failed("'%s' has lost its copy of %s. Run knarr verify --repair", past_backup(),
            finding->uri);
        past.is_incomplete = true;
    } else if (strcmp(finding->kind, "held") == 0 || strcmp(finding->kind, "aside") == 0) {
        call_failed("%s is only on '%s', and may not be a file of that time", finding->uri,
            past_backup());
    }
    return true;
}

static void
print_findings(struct knarr *knarr, const char *uri)
{
    struct knarr_result result;
    char *top = path_of(uri, &result);

    knarr_findings(knarr, past_backup(), print_finding, top, &result);
    past.is_incomplete |= call_end(&result) != EXIT_DONE;
    free(top);
}

/* Name the other backups, except a backup that has answered that it keeps no versions. */
static void
print_others(void)
{
    static char last[sizeof past.chosen->name];
    const char *asked = past.chosen ? past.chosen->name : options.from;

    for (size_t i = 0; i < past.count && past.chosen; i++) {
        const struct candidate *other = &past.candidates[i];

        if (other != past.chosen && strcmp(other->result.cause, cause_name(CAUSE_UNSUPPORTED)) != 0)
            add_other(other->name);
    }
    if (past.others.length == 0 || !options.at)
        return;
    if (strcmp(last, asked) == 0)
        return; /* a command may connect several times */
    snprintf(last, sizeof last, "%s", asked);
    call_failed("asked '%s'. Other backups may have other files of that time: try %.*s", asked,
        VIEW(bytes_view(&past.others)));
}

static bool
begin(struct call *call, const char *uri)
{
    struct knarr_result result = { .outcome = KNARR_DONE };

    free(path_of(uri, &result)); /* a wrong URI is no failure of a backup */
    past.count = 0;
    bytes_free(&past.others);
    if (call_end(&result) != EXIT_DONE || !find_candidates(call, uri)) {
        print_failures(true);
        print_others();
        call->status = EXIT_FAILED;
        return false;
    }
    print_others();
    if (past.chosen->has_excludes && options.at) {
        call_failed("'%s' excludes some files, so this answer may be incomplete",
            past.chosen->name);
        past.is_incomplete = true;
    } else if ((past.chosen->drawbacks & IS_PARTIAL) &&
        (past.chosen->entry.is_directory || !options.at)) {
        call_failed("'%s' %s, and has no versions of these files", past.chosen->name,
            past.chosen->lack);
    }
    if (past.chosen->entry.is_directory)
        print_findings(call->knarr, uri);
    if (past.chosen->drawbacks & IS_BEHIND) {
        call_failed(
            "'%s' is behind: changes from before that time are missing. See knarr sync status",
            past.chosen->name);
        past.is_incomplete = true;
    }
    return true;
}

bool
past_connect(struct call *call, const char *uri)
{
    if (options.from && !options.at)
        call->status = call_usage(call, "--from needs --at");
    else if (options.at && past.at_ns == 0 && !option_moment(call, options.at, &past.at_ns))
        call->status = EXIT_USAGE;
    else
        return call_connect(call) && (!options.at || begin(call, uri));
    return false;
}

enum exit_code
past_exit_code(enum exit_code code)
{
    return code == EXIT_DONE && past.is_incomplete ? EXIT_FAILED : code;
}

const char *
past_backup(void)
{
    return past.chosen->name;
}

uint64_t
past_moment(void)
{
    return past.at_ns;
}

/* ---- listings -------------------------------------------------------------------------------- */

struct visit {
    struct knarr *knarr;
    struct knarr_result *result; /* the first failure */
    knarr_found *found;          /* NULL: stop at the first file */
    void *context;
    bool is_deep, skips_hidden, has_file, is_over;
};

static knarr_found visit_entry;

/*
 * Visit the entries of a directory, and return true if a file was found.  Also works inside a
 * callback: between two pages, the connection is free.
 */
static bool
visit_below(struct visit *self, const char *path)
{
    struct knarr_result result;

    if (knarr_list_copy(self->knarr, past_backup(), path, false, visit_entry, self, &result) !=
        KNARR_DONE)
        *self->result = result;
    return self->has_file;
}

static void
print_gap(const struct knarr_entry *entry)
{
    static char last[URI_BYTES_MAX + 1];

    if (!entry->has_gap || entry->is_directory || strcmp(last, entry->uri) == 0)
        return;
    strcpy(last, entry->uri);
    call_failed(
        "'%s' was behind and missed a change of %s, so this version may be older than asked",
        past_backup(), entry->uri);
}

static bool
has_file_below(const struct visit *self, const char *path)
{
    return visit_below(&(struct visit){ .knarr = self->knarr, .result = self->result }, path);
}

static bool
visit_entry(void *context, const struct knarr_entry *entry)
{
    struct visit *self = context;
    const struct view path = past_plain(view_of(entry->uri));
    struct knarr_entry named = *entry;
    char *uri = memory_new(URI_BYTES_MAX + 1);
    const bool exists =
        path_to_uri(path, uri) && (!entry->is_directory || has_file_below(self, entry->uri));

    named.uri = uri;
    self->has_file |= exists;
    if (!self->found) {
        self->is_over = exists;
    } else if (exists && !(self->skips_hidden && *path_name(path).at == '.')) {
        print_gap(&named);
        self->is_over = !self->found(self->context, &named);
        if (entry->is_directory && self->is_deep && !self->is_over)
            visit_below(self, entry->uri);
    }
    free(uri);
    return !self->is_over && self->result->outcome == KNARR_DONE;
}

static enum knarr_outcome
visit_uri(struct visit *self, const char *uri, bool enters)
{
    char *path = path_of(uri, self->result), time[TEXT_FIELD_BYTES];
    struct described top;
    struct report report;

    if (path &&
        knarr_describe_copy(self->knarr, past_backup(), path, described_take, &top, self->result) ==
            KNARR_DONE) {
        top.entry.uri = path;
        top.entry.attributes = top.attributes;
        self->skips_hidden &= top.entry.is_directory;
        if (enters && top.entry.is_directory)
            visit_below(self, path);
        else
            visit_entry(self, &top.entry);
    }
    free(path);
    if (self->result->outcome != KNARR_DONE || self->has_file)
        return self->result->outcome;
    report_set(&report, REFUSED, CAUSE_NOT_FOUND, "'%s' has no file of %s at %.300s", past_backup(),
        text_time(past.at_ns, time), uri);
    return refuse(self->result, &report);
}

enum knarr_outcome
past_stat(struct knarr *knarr, const char *uri, knarr_found *found, void *context,
    struct knarr_result *result)
{
    if (!past.chosen)
        return knarr_stat(knarr, uri, found, context, result);
    return visit_uri(&(struct visit){ knarr, result, found, .context = context }, uri, false);
}

enum knarr_outcome
past_ls(struct knarr *knarr, const char *uri, uint64_t depth, bool hidden, knarr_found *found,
    void *context, struct knarr_result *result)
{
    if (!past.chosen)
        return knarr_list(knarr, uri, depth, hidden, found, context, result);
    return visit_uri(
        &(struct visit){ knarr, result, found, context, depth == 0, .skips_hidden = !hidden }, uri,
        true);
}

/* ---- content --------------------------------------------------------------------------------- */

static bool
has_same_version(struct knarr *knarr, struct candidate *other, const char *path)
{
    const struct knarr_entry *wanted = &past.chosen->entry, *found = &other->entry;

    return other != past.chosen && look_up(knarr, other, path) &&
        look_up(knarr, past.chosen, path) && !found->is_directory &&
        (found->since_ns == wanted->since_ns ||
            (!found->has_gap && !(other->drawbacks & IS_BEHIND)));
}

enum knarr_outcome
past_get(struct knarr *knarr, const char *uri, uint64_t offset, uint64_t length,
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size), void *context,
    const struct knarr_read_options *read_options, struct knarr_result *result)
{
    struct knarr_read_options named = { .version = read_options ? read_options->version : 0 };
    char *path;

    if (!past.chosen)
        return knarr_get(knarr, uri, offset, length, take, context, read_options, result);
    path = path_of(uri, result);
    if (!path)
        return result->outcome;
    named.backup = past_backup();
    knarr_get(knarr, path, offset, length, take, context, &named, result);
    /* A result has a source from the first byte on. Then no other backup can stand in. */
    for (size_t i = 0; i < past.count && result->outcome != KNARR_DONE && !*result->source; i++) {
        if (!has_same_version(knarr, &past.candidates[i], path))
            continue;
        named.backup = past.candidates[i].name;
        if (named.version == 0)
            call_failed("%s. Reading '%s' instead", result->reason, named.backup);
        knarr_get(knarr, path, offset, length, take, context, &named, result);
    }
    free(path);
    return result->outcome;
}

/* ---- knarr versions -------------------------------------------------------------------------- */

static void
print_version(struct json *json, const struct knarr_entry *entry)
{
    char since[MOMENT_BYTES], size[TEXT_FIELD_BYTES];

    moment_print(entry->since_ns, since);
    snprintf(size, sizeof size, "%" PRIu64, entry->size);
    if (!options.json) {
        text_line(stdout, "%s %12s  %s%s", since, entry->is_directory ? "removed" : size,
            past_backup(), entry->has_gap ? ", which missed the next change" : "");
        return;
    }
    json_open(json, NULL, '{');
    json_text(json, "since", since);
    json_number(json, "since_ns", entry->since_ns);
    json_flag(json, "removed", entry->is_directory);
    json_number(json, "size", entry->size);
    json_text(json, "backup", past_backup());
    json_flag(json, "missed_next", entry->has_gap);
    json_close(json, '}');
}

enum exit_code
run_versions(struct call *call)
{
    const char *uri = call->arguments[0];
    struct json json = { stdout, false };

    past.at_ns = PAST_NEWEST;
    if (!call_connect(call) || !begin(call, uri))
        return call->status;
    if (options.json)
        json_open(&json, NULL, '[');
    while (past.chosen && past.chosen->entry.since_ns > 1 &&
        past.chosen->entry.since_ns <= past.at_ns) {
        print_version(&json, &past.chosen->entry);
        past.at_ns = past.chosen->entry.since_ns - 1;
        choose(call->knarr, uri);
    }
    if (options.json) {
        json_close(&json, ']');
        json_end(&json);
    }
    past.is_incomplete |= !print_failures(false);
    if (past.at_ns == PAST_NEWEST)
        return call_failed("no version of a file %s was found. For a directory, use knarr ls --at",
            uri);
    return EXIT_DONE;
}

const struct poptOption past_options[] = {
    { "at", 0, POPT_ARG_STRING, &options.at, 0,
        "the files of this time or age: '2026-05-12 10:02', 90m, 3d", "TIME" },
    { "from", 0, POPT_ARG_STRING, &options.from, 0, "only the versions of this backup", "BACKUP" },
    POPT_TABLEEND,
};

const struct poptOption versions_options[] = {
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) (past_options + 1), 0, NULL, NULL },
    { NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) json_option, 0, NULL, NULL },
    POPT_TABLEEND,
};
