/*
 * narrow - the catalog as a backup with "only_served" may know it (conf/served.h).
 *
 * Such a backup gets no hidden row, and its cursor passes them. If it names a hidden path itself, we act
 * as if the catalog had no row there, so that no answer confirms a guess.
 *
 * Tests: narrow_story.py.
 */
#include "actors/journal/feed/feed_internal.h"

#include "conf/served.h"

bool
feed_hides(const struct journal *self, unsigned b, const char *path)
{
    return narrow_hides(self->conf, &self->conf->backups[b], view_of(path));
}

bool
feed_row_get(struct journal *self, unsigned b, const char *path, struct catalog_row *row)
{
    if (!feed_hides(self, b, path))
        return catalog_row_get(self->catalog, path, row);
    *row = (struct catalog_row){ .path = path, .kind = REMOVE, .attributes = view_of("") };
    return false;
}

/* ---- waits ----------------------------------------------------------------------------------- */

struct pending_search {
    struct journal *journal;
    unsigned backup;
    uint64_t least_seq;
    bool is_found;
};

static bool
find_pending(void *context, const struct catalog_row *row)
{
    struct pending_search *search = context;

    search->is_found =
        row->seq >= search->least_seq && !feed_hides(search->journal, search->backup, row->path);
    return !search->is_found;
}

/* Return true if the backup may lack a row of its own from this change on. */
static bool
may_lack_rows(struct journal *self, unsigned b, uint64_t least_seq)
{
    const struct feed *feed = &self->feeds->at[b];
    struct pending_search search = { self, b, least_seq, .is_found = false };

    if (feed->failed > 0 || least_seq > journal_settled_seq(self))
        return true;
    catalog_brief_rows_after(self->catalog, feed->record.cursor, find_pending, &search);
    return search.is_found;
}

/*
 * A number or a directory above the buckets does not tell whom it concerns. A backup that has passed the
 * number, or that is open and may have other work, then takes part as usual.
 */
static bool
is_concerned(struct journal *self, unsigned b, const struct message_await *m)
{
    const struct feed *feed = &self->feeds->at[b];

    if (m->seq > 0)
        return feed->record.complete_seq >= m->seq || may_lack_rows(self, b, m->seq);
    if (m->path.length > 0 && narrow_hides(self->conf, &self->conf->backups[b], m->path))
        return false;
    if (m->path.length > 0 && !narrow_leaves_out(self->conf, &self->conf->backups[b], m->path))
        return true;
    return feed->session.is_open || feed_is_filling(self, b) || may_lack_rows(self, b, 0);
}

uint64_t
narrow_unconcerned(struct journal *self, const struct message_await *m)
{
    uint64_t set = 0;

    for (unsigned b = 0; b < self->backup_count; b++)
        set |= (uint64_t) (self->conf->backups[b].is_narrow && !is_concerned(self, b, m)) << b;
    return set;
}
