/*
 * folder_owners - finds the owner of each folder's copy, and publishes the marks.
 *
 * A folder of ov.conf has a mark unless it is shared. The mark stays when the folder is removed, and
 * even when its copy is, because the backups still have the past. A renamed copy gets a second mark.
 * Marks are numbers of the catalog, so a standby has them, and they reach the backups in the folders'
 * record (actors/manifest/folder_record.h).
 *
 * `folder add` names the owner in ov.conf. For a folder without that setting, the owner is
 *
 *     1. the one that the copy's top has recorded, or else
 *     2. the user of the first watcher that reports, if she owns the directory, or the copy has no file.
 *
 * Until then, only those who reach all marks reach this one.
 *
 * A new catalog inherits the marks of the workspace's list, of the primary's, and of each backup's record.
 * A backup may be outdated or hostile, so its marks are only *reported*, and never open anything:
 *
 *     a mark of a record                                   is
 *     at or below a folder that ov.conf has, or has had    ignored, so what was shared stays shared
 *     at or below a mark that is not reported              ignored
 *     above a folder that it would close to its users      ignored
 *     at a reported mark with another owner                a conflict, which leaves the owner unknown
 *     anywhere else                                        added
 */
#include "actors/journal/rows/folder_owners.h"

#include "actors/journal/core/numbers.h"
#include "actors/journal/core/op.h"
#include "actors/journal/rows/primary_marks.h"
#include "base/attributes.h"
#include "base/cleanup.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/names/shell.h"
#include "base/privacy.h"
#include "base/system/principal.h"
#include "base/system/rights.h"

#include <errno.h>
#include <fcntl.h>

#define MARK "folder:private:" /* followed by the owner, and the path with its first slash */
#define CONFIGURED "folder:configured:"           /* followed by the path of a folder's copy */
#define USUAL_OWNER METADATA_PREFIX "usual-owner" /* see client/tree/metadata/metadata.h */

enum mark_state { MARK_ABSENT, MARK_CERTAIN, MARK_REPORTED }; /* the value of a MARK */

/* ---- the marks in the catalog ---------------------------------------------------------------- */

static void
collect_mark(void *marks, const char *rest)
{
    AUTO_FREE char *owner = memory_copy(rest, strcspn(rest, "/"));

    privacy_append(marks, (struct privacy_mark){ .path = rest + strlen(owner), .owner = owner });
}

static struct bytes
read_marks(struct catalog *catalog)
{
    struct bytes marks = {};

    catalog_numbers(catalog, MARK, collect_mark, &marks);
    return marks;
}

static void
note_number(struct catalog *catalog, struct privacy_mark mark, enum mark_state state)
{
    AUTO_FREE char *name = memory_print(MARK "%s%s", mark.owner, mark.path);

    catalog_note_number(catalog, name, state);
    if (state == MARK_ABSENT && *mark.owner)
        catalog_note_number(catalog, OPENED_COPIES, catalog_number(catalog, OPENED_COPIES) + 1);
}

/* Replace the mark that `known` has at this path. Without an owner, only remove it. */
static void
replace_mark(struct catalog *catalog, struct view known, const char *path, const char *owner)
{
    struct privacy_mark mark;

    while (privacy_next(&known, &mark))
        if (strcmp(mark.path, path) == 0 && (!owner || strcmp(mark.owner, owner) != 0))
            note_number(catalog, mark, MARK_ABSENT);
    if (owner)
        note_number(catalog, (struct privacy_mark){ path, owner }, MARK_CERTAIN);
}

void
journal_note_privacy_marks(struct catalog *catalog, struct view marks)
{
    [[gnu::cleanup(bytes_free)]] struct bytes known = read_marks(catalog);
    struct privacy_mark mark;

    while (privacy_next(&marks, &mark))
        replace_mark(catalog, bytes_view(&known), mark.path, mark.owner);
}

/* ---- telling the others ---------------------------------------------------------------------- */

/* Gateways read files past the router, unless the list is missing. So an outdated one must go. */
static bool
write_list(struct journal *self, struct view marks)
{
    AUTO_FREE char *directory = memory_print("%s" PRIVACY_DIRECTORY, self->conf->workspace);
    AUTO_FREE char *file = memory_print("%s" PRIVACY_FILE, self->conf->workspace);
    [[gnu::cleanup(bytes_free)]] struct bytes old = {};

    if (privacy_read(self->conf->workspace, &old) && view_equal(bytes_view(&old), marks))
        return true;
    disk->mkdirat(AT_FDCWD, directory, 0700);
    if (disk_replace_file(file, marks.at, marks.length))
        return true;
    LOG(WARN, "marks_unsaved", "reason=%s", log_quote(strerror(errno)));
    disk->unlinkat(AT_FDCWD, file, 0);
    return false;
}

static void
publish(struct journal *self, bool is_start)
{
    struct bytes *published = &self->privacy_marks;
    struct bytes marks = read_marks(self->catalog);
    const bool has_changed = !view_equal(bytes_view(&marks), bytes_view(published));
    struct report report;
    struct body body;

    bytes_free(published);
    *published = marks;
    if (!has_changed && !is_start)
        return;
    if ((has_changed ||
            self->conf->folder_count > 0) && /* a start may have taken the last one off */
        primary_marks_write(self, bytes_view(&marks), &report) != DONE)
        LOG(WARN, "marks_unsaved", "reason=%s", log_quote(report.text));
    if ((write_list(self, bytes_view(&marks)) || self->conf->folder_count == 0) && !has_changed)
        return;
    if (marks.length > 0 && self->primary_directory)
        rights_close_directory(*self->primary_directory);
    self->has_new_marks = true;
    journal_commit_soon(self);
    body_copy(&body, bytes_view(&marks));
    host_post(self->host, "router",
        &(struct message){ .tag = PRIVACY_MARKS, .privacy_marks = { marks.length } }, &body);
}

/* ---- owners ---------------------------------------------------------------------------------- */

/* Return the name in "1000(ann)", or the number in "1000"; or NULL. The caller frees it. */
static char *
recorded_owner(struct journal *self, const char *top)
{
    struct catalog_row row;

    if (!catalog_row_get(self->catalog, top, &row))
        return nullptr;
    AUTO_FREE char *lines = view_dup(row.attributes);
    struct principal owner;

    if (!principal_parse(&owner, attributes_get(lines, USUAL_OWNER)))
        return nullptr;
    return privacy_is_owner_name(view_of(owner.name)) ? memory_print("%s", owner.name)
                                                      : memory_print("%u", (unsigned) owner.id);
}

/* Older marks within the copy would shut its watcher out. */
static void
drop_marks_below(struct journal *self, struct view marks, const char *top)
{
    struct privacy_mark mark;

    while (privacy_next(&marks, &mark))
        if (path_is_under(view_of(mark.path), view_of(top)))
            note_number(self->catalog, mark, MARK_ABSENT);
}

static void
follow_folder(struct journal *self, struct view marks, const struct conf_folder *folder)
{
    const char *known = folder->owner ? folder->owner : privacy_owner_at(marks, folder->target);
    AUTO_FREE char *recorded = known && *known ? nullptr : recorded_owner(self, folder->target);

    journal_note_folder_number(self, CONFIGURED, folder->target, true);
    drop_marks_below(self, marks, folder->target);
    if (folder->is_shared)
        replace_mark(self->catalog, marks, folder->target, nullptr);
    else
        replace_mark(self->catalog, marks, folder->target,
            recorded ? recorded : (known ? known : ""));
}

void
folder_owners_follow_conf(struct journal *self)
{
    [[gnu::cleanup(bytes_free)]] struct bytes marks = read_marks(self->catalog);

    for (size_t i = 0; i < self->conf->folder_count && self->conf->cluster.role != AS_STANDBY; i++)
        follow_folder(self, bytes_view(&marks), &self->conf->folders[i]);
    publish(self, true);
}

void
folder_owners_follow_leader(struct journal *self)
{
    publish(self, false);
}

/* A closed home hides its directories from us, so its owner counts for them. */
static bool
owns_directory(const char *directory, struct view user)
{
    AUTO_FREE char *path = memory_print("%s", directory);
    struct stat found;

    while (disk->statat(AT_FDCWD, path, &found) != 0) {
        if (errno != EACCES || !path[1])
            return false;
        path[path_parent(view_of(path)).length] = '\0';
    }
    AUTO_FREE char *owner = privacy_owner_name(found.st_uid);

    return view_is(user, owner);
}

bool
folder_owners_note_report(struct journal *self, const struct conf_folder *folder,
    struct view claimant)
{
    const char *known = privacy_owner_at(bytes_view(&self->privacy_marks), folder->target);

    if (!known || *known)
        return claimant.length == 0 || !known || view_is(claimant, known);
    AUTO_FREE char *owner = recorded_owner(self, folder->target);

    if (!owner && claimant.length > 0 &&
        (!catalog_has_file_outside(self->catalog, folder->target, 1, 0) ||
            owns_directory(folder->path, claimant)))
        owner = view_dup(claimant);
    if (owner) {
        replace_mark(self->catalog, bytes_view(&self->privacy_marks), folder->target, owner);
        publish(self, false);
    }
    return claimant.length == 0 || (owner && view_is(claimant, owner));
}

void
folder_owners_follow_op(struct journal *self, const struct op *op)
{
    if (op->kind != RENAME || op->leader_row.is_from_leader)
        return;
    [[gnu::cleanup(bytes_free)]] struct bytes moved =
        privacy_moved(bytes_view(&self->privacy_marks), op->path, op->to);

    if (moved.length == 0)
        return;
    journal_note_privacy_marks(self->catalog, bytes_view(&moved));
    publish(self, false);
}

/* ---- the marks of a lost catalog ------------------------------------------------------------- */

bool
folder_owners_was_configured(struct journal *self, struct view path)
{
    for (; path.length > 1; path = path_parent(path)) {
        AUTO_FREE char *top = view_dup(path);

        if (journal_folder_number(self, CONFIGURED, top))
            return true;
    }
    return false;
}

static bool
is_below_certain_mark(struct catalog *catalog, struct view known, struct view path)
{
    struct privacy_mark mark;

    while (privacy_next(&known, &mark)) {
        if (!view_is(path, mark.path) && !path_is_under(path, view_of(mark.path)))
            continue;
        AUTO_FREE char *name = memory_print(MARK "%s%s", mark.owner, mark.path);

        if (catalog_number(catalog, name) == MARK_CERTAIN)
            return true;
    }
    return false;
}

/* Return true if the mark lies above a shared folder, or above one with another known owner. */
static bool
would_close_folder(const struct conf *conf, struct view known, struct privacy_mark mark)
{
    for (size_t i = 0; i < conf->folder_count; i++) {
        const struct conf_folder *folder = &conf->folders[i];

        if (!path_is_under(view_of(folder->target), view_of(mark.path)))
            continue;
        const char *owner = privacy_owner_at(known, folder->target);

        if (folder->is_shared || (owner && *owner && strcmp(owner, mark.owner) != 0))
            return true;
    }
    return false;
}

static void
inherit(struct journal *self, struct view marks, enum mark_state state)
{
    [[gnu::cleanup(bytes_free)]] struct bytes all = read_marks(self->catalog);
    const struct view known = bytes_view(&all);
    struct privacy_mark mark;

    while (privacy_next(&marks, &mark)) {
        const char *owner = privacy_owner_at(known, mark.path);

        if (folder_owners_was_configured(self, view_of(mark.path)) ||
            is_below_certain_mark(self->catalog, known, view_of(mark.path)) ||
            would_close_folder(self->conf, known, mark))
            continue;
        if (owner && strcmp(owner, mark.owner) != 0)
            replace_mark(self->catalog, known, mark.path, "");
        else
            note_number(self->catalog, mark, state);
    }
}

static void
inherit_list(struct journal *self, struct view list)
{
    [[gnu::cleanup(bytes_free)]] struct bytes marks = {};
    struct privacy_mark mark;

    while (privacy_next(&list, &mark))
        if (!path_flaw(view_of(mark.path)) && /* the list may be as damaged as the catalog was */
            (!*mark.owner || privacy_is_owner_name(view_of(mark.owner))))
            privacy_append(&marks, mark);
    inherit(self, bytes_view(&marks), MARK_CERTAIN);
}

/*
 * `folder add` asks before it hands a private copy over, but it cannot read the list in a bucket.
 * Test: a_primary_in_a_bucket_keeps_the_marks, in private_folders_story.py.
 */
static enum outcome
check_unasked_folders(const struct conf *conf, struct view marks, struct report *report)
{
    struct privacy_mark mark;

    while (privacy_next(&marks, &mark))
        for (size_t i = 0; i < conf->folder_count; i++) {
            const struct conf_folder *folder = &conf->folders[i];
            const bool has_other_owner =
                folder->owner && *mark.owner && strcmp(folder->owner, mark.owner) != 0;

            if ((folder->is_shared || has_other_owner) &&
                (strcmp(mark.path, folder->target) == 0 ||
                    path_is_under(view_of(mark.path), view_of(folder->target))))
                return report_set(report, REFUSED, CAUSE_PERMISSION_DENIED,
                    "a folder would get somebody else's private copy. Run 'knarr folder remove "
                    "%s', start the server, and add the folder again",
                    shell_word(folder->path).text);
        }
    return DONE;
}

enum outcome
folder_owners_inherit_lists(struct journal *self, struct report *report)
{
    [[gnu::cleanup(bytes_free)]] struct bytes workspace = {}, primary = {};
    enum outcome outcome = primary_marks_read(self, &primary, report);

    if (outcome == DONE && !privacy_read(self->conf->workspace, &workspace) &&
        !self->primary_directory)
        outcome = check_unasked_folders(self->conf, bytes_view(&primary), report);
    if (outcome != DONE)
        return outcome;
    inherit_list(self, bytes_view(&workspace));
    inherit_list(self, bytes_view(&primary));
    return DONE;
}

void
folder_owners_inherit(struct journal *self, struct view marks)
{
    inherit(self, marks, MARK_REPORTED);
    publish(self, false);
}
