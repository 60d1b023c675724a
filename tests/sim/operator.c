#include "tests/sim/operator.h"

#include "tests/sim/checks/readback.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/disk/rot.h"
#include "tests/sim/losses.h"
#include "tests/sim/past/past.h"
#include "tests/sim/promotions/planned.h"
#include "tests/sim/rekey.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/runtime/host.h"
#include "tests/sim/runtime/mail.h"
#include "tests/sim/workers.h"
#include "tests/sim/world.h"
#include "transport/verify.h"

#include <inttypes.h>
#include <signal.h>

enum {
    MS_NS = 1000000,
    PROGRESS_MS = 30000, /* backups must finish or make progress in this time */
    TRIED_MS = 5000,     /* every pending path has been tried after this time */
    OPENED_MS = 1500,
    REST_MS = 8000,  /* for releases, and for backups to free content */
    AGING_MS = 5500, /* an idle backup reads its clock every five seconds */
    LATE_WRITE_MS = 20000,
    READBACK_MS = 600000, /* for clients to read every file */
    STATUS_ID = 1,
    CONFIG_APPLY_ID = 2,
    FINDINGS_ID = 3,
    REMEDY_ID = 4,  /* of a PRUNE, an ACCEPT or a RESCUED */
    SCAN_TRIES = 3, /* a request to a worker may only discover that the connection broke earlier */
};

static enum task {
    AWAITING,
    AGING,
    SCANNING,
    REPAIRING,
    APPLYING_CONFIG,
    CHECKING,
    RESCUING,
    RESTING,
    READING_BACK
} task;                                  /* READING_BACK: the backups are complete */
static uint64_t since_ns;                /* the start of the task */
static uint64_t least_pending, moved_ns; /* the fewest pending paths since then, and when */
static uint64_t opened_ns;               /* every healthy place is open by then */
static bool is_config_applied;
static uint64_t verify_id = REMEDY_ID; /* of the last VERIFY */
static bool is_asking;
static char rescued_place[16];
static unsigned failed_scans;

void
operator_begin(void)
{
    world->is_calm = true;
    world->changes_left = world->again = 0;
    for (unsigned i = 0; i < DEVICES_MAX; i++) {
        if (sim_device(i)->bad_until_ns > sim_now_ns())
            opened_ns = sim_now_ns() + OPENED_MS * (uint64_t) MS_NS;
        sim_device(i)->bad_until_ns = 0;
    }
    losses_plug_in();
    workers_calm();
    sim_mail_hurry();
    sim_trace("all is done, and nothing fails any more");
}

static void
begin_task(enum task next_task)
{
    task = next_task;
    since_ns = sim_now_ns();
    least_pending = UINT64_MAX;
}

static void
send_config_apply(bool begin)
{
    sim_send(view_of("op"),
        &(struct message){ .tag = CONFIG_APPLY,
            .config_apply = { .id = CONFIG_APPLY_ID, .begin = begin } },
        NULL);
}

static void
send_verify(enum verify_work work)
{
    if (!is_asking)
        sim_send(view_of("op"),
            &(struct message){ .tag = VERIFY,
                .verify = { .id = ++verify_id, .run = 1, .work = work } },
            NULL);
    is_asking = true;
}

static void
end_when_idle(void)
{
    world->is_idle = !world->has_other_conf; /* or restart with the new configuration */
    world->has_other_conf = false;
    world_capture_caches();
    sim_signal(SIGTERM);
}

/*
 * An idle backup in a bucket writes no segment, so the next run would lose these days of use. A prune
 * that frees nothing makes it write one.
 */
static void
end_aging(void)
{
    const struct settings *s = &world->settings;

    if (past_may_age_in_run()) {
        past_age_in_run();
        begin_task(AGING);
        return;
    }
    for (unsigned b = 1; b <= s->backups; b++)
        if (settings_has(s, b) && settings_is_in_bucket(s, b))
            sim_send(view_of("op"),
                &(struct message){ PRUNE_VERSIONS,
                    .prune_versions = { ++verify_id, view_of(settings_name(s, b).text),
                        .before_ns = 1 } },
                NULL);
    begin_task(AWAITING);
}

void
operator_poll(void)
{
    const struct message status = { .tag = STATUS, .status = { .id = STATUS_ID, .limit = 1 } };

    if (since_ns == 0)
        begin_task(AWAITING);
    switch (task) {
    case AWAITING: sim_send(view_of("op"), &status, NULL); break;
    case AGING:
        if (sim_now_ns() > since_ns + AGING_MS * (uint64_t) MS_NS)
            end_aging();
        break;
    case SCANNING:
    case REPAIRING:
    case CHECKING: send_verify(VERIFY_REPORT); break;
    case RESCUING:
        sim_send(view_of("op"),
            &(struct message){ FINDINGS,
                .findings = { .id = FINDINGS_ID, .place = view_of(rescued_place) } },
            NULL);
        break;
    case APPLYING_CONFIG: send_config_apply(false); break;
    case RESTING:
        if (sim_now_ns() > since_ns + REST_MS * (uint64_t) MS_NS) {
            begin_task(READING_BACK);
            if (world->settings.has_redirected)
                readback_begin();
            else
                end_when_idle();
        }
        break;
    case READING_BACK:
        if (sim_now_ns() > since_ns + READBACK_MS * (uint64_t) MS_NS) {
            world_fail("I5 unreadable", "some file cannot be read for %d s", READBACK_MS / 1000);
            run_end(END_BROKEN);
        }
        readback_retry();
        break;
    }
}

/*
 * Return true if a memory backup lacks only refused files.  A file that is larger than the whole
 * memory backup never arrives.
 */
static bool
lacks_only_large(const struct message_lag *lag, uint64_t waited_ms)
{
    return world->settings.cache_bytes > 0 && view_is(lag->kind, "memory") &&
        lag->pending == lag->refused && waited_ms > TRIED_MS;
}

/* Return the time since the last progress. */
static uint64_t
stuck_ms(struct view lags)
{
    uint64_t pending = 0;
    struct message m;

    while (message_next(&lags, &m))
        pending += m.tag == LAG ? m.lag.pending : 0;
    if (pending < least_pending)
        moved_ns = sim_now_ns();
    least_pending = pending < least_pending ? pending : least_pending;
    return (sim_now_ns() - moved_ns) / MS_NS;
}

/*
 * Return true if a backup may not have opened its place yet.  A backup retries every second, and
 * only then applies the acknowledged changes from its log.
 */
static bool
may_be_closed(void)
{
    return sim_now_ns() < opened_ns;
}

/*
 * Give up the files that a recovery has missed, if the backup is ahead or counts them as lost. Return
 * true if the backup needs that.
 */
static bool
accept_backup(const struct message_lag *lag)
{
    static uint64_t next_ns; /* one reload at a time */
    const unsigned backup = settings_backup_of(lag->backup);
    const bool is_ahead =
        memmem(lag->reason.at, lag->reason.length, "backup accept", strlen("backup accept"));

    if (!losses_excuse(backup) || (!is_ahead && lag->missing == 0))
        return false;
    if (world->has_other_conf) { /* the server refuses, and asks for a restart */
        world->has_other_conf = false;
        run_end(END_KILL);
    }
    if (sim_now_ns() >= next_ns) {
        /* The server finds disks in the real table of mounts, so it takes all of ours for one. */
        sim_send(view_of("op"),
            &(struct message){ ACCEPT, .accept = { REMEDY_ID, lag->backup, .forced = true } },
            NULL);
        next_ns = sim_now_ns() + TRIED_MS * (uint64_t) MS_NS;
        least_pending = UINT64_MAX; /* the backup has new work */
    }
    return true;
}

/*
 * Check a backup's status.  Return true if the backup is complete, and that state is its recovery
 * point.
 */
static bool
on_lag(const struct message_lag *lag, uint64_t waited_ms)
{
    const bool is_complete = lag->pending == 0 || lacks_only_large(lag, waited_ms);
    const bool has_point = lag->recovery_point_ms == 0 || view_is(lag->kind, "memory");
    const bool is_open = !view_is(lag->state, "down") && !may_be_closed();
    const bool is_idle = !accept_backup(lag) && is_complete && has_point && is_open;

    if (lag->promised != lag->applied + lag->superseded + lag->excluded + lag->pending)
        world_fail("counters",
            "%.*s: promised %" PRIu64 ", but applied %" PRIu64 " + superseded %" PRIu64
            " + excluded %" PRIu64 " + pending %" PRIu64,
            VIEW(lag->backup), lag->promised, lag->applied, lag->superseded, lag->excluded,
            lag->pending);
    if (!is_idle && waited_ms > PROGRESS_MS)
        world_fail("I1 no progress",
            "%.*s still lacks %" PRIu64 " after %d s without a fault; it is %.*s, the oldest is "
            "%.*s: %.*s",
            VIEW(lag->backup), lag->pending, PROGRESS_MS / 1000, VIEW(lag->state),
            VIEW(lag->oldest_uri), VIEW(lag->reason));
    return is_idle;
}

/* Add more rot at rest, which no later write covers. */
static void
add_rot_and_scan(void)
{
    for (unsigned i = 1; i <= world->settings.backups; i++)
        if (world->rotten >> i & 1)
            for (int strikes = 0; strikes < 3; strikes++)
                rot_strike(i, random_next(&world->random));
    begin_task(SCANNING);
    send_verify(VERIFY_CONTENT);
}

/*
 * Return true while more changes may arrive.  Writes of clients that left may still be in transit
 * to an object store, one after the other.  So wait until no new change has arrived for the maximum
 * duration of one write.
 */
static bool
may_get_late_writes(struct view lags)
{
    static uint64_t promised, quiet_ns;
    uint64_t sum = 0;
    struct message m;

    while (message_next(&lags, &m))
        sum += m.tag == LAG ? m.lag.promised : 0;
    if (sum != promised || quiet_ns < since_ns)
        quiet_ns = sim_now_ns();
    promised = sum;
    return settings_is_in_bucket(&world->settings, 0) &&
        sim_now_ns() - quiet_ns < LATE_WRITE_MS * (uint64_t) MS_NS;
}

/* Delete the old root key. The server may be killed directly afterwards. */
static void
check_config_applied(void)
{
    if (!world->has_old_key)
        return;
    rekey_end();
    if (!*world->rule && random_chance(&world->random, 500))
        run_end(END_KILL);
}

/*
 * Prune a backup's held files, and return true if there were any.  A backup that was away misses
 * the removals of that time, so the backup has held files.  The operator removes these files.  Then
 * the backup must equal the primary.
 */
static bool
prune(const struct message_lag *lag)
{
    if (lag->missing > 0)
        world_fail("I13 missing",
            "%.*s has %" PRIu64 " files that are gone from the primary, and nobody removed them",
            VIEW(lag->backup), lag->missing);
    if (lag->unknown + lag->set_aside == 0)
        return false;
    sim_send(view_of("op"),
        &(struct message){ .tag = PRUNE, .prune = { .id = REMEDY_ID, .backup = lag->backup } },
        NULL);
    least_pending = UINT64_MAX; /* the backup has new work */
    return true;
}

static void
begin_readback(void)
{
    begin_task(
        world->settings.has_redirected || world->settings.keep_days > 0 ? RESTING : READING_BACK);
    if (task == READING_BACK)
        end_when_idle();
}

static void
on_status(struct envelope *envelope)
{
    struct view lags = body_view(envelope_body(envelope));
    const uint64_t waited_ms = stuck_ms(lags);
    bool is_idle = !may_get_late_writes(lags);
    struct message m;

    while (message_next(&lags, &m))
        if (m.tag == LAG)
            is_idle = on_lag(&m.lag, waited_ms) && is_idle;
    if (*world->rule)
        run_end(END_BROKEN);
    lags = body_view(envelope_body(envelope));
    while (is_idle && message_next(&lags, &m))
        if (m.tag == LAG)
            is_idle = !prune(&m.lag);
    if (*world->rule)
        run_end(END_BROKEN);
    if (!is_idle)
        return;
    world->catch_up_ms = (sim_now_ns() - since_ns) / MS_NS;
    if (world->rotten && !is_config_applied) {
        add_rot_and_scan();
    } else if ((world->needs_config_apply || world->has_old_key) && !is_config_applied) {
        begin_task(APPLYING_CONFIG);
        send_config_apply(true);
    } else if (past_may_age_in_run()) {
        begin_task(AGING);
    } else if (!world->has_other_conf) {
        begin_task(CHECKING);
        send_verify(VERIFY_CONTENT);
    } else {
        begin_readback();
    }
}

/* Begin to rescue the unreplicated files of a place, if a recovery explains why it has some. */
static bool
begin_rescue(const struct message_verified *m)
{
    const unsigned place = view_is(m->place, "primary") ? 0 : settings_backup_of(m->place);

    if (!losses_excuse(place) ||
        !memmem(m->findings.at, m->findings.length, "backup rescue", strlen("backup rescue")))
        return false;
    snprintf(rescued_place, sizeof rescued_place, "%.*s", VIEW(m->place));
    begin_task(RESCUING);
    return true;
}

static void
on_findings(struct view findings)
{
    bool has_any = false;
    struct message m;

    while (message_next(&findings, &m))
        if (view_is(m.finding.kind, "unreplicated")) {
            sim_send(view_of("op"),
                &(struct message){ RESCUED,
                    .rescued = { REMEDY_ID, view_of(rescued_place), m.finding.path } },
                NULL);
            has_any = true;
            break; /* one request with this id at a time */
        }
    if (!has_any) {
        begin_task(AWAITING);
    } else if (sim_now_ns() - since_ns > PROGRESS_MS * (uint64_t) MS_NS) {
        world_fail("I16 rescue", "%s still has unreplicated files", rescued_place);
        run_end(END_BROKEN);
    }
}

/*
 * Check the result of the last scan.  At rest, every finding is a defect: of the replication, or of
 * the scan.
 */
static void
check_verified(struct view places)
{
    struct view place = view_of("");
    struct message m;

    while (message_next(&places, &m)) {
        place = m.tag == VERIFIED ? m.verified.place : place;
        if (m.tag == VERIFIED && begin_rescue(&m.verified))
            return;
        if (m.tag == VERIFIED && m.verified.findings.length + m.verified.unseen.length > 0)
            world_fail("verify", "%.*s: %.*s %.*s", VIEW(place), VIEW(m.verified.findings),
                VIEW(m.verified.unseen));
        if (m.tag == COUNTER && world->has_old_key && world->settings.keep_days == 0 &&
            view_is(m.counter.name, "retired"))
            world_fail("I8 old key", "%.*s has %" PRIu64 " files that need key %.*s", VIEW(place),
                m.counter.value, VIEW(m.counter.subject));
    }
    check_config_applied();
    if (!world->has_other_conf && planned_begin_at_rest())
        begin_task(AWAITING);
    else
        begin_readback();
}

static void
on_verified(struct envelope *envelope)
{
    const struct view places = body_view(envelope_body(envelope));
    bool is_busy = false, is_unseen = false;
    struct message m;

    is_asking = false;
    for (struct view rest = places; message_next(&rest, &m);) {
        is_busy |= m.tag == VERIFIED && m.verified.is_busy;
        is_unseen |= m.tag == VERIFIED && m.verified.unseen.length > 0;
    }
    if (is_busy && sim_now_ns() > since_ns + READBACK_MS * (uint64_t) MS_NS) {
        world_fail("verify", "no end after %d s", READBACK_MS / 1000);
        run_end(END_BROKEN);
    } else if (is_busy) {
        return;
    } else if (envelope_message(envelope)->tag == ANSWER ||
        (is_unseen && ++failed_scans < SCAN_TRIES)) {
        begin_task(AWAITING);
    } else if (task == SCANNING) {
        begin_task(REPAIRING);
        send_verify(VERIFY_REPAIR);
    } else if (task == REPAIRING) {
        begin_task(APPLYING_CONFIG);
        send_config_apply(true);
    } else {
        check_verified(places);
    }
}

/* Kill the server once during `config apply`. The next run continues it. */
static void
may_kill(void)
{
    struct random ahead = world->random; /* a copy: worlds without the kill stay unchanged */

    if (!world->has_old_key || world->is_interrupted || !random_chance(&ahead, 50))
        return;
    world->is_interrupted = true;
    sim_trace("KILL, during config apply");
    run_end(END_KILL);
}

static void
on_config_applied(const struct message_answer *m)
{
    if (m->is_busy)
        may_kill();
    if (m->outcome == DONE && !m->is_busy) {
        is_config_applied = true;
        begin_task(AWAITING);
    } else if (sim_now_ns() - since_ns > PROGRESS_MS * (uint64_t) MS_NS) {
        world_fail("I5 no progress", "files are not where they belong after %d s: %.*s",
            PROGRESS_MS / 1000, VIEW(m->reason));
        run_end(END_BROKEN);
    }
}

void
operator_receive(struct envelope *envelope)
{
    const struct message *m = envelope_message(envelope);

    if (task == AWAITING && m->tag == PAGE && m->page.id == STATUS_ID)
        on_status(envelope);
    else if (is_asking && (m->tag == PAGE || m->tag == ANSWER) && m->ping.id == verify_id)
        on_verified(envelope);
    else if (task == RESCUING && m->tag == PAGE && m->page.id == FINDINGS_ID)
        on_findings(body_view(envelope_body(envelope)));
    else if (task == APPLYING_CONFIG && m->tag == ANSWER && m->answer.id == CONFIG_APPLY_ID)
        on_config_applied(&m->answer);
    else if (task == READING_BACK && readback_receive(envelope))
        end_when_idle();
}
