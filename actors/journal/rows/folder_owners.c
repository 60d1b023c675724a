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
 */
#include "actors/journal/rows/folder_owners.h"

#include "actors/journal/core/numbers.h"
#include "actors/journal/core/op.h"
#include "base/attributes.h"
#include "base/cleanup.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/names/percent.h"
#include "base/privacy.h"
#include "base/system/rights.h"

#include <errno.h>
#include <fcntl.h>

#define MARK "folder:private:" /* followed by the owner, and the path with its first slash */
#define USUAL_OWNER METADATA_PREFIX "usual-owner" /* see client/tree/metadata/metadata.h */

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
note_number(struct catalog *catalog, struct privacy_mark mark, bool exists)
{
    AUTO_FREE char *name = memory_print(MARK "%s%s", mark.owner, mark.path);

    catalog_note_number(catalog, name, exists);
    if (!exists && *mark.owner)
        catalog_note_number(catalog, OPENED_COPIES, catalog_number(catalog, OPENED_COPIES) + 1);
}

void
journal_note_privacy_mark(struct catalog *catalog, const char *path, const char *owner)
{
    [[gnu::cleanup(bytes_free)]] struct bytes marks = read_marks(catalog);
    struct privacy_mark mark;
    bool is_new = owner;

    for (struct view rest = bytes_view(&marks); privacy_next(&rest, &mark);) {
        if (strcmp(mark.path, path) != 0)
            continue;
        if (owner && strcmp(mark.owner, owner) == 0)
            is_new = false;
        else
            note_number(catalog, mark, false);
    }
    if (is_new)
        note_number(catalog, (struct privacy_mark){ path, owner }, true);
}

/* Return the owner of the mark at this very path; or NULL. */
static const char *
owner_at(struct view marks, const char *path)
{
    struct privacy_mark mark;

    while (privacy_next(&marks, &mark))
        if (strcmp(mark.path, path) == 0)
            return mark.owner;
    return nullptr;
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
    struct body body;

    bytes_free(published);
    *published = marks;
    if (!has_changed && !is_start)
        return;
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
    const struct view value = attributes_get(lines, USUAL_OWNER);
    const char *name = value.at ? memchr(value.at, '(', value.length) : nullptr;
    char *owner = name ? memory_copy(name + 1, strcspn(name + 1, ")\n")) : view_dup(value);

    percent_decode(owner);
    if (privacy_is_owner_name(view_of(owner)))
        return owner;
    free(owner);
    return nullptr;
}

/* Older marks within the copy would shut its watcher out. */
static void
drop_marks_below(struct journal *self, struct view marks, const char *top)
{
    struct privacy_mark mark;

    while (privacy_next(&marks, &mark))
        if (path_is_under(view_of(mark.path), view_of(top)))
            note_number(self->catalog, mark, false);
}

static void
follow_folder(struct journal *self, struct view marks, const struct conf_folder *folder)
{
    const char *known = folder->owner ? folder->owner : owner_at(marks, folder->target);
    AUTO_FREE char *recorded = known && *known ? nullptr : recorded_owner(self, folder->target);

    drop_marks_below(self, marks, folder->target);
    if (folder->is_shared)
        journal_note_privacy_mark(self->catalog, folder->target, nullptr);
    else
        journal_note_privacy_mark(self->catalog, folder->target,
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
    const char *known = owner_at(bytes_view(&self->privacy_marks), folder->target);

    if (!known || *known)
        return claimant.length == 0 || !known || view_is(claimant, known);
    AUTO_FREE char *owner = recorded_owner(self, folder->target);

    if (!owner && claimant.length > 0 &&
        (!catalog_has_file_outside(self->catalog, folder->target, 1, 0) ||
            owns_directory(folder->path, claimant)))
        owner = view_dup(claimant);
    if (owner) {
        journal_note_privacy_mark(self->catalog, folder->target, owner);
        publish(self, false);
    }
    return claimant.length == 0 || (owner && view_is(claimant, owner));
}

void
folder_owners_follow_op(struct journal *self, const struct op *op)
{
    struct privacy_mark mark;
    bool has_moved = false;

    if (op->kind != RENAME || op->leader_row.is_from_leader)
        return;
    for (struct view rest = bytes_view(&self->privacy_marks); privacy_next(&rest, &mark);) {
        if (strcmp(mark.path, op->path) != 0 &&
            !path_is_under(view_of(mark.path), view_of(op->path)))
            continue;
        AUTO_FREE char *moved = memory_print("%s%s", op->to, mark.path + strlen(op->path));

        journal_note_privacy_mark(self->catalog, moved, mark.owner);
        has_moved = true;
    }
    if (has_moved)
        publish(self, false);
}
