/*
 * knarr-sim - the whole server in simulated worlds (docs/contributors/simulation.md).
 *
 *     knarr-sim --seed N [--scenario S] [--trace]    one world; shrink a failure
 *               [--chance N] [--deeds LIST]          repeat a shrunk failure
 *               [--chances N]                        in N orders, until a failure
 *     knarr-sim --seeds N [--from N] [--all]         N worlds, until a failure or --all
 *               [--unshrunk]                         report a failure without shrinking
 *     knarr-sim --seconds N [--from N]               for N seconds, and at least --seeds
 *               [--seeds N]                          worlds; by default from a new seed
 *     knarr-sim --file FILE                          the worlds in FILE, one per line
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
#include <stdlib.h>
#include <string.h>
#include <time.h>

struct options {
    struct trial trial;
    uint64_t count, seconds, chances;
    const char *file;
    bool goes_on, is_shrunk, has_first;
};

struct tally {
    uint64_t runs, failures, sum;
    double simulated_s;
};

static void
print_deeds(const struct script *script)
{
    const char *between = "";

    for (size_t i = 0; i < script->count; i++)
        if (!script->deeds[i].is_left_out) {
            printf("%s%zu", between, i);
            between = ",";
        }
    putchar('\n');
}

static void
tell_failure(const struct trial *trial)
{
    const struct script *script = &world->script;

    printf("seed %" PRIu64 " breaks %s\n  %s\n  ", trial->seed, world->rule, world->complaint);
    settings_print(&script->settings, stdout);
    for (size_t i = 0; i < script->count; i++) {
        if (script->deeds[i].is_left_out)
            continue;
        printf("  %4zu  ", i);
        script_print_deed(&script->deeds[i], stdout);
        putchar('\n');
    }
    printf("again, with all that was said: knarr-sim --trace --scenario %s --seed %" PRIu64
           " --chance %" PRIu64 " --deeds ",
        trial->scenario->name, trial->seed, trial->chance);
    print_deeds(script);
}

static void
run(struct options *options, struct tally *tally)
{
    struct trial trial = options->trial;
    const bool is_good = trial_run(&trial);

    tally->runs++;
    tally->sum = tally->sum * 31 + sim_sum();
    tally->simulated_s += (double) sim_now_ns() / 1e9;
    if (is_good)
        return;
    tally->failures++;
    if (options->goes_on) {
        printf("%" PRIu64 " %s: %.150s\n", trial.seed, world->rule, world->complaint);
        return;
    }
    if (!options->is_shrunk) {
        printf("seed %" PRIu64 " breaks %s; what does not matter for that is left out now\n",
            trial.seed, world->rule);
        fflush(stdout);
        trial_shrink(&trial);
    }
    tell_failure(&trial);
}

static bool
run_file(struct options *options, struct tally *tally)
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
        run(options, tally);
    }
    fclose(file);
    return true;
}

static void
run_many(struct options *options, struct tally *tally)
{
    const time_t end = time(NULL) + (time_t) options->seconds;

    for (uint64_t i = 0; i < options->count || time(NULL) < end; i++) {
        const uint64_t first = options->trial.chance;

        for (uint64_t other = 0; other < options->chances; other++) {
            options->trial.chance = first + other;
            run(options, tally);
            if (tally->failures > 0 && !options->goes_on)
                return;
        }
        options->trial.chance = first;
        options->trial.seed++;
    }
}

/* Keep only the deeds in a list like "3,17,20". */
static void
keep_only(struct trial *trial, const char *list)
{
    memset(trial->is_left_out, true, sizeof trial->is_left_out);
    for (char *end; *list; list = *end == ',' ? end + 1 : end) {
        const size_t deed = strtoull(list, &end, 10);

        if (end == list || deed >= DEEDS_MAX)
            return;
        trial->is_left_out[deed] = false;
    }
}

static bool
read_options(struct options *self, int argc, char **argv)
{
    static const struct option known[] = {
        { "seed", required_argument, NULL, 's' },
        { "scenario", required_argument, NULL, 'S' },
        { "trace", no_argument, NULL, 't' },
        { "chance", required_argument, NULL, 'c' },
        { "chances", required_argument, NULL, 'C' },
        { "deeds", required_argument, NULL, 'd' },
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
        case 'S': self->trial.scenario = scenario_find(optarg); break;
        case 't': sim_traces = self->is_shrunk = true; break;
        case 'c': self->trial.chance = strtoull(optarg, NULL, 10); break;
        case 'C': self->chances = strtoull(optarg, NULL, 10); break;
        case 'd':
            keep_only(&self->trial, optarg);
            self->is_shrunk = true;
            break;
        case 'n': self->count = strtoull(optarg, NULL, 10); break;
        case 'a': self->goes_on = true; break;
        case 'u': self->is_shrunk = true; break;
        case 'T': self->seconds = strtoull(optarg, NULL, 10); break;
        case 'f': self->file = optarg; break;
        default: return false;
        }
    }
    return optind == argc && self->trial.scenario;
}

int
main(int argc, char **argv)
{
    struct options options = {
        .trial = { .seed = 1, .scenario = scenario_find("any") },
        .count = 1,
        .chances = 1,
    };
    struct tally tally = { 0 };
    const time_t began = time(NULL);

    if (!read_options(&options, argc, argv)) {
        fprintf(stderr,
            "usage: knarr-sim --seed N | --seeds N | --seconds N | --file FILE "
            "[--scenario any|calm|crashes|devices|reloads|disks|bucket|"
            "large|keys|guests|workers|logs|paths] [--trace]\n");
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
        run_many(&options, &tally);
    else if (!run_file(&options, &tally))
        return 2;
    if (tally.runs == 1 && tally.failures == 0)
        printf("%u lives, %" PRIu64 " turns, at rest after %" PRIu64
               " ms, %zu messages waited at most\n",
            world->lives, world->turns, world->rest_ms, world->mail_most);
    printf("sum %016" PRIx64 "\n", tally.sum); /* of all messages and their times */
    printf("%" PRIu64 " worlds, %" PRIu64 " broken; %.2f simulated hours in %ld s\n", tally.runs,
        tally.failures, tally.simulated_s / 3600, (long) (time(NULL) - began));
    return tally.failures > 0;
}
