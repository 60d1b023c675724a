/*
 * knarr-sim - the whole server in simulated worlds (docs/contributors/simulation.md).
 *
 *     knarr-sim --seed N [--scenario S] [--trace]    one world; shrink a failure
 *               [--order N] [--actions LIST]         repeat a shrunk failure
 *               [--orders N]                         in N orders, until a failure
 *     knarr-sim --seeds N [--from N] [--all]         N worlds, until a failure or --all
 *               [--unshrunk]                         report a failure without shrinking
 *     knarr-sim --seconds N [--from N]               for N seconds, and at least --seeds
 *               [--seeds N]                          worlds; by default from a new seed
 *     knarr-sim --file FILE                          the worlds in FILE, one per line
 *     knarr-sim --scene NAME [--trace] [--orders N]  a scene of tests/sim/scenes/
 *
 * With --scenario all, the seeds take all scenarios in turn.
 *
 * Exit status: 0 all promises were kept, 1 a promise was broken, 2 usage.
 */

#include "tests/sim/checks/trace.h"
#include "tests/sim/runtime/arena.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/runtime/process.h"
#include "tests/sim/trial.h"
#include "tests/sim/world.h"

#include <getopt.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

struct options {
    struct trial trial;
    uint64_t count, seconds, orders;
    const char *file;
    char scene[PATH_MAX];
    bool has_all_scenarios, keeps_going, is_shrunk, has_first;
};

struct totals {
    uint64_t runs, failures, sum;
    double simulated_s;
    struct promotion_counts promotions;
};

static void
print_actions(const struct script *script)
{
    const char *between = "";

    for (size_t i = 0; i < script->count; i++)
        if (!script->actions[i].is_left_out) {
            printf("%s%zu", between, i);
            between = ",";
        }
    putchar('\n');
}

static void
print_failure(const struct trial *trial)
{
    const struct script *script = &world->script;

    printf("seed %" PRIu64 " breaks %s\n  %s\n  ", trial->seed, world->rule, world->violation);
    settings_print(&script->settings, stdout);
    for (size_t i = 0; i < script->count; i++) {
        if (script->actions[i].is_left_out)
            continue;
        printf("  %4zu  ", i);
        script_print_action(&script->actions[i], stdout);
        putchar('\n');
    }
    printf("to repeat with a trace: knarr-sim --trace --scenario %s --seed %" PRIu64
           " --order %" PRIu64 " --actions ",
        trial->scenario->name, trial->seed, trial->order);
    print_actions(script);
}

static void
run(struct options *options, struct totals *totals)
{
    struct trial trial = options->trial;
    const bool is_good = trial_run(&trial);

    totals->runs++;
    totals->sum = totals->sum * 31 + sim_sum();
    totals->simulated_s += (double) sim_now_ns() / 1e9;
    totals->promotions.planned += world->promotions.planned;
    totals->promotions.after_loss += world->promotions.after_loss;
    if (is_good)
        return;
    totals->failures++;
    if (trial.scene) {
        printf("%s breaks %s with --order %" PRIu64 "\n  %s\n", trial.scene, world->rule,
            trial.order, world->violation);
        return;
    }
    if (options->keeps_going) {
        printf("%" PRIu64 " %s %s: %.200s\n", trial.seed, trial.scenario->name, world->rule,
            world->violation);
        return;
    }
    if (!options->is_shrunk) {
        printf("seed %" PRIu64 " breaks %s; shrinking the script\n", trial.seed, world->rule);
        fflush(stdout);
        trial_shrink(&trial);
    }
    print_failure(&trial);
}

static bool
run_file(struct options *options, struct totals *totals)
{
    FILE *file = fopen(options->file, "re");
    char line[512], scenario[32];

    if (!file) {
        perror(options->file);
        return false;
    }
    while (fgets(line, sizeof line, file)) {
        if (sscanf(line, "%" SCNu64 " %31s", &options->trial.seed, scenario) != 2)
            continue; /* a comment */
        options->trial.scenario = scenario_find(scenario);
        if (!options->trial.scenario) {
            fprintf(stderr, "%s: there is no scenario '%s'\n", options->file, scenario);
            fclose(file);
            return false;
        }
        run(options, totals);
    }
    fclose(file);
    return true;
}

static void
run_many(struct options *options, struct totals *totals)
{
    const time_t end = time(NULL) + (time_t) options->seconds;

    for (uint64_t i = 0; i < options->count || time(NULL) < end; i++) {
        const uint64_t first = options->trial.order;

        if (options->has_all_scenarios)
            options->trial.scenario = scenario_at(options->trial.seed);
        for (uint64_t other = 0; other < options->orders; other++) {
            options->trial.order = first + other;
            run(options, totals);
            if (totals->failures > 0 && !options->keeps_going)
                return;
        }
        options->trial.order = first;
        options->trial.seed++;
    }
}

/* Keep only the actions in a list like "3,17,20". */
static void
keep_only(struct trial *trial, const char *list)
{
    memset(trial->is_left_out, true, sizeof trial->is_left_out);
    for (char *end; *list; list = *end == ',' ? end + 1 : end) {
        const size_t action = strtoull(list, &end, 10);

        if (end == list || action >= ACTIONS_MAX)
            return;
        trial->is_left_out[action] = false;
    }
}

static bool
read_options(struct options *self, int argc, char **argv)
{
    static const struct option known[] = {
        { "seed", required_argument, NULL, 's' },
        { "scenario", required_argument, NULL, 'S' },
        { "scene", required_argument, NULL, 'e' },
        { "trace", no_argument, NULL, 't' },
        { "order", required_argument, NULL, 'c' },
        { "orders", required_argument, NULL, 'C' },
        { "actions", required_argument, NULL, 'd' },
        { "seeds", required_argument, NULL, 'n' },
        { "from", required_argument, NULL, 's' },
        { "all", no_argument, NULL, 'a' },
        { "unshrunk", no_argument, NULL, 'u' },
        { "seconds", required_argument, NULL, 'T' },
        { "file", required_argument, NULL, 'f' },
        { NULL, 0, NULL, 0 },
    };
    int option;

    while ((option = getopt_long(argc, argv, "", known, NULL)) != -1) {
        switch (option) {
        case 's':
            self->trial.seed = strtoull(optarg, NULL, 10);
            self->has_first = true;
            break;
        case 'S':
            self->has_all_scenarios = strcmp(optarg, "all") == 0;
            self->trial.scenario = self->has_all_scenarios ? scenario_at(0) : scenario_find(optarg);
            break;
        case 't': sim_traces = self->is_shrunk = true; break;
        case 'c': self->trial.order = strtoull(optarg, NULL, 10); break;
        case 'C': self->orders = strtoull(optarg, NULL, 10); break;
        case 'd':
            keep_only(&self->trial, optarg);
            self->is_shrunk = true;
            break;
        case 'n': self->count = strtoull(optarg, NULL, 10); break;
        case 'a': self->keeps_going = true; break;
        case 'u': self->is_shrunk = true; break;
        case 'T': self->seconds = strtoull(optarg, NULL, 10); break;
        case 'e':
            snprintf(self->scene, sizeof self->scene, SCENES "/%s.scene", optarg);
            self->trial.scene = self->scene;
            break;
        case 'f': self->file = optarg; break;
        default: return false;
        }
    }
    return optind == argc && self->trial.scenario;
}

static void
print_usage(void)
{
    fputs("usage: knarr-sim --seed N | --seeds N | --seconds N | --file FILE | --scene NAME "
          "[--scenario all",
        stderr);
    for (uint64_t i = 0; i == 0 || scenario_at(i) != scenario_at(0); i++)
        fprintf(stderr, "|%s", scenario_at(i)->name);
    fputs("] [--trace]\n", stderr);
}

int
main(int argc, char **argv)
{
    struct options options = {
        .trial = { .seed = 1, .scenario = scenario_find("any") },
        .count = 1,
        .orders = 1,
    };
    struct totals totals = { 0 };
    const time_t began = time(NULL);

    if (!read_options(&options, argc, argv)) {
        print_usage();
        return 2;
    }
    if (options.seconds > 0 && !options.has_first)
        options.trial.seed = (uint64_t) began * 1000000;
    if (!sim_traces && !freopen("/dev/null", "w", stderr))
        return 2;
    arena_open();
    process_open();
    printf("from seed %" PRIu64 "\n", options.trial.seed);
    fflush(stdout);
    if (!options.file)
        run_many(&options, &totals);
    else if (!run_file(&options, &totals))
        return 2;
    if (totals.runs == 1 && totals.failures == 0)
        printf("%u runs, %" PRIu64 " turns, at rest after %" PRIu64
               " ms, %zu messages waited at most\n",
            world->runs, world->turns, world->catch_up_ms, world->mail_peak);
    if (totals.promotions.planned + totals.promotions.after_loss > 0)
        printf("%" PRIu64 " planned promotions, and %" PRIu64 " after a loss\n",
            totals.promotions.planned, totals.promotions.after_loss);
    printf("sum %016" PRIx64 "\n", totals.sum); /* of all messages and their times */
    printf("%" PRIu64 " worlds, %" PRIu64 " broken; %.2f simulated hours in %ld s\n", totals.runs,
        totals.failures, totals.simulated_s / 3600, (long) (time(NULL) - began));
    return totals.failures > 0;
}
