#include "tests/sim/plan/settings.h"

#include <inttypes.h>
#include <string.h>

enum {
    DRIFT_PPM = 100000,
    PRIMARY_NS = 20000000, /* at most: requests wait for the primary in sequence */
    MIB = 1 << 20,
};

static void
choose_changeable(struct settings *s, struct random *random)
{
    s->backups = (unsigned) random_between(random, 1, SCRIPT_BACKUPS_FIRST);
    s->is_sync = random_chance(random, 400);
    s->acks = (unsigned) random_between(random, 1, s->backups);
    s->serves_reads = random_chance(random, 500);
    s->body_bytes = PICK(random, 65536, 65536, 1000, 0);
    s->checkpoint_ms = PICK(random, 20, 200, 2000, 10000);
    s->window_bytes = PICK(random, 65536, 262144, 4194304);
    s->in_flight = PICK(random, 1, 3, 4096);
    s->flush_delay_ms = PICK(random, 0, 5, 20, 200);
    s->flush_items = PICK(random, 1, 8, 512);
    s->breaker_ms = PICK(random, 50, 500, 2000);
    s->quarantine_ms = PICK(random, 100, 1000);
    s->quarantine_after = PICK(random, 1, 1, 9);
    s->concurrency = PICK(random, 0, 0, 1, 4);
}

bool
settings_has(const struct settings *s, unsigned backup)
{
    return backup <= s->backups && !((s->left_out | s->vacant) >> backup & 1);
}

struct backup_name
settings_name(const struct settings *s, unsigned backup)
{
    return (struct backup_name){ { s->renamed >> backup & 1 ? 'c' : 'b', (char) ('0' + backup) } };
}

unsigned
settings_backup_of(struct view name)
{
    return name.length == 2 ? (unsigned) (name.at[1] - '0') : 0;
}

const char *
settings_root(const struct settings *s, unsigned place)
{
    static const char *const roots[1 + SCRIPT_BACKUPS_MAX] = { "/d0/data/viking", "/d1/copy",
        "/d2/copy", "/d3/copy", "/d4/copy" };

    return roots[s->devices[place]];
}

unsigned
settings_place_of(const struct settings *s, const char *path)
{
    unsigned device, place = SCRIPT_BACKUPS_MAX;

    if (sscanf(path, "/d%u/", &device) != 1)
        return 0;
    while (place > 0 && s->devices[place] != device)
        place--;
    return place;
}

static unsigned
count_backups(const struct settings *s)
{
    unsigned count = 0;

    for (unsigned i = 1; i <= s->backups; i++)
        count += settings_has(s, i);
    return count;
}

/* Ensure at least one backup, and no more required acknowledgements than backups. */
static void
make_possible(struct settings *s)
{
    if (s->backups > s->known_backups || s->has_redirected)
        s->backups = s->known_backups;
    while (count_backups(s) == 0)
        s->backups++;
    if (s->acks > count_backups(s))
        s->acks = count_backups(s);
}

void
settings_change(struct settings *settings, uint64_t seed)
{
    struct random random;

    random_seed(&random, seed, 'c');
    choose_changeable(settings, &random);
    make_possible(settings);
}

void
settings_change_policies(struct settings *s, uint64_t seed)
{
    struct random random;
    unsigned chosen;

    random_seed(&random, seed, 'f');
    chosen = (unsigned) random_below(&random, 1U << s->known_backups) << 1;
    s->excludes = s->redirects = 0;
    if (random_chance(&random, 500)) {
        s->excludes = chosen;
        return;
    }
    s->has_redirected = true;
    make_possible(s);
    for (unsigned i = 1; i <= s->backups; i++)
        if (settings_has(s, i))
            s->redirects |= chosen & ~s->in_memory & 1U << i;
}

void
settings_change_backups(struct settings *s, uint64_t seed)
{
    struct random random;

    random_seed(&random, seed, 'b');
    if (s->known_backups < SCRIPT_BACKUPS_MAX)
        s->known_backups++;
    s->backups = s->known_backups;
    if (!s->has_redirected && random_chance(&random, 500))
        s->left_out |= 1U << random_between(&random, 1, s->backups - 1);
    make_possible(s);
}

bool
settings_is_ruled(const struct settings *s, const char *path)
{
    if (!s->rules_paths)
        return strstr(path, SCRIPT_EXCLUDED);
    return strrchr(path, '/')[1] == 'f' &&
        (strstr(path, RULED_FIRST "/") || strstr(path, RULED_SECOND "/") ||
            (s->has_third_rule && strstr(path, RULED_THIRD "/")));
}

unsigned
settings_third_targets(const struct settings *s)
{
    return s->has_third_rule && s->redirects ? 1U << 1 & ~s->in_memory & ~s->left_out : 0;
}

bool
settings_want(const struct settings *s, unsigned place, const char *path)
{
    if (!settings_is_ruled(s, path))
        return true;
    if (s->has_third_rule && strstr(path, RULED_THIRD "/"))
        return !settings_third_targets(s) || settings_third_targets(s) >> place & 1;
    if (s->redirects)
        return s->redirects >> place & 1;
    return place == 0 || !(s->excludes >> place & 1);
}

bool
settings_encrypts(const struct settings *s, unsigned place)
{
    return s->encrypts && !(s->plain >> place & 1);
}

bool
settings_is_in_memory(const struct settings *s, unsigned place)
{
    return s->in_memory >> place & 1;
}

bool
settings_is_remote(const struct settings *s, unsigned place)
{
    return s->remote >> place & 1;
}

bool
settings_is_shared(const struct settings *s, unsigned place)
{
    return s->shared >> place & 1;
}

bool
settings_is_in_bucket(const struct settings *s, unsigned place)
{
    return s->in_buckets >> place & 1;
}

bool
settings_waits(const struct settings *s)
{
    return s->remote || s->in_buckets;
}

unsigned
settings_keep_days(const struct settings *s, unsigned backup)
{
    return (s->in_memory | s->forgetful) >> backup & 1 ? 0 : s->keep_days;
}

unsigned
settings_keep_months(const struct settings *s, unsigned backup)
{
    return settings_keep_days(s, backup) > 0 ? s->keep_months : 0;
}

bool
settings_may_lack(const struct settings *s, unsigned place)
{
    return settings_is_in_memory(s, place) && (s->fills_lazily || s->cache_bytes > 0);
}

void
settings_make_plain(struct settings *s)
{
    *s = (struct settings){ .clients = 1,
        .has_ordered_disks = true,
        .acks = 1,
        .answer_ns = PRIMARY_NS,
        .remote_ns = 20000000,
        .page_keys = 1000,
        .stall_ms = 30000,
        .connections = 32,
        .part_bytes = 8 * MIB,
        .segments_from = 8 * MIB,
        .body_bytes = 65536,
        .checkpoint_ms = 2000,
        .window_bytes = 4 * MIB,
        .in_flight = 4096,
        .flush_delay_ms = 5,
        .flush_items = 512,
        .breaker_ms = 500,
        .quarantine_ms = 1000,
        .quarantine_after = 9,
        .late_ms = 1,
        .batch_max = 512,
        .devices = { 0, 1, 2, 3, 4 } };
}

void
settings_choose(struct settings *s, struct random *random)
{
    choose_changeable(s, random);
    s->known_backups = s->backups;
    for (unsigned place = 0; place <= SCRIPT_BACKUPS_MAX; place++)
        s->devices[place] = place;
    s->clients = (unsigned) random_between(random, 1, SCRIPT_CLIENTS_MAX);
    s->has_ordered_disks = random_chance(random, 500);
    s->excludes = random_chance(random, 300) ? (unsigned) random_below(random, 16) : 0;
    if (random_chance(random, 250)) {
        s->excludes = 0;
        s->redirects = (unsigned) random_between(random, 1, (1U << s->backups) - 1) << 1;
        s->has_redirected = true;
    }
    s->late_per_mille = PICK(random, 0, 10, 100, 300);
    s->late_ms = PICK(random, 1, 20, 200, 3000);
    s->batch_max = PICK(random, 1, 4, 512);
}

static void
choose_encryption(struct settings *s, uint64_t seed)
{
    struct random random;

    random_seed(&random, seed, 'e');
    s->encrypts = random_chance(&random, 250);
    if (random_chance(&random, 500))
        s->plain = (unsigned) random_below(&random, 1U << SCRIPT_BACKUPS_MAX) << 1;
}

/* Choose the backups in memory.  Files must not be redirected to memory. */
static void
choose_memory(struct settings *s, uint64_t seed)
{
    struct random random;

    random_seed(&random, seed, 'm');
    if (!random_chance(&random, 250))
        return;
    s->in_memory = (unsigned) random_below(&random, 1U << SCRIPT_BACKUPS_MAX) << 1 & ~s->redirects;
    s->fills_lazily = random_chance(&random, 250);
    s->cache_bytes = PICK(&random, 0, 0, 50000, 1000000);
}

static void
choose_workers(struct settings *s, uint64_t seed, uint64_t per_mille)
{
    struct random random;

    random_seed(&random, seed, 'n');
    if (!random_chance(&random, per_mille))
        return;
    s->remote = (unsigned) random_below(&random, 1U << SCRIPT_BACKUPS_MAX) << 1 & ~s->in_memory;
    s->remote_ns = PICK(&random, 100000, 20000000, 200000000);
}

static void
choose_service(struct settings *s, struct random *random)
{
    s->answer_ns = PICK(random, 1000000, 20000000, 200000000);
    s->request_faults = (unsigned) random_below(random, 1U << REQUEST_FAULTS);
    s->request_faults_per_mille = PICK(random, 0, 5, 50, 200);
    s->page_keys = PICK(random, 1000, 1000, 20, 3);
    s->stall_ms = PICK(random, 1000, 5000, 30000);
    s->connections = PICK(random, 1, 4, 32);
    s->conditions = (enum conditions) PICK(random, CONDITIONS_SUPPORTED, CONDITIONS_SUPPORTED,
        CONDITIONS_REFUSED, CONDITIONS_IGNORED);
    s->deletes_singly = random_chance(random, 300);
    s->fills_markers = random_chance(random, 300);
    s->part_bytes = PICK(random, 8 << 20, 20000, 3000);
    s->has_versioning = random_chance(random, 400);
}

static void
choose_stores(struct settings *s, uint64_t seed)
{
    struct random random;

    random_seed(&random, seed, 'o');
    if (!random_chance(&random, 200))
        return;
    s->in_buckets = (unsigned) random_below(&random, 1U << SCRIPT_BACKUPS_MAX) << 1 & ~s->in_memory;
    s->remote &= ~s->in_buckets; /* the server drives a bucket itself */
    choose_service(s, &random);
}

static void
limit_service(struct settings *s, unsigned request_faults_max)
{
    if (s->answer_ns > PRIMARY_NS)
        s->answer_ns = PRIMARY_NS;
    if (s->request_faults_per_mille > request_faults_max)
        s->request_faults_per_mille = request_faults_max;
}

/*
 * Put the primary into a bucket, in some worlds.  The primary uses the same service as the backups
 * in buckets.
 */
void
settings_choose_primary(struct settings *s, uint64_t seed, uint64_t per_mille,
    unsigned request_faults_max)
{
    struct random random;

    random_seed(&random, seed, 'h');
    if (!random_chance(&random, per_mille))
        return;
    if (!s->in_buckets)
        choose_service(s, &random);
    s->in_buckets |= 1;
    limit_service(s, request_faults_max);
}

/*
 * Allow large files.  Not with the primary in a bucket: 8 MiB may then be 2,000 parts, copied in
 * sequence.
 */
void
settings_choose_sizes(struct settings *s, uint64_t seed, uint64_t per_mille)
{
    struct random random;

    s->segments_from = 8 * MIB;
    random_seed(&random, seed, 'L');
    if (!settings_is_in_bucket(s, 0) && random_chance(&random, per_mille)) {
        s->large_per_mille = (unsigned) PICK(&random, 20, 50, 200);
        s->segments_from = PICK(&random, MIB, MIB + 1000, 3 * MIB);
    }
    random_seed(&random, seed, 'R');
    if (!s->remote || !s->large_per_mille)
        return;
    s->remote_rate = PICK(&random, 0, MIB, 4 * MIB);
}

static void
choose_second_workers(struct settings *s, uint64_t seed)
{
    struct random random;

    random_seed(&random, seed, 'D');
    if (random_chance(&random, 300))
        s->shared = (unsigned) random_below(&random, 1U << SCRIPT_BACKUPS_MAX) << 1 & s->remote;
}

void
settings_choose_machine(struct settings *s, uint64_t seed, uint64_t workers_per_mille)
{
    struct random random;

    random_seed(&random, seed, 'd');
    if (random_chance(&random, 300))
        s->drift_ppm = (int64_t) random_below(&random, 2 * DRIFT_PPM) - DRIFT_PPM;
    if (random_chance(&random, 500))
        s->fault_ns = PICK(&random, 1000000, 20000000);
    choose_encryption(s, seed);
    choose_memory(s, seed);
    choose_workers(s, seed, workers_per_mille);
    choose_stores(s, seed);
    choose_second_workers(s, seed);
    random_seed(&random, seed, 'A');
    s->has_attributes = random_chance(&random, 400);
    s->has_metadata = s->has_attributes && random_chance(&random, 400);
}

/*
 * Let OpenViking run.  Not with the primary in a bucket: OpenViking would wait for answers before
 * any loop runs.
 */
void
settings_choose_openviking(struct settings *s, uint64_t seed, uint64_t per_mille)
{
    struct random random;

    random_seed(&random, seed, 'v');
    s->has_openviking = !settings_is_in_bucket(s, 0) && random_chance(&random, per_mille);
}

/* Any bucket may become the primary, so the limits for a primary in a bucket apply to all. */
void
settings_allow_promotions(struct settings *s, uint64_t seed, unsigned request_faults_max)
{
    struct random random;
    unsigned others;

    random_seed(&random, seed, 'P');
    s->has_promotions = true;
    s->promotes_at_rest = random_chance(&random, 300);
    s->encrypts |= random_chance(&random, 200);
    if (s->redirects && s->backups == 1)
        s->backups = s->known_backups = 2;
    others = ~(1U << random_between(&random, 1, s->backups));
    if (s->redirects)
        s->redirects = ((1U << s->backups) - 1) << 1 & others;
    s->in_memory &= others & ~s->redirects;
    s->remote &= others;
    s->shared &= others;
    s->plain &= others;
    s->excludes &= others;
    limit_service(s, request_faults_max);
    if (s->in_buckets)
        s->large_per_mille = 0;
}

void
settings_print(const struct settings *s, FILE *out)
{
    fprintf(out,
        "%u backups, %s, %u clients, %s disks%s%s%s; bodies in the journal up to %" PRIu64
        ", checkpoints each %" PRIu64 " ms%s%s%s%s%s%s%s%s%s\n",
        s->backups, s->is_sync ? "sync" : "async", s->clients,
        s->has_ordered_disks ? "ordered" : "loose", s->rules_paths ? ", rules by path" : "",
        s->excludes ? ", some files excluded" : "", s->redirects ? ", some files redirected" : "",
        s->body_bytes, s->checkpoint_ms, s->drift_ppm ? "; the clock drifts" : "",
        s->has_openviking ? "; OpenViking runs at times" : "",
        !s->encrypts   ? ""
            : s->plain ? "; encrypted, but for some backups"
                       : "; encrypted",
        s->large_per_mille ? "; files above 1 MiB" : "",
        s->in_memory ? "; some backups in memory" : "",
        s->shared       ? "; workers, some for one directory"
            : s->remote ? "; workers"
                        : "",
        s->in_buckets & 1 ? "; the primary in a bucket" : "",
        s->in_buckets >> 1 ? "; some backups in buckets" : "",
        s->has_metadata         ? "; attributes and owners"
            : s->has_attributes ? "; attributes"
                                : "");
}
