/*
 * reads - a backup may answer a read if the path is not pending there.
 *
 * Every change that a client has seen has its row, or is still among the changes in progress. So
 * such a copy is as new as any version that a client has seen. A client may also allow an older
 * copy. Its age counts from the last moment at which the backup had all rows.
 *
 * A backup that has never received changes is managed by its operator. Its files are meant to be
 * served. A backup that no longer receives changes gets no STALE, so its copy needs the row's hash.
 */
#include "actors/journal/feed/feed_internal.h"

#include "actors/journal/rows/findings.h"
#include "actors/journal/rows/rows.h"
#include "actors/policy/rules.h"
#include "backends/place/place.h"
#include "base/clock.h"

#include <stdlib.h>
#include <string.h>

static bool
is_at_or_below(const char *path, const char *tree)
{
    return strcmp(path, tree) == 0 || path_is_under(view_of(path), view_of(tree));
}

/*
 * Return the seq before the path's first change that is recorded but not yet applied. The primary
 * may show that change at any moment.
 */
static uint64_t
applied_seq(const struct journal *self, const char *path)
{
    for (const struct op *op = self->ops; op; op = op->hh.next) /* in seq order */
        if (is_at_or_below(path, op->path) || (op->to && is_at_or_below(path, op->to)))
            return op->seq - 1;
    return self->next_seq - 1;
}

static bool
is_applied(const struct journal *self, uint64_t seq)
{
    const struct op *op;

    HASH_FIND(hh, self->ops, &seq, sizeof seq, op);
    return seq < self->next_seq && !op;
}

/* Find the oldest change that the copy may lack. */
static void
find_age(struct journal *self, unsigned b, const char *path, struct message_stale *stale)
{
    const struct feed *feed = &self->feeds->at[b];
    struct catalog_failed failed;

    if (feed->failed > 0 && catalog_failed_get(self->catalog, self->ids[b], path, &failed)) {
        if (failed.since_seq > 0 && failed.since_ns <= clock_wall_ns())
            *stale = (struct message_stale){ b, 1 + (clock_wall_ns() - failed.since_ns) / 1000000,
                failed.since_seq - 1 };
    } else if (feed->behind_ms > 0) {
        *stale = (struct message_stale){ b, 1 + clock_ms() - feed->behind_ms,
            feed->record.complete_seq };
    }
}

/* Return true if the backup's file may be no version of the primary's file at all. */
static bool
may_be_no_version(struct journal *self, unsigned b, const struct catalog_row *row)
{
    const bool may_be_extra =
        row->position == 0 && (feed_is_filling(self, b) || self->has_unknown_maps);
    const bool is_excluded =
        row->kind != REMOVE && rules_exclusion(self->conf, b, row->path, row->size);

    return may_be_extra || is_excluded || feed_hides(self, b, row->path) ||
        catalog_finding_at(self->catalog, self->ids[b], row->path) != FINDING_KINDS;
}

/* Return true if redirected content may lack the row's mode or time. The reader then asks for it. */
static bool
may_have_other_metadata(struct journal *self, unsigned b, const struct catalog_row *row)
{
    return (self->conf->backups[b].bucket || !(row->mode & 0400)) &&
        catalog_redirected_get(self->catalog, row->path, &(struct catalog_redirected){ 0 });
}

/* Return true if the backup may answer the read. For an older copy, add a STALE. */
static bool
may_serve(struct journal *self, unsigned b, const struct message_route *m,
    const struct catalog_row *row, struct bytes *stales)
{
    struct message stale = { .tag = STALE, .stale = { b, UINT64_MAX, 0 } };

    if (self->backups[b].receives) {
        if (limits_is_paused(self, b) || may_be_no_version(self, b, row) ||
            may_have_other_metadata(self, b, row))
            return false;
        if (m->stale_ms == 0 && (!self->feeds->at[b].session.is_open || feed_down_reason(self, b)))
            return false;
        if (!feed_lacks(self, b, row))
            return true;
        find_age(self, b, row->path, &stale.stale);
        if (stale.stale.stale_ms > m->stale_ms)
            return false;
    } else if (self->backups[b].is_fresh) {
        return false; /* has only cached blocks */
    } else if (self->backups[b].place_id[0]) {
        return true;
    }
    if (stale.stale.seq < m->min_seq)
        return false;
    message_append(&stale, stales);
    return true;
}

void
on_route(void *arg, struct envelope *envelope)
{
    const struct message_route *m = &envelope_message(envelope)->route;
    struct journal *self = arg;
    char *path = view_dup(m->path);
    struct message_routed routed = { .request = m->request,
        .read_ns = self->conf->read_ns,
        .seq = applied_seq(self, path),
        .ahead = m->min_seq > 0 && !is_applied(self, m->min_seq) };
    const bool is_quiet = routed.seq == self->next_seq - 1;
    struct bytes stales = { NULL, 0, 0 };
    struct catalog_row row;
    struct body body;

    catalog_row_get(self->catalog, path, &row);
    for (unsigned b = 0; b < self->backup_count; b++) {
        if (!self->backups[b].serves_reads)
            continue;
        if ((is_quiet || m->stale_ms > 0 || !self->backups[b].receives) &&
            may_serve(self, b, m, &row, &stales))
            routed.copies |= UINT64_C(1) << b;
        if (self->conf->backups[b].is_cache &&
            !rules_cache_exclusion(self->conf, b, path, row.size))
            routed.caches |= UINT64_C(1) << b;
    }
    body_take(&body, &stales);
    host_post(self->host, m->for_reader ? "reader" : "router",
        &(struct message){ .tag = ROUTED, .routed = routed }, &body);
    free(path);
}

/* ---- damage -------------------------------------------------------------------------------- */

/*
 * List the backups to ask for a damaged file, the current backups first. With a hash, every backup
 * may have a copy. A file that a scan has found may be too damaged for a hash. Its time then
 * selects the copy.
 */
size_t
reads_for_damage(struct journal *self, const char *path, bool has_hash, uint64_t serials[])
{
    uint64_t last_resorts[BACKUPS_MAX];
    size_t count = 0, last_resort_count = 0;
    struct catalog_row row;

    catalog_row_get(self->catalog, path, &row);
    for (unsigned b = 0; b < self->backup_count; b++) {
        const bool is_up = self->backups[b].receives && self->feeds->at[b].session.is_open &&
            !feed_down_reason(self, b);
        const bool is_only_scanned = !has_hash && row.seq == 0;
        const bool is_current = is_up && !journal_is_changing(self, path) &&
            (is_only_scanned || !feed_lacks(self, b, &row));

        if (feed_hides(self, b, path))
            continue;
        if (is_current)
            serials[count++] = self->conf->backups[b].serial;
        else if (has_hash)
            last_resorts[last_resort_count++] = self->conf->backups[b].serial;
    }
    for (size_t i = 0; i < last_resort_count; i++)
        serials[count++] = last_resorts[i];
    return count;
}

void
feed_note_bad_copy(struct journal *self, unsigned b, const char *path, enum finding_kind kind)
{
    const uint64_t content_id = redirected_id(view_of(path));
    char owner[PATH_BYTES_MAX + 1], content_path[REDIRECTED_PATH_BYTES];
    struct catalog_row row;

    if (content_id != 0) /* a repair gives the file another suffix */
        path = redirected_path(content_path, content_id);
    if (!place_unscanned_reason(self, 1 + b) && finding_owner(self, 1 + b, path, owner) &&
        catalog_row_get(self->catalog, owner, &row) && !journal_is_changing(self, path) &&
        !feed_is_pending(self, b, path))
        finding_note(self, 1 + b, path, kind, row.size);
}

static enum finding_kind
finding_of(enum cause cause)
{
    if (cause == CAUSE_IO || cause == CAUSE_PERMISSION_DENIED)
        return FINDING_UNREAD;
    return cause_is_absent(cause) ? FINDING_MISSING : FINDING_DAMAGED;
}

/* Record that a read has met a bad copy, and have the backup check that copy. */
void
on_bad_copy(void *arg, struct envelope *envelope)
{
    const struct message_bad_copy *m = &envelope_message(envelope)->bad_copy;
    struct journal *self = arg;
    const unsigned backup = conf_index_of(self->conf, m->backup);
    char *path = view_dup(m->path);
    struct catalog_row row;
    const bool needs_copy = backup < self->backup_count && !feed_hides(self, backup, path) &&
        !(catalog_row_get(self->catalog, path, &row) && row.is_placeholder &&
            feed_excludes(self, backup, &row));

    if (needs_copy && self->feeds->at[backup].session.is_open)
        feed_note_bad_copy(self, backup, path, finding_of(m->cause));
    if (needs_copy && !path_is_internal(m->path) &&
        HASH_COUNT(self->feeds->at[backup].suspects) < SUSPECTS_MAX)
        feed_suspect(self, backup, path);
    free(path);
}
