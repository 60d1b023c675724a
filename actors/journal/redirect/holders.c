/*
 * holders - tracks which backups store the content of a redirected file.
 *
 * A backup keeps the content as long as the file's row names it (actors/backup/redirect/target.h).
 * A row names the targets of its rule, and also its present holders (feed/offers.c).
 *
 *     a backup becomes a holder    when it has applied the row and hashed its copy
 *     and stops being a holder     within a checkpoint, when all targets have applied the row, or
 *                                    when the primary has the content again
 *
 * The log records holders only in a RELEASE, so a crash may make us forget a new one. That is
 * harmless, because we ask the backup again. The opposite must never happen: see holders_save().
 */

#include "actors/journal/redirect/redirect_internal.h"

#include "actors/journal/feed/feed.h"
#include "actors/journal/rows/findings.h"
#include "actors/journal/rows/rows.h"
#include "actors/policy/rules.h"
#include "backends/place/place.h"
#include "base/memory.h"

#include <stdlib.h>
#include <string.h>

/* A file whose content is about to leave the primary, or its former holders. */
struct pending_move {
    UT_hash_handle hh;
    uint64_t content_id;
    uint64_t position; /* of the row */
    uint64_t hashed;   /* the backups that have hashed their copies for that row */
};

/* ---- the next step of a file ------------------------------------------------------------------ */

static struct pending_move *
pending_move_find(struct journal *self, uint64_t content_id)
{
    struct pending_move *move;

    HASH_FIND(hh, self->redirects->pending_moves, &content_id, sizeof content_id, move);
    return move;
}

static struct pending_move *
pending_move_begin(struct journal *self, uint64_t content_id)
{
    struct pending_move *move = pending_move_find(self, content_id);

    if (move)
        return move;
    move = memory_new(sizeof *move);
    move->content_id = content_id;
    HASH_ADD(hh, self->redirects->pending_moves, content_id, sizeof content_id, move);
    return move;
}

void
pending_move_end(struct journal *self, uint64_t content_id)
{
    struct pending_move *move = pending_move_find(self, content_id);

    if (move)
        HASH_DEL(self->redirects->pending_moves, move);
    free(move);
}

void
pending_moves_drop(struct journal *self)
{
    while (self->redirects->pending_moves)
        pending_move_end(self, self->redirects->pending_moves->content_id);
}

struct offload_facts
holders_facts(struct journal *self, const struct catalog_redirected *file)
{
    const struct pending_move *move = pending_move_find(self, file->content_id);
    const struct fingerprint version = redirected_fingerprint(self, file);
    struct offload_facts facts = { .is_released = file->is_released,
        .is_moved = file->is_moved,
        .has_hash = fingerprint_is_known(&version),
        .targets = rules_redirect_targets(self->conf, file->path, file->size),
        .holders = journal_set_of_ids(self, file->holders) };
    struct catalog_row row;

    catalog_row_get(self->catalog, file->path, &row);
    facts.may_get_hash =
        row.is_uncertain || (row_is_file(&row) && content_hash_view(row.hash).length == 0);
    facts.hashed = move && move->position == row.position ? move->hashed : 0;
    for (unsigned b = 0; b < self->backup_count; b++)
        if ((facts.targets >> b & 1) && !feed_lacks(self, b, &row) && !feed_excludes(self, b, &row))
            facts.applied |= UINT64_C(1) << b;
    return facts;
}

/* ---- a new holder ----------------------------------------------------------------------------- */

/* Return a backup's place in the rule's list of targets. Backups that are not in it come last. */
static size_t
rank(const struct conf_targets *targets, uint64_t backup)
{
    size_t i = 0;

    while (targets && i < targets->count && !(backup >> targets->at[i] & 1))
        i++;
    return i;
}

/*
 * Insert a holder in the order of the rule's targets, which is the order in which readers try them.
 * If the list is full, its last entry drops out.
 */
static void
holders_add(struct journal *self, struct redirected_copy *copy, unsigned backup)
{
    const uint64_t added = UINT64_C(1) << backup;
    struct catalog_redirected *file = &copy->file;
    const size_t length = MIN(file->holders.length, sizeof copy->holders - HOLDER_ID_BYTES);
    const struct conf_targets *targets;
    size_t at = 0;

    if (catalog_is_holder(file->holders, self->ids[backup]))
        return;
    rules_redirect(self->conf, file->path, file->size, &targets);
    while (at < length &&
        rank(targets,
            journal_set_of_ids(self, (struct view){ copy->holders + at, HOLDER_ID_BYTES })) <=
            rank(targets, added))
        at += HOLDER_ID_BYTES;
    memmove(copy->holders + at + HOLDER_ID_BYTES, copy->holders + at, length - at);
    journal_ids_of_set(self, added, copy->holders + at);
    file->holders.length = length + HOLDER_ID_BYTES;
    if (file->is_released)
        map_changes(self, file->path);
}

/*
 * Make the backup a holder if it has hashed its copy for the path's current row. A result for an
 * earlier row says nothing about the present file, so we ignore it.
 *
 * There is one exception. A file imported from OpenViking has no hash until we have read it from a
 * holder, so its first holder can only be judged by size and time.
 */
void
holders_take_result(struct journal *self, unsigned backup, const char *path,
    const struct message_result *m)
{
    const bool is_hashed = m->hashed && m->outcome == DONE;
    bool was_holder;
    char content_path[REDIRECTED_PATH_BYTES];
    struct redirected_copy copy;
    struct catalog_row row;

    if (!catalog_row_get(self->catalog, path, &row) || row.position != m->position ||
        !redirected_find(self, m->content_id, &copy) || strcmp(copy.path, path) != 0)
        return;
    if (!feed_is_named(self, backup, &copy.file)) {
        redirected_renew_row(self, path); /* tells the backup that it is no longer named */
        return;
    }
    was_holder = catalog_is_holder(copy.file.holders, self->ids[backup]);
    if (!is_hashed && was_holder)
        return;
    if (is_hashed) {
        struct pending_move *move = pending_move_begin(self, m->content_id);

        if (move->position != row.position)
            move->hashed = 0;
        move->hashed |= UINT64_C(1) << backup;
        move->position = row.position;
        holders_add(self, &copy, backup);
        finding_clear(self, 1 + backup, redirected_path(content_path, m->content_id));
    } else if (copy.file.is_released && content_hash_view(row.hash).length == 0) {
        holders_add(self, &copy, backup);
        inspection_soon(self);
    }
    copy.file.is_open = true;
    redirected_put(self, &copy.file);
    if (copy.file.is_released && !was_holder &&
        catalog_is_holder(copy.file.holders, self->ids[backup]))
        redirected_replicate(self, path);
}

/* ---- a new session ---------------------------------------------------------------------------- */

bool
holders_may_ask(const struct journal *self, unsigned backup)
{
    return feed_of(self, backup)->session.is_open &&
        HASH_COUNT(feed_of(self, backup)->suspects) < SUSPECTS_MAX;
}

/*
 * Find out whether the backup holds a released file, if we know no holder of it or one of them is
 * no longer in use. That happens after an import, a recovery or a change of disks.
 */
static void
search(struct journal *self, unsigned backup, struct catalog_redirected *file)
{
    const uint64_t holders = journal_set_of_ids(self, file->holders);
    const bool is_target = rules_redirect_targets(self->conf, file->path, file->size) >> backup & 1;
    const bool has_absent_holder =
        (size_t) __builtin_popcountll(holders) < file->holders.length / HOLDER_ID_BYTES;

    if (!file->is_released || (holders >> backup & 1))
        return;
    if (holders == 0)
        feed_check(self, backup, file->path);
    if (is_target && has_absent_holder && !file->is_open) {
        file->is_open = true;
        redirected_put(self, file);
    }
}

bool
holders_search(struct journal *self)
{
    struct redirected_copy copy;
    bool has_more = false;

    for (unsigned b = 0; b < self->backup_count; b++) {
        uint64_t *after = &self->redirects->searched[b];

        if (self->backups[b].is_fresh || self->conf->backups[b].is_standby ||
            !holders_may_ask(self, b))
            continue;
        for (int i = 0; i < BATCH && *after != UINT64_MAX; i++) {
            *after = redirected_next(self, ALL_REDIRECTED, *after, &copy) ? copy.file.content_id
                                                                          : UINT64_MAX;
            if (*after != UINT64_MAX)
                search(self, b, &copy.file);
        }
        has_more |= *after != UINT64_MAX;
    }
    return has_more;
}

/*
 * The backup now uses another disk, so the hashes from the old one no longer count. The maps that
 * name this backup must be written again, because the two disks may hold different files.
 */
void
holders_change_disk(struct journal *self, unsigned backup)
{
    struct redirected_copy copy = { .file.content_id = 0 };

    pending_moves_drop(self);
    while (redirected_next(self, ALL_REDIRECTED, copy.file.content_id, &copy))
        if (copy.file.is_released && catalog_is_holder(copy.file.holders, self->ids[backup]))
            map_changes(self, copy.path);
}

/* ---- former holders --------------------------------------------------------------------------- */

void
holders_drop_soon(struct journal *self, uint64_t content_id)
{
    pending_move_begin(self, content_id);
    journal_commit_soon(self);
}

static void
keep_only_targets(struct journal *self, struct redirected_copy *copy, uint64_t targets)
{
    copy->file.holders.length = 0;
    for (unsigned b = 0; b < self->backup_count; b++)
        if (targets >> b & 1)
            holders_add(self, copy, b);
    redirected_put(self, &copy->file);
}

/*
 * Drop the file's former holders if that is its next step. Returns true if the move stays pending.
 */
static bool
drop_former_holders(struct journal *self, struct redirected_copy *copy)
{
    const struct offload_facts facts = holders_facts(self, &copy->file);
    const enum offload_step step = decide_offload(facts);

    if (step == OFFLOAD_RELEASE || journal_is_changing(self, copy->path))
        return true;
    if (step == OFFLOAD_DROP_FORMER)
        keep_only_targets(self, copy, facts.targets);
    else if (step == OFFLOAD_FORGET)
        catalog_redirected_forget(self->catalog, copy->path);
    else
        return false;
    redirected_renew_row(self, copy->path);
    return false;
}

/* Clear the findings about content that the backup no longer holds. */
static void
clear_former_findings(struct journal *self, unsigned backup)
{
    struct catalog_finding finding = { .path = REDIRECTED_DIRECTORY };
    char owner[PATH_BYTES_MAX + 1];

    while (catalog_finding_next(self->catalog, self->ids[backup], &finding) &&
        redirected_id(view_of(finding.path)) != 0)
        if (finding_is_wrong_copy(finding.kind) &&
            !finding_owner(self, 1 + backup, finding.path, owner))
            finding_clear(self, 1 + backup, finding.path);
}

/*
 * Drop former holders. We do this only right before a checkpoint commits, so that the reason for
 * dropping a holder is durable before any backup sees the new row. If we did it at once:
 *
 *     1. A file has left its rule, and we recall it. A recall is not logged.
 *     2. The holder gets a row that no longer names it, and frees the content.
 *     3. The server crashes before the next checkpoint.
 *     4. The catalog says again that the file is released, and names a holder that has given it up.
 *
 * This serves invariant 3.
 * Test: a_holder_keeps_the_content_until_the_recall_is_durable, in offload_test.c.
 */
void
holders_save(struct journal *self)
{
    struct pending_move *move, *next;
    struct redirected_copy copy;

    HASH_ITER(hh, self->redirects->pending_moves, move, next)
    {
        if (!redirected_find(self, move->content_id, &copy) || !drop_former_holders(self, &copy))
            pending_move_end(self, move->content_id);
    }
    for (unsigned b = 0; b < self->backup_count && self->redirects->are_used; b++)
        clear_former_findings(self, b);
}
