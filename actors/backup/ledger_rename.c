/*
 * How a RENAME affects the marks of a backup.
 *
 * If the backup's state of the old name is known, the backup renames its own files. Otherwise both
 * names are enqueued by state. A mark of the old name goes before the RENAME if the mark can be
 * sent unchanged. If not, the mark goes after the RENAME, under the new name. A mark before a
 * RENAME of its path is "detached". If such a mark fails, the later renames determine the current
 * path.
 */

#include "actors/backup/ledger_internal.h"

#include "base/memory.h"

#include <string.h>

/* Further renames are enqueued by state, so a backlog grows with paths, not with renames. */
enum { RENAMES_MAX = 1000 };

/* A rename stays in the list while a mark exists that this or a later rename may have moved. */
static void
note_rename(struct backup *b, const char *from, const char *to)
{
    if (b->rename_count == b->rename_room) {
        b->rename_room = b->rename_room ? 2 * b->rename_room : 16;
        b->renames = memory_resize(b->renames, b->rename_room * sizeof *b->renames);
    }
    b->renames[b->rename_count++] =
        (struct moved){ memory_copy(from, strlen(from)), memory_copy(to, strlen(to)) };
}

char *
ledger_by_now(const struct backup *b, const struct mark *mark, const char *of)
{
    char *path = memory_copy(of, strlen(of));

    for (size_t i = mark->detached_at; mark->is_detached && i < b->rename_count; i++) {
        const struct moved *moved = &b->renames[i];
        char *next;

        if (strcmp(path, moved->from) != 0 && !path_is_under(view_of(path), view_of(moved->from)))
            continue;
        next = memory_print("%s%s", moved->to, path + strlen(moved->from));
        free(path);
        path = next;
    }
    return path;
}

static void
detach(struct backup *b, struct mark *mark)
{
    ledger_unindex(b, mark);
    mark->is_detached = true;
    mark->detached_at = (uint32_t) b->rename_count;
    b->detached++;
}

void
ledger_rename_by_state(struct ledger *ledger, struct backup *b, const struct promise *p,
    struct wait *wait)
{
    unsigned kind = (p->is_directory ? LAG_TREE : LAG_PATH) | REMOVES;

    /* In two steps: the second mark may replace the first mark and take over its waiters. */
    ledger_hold(ledger, b, ledger_mark_left(ledger, b, p->path, p->seq, kind, p->to), wait);
    ledger_hold(ledger, b, ledger_mark_state(ledger, b, p->to, p->seq, kind, p->size), wait);
}

/*
 * Send the unsent content of the old name directly to the new name. The waiters move to the new
 * name. Waiters of an earlier tree at the old name wait for both names.
 */
static void
rename_unsent(struct ledger *ledger, struct backup *b, struct mark *mark, const struct promise *p,
    struct wait *wait)
{
    bool has_content = mark->kind == PUT && mark->body;
    struct promise put = {
        .seq = p->seq,
        .path = p->to,
        .mode = p->mode,
        .size = mark->size,
        .mtime_ns = mark->mtime_ns,
        .body = mark->body,
        .attributes = { mark->attributes, mark->attribute_bytes },
    };
    const struct wait_link *stay = mark->kind == LAG_TREE ? mark->links : NULL;
    struct wait_link *held = NULL, **links;
    struct mark *heir;

    if (!stay)
        wait_pass_on(&mark->links, &held);
    heir = ledger_mark(ledger, b, &put, has_content ? PUT : LAG_PATH); /* may park `mark` */
    links = heir ? &heir->links : &b->idle_links;
    if (heir)
        heir->is_exact = false;
    ledger_hold_all(ledger, b, heir, stay);
    wait_pass_on(&held, links);
    if (wait)
        wait_hold(wait, ledger_index(ledger, b), links);
    ledger_mark_left(ledger, b, p->path, p->seq, LAG_PATH | REMOVES, p->to);
}

/* A path to enqueue under the new name, after the RENAME is in the queue. */
struct owed {
    struct owed *next;
    unsigned kind;
    uint64_t size;
    struct wait_link *links;
    char path[];
};

static void
owe_moved(struct owed **list, struct mark *mark, const struct promise *p, bool is_tree)
{
    const char *rest = mark->path + strlen(p->path);
    size_t length = strlen(p->to) + strlen(rest);
    struct owed *owed = memory_new(sizeof *owed + length + 1);

    owed->kind = (is_tree ? LAG_TREE : LAG_PATH) | ledger_flags(mark);
    owed->size = mark->size;
    wait_pass_on(&mark->links, &owed->links);
    snprintf(owed->path, length + 1, "%s%s", p->to, rest);
    LL_PREPEND(*list, owed);
}

static bool
is_ready(const struct mark *mark)
{
    if (mark->state != QUEUED)
        return false;
    if (mark->kind == PUT)
        return mark->body || mark->size == 0;
    return mark->kind == MKDIR || mark->kind == CHMOD || mark->kind == REMOVE ||
        mark->kind == REMOVE_TREE;
}

/*
 * Handle a mark below a renamed directory. A mark that has all its data goes before the RENAME,
 * under the old name. Other marks read from the primary, where the old name no longer exists. So
 * the backup first removes the old copy, and the path is enqueued under the new name.
 */
static void
rename_below(struct ledger *ledger, struct backup *b, struct mark *mark, const struct promise *p,
    struct owed **list)
{
    bool is_tree = mark->kind == LAG_TREE || mark->kind == LAG_PRUNE || mark->kind == REMOVE_TREE;
    bool is_itself = strcmp(mark->path, p->path) == 0;

    if (is_ready(mark)) {
        detach(b, mark);
        return;
    }
    owe_moved(list, mark, p, is_tree);
    ledger_unlist(b, mark);
    ledger_drop_body(b, mark);
    /* Only the attributes of the directory are pending, or the removal of an empty directory. */
    if (is_itself || (mark->kind == LAG_PRUNE && !mark->removes)) {
        ledger_forget(ledger, b, mark);
        b->superseded++;
        return;
    }
    mark->kind = is_tree ? REMOVE_TREE : REMOVE;
    mark->state = QUEUED;
    mark->is_disowned = true;
    ledger_enqueue(b, mark, false);
    detach(b, mark);
}

static void
rename_marks(struct ledger *ledger, struct backup *b, const struct promise *p, struct owed **list)
{
    struct view from = view_of(p->path);
    struct mark *mark, *next;

    HASH_ITER(hh, b->marks, mark, next)
    {
        if (!view_equal(view_of(mark->path), from) && !path_is_under(view_of(mark->path), from))
            continue;
        if (mark->state == WALKING)
            ledger_cancel_walk(b);
        if (mark->state == SENT)
            detach(b, mark);
        else
            rename_below(ledger, b, mark, p, list);
    }
}

static void
owe_all(struct ledger *ledger, struct backup *b, struct owed *list, uint64_t seq)
{
    while (list) {
        struct owed *owed = list;
        struct mark *mark = ledger_mark_state(ledger, b, owed->path, seq, owed->kind, owed->size);

        list = owed->next;
        wait_pass_on(&owed->links, mark ? &mark->links : &b->idle_links);
        free(owed);
    }
}

bool
ledger_reads_primary(const struct mark *mark)
{
    return mark->kind >= LAG_TREE || (mark->kind == PUT && !mark->body && mark->size > 0);
}

static bool
covers_tree(const struct mark *mark)
{
    return mark->kind == LAG_TREE || mark->kind == LAG_PRUNE;
}

/* True if a parent tree is still to be compared or removed: the state of the path is unknown. */
static bool
is_in_owed_tree(struct backup *b, const char *path)
{
    struct view above = view_of(path);

    while (above.length > 1) {
        const struct mark *mark;

        above = path_parent(above);
        HASH_FIND(hh, b->marks, above.at, above.length, mark);
        if (mark && (covers_tree(mark) || mark->kind == REMOVE_TREE))
            return true;
    }
    return false;
}

static bool
is_at_or_below(const char *path, const char *tree)
{
    return strcmp(path, tree) == 0 || path_is_under(view_of(path), view_of(tree));
}

/*
 * True if the backup's state of the old name is known at the time of the RENAME, and worth
 * renaming. Not while a mark by state is pending for the old name. That mark may run after the
 * primary has reused the name, and the RENAME would then move the wrong file.
 */
static bool
is_certain(const struct ledger *ledger, struct backup *b, const struct promise *p,
    const struct mark *at)
{
    struct sent *sent, *next;
    struct mark *left, *next_left;
    bool certain = !catalog_holds_below(ledger->args.catalog, b->id, p->path) &&
        b->rename_count < RENAMES_MAX && (!at || is_ready(at) || at->state == SENT) &&
        !is_in_owed_tree(b, p->path) && !ledger_has_arrivals(b, p->path);

    HASH_ITER(hh, b->sent, sent, next)
    {
        const struct mark *mark = sent->mark;

        if (mark && ledger_reads_primary(mark) && !mark->is_detached &&
            (is_at_or_below(mark->path, p->path) ||
                (covers_tree(mark) && is_at_or_below(p->path, mark->path))))
            certain = false;
    }
    HASH_ITER(hh, b->marks, left, next_left)
    {
        if (left->moved_to && is_at_or_below(left->path, p->path))
            certain = false; /* an old copy stays in place until the new copy has arrived */
    }
    return certain;
}

/* True if, after all later renames, a path of the mark is at or below `path`. */
static bool
is_within(const struct backup *b, const struct mark *mark, const char *path)
{
    const char *ends[] = { mark->path, mark->to };
    bool is_within = false;

    for (int i = 0; i < 2 && ends[i] && !is_within; i++) {
        char *now = ledger_by_now(b, mark, ends[i]);

        is_within = is_at_or_below(now, path);
        free(now);
    }
    return is_within;
}

void
ledger_hold_below(struct ledger *ledger, struct backup *b, const char *path, struct wait *wait)
{
    unsigned index = ledger_index(ledger, b);
    struct sent *sent, *next_sent;
    struct mark *mark, *next;

    HASH_ITER(hh, b->marks, mark, next)
    {
        if (is_within(b, mark, path))
            wait_hold(wait, index, &mark->links);
    }
    HASH_ITER(hh, b->sent, sent, next_sent)
    {
        mark = sent->mark;
        if (mark && !mark->is_newest && is_within(b, mark, path))
            wait_hold(wait, index, &mark->links);
    }
    for (mark = b->queue; mark && b->detached > 0; mark = mark->next)
        if (mark->is_detached && is_within(b, mark, path))
            wait_hold(wait, index, &mark->links);
}

/*
 * Supersede the pending marks at the target of a RENAME. True if the backup may still have an old
 * directory at the target. Then a later mark by state must be a tree mark.
 */
static bool
drop_target(struct ledger *ledger, struct backup *b, const char *to, struct wait_link **links)
{
    const struct mark *there = ledger_find(b, to);
    bool is_dropped = there && there->state != SENT;
    bool is_tree = there && (there->covers_tree || ledger_by_state(there->kind) != LAG_PATH);
    uint64_t newest_seq = 0; /* the RENAME is newer */

    return ledger_drop_below(ledger, b, to, true, links, &newest_seq) > is_dropped || is_tree;
}

void
ledger_rename(struct ledger *ledger, struct backup *b, const struct promise *p, struct wait *wait)
{
    const bool is_full = ledger_is_full(ledger, b);
    struct mark *old = ledger_known(ledger, b, p->path), *mark;
    struct wait_link *links = NULL;
    struct owed *list = NULL;
    bool covers_tree;

    if (!is_full && !p->is_directory && old && old->state != SENT) {
        rename_unsent(ledger, b, old, p, wait);
        return;
    }
    if (is_full || b->has_sleepers || !is_certain(ledger, b, p, old)) {
        ledger_rename_by_state(ledger, b, p, wait);
        return;
    }
    covers_tree = drop_target(ledger, b, p->to, &links);
    if (wait) /* a tree is complete only after all pending marks under the old name */
        ledger_hold_below(ledger, b, p->path, wait);
    rename_marks(ledger, b, p, &list);
    mark = ledger_mark_new(b, p->path, RENAME, p->seq);
    mark->to = memory_copy(p->to, strlen(p->to));
    mark->is_file = !p->is_directory;
    mark->covers_tree = covers_tree;
    wait_pass_on(&links, &mark->links);
    if (wait)
        wait_hold(wait, ledger_index(ledger, b), &mark->links);
    ledger_enqueue(b, mark, false);
    note_rename(b, p->path, p->to);
    detach(b, mark); /* later renames may move the paths of this mark */
    owe_all(ledger, b, list, p->seq);
}
