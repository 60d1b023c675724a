#include "tests/sim/past/ledger.h"

#include "actors/backup/progress/progress.h"
#include "actors/backup/versions/versions.h"
#include "actors/manifest/query.h"
#include "tests/sim/checks/points.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/past/months.h"
#include "tests/sim/runtime/arena.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <sys/param.h>

enum { OUTERMOST = 3 };

/* The times are times of use. An end of 0 has not come yet. */
struct noted_version {
    struct noted_version *next;
    const char *path;
    uint64_t seq, arrival, end_ns;
    uint64_t last_end_ns; /* as in the last segment, which may be later than `end_ns` */
    uint64_t aged_ns;     /* see note_setback() */
    uint64_t end_wall_ns; /* the earliest date that any segment has given the end */
    bool is_stored;
};

/* A moment that came after the row of a later change. */
struct overtaken {
    struct overtaken *next;
    uint64_t arrival, newest_seq;
};

static struct ledger {
    struct overtaken *overtaken;
    struct noted_version *versions;
    struct noted_point *points;     /* the newest first */
    struct message_segment attempt; /* the head at the last write */
    unsigned run;                   /* of that write */
    uint64_t replaced_ns;           /* the end of that head's point, before the next write; or 0 */
    uint64_t replaced_wall_ns;
    uint64_t pruned_ns;                  /* the latest `before_ns` of any prune */
    uint64_t first_arrival, given_up_ns; /* the months before this point were given up then */
} * ledgers;

void
ledger_new(void)
{
    ledgers = arena_new((1 + SCRIPT_BACKUPS_MAX) * sizeof *ledgers);
}

/* ---- notes ---------------------------------------------------------------------------------- */

/* Find or add a version. An arrival of 0 is unknown. */
static struct noted_version *
version_of(struct ledger *self, struct view path, uint64_t seq, uint64_t arrival)
{
    struct noted_version *version = self->versions;

    for (; version; version = version->next)
        if (version->seq == seq && view_is(path, version->path) &&
            (version->arrival == arrival || MIN(version->arrival, arrival) == 0))
            break;
    if (!version) {
        version = arena_new(sizeof *version);
        *version = (struct noted_version){ self->versions,
            memcpy(arena_new(path.length + 1), path.at, path.length), .seq = seq };
        self->versions = version;
    }
    version->arrival = MAX(version->arrival, arrival);
    return version;
}

void
ledger_note_acknowledged(unsigned backup, const char *path, uint64_t seq)
{
    version_of(&ledgers[backup], view_of(path), seq, 0)->is_stored = true;
}

void
ledger_note_prune(unsigned backup, uint64_t before_ns)
{
    ledgers[backup].pruned_ns = MAX(ledgers[backup].pruned_ns, before_ns);
}

void
ledger_note_month_given_up(unsigned backup, uint64_t first_arrival, uint64_t use_ns)
{
    ledgers[backup].first_arrival = MAX(ledgers[backup].first_arrival, first_arrival);
    ledgers[backup].given_up_ns = use_ns;
}

uint64_t
ledger_month_given_up_ns(unsigned backup)
{
    return ledgers[backup].given_up_ns;
}

const struct noted_point *
ledger_points(unsigned backup)
{
    return ledgers[backup].points;
}

static void
note_item(struct ledger *self, const struct item *item)
{
    const struct message_item *row = &item->row;
    struct noted_version *version;

    sim_trace("item of b%td: %s %.*s kind=%" PRIu64 " state=%" PRIu64 " seq=%" PRIu64
              " previous=%" PRIu64 " size=%" PRIu64 " hash=%016" PRIx64 " copy=%d chain=%" PRIu64
              "/%" PRIu64 " arrival=%" PRIu64 " since=%" PRIu64 "%s",
        self - ledgers, item->path, VIEW(row->origin), row->kind, row->state, row->seq,
        row->previous_seq, row->size, manifest_key(row->hash), item->copy.exists, row->chain,
        item->copy.chain, row->arrival, row->since_ns, row->excluded ? " excluded" : "");
    if (row->kind >= REMOVE)
        return;
    version = version_of(self, item_origin(item), row->seq, row->arrival);
    if (!item_is_history(item)) {
        version->is_stored |= row->state == ITEM_APPLIED && row->kind == PUT && !row->excluded;
        return;
    }
    version->last_end_ns = row->end_use_ns;
    if (version->end_wall_ns == 0 || row->end_ns < version->end_wall_ns)
        version->end_wall_ns = row->end_ns;
    /* A full backup may lose an end, and note it again with another clock. The earlier one counts. */
    if (version->end_ns == 0 || row->end_use_ns < version->end_ns ||
        !(world->filled >> (self - ledgers) & 1))
        version->end_ns = row->end_use_ns;
}

/*
 * A crash sets the head of a full backup back to its last segment. What had ended by then has
 * aged up to the time that the backup had reached, and may be gone. So may the content of the
 * point that is in force again, but only after all earlier months.
 */
static void
note_setback(struct ledger *self, const struct message_segment *head, uint64_t reached_ns)
{
    if (head->keep_months > 0 && head->point_use_ns + head->keep_days * DAY_NS <= reached_ns &&
        !months_owe_earlier((unsigned) (self - ledgers), head->point_arrival, head->point_ns,
            reached_ns))
        self->first_arrival = MAX(self->first_arrival, head->point_arrival + 1);
    for (struct noted_point *point = self->points; point; point = point->next)
        if (point->end_ns > 0)
            point->aged_ns = MAX(point->aged_ns, reached_ns);
    for (struct noted_version *version = self->versions; version; version = version->next)
        if (version->end_ns > 0)
            version->aged_ns = MAX(version->aged_ns, reached_ns);
}

/* A row of the point in force has passed the term. */
static void
note_given_up(struct ledger *self, const struct message_segment *head)
{
    const unsigned backup = (unsigned) (self - ledgers);

    if (!self->points->is_given_up && self->points->end_ns == 0 &&
        months_owe_earlier(backup, self->points->arrival, self->points->since_ns, head->use_ns))
        world_fail("history lost", "b%u gives up its last point before an earlier month", backup);
    self->points->is_given_up = true;
}

static void
note_end(struct ledger *self, const struct message_segment *next)
{
    self->points->end_ns = self->replaced_ns > 0 ? self->replaced_ns : next->use_ns;
    self->points->end_wall_ns = self->replaced_ns > 0 ? self->replaced_wall_ns : next->clock_ns;
}

/* A head counts as durable when the next segment follows. */
static void
note_head(struct ledger *self, const struct message_segment *next)
{
    const struct message_segment *head = &self->attempt;
    struct noted_point *last = self->points;

    sim_trace("head of b%td: number=%" PRIu64 " series=%" PRIu64 " point=%" PRIu64 " seq=%" PRIu64
              " since=%" PRIu64 " end=%" PRIu64 " clock=%" PRIu64 " use=%" PRIu64
              " complete=%" PRIu64,
        self - ledgers, next->number + 1, next->series, next->point_arrival, next->point_seq,
        next->point_ns, next->point_end_ns, next->clock_ns, next->use_ns, next->complete_ns);
    if ((next->use_ns < head->use_ns ||
            (self->run != world->runs && next->number <= head->number)) &&
        world->filled >> (self - ledgers) & 1)
        note_setback(self, next, head->use_ns);
    self->run = world->runs;
    if (next->number == head->number + 1 && head->point_arrival > (last ? last->arrival : 0)) {
        self->points = arena_new(sizeof *last);
        *self->points = (struct noted_point){ last, head->point_arrival, .begin_ns = head->use_ns,
            .begin_wall_ns = head->clock_ns, .since_ns = head->point_ns };
    }
    if (self->points && next->point_arrival == 0 && world->filled >> (self - ledgers) & 1)
        note_given_up(self, next);
    else if (self->points && self->points->arrival == next->point_arrival)
        self->points->end_ns = 0;
    else if (self->points && self->points->end_ns == 0)
        note_end(self, next);
    self->attempt = *next;
    self->replaced_ns = 0;
}

static struct ledger *
ledger_of(const struct backup *owner)
{
    return &ledgers[settings_backup_of(view_of(owner->args.backend.name))];
}

void __real_point_note_offered(struct backup *, const struct message_offered *);
void __wrap_point_note_offered(struct backup *, const struct message_offered *);

void
__wrap_point_note_offered(struct backup *owner, const struct message_offered *m)
{
    const struct recovery_point *point = &owner->point;
    const uint64_t last_arrival = point->offered.arrival;
    struct ledger *self = ledger_of(owner);
    struct overtaken *moment;

    __real_point_note_offered(owner, m);
    if (point->offered.arrival == last_arrival || point->newest_seq <= m->seq)
        return;
    moment = arena_new(sizeof *moment);
    *moment = (struct overtaken){ self->overtaken, point->offered.arrival, point->newest_seq };
    self->overtaken = moment;
}

uint64_t
ledger_overtaking_seq(unsigned backup, uint64_t arrival)
{
    const struct overtaken *moment = ledgers[backup].overtaken;

    while (moment && moment->arrival != arrival)
        moment = moment->next;
    return moment ? moment->newest_seq : 0;
}

/* A logged group ends a point without a segment. The linker leads these calls here. */
void __real_record_point(struct backup *);
void __wrap_record_point(struct backup *);

void
__wrap_record_point(struct backup *owner)
{
    const struct message_segment *head = &owner->manifest.head;
    struct ledger *self = ledger_of(owner);
    const bool had_written_point = head->point_arrival == self->attempt.point_arrival;

    if (head->keep_months > 0 && head->point_arrival == 0 && self->points &&
        world->filled >> (self - ledgers) & 1)
        note_given_up(self, head); /* no segment will show that */
    __real_record_point(owner);
    if (had_written_point && head->point_arrival != self->attempt.point_arrival) {
        self->replaced_ns = head->use_ns;
        self->replaced_wall_ns = head->clock_ns;
    }
}

/* The linker leads each write of a segment through this wrapper (cmake/sim.cmake). */
enum outcome __real_manifest_write(struct manifest *, struct blocking, struct intake *, uint64_t,
    struct report *);
enum outcome __wrap_manifest_write(struct manifest *, struct blocking, struct intake *, uint64_t,
    struct report *);

enum outcome
__wrap_manifest_write(struct manifest *manifest, struct blocking place, struct intake *log,
    uint64_t seq, struct report *report)
{
    const struct backup *owner = (void *) ((char *) manifest - offsetof(struct backup, manifest));
    struct ledger *self = ledger_of(owner);
    struct item item = { .path = NULL };

    points_check_head((unsigned) (self - ledgers), &manifest->head);
    if (manifest->head.keep_days > 0 || sim_traces) {
        note_head(self, &manifest->head);
        for (struct view rest = bytes_view(&manifest->ready.items); item_next(&rest, &item);)
            note_item(self, &item);
    }
    return __real_manifest_write(manifest, place, log, seq, report);
}

/* ---- what must stay ------------------------------------------------------------------------- */

static uint64_t
term_of_point(const struct noted_point *point, uint64_t term_ns)
{
    if (point->begin_ns / DAY_NS < point->end_ns / DAY_NS)
        return term_ns;
    return point->begin_ns / HOUR_NS < point->end_ns / HOUR_NS ? MIN(2 * DAY_NS, term_ns) : 0;
}

/* A full backup may have ranked the versions before it lost their ends, or afterwards. */
static bool
end_on_same_day(const struct noted_version *one, const struct noted_version *other)
{
    return one->end_ns / DAY_NS == other->end_ns / DAY_NS ||
        one->last_end_ns / DAY_NS == other->last_end_ns / DAY_NS;
}

static uint64_t
term_of_version(unsigned backup, const struct noted_version *version, uint64_t term_ns)
{
    unsigned earlier = 0, later = 0;

    for (const struct noted_version *other = ledgers[backup].versions; other; other = other->next)
        if (end_on_same_day(other, version) && strcmp(other->path, version->path) == 0) {
            earlier += other->arrival < version->arrival;
            later += other->arrival > version->arrival;
        }
    if (MIN(earlier, later) < OUTERMOST)
        return term_ns;
    return world->filled >> backup & 1 ? 0 : HOUR_NS;
}

/* A new key may replace a row by another form of the same change. Only one form then has an end. */
static bool
is_promised(unsigned backup, const struct noted_version *version,
    const struct message_segment *head)
{
    for (const struct noted_version *form = ledgers[backup].versions; form; form = form->next)
        if (form->seq == version->seq && form->end_ns > 0 &&
            strcmp(form->path, version->path) == 0 &&
            (form->end_wall_ns <= ledgers[backup].pruned_ns ||
                MAX(head->use_ns, form->aged_ns) >=
                    form->end_ns + term_of_version(backup, form, head->keep_days * DAY_NS)))
            return false;
    return version->is_stored;
}

bool
ledger_has_given_up(unsigned backup, uint64_t arrival)
{
    const struct noted_point *point = ledgers[backup].points;

    while (point && point->arrival != arrival)
        point = point->next;
    return point && point->is_given_up;
}

bool
ledger_may_lack(unsigned backup, uint64_t arrival, uint64_t since_ns)
{
    return arrival < ledgers[backup].first_arrival || since_ns <= ledgers[backup].pruned_ns;
}

bool
ledger_was_pruned(unsigned backup)
{
    return ledgers[backup].pruned_ns > 0;
}

void
ledger_check_kept(unsigned backup, struct manifest *manifest,
    void (*visit)(unsigned, const struct message_item *))
{
    const struct history history = { .manifest = manifest };
    const struct message_segment *head = &manifest->head;
    struct item item = { .path = NULL };
    char path[PRIOR_PATH_BYTES];

    for (const struct noted_point *point = ledgers[backup].points; point; point = point->next)
        if (!point->is_given_up && point->since_ns > ledgers[backup].pruned_ns &&
            MAX(head->use_ns, point->aged_ns) <
                point->end_ns + term_of_point(point, head->keep_days * DAY_NS) &&
            !manifest_get(manifest, history_point_path(point->arrival, path), &item))
            world_fail("history lost", "b%u lacks the point %" PRIu64, backup, point->arrival);
    for (const struct noted_version *version = ledgers[backup].versions; version;
         version = version->next) {
        item_fini(&item);
        if (!is_promised(backup, version, head))
            continue;
        while (history_previous(&history, version->path, &item) &&
            (item.row.seq != version->seq || item.row.kind != PUT || item.row.excluded))
            ;
        if (item.path)
            visit(backup, &item.row);
        else
            world_fail("history lost", "b%u lacks the row of %s at seq %" PRIu64, backup,
                version->path, version->seq);
    }
    item_fini(&item);
}

/* ---- what must go --------------------------------------------------------------------------- */

/* Return true if the next row of the path has only another mode, or other metadata lines. */
static bool
keeps_its_write(struct manifest *manifest, const char *path, const struct message_item *row)
{
    struct item next = { .path = NULL };
    bool is_kept;

    if (!history_row_after(manifest, path, row->arrival, &next))
        manifest_get(manifest, path, &next);
    is_kept = row->hash.length > 0 && view_equal(row->hash, next.row.hash) &&
        row->mtime_ns == next.row.mtime_ns;
    item_fini(&next);
    return is_kept;
}

/*
 * Count the path's versions from this version on that end on its day, and belong to no point. An
 * append whose bytes have not arrived takes no other version's place, so a few of those are free.
 * The rows that new keys have made of one change count once, and so do the rows of one write.
 */
static unsigned
count_loose_versions(struct manifest *manifest, const struct message_item *first)
{
    struct item old = { .row.arrival = first->arrival - 1 }, point = { .path = NULL };
    char *path = view_dup(first->origin);
    unsigned count = 0, doubtful = 0;
    uint64_t last_seq = UINT64_MAX;

    while (history_row_after(manifest, path, old.row.arrival, &old) &&
        old.row.end_use_ns / DAY_NS == first->end_use_ns / DAY_NS) {
        const bool is_in_point = history_point_from(manifest, old.row.arrival, &point) &&
            point.row.arrival < old.row.end_arrival;

        if (old.row.kind < REMOVE && !is_in_point && old.row.seq != last_seq &&
            !keeps_its_write(manifest, path, &old.row)) {
            last_seq = old.row.seq;
            count++;
            doubtful +=
                old.row.chain > 0 && history_availability(manifest, &old.row) == CONTENT_DOUBTFUL;
        }
    }
    item_fini(&old);
    item_fini(&point);
    free(path);
    return count - MIN(doubtful, 2 * OUTERMOST);
}

void
ledger_check_thinned(unsigned backup, struct manifest *manifest)
{
    struct item_pages pages = { ITEMS_BELOW, .directory = PRIOR_DIRECTORY };
    const struct message_item *row = &pages.item.row;

    while (manifest_next_page(manifest, &pages))
        while (item_pages_next(&pages)) {
            const uint64_t age_ns = manifest->head.use_ns - row->end_use_ns;

            /* In a bucket, the removal of a mere point waits for other news. */
            if (view_begins(row->path, KEPT_POINTS) &&
                !settings_is_in_bucket(&world->settings, backup) && row->period_ns < DAY_NS &&
                age_ns > (row->period_ns == HOUR_NS ? 2 * DAY_NS : 0) + 2 * HOUR_NS)
                world_fail("history too dense", "b%u still has %s", backup, pages.item.path);
            if (row->kind < REMOVE && count_loose_versions(manifest, row) > 2 * OUTERMOST)
                world_fail("history too dense", "b%u has too many versions of %.*s", backup,
                    VIEW(row->origin));
        }
    item_pages_fini(&pages);
}
