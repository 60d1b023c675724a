/*
 * local_past - answers for the paths of the past (base/names/past.h), from the records of
 * local_versions.h. The backup's thread both writes and reads the records, so no change comes in
 * between.
 */
#include "backends/local/local_versions.h"

#include "backends/request.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/names/moment.h"

#include <errno.h>

struct past {
    struct backend *place;
    struct report *report;
    uint64_t at_ns, horizon_ns;
    struct days days;
};

static enum outcome
past_failed(const struct past *past, int error, const char *path)
{
    return local_failed(past->place, error, "find an earlier version of", path, past->report);
}

/*
 * Read the days, and check the path's time against the horizon. The caller frees the days. A
 * horizon in the future has come from a wrong clock.
 */
static enum outcome
past_init(struct past *past, struct backend *self, const char *path, struct report *report)
{
    char time[MOMENT_BYTES];

    *past = (struct past){ self, report, .at_ns = past_time(view_of(path)) };
    if (path_check(self->name, path, report) != DONE)
        return REFUSED;
    if (self->keep_days == 0)
        return report_set(report, REFUSED, CAUSE_UNSUPPORTED,
            "backup '%s' keeps no versions: its \"keep_days\" is not set", self->name);
    if (days_read(self, &past->days) != 0)
        return past_failed(past, errno, "/");
    if (past->days.count == 0)
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "backup '%s' has no versions yet", self->name);
    past->horizon_ns = past->days.at[0].date * NS_PER_DAY;
    if (past->days.from_ns > past->horizon_ns && past->days.from_ns < clock_wall_ns() + NS_PER_DAY)
        past->horizon_ns = past->days.from_ns;
    if (past->at_ns >= past->horizon_ns)
        return DONE;
    return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
        "backup '%s' has no versions from before %s", self->name,
        moment_print(past->horizon_ns, time));
}

/* ---- one path -------------------------------------------------------------------------------- */

struct located {
    struct past_record record;
    char *path; /* NULL: no such record */
};

struct version {
    struct located next, file; /* the first record after the time; the first .file or .lost */
    uint64_t since_ns;         /* of the last record up to the time */
    bool has_tree;             /* some path below may have had a file */
    bool is_lost;              /* the path had a file, but the place lacks the bytes */
    const char *content;       /* the path of the bytes */
    struct entry entry;
};

static void
take_earlier(struct located *first, const struct past_record *record, const char *directory,
    const char *name)
{
    if (first->path &&
        (record->until_ns == first->record.until_ns ? record->made_ns > first->record.made_ns
                                                    : record->until_ns > first->record.until_ns))
        return;
    free(first->path);
    *first = (struct located){ *record, memory_print("%s/%s", directory, name) };
}

static int
search_day(const struct past *past, const struct day *day, const char *path, struct version *found)
{
    char *directory = memory_print("%s%s", day->path, path[1] ? path : "");
    struct bytes names;
    const int result = directory_names(past->place, directory, &names);
    struct past_record record;

    for (size_t at = 0; at < names.length; at += strlen(names.at + at) + 1) {
        const char *name = names.at + at;

        if (!past_record_parse(name, &record)) {
            found->has_tree = true;
        } else if (record.until_ns > past->at_ns) {
            take_earlier(&found->next, &record, directory, name);
            if (record.kind == RECORD_FILE || record.kind == RECORD_LOST)
                take_earlier(&found->file, &record, directory, name);
        } else if (record.until_ns > found->since_ns) {
            found->since_ns = record.until_ns;
        }
    }
    bytes_free(&names);
    free(directory);
    return result;
}

/*
 * Return the time from which the version counts. A file without a birth and an earlier record was
 * written without keep_days. Its time must do.
 */
static uint64_t
start_of(const struct past *past, const struct version *found, uint64_t mtime_ns)
{
    const uint64_t until_ns = found->next.path ? found->next.record.until_ns : clock_wall_ns();
    uint64_t start_ns = birth_of(past->place, found->content);

    if (start_ns == 0 && found->since_ns == 0 && mtime_ns < until_ns)
        start_ns = mtime_ns;
    if (start_ns < found->since_ns)
        start_ns = found->since_ns;
    return start_ns > past->horizon_ns ? start_ns : past->horizon_ns;
}

/* Describe the version. The entry stays the same when the present file becomes a record. */
static void
take_file(const struct past *past, struct version *found, struct entry entry)
{
    if (found->next.record.kind == RECORD_HEAD || found->is_lost) {
        struct lookup record = { .path = found->next.path };

        local_lookup(past->place, NULL, &record, past->report);
        entry.mtime_ns = record.entry.mtime_ns;
        entry.size = found->next.record.stored.size;
    }
    entry.since_ns = start_of(past, found, entry.mtime_ns);
    entry.version = entry.since_ns + entry.size + 1;
    entry.has_gap = found->next.record.has_gap;
    if (entry.since_ns <= past->at_ns)
        found->entry = entry;
}

/* Find the version of a path. Start with zeros in `found`. */
static enum outcome
version_find(const struct past *past, const char *path, struct version *found)
{
    struct lookup file = { .path = path };
    enum outcome outcome = local_lookup(past->place, NULL, &file, past->report);

    found->has_tree = file.entry.is_directory;
    for (size_t i = 0; i < past->days.count; i++)
        if (search_day(past, &past->days.at[i], path, found) != 0)
            return past_failed(past, errno, path);
    found->entry = (struct entry){ .is_directory = true,
        .version = 1,
        .since_ns = found->since_ns,
        .mtime_ns = past->at_ns,
        .mode = file.entry.is_directory ? file.entry.mode : PARENT_MODE };
    if (found->next.record.kind == RECORD_ABSENT)
        return DONE;
    found->content = file.path = found->file.path ? found->file.path : path;
    if (found->file.path)
        outcome = local_lookup(past->place, NULL, &file, past->report);
    found->is_lost = found->file.record.kind == RECORD_LOST ||
        (found->next.path && is_absent(outcome, past->report));
    if (found->is_lost) {
        take_file(past, found, (struct entry){ .mode = 0600 });
        return DONE;
    }
    if (outcome == DONE && !file.entry.is_directory)
        take_file(past, found, file.entry);
    return outcome == REFUSED && !found->next.path && past->report->cause != CAUSE_PERMISSION_DENIED
        ? DONE
        : outcome;
}

static void
version_fini(struct version *version)
{
    free(version->next.path);
    free(version->file.path);
}

static enum outcome
resolve(struct backend *self, const char *path, struct version *found, struct report *report)
{
    struct past past;
    enum outcome outcome = past_init(&past, self, path, report);

    if (outcome == DONE && path_is_internal(past_plain(view_of(path))))
        outcome = past_failed(&past, ENOENT, path);
    if (outcome == DONE)
        outcome = version_find(&past, past_plain(view_of(path)).at, found);
    free(past.days.at);
    return outcome;
}

static enum outcome
refuse_lost(const struct backend *self, const char *path, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_IO,
        "'%s' has lost this version of %s. Another backup may have the version", self->name,
        path_excerpt(past_plain(view_of(path)).at).text);
}

enum outcome
past_lookup(struct backend *self, struct lookup *lookup, struct report *report)
{
    struct version found = { .content = NULL };
    enum outcome outcome = resolve(self, lookup->path, &found, report);

    if (outcome == DONE && !found.entry.is_directory && lookup->attributes)
        outcome = found.is_lost
            ? refuse_lost(self, lookup->path, report)
            : local_lookup(self, NULL,
                  &(struct lookup){ .path = found.content, .attributes = lookup->attributes },
                  report);
    if (lookup->old_version && found.next.path)
        *lookup->old_version = found.next.record.stored;
    lookup->entry = found.entry;
    version_fini(&found);
    return outcome;
}

static enum outcome
read_found(struct backend *self, const struct version *found, struct reading *reading,
    struct report *report)
{
    const uint64_t left =
        found->entry.size > reading->offset ? found->entry.size - reading->offset : 0;
    struct reading real = *reading;
    enum outcome outcome;

    if (found->entry.is_directory)
        return local_failed(self, ENOENT, "read", reading->path, report);
    if (found->is_lost) { /* an encrypted listing reads the header, and must go on */
        reading->entry = (struct entry){ .version = found->entry.version };
        reading->got = 0;
        return reading->shows_damage ? DONE : refuse_lost(self, reading->path, report);
    }
    if (reading->if_version && reading->if_version != found->entry.version)
        return report_set(report, RETRY, CAUSE_CONFLICT, "%s: a late change has replaced %s",
            self->name, path_excerpt(reading->path).text);
    real.path = found->content;
    real.if_version = 0;
    outcome = local_read(self, NULL, &real, report);
    reading->got = real.got < left ? real.got : (size_t) left;
    reading->entry = found->entry;
    return outcome;
}

enum outcome
past_read(struct backend *self, struct reading *reading, struct report *report)
{
    struct version found = { .content = NULL };
    enum outcome outcome = resolve(self, reading->path, &found, report);

    if (outcome == DONE)
        outcome = read_found(self, &found, reading, report);
    version_fini(&found);
    return outcome;
}

/* ---- a directory ----------------------------------------------------------------------------- */

/* The names of the present directory, and of the same directory in each day. */
static enum outcome
gather(const struct past *past, const char *path, struct names *names)
{
    struct bytes all, some;
    int result = directory_names(past->place, path, &all);
    enum outcome outcome;

    for (size_t i = 0; i < past->days.count && result == 0; i++) {
        char *directory = memory_print("%s%s", past->days.at[i].path, path[1] ? path : "");

        result = directory_names(past->place, directory, &some);
        if (some.length > 0)
            bytes_add(&all, bytes_view(&some));
        bytes_free(&some);
        free(directory);
    }
    outcome = result == 0 ? DONE : past_failed(past, errno, path);
    later_pages_fill(names, &all);
    bytes_free(&all);
    return outcome;
}

static enum outcome
emit_name(const struct past *past, const char *directory, const char *name, struct names *names)
{
    char *path = memory_print("%s/%s", directory[1] ? directory : "", name);
    struct version found = { .entry.is_directory = true };
    const enum outcome outcome =
        path_is_internal(view_of(path)) ? DONE : version_find(past, path, &found);

    if (!found.entry.is_directory || found.has_tree ||
        (past->at_ns == PAST_NEWEST && found.since_ns > 0))
        names_add(names, name, &found.entry);
    version_fini(&found);
    free(path);
    return outcome;
}

enum outcome
past_list(struct backend *self, const struct listing *listing, struct names *names,
    struct report *report)
{
    const char *directory = past_plain(view_of(listing->path)).at, *name;
    struct past past;
    enum outcome outcome = past_init(&past, self, listing->path, report);

    if (outcome == DONE && names->rest.length == 0)
        outcome = gather(&past, directory, names);
    while (outcome == DONE && later_pages_next(names, listing->limit, &name))
        outcome = emit_name(&past, directory, name, names);
    free(past.days.at);
    return outcome;
}
