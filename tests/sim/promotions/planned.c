#include "tests/sim/promotions/planned.h"

#include "actors/backup/core/core.h"
#include "actors/server/promotion.h"
#include "actors/server/serve.h"
#include "backends/encrypted/encrypted.h"
#include "base/memory.h"
#include "tests/sim/checks/inspect.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/promotions/roles.h"
#include "tests/sim/runtime/arena.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/runtime/host.h"
#include "tests/sim/runtime/mail.h"
#include "tests/sim/world.h"
#include "transport/verify.h"

#include <sys/queue.h>

#define NEVER UINT64_MAX
#define SECOND_NS UINT64_C(1000000000)

enum {
    TRIES = 4,
    PATIENCE_S = 60,    /* without progress, until the server stops */
    SWAP_CHANGES = 60,  /* of disks, from the record to its removal; roughly */
    FIRST_ID = 1 << 20, /* above those of operator.c */
};

enum stage {
    NONE,
    CHECKING,
    SCANNING,
    REPAIRING,
    ENDING,
    APPLYING,
    ASKING,
    AWAITING,
    EDITING,
    SAVED
};

static struct {
    enum stage stage;
    uint64_t chance;
    unsigned backup, tries;
    bool renames, is_at_rest, is_waiting, has_work_begun;
    uint64_t id;                      /* of the last request */
    uint64_t began_ns, due_ns;        /* of this try; and of its next step */
    uint64_t advanced_ns;             /* when this stage began, or its scan got further */
    char scanned[PATH_BYTES_MAX + 1]; /* the path in the last report of a scan */
    char refusal[REPORT_TEXT_BYTES];
} * self;

static bool must_refuse; /* the server of this run */

void
planned_new(void)
{
    self = arena_new(sizeof *self);
    self->id = FIRST_ID;
}

bool
planned_is_under_way(void)
{
    return self->stage != NONE || must_refuse;
}

bool
planned_is_preparing(void)
{
    return self->stage != NONE && self->stage < ASKING;
}

bool
planned_is_switching(void)
{
    return self->stage >= ASKING;
}

static bool
may_have_failed(unsigned place)
{
    const struct settings *s = &world->settings;

    return sim_device(s->devices[place])->bad_until_ns > self->began_ns ||
        (settings_is_in_bucket(s, place) && s->request_faults && !world->is_calm);
}

bool
planned_may_fail(void)
{
    return self->stage == SAVED && (may_have_failed(0) || may_have_failed(self->backup));
}

/* ---- tries ---------------------------------------------------------------------------------- */

static void
enter(enum stage stage)
{
    self->stage = stage;
    self->advanced_ns = sim_now_ns();
    self->has_work_begun = self->is_waiting = false;
}

static void
enter_next(void)
{
    enter(self->stage == ENDING ? ASKING : self->stage + 1); /* APPLYING needs a refusal */
}

static unsigned
pick_backup(void)
{
    unsigned suited = 0;

    for (unsigned b = 1; b <= SCRIPT_BACKUPS_MAX; b++)
        suited |= (unsigned) (roles_is_suited(b) && !(world->settings.excludes >> b & 1)) << b;
    return roles_pick(suited, self->chance / 2);
}

/* At rest, the operator has just verified all places. */
static void
try_again(uint64_t after_ns)
{
    self->backup = pick_backup();
    self->began_ns = self->due_ns = sim_now_ns() + after_ns;
    enter(self->backup == 0 ? NONE : self->is_at_rest ? ASKING : CHECKING);
    if (++self->tries <= TRIES)
        return;
    enter(NONE);
    if (self->is_at_rest)
        world_fail("not promoted", "b%u is idle, but: %s", self->backup, self->refusal);
}

void
planned_begin(uint64_t chance)
{
    if (self->stage != NONE)
        return;
    self->chance = chance;
    self->renames = chance % 2;
    self->tries = 0;
    try_again(0);
}

bool
planned_begin_at_rest(void)
{
    if (!world->settings.promotes_at_rest || self->is_at_rest)
        return false;
    self->is_at_rest = true;
    planned_begin(random_next(&world->random));
    return self->stage != NONE;
}

static void
note_refusal(struct view reason)
{
    sim_trace("b%u is not promoted: %.*s", self->backup, VIEW(reason));
    snprintf(self->refusal, sizeof self->refusal, "%.*s", VIEW(reason));
    try_again((self->is_at_rest ? 5 : 1) * SECOND_NS);
    if (self->is_at_rest && self->stage == ASKING && strstr(self->refusal, "knarr config apply"))
        enter(APPLYING); /* a recovery has found redirected content on a former primary */
}

/* ---- while the server serves ---------------------------------------------------------------- */

static struct backup_name
old_name(void)
{
    struct settings next = world->settings;

    next.renamed ^= (unsigned) self->renames << self->backup;
    return settings_name(&next, self->backup);
}

static void
send_request(void)
{
    static const enum verify_work works
        [] = { [SCANNING] = VERIFY_CONTENT, [REPAIRING] = VERIFY_REPAIR, [ENDING] = VERIFY_END };
    const struct backup_name name = settings_name(&world->settings, self->backup), old = old_name();
    struct message m = { PROMOTE,
        .promote = { ++self->id, view_of(name.text),
            view_of(self->stage == ASKING ? old.text : "") } };

    if (self->stage == APPLYING)
        m = (struct message){ CONFIG_APPLY, .config_apply = { self->id, !self->has_work_begun } };
    else if (self->stage != CHECKING && self->stage != ASKING)
        m = (struct message){ VERIFY,
            .verify = { self->id, self->began_ns,
                self->has_work_begun ? VERIFY_REPORT : works[self->stage],
                .only = view_of(name.text) } };
    self->is_waiting = sim_send(view_of("op"), &m, NULL);
}

static void
on_verified(struct view places)
{
    bool is_busy = false;
    struct message m;

    self->has_work_begun = true;
    while (self->stage != ENDING && message_next(&places, &m))
        is_busy |= m.tag == VERIFIED && m.verified.is_busy;
    if (!is_busy)
        enter_next();
}

void
planned_receive(struct envelope *envelope)
{
    const struct message *m = envelope_message(envelope);

    if (!self->is_waiting || (m->tag != ANSWER && m->tag != PAGE) || m->ping.id != self->id)
        return;
    self->is_waiting = false;
    if (m->tag == PAGE)
        on_verified(body_view(envelope_body(envelope)));
    else if (m->answer.outcome != DONE)
        note_refusal(m->answer.reason);
    else if (!m->answer.is_busy)
        enter_next();
    else if (self->stage == APPLYING)
        self->has_work_begun = true;
    else if (self->stage == ASKING || sim_now_ns() > self->began_ns + 10 * SECOND_NS)
        note_refusal(view_of("it is still being filled"));
}

/* ---- while the server has stopped ----------------------------------------------------------- */

static void
save_settings(void)
{
    struct conf *next =
        roles_draft(settings_name(&world->settings, self->backup).text, old_name().text);
    struct report report;
    const enum outcome outcome = promotion_sync_record(next, &report);

    conf_free(&next);
    if (outcome != DONE) { /* the command fails, so the server gives up */
        self->due_ns = NEVER;
        return;
    }
    roles_save_draft();
    enter(SAVED);
}

/* The server waits five seconds for ov.conf. A command that was killed never saves it. */
static void
look_for_record(void)
{
    const uint64_t delay_ns = self->is_at_rest
        ? 0
        : PICK(&world->random, 0, 0, 0, 0, 0, 0, 5 * SECOND_NS - SECOND_NS / 5, 6 * SECOND_NS,
              NEVER);
    struct bytes record = { 0 };

    if (sim_disk_read(SIM_STATE "/" RECOVERING, &record)) {
        self->due_ns = delay_ns == NEVER ? NEVER : sim_now_ns() + delay_ns;
        enter(EDITING);
    }
    bytes_free(&record);
}

void
planned_poll(void)
{
    if (must_refuse)
        world_fail("half promoted", "a server has started in the middle of a promotion");
    else if (self->stage <= ASKING && sim_now_ns() > self->advanced_ns + PATIENCE_S * SECOND_NS)
        world_fail("no answer", "a promotion has got nowhere in %d s", PATIENCE_S);
    else if (self->stage == AWAITING)
        look_for_record();
    else if (self->stage == EDITING && sim_now_ns() >= self->due_ns)
        save_settings();
    else if (self->stage == EDITING)
        sim_clock()->ahead_ns += SECOND_NS / 5; /* or the server reads ov.conf a thousand times */
    else if (self->stage <= ASKING && !self->is_waiting && sim_now_ns() >= self->due_ns)
        send_request();
}

/* The linker leads these steps of the server here (cmake/sim.cmake). */
struct server;
void __real_promotion_begin(struct server *, struct envelope **);
void __wrap_promotion_begin(struct server *, struct envelope **);
enum outcome __real_promotion_end(struct server *, struct report *);
enum outcome __wrap_promotion_end(struct server *, struct report *);

/* A real router waits for the answer to PROMOTE before it stops. A simulated one never waits. */
void
__wrap_promotion_begin(struct server *server, struct envelope **take_promotable)
{
    __real_promotion_begin(server, take_promotable);
    sim_mail_arrive("supervisor");
}

/* The swap is so short that a crash has to aim at it. */
enum outcome
__wrap_promotion_end(struct server *server, struct report *report)
{
    roles_plan_crash(400, SWAP_CHANGES);
    return __real_promotion_end(server, report);
}

struct journal;
void __real_scans_take_report(struct journal *, const struct message_scanned *, struct view seen);
void __wrap_scans_take_report(struct journal *, const struct message_scanned *, struct view seen);

/* The operator's count of files would stand still while a scan reads the segments of a manifest. */
void
__wrap_scans_take_report(struct journal *journal, const struct message_scanned *m, struct view seen)
{
    if (self->stage == SCANNING && !view_is(m->after, self->scanned)) {
        snprintf(self->scanned, sizeof self->scanned, "%.*s", VIEW(m->after));
        self->advanced_ns = sim_now_ns();
    }
    __real_scans_take_report(journal, m, seen);
}

/* ---- while no server runs ------------------------------------------------------------------- */

/* A service manager may try to start the server before the operator has repeated the command. */
static void
may_try_server(struct conf **conf)
{
    struct report report = { CAUSE_NONE, "" };

    must_refuse = random_chance(&world->random, 300);
    if (!must_refuse)
        return;
    serve(conf, (struct serve_options){ .named = SIM_CONF }, &report);
    sim_trace("the server does not start: %s", report.text);
    run_end(END_SELF);
}

/* A power cut may also bring back a record that was already removed. */
static noreturn void
finish(struct conf *conf, const struct promotion *record)
{
    struct report report;
    enum outcome outcome;

    if (!promotion_is_configured(record, conf)) {
        self->backup = settings_backup_of(view_of(record->backup));
        self->renames = strcmp(record->backup, record->old_name) != 0;
        save_settings();
        conf_free(&conf);
        conf = run_read_conf(SIM_CONF);
    }
    roles_plan_crash(300, SWAP_CHANGES);
    outcome = record->old_name[0] ? promotion_finish(conf, false, &report)
                                  : promotion_close_record(conf, &report);
    conf_free(&conf);
    sim_trace("the repeated command ends: %s", outcome == DONE ? "done" : report.text);
    if (outcome != DONE && !planned_may_fail())
        world_fail("half promoted", "%s", report.text);
    run_end(outcome == DONE ? END_STOP : END_SELF);
}

static void
conclude(void)
{
    roles_swap(self->backup, self->renames);
    world->unlisted |= 1U << self->backup;
    world->promotions.planned++;
    enter(NONE);
}

void
planned_before_start(void)
{
    struct promotion record;
    struct conf *conf;
    bool is_recorded;

    if (!world->settings.has_promotions)
        return;
    if (self->stage == EDITING && self->due_ns != NEVER)
        save_settings();
    conf = run_read_conf(SIM_CONF);
    is_recorded = promotion_is_recorded(conf, &record);
    if (is_recorded || (self->stage == SAVED && !roles_is_marked(self->backup)))
        may_try_server(&conf);
    if (is_recorded)
        finish(conf, &record);
    conf_free(&conf);
    if (self->stage == SAVED && roles_is_marked(self->backup))
        conclude();
    if (self->stage == SAVED)
        world_write_conf(); /* the command was too late, and undoes its change */
    if (self->stage != NONE)
        note_refusal(view_of("the server has given up, or has ended"));
}

/* ---- no content moves ----------------------------------------------------------------------- */

/*
 * A primary stores no metadata lines, but an encrypted copy that has ordinary lines gets them, too,
 * because a backup cannot split the text. So a former primary must add them to such a file. That
 * sends no content, but a bucket copies the object onto itself, and a disk copies a file that has
 * another hard link.
 */
struct relabeling {
    const char *path;
    LIST_ENTRY(relabeling) link;
};

static LIST_HEAD(, relabeling) relabelings; /* under way in this run */

static bool
sets_encrypted_metadata(const struct change *change)
{
    struct attributes plain;
    struct keys *keys;

    if (change->kind != CHMOD || !change->sets_attributes ||
        !attributes_are_encrypted(change->attributes))
        return false;
    keys = inspect_keys();
    attributes_fill(&plain, change->attributes);
    attributes_decrypt(keys, change->path, &plain);
    keys_free(&keys);
    return attributes_have_metadata(attributes_view(&plain));
}

enum outcome __real_job_change(struct job *, struct change, struct report *);
enum outcome __wrap_job_change(struct job *, struct change, struct report *);

enum outcome
__wrap_job_change(struct job *job, struct change change, struct report *report)
{
    struct relabeling relabeling = { .path = change.path };
    enum outcome outcome;

    if (!self->is_at_rest || !row_precedes_demotion(&job->facts) ||
        !sets_encrypted_metadata(&change))
        return __real_job_change(job, change, report);
    LIST_INSERT_HEAD(&relabelings, &relabeling, link);
    outcome = __real_job_change(job, change, report);
    LIST_REMOVE(&relabeling, link);
    return outcome;
}

static bool
is_relabeling(const char *path_or_url)
{
    const char *path = strstr(path_or_url, SIM_PREFIX "/");

    for (struct relabeling *r = LIST_FIRST(&relabelings); r; r = LIST_NEXT(r, link))
        if (view_is((struct view){ path, strcspn(path, "?") }, r->path))
            return true;
    return false;
}

void
planned_check_change(const char *call, const char *path)
{
    const bool is_content = strcmp(call, "write") == 0 || strcmp(call, "rename") == 0 ||
        strcmp(call, "link") == 0 || strcmp(call, "PUT") == 0;
    const bool is_clients_file =
        strstr(path, SIM_PREFIX "/") && !strstr(path, "/.") && strrchr(path, '/')[1] != '\0';
    /* The promotion's checkpoint may find that an earlier sync has failed. The next start replays. */
    const bool is_between_tries = self->stage == ASKING && sim_now_ns() < self->began_ns;

    /* After a loss, a manifest may have unfinished rows, and a disk rewrites their files to be safe. */
    if (self->is_at_rest && !is_between_tries && is_content && is_clients_file &&
        world->promotions.after_loss == 0 && !is_relabeling(path))
        world_fail("content moved", "no file has changed since the promotion, but: %s %s", call,
            path);
}
