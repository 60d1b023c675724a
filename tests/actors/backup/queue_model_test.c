/*
 * Test the queue against a model. The model has a primary and a backup in memory, and random
 * changes. The backup fails before or after applying a change, and reorders changes where allowed.
 * The server restarts from its last checkpoint. A restart may leave torn copies, and may compare
 * the whole backup.
 *
 * In every case, a path that is not pending equals the path on the primary. After the faults end,
 * the backup becomes equal to the primary, except for excluded files.
 *
 *     queue_model_test [SEED [ROUNDS]]     repeat one seed
 */

#include "actors/backup/queue.h"
#include "actors/backup/wait.h"
#include "actors/policy/plan.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "tests/actors/support/model_change.h"
#include "tests/actors/support/model_compare.h"
#include "tests/actors/support/model_gone.h"
#include "tests/actors/support/model_place.h"
#include "tests/actors/support/still_clock.h"
#include "tests/check.h"

#include <inttypes.h>
#include <unistd.h>

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
enum { SEEDS = 60 };
#else
enum { SEEDS = 400 };
#endif
enum { STEPS = 400, SENT_MAX = 64, PROMISES_MAX = STEPS + 1, FOUND_MAX = 4096, IDLE_STEPS = 20000 };

/* ---- the world ------------------------------------------------------------------- */

struct promised { /* the content of a journal record */
    struct update update;
    char *path, *to;
    struct body body;
    struct model_gone *gone; /* of a REMOVE_TREE */
    bool was_noted, is_refused, is_compared, gets_it;
};

struct order_copy {
    struct order order;
    char *path, *to;
    struct body body;
    bool has_body;
};

struct world {
    struct backend *primary, *backup;
    struct conf_backend conf_backup; /* with or without excludes */
    struct conf conf;
    char directory[64];
    struct catalog *catalog;
    struct queues *queues;
    uint64_t epoch, next_seq, checkpoint_seq;
    struct promised promised[PROMISES_MAX];
    size_t promised_count, answered; /* the queue knows only the answered changes */
    struct order_copy sent[SENT_MAX];
    size_t sent_count;
    unsigned failing;                     /* percent of applies that fail */
    unsigned refusing;                    /* percent of failures that are permanent */
    struct promised differing[FOUND_MAX]; /* found by comparisons since the last checkpoint */
    size_t differing_count;
    struct wait *wait; /* of one RENAME or REMOVE_TREE, or NULL */
    const struct promised *waited;
};

static void
open_queues(struct world *w)
{
    struct report report;

    check(catalog_open(&w->catalog, w->directory, &report) == DONE);
    w->checkpoint_seq = catalog_checkpoint_seq(w->catalog);
    w->queues = queues_new(&(struct queues_args){
        .catalog = w->catalog,
        .window_items = 2 + model_draw(w->refusing > 50 ? 6 : 64), /* failed paths fill it */
        .window_bytes = model_draw(2) ? 1 << 20 : 20 << 10,
        .in_flight = 1 + model_draw(SENT_MAX - 1),
        .retry_interval_ms = 1000,
        .backoff_base_ms = 10,
        .retries_per_round = 3,
        .quarantine_after = 3,
        .breaker_max_ms = 1000,
        .quarantine_ms = 5000,
        .first_attempt = ++w->epoch << 32 | 1,
        .seed = model_draw(UINT32_MAX),
    });
    queues_add(w->queues, 7, "backup");
}

static void
drop_sent(struct world *w, size_t i)
{
    struct order_copy *copy = &w->sent[i];

    free(copy->path);
    free(copy->to);
    body_clear(&copy->body);
    memmove(copy, copy + 1, (--w->sent_count - i) * sizeof *copy);
}

static void
close_queues(struct world *w)
{
    queues_free(&w->queues);
    if (w->wait)
        wait_free(w->wait);
    w->wait = NULL;
    catalog_close(&w->catalog);
    while (w->sent_count > 0)
        drop_sent(w, 0); /* lost with the process; unstarted orders never start */
}

static void
forget_differing(struct world *w)
{
    while (w->differing_count > 0)
        free(w->differing[--w->differing_count].path);
}

static void answer(struct world *);

/* A checkpoint follows a flush of the primary, and the flush follows all committed changes. */
static void
checkpoint(struct world *w)
{
    struct report report;

    while (w->answered < w->promised_count)
        answer(w);
    check(queues_save(w->queues, SIZE_MAX, &report) == DONE);
    check(catalog_checkpoint(w->catalog, w->next_seq - 1, &report) == DONE);
    w->checkpoint_seq = w->next_seq - 1;
    forget_differing(w);
}

static enum outcome carry_out(struct world *, const struct order_copy *, enum cause *);

/* A change in progress may have reached the backup in part. */
static void
cut_power(struct world *w)
{
    for (size_t i = 0; i < w->sent_count && (i == 0 || !w->sent[i].order.is_barrier); i++) {
        const struct order_copy *copy = &w->sent[i];
        enum cause cause = CAUSE_NONE;

        if ((copy->order.kind == PUT || copy->order.kind == SYNC_PATH) && !copy->order.compares &&
            model_draw(2) && carry_out(w, copy, &cause) == DONE)
            model_tear(w->backup, copy->path, copy->order.attempt);
        if (copy->order.is_barrier)
            return;
    }
}

static void
restart(struct world *w)
{
    cut_power(w);
    close_queues(w);
    open_queues(w);
    w->answered = w->promised_count;
    for (size_t i = 0; i < w->promised_count; i++) {
        if (w->promised[i].update.seq <= w->checkpoint_seq)
            continue;
        if (w->promised[i].is_refused || w->promised[i].is_compared)
            queue_compare(w->queues, 0, &w->promised[i].update, NULL);
        else
            queue_add_again(w->queues, 0, &w->promised[i].update);
    }
    for (size_t i = 0; i < w->promised_count; i++)
        if (w->promised[i].update.seq > w->checkpoint_seq && w->promised[i].was_noted)
            queue_was_applied(w->queues, 0, w->promised[i].path, w->promised[i].update.seq);
    for (size_t i = 0; i < w->differing_count; i++)
        queue_compare(w->queues, 0, &w->differing[i].update, NULL);
    if (model_draw(4) == 0)
        queue_resync(w->queues, 0, "/", w->next_seq++);
}

/* ---- clients --------------------------------------------------------------------- */

/* Plan a change like the router. False: the change does not concern the backup. */
static bool
plan(struct world *w, struct promised *p, const struct entry *old, bool *gets_it)
{
    const struct update *m = &p->update;
    struct subject subject = { .kind = m->kind,
        .path = m->path,
        .to = m->to,
        .size = m->kind == PUT ? m->size : old->size,
        .is_directory = old->is_directory };
    struct plan plan = plan_change(&w->conf, 1, &subject);
    char *above = view_dup(path_parent(view_of(m->path)));
    struct entry entry;

    *gets_it = plan.targets;
    p->is_compared = plan.compared &&
        !(m->kind == PUT && old->version == 0 && model_look(w->primary, above, &entry));
    free(above);
    return *gets_it || p->is_compared;
}

static struct wait *
wait_for(struct world *w, const struct promised *promised)
{
    const struct update *p = &promised->update;

    if (w->wait || (p->kind != RENAME && p->kind != REMOVE_TREE) || !promised->gets_it)
        return NULL;
    w->waited = promised;
    w->wait = wait_new(1, 1, p->seq, 1);
    return w->wait;
}

/* The primary has applied or refused the next change. Queue the change for the backup. */
static void
answer(struct world *w)
{
    struct promised *p = &w->promised[w->answered++];

    if (p->update.seq == 0)
        return;
    if (p->is_refused || p->is_compared) {
        queue_compare(w->queues, 0, &p->update, p->is_refused ? NULL : wait_for(w, p));
        return;
    }
    if (p->update.kind == PUT && model_draw(2))
        p->update.body = &p->body;
    queue_add(w->queues, 0, &p->update, wait_for(w, p));
    p->update.body = NULL;
}

/*
 * Changes with overlapping paths stay in order. A directory rename waits for all earlier changes.
 */
static bool
may_overtake(const struct world *w, const struct change *change, bool is_directory)
{
    for (size_t i = w->answered; i < w->promised_count; i++)
        if (model_touch(w->promised[i].path, w->promised[i].to, change->path, change->to))
            return false;
    return change->kind != RENAME || !is_directory;
}

static void
change_something(struct world *w)
{
    struct promised *p = &w->promised[w->promised_count];
    char path[32], to[32], bytes[MODEL_BYTES];
    struct change change;
    struct entry entry = { 0 };

    if (w->promised_count == PROMISES_MAX || !model_random_change(w->primary, &change, path, to))
        return;
    memset(p, 0, sizeof *p);
    snprintf(bytes, sizeof bytes, "%08" PRIu64 "%07" PRIu64, w->next_seq, w->next_seq);
    change.seq = change.mtime_ns = w->next_seq;
    model_look(w->primary, path, &entry);
    while (w->answered < w->promised_count && !may_overtake(w, &change, entry.is_directory))
        answer(w);
    p->path = memory_copy(path, strlen(path));
    p->to = change.to ? memory_copy(to, strlen(to)) : NULL;
    p->update = (struct update){
        .seq = w->next_seq++,
        .kind = change.kind,
        .path = p->path,
        .to = p->to,
        .is_directory = change.kind == RENAME && entry.is_directory,
        .mode = change.kind == RENAME ? entry.mode : change.mode, /* as in the router */
        .size = change.size,
        .mtime_ns = change.mtime_ns,
    };
    body_copy(&p->body, (struct view){ bytes, (size_t) change.size });
    if (!plan(w, p, &entry, &p->gets_it))
        p->update.seq = 0; /* no record names this backup */
    p->update.is_applied = p->is_compared;
    p->is_refused = model_draw(12) == 0;
    if (change.kind == REMOVE_TREE)
        p->gone = model_gone_note(w->primary, path);
    check(p->is_refused || model_apply(w->primary, change, bytes, NULL) == DONE);
    w->promised_count++;
}

/* ---- the backup's store ------------------------------------------------------------ */

static void
take_order(struct world *w)
{
    struct order_copy *copy = &w->sent[w->sent_count];
    struct order order;

    if (w->sent_count == SENT_MAX || !queue_next(w->queues, 0, &order))
        return;
    *copy = (struct order_copy){ .order = order };
    copy->path = memory_copy(order.path, strlen(order.path));
    copy->to = order.to ? memory_copy(order.to, strlen(order.to)) : NULL;
    copy->has_body = order.body != NULL;
    if (order.body)
        body_share(&copy->body, order.body);
    else
        body_init(&copy->body);
    w->sent_count++;
}

static void
on_passed(void *context, uint64_t seq, const char *path, bool is_directory)
{
    struct world *w = context;

    queue_passed(w->queues, 0, seq, path, is_directory, view_of("it is closed"));
}

static bool
copies_by_state(const struct order_copy *copy)
{
    return copy->order.kind == SYNC_PATH ||
        (copy->order.kind == PUT && !copy->has_body && copy->order.size > 0);
}

static enum outcome
carry_out(struct world *w, const struct order_copy *copy, enum cause *cause)
{
    struct change change = {
        .kind = (enum change_kind) copy->order.kind,
        .path = copy->path,
        .to = copy->to,
        .seq = copy->order.attempt,
        .size = copy->order.size,
        .mode = copy->order.mode,
        .mtime_ns = copy->order.mtime_ns,
    };

    if (copy->order.compares)
        return model_compare(w->primary, w->backup, copy->path, copy->order.attempt, cause);
    if (copy->order.kind == SYNC_PRUNE)
        return model_prune(w->primary, w->backup, copy->path, copy->order.attempt,
            copy->order.removes, cause, on_passed, w);
    if (copies_by_state(copy))
        return model_path_by_state(w->primary, w->backup, copy->path, copy->order.attempt,
            copy->order.removes, cause);
    return model_apply(w->backup, change, body_view(&copy->body).at, cause);
}

static bool
is_changing(const struct world *w, const char *path)
{
    for (size_t i = w->answered; i < w->promised_count; i++)
        if (model_touch(w->promised[i].path, w->promised[i].to, path, NULL))
            return true;
    return false;
}

/*
 * The store reports each file that only the backup has, unless the order removes files. The journal
 * holds such a file forever if no change explains the file. In the model, a change always does.
 */
static void
report_extras(struct world *w, const struct order_copy *copy)
{
    const struct order *order = &copy->order;
    struct model_paths *paths;
    struct entry entry;

    if (order->removes || order->compares || !(copies_by_state(copy) || order->kind == SYNC_PRUNE))
        return;
    paths = memory_new(sizeof *paths);
    paths->at[paths->count++] = memory_copy(copy->path, strlen(copy->path));
    if (order->kind == SYNC_PRUNE && model_look(w->backup, copy->path, &entry) &&
        entry.is_directory)
        model_collect(w->backup, copy->path, paths);
    for (size_t i = 0; i < paths->count; i++) {
        const char *path = paths->at[i];

        if (!model_look(w->backup, path, &entry) || entry.is_directory ||
            model_look(w->primary, path, &entry))
            continue;
        check(is_changing(w, path) || queue_will_change(w->queues, 0, order->attempt, path));
        queue_overtaken(w->queues, 0, order->attempt, path);
    }
    model_paths_free(paths);
}

/* A sync by state never removes a file that is equal on the backup and the primary. */
static enum outcome
carry_out_and_keep(struct world *w, const struct order_copy *copy, enum cause *cause)
{
    struct model_paths *same = model_note_same(w->primary, w->backup);
    enum outcome outcome = carry_out(w, copy, cause);

    if (copy->order.kind >= SYNC_TREE)
        model_check_kept(w->primary, w->backup, same);
    report_extras(w, copy);
    model_paths_free(same);
    return outcome;
}

/* Pick any order before the first barrier, or the barrier if the barrier is first. */
static size_t
pick_sent(const struct world *w)
{
    size_t free_to_go = 0;

    if (w->sent[0].order.is_barrier)
        return 0;
    while (free_to_go < w->sent_count && !w->sent[free_to_go].order.is_barrier)
        free_to_go++;
    return model_draw((unsigned) free_to_go);
}

static void
check_acknowledged(struct world *w)
{
    queues_primary_is_at(w->queues, w->promised_count, w->answered);
    if (!w->wait || w->wait->links)
        return;
    wait_free(w->wait);
    w->wait = NULL;
    if (w->waited->gone)
        model_gone_check(w->waited->gone, w->backup);
    else if (w->waited->update.seq == w->next_seq - 1) /* later changes may alter the path */
        model_check_all_there(w->primary, w->backup, w->waited->to);
}

/* Act like the journal when a comparison finds a different file. */
static bool
owes_copy(struct world *w, const struct order_copy *copy)
{
    struct promised *differing = &w->differing[w->differing_count];
    const char *path;
    uint64_t size;

    if (!queue_differs(w->queues, 0, copy->order.attempt, &path, &size))
        return false;
    if (!path)
        return true;
    check(w->differing_count < FOUND_MAX);
    differing->path = memory_copy(path, strlen(path));
    differing->update = (struct update){ .seq = w->promised_count > 0 ? w->next_seq - 1 : 0,
        .kind = PUT,
        .path = differing->path,
        .size = size };
    w->differing_count++;
    return true;
}

static void
end_order(struct world *w)
{
    enum outcome outcome = DONE;
    enum cause cause = CAUSE_NONE;
    struct order_copy *copy;
    uint64_t seq;
    size_t i;

    if (w->sent_count == 0)
        return;
    i = pick_sent(w);
    copy = &w->sent[i];
    if (model_draw(100) >= w->failing)
        outcome = carry_out_and_keep(w, copy, &cause);
    else
        outcome = model_draw(100) < w->refusing ? REFUSED : RETRY,
        cause = model_draw(2) ? CAUSE_IO : CAUSE_NO_SPACE;
    if (outcome == DONE && model_draw(100) < w->failing)
        outcome = RETRY, cause = CAUSE_IO; /* applied, but reported as failed */
    if (outcome == RETRY && cause == CAUSE_CONFLICT && owes_copy(w, copy)) {
        drop_sent(w, i);
        return;
    }
    seq = queue_ended(w->queues, 0, copy->order.attempt, outcome, cause,
        view_of("as the test wants"));
    for (size_t p = 0; seq > 0 && p < w->promised_count; p++)
        if (w->promised[p].update.seq == seq)
            w->promised[p].was_noted = true;
    drop_sent(w, i);
    check_acknowledged(w);
}

/* ---- the end --------------------------------------------------------------------- */

/* Every queue entry is pending until it ends with exactly one result. */
static void
check_adds_up(struct world *w)
{
    struct queue_state is;

    queue_state(w->queues, 0, &is);
    check(is.promised == is.applied + is.superseded + is.pending);
    check(is.dead + is.quarantined <= is.pending);
}

static void
check_converges(struct world *w)
{
    struct queue_state is;
    unsigned steps = 0;

    w->failing = 0;
    model_closed[0] = '\0';
    while (w->answered < w->promised_count)
        answer(w);
    do {
        take_order(w);
        model_walk(w->queues, w->primary);
        end_order(w);
        still_clock_pass_ms(100);
        queue_state(w->queues, 0, &is);
        check_adds_up(w);
        check(++steps < IDLE_STEPS);
    } while (is.pending > 0);
    check(strcmp(is.state, "idle") == 0);
    model_check_equal(w->primary, w->backup);
}

static void
take_step(struct world *w, unsigned step)
{
    if (model_draw(3) == 0)
        change_something(w);
    if (w->answered < w->promised_count && model_draw(2))
        answer(w);
    if (model_draw(2))
        take_order(w);
    if (model_draw(3) == 0)
        model_walk(w->queues, w->primary);
    if (model_draw(2))
        end_order(w);
    if (model_draw(30) == 0) {
        checkpoint(w);
        if (model_draw(4) == 0)
            restart(w);
    }
    if (model_draw(150) == 0)
        restart(w);
    if (w->failing && model_draw(50) == 0)
        model_close_something(w->primary);
    if (model_draw(100) == 0)
        queue_retry(w->queues, 0, model_draw(2) ? "" : "/a");
    check_adds_up(w);
    if (step % 4 == 0 && w->answered == w->promised_count)
        model_check_fresh(w->queues, w->primary, w->backup);
    still_clock_pass_ms(model_draw(20));
}

static void
run_seed(uint64_t seed)
{
    struct world *w = memory_new(sizeof *w);
    char *remove;

    model_seed(seed);
    printf("seed %" PRIu64 "\r", seed);
    fflush(stdout);
    w->conf = (struct conf){ .backups = &w->conf_backup, .backup_count = 1 };
    if (model_draw(3))
        model_exclude_some(&w->conf_backup.excludes);
    model_excludes = w->conf_backup.excludes;
    w->primary = model_open("primary");
    w->backup = model_open("backup");
    w->next_seq = 1;
    w->failing = model_draw(3) ? model_draw(40) : 0;
    w->refusing = model_draw(3) ? model_draw(30) : 80;
    snprintf(w->directory, sizeof w->directory, "/tmp/knarr-queues-XXXXXX");
    check(mkdtemp(w->directory));
    open_queues(w);
    for (unsigned step = 0; step < STEPS; step++)
        take_step(w, step);
    check_converges(w);
    close_queues(w);
    forget_differing(w);
    model_close(&w->primary);
    model_close(&w->backup);
    for (size_t i = 0; i < w->promised_count; i++) {
        free(w->promised[i].path);
        free(w->promised[i].to);
        model_gone_free(&w->promised[i].gone);
        body_clear(&w->promised[i].body);
    }
    policies_free(&w->conf_backup.excludes);
    remove = memory_print("rm -rf %s", w->directory);
    check(system(remove) == 0);
    free(remove);
    free(w);
}

int
main(int argc, char **argv)
{
    uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 10) : 1;
    uint64_t seeds = argc > 2 ? strtoull(argv[2], NULL, 10) : argc > 1 ? 1 : SEEDS;

    still_clock_begin();
    for (uint64_t seed = first; seed < first + seeds; seed++)
        run_seed(seed);
    if (argc == 1) {
        run_seed(1215);  /* a parked path was not counted, and the backup was "in sync" */
        run_seed(455);   /* a new change hid the removal of a parent, and a removed file was held */
        run_seed(3510);  /* the same for a removed file that a prune could not check */
        run_seed(10236); /* old names filled the memory, and waited for parked new names */
    }
    printf("ok %" PRIu64 " seeds: a backup becomes equal to the primary\n", seeds);
    return 0;
}
