#include "tests/sim/plan/script.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { DEEDS_LEAST = 20, DEEDS_MOST = 260 };

#define BIT(kind) (1U << (kind))
#define ENDS (BIT(DEED_CUT) | BIT(DEED_KILL) | BIT(DEED_STOP))
#define CONF BIT(DEED_CONF)
#define OPERATIONS (BIT(DEED_RULES) | BIT(DEED_PLACES) | BIT(DEED_ARRANGE) | BIT(DEED_KEY))

/* Every kind of event, in the usual share of the worlds. */
#define ANYTHING                                                                       \
    .faults = ~0U, .has_stores = true, .buckets_per_mille = 40, .slips_per_mille = 50, \
    .workers_per_mille = 200

static const struct scenario scenarios[] = {
    { "any", ANYTHING, .large_per_mille = 10, .guests_per_mille = 50 },
    { "calm", .workers_per_mille = 200 },
    { "crashes", .faults = ENDS, .workers_per_mille = 200 },
    { "devices", .faults = ~(ENDS | CONF | OPERATIONS), .workers_per_mille = 200 },
    { "reloads", .faults = ENDS | CONF | OPERATIONS, .workers_per_mille = 200 },
    { "disks", .faults = ~0U, .workers_per_mille = 200 },
    { "bucket", .faults = ~0U, .has_stores = true, .buckets_per_mille = 1000,
        .slips_per_mille = 200, .workers_per_mille = 200 },
    { "large", ANYTHING, .large_per_mille = 1000 },
    { "keys", ANYTHING, .large_per_mille = 100, .replaces_keys = true },
    { "guests", ANYTHING, .guests_per_mille = 1000 },
    { "workers", .faults = ~0U, .has_stores = true, .workers_per_mille = 1000,
        .large_per_mille = 400 },
    { "paths", ANYTHING, .rules_paths = true },
    { "logs", .faults = ~(CONF | OPERATIONS), .large_per_mille = 50, .has_logs = true,
        .workers_per_mille = 300 },
};

const struct scenario *
scenario_find(const char *name)
{
    for (size_t i = 0; i < sizeof scenarios / sizeof *scenarios; i++)
        if (strcmp(scenarios[i].name, name) == 0)
            return &scenarios[i];
    return NULL;
}

/* Choose a random subset of the scenario's faults. */
static unsigned
choose_faults(struct random *random, const struct scenario *scenario)
{
    unsigned chosen = 0;

    for (unsigned kind = DEED_CUT; kind <= DEED_FILL; kind++)
        if (random_chance(random, kind == DEED_CUT ? 700 : 300))
            chosen |= BIT(kind);
    return chosen & scenario->faults;
}

static enum deed_kind
pick_fault(struct random *random, unsigned faults)
{
    enum deed_kind kind;

    do
        kind = (enum deed_kind) random_between(random, DEED_CUT, DEED_FILL);
    while (!(faults & BIT(kind)));
    return kind;
}

static void
write_fault(struct deed *deed, struct random *random, const struct settings *settings)
{
    deed->device =
        (unsigned) random_between(random, random_below(random, 3) ? 1 : 0, settings->backups);
    deed->lasts_ms = PICK(random, 10, 200, 2000, 10000);
    switch (deed->kind) {
    case DEED_CUT:
    case DEED_KILL:
        deed->amount = random_below(random, PICK(random, 1, 10, 100, 1000));
        deed->again = random_chance(random, 300) ? 1 + random_below(random, 400) : 0;
        break;
    case DEED_TURN: deed->amount = PICK(random, 1, 1000, 3600001, 86400000, 315360000001); break;
    case DEED_CONF: deed->amount = random_next(random); break;
    /* All or none of the primary's changes fail: a half-done change leaves its directories. */
    case DEED_DENY: deed->amount = 1000; break;
    case DEED_SLOW: deed->amount = PICK(random, 100000, 5000000, 100000000); break;
    default: deed->amount = PICK(random, 5, 50, 300, 1000); break;
    }
    if (deed->kind == DEED_FAIL && deed->device == 0)
        deed->amount = 1000;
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
        struct deed *write = &self->deeds[i], *next = write + 1;
        const bool is_write = write->kind == DEED_ASK &&
            (write->step.kind == OP_PUT || write->step.kind == OP_APPEND);

        if (!is_write || next->kind != DEED_ASK || !random_chance(&random, 400))
            continue;
        write->pause_ms = 0;
        next->step = (struct step){ .kind = OP_RENAME };
        strcpy(next->step.path, write->step.path);
        plan_file(plan, next->step.to);
        add_extension(next->step.to);
    }
}

/* Return the share of the eligible worlds that get this kind of deed. */
static uint64_t
worlds_per_mille(const struct scenario *scenario, unsigned kind)
{
    if (kind == DEED_KEY)
        return scenario->replaces_keys ? 1000 : 100;
    return kind >= DEED_WIRE ? 600 : 200;
}

/*
 * Replace some actions with work of operators, in some worlds.  Each kind has its own random
 * stream.  So a new kind does not change the worlds without this kind.
 */
static void
add_operations(struct script *self, uint64_t seed, const struct scenario *scenario)
{
    struct random random;

    for (unsigned kind = DEED_FILL + 1; kind < DEED_KINDS; kind++) {
        random_seed(&random, seed, kind);
        if (!(scenario->faults & BIT(kind)) ||
            !random_chance(&random, worlds_per_mille(scenario, kind)))
            continue;
        if (kind == DEED_KEY ? !self->settings.encrypts : kind >= DEED_WIRE && !self->settings.far)
            continue;
        for (uint64_t left = random_between(&random, 1, 4); left > 0; left--) {
            struct deed *deed = &self->deeds[random_below(&random, self->count)];

            *deed = (struct deed){ .kind = (enum deed_kind) kind, .pause_ms = deed->pause_ms };
            deed->device = (unsigned) random_between(&random, 1, self->settings.backups);
            deed->amount = random_next(&random);
            if (kind >= DEED_WIRE)
                deed->lasts_ms = PICK(&random, 10, 1000, 4000, 6000, 20000);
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
        struct deed *deed = &self->deeds[i];
        const enum op_kind kind = deed->step.kind;

        if (deed->kind != DEED_ASK || deed->step.is_chmod ||
            !random_chance(&random, self->settings.large_per_mille))
            continue;
        if (kind == OP_PUT || kind == OP_APPEND || kind == OP_TRUNCATE)
            deed->step.size = pick_large(&random);
        else if (kind == OP_WRITE_AT)
            deed->step.offset = pick_large(&random);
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
    for (struct deed *deed = self->deeds; deed < self->deeds + self->count; deed++)
        if (deed->kind == DEED_ASK && deed->step.kind == OP_PUT && !deed->step.is_chmod &&
            random_chance(&random, 750))
            deed->step.kind = OP_APPEND;
}

/* Kill the server at the start of a reload, in some worlds. */
static void
add_interruptions(struct script *self, uint64_t seed, const struct scenario *scenario)
{
    struct random random;

    random_seed(&random, seed, 'i');
    if (!(scenario->faults & BIT(DEED_KILL)) || !random_chance(&random, 300))
        return;
    for (size_t i = 0; i + 1 < self->count; i++) {
        struct deed *deed = &self->deeds[i], *next = deed + 1;

        if (BIT(deed->kind) & (CONF | BIT(DEED_RULES) | BIT(DEED_PLACES)))
            *next = (struct deed){ .kind = DEED_KILL,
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
add_crossings(struct script *self, uint64_t seed)
{
    static const char *const names[2][4] = { { "/t0", "/t1", "/t2", "/t4" },
        { "/t0/s0", "/t0/s1", "/t0/s2", "/t1/s2" } };
    struct random random;

    random_seed(&random, seed, 'x');
    for (struct deed *deed = self->deeds; deed < self->deeds + self->count; deed++) {
        const char *const *level = names[random_below(&random, 2)];

        if (deed->kind != DEED_ASK || !random_chance(&random, 200))
            continue;
        deed->step = (struct step){ .kind = OP_RENAME };
        strcpy(deed->step.path, level[random_below(&random, 4)]);
        strcpy(deed->step.to, level[random_below(&random, 4)]);
        deed->pause_ms = PICK(&random, 0, 10, 500);
    }
}

void
script_write(struct script *self, uint64_t seed, const struct scenario *scenario)
{
    struct plan plan = { .state = seed * 0x9e3779b97f4a7c15U + 1 };
    struct random random;
    unsigned faults, changes;
    uint64_t fault_per_mille, read_per_mille, hurry;

    random_seed(&random, seed, 'p');
    settings_choose(&self->settings, &random);
    settings_choose_machine(&self->settings, seed, scenario->workers_per_mille);
    if (!scenario->has_stores)
        self->settings.in_buckets = 0;
    settings_choose_primary(&self->settings, seed, scenario->buckets_per_mille,
        scenario->slips_per_mille);
    self->settings.encrypts |= scenario->replaces_keys;
    settings_choose_sizes(&self->settings, seed, scenario->large_per_mille);
    settings_choose_guests(&self->settings, seed, scenario->guests_per_mille);
    if (scenario->rules_paths)
        choose_path_rules(&self->settings, seed);
    self->count = random_between(&random, DEEDS_LEAST, DEEDS_MOST);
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
        struct deed *deed = &self->deeds[i];

        *deed = (struct deed){ .kind = DEED_ASK };
        deed->pause_ms =
            random_chance(&random, 20) ? random_below(&random, 3000) : random_below(&random, hurry);
        if (faults && random_chance(&random, fault_per_mille)) {
            deed->kind = pick_fault(&random, faults);
            write_fault(deed, &random, &self->settings);
            continue;
        }
        do
            plan_next(&plan, &deed->step);
        while (!(changes & BIT(deed->step.kind)));
        if (random_chance(&random, read_per_mille)) {
            deed->kind = DEED_READ;
            plan_file(&plan, deed->step.path);
        }
        deed->leaves_ms = random_chance(&random, 15) ? 1 + random_below(&random, 20) : 0;
        add_extension(deed->step.path);
        add_extension(deed->step.to);
    }
    if (scenario->has_logs)
        add_appends(self, seed);
    if (scenario->rules_paths)
        add_crossings(self, seed);
    add_large(self, seed);
    add_rotations(self, seed, &plan);
    add_operations(self, seed, scenario);
    add_interruptions(self, seed, scenario);
}

/* ---- printing --------------------------------------------------------------------------- */

void
script_print_deed(const struct deed *deed, FILE *out)
{
    static const char *const names[DEED_KINDS] = { "", "read", "power cut", "kill", "stop",
        "turned clock", "reload", "slow disk", "hanging disk", "failing disk", "forbidding disk",
        "failing syncs", "short writes", "full disk", "other policies", "other backups",
        "plan --apply", "rot", "network", "worker", "another root key" };
    const struct step *step = &deed->step;

    if (deed->kind == DEED_READ) {
        fprintf(out, "read %s", step->path);
    } else if (deed->kind != DEED_ASK) {
        fprintf(out, "%s", names[deed->kind]);
        if (deed->kind <= DEED_KILL)
            fprintf(out, " after %" PRIu64 " changes of disks", deed->amount);
        else if (deed->kind > DEED_CONF && deed->kind <= DEED_FILL)
            fprintf(out, " %u, %" PRIu64 ", for %" PRIu64 " ms", deed->device, deed->amount,
                deed->lasts_ms);
        if (deed->again)
            fprintf(out, ", and again after %" PRIu64, deed->again);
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
