#include "actors/reader/courier.h"

#include "actors/reader/replica.h"
#include "base/clock.h"
#include "base/memory.h"
#include "conf/conf.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <uthash.h>

enum {
    PATIENCE_MS = 1000,       /* timeout for a keeper, if another keeper remains */
    LAST_PATIENCE_MS = 10000, /* timeout for the last keeper */
    OPENING_MS = 3000,        /* after a start, places may not be open yet */
    CLOSING_MS = 2000,        /* at a reload, the old stores end before that */
    BACKOFF_MS = 20,          /* delay between attempts during that time */
};

struct errand {
    UT_hash_handle hh; /* by ticket */
    uint64_t ticket;
    struct reading *reading;
    uint64_t keepers[BACKUPS_MAX]; /* serial numbers; not asked yet */
    size_t keeper_count;
    uint64_t due_ms;
    bool is_backing_off;
    struct report report; /* the last keeper's failure; for a damaged file, the primary's failure */
    enum outcome outcome;
    bool is_damaged; /* the primary has the file, but damaged */
    bool has_hash;
    uint8_t hash[CONTENT_HASH_BYTES];
};

struct couriers {
    struct courier courier; /* first member: the backend returns a pointer to it */
    struct host *host;
    struct errand *errands;
    uint64_t next_ticket;
    uint64_t opening_until_ms;
};

static void
number(struct couriers *self, struct errand *errand)
{
    errand->ticket = ++self->next_ticket;
    HASH_ADD(hh, self->errands, ticket, sizeof errand->ticket, errand);
}

static void
locate(struct couriers *self, struct errand *errand)
{
    errand->due_ms = UINT64_MAX; /* the journal always answers */
    errand->is_backing_off = false;
    number(self, errand);
    host_post(self->host, "journal",
        &(struct message){
            .tag = LOCATE,
            .locate = { .ticket = errand->ticket,
                .content_id = errand->reading->entry.content_id,
                .path = view_of(errand->reading->path) },
        },
        NULL);
}

static void
read_elsewhere(struct courier *courier, struct reading *reading, enum outcome outcome,
    const struct report *why)
{
    struct errand *errand = memory_new(sizeof *errand);

    errand->reading = reading;
    errand->outcome = outcome;
    errand->is_damaged = why != NULL;
    if (why)
        errand->report = *why;
    else
        report_set(&errand->report, RETRY, CAUSE_NETWORK, "nobody is known to keep it");
    locate((struct couriers *) courier, errand);
}

void
couriers_renew(struct couriers *self)
{
    const uint64_t last = self->next_ticket; /* later tickets were already asked again */
    struct errand *errand, *next;

    self->opening_until_ms = clock_ms() + CLOSING_MS + OPENING_MS;
    HASH_ITER(hh, self->errands, errand, next)
    {
        if (errand->ticket > last)
            break;
        HASH_DEL(self->errands, errand);
        locate(self, errand);
    }
}

struct couriers *
couriers_new(struct host *host)
{
    struct couriers *self = memory_new(sizeof *self);

    self->courier.read = read_elsewhere;
    self->host = host;
    self->opening_until_ms = clock_ms() + OPENING_MS;
    return self;
}

static void
forget(struct couriers *self, struct errand *errand)
{
    HASH_DEL(self->errands, errand);
    free(errand);
}

void
couriers_free(struct couriers **couriers)
{
    struct errand *errand, *next;

    if (!*couriers)
        return;
    HASH_ITER(hh, (*couriers)->errands, errand, next)
    {
        forget(*couriers, errand);
    }
    free(*couriers);
    *couriers = NULL;
}

struct courier *
courier_of(struct couriers *self)
{
    return &self->courier;
}

static void
end(struct couriers *self, struct errand *errand, enum outcome outcome)
{
    struct reading *reading = errand->reading;
    struct report report = errand->report;

    forget(self, errand);
    reading->ended(reading, outcome, &report);
}

/* Each attempt gets a new ticket, so a late answer finds no errand. */
static void
ask_next(struct couriers *self, struct errand *errand)
{
    const struct reading *reading = errand->reading;
    char name[REPLICA_NAME_BYTES];

    if (errand->keeper_count == 0 && clock_ms() < self->opening_until_ms) {
        errand->is_backing_off = true;
        errand->due_ms = clock_ms() + BACKOFF_MS;
        host_wake_at(self->host, errand->due_ms);
        return;
    }
    if (errand->keeper_count == 0) {
        end(self, errand, errand->outcome);
        return;
    }
    HASH_DEL(self->errands, errand);
    number(self, errand);
    replica_name(name, errand->keepers[0]);
    errand->keeper_count--;
    memmove(errand->keepers, errand->keepers + 1, errand->keeper_count * sizeof *errand->keepers);
    errand->due_ms = clock_ms() + (errand->keeper_count ? PATIENCE_MS : LAST_PATIENCE_MS);
    host_wake_at(self->host, errand->due_ms);
    host_post(self->host, name,
        &(struct message){
            .tag = LEND,
            .lend = { .ticket = errand->ticket,
                .content_id = reading->entry.content_id,
                .path = view_of(reading->path),
                .offset = reading->offset,
                .length = reading->length,
                .shows_damage = reading->shows_damage },
        },
        NULL);
}

static struct errand *
find(struct couriers *self, uint64_t ticket)
{
    struct errand *errand;

    HASH_FIND(hh, self->errands, &ticket, sizeof ticket, errand);
    return errand;
}

void
courier_located(struct couriers *self, const struct message_located *m)
{
    struct errand *errand = find(self, m->ticket);

    if (!errand)
        return;
    assert(m->keepers.length <= sizeof errand->keepers);
    errand->keeper_count = m->keepers.length / sizeof *errand->keepers;
    memcpy(errand->keepers, m->keepers.at, m->keepers.length);
    errand->has_hash = m->hash.length == sizeof errand->hash;
    if (errand->has_hash)
        memcpy(errand->hash, m->hash.at, sizeof errand->hash);
    if (m->absent.length > 0)
        report_set(&errand->report, RETRY, CAUSE_NETWORK,
            "its content is kept by %.*s, which is not configured any more", VIEW(m->absent));
    ask_next(self, errand);
}

/* For a damaged file, keep the primary's report, which is more useful. */
static void
excuse(struct errand *errand, enum outcome outcome, enum cause cause, const char *what,
    struct view reason)
{
    if (!errand->is_damaged)
        errand->outcome = report_set(&errand->report, outcome, cause, "%s%.*s", what, VIEW(reason));
}

/*
 * Compare the mtime, which is the time of the change, and the size unless the damage hides it. A
 * backup without pending paths can still have an older file: from before it became a backup, or
 * from a time when it received no changes. A copy without checksums may have lost its end.
 */
static bool
is_same(const struct errand *errand, const struct message_lent *m)
{
    const struct entry *entry = &errand->reading->entry;
    struct entry lent = *entry;

    lent.size = entry->size > 0 ? m->size : 0;
    lent.mtime_ns = m->mtime_ns;
    lent.least_ns = m->least_ns;
    lent.most_ns = m->most_ns;
    return errand->is_damaged ? !entry_difference(entry, &lent) : m->size == entry->size;
}

/*
 * Only a whole file can be checked. The last keeper is not checked: a wrong record must not make
 * the only copy unreadable.
 */
static bool
has_other_hash(const struct errand *errand, const struct message_lent *m, struct view bytes)
{
    uint8_t hash[CONTENT_HASH_BYTES];

    if (!errand->has_hash || errand->keeper_count == 0 || bytes.length != m->size)
        return false;
    content_hash_write(hash, XXH3_128bits(bytes.at, bytes.length));
    return memcmp(hash, errand->hash, sizeof hash) != 0;
}

void
courier_lent(struct couriers *self, const struct message_lent *m, struct view bytes)
{
    struct errand *errand = find(self, m->ticket);
    struct reading *reading;

    if (!errand)
        return;
    reading = errand->reading;
    if (m->outcome == DONE && is_same(errand, m) && bytes.length <= reading->length &&
        !has_other_hash(errand, m, bytes)) {
        memcpy(reading->into, bytes.at, bytes.length);
        reading->got = bytes.length;
        reading->sealed_size = 0;
        reading->entry.size = m->size; /* a damaged file may show a wrong size */
        reading->lender = 1 + (unsigned) m->backup;
        end(self, errand, DONE);
        return;
    }
    if (m->outcome == DONE)
        excuse(errand, RETRY, CAUSE_DAMAGED, "what a backup keeps of it is damaged", view_of(""));
    else if (m->cause == CAUSE_DAMAGED)
        excuse(errand, m->outcome, CAUSE_DAMAGED, "its content is kept elsewhere: ", m->reason);
    else
        excuse(errand, RETRY, CAUSE_NETWORK,
            "its content is kept elsewhere, and cannot be had from there now: ", m->reason);
    ask_next(self, errand);
}

void
couriers_woken(struct couriers *self)
{
    uint64_t now = clock_ms();
    struct errand *errand, *next;

    HASH_ITER(hh, self->errands, errand, next)
    {
        if (errand->due_ms <= now && errand->is_backing_off) {
            HASH_DEL(self->errands, errand);
            locate(self, errand);
        } else if (errand->due_ms <= now) {
            excuse(errand, RETRY, CAUSE_TIMEOUT,
                "its content is kept elsewhere, and does not come from there", view_of(""));
            ask_next(self, errand);
        } else if (errand->due_ms != UINT64_MAX) {
            host_wake_at(self->host, errand->due_ms);
        }
    }
}
