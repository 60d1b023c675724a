#include "tests/sim/past/past.h"

#include "actors/manifest/thinning.h"
#include "actors/past/past.h"
#include "tests/sim/checks/inspect.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/disk/vfs.h"
#include "tests/sim/past/claims.h"
#include "tests/sim/past/ledger.h"
#include "tests/sim/past/months.h"
#include "tests/sim/runtime/arena.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/runtime/process.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <sys/param.h>
#include <unistd.h>

#define TOP "/default/resources/" SIM_TOP

enum {
    INSTANTS_ASKED = 6, /* at each rest */
    FIRST_AGE_HOURS = 3,
    AGE_HOURS = 47, /* a longer pause would not count in full */
    RUN_STEPS = 10, /* of AGE_HOURS each, within one run */
};

static struct {
    struct instant {
        uint64_t now_ns, wall_ns;
    } instants[ACTIONS_MAX];
    size_t instant_count;
    uint64_t age_hours;
    unsigned steps_left; /* in this run */
    bool is_at_rest;
} * self;

/* Only during past_inspect(). */
static struct manifest manifests[1 + SCRIPT_BACKUPS_MAX];
static struct keys *keys;

void
past_new(void)
{
    self = arena_new(sizeof *self);
    ledger_new();
}

void
past_note_instant(void)
{
    self->instants[self->instant_count++] = (struct instant){ sim_now_ns(), sim_wall_ns() };
}

/* A tombstone may stay for one more review than its row. */
static bool
is_term_over(void)
{
    return self->age_hours > 24 * months_term_days() + AGE_HOURS;
}

static void
let_pass(uint64_t hours)
{
    sim_trace("%" PRIu64 " hours pass", hours);
    self->age_hours += hours;
    sim_clock()->wall_minus_ns += (int64_t) (hours * HOUR_NS);
}

bool
past_age(void)
{
    if (world->settings.keep_days == 0 || is_term_over())
        return false;
    self->steps_left = self->age_hours > 0 && world->settings.keep_months > 0 ? RUN_STEPS : 0;
    let_pass(self->age_hours == 0 ? FIRST_AGE_HOURS : AGE_HOURS);
    return true;
}

/* The last days of the term pass between runs, because only a start or a scan begins the reviews. */
bool
past_may_age_in_run(void)
{
    return self->steps_left > 0 && self->age_hours + AGE_HOURS <= 24 * months_term_days();
}

void
past_age_in_run(void)
{
    self->steps_left--;
    let_pass(AGE_HOURS);
}

/* ---- claims --------------------------------------------------------------------------------- */

static struct snapshot_entry *
add_entry(struct state_claim *claim, const struct message_item *row, enum claim_strength strength)
{
    snapshot_add(&claim->entries,
        &(struct snapshot_entry){ view_dup(row->path), row->kind == MKDIR, strength, row->size,
            "-" });
    return &claim->entries.at[claim->entries.count - 1];
}

/* Add a row with the bytes of each source that a reader would try. */
static void
add_with_content(struct state_claim *claim, unsigned backup, const struct message_item *row)
{
    const bool is_encrypted = settings_encrypts(&world->settings, backup);
    const bool needs_content = row->kind == PUT && row->size > 0 && !row->excluded;
    struct bytes sources = { 0 }, content = { 0 };
    struct item source = { .path = NULL };
    uint8_t hash[CONTENT_HASH_BYTES];

    add_entry(claim, row, needs_content ? CLAIM_CONTENT : CLAIM_ROW);
    if (needs_content)
        history_sources(&(struct history){ .manifest = &manifests[backup] }, row, &sources);
    for (struct view rest = bytes_view(&sources); item_next(&rest, &source); content.length = 0) {
        if (!inspect_read(is_encrypted ? keys : NULL, backup, source.path, &content) ||
            content.length < row->size)
            continue;
        content_hash_of((struct view){ content.at, row->size }, hash);
        if (is_encrypted || view_equal(content_hash_view(hash), source.row.hash))
            hash_print(content.at, row->size, add_entry(claim, row, CLAIM_CONTENT)->hash);
    }
    bytes_free(&sources);
    bytes_free(&content);
}

static void
claim_version(unsigned backup, const struct message_item *row)
{
    struct state_claim claim = { .rule = "history lost", .seq = row->seq };

    snprintf(claim.source, sizeof claim.source, "b%u after run %u", backup, world->runs);
    add_with_content(&claim, backup, row);
    claims_add(&claim);
}

/* New rules may exclude a file before its content arrives, as in inspect_recovery_point(). */
static bool
is_ended_by_rules(const struct message_item *old)
{
    char *path = view_dup(old->origin);
    const bool is_ruled = *path && settings_is_ruled(&world->settings, path);

    free(path);
    return world->needs_config_apply && is_ruled && old->until == old->seq;
}

/*
 * Claim the rows of a point, as docs/reference/manifest.md defines these rows. Content may go before
 * the point does, and a prune frees it by its date, which a wrong clock may have put before the point's.
 */
static void
claim_point(unsigned backup, uint64_t arrival, uint64_t seq, uint64_t since_ns)
{
    const bool may_lack_content = ledger_may_lack(backup, arrival, since_ns) ||
        (ledger_was_pruned(backup) && world->has_clock_gone_back);
    struct state_claim claim = { .rule = "history point",
        .seq = seq,
        .overtaking_seq = ledger_overtaking_seq(backup, arrival),
        .is_complete = true };
    const struct message_segment *head = &manifests[backup].head;
    struct item_pages pages = { ITEMS_BELOW, .directory = "/" };

    if (ledger_has_given_up(backup, arrival))
        return;
    snprintf(claim.source, sizeof claim.source, "b%u after run %u, point %" PRIu64, backup,
        world->runs, arrival);
    while (manifest_next_page(&manifests[backup], &pages))
        while (item_pages_next(&pages)) {
            struct message_item row = pages.item.row;

            row.path = item_origin(&pages.item);
            row.excluded |= may_lack_content || is_ended_by_rules(&pages.item.row);
            if (history_point_has(arrival, &row) &&
                !(history_is_left_behind(&row, head) && arrival > head->series_arrival))
                add_with_content(&claim, backup, &row);
        }
    item_pages_fini(&pages);
    claims_add(&claim);
}

static void
claim_kept_points(unsigned backup)
{
    const struct message_segment *head = &manifests[backup].head;
    const uint64_t whole_ns =
        head->keep_months > 0 ? MIN(head->months_ns, head->complete_ns) : head->complete_ns;
    struct item point = { .path = NULL };

    while (history_point_from(&manifests[backup], point.row.arrival + 1, &point))
        if (point.row.since_ns >= whole_ns)
            claim_point(backup, point.row.arrival, point.row.seq, point.row.since_ns);
}

static bool
add_answer(void *context, const char *path, const struct past_version *version)
{
    struct state_claim *claim = context;

    if (version->has_gap || !(claim->is_complete || version->is_certain))
        add_entry(claim, &(struct message_item){ .path = view_of(path) }, CLAIM_DOUBTED);
    else
        add_entry(claim, version->row, CLAIM_ROW);
    return true;
}

/* What the backups say about a time, apart from the paths. */
struct reach {
    uint64_t point_ns;     /* of the newest point that they start from; or 0 */
    uint64_t own_month_ns; /* the newest month that one of them names */
    unsigned month_backup; /* that one */
    uint64_t month_ns;     /* the time to ask for instead; or 0 */
    bool is_covered;
    bool is_sure; /* of all paths */
};

/* Claim the answer to --at. `backups` has a bit for each backup that answers. */
static struct reach
claim_answer(struct state_claim claim, uint64_t wall_ns, unsigned backups)
{
    enum { COUNT = 1 + SCRIPT_BACKUPS_MAX };
    char after[PATH_BYTES_MAX + 1] = "";
    const struct history_query query = { TOP, after, SCOPE_TREE, .at_ns = wall_ns };
    struct history_page pages[COUNT] = { { .end = NULL } };
    struct reach reach;

    claim.rule = "history at";
    snprintf(claim.source, sizeof claim.source, "set %x after run %u, at %" PRIu64, backups,
        world->runs, wall_ns);
    do {
        for (unsigned b = 1; b < COUNT; b++)
            if (manifests[b].index && backups >> b & 1)
                history_page(&(struct history){ .manifest = &manifests[b] }, &query, &pages[b]);
        claim.is_complete = past_is_covered(pages, COUNT, &query);
    } while (past_merge_pages(pages, COUNT, &query, add_answer, &claim, after));
    reach = (struct reach){ .month_ns = past_month_ns(pages, COUNT, &query),
        .is_covered = claim.is_complete,
        .is_sure = claim.is_complete };
    for (size_t i = 0; i < claim.entries.count; i++)
        reach.is_sure &= claim.entries.at[i].mode != CLAIM_DOUBTED;
    for (unsigned b = 1; b < COUNT; b++) {
        reach.point_ns = MAX(reach.point_ns, pages[b].span.point.since_ns);
        if (pages[b].span.month_ns > reach.own_month_ns)
            reach.month_backup = b;
        reach.own_month_ns = MAX(reach.own_month_ns, pages[b].span.month_ns);
        history_page_fini(&pages[b]);
    }
    claims_add(&claim);
    return reach;
}

/* Return a claim for the time between the two actions around this reading of the wall clock. */
static struct state_claim
claim_around(uint64_t wall_ns)
{
    size_t next = 0;

    while (next < self->instant_count && self->instants[next].wall_ns <= wall_ns)
        next++;
    return (struct state_claim){ .at_ns = next > 0 ? self->instants[next - 1].now_ns : 1,
        .until_ns = next < self->instant_count ? self->instants[next].now_ns : UINT64_MAX };
}

/*
 * Between two months, a reader must be led to the earlier one, and its backup must have no doubt. Another
 * backup may raise one, if a replay has given it an earlier date for the next change.
 */
static void
claim_instant(struct instant instant, unsigned backups)
{
    const struct reach reach =
        claim_answer((struct state_claim){ .at_ns = instant.now_ns }, instant.wall_ns, backups);
    const uint64_t month_ns = reach.month_ns;

    for (unsigned b = 1; b <= SCRIPT_BACKUPS_MAX && self->is_at_rest && !reach.is_covered; b++)
        if (manifests[b].index && backups >> b & 1 &&
            MAX(reach.point_ns, month_ns) < months_newest_ns(b, &manifests[b], instant.wall_ns))
            world_fail("history at", "set %x does not offer the month of b%u at %" PRIu64, backups,
                b, instant.wall_ns);
    if (month_ns == 0)
        return;
    claim_answer(claim_around(month_ns), month_ns, backups);
    if (month_ns > instant.wall_ns ||
        (month_ns == reach.own_month_ns &&
            !claim_answer(claim_around(month_ns), month_ns, 1U << reach.month_backup).is_sure))
        world_fail("history at",
            "set %x leads from %" PRIu64 " to %" PRIu64 ", which is no whole month", backups,
            instant.wall_ns, month_ns);
}

/* Ask all backups, or a random set. A clock that has gone back makes times ambiguous. */
static void
claim_instants(unsigned count)
{
    for (unsigned i = 0; i < count && self->instant_count > 0 && !world->has_clock_gone_back; i++) {
        const size_t index = random_below(&world->random, self->instant_count);

        claim_instant(self->instants[index], (uint8_t) (i % 2 ? random_next(&world->random) : ~0U));
    }
}

/* ---- after a run ---------------------------------------------------------------------------- */

/*
 * Check that only the points of the runs without clients remain. With a term of zero, the item of a
 * freed prior waits for the next segment.
 */
static void
check_emptied(unsigned backup)
{
    struct item_pages pages = { ITEMS_BELOW, .directory = "/" };
    struct snapshot seen = { 0 };

    while (manifests[backup].head.keep_days > 0 && manifest_next_page(&manifests[backup], &pages))
        while (item_pages_next(&pages))
            if (item_is_history(&pages.item) && !view_begins(pages.item.row.path, KEPT_POINTS))
                world_fail("history garbage", "b%u still has the item %s", backup, pages.item.path);
    item_pages_fini(&pages);
    inspect_snapshot(backup, &seen);
    for (size_t i = 0; i < seen.count; i++)
        if (view_begins(view_of(seen.at[i].path), PRIOR_DIRECTORY "/"))
            world_fail("history garbage", "b%u still has the file %s", backup, seen.at[i].path);
    snapshot_free(&seen);
}

static void
read_backup(unsigned backup, bool is_at_rest)
{
    const struct message_segment *head = &manifests[backup].head;

    if (head->point_arrival > 0 && head->series > 0 && (is_at_rest || !inspect_is_ahead(backup)))
        claim_point(backup, head->point_arrival, head->point_seq, head->point_ns);
    if (!is_at_rest)
        return;
    if (head->point_arrival == 0)
        world_fail("history point", "b%u is idle, but has no point", backup);
    claim_kept_points(backup);
    if (head->keep_days > 0)
        ledger_check_kept(backup, &manifests[backup], claim_version);
    if (head->keep_days > 0 && self->age_hours > 0)
        ledger_check_thinned(backup, &manifests[backup]);
    if (head->keep_months > 0)
        months_check_kept(backup, &manifests[backup]);
    if (head->keep_months > 0 && self->age_hours > FIRST_AGE_HOURS)
        months_check_thinned(backup, &manifests[backup]);
    if (is_term_over())
        check_emptied(backup);
}

static void
read_all(void)
{
    const struct settings *settings = &world->settings;
    const bool is_at_rest = self->is_at_rest;

    sim_vfs_use(&world->random);
    keys = settings->encrypts ? inspect_keys() : NULL;
    for (unsigned b = 1; b <= settings->known_backups; b++) {
        if (!settings_is_in_memory(settings, b))
            inspect_manifest(b, &manifests[b]);
        if (!settings_is_in_memory(settings, b))
            read_backup(b, is_at_rest && settings_has(settings, b));
    }
    claim_instants(is_at_rest ? INSTANTS_ASKED : 1);
    _exit(0);
}

/* The reader is a process of its own, so SQLite's state stays the same for the next run. */
void
past_inspect(bool is_at_rest)
{
    self->is_at_rest = is_at_rest;
    if (world->settings.keep_days > 0 && process_run(read_all) != 0)
        world_fail("crashed", "the reader of the manifests has crashed");
}
