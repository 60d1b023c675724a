#include "gateway/past/tree.h"

#include "base/names/moment.h"
#include "gateway/api/inquiry.h"
#include "gateway/request/answer.h"
#include "gateway/users/access.h"
#include "gateway/wire/name_match.h"

#include <stdio.h>
#include <sys/param.h>

struct walk {
    struct request *request;
    const struct past_listing *listing;
    const char *uri; /* of the path that is asked for, in its canonical form */
    struct past_coverage coverage;
    struct earlier_entry *found;     /* for past_find() */
    char gap[REPORT_TEXT_BYTES / 2]; /* the URI of an entry with a gap; or "" */
    enum past_step step;
};

/* ---- why there is no answer ----------------------------------------------------------------- */

static uint64_t
earliest(uint64_t one_ns, uint64_t other_ns)
{
    return one_ns == 0 || (other_ns > 0 && other_ns < one_ns) ? other_ns : one_ns;
}

static void
note_backup(void *context, const struct earlier_backup *backup)
{
    struct walk *walk = context;
    struct past_coverage *self = &walk->coverage;

    self->is_covered |= backup->covers && backup->keep_days > 0 && backup->first_ns > 0;
    self->keep_days = MAX(self->keep_days, backup->keep_days);
    self->first_ns = earliest(self->first_ns, backup->keep_days > 0 ? backup->first_ns : 0);
    self->months.before_ns = MAX(self->months.before_ns, backup->month_ns);
    self->months.after_ns = earliest(self->months.after_ns, backup->next_ns);
    if (!*backup->failure)
        return;
    json_t *reason = inquiry_reason(walk->request, backup->failure);

    snprintf(self->failure, sizeof self->failure, "backup '%s' was not seen: %s", backup->name,
        json_string_value(reason));
    json_decref(reason);
}

/* Return true if no backup will ever have the time. One that is away might. */
static bool
is_outside(const struct past_coverage *self)
{
    return !*self->failure &&
        (self->months.before_ns > 0 || self->first_ns == 0 || self->at_ns < self->first_ns);
}

static json_t *
nearest_times(uint64_t before_ns, uint64_t after_ns)
{
    json_t *details = json_object();

    if (before_ns > 0)
        json_object_set_new(details, "before_ns", inquiry_time(before_ns));
    if (after_ns > 0)
        json_object_set_new(details, "after_ns", inquiry_time(after_ns));
    return details;
}

static void
refuse_time(struct request *request, const struct past_coverage *coverage)
{
    const uint64_t before_ns = coverage->months.before_ns;
    const uint64_t after_ns = before_ns > 0 ? coverage->months.after_ns : coverage->first_ns;
    json_t *details = nearest_times(before_ns, coverage->at_ns < after_ns ? after_ns : 0);
    char time[MOMENT_BYTES];

    if (*coverage->failure)
        answer_error(request, CAUSE_IO, details, "files may be missing from that time, because %s",
            coverage->failure);
    else if (!is_outside(coverage))
        answer_error(request, CAUSE_IO, details,
            "files may be missing from that time, because no backup has caught up to it");
    else if (before_ns > 0)
        answer_error(request, CAUSE_NOT_FOUND, details,
            "only the ends of the months are kept from that time; the last one before it is from "
            "%s",
            moment_print_second(before_ns, time));
    else if (after_ns > 0)
        answer_error(request, CAUSE_NOT_FOUND, details, "the history begins later, at %s",
            moment_print_second(after_ns, time));
    else
        answer_error(request, CAUSE_NOT_FOUND, details,
            coverage->keep_days > 0 ? "no backup has a complete history yet"
                                    : "no backup keeps versions");
}

/* Return true if the history's answer is whole. Otherwise, answer with the reason. */
static bool
is_whole(struct walk *self, const struct earlier_listing *listing, struct knarr_result *result)
{
    if (self->step == PAST_FAILED)
        knarr_result_clear(result);
    else if (result->outcome != KNARR_DONE)
        answer_failure(self->request, result, self->uri);
    else if (listing->is_uncertain)
        refuse_time(self->request, &self->coverage);
    else if (*self->gap)
        answer_error(self->request, CAUSE_IO, nullptr,
            "%s may have had a version at that time that no backup has", self->gap);
    else
        return true;
    return false;
}

static bool
skip_entry(void *, const struct earlier_entry *)
{
    return true;
}

bool
past_ask_backups(struct request *request, struct past_coverage *coverage)
{
    struct walk walk = { request, .coverage = *coverage };
    struct knarr_result result;

    if (earlier_list(request->knarr,
            &(struct earlier_listing){ { .at_ns = coverage->at_ns }, "/", SCOPE_PATH, skip_entry,
                note_backup, .context = &walk },
            &result) != KNARR_DONE) {
        answer_failure(request, &result, "viking://");
        return false;
    }
    *coverage = walk.coverage;
    return true;
}

/* ---- the primary's entries ------------------------------------------------------------------ */

static enum outcome
path_of(const struct request *request, const char *uri, char path[PATH_BYTES_MAX + 1],
    struct report *report)
{
    const struct identity *who = &request->identity;

    return uri_to_path(view_of(uri), view_of(who->account), view_of(who->user), path, report);
}

static struct earlier_entry
version_of(const struct knarr_entry *entry, const char *path)
{
    struct earlier_entry version = { .entry = *entry,
        .path = path,
        .backups = "",
        .since_ns = entry->since_ns,
        .exists = true };

    version.entry.name = "";
    return version;
}

struct description {
    const char *path;
    struct earlier_entry *found;
};

static bool
keep_description(void *context, const struct knarr_entry *entry)
{
    struct description *self = context;
    const struct earlier_entry version = version_of(entry, self->path);

    free(self->found);
    self->found = earlier_copy(&version);
    return true;
}

static struct earlier_entry *
describe(struct request *request, const char *uri, const char *path, struct knarr_result *result)
{
    struct description description = { .path = path };

    knarr_describe(request->knarr, uri, keep_description, &description, result);
    return description.found;
}

/* ---- one path ------------------------------------------------------------------------------- */

/* A version of a file is certain at its first moment, whatever followed. That time names it. */
static bool
begins_at(const struct earlier_entry *found, uint64_t at_ns)
{
    return found && found->exists && !found->entry.is_directory && found->since_ns == at_ns;
}

static bool
keep_version(void *context, const struct earlier_entry *found)
{
    struct walk *self = context;

    if (found->has_gap && !begins_at(found, self->coverage.at_ns))
        snprintf(self->gap, sizeof self->gap, "%.200s", self->uri);
    else if (found->exists && !self->found)
        self->found = earlier_copy(found);
    return true;
}

/* A file that the primary has had since before the time needs no backup. */
static struct earlier_entry *
find_unchanged(const struct walk *self, const char *path)
{
    struct knarr_result result;
    struct earlier_entry *found = describe(self->request, self->uri, path, &result);

    knarr_result_clear(&result);
    if (found && found->since_ns > 0 && found->since_ns <= self->coverage.at_ns)
        return found;
    free(found);
    return nullptr;
}

static struct earlier_entry *
find_earlier(struct walk *self, const char *path)
{
    const uint64_t at_ns = self->coverage.at_ns;
    struct earlier_listing listing = { { .at_ns = at_ns }, path, SCOPE_PATH, keep_version,
        note_backup, .context = self };
    struct earlier_entry *unchanged = nullptr;
    struct knarr_result result;
    char time[MOMENT_BYTES];

    earlier_list(self->request->knarr, &listing, &result);
    if (result.outcome == KNARR_DONE && begins_at(self->found, at_ns))
        return self->found;
    if (result.outcome == KNARR_DONE && listing.is_uncertain && !is_outside(&self->coverage))
        unchanged = find_unchanged(self, path);
    if (unchanged || !is_whole(self, &listing, &result)) {
        free(self->found);
        return unchanged;
    }
    if (!self->found && path_is_scope(view_of(path))) {
        const struct earlier_entry scope = version_of(&(struct knarr_entry){ .uri = self->uri,
                                                          .is_directory = true,
                                                          .mode = 0755,
                                                          .mtime_ns = at_ns,
                                                          .attributes = "" },
            path);

        return earlier_copy(&scope);
    }
    if (!self->found)
        answer_error(self->request, CAUSE_NOT_FOUND, nullptr, "%.400s did not exist at %s",
            self->uri, moment_print_second(at_ns, time));
    return self->found;
}

struct earlier_entry *
past_find(struct request *request, struct past_time time, const char *uri)
{
    char path[PATH_BYTES_MAX + 1], canonical[URI_BYTES_MAX + 1];
    struct knarr_result result;
    struct report report;

    if (!access_allows(request, uri))
        return nullptr;
    if (path_of(request, uri, path, &report) != DONE) {
        answer_error(request, report.cause, nullptr, "%s", report.text);
        return nullptr;
    }
    uri = path_to_uri(view_of(path), canonical) ? canonical : uri;
    if (!time.is_present)
        return find_earlier(&(struct walk){ request, .uri = uri, .coverage.at_ns = time.at_ns },
            path);
    struct earlier_entry *found = describe(request, uri, path, &result);

    if (!found)
        answer_failure(request, &result, uri);
    return found;
}

/* ---- a directory ---------------------------------------------------------------------------- */

/*
 * A listing of viking:// does not enter the buckets. What the caller does not get must not fail the
 * listing either, or the error would tell of it.
 */
static bool
is_wanted(const struct walk *self, const struct earlier_entry *found)
{
    const char *uri = found->entry.uri, *name = self->listing->name;

    return *uri && view_begins(view_of(uri), self->uri) && access_shows(self->request, uri) &&
        (!name || name_matches(name, strrchr(found->path, '/') + 1));
}

static bool
pass_version(void *context, const struct earlier_entry *found)
{
    struct walk *self = context;

    if (!is_wanted(self, found))
        return true;
    if (found->has_gap)
        snprintf(self->gap, sizeof self->gap, "%.200s", found->entry.uri);
    if (found->is_unsure)
        return false;
    if (found->exists)
        self->step = self->listing->on_entry(self->listing->context, found);
    return self->step == PAST_GO_ON;
}

/* The primary lists by name, and each directory's content right after that directory. */
static bool
is_listed_after(const char *path, const char *other)
{
    while (*path && *path == *other)
        path++, other++;
    if (!*path || !*other)
        return *path;
    return *other == '/' || (*path != '/' && (unsigned char) *path > (unsigned char) *other);
}

static bool
pass_present(void *context, const struct knarr_entry *entry)
{
    struct walk *self = context;
    const char *after = self->listing->after;
    char path[PATH_BYTES_MAX + 1];
    struct report report;

    if (path_of(self->request, entry->uri, path, &report) != DONE) {
        answer_error(self->request, report.cause, nullptr, "%s", report.text);
        self->step = PAST_FAILED;
        return false;
    }
    const struct earlier_entry version = version_of(entry, path);

    return (after && !is_listed_after(path, after)) || pass_version(self, &version);
}

bool
past_list(struct request *request, const struct past_listing *asked)
{
    const struct earlier_entry *directory = asked->directory;
    struct walk self = { request, asked, directory->entry.uri,
        .coverage.at_ns = asked->time.at_ns };
    struct earlier_listing listing = { { .at_ns = asked->time.at_ns }, directory->path,
        asked->is_recursive ? SCOPE_TREE : SCOPE_CHILDREN, pass_version, note_backup, &self,
        .after = asked->after };
    struct knarr_result result;

    if (asked->time.is_present)
        access_list(request, request->knarr, self.uri, asked->is_recursive ? 0 : 1, true,
            pass_present, &self, &result);
    else
        earlier_list(request->knarr, &listing, &result);
    return is_whole(&self, &listing, &result);
}
