/*
 * replay_backups - checks the snapshots of backups against the versions of each path.
 */

#include "tests/history/replay/replay_internal.h"

#include "base/memory.h"
#include "base/names/path.h"

#include <string.h>
#include <sys/param.h>

bool
version_is_denied(const struct version *version)
{
    return !version->is_sure && version->by && version->by->result == OP_RESULT_UNKNOWN &&
        version->by->evidence == EVIDENCE_NOT_APPLIED;
}

int64_t
version_find(const struct node *node, const struct snapshot_entry *found, int64_t begin,
    int64_t end)
{
    const int64_t step = begin <= end ? 1 : -1;

    for (int64_t i = begin; i != end + step; i += step) {
        const struct version *version = &node->versions[i];
        if (!version->is_misplaced && !version_is_denied(version) &&
            value_is(version->value, found))
            return i;
    }
    return -1;
}

/* Return the version before an unfinished append, or -1.  A backup appends in place. */
static int64_t
match_partial_append(const struct node *node, const struct snapshot_entry *found, bool is_after_cut)
{
    for (int64_t i = (int64_t) node->version_count - 1; i > 0; i--)
        if (!version_is_denied(&node->versions[i]) &&
            value_is_partial_append(node->versions[i].value, found, is_after_cut))
            return i - 1;
    return -1;
}

const char *
found_kind(const struct snapshot_entry *found)
{
    if (!found)
        return "nothing";
    return found->is_directory ? "a directory" : "a file";
}

static size_t
backup_number(struct replay *self, const char *name)
{
    size_t i = 0;

    while (i < self->backup_count && strcmp(self->backups[i], name) != 0)
        i++;
    if (i == self->backup_count && i < BACKUPS_MAX)
        self->backups[self->backup_count++] = memory_copy(name, strlen(name));
    return i;
}

/*
 * Return true if `version` may really be newer than `seen`.  Unanswered operations may have any
 * order, until a snapshot of the primary shows the order.
 */
static bool
may_have_come_later(const struct node *node, size_t version, size_t seen)
{
    for (size_t i = version; i <= seen; i++)
        if (i < node->ordered_count || !node->versions[i].by ||
            node->versions[i].by->result != OP_RESULT_UNKNOWN)
            return false;
    return true;
}

/*
 * Check that a backup's copy is a known version, and no older than before.  Return the newest
 * version that matches `found`.
 */
static int64_t
check_copy(struct replay *self, struct node *node, const char *name,
    const struct snapshot_entry *found)
{
    const size_t backup = backup_number(self, name);
    const int64_t last = (int64_t) node->version_count - 1;
    int64_t oldest, newest = version_find(node, found, last, 0);

    if (backup == BACKUPS_MAX || node->now.is_anything)
        return last;
    if (newest < 0 && match_partial_append(node, found, false) >= 0)
        return match_partial_append(node, found, false);
    if (newest < 0) {
        violations_add(self->violations, RULE_NEVER_THERE, "%s on %s: there is %s (%llu bytes)",
            node->path, name, found_kind(found), (unsigned long long) (found ? found->size : 0));
        return last;
    }
    oldest = newest < node->seen[backup] ? -1 : version_find(node, found, node->seen[backup], last);
    if (oldest < 0 && may_have_come_later(node, (size_t) newest, node->seen[backup]))
        oldest = newest;
    if (oldest < 0) {
        violations_add(self->violations, RULE_WENT_BACK,
            "%s on %s: there is %s, older than once seen", node->path, name, found_kind(found));
        return newest;
    }
    node->seen[backup] = (uint32_t) oldest;
    return newest;
}

/*
 * Explain a torn file.  A torn file is allowed only at a path that was absent, and is not longer
 * than a later write.  Return the version in which the path was absent, or -1.  Tearing an existing
 * file would lose data.
 */
static int64_t
match_torn(const struct node *node, const struct snapshot_entry *found)
{
    uint64_t max_size = 0;
    bool is_coming = false;

    for (int64_t i = (int64_t) node->version_count - 1; i >= 0 && !found->is_directory; i--) {
        const struct value *value = node->versions[i].value;
        if (value->kind == VALUE_FILE) {
            is_coming = true;
            max_size = value->size > max_size ? value->size : max_size;
        }
        if (value->kind == VALUE_ABSENT && !version_is_denied(&node->versions[i]) && is_coming &&
            found->size <= max_size)
            return i;
    }
    return -1;
}

/*
 * Return the newest version that matches `found` after a power cut; or -1, which satisfies no
 * acknowledgement.
 */
static int64_t
match_after_cut(const struct node *node, const struct snapshot_entry *found)
{
    const int64_t last = (int64_t) node->version_count - 1;
    const int64_t newest = node->now.is_anything ? last : version_find(node, found, last, 0);
    int64_t torn, begun;

    if (newest >= 0)
        return newest;
    torn = match_torn(node, found);
    begun = match_partial_append(node, found, true);
    return torn > begun ? torn : begun;
}

/*
 * Return the version that `acks` backups have acknowledged.  If the version's operation did not
 * happen, use the earlier version with the same value.
 */
uint32_t
node_acked_version(const struct node *node, size_t acks)
{
    uint32_t version = node->acked[acks];

    while (version > 0 &&
        (version_is_denied(&node->versions[version]) ||
            node->versions[version].value != node->versions[node->acked[acks]].value))
        version--;
    return version;
}

/*
 * Return true if a rename has taken the file away since this version.  A renamed file is
 * acknowledged at the new name.  The old name may keep an older version until its removal.
 */
bool
node_may_have_moved(const struct node *node, uint32_t version)
{
    for (size_t i = version; i < node->version_count; i++)
        if (node->versions[i].by && node->versions[i].by->kind == OP_RENAME &&
            node->versions[i].value->kind == VALUE_ABSENT)
            return true;
    return false;
}

/*
 * Return true if `by` made the directory for a file that may have moved.  A directory that was
 * created for a file arrives with the file, or later if the file was renamed.
 */
bool
node_is_for_moved(const struct path_tree *tree, const struct node *node, const struct op *by)
{
    const char *path = !by ? NULL : by->kind == OP_RENAME ? by->to : by->path;
    const struct node *file = NULL;
    uint32_t version = 0;

    if (path && path_is_under(view_of(path), view_of(node->path)))
        file = path_tree_find(tree, path);
    while (file && version < file->version_count && file->versions[version].by != by)
        version++;
    return file && node_may_have_moved(file, version);
}

/* Return true if the path lost this version through a change that began before `ns`. */
static bool
is_removed_before(const struct node *node, int64_t version, uint64_t ns)
{
    for (size_t i = (size_t) version + 1; i < node->version_count; i++)
        if (node->versions[i].value->kind == VALUE_ABSENT && node->versions[i].by &&
            node->versions[i].by->begin_ns < ns)
            return true;
    return false;
}

/*
 * Return true if the backup may hold this path until a prune. While a backup is out of the
 * configuration, no tombstone waits for it. So it keeps the files that were removed meanwhile, and
 * the directories around them, even if it acknowledges the removal of such a directory later.
 */
static bool
may_be_held(const struct node *top, const struct snapshot *copy, uint64_t away_until_ns)
{
    for (const struct node *node = top; node; node = node_next(top, node)) {
        const struct snapshot_entry *found = snapshot_find(copy, node->path);
        const int64_t last = (int64_t) node->version_count - 1;
        const int64_t version = found ? version_find(node, found, 0, last) : -1;

        if (version >= 0 && is_removed_before(node, version, away_until_ns))
            return true;
    }
    return false;
}

static void
check_acks(struct replay *self, const struct node *node, const int64_t *newest, size_t count)
{
    for (size_t k = 1; k <= BACKUPS_MAX; k++) {
        const uint32_t wanted = node_acked_version(node, k);
        const struct op *by = node->versions[wanted].by;
        size_t have = 0;

        for (size_t i = 0; i < count; i++)
            have += newest[i] >= (int64_t) wanted;
        if (wanted > 0 && have < k && !node_may_have_moved(node, wanted) &&
            !node_is_for_moved(&self->tree, node, node->acked_by[k]))
            violations_add(self->violations, RULE_ACKS,
                "%s: %zu acknowledged %s (seq %llu), %zu have it", node->path, k,
                by ? op_names[by->kind] : "it", (unsigned long long) (by ? by->seq : 0), have);
    }
}

/* Return the path that surely has this file now; or NULL. */
const char *
path_tree_path_of(const struct path_tree *tree, const struct value *file)
{
    for (const struct node *node = tree->first; node && file->kind == VALUE_FILE;
         node = node->next_in_tree)
        if (!node->now.is_anything && node->now.count == 1 && node->now.at->value == file)
            return node->path;
    return NULL;
}

static size_t
count_holders(const struct snapshot *snapshots, size_t count, const struct value *file)
{
    size_t holders = 0;

    for (const struct snapshot *copy = snapshots; copy < snapshots + count; copy++) {
        size_t i = 0;

        while (i < copy->count && !value_is(file, &copy->at[i]))
            i++;
        holders += i < copy->count;
    }
    return holders;
}

/* Check that `wanted` backups still have a renamed version, under any name. */
static void
check_renamed(struct replay *self, const struct node *node, uint32_t version, size_t wanted,
    const struct snapshot *snapshots, size_t count)
{
    const struct value *file = node->versions[version].value;
    const char *path =
        node_may_have_moved(node, version) ? path_tree_path_of(&self->tree, file) : NULL;

    if (path && count_holders(snapshots, count, file) < wanted)
        violations_add(self->violations, RULE_DESTROYED,
            "%s: a backup had the content at %s, and has it under no name now", path, node->path);
}

static void
check_destroyed(struct replay *self, const struct node *node, const struct observation *seen,
    size_t count, const struct snapshot *snapshots)
{
    for (size_t i = 0; i < count; i++) {
        const size_t backup = backup_number(self, seen[i].who);

        if (backup < BACKUPS_MAX && node->seen[backup] > 0 && !seen->is_after_cut)
            check_renamed(self, node, node->seen[backup], 1, &snapshots[i], 1);
        if (node_acked_version(node, i + 1) > 0)
            check_renamed(self, node, node_acked_version(node, i + 1), i + 1, snapshots, count);
    }
}

void
replay_check_backups(struct replay *self, const struct observation *seen, size_t count,
    const struct snapshot *snapshots)
{
    int64_t newest[BACKUPS_MAX];

    replay_run_until(self, seen->at_ns);
    for (struct node *node = self->tree.first; node; node = node->next_in_tree) {
        if (!*node->path)
            continue;
        check_destroyed(self, node, seen, count, snapshots);
        for (size_t i = 0; i < count; i++) {
            const struct snapshot_entry *found = snapshot_find(&snapshots[i], node->path);
            newest[i] = seen->is_after_cut ? match_after_cut(node, found)
                                           : check_copy(self, node, seen[i].who, found);
            if (may_be_held(node, &snapshots[i], seen[i].away_until_ns))
                newest[i] =
                    MAX(newest[i], version_find(node, NULL, (int64_t) node->version_count - 1, 0));
        }
        check_acks(self, node, newest, count);
    }
    for (size_t i = 0; i < count; i++)
        replay_check_point(self, seen[i].who, &snapshots[i]);
    for (size_t i = 0; i < count && !seen->is_after_cut; i++)
        for (size_t j = 0; j < snapshots[i].count; j++)
            if (!path_tree_find(&self->tree, snapshots[i].at[j].path) &&
                !snapshot_is_prior(snapshots[i].at[j].path))
                violations_add(self->violations, RULE_NEVER_THERE, "%s on %s: nothing explains it",
                    snapshots[i].at[j].path, seen[i].who);
}

void
replay_check_busy(struct replay *self, const char *backup, const struct snapshot *copy)
{
    replay_check_point(self, backup, copy);
    for (size_t i = 0; i < copy->count; i++) {
        const struct snapshot_entry *found = &copy->at[i];
        const struct node *node = path_tree_find(&self->tree, found->path);

        if (snapshot_is_prior(found->path))
            continue;
        if (!node ||
            (version_find(node, found, (int64_t) node->version_count - 1, 0) < 0 &&
                match_partial_append(node, found, false) < 0))
            violations_add(self->violations, RULE_NEVER_THERE,
                "%s on %s: there was %s (%llu bytes)", found->path, backup, found_kind(found),
                (unsigned long long) found->size);
    }
}

static void
report_difference(struct replay *self, const char *backup, const char *path, const char *how)
{
    violations_add(self->violations, RULE_DIFFERS, "%s on %s: %s", path, backup, how);
}

void
replay_compare(struct replay *self, const struct snapshot *primary, const char *backup,
    const struct snapshot *copy)
{
    for (size_t i = 0; i < primary->count; i++) {
        const struct snapshot_entry *a = &primary->at[i], *b = snapshot_find(copy, a->path);
        if (!b)
            report_difference(self, backup, a->path, "it is missing");
        else if (a->is_directory != b->is_directory)
            report_difference(self, backup, a->path, "it is of another kind");
        else if (a->size != b->size || strcmp(a->hash, b->hash) != 0)
            report_difference(self, backup, a->path, "its content is another");
        else if (a->mode != b->mode)
            report_difference(self, backup, a->path, "its mode is another");
    }
    for (size_t i = 0; i < copy->count; i++)
        if (!snapshot_find(primary, copy->at[i].path) && !snapshot_is_prior(copy->at[i].path))
            report_difference(self, backup, copy->at[i].path, "it is there and not on the primary");
}
