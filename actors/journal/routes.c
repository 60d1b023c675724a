/*
 * routes - decides which backups may answer a read.
 *
 * The journal decides when the ROUTE arrives. Every change that was answered to a client earlier is
 * already in the queues of the backups. A change that the primary may show before its answer is
 * among the changes in progress. A backup without a pending change of the path is therefore as new
 * as any version that a client has seen. The read may or may not see later changes, because the
 * read began earlier.
 *
 * A backup that receives no changes is managed by its operator. Its files are meant to be served.
 */

#include "actors/journal/journal_internal.h"

#include "actors/policy/plan.h"
#include "base/clock.h"

#include <string.h>

enum { STALE_BYTES = 48 }; /* size of a packed STALE */

static bool
is_at_or_below(const char *path, const char *tree)
{
    return strcmp(path, tree) == 0 || path_is_under(view_of(path), view_of(tree));
}

/*
 * The seq before the path's first change that is recorded but not yet applied. The primary may show
 * that change at any moment.
 */
static uint64_t
settled_seq(const struct journal *self, const char *path)
{
    for (const struct op *op = self->ops; op; op = op->hh.next) /* in seq order */
        if (is_at_or_below(path, op->path) || (op->to && is_at_or_below(path, op->to)))
            return op->seq - 1;
    return self->next_seq - 1;
}

static bool
is_made(const struct journal *self, uint64_t seq)
{
    const struct op *op;

    HASH_FIND(hh, self->ops, &seq, sizeof seq, op);
    return seq < self->next_seq && !op;
}

/* One ROUTE, and the result for each backup. */
struct route {
    struct journal *journal;
    const char *path;
    uint64_t stale_ms, min_seq, seq;
    bool is_settled;
    char lacks[BACKUPS_MAX * STALE_BYTES];
    size_t used;
};

static void
pack_stale(struct route *self, unsigned backup, uint64_t stale_ms, uint64_t seq)
{
    self->used += message_pack(
        &(struct message){
            .tag = STALE,
            .stale = { .backup = backup,
                .stale_ms = stale_ms,
                .seq = seq < self->seq ? seq : self->seq },
        },
        self->lacks + self->used, sizeof self->lacks - self->used);
}

/* A backup that its operator manages cannot guarantee a change with a given seq. */
static bool
may_serve_own(struct route *self, unsigned backup)
{
    if (self->min_seq > 0)
        return false;
    pack_stale(self, backup, UINT64_MAX, 0);
    return true;
}

/*
 * A policy excludes the file from this backup. A comparison leaves an old copy of any age in place.
 */
static bool
is_excluded(const struct route *self, unsigned backup)
{
    struct journal *journal = self->journal;
    struct catalog_row version;

    return catalog_row_get(journal->catalog, self->path, &version) && version.kind != MKDIR &&
        plan_rule(journal->conf, backup, self->path, version.size);
}

static bool
may_serve(struct route *self, unsigned backup)
{
    struct queues *queues = self->journal->queues;
    struct staleness stale;
    uint64_t age_ms;

    if (self->stale_ms == 0 && (!self->is_settled || queue_is_down(queues, backup)))
        return false;
    if (catalog_is_held(self->journal->catalog, self->journal->ids[backup], self->path))
        return false; /* at any age: a held file is no version of the primary's file */
    if (is_excluded(self, backup))
        return false;
    if (!queue_is_pending(queues, backup, self->path, &stale))
        return true;
    age_ms = stale.since_ms > 0 ? clock_ms() - stale.since_ms : UINT64_MAX;
    if (self->stale_ms == 0 || age_ms > self->stale_ms ||
        (self->min_seq > 0 && stale.seq <= self->min_seq))
        return false;
    pack_stale(self, backup, age_ms, stale.seq > 0 ? stale.seq - 1 : 0);
    return true;
}

static void
send_routed(struct route *self, uint64_t request, uint64_t copies, uint64_t refused)
{
    struct catalog_row version = { .seq = 0 };
    struct fingerprint wanted;
    struct body lacks;

    if (copies != 0 && self->is_settled)
        catalog_row_get(self->journal->catalog, self->path, &version);
    wanted = row_fingerprint(&version);
    body_init(&lacks);
    if (self->used > 0)
        body_copy(&lacks, (struct view){ self->lacks, self->used });
    host_post(self->journal->host, "router",
        &(struct message){
            .tag = ROUTED,
            .routed = { .request = request,
                .copies = copies,
                .refused = refused,
                .seq = self->seq,
                .wanted = fingerprint_view(&wanted),
                .ahead = self->min_seq > 0 && !is_made(self->journal, self->min_seq) },
        },
        &lacks);
}

void
on_route(void *arg, struct envelope *envelope)
{
    const struct message_route *m = &envelope_message(envelope)->route;
    struct journal *self = arg;
    char *path = view_dup(m->path);
    struct route route = { .journal = self,
        .path = path,
        .stale_ms = m->stale_ms,
        .min_seq = m->min_seq,
        .seq = settled_seq(self, path) };
    uint64_t copies = 0, refused = 0;

    route.is_settled = route.seq == self->next_seq - 1;
    for (unsigned b = 0; b < self->backup_count; b++) {
        const struct journal_backup *backup = &self->backups[b];

        if (!backup->serves_reads || (self->spared >> b & 1))
            continue;
        if (backup->receives ? may_serve(&route, b) : may_serve_own(&route, b))
            copies |= UINT64_C(1) << b;
        else
            refused |= UINT64_C(1) << b;
    }
    send_routed(&route, m->request, copies, refused);
    free(path);
}

/* ---- damage ------------------------------------------------------------------------------ */

static bool
is_fresh(struct journal *self, unsigned backup, const char *path)
{
    struct staleness stale;

    return self->backups[backup].receives && !(self->spared >> backup & 1) &&
        !journal_is_changing(self, path) && !queue_is_pending(self->queues, backup, path, &stale);
}

/* Failed copies of the damaged file can open the breaker of a backup that is well. */
size_t
routes_for_damage(struct journal *self, const char *path, bool has_hash,
    uint64_t serials[BACKUPS_MAX])
{
    size_t count = 0;

    for (unsigned is_last_resort = 0; is_last_resort <= has_hash; is_last_resort++)
        for (unsigned b = 0; b < self->backup_count; b++)
            if ((queue_down_by(self->queues, b) || !is_fresh(self, b, path)) == is_last_resort)
                serials[count++] = self->conf->backups[b].serial;
    return count;
}

void
journal_mend_primary(struct journal *self, const char *path)
{
    host_post(self->host, "router",
        &(struct message){ .tag = OFFLOAD, .offload = { .path = view_of(path), .damaged = true } },
        NULL);
}

void
journal_compare_file(struct journal *self, unsigned backup, const char *path, uint64_t size)
{
    struct staleness stale;

    if (!journal_is_changing(self, path) && !queue_is_pending(self->queues, backup, path, &stale))
        queue_compare_file(self->queues, backup, path, journal_done_seq(self), size);
}

/* A read has skipped the backup's damaged copy. */
void
on_mend(void *arg, struct envelope *envelope)
{
    const struct message_mend *m = &envelope_message(envelope)->mend;
    struct journal *self = arg;
    const unsigned backup = conf_index_of(self->conf, m->backup);
    char *path = view_dup(m->path);

    if (backup < self->backup_count && self->backups[backup].receives)
        journal_compare_file(self, backup, path, 0);
    free(path);
}
