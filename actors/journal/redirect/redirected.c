/*
 * redirected - the journal's records of redirected files.
 *
 * A redirected file has a row in the catalog's table `away`. Backups (the "keepers") store
 * the content, and the primary has only a stub.
 *
 *     change of the path               effect on the row
 *     -----------------------------    ------------------------------------------------
 *     PUT, or RENAME to the path,      new row: the content is on the primary, and
 *       if a policy redirects it         offload.c will move it
 *     STUB                             the primary has only a stub
 *     RENAME of a stub or directory    the row moves; the content stays in place
 *     any other change                 the row is deleted
 *
 * The content id is the seq of the change that wrote the content. So the location of
 * the content does not depend on the file name, and ids are unique.
 */

#include "actors/journal/redirect/offload_internal.h"

#include "actors/policy/plan.h"
#include "actors/store/store.h"
#include "backends/encrypted/encrypted.h"
#include "backends/tiered/tiered.h"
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

/* ---- attributes ----------------------------------------------------------------------- */

void
redirected_open_attributes(const struct journal *self, const char *path, struct view text,
    struct attributes *plain)
{
    attributes_fill(plain, text);
    if (self->primary.encrypted.keys)
        attributes_decrypt(self->primary.encrypted.keys, path, plain);
}

void
redirected_note_attributes(struct journal *self, const char *path, uint64_t content_id,
    struct view text)
{
    struct attributes attributes;

    redirected_open_attributes(self, path, text, &attributes);
    if (is_encrypting(&self->primary.encrypted))
        attributes_encrypt(self->primary.encrypted.keys, path, &attributes);
    catalog_attributes_put(self->catalog, content_id, attributes_view(&attributes));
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

    if (is_known && redirected.is_stub)
        map_changes(self, path);
    if (is_known || is_tree)
        catalog_redirected_forget(self->catalog, path);
}

/* The primary has new content at `path`. Add a row if a policy redirects the file. */
static void
note_content(struct journal *self, const char *path, const struct op *op)
{
    const struct conf_targets *targets;

    forget(self, path, false);
    if (!plan_redirect(self->conf, path, op->size, &targets))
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
note_stub(struct journal *self, const struct op *op)
{
    put(self,
        &(struct catalog_redirected){ .path = op->path,
            .content_id = op->content_id,
            .keepers = body_view(&op->body),
            .size = op->size,
            .mtime_ns = op->mtime_ns,
            .mode = op->mode,
            .is_stub = true,
            .is_open = true });
    redirected_note_attributes(self, op->path, op->content_id, op_attributes(op));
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
    if (op->was_ns) /* a crash can undo the recall that came before */
        redirected_note_attributes(self, op->path, redirected.content_id, op_attributes(op));
}

static void
note_rename(struct journal *self, const struct op *op)
{
    forget(self, op->to, op->inode != 0);
    if (op->content_id != 0) {
        map_changes(self, op->path);
        map_changes(self, op->to);
    }
    if (op->inode != 0)
        maps_moved(self, op->path, op->to);
    if (op->inode != 0 || op->content_id != 0) {
        catalog_redirected_move(self->catalog, op->path, op->to);
        return;
    }
    forget(self, op->path, false);
    note_content(self, op->to, op);
}

static void
note(struct journal *self, const struct op *op)
{
    switch (op->kind) {
    case PUT: note_content(self, op->path, op); break;
    case STUB: note_stub(self, op); break;
    case CHMOD: note_mode(self, op); break;
    case RENAME: note_rename(self, op); break;
    case REMOVE:
    case REMOVE_TREE: forget(self, op->path, op->kind == REMOVE_TREE); break;
    case MKDIR:
    case LINK:
    case CHANGE_KINDS: break;
    }
}

/*
 * Recovery repeats every change after the checkpoint, also in this table. So the checkpoint in
 * progress must not contain later changes.
 */
static bool
must_wait(const struct journal *self, uint64_t seq)
{
    return self->is_checkpointing && seq > self->pending_seq;
}

void
redirected_note(struct journal *self, const struct op *op)
{
    struct op *copy;

    if (!self->offload.are_used)
        return;
    if (!must_wait(self, op->seq)) {
        note(self, op);
        return;
    }
    copy = memory_new(sizeof *copy);
    *copy = (struct op){ .seq = op->seq,
        .kind = op->kind,
        .path = memory_copy(op->path, strlen(op->path)),
        .to = op->to ? memory_copy(op->to, strlen(op->to)) : NULL,
        .size = op->size,
        .mtime_ns = op->mtime_ns,
        .inode = op->inode,
        .content_id = op->content_id,
        .mode = op->mode,
        .was_ns = op->was_ns };
    op_set_attributes(copy, op_attributes(op));
    body_share(&copy->body, &op->body);
    DL_APPEND(self->offload.later, copy);
}

void
redirected_doubt(struct journal *self, const char *path)
{
    struct catalog_redirected redirected;

    if (self->offload.are_used && catalog_redirected_get(self->catalog, path, &redirected) &&
        redirected.is_stub)
        garbage_tidy(self, path, redirected.content_id);
}

/* Queue the recall after the deferred changes, which may have moved the file. */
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
    if (self->offload.later == op)
        redirected_catch_up(self);
}

void
redirected_catch_up(struct journal *self)
{
    struct op *op, *next;

    DL_FOREACH_SAFE(self->offload.later, op, next)
    {
        DL_DELETE(self->offload.later, op);
        if (op->request > 0)
            offload_recall(self, op);
        else
            note(self, op);
        op_free(&op);
    }
}

/* True if a deferred change affects the path. The table does not have that change yet. */
static bool
has_changed(const struct journal *self, const char *path)
{
    const struct op *op;

    DL_FOREACH(self->offload.later, op)
    if (path_overlaps(view_of(path), view_of(op->path)) ||
        (op->to && path_overlaps(view_of(path), view_of(op->to))))
        return true;
    return false;
}

/*
 * The router has looked up the file and holds the path lock. If the file differs or is gone, the
 * primary applied a change after reporting its failure, and the table has the previous file. An
 * equal file proves little: renames may have moved the file away and back, and then the file soon
 * gets another row.
 */
enum outcome
redirected_check(struct journal *self, struct op *op, struct report *report)
{
    const struct conf_targets *targets;
    struct catalog_redirected redirected;

    if (has_changed(self, op->path) ||
        !catalog_redirected_get(self->catalog, op->path, &redirected) ||
        redirected.content_id != op->content_id || redirected.is_stub)
        return report_set(report, REFUSED, CAUSE_CONFLICT, "%s has changed since", op->path);
    if (op->size == SIZE_UNKNOWN) {
        forget(self, op->path, false);
        return report_set(report, REFUSED, CAUSE_NOT_FOUND, "there is no %s", op->path);
    }
    if (redirected.size != op->size || !mtime_is_near(op->mtime_ns, redirected.mtime_ns)) {
        migrate_redirect(self, op->path, op->size, op->mtime_ns, op->mode);
        return report_set(report, REFUSED, CAUSE_CONFLICT, "%s is not what it was to be", op->path);
    }
    if (!plan_redirect(self->conf, op->path, op->size, &targets)) /* asked for before a reload */
        return report_set(report, REFUSED, CAUSE_CONFLICT, "%s is to stay by now", op->path);
    if (redirected.keepers.length == 0)
        return report_set(report, REFUSED, CAUSE_CONFLICT, "nobody keeps %s yet", op->path);
    op->mtime_ns = redirected.mtime_ns; /* not rounded, as on the keepers */
    body_copy(&op->body, redirected.keepers);
    return DONE;
}

/* ---- startup --------------------------------------------------------------------------- */

struct loading {
    struct journal *journal;
    struct backend *primary;
    uint64_t last;
    uint64_t stubs;
};

/* After a change of the keys or of the encryption, the catalog gets the new form at once. */
static void
load_attributes(struct journal *self, const struct catalog_redirected *redirected,
    struct attributes *plain)
{
    const struct encrypted_args *encrypted = &self->primary.encrypted;
    struct attributes stored;

    catalog_attributes_get(self->catalog, redirected->content_id, &stored);
    redirected_open_attributes(self, redirected->path, attributes_view(&stored), plain);
    if (plain->length > 0 && encrypted->keys &&
        (keys_count(encrypted->keys) > 1 ||
            attributes_are_encrypted(attributes_view(&stored)) != is_encrypting(encrypted)))
        redirected_note_attributes(self, redirected->path, redirected->content_id,
            attributes_view(plain));
}

static void
load_one(void *context, const struct catalog_redirected *redirected)
{
    struct loading *loading = context;
    struct attributes attributes;

    loading->last = redirected->content_id;
    loading->stubs += redirected->is_stub;
    if (!redirected->is_stub)
        return;
    load_attributes(loading->journal, redirected, &attributes);
    tiered_know(loading->primary, redirected->path,
        &(struct entry){ .mode = redirected->mode,
            .size = redirected->size,
            .mtime_ns = redirected->mtime_ns,
            .content_id = redirected->content_id },
        attributes_view(&attributes));
}

enum outcome
redirected_load(struct journal *self, struct report *report)
{
    struct backend_args args = self->primary;
    struct loading loading = { .journal = self };
    enum outcome outcome;

    if (!self->offload.are_used)
        return DONE;
    assert(self->primary_kind == tiered_kind(args.wraps));
    args.is_reader = true;
    outcome = self->primary_kind->open(&loading.primary, &args, report);
    if (outcome != DONE)
        return outcome;
    while (catalog_redirected_files(self->catalog, false, loading.last, 1024, load_one, &loading) ==
        1024)
        ;
    self->primary_kind->close(&loading.primary);
    LOG(INFO, "stubs_known", "files=%" PRIu64, loading.stubs);
    return DONE;
}

/* ---- finding the keepers ----------------------------------------------------------------- */

struct naming {
    struct view keepers;
    char names[REPORT_TEXT_BYTES / 2];
};

static void
name_absent(void *context, const struct catalog_backup *row)
{
    struct naming *naming = context;
    size_t used = strlen(naming->names);

    if (catalog_is_keeper(naming->keepers, row->id))
        snprintf(naming->names + used, sizeof naming->names - used, "%s%s", used ? ", " : "",
            row->name);
}

/* Keepers that are up come first. Within both groups, keep the order of the targets. */
static size_t
order_keepers(struct journal *self, struct view keepers, uint64_t order[BACKUPS_MAX])
{
    size_t count = 0;

    for (unsigned down = 0; down < 2; down++)
        for (size_t i = 0; i + 4 <= keepers.length; i += 4) {
            uint64_t set = journal_targets(self, (struct view){ keepers.at + i, 4 });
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

void
on_locate(void *arg, struct envelope *envelope)
{
    const struct message_locate *m = &envelope_message(envelope)->locate;
    struct journal *self = arg;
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
        naming.keepers = redirected.keepers;
        count = order_keepers(self, redirected.keepers, order);
        if (count == 0) /* no keeper is configured */
            catalog_backups(self->catalog, name_absent, &naming);
    }
    if (m->damaged && count > 0)
        journal_mend_primary(self, path);
    body_init(&paths);
    if (count > 0 && fingerprint_is_known(&wanted))
        pack_paths(self, path, m->content_id != 0, &paths);
    free(path);
    host_post(self->host, "reader",
        &(struct message){
            .tag = LOCATED,
            .located = { .ticket = m->ticket,
                .keepers = { (const char *) order, count * sizeof *order },
                .absent = view_of(naming.names),
                .wanted = fingerprint_view(&wanted) },
        },
        &paths);
}
