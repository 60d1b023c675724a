#include "actors/reader/fallback.h"

#include "actors/place/proof.h"
#include "actors/place/proved.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "conf/conf.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <uthash.h>

enum {
    PATIENCE_MS = 1000,       /* timeout for a keeper, if another keeper remains */
    LAST_PATIENCE_MS = 10000, /* timeout for the last keeper */
    OPENING_MS = 3000,        /* after a start, places may not be open yet */
    CLOSING_MS = 2000,        /* at a reload, the old backups end before that */
    BACKOFF_MS = 20,          /* delay between attempts during that time */
    CHECKS_MAX = 256,
};

struct fallback_read {
    UT_hash_handle hh; /* by ticket */
    uint64_t ticket;
    struct reading *reading;
    uint64_t keepers[BACKUPS_MAX]; /* serial numbers; not asked yet */
    size_t keeper_count;
    uint64_t asked;      /* 1 + the serial number of the keeper that is being asked; else 0 */
    bool has_second_try; /* a slow keeper was put at the end of the list */
    uint64_t due_ms;
    bool is_backing_off;
    struct report report; /* the last keeper's failure; for a damaged file, the primary's failure */
    enum outcome outcome; /* DONE: the primary has delivered, and only the check remains */
    bool is_damaged;      /* the primary has the file, but damaged */
    struct fingerprint wanted;
    struct body paths; /* as in LOCATED */
};

struct fallbacks {
    struct fallback fallback; /* first member: the backend returns a pointer to it */
    struct host *host;
    const struct backend_kind *kind;
    struct backend **backend;
    struct fibers checks;
    struct proved proved;
    struct fallback_read *reads;
    uint64_t next_ticket;
    uint64_t slow; /* as in `asked`: the keeper that has timed out last */
    uint64_t opening_until_ms;
};

static void
number(struct fallbacks *self, struct fallback_read *task)
{
    task->ticket = ++self->next_ticket;
    HASH_ADD(hh, self->reads, ticket, sizeof task->ticket, task);
}

static void
locate(struct fallbacks *self, struct fallback_read *task)
{
    task->due_ms = UINT64_MAX; /* the journal always answers */
    task->is_backing_off = false;
    task->asked = 0;
    number(self, task);
    host_post(self->host, "journal",
        &(struct message){
            .tag = LOCATE,
            .locate = { .ticket = task->ticket,
                .content_id = task->reading->entry.content_id,
                .path = view_of(task->reading->path),
                .damaged = task->is_damaged },
        },
        NULL);
}

static void
read_elsewhere(struct fallback *fallback, struct reading *reading, enum outcome outcome,
    const struct report *why)
{
    struct fallback_read *task = memory_new(sizeof *task);

    body_init(&task->paths);
    task->reading = reading;
    task->outcome = outcome;
    task->is_damaged = why != NULL;
    if (why)
        task->report = *why;
    else
        report_set(&task->report, RETRY, CAUSE_NETWORK, "nobody is known to keep it");
    locate((struct fallbacks *) fallback, task);
}

static void
check_here(struct fallback *fallback, struct reading *reading)
{
    read_elsewhere(fallback, reading, DONE, NULL);
}

void
fallbacks_renew(struct fallbacks *self)
{
    const uint64_t last = self->next_ticket; /* later tickets were already asked again */
    struct fallback_read *task, *next;

    self->opening_until_ms = clock_ms() + CLOSING_MS + OPENING_MS;
    HASH_ITER(hh, self->reads, task, next)
    {
        if (task->ticket > last)
            break;
        HASH_DEL(self->reads, task);
        locate(self, task);
    }
}

struct fallbacks *
fallbacks_new(struct host *host, const struct backend_kind *kind, struct backend **backend)
{
    struct fallbacks *self = memory_new(sizeof *self);

    self->fallback = (struct fallback){ read_elsewhere, check_here };
    self->kind = kind;
    self->proved.is_near = kind->traits & ENDS_AT_ONCE;
    self->backend = backend;
    self->checks = (struct fibers){ .owner = self, .limit = CHECKS_MAX };
    self->host = host;
    self->opening_until_ms = clock_ms() + OPENING_MS;
    return self;
}

static void
forget(struct fallbacks *self, struct fallback_read *task)
{
    HASH_DEL(self->reads, task);
    body_clear(&task->paths);
    free(task);
}

void
fallbacks_free(struct fallbacks **fallbacks)
{
    struct fallback_read *task, *next;

    if (!*fallbacks)
        return;
    fibers_cancel(&(*fallbacks)->checks);
    proved_fini(&(*fallbacks)->proved);
    HASH_ITER(hh, (*fallbacks)->reads, task, next)
    {
        forget(*fallbacks, task);
    }
    free(*fallbacks);
    *fallbacks = NULL;
}

struct fallback *
fallback_of(struct fallbacks *self)
{
    return &self->fallback;
}

static void
end(struct fallbacks *self, struct fallback_read *task, enum outcome outcome)
{
    struct reading *reading = task->reading;
    struct report report = task->report;

    forget(self, task);
    reading->ended(reading, outcome, &report);
}

/* Each attempt gets a new ticket, so a late answer finds no read. */
static void
ask_next(struct fallbacks *self, struct fallback_read *task)
{
    const struct reading *reading = task->reading;
    struct body paths;

    if (task->keeper_count == 0 && clock_ms() < self->opening_until_ms) {
        task->is_backing_off = true;
        task->asked = 0;
        task->due_ms = clock_ms() + BACKOFF_MS;
        host_wake_at(self->host, task->due_ms);
        return;
    }
    if (task->keeper_count == 0) {
        end(self, task, task->outcome);
        return;
    }
    HASH_DEL(self->reads, task);
    number(self, task);
    task->asked = 1 + task->keepers[0];
    task->keeper_count--;
    memmove(task->keepers, task->keepers + 1, task->keeper_count * sizeof *task->keepers);
    task->due_ms =
        clock_ms() + (task->keeper_count > task->has_second_try ? PATIENCE_MS : LAST_PATIENCE_MS);
    body_share(&paths, &task->paths);
    host_wake_at(self->host, task->due_ms);
    host_post(self->host, "prover",
        &(struct message){
            .tag = READ_KEPT,
            .read_kept = { .backup = task->asked - 1,
                .ticket = task->ticket,
                .content_id = reading->entry.content_id,
                .path = view_of(reading->path),
                .offset = reading->offset,
                .length = reading->length,
                .shows_damage = reading->shows_damage,
                .wanted = fingerprint_view(&task->wanted) },
        },
        &paths);
}

static struct fallback_read *
find(struct fallbacks *self, uint64_t ticket)
{
    struct fallback_read *task;

    HASH_FIND(hh, self->reads, &ticket, sizeof ticket, task);
    return task;
}

/* A file with block checksums is rarely wrong, and a bucket would deliver the file twice. */
static uint64_t
first_bytes(const struct fallbacks *self, const struct reading *reading)
{
    if (reading->is_unchecked)
        return PROVED_FIRST_DISK_BYTES;
    return self->kind->traits & ENDS_AT_ONCE ? PROVED_FIRST_BYTES : 0;
}

/* BUSY: a client or a mend has replaced the file since the read, so the check says nothing. */
static enum outcome
check_job(struct fiber *fiber, void *fallbacks, void *arg, struct report *report)
{
    struct fallbacks *self = fallbacks;
    struct fallback_read *task = arg;
    const struct blocking primary = { self->kind, *self->backend, fiber };
    struct reading again = *task->reading;
    struct lookup now = { .path = again.path };
    struct report untold;
    enum outcome outcome;

    again.if_version = again.entry.version;
    again.attributes = NULL;
    again.shows_damage = true;
    outcome = proved_read(&self->proved, primary, &again, &task->wanted, first_bytes(self, &again),
        report);
    if (outcome != DONE &&
        (is_absent(blocking_lookup(primary, &now, &untold), &untold) ||
            (now.entry.version != 0 && now.entry.version != again.if_version)))
        outcome = report_set(report, RETRY, CAUSE_BUSY, "the file was replaced");
    number(self, task);
    return outcome;
}

static void
on_checked(void *fallbacks, void *arg, enum outcome outcome, const struct report *report)
{
    struct fallbacks *self = fallbacks;
    struct fallback_read *task = arg;
    struct reading *reading = task->reading;

    if (outcome != DONE && report->cause == CAUSE_BUSY) {
        forget(self, task);
        self->kind->read(*self->backend, reading);
        return;
    }
    if (outcome != DONE && report->cause == CAUSE_CONFLICT) /* found at the last piece */
        host_post(self->host, "router",
            &(struct message){ .tag = OFFLOAD,
                .offload = { .path = view_of(reading->path), .damaged = true } },
            NULL);
    task->outcome = outcome;
    task->report = *report;
    task->is_damaged = is_wrong_copy(outcome, report);
    if (!task->is_damaged) {
        end(self, task, outcome);
        return;
    }
    HASH_DEL(self->reads, task);
    locate(self, task);
}

/* An edit by another program is served as it is. */
static void
begin_check(struct fallbacks *self, struct fallback_read *task)
{
    const struct entry *entry = &task->reading->entry;

    if (!fingerprint_covers(&task->wanted, entry->size, entry->mtime_ns)) {
        end(self, task, DONE);
        return;
    }
    HASH_DEL(self->reads, task);
    fiber_start(&self->checks, check_job, on_checked, task);
}

/* With another time, the row is not about the file that the read has found. */
static bool
is_other_version(const struct fallback_read *task)
{
    return task->is_damaged && fingerprint_is_known(&task->wanted) &&
        !mtime_is_near(task->reading->entry.mtime_ns, task->wanted.mtime_ns);
}

void
fallback_located(struct fallbacks *self, const struct message_located *m, struct body *take)
{
    struct fallback_read *task = find(self, m->ticket);

    if (!task)
        return;
    assert(m->keepers.length <= sizeof task->keepers);
    task->keeper_count = m->keepers.length / sizeof *task->keepers;
    memcpy(task->keepers, m->keepers.at, m->keepers.length);
    for (size_t i = 0; i + 1 < task->keeper_count; i++)
        if (1 + task->keepers[i] == self->slow) { /* else each piece would wait again */
            task->keepers[i] = task->keepers[i + 1];
            task->keepers[i + 1] = self->slow - 1;
        }
    if (!task->reading->shows_damage) {
        task->wanted = fingerprint_from(m->wanted);
        body_clear(&task->paths);
        body_move(&task->paths, take);
    }
    if (m->absent.length > 0)
        report_set(&task->report, RETRY, CAUSE_NETWORK,
            "its content is kept by %.*s, which is not configured any more, or is a disk that is "
            "not plugged in",
            VIEW(m->absent));
    if (task->outcome == DONE)
        begin_check(self, task);
    else if (is_other_version(task))
        end(self, task, task->outcome);
    else
        ask_next(self, task);
}

/* For a damaged file, keep the primary's report, which is more useful. */
static void
excuse(struct fallback_read *task, enum outcome outcome, enum cause cause, const char *what,
    struct view reason)
{
    if (!task->is_damaged)
        task->outcome = report_set(&task->report, outcome, cause, "%s%.*s", what, VIEW(reason));
}

/*
 * For a file that is not hashed yet: compare the time, and the size unless the damage hides it. A
 * mend sets the primary's bytes aside, so this guess loses nothing.
 */
static bool
is_same(const struct fallback_read *task, const struct message_kept_response *m)
{
    const struct entry *entry = &task->reading->entry;
    struct entry kept_response = *entry;

    kept_response.size = entry->size > 0 ? m->size : 0;
    kept_response.mtime_ns = m->mtime_ns;
    kept_response.least_ns = m->least_ns;
    kept_response.most_ns = m->most_ns;
    return task->is_damaged ? !entry_difference(entry, &kept_response) : m->size == entry->size;
}

void
fallback_answered(struct fallbacks *self, const struct message_kept_response *m, struct view bytes)
{
    struct fallback_read *task = find(self, m->ticket);
    struct reading *reading;

    if (self->slow == 1 + m->backup)
        self->slow = 0;
    if (!task)
        return;
    reading = task->reading;
    if (m->outcome == DONE && bytes.length <= reading->length &&
        (fingerprint_is_known(&task->wanted) || is_same(task, m))) {
        memcpy(reading->into, bytes.at, bytes.length);
        reading->got = bytes.length;
        reading->encrypted_size = 0;
        reading->entry.size = m->size; /* a damaged file may show a wrong size */
        reading->served_by = 1 + (unsigned) m->backup;
        end(self, task, DONE);
        return;
    }
    if (m->cause == CAUSE_CONFLICT) { /* earlier pieces may be bad, too */
        report_set(&task->report, RETRY, CAUSE_CONFLICT, "%.*s", VIEW(m->reason));
        end(self, task, RETRY);
        return;
    }
    if (m->outcome == DONE)
        excuse(task, RETRY, CAUSE_DAMAGED, "what a backup keeps of it is damaged", view_of(""));
    else if (m->cause == CAUSE_DAMAGED)
        excuse(task, m->outcome, CAUSE_DAMAGED, "its content is kept elsewhere: ", m->reason);
    else
        excuse(task, RETRY, CAUSE_NETWORK,
            "its content is kept elsewhere, and cannot be had from there now: ", m->reason);
    ask_next(self, task);
}

void
fallbacks_wait_for(struct fallbacks *self, uint64_t backup)
{
    for (struct fallback_read *task = self->reads; task; task = task->hh.next)
        if (task->asked == 1 + backup)
            task->due_ms = clock_ms() + LAST_PATIENCE_MS;
}

/* A slow keeper may have the only right copy. */
static void
time_out(struct fallbacks *self, struct fallback_read *task)
{
    self->slow = task->asked;
    if (task->keeper_count > 0 && !task->has_second_try)
        task->keepers[task->keeper_count++] = task->asked - 1;
    task->has_second_try = true;
    excuse(task, RETRY, CAUSE_TIMEOUT,
        "its content is kept elsewhere, and does not come from there", view_of(""));
    ask_next(self, task);
}

void
fallbacks_woken(struct fallbacks *self)
{
    uint64_t now = clock_ms();
    struct fallback_read *task, *next;

    HASH_ITER(hh, self->reads, task, next)
    {
        if (task->due_ms <= now && task->is_backing_off) {
            HASH_DEL(self->reads, task);
            locate(self, task);
        } else if (task->due_ms <= now) {
            time_out(self, task);
        } else if (task->due_ms != UINT64_MAX) {
            host_wake_at(self->host, task->due_ms);
        }
    }
}

void
fallbacks_settled(struct fallbacks *self)
{
    if (fibers_resume(&self->checks))
        host_wake_at(self->host, clock_ms());
}
