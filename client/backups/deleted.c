/* deleted - finds the paths that only the backups still know, and when they were deleted. */
#include "client/backups/earlier.h"

#include "base/memory.h"
#include "base/names/uri.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum { LOOKUPS_MAX = 32 }; /* after so many paths, we list what is there instead */

struct subtraction {
    struct knarr *knarr;
    const struct earlier_listing *asked;
    unsigned lookups;
    bool is_listed;
    struct knarr_result result; /* of the listing */
    char uri[URI_BYTES_MAX + 1];
    void *present; /* a tsearch(3) tree of URIs */
};

static int
compare_uris(const void *one, const void *other)
{
    return strcmp(one, other);
}

static bool
add_present(void *context, const struct knarr_entry *entry)
{
    struct subtraction *self = context;

    if (!tfind(entry->uri, &self->present, compare_uris))
        tsearch(memory_print("%s", entry->uri), &self->present, compare_uris);
    return true;
}

/* A missing path is an answer, too. */
static bool
is_answer(const struct knarr_result *result)
{
    return result->outcome == KNARR_DONE ||
        strcmp(result->cause, cause_name(CAUSE_NOT_FOUND)) == 0 ||
        strcmp(result->cause, cause_name(CAUSE_NOT_A_DIRECTORY)) == 0;
}

static bool
look_up(struct subtraction *self, const char *uri)
{
    struct knarr_result result;
    bool is_answered;

    knarr_stat(self->knarr, uri, add_present, self, &result);
    is_answered = is_answer(&result);
    knarr_result_clear(&result);
    return is_answered;
}

/* See to it that `present` has the URI if the primary does. False: the primary has not answered. */
static bool
learn_presence(struct subtraction *self, const char *uri)
{
    const enum history_scope scope = self->asked->scope;

    if (self->is_listed || (self->lookups++ < LOOKUPS_MAX && look_up(self, uri)))
        return true;
    self->is_listed = true;
    if (scope == SCOPE_PATH)
        knarr_stat(self->knarr, self->uri, add_present, self, &self->result);
    else
        knarr_list(self->knarr, self->uri, scope == SCOPE_TREE ? 0 : 1, true, add_present, self,
            &self->result);
    return is_answer(&self->result);
}

/*
 * Absence from the primary's listing means nothing for a file that came after that listing, or for a
 * bucket, which viking:// does not list.
 */
static bool
pass_if_absent(void *context, const struct earlier_entry *found)
{
    struct subtraction *self = context;
    const char *uri = found->entry.uri;

    if (!found->exists || found->since_ns > self->asked->time.at_ns ||
        !view_begins(view_of(uri), self->uri))
        return true;
    return learn_presence(self, uri) &&
        (tfind(uri, &self->present, compare_uris) ||
            self->asked->on_entry(self->asked->context, found));
}

static void
pass_backup(void *context, const struct earlier_backup *backup)
{
    const struct earlier_listing *asked = ((const struct subtraction *) context)->asked;

    if (asked->on_backup)
        asked->on_backup(asked->context, backup);
}

enum knarr_outcome
earlier_list_deleted(struct knarr *knarr, struct earlier_listing *listing,
    struct knarr_result *result)
{
    struct subtraction self = { knarr, listing, .present = NULL };
    struct earlier_listing last = { listing->time, listing->path, listing->scope, pass_if_absent,
        pass_backup, &self, .rows = ROWS_ENDED };

    path_to_uri(view_of(listing->path), self.uri);
    earlier_list(knarr, &last, result);
    if (self.is_listed && !is_answer(&self.result)) {
        knarr_result_clear(result);
        *result = self.result;
    } else if (self.is_listed) {
        knarr_result_clear(&self.result);
    }
    listing->is_uncertain = last.is_uncertain;
    tdestroy(self.present, free);
    return result->outcome;
}

/* ---- a deleted directory ------------------------------------------------------------------- */

struct removal {
    uint64_t at_ns;
    bool is_last; /* change of its path */
};

struct past_of_tree {
    uint64_t written_ns;           /* the last write */
    struct bytes removals;         /* of struct removal */
    char path[PATH_BYTES_MAX + 1]; /* whose changes are arriving, the newest first */
};

static bool
note_change(void *context, const struct earlier_entry *found)
{
    struct past_of_tree *self = context;
    const struct removal removal = { found->since_ns, strcmp(self->path, found->path) != 0 };

    strcpy(self->path, found->path);
    if (!found->exists)
        bytes_add(&self->removals, (struct view){ (const char *) &removal, sizeof removal });
    else if (found->since_ns > self->written_ns)
        self->written_ns = found->since_ns;
    return true;
}

/* Return true if the backups reach the time. */
static bool
read_past(struct past_of_tree *self, struct knarr *knarr, struct earlier_time time,
    const char *path, struct knarr_result *result)
{
    struct earlier_listing listing = { time, path, SCOPE_PATH, note_change, .context = self,
        .rows = ROWS_ALL };

    if (earlier_list(knarr, &listing, result) == KNARR_DONE) {
        knarr_result_clear(result);
        listing.scope = SCOPE_TREE;
        earlier_list(knarr, &listing, result);
    }
    return !listing.is_uncertain;
}

struct earlier_deletion
earlier_before_deletion(struct knarr *knarr, struct earlier_time time, const char *path,
    struct knarr_result *result)
{
    struct past_of_tree past = { .written_ns = 0 };
    uint64_t first_ns = UINT64_MAX, left_out = 0;
    struct earlier_months months = {};
    struct removal removal;

    read_past(&past, knarr, time, path, result);
    for (size_t at = 0; at < past.removals.length; at += sizeof removal) {
        memcpy(&removal, past.removals.at + at, sizeof removal);
        if (removal.at_ns <= past.written_ns)
            left_out += removal.is_last;
        else if (removal.at_ns < first_ns)
            first_ns = removal.at_ns;
    }
    bytes_free(&past.removals);
    /* A backup that lags may know of no removal yet. */
    time.at_ns = first_ns < UINT64_MAX ? first_ns - 1 : past.written_ns;
    /* Of a deletion long ago, we know for certain only the month's end before it. */
    if (result->outcome == KNARR_DONE)
        months = earlier_find_months(knarr, time, nullptr, result);
    return (struct earlier_deletion){ months.before_ns >= MAX(past.written_ns, 1) ? months.before_ns
                                                                                  : time.at_ns,
        left_out };
}

static int
newest_first(const void *a, const void *b)
{
    const struct removal *one = a, *other = b;

    return (one->at_ns < other->at_ns) - (one->at_ns > other->at_ns);
}

uint64_t
earlier_before_accident(struct knarr *knarr, struct earlier_time time, const char *path,
    uint64_t intact_ns, bool *is_certain, struct knarr_result *result)
{
    const uint64_t longest_pause_ns = UINT64_C(60) * 1000000000;
    struct past_of_tree past = { .written_ns = 0 };
    uint64_t began_ns = intact_ns, at_ns;
    struct removal *removals;
    size_t count, taken = 0;

    *is_certain = read_past(&past, knarr, time, path, result);
    removals = (void *) past.removals.at;
    count = past.removals.length / sizeof *removals;
    if (count > 0)
        qsort(removals, count, sizeof *removals, newest_first);
    while (taken < count && removals[taken].at_ns > past.written_ns &&
        removals[taken].at_ns + longest_pause_ns >= MIN(began_ns, intact_ns))
        began_ns = removals[taken++].at_ns;
    if (taken > 0)
        at_ns = began_ns - 1;
    else if (*is_certain)
        at_ns = time.at_ns;
    else
        at_ns = MAX(past.written_ns, count > 0 ? removals[0].at_ns : 0);
    bytes_free(&past.removals);
    return at_ns;
}

uint64_t
earlier_time_of_deleted(struct knarr *knarr, struct earlier_time time,
    const struct earlier_entry *found)
{
    struct knarr_result result;
    uint64_t at_ns;

    if (!found->entry.is_directory)
        return found->since_ns;
    at_ns = earlier_before_deletion(knarr, time, found->path, &result).at_ns;
    knarr_result_clear(&result);
    return at_ns > found->since_ns ? at_ns : found->since_ns;
}
