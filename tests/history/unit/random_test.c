/*
 * Random histories. A correct server must cause no violation. A faulty server loses an acknowledged
 * change, or applies only half of the change.
 */

#include "tests/check.h"
#include "tests/history/support/fixture.h"
#include "tests/history/support/model.h"

#include <inttypes.h>

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
enum { HISTORIES = 25 };
#else
enum { HISTORIES = 100 };
#endif
enum { CLIENTS_MAX = 32, TURNS_MAX = 800, FILES = 6 };

/* The numbers of clients, turns and directories.  The server dies in one of `kill_one_in` turns. */
struct size {
    unsigned clients, turns, tops, kill_one_in;
};

static const struct size few = { 4, 400, 4, 25 }, many = { 24, 800, 2, 100 };

struct client {
    enum { IDLE, BEGUN, APPLIED } state;
    struct step step;
    uint64_t id, seq;
    bool is_done;
};

/* The server's error. The error happens once, in the second half. */
enum defect { NO_DEFECT, FORGETS_A_PUT, LOSES_A_MOVED_FILE };

struct experiment {
    struct model model;
    struct plan plan;
    struct client clients[CLIENTS_MAX];
    struct size size;
    uint64_t now, last_id, last_seq;
    enum defect defect;
    struct {
        uint64_t at_ns;
        struct snapshot snapshot;
    } observations[TURNS_MAX];
    size_t observation_count;
};

static unsigned
chance(struct experiment *self, unsigned below)
{
    struct step unused;

    plan_next(&self->plan, &unused);
    return (unsigned) (self->plan.state >> 33) % below;
}

static void
begin(struct experiment *self, struct client *client, unsigned number)
{
    char line[256], to[PLAN_TO_BYTES];

    do
        plan_next(&self->plan, &client->step);
    while (client->step.is_chmod);
    client->id = ++self->last_id;
    client->state = BEGUN;
    snprintf(line, sizeof line, "b %" PRIu64 " %" PRIu64 " %u %s %" PRIu64 " %s %s", self->now,
        client->id, number, op_names[client->step.kind], client->step.size, client->step.path,
        step_to(&client->step, "", to));
    add_line(line);
}

/* Lose a file of a renamed directory. `directory` is the new name. */
static bool
lose_a_file(struct experiment *self, const char *directory)
{
    struct step lost = { .kind = OP_REMOVE };

    for (unsigned i = 0; i < FILES; i++) {
        snprintf(lost.path, sizeof lost.path, "%.32s/f%u", directory, i);
        if (model_apply(&self->model, &lost, 0))
            return true;
    }
    return false;
}

static void
apply(struct experiment *self, struct client *client)
{
    const struct step *step = &client->step;
    const bool is_time = self->now > self->size.turns / 2;

    client->state = APPLIED;
    if (is_time && self->defect == FORGETS_A_PUT && step->kind == OP_PUT && step->size > 0) {
        self->defect = NO_DEFECT;
        client->is_done = true;
    } else {
        client->is_done = model_apply(&self->model, step, client->id);
    }
    if (is_time && self->defect == LOSES_A_MOVED_FILE && client->is_done &&
        step->kind == OP_RENAME && lose_a_file(self, step->to))
        self->defect = NO_DEFECT;
    client->seq = client->is_done ? ++self->last_seq : 0;
}

static void
answer(struct experiment *self, struct client *client)
{
    char line[256];

    client->state = IDLE;
    snprintf(line, sizeof line, "e %" PRIu64 " %" PRIu64 " %s %" PRIu64 " 0 0 none", self->now,
        client->id, client->is_done ? "done" : "refused", client->seq);
    add_line(line);
}

static void
observe(struct experiment *self)
{
    self->observations[self->observation_count].at_ns = self->now;
    model_snapshot(&self->model, &self->observations[self->observation_count++].snapshot);
}

static void
kill_server(struct experiment *self)
{
    char line[64];

    snprintf(line, sizeof line, "m %" PRIu64 " kill", self->now++);
    add_line(line);
    for (unsigned i = 0; i < self->size.clients; i++)
        self->clients[i].state = IDLE;
    if (chance(self, 3) > 0)
        observe(self);
}

static void
take_turn(struct experiment *self)
{
    const unsigned number = chance(self, self->size.clients);
    struct client *client = &self->clients[number];

    self->now++;
    if (chance(self, self->size.kill_one_in) == 0)
        kill_server(self);
    else if (client->state == IDLE)
        begin(self, client, number);
    else if (client->state == BEGUN)
        apply(self, client);
    else
        answer(self, client);
}

static void
check_history(struct experiment *self)
{
    fixture_replay();
    for (size_t i = 0; i < self->observation_count; i++) {
        replay_check_primary(&fixture.replay, self->observations[i].at_ns,
            &self->observations[i].snapshot);
        snapshot_free(&self->observations[i].snapshot);
    }
    fixture_end();
}

/* Run and check one random history.  Return true if the server made the error. */
static bool
run_history(const struct size *size, uint64_t seed, enum defect defect)
{
    static struct experiment experiment;

    experiment = (struct experiment){ .size = *size, .defect = defect };
    experiment.plan = (struct plan){ .state = seed * 0x9e3779b97f4a7c15U, .tops = size->tops };
    fixture_begin();
    fixture.violations.out = defect == NO_DEFECT ? stdout : NULL;
    model_open(&experiment.model);
    for (unsigned i = 0; i < size->turns; i++)
        take_turn(&experiment);
    experiment.now++;
    if (experiment.defect == NO_DEFECT)
        kill_server(&experiment);
    observe(&experiment);
    check_history(&experiment);
    model_close(&experiment.model);
    return experiment.defect != defect;
}

static void
run_without_defect(const struct size *size)
{
    for (uint64_t seed = 1; seed <= HISTORIES / sample_step(); seed++) {
        run_history(size, seed, NO_DEFECT);
        if (fixture.violations.total > 0)
            printf("seed %" PRIu64 "\n", seed);
        check(fixture.violations.total == 0);
    }
}

static void
a_correct_server_causes_no_violation(void)
{
    run_without_defect(&few);
}

static void
a_correct_server_with_many_clients_causes_no_violation(void)
{
    run_without_defect(&many);
}

/*
 * Return true if the checker finds the error in most histories.  Later operations hide the error in
 * some histories, but not in most.
 */
static bool
is_mostly_found(enum defect defect)
{
    const size_t histories = HISTORIES / sample_step();
    size_t done = 0, found = 0;

    for (uint64_t seed = 1; seed <= histories; seed++) {
        done += run_history(&few, seed, defect);
        found += fixture.violations.total > 0;
    }
    return done > histories / 10 && found > done / 2;
}

static void
a_forgotten_write_is_mostly_found(void)
{
    check(is_mostly_found(FORGETS_A_PUT));
}

static void
a_file_lost_in_a_directory_rename_is_mostly_found(void)
{
    check(is_mostly_found(LOSES_A_MOVED_FILE));
}

static const struct test tests[] = {
    { "a correct server causes no violation", a_correct_server_causes_no_violation },
    { "a correct server with many clients causes no violation",
        a_correct_server_with_many_clients_causes_no_violation },
    { "a forgotten write is mostly found", a_forgotten_write_is_mostly_found },
    { "a file lost in a directory rename is mostly found",
        a_file_lost_in_a_directory_rename_is_mostly_found },
};

TEST_MAIN(tests)
