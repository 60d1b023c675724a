#include "actors/recovery/recovery_internal.h"

#include "actors/encryption/key_store.h"
#include "actors/recovery/decide.h"
#include "base/cleanup.h"
#include "base/health/remedy.h"
#include "base/names/database.h"
#include "base/names/uri.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    JOBS_MAX = BACKUPS_MAX,
    FILES_AT_ONCE = 32,
    TURN_PATHS = 256, /* after so many, we let the actor read its mailbox */
    SAMPLE_FILES = 1000,
    SAMPLE_BYTES = 1 << 30,
    RECHECK_MS = 2000,    /* for a backup to write its last changes to the manifest */
    ANSWER_MS = 200,      /* between two summaries */
    ABANDONED_MS = 10000, /* a drill ends if nobody asks for its summary this long */
};

struct recovery {
    struct host *host;
    struct recovery_args args;
    struct conf *conf;        /* we hold a reference */
    struct recovery_run *run; /* or NULL */
    uint64_t request;         /* that waits for the next summary; or 0 */
    char next[24];            /* `after` of the client's next request */
    uint64_t due_ms;          /* to answer the request; without a request, to end the run */
};

bool
run_check(struct recovery_run *self, enum outcome outcome, const struct report *report)
{
    if (self->outcome == DONE && outcome != DONE) {
        self->outcome = outcome;
        self->report = *report;
    }
    return self->outcome == DONE;
}

/* ---- jobs ---------------------------------------------------------------------------------- */

static void
on_job_ended(void *owner, void *arg, enum outcome outcome, const struct report *report)
{
    struct recovery_run *self = owner;

    (void) arg;
    run_check(self, outcome, report);
    assert(self->job_count > 0);
    self->job_count--;
    pool_wake(&self->waiter);
}

static void
start_job(struct recovery_run *self, fiber_job *job, void *arg)
{
    self->job_count++;
    fiber_start(&self->jobs, job, on_job_ended, arg);
}

/* Wait until at most `most` jobs are left. Returns true if the run goes on. */
static bool
await_jobs(struct recovery_run *self, size_t most)
{
    while (self->job_count > most && pool_wait(&self->waiter, NO_DEADLINE))
        ;
    return self->outcome == DONE;
}

static bool
for_each_backup(struct recovery_run *self, fiber_job *job)
{
    for (unsigned i = SOURCE_BACKUPS; i < self->source_count && self->outcome == DONE; i++)
        if (self->sources[i].answers)
            start_job(self, job, &self->sources[i]);
    return await_jobs(self, 0);
}

static bool
is_log(const char *path)
{
    AUTO_FREE char *database = database_of_log(path);

    return database != nullptr;
}

/*
 * Make the choice for each path of a list, several at a time. We finish a parent before its
 * children begin, because it may turn out to be a file that displaces them. Likewise, the log of a
 * database waits for the choice of that database.
 */
static bool
for_each_path(struct recovery_run *self, enum path_list list)
{
    char path[PATH_BYTES_MAX + 1] = "";
    struct report ignored;

    for (size_t n = 1;
         await_jobs(self, FILES_AT_ONCE - 1) && inventory_next_path(self->inventory, list, path);
         n++) {
        if (n % TURN_PATHS == 0)
            fiber_pause(self->waiter.fiber);
        if (!run_covers(self, path))
            continue;
        if (is_log(path) && !await_jobs(self, 0))
            break;
        if (inventory_wants_below(self->inventory, path, 0))
            choice_make(self->waiter.fiber, self, view_dup(view_of(path)), &ignored);
        else
            start_job(self, choice_make, view_dup(view_of(path)));
    }
    return await_jobs(self, 0);
}

/* ---- the steps ----------------------------------------------------------------------------- */

static bool
make_inventory(struct recovery_run *self, struct report *report)
{
    return for_each_backup(self, source_load) &&
        run_check(self, sources_load_catalog(self, report), report) &&
        run_check(self, history_choose(self, report), report);
}

static uint64_t
sample_stride(struct amount all)
{
    const uint64_t by_files = all.files / SAMPLE_FILES, by_bytes = all.bytes / SAMPLE_BYTES;
    const uint64_t stride = 1 + (by_files > by_bytes ? by_files : by_bytes);

    return stride > all.files && all.files > 0 ? all.files : stride;
}

/* Read the sample of a drill in one go, so that its time predicts the time for all files. */
static bool
read_sample(struct recovery_run *self)
{
    self->stride = STRIDE_ALL_FILES;
    self->summary.planned_ms = clock_ms();
    return for_each_path(self, PATHS_LATER);
}

/*
 * Warn if the key file no longer holds the server's key. The running server has it in memory and
 * notices nothing, but a recovery would need the file.
 */
static void
check_key_file(struct recovery_run *self)
{
    struct report report;

    if (self->is_beside_server && key_store_check_file(self->conf, &report) != DONE)
        summary_note(self, NOTE_KEY, NULL, report.text);
}

/*
 * Try the failed paths of a drill again, with fresh manifests. A fault counts only if the same row
 * fails twice, because the backups keep changing beside a running server:
 *
 *     1. We read a manifest, which lists version 1 of a file.
 *     2. A client overwrites the file, and the backup replaces its copy.
 *     3. We read that copy, find another hash, and would report damage.
 *
 * Test: a_drill_reports_no_damage_for_a_file_that_a_client_overwrites_meanwhile, in
 * recover_rules_story.py.
 */
static void
recheck(struct recovery_run *self, struct report *report)
{
    char path[PATH_BYTES_MAX + 1] = "";

    if (!inventory_next_path(self->inventory, PATHS_SUSPECT, path) ||
        !pool_wait(&self->waiter, clock_ms() + RECHECK_MS))
        return;
    assert(self->is_beside_server && self->job_count == 0); /* no job uses the old rows */
    self->is_recheck = true;
    inventory_forget_rows(self->inventory);
    if (make_inventory(self, report))
        for_each_path(self, PATHS_SUSPECT);
}

static bool
has_nothing_to_recover(const struct recovery_run *self)
{
    const bool has_forgeries = self->summary.counts[NOTE_FORGED] > 0;

    if (self->base || self->adopts || self->summary.planned.files > 0)
        return false;
    return has_forgeries || !recovery_has_unknown_writes(self->destination);
}

static enum outcome
refuse_empty(const struct recovery_run *self, struct report *report)
{
    const char *unseen = json_string_value(json_array_get(self->summary.names[NOTE_BACKUP], 0));

    if (self->summary.counts[NOTE_FORGED] > 0)
        return report_set(report, REFUSED, CAUSE_DAMAGED,
            "nothing can be recovered: no file is signed with your root key%s%.250s. The files are "
            "forged, belong to another key, or are older than the encryption. If you trust the "
            "backups: " CMD "knarr recover --unverified" CMD_END,
            unseen ? ", and " : "", unseen ? unseen : "");
    return report_set(report, REFUSED, CAUSE_NOT_FOUND,
        "nothing can be recovered: the backups that were seen have no file and no recovery point");
}

static enum outcome
check_scope(const struct recovery_run *self, struct report *report)
{
    const char *path = run_scope(self);
    char uri[URI_BYTES_MAX + 1];

    if (!path[1] || inventory_wants(self->inventory, path) ||
        inventory_wants_below(self->inventory, path, 0))
        return DONE;
    return report_set(report, REFUSED, CAUSE_NOT_FOUND, "the backup lists nothing at %.300s%s",
        path_to_uri_or_path(path, uri),
        run_time(self) ? " at that time" : ". If it was removed, add --at TIME");
}

static void
take_steps(struct recovery_run *self, struct fiber *fiber, struct report *report)
{
    uint64_t needed_bytes;

    if (!make_inventory(self, report) || !for_each_backup(self, source_find_unlisted))
        return;
    if (run_is_in_place(self))
        run_check(self, in_place_check(self, report), report);
    else if (self->destination)
        unseen_warn(self);
    else
        lacking_note(self);
    if (run_time(self) && !run_check(self, earlier_load(self, fiber, report), report))
        return;
    self->summary.planned = inventory_measure(self->inventory, &needed_bytes);
    self->summary.planned_ms = clock_ms();
    self->summary.done.files = 0;
    if (self->stride == STRIDE_UNSET && !self->destination) {
        self->stride = sample_stride(self->summary.planned);
        self->summary.planned.bytes /= self->stride;
    }
    if (self->summary.counts[NOTE_FORGED] == 0)
        run_check(self, check_scope(self, report), report);
    if (has_nothing_to_recover(self))
        run_check(self, refuse_empty(self, report), report);
    if (self->destination && self->destination->is_preview) {
        if (for_each_path(self, PATHS_ALL))
            alarms_conclude(self);
        return;
    }
    if (run_is_in_place(self) && self->outcome == DONE)
        run_check(self, in_place_list(self, fiber, needed_bytes, report), report);
    if (self->destination && self->outcome == DONE)
        run_check(self, destination_begin(self, needed_bytes, report), report);
    if (!for_each_path(self, PATHS_ALL) || (run_is_sampling(self) && !read_sample(self)))
        return;
    self->summary.fetched_ms = clock_ms();
    if (self->destination && for_each_backup(self, earlier_renew_guard))
        run_check(self, destination_finish(self, fiber, report), report);
    if (self->destination)
        return;
    recheck(self, report);
    if (for_each_backup(self, kits_read))
        kits_check_keys(self);
}

/* Usually all backups have the same kit, and we need not read their manifests. */
static void
search_kit(struct recovery_run *self, struct report *report)
{
    if (for_each_backup(self, kit_search_read) &&
        (!kit_search_needs_rows(self) || make_inventory(self, report)))
        kit_search_conclude(self);
}

static enum outcome
run_job(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct recovery_run *self = owner;

    (void) arg;
    self->waiter = (struct waiter){ .pool = host_pool(self->host), .fiber = fiber };
    check_key_file(self);
    if (self->kit_search)
        search_kit(self, report);
    else
        take_steps(self, fiber, report);
    self->is_over = true;
    return DONE;
}

static struct recovery_run *
run_new(const struct recovery *recovery, const struct message_drill *m, struct view disk_keys)
{
    struct recovery_run *self = memory_new(sizeof *self);
    struct report report;

    self->host = recovery->host;
    self->conf = recovery->conf;
    self->destination = recovery->args.destination;
    self->is_beside_server = recovery->args.is_beside_server;
    self->worker_failure = recovery->args.worker_failure;
    self->stopped_catalog = recovery->args.stopped_catalog;
    self->kit_search = recovery->args.kit_search;
    self->key_copy = m->key;
    bytes_add(&self->disk_keys, disk_keys);
    self->stride = m->all ? STRIDE_ALL_FILES : STRIDE_UNSET;
    self->turn = clock_ns() / 1000;
    self->steps = (struct fibers){ .owner = self, .limit = 1 };
    self->jobs = (struct fibers){ .owner = self, .limit = JOBS_MAX };
    self->summary = (struct summary){ .began_ms = clock_ms(), .log = -1 };
    self->inventory = inventory_new(self);
    run_check(self, sources_open(self, m->backup, &report), &report);
    fiber_start(&self->steps, run_job, NULL, NULL);
    return self;
}

static void
run_free(struct recovery_run **run)
{
    struct recovery_run *self = *run;

    if (!self)
        return;
    self->outcome = RETRY; /* so that the cancelled jobs start nothing new */
    fibers_cancel(&self->jobs);
    fibers_cancel(&self->steps);
    sources_close(self);
    inventory_free(&self->inventory);
    summary_fini(&self->summary);
    bytes_free(&self->disk_keys);
    bytes_free(&self->stages);
    free(self);
    *run = NULL;
}

/* ---- the actor ----------------------------------------------------------------------------- */

static void
send_answer(struct recovery *self, struct message_page_response m, struct body *take)
{
    host_post(self->host, self->args.is_beside_server ? "router" : "supervisor",
        &(struct message){ .tag = PAGE_RESPONSE, .page_response = m }, take);
}

static void
send_busy(struct recovery *self, uint64_t request, const char *reason)
{
    send_answer(self,
        (struct message_page_response){ .request = request,
            .outcome = REFUSED,
            .cause = CAUSE_BUSY,
            .reason = view_of(reason) },
        NULL);
}

static void
send_summary(struct recovery *self)
{
    const struct recovery_run *run = self->run;
    char *json = summary_print(run);
    struct bytes packed = { NULL, 0, 0 };
    struct body body;

    message_append(&(struct message){ .tag = DRILLED, .drilled = { view_of(json) } }, &packed);
    body_take(&body, &packed);
    free(json);
    snprintf(self->next, sizeof self->next, "%" PRIu64, clock_ns());
    send_answer(self,
        (struct message_page_response){ .request = self->request,
            .count = 1,
            .more = !run->is_over,
            .next = view_of(self->next),
            .outcome = run->outcome,
            .cause = run->report.cause,
            .reason = view_of(run->report.text) },
        &body);
    self->request = 0;
    self->due_ms = self->args.is_beside_server ? clock_ms() + ABANDONED_MS : NO_DEADLINE;
    if (run->is_over || run->outcome != DONE)
        run_free(&self->run);
}

static void
on_drill(void *arg, struct envelope *envelope)
{
    const struct message_drill *m = &envelope_message(envelope)->drill;
    struct recovery *self = arg;

    if (self->run && (self->request || !view_is(m->after, self->next))) {
        send_busy(self, m->id, "another drill is running. An interrupted drill ends within 10 s");
    } else if (!self->run && m->after.length > 0) {
        send_busy(self, m->id, "a reload, a restart or a long pause has ended the drill");
    } else {
        self->request = m->id;
        self->due_ms = clock_ms() + ANSWER_MS;
        self->run = self->run ? self->run : run_new(self, m, body_view(envelope_body(envelope)));
    }
}

static void
on_accessed(void *arg, struct envelope *envelope)
{
    struct recovery_run *run = ((struct recovery *) arg)->run;

    for (unsigned i = SOURCE_BACKUPS; run && i < run->source_count; i++)
        if (run->sources[i].route.backup == envelope_message(envelope)->accessed.backup)
            proxy_receive(run->sources[i].route.handle, envelope);
}

static void
on_reconfigure(void *arg, struct envelope *envelope)
{
    struct recovery *self = arg;

    (void) envelope;
    if (self->request)
        send_busy(self, self->request, "a reload has ended the drill");
    self->request = 0;
    run_free(&self->run);
    conf_follow(&self->conf);
}

static void
recovery_after_batch(void *arg)
{
    struct recovery *self = arg;
    struct recovery_run *run = self->run;
    const uint64_t began_ms = clock_ms();

    if (!run)
        return;
    fibers_resume(&run->jobs);
    fibers_resume(&run->steps);
    if (run->jobs.paused || run->steps.paused)
        host_wake_at(self->host, 0);
    if (self->request && (run->is_over || clock_ms() >= self->due_ms))
        send_summary(self);
    else if (!self->request && began_ms >= self->due_ms)
        run_free(&self->run);
    host_wake_at(self->host, self->run ? self->due_ms : NO_DEADLINE);
}

static enum outcome
recovery_open(void *arg, struct host *host, const void *args, struct report *report)
{
    struct recovery *self = arg;

    (void) report;
    self->host = host;
    self->args = *(const struct recovery_args *) args;
    assert(
        !self->args.destination || !self->args.is_beside_server); /* the primary has one writer */
    self->conf = conf_hold(self->args.conf);
    return DONE;
}

static void
recovery_close(void *arg)
{
    struct recovery *self = arg;

    run_free(&self->run);
    conf_free(&self->conf);
}

static const struct handler handlers[] = {
    { ACCESSED, on_accessed },
    { DRILL, on_drill },
    { RECONFIGURE, on_reconfigure },
};

const struct actor_kind recovery_actor = {
    .name = "recovery",
    .size = sizeof(struct recovery),
    .open = recovery_open,
    .close = recovery_close,
    .after_batch = recovery_after_batch,
    HANDLERS(handlers),
};
