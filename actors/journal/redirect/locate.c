/*
 * locate - tells the reader which backups can supply a released or damaged file.
 *
 * A LOCATE waits for the changes of its path that are already in progress. Without this wait:
 *
 *     1. A client's write reaches the primary, but we have not updated the row yet.
 *     2. The reader finds that the file does not match its row, and sends a LOCATE.
 *     3. We answer at once. The row is still the old one, so the reader takes the write for damage.
 *
 * This serves invariant 5.
 * Test: a_locate_is_answered_after_the_change_in_progress, in journal_test.c.
 */

#include "actors/journal/redirect/redirect_internal.h"

#include "actors/journal/feed/feed.h"
#include "actors/journal/rows/rows.h"
#include "base/memory.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

enum { FORMER_PATHS_MAX = 64 }; /* at which we look for the copy on a lagging backup */

struct naming {
    struct view holders;
    char names[REPORT_TEXT_BYTES / 2];
};

static void
name_absent(void *context, const struct catalog_backup *row)
{
    struct naming *naming = context;
    size_t used = strlen(naming->names);

    if (catalog_is_holder(naming->holders, row->id))
        snprintf(naming->names + used, sizeof naming->names - used, "%s'%s'", used ? ", " : "",
            row->name);
}

struct holder_search {
    struct journal *journal;
    struct unreachable *found;
    bool has_retired, is_found;
};

static void
see_backup(void *context, const struct catalog_backup *row)
{
    ((struct holder_search *) context)->has_retired |= row->retired;
}

static void
see_file(void *context, const struct catalog_redirected *redirected)
{
    struct holder_search *search = context;
    struct naming naming = { .holders = redirected->holders };

    if (search->is_found)
        return;
    search->is_found = redirected->is_released && redirected->holders.length > 0 &&
        !journal_set_of_ids(search->journal, redirected->holders);
    if (!search->is_found) {
        search->journal->redirects->reachable = redirected->content_id;
        return;
    }
    catalog_backups(search->journal->catalog, name_absent, &naming);
    strcpy(search->found->backups, naming.names);
    path_to_uri_or_path(redirected->path, search->found->uri);
}

/*
 * Find a released file none of whose holders is configured. Each call continues where the previous
 * one stopped.
 */
bool
redirected_find_unreachable(struct journal *self, struct unreachable *found)
{
    enum { AT_ONCE = 256 };
    struct holder_search search = { .journal = self, .found = found };

    if (self->redirects->are_used && !self->standby)
        catalog_backups(self->catalog, see_backup, &search);
    while (search.has_retired && !search.is_found &&
        catalog_redirected_files(self->catalog, ALL_REDIRECTED, self->redirects->reachable, AT_ONCE,
            see_file, &search) == AT_ONCE)
        ;
    return search.is_found;
}

/*
 * List the serial numbers of the holders, beginning with those that are open. Each of the two
 * groups keeps the order of the targets.
 */
static size_t
order_holders(struct journal *self, struct view holders, uint64_t order[BACKUPS_MAX])
{
    uint64_t closed[BACKUPS_MAX];
    size_t count = 0, closed_count = 0;

    for (size_t i = 0; i + HOLDER_ID_BYTES <= holders.length; i += HOLDER_ID_BYTES) {
        const uint64_t set =
            journal_set_of_ids(self, (struct view){ holders.at + i, HOLDER_ID_BYTES });
        unsigned b;

        if (set == 0)
            continue; /* this holder is not configured */
        b = (unsigned) __builtin_ctzll(set);
        if (feed_of(self, b)->session.is_open && count < BACKUPS_MAX)
            order[count++] = self->conf->backups[b].serial;
        if (!feed_of(self, b)->session.is_open && closed_count < BACKUPS_MAX)
            closed[closed_count++] = self->conf->backups[b].serial;
    }
    for (size_t i = 0; i < closed_count && count < BACKUPS_MAX; i++)
        order[count++] = closed[i];
    return count;
}

/*
 * List the backups that are not holders but may have an intact copy. We need them after a recovery,
 * when no holder is known yet, and for a file that has left its rule, because such a file reaches
 * the other backups before it returns to the primary.
 */
static size_t
list_others(struct journal *self, const struct catalog_redirected *file, uint64_t *serials)
{
    const uint64_t holders = journal_set_of_ids(self, file->holders);
    struct catalog_row row;
    size_t count = 0;

    catalog_row_get(self->catalog, file->path, &row);
    for (unsigned b = 0; b < self->backup_count; b++) {
        if (self->conf->backups[b].is_standby || feed_hides(self, b, file->path))
            continue;
        if (holders == 0 ||
            (!(holders >> b & 1) && !feed_excludes(self, b, &row) && !feed_lacks(self, b, &row)))
            serials[count++] = self->conf->backups[b].serial;
    }
    return count;
}

/*
 * Pack the paths at which a backup may have the file. If it lags behind a rename, its copy still
 * lies under a former name.
 */
static void
pack_paths(struct journal *self, const char *current, bool has_current, struct body *body)
{
    struct bytes paths = { NULL, 0, 0 };
    char path[PATH_BYTES_MAX + 1];
    uint64_t seq = self->next_seq;

    strcpy(path, current);
    if (has_current)
        bytes_add(&paths, (struct view){ path, strlen(path) + 1 });
    for (int i = 0; i < FORMER_PATHS_MAX && catalog_former_path(self->catalog, path, &seq); i++)
        bytes_add(&paths, (struct view){ path, strlen(path) + 1 });
    body_copy(body, bytes_view(&paths));
    bytes_free(&paths);
}

static bool
primary_has_finding(struct journal *self, const char *path)
{
    return catalog_finding_at(self->catalog, 0, path) != FINDING_KINDS;
}

static void
send_located(struct journal *self, const struct message_locate *m)
{
    struct naming naming = { 0 };
    uint64_t order[BACKUPS_MAX];
    struct catalog_redirected redirected;
    struct fingerprint wanted = { .size = 0 };
    char *path = view_dup(m->path);
    struct body paths;
    size_t count = 0;

    if (m->content_id == 0)
        wanted = rows_fingerprint(self, path);
    if (m->damaged) {
        count = reads_for_damage(self, path, fingerprint_is_known(&wanted), order);
    } else if (m->content_id &&
        catalog_redirected_find(self->catalog, m->content_id, &redirected)) {
        redirected.path = path;
        wanted = redirected_fingerprint(self, &redirected);
        naming.holders = redirected.holders;
        count = order_holders(self, redirected.holders, order);
        if (count == 0) /* no holder is configured */
            catalog_backups(self->catalog, name_absent, &naming);
        if (fingerprint_is_known(&wanted) && redirected.is_open && !naming.names[0])
            count += list_others(self, &redirected, order + count);
    }
    if (m->repairs || (m->edited && !primary_has_finding(self, path)))
        journal_repair_primary(self, path); /* records a finding, but leaves an edit alone */
    body_init(&paths);
    if (count > 0 && fingerprint_is_known(&wanted))
        pack_paths(self, path, m->content_id != 0, &paths);
    host_post(self->host, "reader",
        &(struct message){
            .tag = LOCATED,
            .located = { .ticket = m->ticket,
                .holders = { (const char *) order, count * sizeof *order },
                .absent = view_of(naming.names),
                .wanted = fingerprint_view(&wanted),
                .is_lost = feed_is_lost(self, path) },
        },
        &paths);
    free(path);
}

struct locate {
    struct locate *prev, *next;
    uint64_t seq; /* the last change before the request */
    struct message_locate asked;
    char path[];
};

void
on_locate(void *arg, struct envelope *envelope)
{
    const struct message_locate *m = &envelope_message(envelope)->locate;
    struct locate *locate = memory_new(sizeof *locate + m->path.length + 1);
    struct journal *self = arg;

    locate->seq = self->next_seq - 1;
    locate->asked = *m;
    locate->asked.path.at = memcpy(locate->path, m->path.at, m->path.length);
    DL_APPEND(self->redirects->locates, locate);
}

void
locates_answer(struct journal *self)
{
    struct locate *locate, *next;

    DL_FOREACH_SAFE(self->redirects->locates, locate, next)
    {
        if (journal_done_seq(self) < locate->seq && journal_is_changing(self, locate->path))
            continue;
        send_located(self, &locate->asked);
        DL_DELETE(self->redirects->locates, locate);
        free(locate);
    }
}

void
locates_free(struct journal *self)
{
    struct locate *locate, *next;

    DL_FOREACH_SAFE(self->redirects->locates, locate, next)
    {
        free(locate);
    }
}
