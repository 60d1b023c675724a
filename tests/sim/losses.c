#include "tests/sim/losses.h"

#include "actors/catalog/catalog.h"
#include "actors/recovery/recovery.h"
#include "actors/server/serve.h"
#include "tests/history/recovery_point.h"
#include "tests/history/replay/loss.h"
#include "tests/sim/bucket/objects.h"
#include "tests/sim/checks/inspect.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/promotions/planned.h"
#include "tests/sim/promotions/takeover.h"
#include "tests/sim/runtime/arena.h"
#include "tests/sim/runtime/clock.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <jansson.h>
#include <sys/param.h>

struct noted_loss {
    struct loss loss; /* first: coverage() gets a pointer to it */
    struct settings settings;
    unsigned seen; /* a bit for each backup */
    bool have_rules_changed;
    bool keeps_catalog; /* the primary was on another disk */
    struct takeover takeover;
};

static struct {
    bool is_planned;
    uint64_t chance;
    unsigned leaving;           /* a bit for each disk that is unplugged after this run */
    struct noted_loss *pending; /* until its recovery has ended */
    char logs[64 << 10];        /* of all attempts of that recovery */
    unsigned count;
    uint64_t recovered_seq; /* of the state that the last recovery has made; or 0 */
    unsigned excused;       /* a bit for each backup */
    struct absence {
        uint64_t since_ns;  /* 0: the backup is there */
        uint64_t later_seq; /* a change that began after that time; or 0 */
    } absences[1 + SCRIPT_BACKUPS_MAX];
} * self;

void
losses_new(void)
{
    self = arena_new(sizeof *self);
}

/* Rename a directory as an operator: durably, and without faults. */
static void
move(const char *from, const char *to)
{
    void (*const at_change)(const char *, const char *) = sim_disk_at_change;

    sim_disk_at_change = NULL;
    for (unsigned i = 0; i < DEVICES_MAX; i++)
        sim_device(i)->bad_until_ns = 0;
    if (sim_disk.renameat(AT_FDCWD, from, AT_FDCWD, to) != 0)
        world_fail("I13 foreign", "%s cannot become %s: %s", from, to, strerror(errno));
    sim_disk_sync_all();
    sim_disk_at_change = at_change;
}

static void
discard(const char *directory, unsigned device)
{
    char lost[32];

    snprintf(lost, sizeof lost, "/d%u/lost%u", device, ++self->count);
    move(directory, lost);
}

static void
discard_files(unsigned place)
{
    const unsigned device = world->settings.devices[place];

    if (settings_is_in_bucket(&world->settings, place))
        objects_remove_all(device);
    else
        discard(settings_root(&world->settings, place), device);
}

/* ---- backups that are away ------------------------------------------------------------------ */

void
losses_plan_unplug(unsigned backup)
{
    self->leaving |= 1U << backup;
}

static void
set_plugged(unsigned backup, bool is_plugged)
{
    const char *place = settings_root(&world->settings, backup);
    char shelf[16];

    snprintf(shelf, sizeof shelf, "/d%u/shelf", world->settings.devices[backup]);
    sim_trace("b%u is %s", backup, is_plugged ? "plugged in" : "unplugged");
    move(is_plugged ? shelf : place, is_plugged ? place : shelf);
    world->unplugged ^= 1U << backup;
    world->is_damaged = true; /* the checker must not look for acknowledged copies */
}

void
losses_plug_in(void)
{
    for (unsigned b = 1; b <= SCRIPT_BACKUPS_MAX; b++)
        if (world->unplugged >> b & 1)
            set_plugged(b, true);
}

static void
note_absences(void)
{
    const struct settings *settings = &world->settings;
    const unsigned disks = ~(settings->in_memory | settings->in_buckets | settings->remote);

    for (unsigned b = 1; b <= SCRIPT_BACKUPS_MAX; b++) {
        const bool leaves = (self->leaving & disks & ~world->unplugged) >> b & 1;

        if (leaves && world->points[b].exists && !settings->has_redirected && !world->is_calm)
            set_plugged(b, false);
        if (!((world->unplugged | world_unconfigured_backups()) >> b & 1))
            self->absences[b] = (struct absence){ 0 };
        else if (self->absences[b].since_ns == 0 || world->touched >> b & 1)
            self->absences[b] = (struct absence){ .since_ns = sim_now_ns() };
    }
    self->leaving = world->touched = 0;
}

void
losses_note_change(uint64_t began_ns, uint64_t seq)
{
    for (struct absence *at = self->absences; at <= self->absences + SCRIPT_BACKUPS_MAX; at++)
        if (at->since_ns > 0 && at->since_ns < began_ns && at->later_seq == 0)
            at->later_seq = seq;
}

bool
losses_excuse(unsigned backup)
{
    return self->excused >> backup & 1;
}

/* ---- the loss ------------------------------------------------------------------------------- */

void
losses_plan(uint64_t chance)
{
    self->is_planned = true;
    self->chance = chance;
}

static enum coverage
coverage(const struct loss *loss, const char *path)
{
    const struct noted_loss *noted = (const struct noted_loss *) loss;
    const struct settings *settings = &noted->settings;

    if (!settings_is_ruled(settings, path))
        return COVERED_BY_ALL;
    if (noted->have_rules_changed)
        return COVERED_BY_NONE;
    return settings->excludes || settings->redirects ? COVERED_BY_SOME : COVERED_BY_ALL;
}

/* Find the backups that the recovery will see, and their newest recovery point. */
static void
survey_backups(struct noted_loss *noted)
{
    for (unsigned b = 1; b <= world->settings.known_backups; b++) {
        struct snapshot seen = { 0 };
        const struct snapshot_entry *point;

        if ((world->settings.in_memory | world->settings.vacant) >> b & 1)
            continue;
        if (self->absences[b].since_ns > 0 ||
            (noted->takeover.without | world->unlisted) >> b & 1) {
            noted->loss.unseen++;
            continue;
        }
        noted->seen |= 1U << b;
        inspect_recovery_point(b, &seen);
        point = snapshot_find(&seen, POINT_ROOT);
        if (point && !(world->may_give_up >> b & 1))
            noted->loss.point_seq = MAX(noted->loss.point_seq, point->size);
        snapshot_free(&seen);
    }
}

/* Without its journal, the primary has all answered changes only if its disk has not failed. */
static void
choose_kind(struct noted_loss *noted, enum end end)
{
    const bool is_disk_sound = end != END_CUT && !world->may_end_itself;
    const bool has_rules =
        world->settings.excludes || world->settings.has_redirected || world->needs_config_apply;

    noted->loss.keeps_files = self->chance % 3 == 0 && is_disk_sound;
    noted->keeps_catalog = self->chance % 3 == 1 && noted->takeover.backup > 0;
    noted->loss.is_consistent = self->chance / 3 % 3 == 0 && !(world->may_give_up & noted->seen);
    /* If rules have kept a file from the newest point, a promotion takes the backup's own point. */
    if (noted->takeover.backup > 0 &&
        world->points[noted->takeover.backup].seq < noted->loss.point_seq)
        noted->loss.is_consistent &= !has_rules;
    noted->loss.trusts_times = !world->has_clock_gone_back;
}

/* A backup that has not caught up since the last recovery still has what that recovery has left out. */
static bool
may_be_ahead(unsigned backup, uint64_t point_seq)
{
    const struct absence *absence = &self->absences[backup];
    const bool has_left_out_files = world->may_be_contradicted >> backup & 1;

    return absence->since_ns > 0 &&
        (absence->later_seq == 0 || absence->later_seq > point_seq || has_left_out_files);
}

/* Without a catalog, a place that was never used looks like a disk that is not mounted. */
static bool
has_marker(unsigned backup)
{
    struct bytes marker = { 0 };
    const bool has = world->points[backup].exists ||
        settings_is_in_memory(&world->settings, backup) ||
        inspect_read(NULL, backup, PLACE_MARKER, &marker);

    bytes_free(&marker);
    return has;
}

/* One limit covers all earlier series of a manifest, so it may not explain the later files. */
static bool
left_in_comparison(unsigned backup)
{
    return world->unplugged >> backup & 1 && world->points[backup].has_earlier_series;
}

static void
discard_lost(const struct noted_loss *noted)
{
    const struct settings *settings = &world->settings;
    const bool is_in_workspace = settings->devices[0] == 0 && !settings_is_in_bucket(settings, 0);

    if (is_in_workspace && !noted->loss.keeps_files && !noted->keeps_catalog) {
        discard(SIM_WORKSPACE, 0);
        return;
    }
    if (!noted->keeps_catalog)
        discard(SIM_STATE, 0);
    if (!noted->loss.keeps_files)
        discard_files(0);
}

/* A promotion refuses unless the operator names each backup that it cannot read. */
static void
prepare_takeover(struct takeover *takeover)
{
    for (unsigned b = 1; b <= world->settings.known_backups; b++)
        if (world->unplugged >> b & 1 || !has_marker(b))
            takeover->without |= 1U << b;
    takeover_prepare(takeover);
}

static void
lose(enum end end)
{
    struct noted_loss *noted = arena_new(sizeof *noted);

    *noted = (struct noted_loss){ { .coverage = coverage }, world->settings,
        .have_rules_changed = world->needs_config_apply,
        .takeover = takeover_choose(self->chance) };
    if (noted->takeover.backup == 0 && settings_is_in_bucket(&world->settings, 0))
        return; /* worlds do not recover into a bucket */
    survey_backups(noted);
    if (noted->loss.point_seq <= self->recovered_seq || (uint32_t) noted->loss.point_seq == 0)
        return; /* there is no backup to speak of */
    choose_kind(noted, end);
    /* A new catalog cannot know that the empty directory of a later backup is a mount point. */
    for (unsigned b = 1; b <= SCRIPT_BACKUPS_MAX; b++)
        if ((world->unplugged & world_unconfigured_backups()) >> b & 1)
            set_plugged(b, true);
    for (unsigned b = 1; b <= world->settings.known_backups; b++)
        if (may_be_ahead(b, noted->loss.point_seq) || !has_marker(b) || left_in_comparison(b))
            self->excused |= 1U << b;
    self->excused |= noted->takeover.without | world->unlisted;
    sim_trace("LOST: the %s; the newest recovery point is %" PRIu64 "%s",
        noted->loss.keeps_files    ? "catalog"
            : noted->keeps_catalog ? "files"
                                   : "primary",
        noted->loss.point_seq, noted->loss.is_consistent ? ", and the operator wants it" : "");
    discard_lost(noted);
    if (noted->takeover.backup > 0)
        prepare_takeover(&noted->takeover);
    self->pending = noted;
    world->may_be_contradicted = ~0U;
    *self->logs = '\0';
    world->is_damaged = true; /* backups may have changes that the primary has lost */
    world->is_openviking_next = false;
}

/* ---- the recovery ---------------------------------------------------------------------------- */

unsigned
losses_promoted_backup(void)
{
    return self->pending ? self->pending->takeover.backup : 0;
}

bool
losses_need_recovery(void)
{
    return self->pending;
}

/*
 * Return true if a backup may have files that no manifest lists. After an earlier recovery, a backup
 * ends the rows of the files that were left out, and only later retires their copies.
 */
static bool
may_have_unlisted_files(void)
{
    return self->recovered_seq > 0 || world->promotions.planned + world->promotions.after_loss > 0;
}

static bool
on_summary(void *context, const char *text)
{
    json_t *summary = json_loads(text, 0, NULL);
    const json_t *notes = json_object_get(summary, "notes");

    (void) context;
    if (notes)
        sim_trace("the recovery says %s", text);
    if (json_object_get(notes, "missing") || json_object_get(notes, "older"))
        self->excused |= ~self->pending->seen; /* an unread backup may have these files */
    if (json_object_get(notes, "unreplicated"))
        self->excused |= 1; /* the primary */
    if (json_object_get(notes, "unlisted") && may_have_unlisted_files())
        self->excused = ~0U; /* a recovery that leaves files out explains no other file */
    if (json_object_get(notes, "older") || json_object_get(notes, "backups"))
        world->lacks_attributes |= world->settings.has_redirected ||
            (world->settings.excludes && world->settings.encrypts); /* no MAC covers a copy's own */
    if (json_object_get(notes, "attributes"))
        world->lacks_attributes |= world->settings.encrypts;
    if (json_object_get(notes, "forged"))
        world_fail("forged", "the recovery says %s", text);
    json_decref(summary);
    return true;
}

static uint64_t
read_recovered_seq(void)
{
    struct catalog *catalog = NULL;
    struct report report;
    uint64_t seq = 0;

    if (catalog_open(&catalog, SIM_STATE, &report) == DONE)
        seq = catalog_checkpoint_seq(catalog);
    catalog_close(&catalog);
    return seq;
}

/* The faults of the disks end with a loss, unless the primary was in a bucket. */
static bool
may_pass(enum cause cause)
{
    const bool has_request_faults = world->settings.in_buckets && world->settings.request_faults;
    const bool is_from_request = cause == CAUSE_NETWORK || cause == CAUSE_TIMEOUT ||
        cause == CAUSE_BUSY || cause == CAUSE_NO_SPACE;

    return cause == CAUSE_IO || cause == CAUSE_PERMISSION_DENIED ||
        (has_request_faults && is_from_request);
}

void
losses_recover(struct conf *conf)
{
    struct recovery_options options = { .backup = "",
        .is_consistent = self->pending->loss.is_consistent,
        .show = on_summary };
    struct takeover *takeover = &self->pending->takeover;
    struct report report;
    const enum outcome outcome = takeover->backup > 0
        ? takeover_run(takeover, conf, &options, &report)
        : serve_recovery(conf, &options, &report);

    if (outcome != DONE && takeover->backup > 0 && may_pass(report.cause))
        run_end(END_SELF); /* the operator repeats the command */
    if (outcome != DONE)
        world_fail("recovery", "%s", report.text);
    sim_disk_at_change = NULL;
    self->recovered_seq = read_recovered_seq();
    run_end(*world->rule ? END_BROKEN : END_STOP);
}

void
losses_before_cut(void)
{
    const size_t length = strlen(self->logs);
    struct bytes log = { 0 };

    if (self->pending && sim_disk_read(SIM_STATE "/" RECOVERY_LOG, &log) && log.length > 0)
        snprintf(self->logs + length, sizeof self->logs - length, "%.*s\n", VIEW(bytes_view(&log)));
    bytes_free(&log);
}

/* Collect the paths of one kind of line in the recovery's log. */
static void
read_named(const char *start, struct snapshot *kept)
{
    struct snapshot named = { 0 };

    for (const char *at = strstr(self->logs, start); at; at = strstr(at, start)) {
        at += strlen(start);
        snapshot_add(&named,
            &(struct snapshot_entry){
                .path = memory_print("/default%.*s", (int) strcspn(at, "\n"), at) });
    }
    snapshot_sort(&named);
    world_keep(kept, &named);
}

/* A promotion never reads the old primary, so the operator may wipe it and use it for a backup. */
static void
end_takeover(struct noted_loss *noted)
{
    if (noted->loss.keeps_files)
        discard_files(0);
    noted->loss.keeps_files = false;
    takeover_conclude(&noted->takeover);
}

static void
end_recovery(void)
{
    struct loss *loss = &self->pending->loss;
    struct snapshot recovered = { 0 };

    if (self->pending->takeover.backup > 0)
        end_takeover(self->pending);
    read_named("returned\tviking:/", &loss->returned);
    read_named("older\tviking:/", &loss->older);
    read_named("missing\tviking:/", &loss->missing);
    inspect_snapshot(0, &recovered);
    world_keep(&loss->recovered, &recovered);
    loss->at_ns = sim_now_ns();
    loss->next_seq = self->recovered_seq;
    world_capture_loss(loss);
    world_record("m %" PRIu64 " loss\n", loss->at_ns);
    self->pending = NULL;
    world->is_openviking_next = false;
    if (self->chance / 9 % 2 == 0)
        losses_plug_in();
}

bool
losses_give_up_missing(void)
{
    struct script *script = &world->script;
    const size_t before = script->count;

    for (const struct capture *capture = world->captures; capture; capture = capture->next)
        for (size_t i = 0; capture->loss && i < capture->loss->missing.count; i++) {
            struct action *action = &script->actions[script->count++];

            assert(script->count <= ACTIONS_MAX);
            *action = (struct action){ ACTION_CHANGE, .step = { .kind = OP_PUT, .size = 10 } };
            strcpy(action->step.path, capture->loss->missing.at[i].path + strlen(SIM_PREFIX));
        }
    return script->count > before;
}

void
losses_after_run(enum end end)
{
    if (self->pending) {
        if (end == END_STOP)
            end_recovery();
        return;
    }
    if (planned_is_switching())
        return;
    note_absences();
    if (self->is_planned && !world->is_calm)
        lose(end);
    self->is_planned = false;
}
