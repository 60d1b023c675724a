/* timeline - /api/v1/fs/timeline: how far the history reaches, and when a tree has lost much (runs.h). */

#include "base/cleanup.h"
#include "base/names/database.h"
#include "gateway/api/api.h"
#include "gateway/api/inquiry.h"
#include "gateway/api/runs.h"
#include "gateway/past/times.h"
#include "gateway/request/answer.h"

#include <string.h>
#include <sys/param.h>

constexpr size_t ENDINGS_MAX = 1'000'000; /* 24 MB */
constexpr uint64_t DAY_NS = 86'400'000'000'000;

struct timeline {
    struct inquiry inquiry;
    struct bytes endings; /* of struct ending */
    bool is_cut;
    struct earlier_entry
        *newer; /* the last change that has come; those of a path come newest first */
};

/* ---- events ---------------------------------------------------------------------------------- */

static bool
has_only_new_metadata(const struct knarr_entry *old, const struct knarr_entry *new)
{
    return old->size == new->size && old->mtime_ns == new->mtime_ns &&
        (old->mode != new->mode || strcmp(old->attributes, new->attributes) != 0);
}

/* The logs of a database come and go all the time. */
static void
add_ending(struct timeline *self, const struct earlier_entry *old, const struct earlier_entry *new)
{
    AUTO_FREE char *database = database_of_log(old->path);
    const struct ending ending = { old->since_ns, new->since_ns,
        .is_removal = !new->exists || new->entry.is_directory };

    if (database || ending.ended_ns == 0 || !inquiry_shows(&self->inquiry, old->entry.uri) ||
        (!ending.is_removal && has_only_new_metadata(&old->entry, &new->entry)))
        return;
    bytes_add(&self->endings, (struct view){ (const char *) &ending, sizeof ending });
    self->is_cut = self->endings.length == ENDINGS_MAX * sizeof ending;
}

static bool
note_change(void *context, const struct earlier_entry *found)
{
    struct timeline *self = context;

    if (self->newer && strcmp(self->newer->path, found->path) == 0 && found->exists &&
        !found->entry.is_directory)
        add_ending(self, found, self->newer);
    free(self->newer);
    self->newer = earlier_copy(found);
    return !self->is_cut;
}

static json_t *
events_json(struct timeline *self)
{
    struct run runs[RUNS_MAX];
    const size_t count =
        runs_find((void *) self->endings.at, self->endings.length / sizeof(struct ending), runs);
    json_t *json = json_array();

    for (const struct run *run = runs; run < runs + count; run++)
        json_array_append_new(json,
            json_pack("{s:o, s:o, s:I, s:I}", "before_ns", inquiry_time(run->before_ns), "end_ns",
                inquiry_time(run->end_ns), "removed", (json_int_t) run->removed, "replaced",
                (json_int_t) run->replaced));
    return json;
}

/* ---- the reach ------------------------------------------------------------------------------- */

struct months {
    uint64_t exact_ns;
    json_t *list; /* the oldest first */
};

static bool
add_if_month(void *context, const char *name, uint64_t at_ns)
{
    const struct months *self = context;

    if (strlen(name) == strlen("2026-11") && at_ns < self->exact_ns)
        json_array_insert_new(self->list, 0, inquiry_time(at_ns));
    return true;
}

static void
answer_timeline(struct timeline *self)
{
    struct inquiry *inquiry = &self->inquiry;
    struct earlier_listing listing = { { .at_ns = inquiry->now_ns }, inquiry->path, SCOPE_PATH,
        note_change, inquiry_note_backup, self, .rows = ROWS_ALL };
    struct knarr_result result;
    struct months months = { .list = json_array() };
    uint64_t kept_ns;

    if (earlier_list(inquiry->request->knarr, &listing, &result) == KNARR_DONE) {
        knarr_result_clear(&result);
        listing.scope = SCOPE_TREE;
        earlier_list(inquiry->request->knarr, &listing, &result);
    }
    kept_ns = MIN(inquiry->keep_days, inquiry->now_ns / DAY_NS) * DAY_NS;
    months.exact_ns = MAX(inquiry->first_ns, inquiry->now_ns - kept_ns);
    if (result.outcome == KNARR_DONE && inquiry->first_ns > 0 &&
        inquiry->first_ns < months.exact_ns &&
        !past_times_list(inquiry->request, add_if_month, &months)) {
        knarr_result_clear(&result);
        json_decref(months.list);
        return;
    }
    answer_outcome(inquiry->request, &result, inquiry->uri,
        json_pack("{s:o, s:o, s:o, s:o, s:O, s:b}", "first_ns",
            inquiry->first_ns > 0 ? inquiry_time(inquiry->first_ns) : json_null(), "exact_ns",
            inquiry->first_ns > 0 ? inquiry_time(months.exact_ns) : json_null(), "months",
            months.list, "events", events_json(self), "unseen", inquiry->unseen, "is_complete",
            !listing.is_uncertain && !self->is_cut));
}

void
fs_timeline(struct request *request)
{
    struct timeline self = {};

    if (inquiry_init(&self.inquiry, request))
        answer_timeline(&self);
    inquiry_fini(&self.inquiry);
    bytes_free(&self.endings);
    free(self.newer);
}
