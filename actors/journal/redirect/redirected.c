/*
 * redirected - the journal's records of redirected files.
 *
 * A redirected file has a row in the catalog's table `redirected`. Backups (the "keepers") store
 * the content, and the primary releases its own copy.
 *
 *     change of the path               effect on the row
 *     -----------------------------    ------------------------------------------------
 *     PUT, or RENAME to the path,      new row: the content is on the primary, and
 *       if a policy redirects it         offload.c will move it
 *     RELEASE                          the primary no longer has the content
 *     RENAME of a released file,       the row moves; the content stays in place
 *     or of a directory              (but see crossing.c)
 *     any other change                 the row is deleted
 *
 * The content id is the seq of the change that wrote the content. So the location of
 * the content does not depend on the file name, and ids are unique.
 */

#include "actors/journal/redirect/offload_internal.h"

#include "actors/policy/rules.h"
#include "backends/place/place.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/mtime.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>
#include <utlist.h>

enum { FORMER_PATHS_MAX = 64 }; /* at which a backup that lags is searched for a copy */

void
redirected_note_id(void *context, const struct catalog_redirected *redirected)
{
    *(uint64_t *) context = redirected->content_id;
}

/* A number in the catalog. Backups may keep unknown content after the last redirect is gone. */
#define WERE_USED "redirects_used"

/* After a crash, each open file may have an unknown keeper. Generated ids are above all seqs. */
void
redirected_open(struct journal *self)
{
    self->offload.are_used |= self->conf->redirects || catalog_has_redirected(self->catalog) ||
        catalog_number(self->catalog, WERE_USED) > 0;
    if (self->offload.are_used)
        catalog_note_number(self->catalog, WERE_USED, 1);
    self->offload.due_ms = self->offload.are_used ? 0 : UINT64_MAX;
    self->offload.reachable = 0;
    self->offload.doubted = self->next_seq - 1;
    catalog_redirected_files(self->catalog, true, self->offload.doubted, INT32_MAX,
        redirected_note_id, &self->offload.doubted);
}

uint64_t
content_id_now(void)
{
    return CONTENT_ID_GENERATED |
        clock_wall_ns() % CONTENT_ID_GENERATED; /* the catalog has 63 bits */
}

uint64_t
content_id_generate(struct journal *self)
{
    const uint64_t now = content_id_now();

    self->offload.generated_id =
        now > self->offload.generated_id ? now : self->offload.generated_id + 1;
    return self->offload.generated_id;
}

/* ---- following the primary's changes ------------------------------------------------ */

/* If the catalog fails here, the next checkpoint fails and reports the cause. */
static void
put(struct journal *self, const struct catalog_redirected *redirected)
{
    struct report report;

    catalog_redirected_put(self->catalog, redirected, &report);
    if (redirected->is_open)
        offload_soon(self);
}

/* Forget the row of the path and, for a directory, the rows below. */
static void
forget(struct journal *self, const char *path, bool is_tree)
{
    struct catalog_redirected redirected;
    bool is_known = catalog_redirected_get(self->catalog, path, &redirected);

    if (is_known && redirected.is_released)
        map_changes(self, path);
    if (is_known || is_tree)
        catalog_redirected_forget(self->catalog, path);
}

/* The primary has new content at `path`. Add a row if a policy redirects the file. */
static void
note_content(struct journal *self, const char *path, const struct op *op)
{

    forget(self, path, false);
    if (!rules_redirect_targets(self->conf, path, op->size))
        return;
    put(self,
        &(struct catalog_redirected){ .path = path,
            .content_id = op->seq,
            .size = op->size,
            .mtime_ns = op->mtime_ns,
            .mode = op->mode,
            .is_open = true });
}

/* The row may be missing or different: a crash loses generated content ids. */
static void
note_released(struct journal *self, const struct op *op)
{
    struct catalog_redirected known;

    if (catalog_redirected_get(self->catalog, op->path, &known) && known.is_released &&
        known.content_id == op->content_id)
        return; /* the checkpoint has caught the change */

    put(self,
        &(struct catalog_redirected){ .path = op->path,
            .content_id = op->content_id,
            .holders = body_view(&op->body),
            .size = op->size,
            .mtime_ns = op->mtime_ns,
            .mode = op->mode,
            .is_released = true,
            .is_open = true });
    map_changes(self, op->path);
}

static void
note_mode(struct journal *self, const struct op *op)
{
    struct catalog_redirected redirected;

    if (!catalog_redirected_get(self->catalog, op->path, &redirected))
        return;
    redirected.mode = op->mode;
    if (op->was_ns)
        redirected.mtime_ns = op->mtime_ns;
    put(self, &redirected);
}

static void
note_rename(struct journal *self, const struct op *op)
{
    forget(self, op->to, op->is_directory);
    if (op->content_id != 0) {
        map_changes(self, op->path);
        map_changes(self, op->to);
    }
    if (op->is_directory)
        maps_moved(self, op->path, op->to);
    if (op->is_directory || op->content_id != 0) {
        catalog_redirected_move(self->catalog, op->path, op->to);
        crossing_note(self, op);
        return;
    }
    forget(self, op->path, false);
    note_content(self, op->to, op);
}

void
redirected_note(struct journal *self, const struct op *op)
{
    if (!self->offload.are_used)
        return;
    if (op->content_id != 0 && op->seq > self->offload.released_seq)
        self->offload.released_seq = op->seq;
    switch (op->kind) {
    case PUT: note_content(self, op->path, op); break;
    case RELEASE: note_released(self, op); break;
    case CHMOD: note_mode(self, op); break;
    case RENAME: note_rename(self, op); break;
    case REMOVE:
    case REMOVE_TREE: forget(self, op->path, op->kind == REMOVE_TREE); break;
    case MKDIR:
    case LINK: break;
    }
}

void
redirected_doubt(struct journal *self, const char *path)
{
    struct catalog_redirected redirected;

    if (self->offload.are_used && catalog_redirected_get(self->catalog, path, &redirected) &&
        redirected.is_released)
        garbage_tidy(self, path, redirected.content_id);
}

/*
 * Recovery takes the content away again for each record after the checkpoint. So the checkpoint in
 * progress must not catch a recall that follows such a record.
 */
void
on_recall(void *arg, struct envelope *envelope)
{
    const struct message_recall *m = &envelope_message(envelope)->recall;
    struct journal *self = arg;
    struct op *op = memory_new(sizeof *op);

    op->request = m->request;
    op->path = view_dup(m->path);
    op->rewrites = m->rewrite;
    op->is_damaged = m->damaged;
    body_init(&op->body);
    DL_APPEND(self->offload.later, op);
    if (!self->is_checkpointing || self->offload.released_seq <= self->pending_seq)
        redirected_catch_up(self);
}

void
redirected_catch_up(struct journal *self)
{
    struct op *op, *next;

    DL_FOREACH_SAFE(self->offload.later, op, next)
    {
        DL_DELETE(self->offload.later, op);
        offload_recall(self, op);
        op_free(&op);
    }
}

/*
 * The op describes the file on the primary, and the path is locked. If the file differs or is gone, the
 * primary applied a change after reporting its failure, and the table has the previous file. An
 * equal file proves little: renames may have moved the file away and back, and then the file soon
 * gets another row.
 */
enum outcome
redirected_check(struct journal *self, struct op *op, struct report *report)
{
    struct catalog_redirected redirected;

    if (!catalog_redirected_get(self->catalog, op->path, &redirected) ||
        redirected.content_id != op->content_id || redirected.is_released)
        return report_set(report, REFUSED, CAUSE_CONFLICT, "%s has changed since", op->path);
    if (op->size == SIZE_UNKNOWN) {
        forget(self, op->path, false);
        return report_set(report, REFUSED, CAUSE_NOT_FOUND, "there is no %s", op->path);
    }
    if (redirected.size != op->size || !mtime_is_near(op->mtime_ns, redirected.mtime_ns)) {
        migrate_redirect(self, op->path, op->size, op->mtime_ns, op->mode);
        return report_set(report, REFUSED, CAUSE_CONFLICT, "%s is not what it was to be", op->path);
    }
    if (!rules_redirect_targets(self->conf, op->path, op->size)) /* asked for before a reload */
        return report_set(report, REFUSED, CAUSE_CONFLICT, "%s is to stay by now", op->path);
    if (!journal_targets(self, redirected.holders)) /* a reload may have removed the keeper */
        return report_set(report, REFUSED, CAUSE_CONFLICT, "nobody keeps %s yet", op->path);
    op->mtime_ns = redirected.mtime_ns; /* not rounded, as on the keepers */
    body_copy(&op->body, redirected.holders);
    return DONE;
}

/* ---- finding the keepers ----------------------------------------------------------------- */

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
        snprintf(naming->names + used, sizeof naming->names - used, "%s%s", used ? ", " : "",
            row->name);
}

struct search {
    struct journal *journal;
    struct unreachable *found;
    bool has_retired, is_found;
};

static void
see_backup(void *context, const struct catalog_backup *row)
{
    ((struct search *) context)->has_retired |= row->retired;
}

static void
see_file(void *context, const struct catalog_redirected *redirected)
{
    struct search *search = context;
    struct naming naming = { .holders = redirected->holders };

    if (search->is_found)
        return;
    search->is_found = redirected->is_released && redirected->holders.length > 0 &&
        !journal_targets(search->journal, redirected->holders);
    if (!search->is_found) {
        search->journal->offload.reachable = redirected->content_id;
        return;
    }
    catalog_backups(search->journal->catalog, name_absent, &naming);
    strcpy(search->found->backups, naming.names);
    path_to_uri_or_path(redirected->path, search->found->uri);
}

/* Each call continues the search of the previous call. */
bool
redirected_find_unreachable(struct journal *self, struct unreachable *found)
{
    enum { AT_ONCE = 256 };
    struct search search = { .journal = self, .found = found };

    if (self->offload.are_used && !self->node.standby)
        catalog_backups(self->catalog, see_backup, &search);
    while (search.has_retired && !search.is_found &&
        catalog_redirected_files(self->catalog, false, self->offload.reachable, AT_ONCE, see_file,
            &search) == AT_ONCE)
        ;
    return search.is_found;
}

/* Keepers that are up come first. Within both groups, keep the order of the targets. */
static size_t
order_keepers(struct journal *self, struct view holders, uint64_t order[BACKUPS_MAX])
{
    size_t count = 0;

    for (unsigned down = 0; down < 2; down++)
        for (size_t i = 0; i + 4 <= holders.length; i += 4) {
            uint64_t set = journal_targets(self, (struct view){ holders.at + i, 4 });
            unsigned b = set ? (unsigned) __builtin_ctzll(set) : 0;

            if (set && self->feeds[b].session.is_open != down && count < BACKUPS_MAX)
                order[count++] = self->conf->backups[b].serial;
        }
    return count;
}

/* A backup that lags has its copy under a former name. */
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

struct fingerprint
redirected_wanted(struct journal *self, const struct catalog_redirected *redirected)
{
    struct fingerprint wanted;
    struct catalog_row row;

    catalog_row_get(self->catalog, redirected->path, &row);
    wanted = row_fingerprint(&row);
    if (fingerprint_fits(&wanted, redirected->size, redirected->mtime_ns))
        return wanted;
    return (struct fingerprint){ .size = redirected->size };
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
        wanted = rows_wanted(self, path);
    if (m->damaged) {
        count = reads_for_damage(self, path, fingerprint_is_known(&wanted), order);
    } else if (m->content_id &&
        catalog_redirected_find(self->catalog, m->content_id, &redirected)) {
        redirected.path = path;
        wanted = redirected_wanted(self, &redirected);
        naming.holders = redirected.holders;
        count = order_keepers(self, redirected.holders, order);
        if (count == 0) /* no keeper is configured */
            catalog_backups(self->catalog, name_absent, &naming);
    }
    if (m->repairs || (m->edited && catalog_finding_at(self->catalog, 0, path) == FINDING_KINDS))
        journal_repair_primary(self, path); /* makes the finding, and leaves an edit alone */
    body_init(&paths);
    if (count > 0 && fingerprint_is_known(&wanted))
        pack_paths(self, path, m->content_id != 0, &paths);
    free(path);
    host_post(self->host, "reader",
        &(struct message){
            .tag = LOCATED,
            .located = { .ticket = m->ticket,
                .holders = { (const char *) order, count * sizeof *order },
                .absent = view_of(naming.names),
                .wanted = fingerprint_view(&wanted) },
        },
        &paths);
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
    DL_APPEND(self->locates, locate);
}

void
locates_answer(struct journal *self)
{
    struct locate *locate, *next;

    DL_FOREACH_SAFE(self->locates, locate, next)
    {
        if (journal_done_seq(self) < locate->seq && journal_is_changing(self, locate->path))
            continue;
        send_located(self, &locate->asked);
        DL_DELETE(self->locates, locate);
        free(locate);
    }
}

void
locates_free(struct journal *self)
{
    struct locate *locate, *next;

    DL_FOREACH_SAFE(self->locates, locate, next)
    {
        free(locate);
    }
}
