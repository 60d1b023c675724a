#include "tests/sim/plan/script.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { SCRIPT_LENGTH_MIN = 20, SCRIPT_LENGTH_MAX = 260, DAY_MS = 86400000 };

#define BIT(kind) (1U << (kind))
#define ENDS (BIT(ACTION_CUT) | BIT(ACTION_KILL) | BIT(ACTION_STOP))
#define CONF BIT(ACTION_CONF)
#define OPERATIONS \
    (BIT(ACTION_RULES) | BIT(ACTION_PLACES) | BIT(ACTION_CONFIG_APPLY) | BIT(ACTION_KEY))

/* Every kind of event, in the usual share of the worlds. */
#define ANYTHING                                                                                \
    .faults = ~0U, .has_stores = true, .buckets_per_mille = 40, .request_faults_per_mille = 50, \
    .workers_per_mille = 200
/* Rot would destroy versions, and so hide their loss. */
#define HISTORY \
    .faults = ~BIT(ACTION_ROT), .has_stores = true, .workers_per_mille = 300, .keeps_versions = true
/* Rot would excuse a recovery that lacks a file. */
#define LOSSES \
    .faults = ~BIT(ACTION_ROT), .has_stores = true, .workers_per_mille = 200, .has_losses = true

static const struct scenario scenarios[] = {
    { "any", ANYTHING, .large_per_mille = 10, .openviking_per_mille = 50 },
    { "calm", .workers_per_mille = 200 },
    { "crashes", .faults = ENDS, .workers_per_mille = 200 },
    { "devices", .faults = ~(ENDS | CONF | OPERATIONS), .workers_per_mille = 200 },
    { "reloads", .faults = ENDS | CONF | OPERATIONS, .workers_per_mille = 200 },
    { "disks", .faults = ~0U, .workers_per_mille = 200 },
    { "bucket", .faults = ~0U, .has_stores = true, .buckets_per_mille = 1000,
        .request_faults_per_mille = 200, .workers_per_mille = 200 },
    { "large", ANYTHING, .large_per_mille = 1000 },
    { "keys", ANYTHING, .large_per_mille = 100, .replaces_keys = true },
    { "openviking", ANYTHING, .openviking_per_mille = 1000 },
    { "workers", .faults = ~0U, .has_stores = true, .workers_per_mille = 1000,
        .large_per_mille = 400 },
    { "paths", ANYTHING, .rules_paths = true },
    { "logs", .faults = ~(CONF | OPERATIONS), .large_per_mille = 50, .has_logs = true,
        .workers_per_mille = 300 },
    { "groups", .faults = ENDS | BIT(ACTION_FAIL) | BIT(ACTION_FAIL_SYNC), .workers_per_mille = 200,
        .has_groups = true },
    { "returns", .faults = ~(OPERATIONS | BIT(ACTION_ROT) | BIT(ACTION_FILL)), .has_stores = true,
        .workers_per_mille = 200, .has_returns = true },
    { "losses", LOSSES },
    { "promotions", .faults = ~BIT(ACTION_ROT), .has_stores = true, .buckets_per_mille = 100,
        .request_faults_per_mille = 50, .workers_per_mille = 200, .large_per_mille = 20,
        .has_promotions = true },
    { "history", HISTORY },
    { "history-keys", HISTORY, .replaces_keys = true },
    { "history-logs", HISTORY, .has_logs = true },
    { "months", HISTORY, .keeps_months = true },
};

const struct scenario *
scenario_find(const char *name)
{
    for (size_t i = 0; i < sizeof scenarios / sizeof *scenarios; i++)
        if (strcmp(scenarios[i].name, name) == 0)
            return &scenarios[i];
    return NULL;
}

const struct scenario *
scenario_at(uint64_t number)
{
    return &scenarios[number % (sizeof scenarios / sizeof *scenarios)];
}

bool
action_strikes_device(const struct action *action)
{
    return (action->kind > ACTION_CONF && action->kind <= ACTION_FILL) ||
        action->kind == ACTION_BLOCK;
}

/* Choose a random subset of the scenario's faults. */
static unsigned
choose_faults(struct random *random, const struct scenario *scenario)
{
    unsigned chosen = 0;

    for (unsigned kind = ACTION_CUT; kind <= ACTION_FILL; kind++)
        if (random_chance(random, kind == ACTION_CUT ? 700 : 300))
            chosen |= BIT(kind);
    return chosen & scenario->faults;
}

static enum action_kind
pick_fault(struct random *random, unsigned faults)
{
    enum action_kind kind;

    do
        kind = (enum action_kind) random_between(random, ACTION_CUT, ACTION_FILL);
    while (!(faults & BIT(kind)));
    return kind;
}

static void
write_fault(struct action *action, struct random *random, const struct settings *settings)
{
    action->device =
        (unsigned) random_between(random, random_below(random, 3) ? 1 : 0, settings->backups);
    action->lasts_ms = PICK(random, 10, 200, 2000, 10000);
    switch (action->kind) {
    case ACTION_CUT:
    case ACTION_KILL:
        action->amount = random_below(random, PICK(random, 1, 10, 100, 1000));
        action->again = random_chance(random, 300) ? 1 + random_below(random, 400) : 0;
        break;
    case ACTION_CLOCK:
        action->amount = PICK(random, 1, 1000, 3600001, 86400000, 315360000001);
        break;
    case ACTION_CONF: action->amount = random_next(random); break;
    /* All or none of the primary's changes fail: a half-done change leaves its directories. */
    case ACTION_DENY: action->amount = 1000; break;
    case ACTION_SLOW: action->amount = PICK(random, 100000, 5000000, 100000000); break;
    default: action->amount = PICK(random, 5, 50, 300, 1000); break;
    }
    if (action->kind == ACTION_FAIL && action->device == 0)
        action->amount = 1000;
}

/* Give some files the extension that policies match. */
static void
add_extension(char path[PLAN_PATH_BYTES])
{
    const char *name = strrchr(path, '/');

    if (name && (strcmp(name, "/f0") == 0 || strcmp(name, "/f1") == 0))
        strcat(path, SCRIPT_EXCLUDED);
}

/*
 * Choose the kinds of changes.  With fewer kinds of changes, the remaining kinds interact more
 * often.
 */
static unsigned
choose_changes(struct random *random)
{
    unsigned chosen = BIT(OP_PUT);

    for (unsigned kind = 0; kind <= OP_KINDS; kind++)
        if (random_chance(random, 600))
            chosen |= BIT(kind);
    return chosen;
}

/* Rename files directly after a write, as in log rotation, in some worlds. */
static void
add_rotations(struct script *self, uint64_t seed, struct plan *plan)
{
    struct random random;

    random_seed(&random, seed, 'r');
    if (!random_chance(&random, 300))
        return;
    for (size_t i = 0; i + 1 < self->count; i++) {
        struct action *write = &self->actions[i], *next = write + 1;
        const bool is_write = write->kind == ACTION_CHANGE &&
            (write->step.kind == OP_PUT || write->step.kind == OP_APPEND);

        if (!is_write || next->kind != ACTION_CHANGE || !random_chance(&random, 400))
            continue;
        write->pause_ms = 0;
        next->step = (struct step){ .kind = OP_RENAME };
        strcpy(next->step.path, write->step.path);
        plan_file(plan, next->step.to);
        add_extension(next->step.to);
    }
}

/* Return the share of the eligible worlds that get this kind of action. */
static uint64_t
worlds_per_mille(const struct scenario *scenario, unsigned kind)
{
    if (kind == ACTION_KEY)
        return scenario->replaces_keys ? 1000 : 100;
    return kind >= ACTION_NETWORK ? 600 : 200;
}

/*
 * Replace some actions with work of operators, in some worlds.  Each kind has its own random
 * stream.  So a new kind does not change the worlds without this kind.
 */
static void
add_operations(struct script *self, uint64_t seed, const struct scenario *scenario)
{
    struct random random;

    for (unsigned kind = ACTION_FILL + 1; kind <= ACTION_KEY; kind++) {
        random_seed(&random, seed, kind);
        if (!(scenario->faults & BIT(kind)) ||
            !random_chance(&random, worlds_per_mille(scenario, kind)))
            continue;
        if (kind == ACTION_KEY ? !self->settings.encrypts
                               : kind >= ACTION_NETWORK && !self->settings.remote)
            continue;
        for (uint64_t left = random_between(&random, 1, 4); left > 0; left--) {
            struct action *action = &self->actions[random_below(&random, self->count)];

            *action =
                (struct action){ .kind = (enum action_kind) kind, .pause_ms = action->pause_ms };
            action->device = (unsigned) random_between(&random, 1, self->settings.backups);
            action->amount = random_next(&random);
            if (kind >= ACTION_NETWORK)
                action->lasts_ms = PICK(&random, 10, 1000, 4000, 6000, 20000);
        }
    }
}

/* Pick a size near a threshold of pieces, blocks, parts or encryption. */
static uint64_t
pick_large(struct random *random)
{
    enum { KIB = 1024, AROUND = 200 };
    const uint64_t edge = PICK(random, 128 * KIB, 256 * KIB, 1024 * KIB, 1024 * KIB, 1088 * KIB,
        1280 * KIB, 2048 * KIB, 3072 * KIB);

    return (random_below(random, 20) ? edge : 8192 * KIB) - AROUND +
        random_below(random, 2 * AROUND);
}

static void
add_large(struct script *self, uint64_t seed)
{
    struct random random;

    random_seed(&random, seed, 'l');
    for (size_t i = 0; i < self->count && self->settings.large_per_mille > 0; i++) {
        struct action *action = &self->actions[i];
        const enum op_kind kind = action->step.kind;

        if (action->kind != ACTION_CHANGE || action->step.is_chmod ||
            !random_chance(&random, self->settings.large_per_mille))
            continue;
        if (kind == OP_PUT || kind == OP_APPEND || kind == OP_TRUNCATE)
            action->step.size = pick_large(&random);
        else if (kind == OP_WRITE_AT)
            action->step.offset = pick_large(&random);
    }
}

static void
add_appends(struct script *self, uint64_t seed)
{
    struct random random;

    random_seed(&random, seed, 'a');
    self->settings.body_bytes = PICK(&random, 0, 0, 1000);
    self->settings.encrypts = self->settings.has_redirected = false;
    self->settings.redirects = self->settings.plain = 0;
    for (struct action *action = self->actions; action < self->actions + self->count; action++)
        if (action->kind == ACTION_CHANGE && action->step.kind == OP_PUT &&
            !action->step.is_chmod && random_chance(&random, 750))
            action->step.kind = OP_APPEND;
}

/* Kill the server at the start of a reload, in some worlds. */
static void
add_interruptions(struct script *self, uint64_t seed, const struct scenario *scenario)
{
    struct random random;

    random_seed(&random, seed, 'i');
    if (!(scenario->faults & BIT(ACTION_KILL)) || !random_chance(&random, 300))
        return;
    for (size_t i = 0; i + 1 < self->count; i++) {
        struct action *action = &self->actions[i], *next = action + 1;

        if (BIT(action->kind) & (CONF | BIT(ACTION_RULES) | BIT(ACTION_PLACES)))
            *next = (struct action){ .kind = ACTION_KILL,
                .amount = random_below(&random, 100),
                .pause_ms = next->pause_ms };
    }
}

static void
choose_path_rules(struct settings *settings, uint64_t seed)
{
    settings->rules_paths = true;
    settings->has_third_rule = seed % 2;
    if (!settings->redirects)
        settings_change_policies(settings, seed);
}

/*
 * Add renames of directories across the rules.  Clients write to few of these names, so many
 * renames find a free name.
 */
static void
add_renames_across_rules(struct script *self, uint64_t seed)
{
    static const char *const names[2][4] = { { "/t0", "/t1", "/t2", "/t4" },
        { "/t0/s0", "/t0/s1", "/t0/s2", "/t1/s2" } };
    struct random random;

    random_seed(&random, seed, 'x');
    for (struct action *action = self->actions; action < self->actions + self->count; action++) {
        const char *const *level = names[random_below(&random, 2)];

        if (action->kind != ACTION_CHANGE || !random_chance(&random, 200))
            continue;
        action->step = (struct step){ .kind = OP_RENAME };
        strcpy(action->step.path, level[random_below(&random, 4)]);
        strcpy(action->step.to, level[random_below(&random, 4)]);
        action->pause_ms = PICK(&random, 0, 10, 500);
    }
}

/* Give backups a term, and let minutes, hours and days pass between the changes. */
static void
add_history(struct script *self, uint64_t seed)
{
    enum { MINUTE_MS = 60000 };
    struct random random;
    uint64_t per_mille;

    random_seed(&random, seed, 'H');
    self->settings.keep_days = (unsigned) PICK(&random, 1, 3, 3);
    self->settings.forgetful = (unsigned) PICK(&random, 0, 0, 1U << 2);
    per_mille = PICK(&random, 0, 20, 60);
    for (struct action *action = self->actions; action < self->actions + self->count; action++) {
        if (!random_chance(&random, per_mille))
            continue;
        *action = (struct action){ .kind = ACTION_CLOCK, .pause_ms = PICK(&random, 0, 300, 1500) };
        action->amount = MINUTE_MS * PICK(&random, 1, 20, 61, 61, 600, 1500);
    }
}

/* Return one of the actions after the first third, when there may be months to lose. */
static struct action *
pick_late(struct script *self, struct random *random)
{
    return &self->actions[random_between(random, self->count / 3, self->count - 5)];
}

/* Let the clock be wrong by days or years for a few actions. */
static void
add_wrong_clock(struct script *self, struct random *random)
{
    struct action *wrong = pick_late(self, random), *right = wrong + random_between(random, 1, 4);
    const uint64_t ms = DAY_MS * PICK(random, 3, 40, 3650), goes_back = random_below(random, 2);

    *wrong = (struct action){ ACTION_CLOCK, .amount = ms + goes_back, .pause_ms = 1500 };
    *right = (struct action){ ACTION_CLOCK, .amount = ms + !goes_back, .pause_ms = 300 };
}

/* Let a backup be full or away while days pass. A crash may come before it could record anything. */
static void
add_outage(struct script *self, struct random *random)
{
    struct action *action = pick_late(self, random);

    *action = (struct action){ .kind = random_chance(random, 750) ? ACTION_FILL : ACTION_FAIL,
        .device = (unsigned) random_between(random, 1, self->settings.backups),
        .amount = 1000,
        .lasts_ms = PICK(random, 200, 2000, 10000, 20000) };
    if (random_chance(random, 300))
        action[random_between(random, 2, 4)] =
            (struct action){ .kind = random_chance(random, 500) ? ACTION_CUT : ACTION_KILL,
                .amount = random_below(random, 30) };
}

/*
 * Let days and weeks pass. A jump of weeks moves the calendar, but counts as less than two days of use.
 * Other clients would go on during a pause, and end the script before a backup has read its clock.
 */
static void
add_months(struct script *self, uint64_t seed)
{
    struct settings *settings = &self->settings;
    struct random random;
    uint64_t per_mille;

    random_seed(&random, seed, 'M');
    settings->keep_months = (unsigned) random_between(&random, 1, SCRIPT_MONTHS_MAX);
    settings->clients = (unsigned) PICK(&random, 1, 1, 2);
    per_mille = PICK(&random, 100, 200, 350);
    for (struct action *action = self->actions; action < self->actions + self->count; action++)
        if (random_chance(&random, per_mille))
            *action = (struct action){ .kind = ACTION_CLOCK,
                .amount = DAY_MS / 24 * PICK(&random, 10, 25, 47, 47, 47, 119, 239, 479),
                .pause_ms = PICK(&random, 0, 300, 1500) };
    for (uint64_t left = PICK(&random, 0, 1, 3, 5); left > 0; left--)
        add_outage(self, &random);
    for (uint64_t left = PICK(&random, 0, 0, 0, 1, 3); left > 0; left--)
        add_wrong_clock(self, &random);
    for (uint64_t left = PICK(&random, 0, 0, 1, 2); left > 0; left--) {
        struct action *action = pick_late(self, &random);

        *action = (struct action){ .kind = ACTION_PRUNE,
            .device = (unsigned) random_between(&random, 1, settings->backups),
            .amount = PICK(&random, 1, 20, 60, 400) };
    }
}

/*
 * Let the clients make small changes in step, with pauses in which the backups become idle, so that
 * the intake logs take them in groups. Single names fail on a backup, so a group fails in its middle.
 */
static void
add_groups(struct script *self, uint64_t seed, struct plan *plan)
{
    enum { PAUSE_MS = 300, SMALL_BYTES = 1000 };
    struct settings *settings = &self->settings;
    struct random random;

    random_seed(&random, seed, 'g');
    settings->clients = SCRIPT_CLIENTS_MAX;
    settings->in_flight = settings->batch_max = settings->flush_items = 512;
    settings->body_bytes = 65536;
    settings->late_per_mille = settings->excludes = settings->redirects = 0;
    settings->has_redirected = false;
    for (struct action *action = self->actions; action < self->actions + self->count; action++) {
        action->pause_ms = PAUSE_MS;
        if (action->kind != ACTION_CHANGE)
            continue;
        action->step = (struct step){ .kind = random_chance(&random, 200) ? OP_REMOVE : OP_PUT };
        action->step.size = action->step.kind == OP_PUT ? random_below(&random, SMALL_BYTES) : 0;
        plan_file(plan, action->step.path);
        if (!random_chance(&random, 100))
            continue;
        action->kind = ACTION_BLOCK;
        action->lasts_ms = PICK(&random, PAUSE_MS / 2, 2 * PAUSE_MS);
        action->device = (unsigned) random_between(&random, 1, settings->backups);
    }
}

/* Let backups leave the configuration and return, often before they have caught up. */
static void
add_returns(struct script *self, uint64_t seed)
{
    struct random random;

    random_seed(&random, seed, 'u');
    self->settings.backups = self->settings.known_backups = SCRIPT_BACKUPS_FIRST;
    self->settings.has_redirected = false;
    self->settings.redirects = 0;
    for (struct action *action = self->actions; action < self->actions + self->count; action++)
        if (random_chance(&random, 100))
            *action = (struct action){ .kind = ACTION_CONF,
                .amount = random_next(&random),
                .pause_ms = PICK(&random, 0, 10, 300) };
}

/* Put an action there, and a crash behind it. The crash may strike again in the next run. */
static void
add_before_crash(struct action *at, struct action action, struct random *random)
{
    at[0] = action;
    at[1] = (struct action){ .kind = random_chance(random, 300) ? ACTION_CUT : ACTION_KILL };
    at[1].amount = random_below(random, PICK(random, 1, 10, 100));
    at[1].again = random_chance(random, 200) ? 1 + random_below(random, 200) : 0;
}

static void
add_losses(struct script *self, uint64_t seed)
{
    struct random random;

    random_seed(&random, seed, 'z');
    for (uint64_t left = random_between(&random, 1, 2); left > 0; left--) {
        const size_t at = random_between(&random, self->count / 3, self->count - 5);
        const struct action unplug = { .kind = ACTION_UNPLUG,
            .device = (unsigned) random_between(&random, 1, self->settings.backups) };

        if (self->settings.backups > 1 && random_chance(&random, 600))
            add_before_crash(&self->actions[random_below(&random, at - 1)], unplug, &random);
        add_before_crash(&self->actions[at],
            (struct action){ .kind = ACTION_LOSS, .amount = random_next(&random) }, &random);
    }
}

/* A world has planned promotions, or losses, or both. */
static void
add_promotions(struct script *self, uint64_t seed)
{
    struct random random;
    uint64_t count;

    random_seed(&random, seed, 'q');
    count = PICK(&random, 0, 1, 1, 2, 3, 4);
    if (count == 0 || random_chance(&random, 400))
        add_losses(self, seed);
    for (; count > 0; count--)
        self->actions[random_between(&random, self->count / 8, self->count - 5)] =
            (struct action){ .kind = ACTION_PROMOTE, .amount = random_next(&random) };
}

/* Change the plain script. Each addition has its own random stream. */
static void
add_specials(struct script *self, uint64_t seed, const struct scenario *scenario, struct plan *plan)
{
    if (scenario->has_logs)
        add_appends(self, seed);
    if (scenario->rules_paths)
        add_renames_across_rules(self, seed);
    add_large(self, seed);
    add_rotations(self, seed, plan);
    add_operations(self, seed, scenario);
    add_interruptions(self, seed, scenario);
    if (scenario->keeps_versions)
        add_history(self, seed);
    if (scenario->keeps_months)
        add_months(self, seed);
    if (scenario->has_groups)
        add_groups(self, seed, plan);
    if (scenario->has_returns)
        add_returns(self, seed);
    if (scenario->has_losses)
        add_losses(self, seed);
    if (scenario->has_promotions)
        add_promotions(self, seed);
}

static void
choose_settings(struct settings *settings, uint64_t seed, const struct scenario *scenario,
    struct random *random)
{
    settings_choose(settings, random);
    settings_choose_machine(settings, seed, scenario->workers_per_mille);
    if (!scenario->has_stores)
        settings->in_buckets = 0;
    settings_choose_primary(settings, seed, scenario->buckets_per_mille,
        scenario->request_faults_per_mille);
    settings->encrypts |= scenario->replaces_keys;
    settings_choose_sizes(settings, seed, scenario->large_per_mille);
    settings_choose_openviking(settings, seed, scenario->openviking_per_mille);
    if (scenario->rules_paths)
        choose_path_rules(settings, seed);
    if (scenario->has_promotions)
        settings_allow_promotions(settings, seed, scenario->request_faults_per_mille);
}

void
script_write(struct script *self, uint64_t seed, const struct scenario *scenario)
{
    struct plan plan = { .state = seed * 0x9e3779b97f4a7c15U + 1 };
    struct random random;
    unsigned faults, changes;
    uint64_t fault_per_mille, read_per_mille, hurry;

    random_seed(&random, seed, 'p');
    choose_settings(&self->settings, seed, scenario, &random);
    self->count = random_between(&random, SCRIPT_LENGTH_MIN, SCRIPT_LENGTH_MAX);
    changes = choose_changes(&random);
    faults = choose_faults(&random, scenario);
    if (self->settings.redirects)
        faults &= ~CONF; /* removing a backup would lose its redirected files */
    fault_per_mille = PICK(&random, 10, 30, 60, 120);
    read_per_mille = PICK(&random, 0, 100, 300);
    hurry = PICK(&random, 1, 5, 100);
    plan.tops = (unsigned) PICK(&random, 1, 1, 2, 4);
    plan.files = (unsigned) PICK(&random, 1, 2, 6, 6);
    for (size_t i = 0; i < self->count; i++) {
        struct action *action = &self->actions[i];

        *action = (struct action){ .kind = ACTION_CHANGE };
        action->pause_ms =
            random_chance(&random, 20) ? random_below(&random, 3000) : random_below(&random, hurry);
        if (faults && random_chance(&random, fault_per_mille)) {
            action->kind = pick_fault(&random, faults);
            write_fault(action, &random, &self->settings);
            continue;
        }
        do
            plan_next(&plan, &action->step);
        while (!(changes & BIT(action->step.kind)));
        if (random_chance(&random, read_per_mille)) {
            action->kind = ACTION_READ;
            plan_file(&plan, action->step.path);
        }
        action->leaves_ms = random_chance(&random, 15) ? 1 + random_below(&random, 20) : 0;
        add_extension(action->step.path);
        add_extension(action->step.to);
    }
    add_specials(self, seed, scenario, &plan);
}

/* ---- printing --------------------------------------------------------------------------- */

void
script_print_action(const struct action *action, FILE *out)
{
    static const char *const names[ACTION_KINDS] = { "", "read", "power cut", "kill", "stop",
        "turned clock", "reload", "slow disk", "hanging disk", "failing disk", "forbidding disk",
        "failing syncs", "short writes", "full disk", "other policies", "other backups",
        "config apply", "rot", "network", "worker", "another root key", "failing name", "loss",
        "unplugged disk", "promotion", "prune", "step of the scene" };
    const struct step *step = &action->step;

    if (action->kind == ACTION_READ) {
        fprintf(out, "read %s", step->path);
    } else if (action->kind != ACTION_CHANGE) {
        fprintf(out, "%s", names[action->kind]);
        if (action->kind <= ACTION_KILL)
            fprintf(out, " after %" PRIu64 " changes of disks", action->amount);
        else if (action_strikes_device(action))
            fprintf(out, " %u, %" PRIu64 ", for %" PRIu64 " ms", action->device, action->amount,
                action->lasts_ms);
        else if (action->kind == ACTION_CLOCK)
            fprintf(out, " %s by %" PRIu64 " ms", action->amount % 2 ? "back" : "forward",
                action->amount);
        else if (action->kind == ACTION_PRUNE)
            fprintf(out, " %u, up to %" PRIu64 " days ago", action->device, action->amount);
        if (action->again)
            fprintf(out, ", and again after %" PRIu64, action->again);
    } else {
        char to[PLAN_TO_BYTES];

        fprintf(out, "%s %s", step->is_chmod ? "chmod" : op_names[step->kind], step->path);
        if (step->kind == OP_RENAME)
            fprintf(out, " to %s", step->to);
        else if (step->size > 0)
            fprintf(out, " %" PRIu64 " bytes", step->size);
        if (step->kind == OP_WRITE_AT)
            fprintf(out, " at %s", step_to(step, "", to));
    }
}
