/*
 * owners - gives the entries of a watched folder their owners, modes, ACLs and attributes, which
 * client/tree/metadata/metadata.h describes.
 *
 * A version from knarr 1.1 has only a mode, so we have to guess the rest, and must not guess generously:
 *
 *     if others may read it    it gets the owners of the entry that it replaces, or of its directory
 *     if not                   it gets those of the top, because anybody may have made that directory
 *     its group bits           may be the mask of an ACL. We narrow them by every ACL that we can find,
 *                              and if anything suggests another group than the one that it gets
 *     a directory for all      may have been sticky, and becomes so
 */
#include "client/restore/step.h"

#include "base/system/nofollow.h"
#include "client/tree/metadata/apply.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

/* ---- the usual owners ------------------------------------------------------------------------ */

static bool
are_same_owners(const struct usual_owners *one, const struct usual_owners *other)
{
    return one->are_known && other->are_known &&
        memcmp(one->here, other->here, sizeof one->here) == 0;
}

/*
 * The top's rows arrive from the newest one on. We want the one at the time, or else the first one after
 * it that has the usual owners; and then we follow those owners back to their first row.
 */
static bool
note_top_row(void *context, const struct earlier_entry *row)
{
    struct restore *self = context;
    struct restore_owners *owners = &self->folder.owners;
    const struct usual_owners usual = usual_owners_parse(row->entry.attributes);

    if (owners->then_since_ns <= self->rollback.time.at_ns &&
        !are_same_owners(&usual, &owners->then))
        return false;
    if (usual.are_known && row->exists) {
        owners->then = usual;
        owners->then_since_ns = row->since_ns;
        owners->is_then_unvouched =
            row->is_unvouched && geteuid() == 0 && !are_same_owners(&usual, &owners->now);
    }
    return true;
}

void
restore_find_usual_owners(struct restore *self)
{
    struct restore_owners *owners = &self->folder.owners;
    struct earlier_listing listing = { { self->rollback.began_ns,
                                           .backup = self->options->time.backup },
        self->options->copy, SCOPE_PATH, note_top_row, .context = self, .rows = ROWS_ALL };
    struct described top = { .attributes = "" };
    struct knarr_result result;

    knarr_describe(self->rollback.reader, self->options->folder->uri, described_take, &top,
        &result);
    knarr_result_clear(&result);
    owners->now = owners->then = usual_owners_parse(top.attributes);
    owners->then_since_ns = owners->now.are_known ? top.entry.since_ns : UINT64_MAX;
    if (self->asks_backups)
        earlier_list(self->rollback.reader, &listing, &result);
    knarr_result_clear(&result);
}

/* The watcher had not finished its first comparison. It had taken the usual owners from the top. */
static struct usual_owners
guess_usual_owners(const struct restore *self)
{
    struct stat top = { .st_uid = geteuid(), .st_gid = getegid() };

    fstat(self->folder.top_fd, &top);
    return usual_owners_of(&top);
}

struct metadata
restore_parse_metadata(struct restore *self, const struct knarr_entry *entry, bool is_from_primary)
{
    struct usual_owners usual =
        is_from_primary ? self->folder.owners.now : self->folder.owners.then;
    struct metadata metadata;

    if (!usual.are_known && metadata_has_lines(entry->attributes))
        usual = guess_usual_owners(self);
    metadata = metadata_parse(entry, &usual);
    if (self->options->by_name)
        restore_map_names(self, &metadata);
    return metadata;
}

/* ---- a version without lines ----------------------------------------------------------------- */

static bool
is_occupied(const struct step *self)
{
    return self->facts.now != PLAN_ABSENT;
}

/* Return the rights that the group has, and others lack. */
static mode_t
group_privileges(mode_t mode)
{
    return mode & S_IRWXG & ~(mode << 3);
}

static bool
compare_later_version(void *step, const struct earlier_entry *later)
{
    struct step *self = step;
    struct metadata found = restore_parse_metadata(self->restore, &later->entry, false);

    self->metadata.is_known =
        later->exists && later->since_ns == self->earlier->since_ns && !later->is_unsure;
    self->doubted_rights |= self->metadata.mode & ~acl_narrow(&found.access, self->metadata.mode);
    if (later->exists && found.is_known && !(found.mode & ACCESSPERMS))
        self->doubted_rights = ACCESSPERMS;
    self->has_later_group = later->exists && found.is_known;
    self->later_group = found.owners[PRINCIPAL_GROUP].id;
    metadata_fini(&found);
    return false;
}

/* Such a version has the usual owners only if it has lasted until the top got them (M3). */
static void
check_early_version(struct step *self)
{
    const struct earlier_time time = { self->restore->folder.owners.then_since_ns,
        .backup = self->restore->options->time.backup };
    struct knarr_result result;

    self->metadata.is_known = false;
    earlier_list(self->rollback.reader,
        &(struct earlier_listing){ time, self->path, SCOPE_PATH, compare_later_version,
            .context = self },
        &result);
    knarr_result_clear(&result);
}

/*
 * For the mode 0000, knarr 1.1 stored the default. So an entry that has no rights at all, now or in its
 * next version, gets none. Test: a_file_without_any_right_stays_closed, in restore_owners_story.py.
 */
void
step_load_metadata(struct step *self)
{
    const struct restore_owners *owners = &self->restore->folder.owners;

    if (self->has_metadata)
        return;
    self->has_metadata = true;
    self->metadata = restore_parse_metadata(self->restore, self->wanted, !self->earlier);
    if (self->earlier && self->metadata.is_known) {
        self->is_unvouched |= owners->is_then_unvouched;
        if (!metadata_has_lines(self->wanted->attributes) &&
            self->rollback.time.at_ns < owners->then_since_ns)
            check_early_version(self);
    }
    if (!self->metadata.is_known && is_occupied(self) &&
        !(self->existing.found.st_mode & ACCESSPERMS))
        self->doubted_rights = ACCESSPERMS;
}

static mode_t
denied_by_local_acl(mode_t mode, int fd, const char *xattr)
{
    struct acl acl = { NULL, 0 };
    const mode_t denied =
        fd >= 0 && acl_read(&acl, fd, xattr) == 0 ? mode & ~acl_narrow(&acl, mode) : 0;

    acl_fini(&acl);
    return denied;
}

static int
open_existing(const struct step *self)
{
    return nofollow_open(self->local.top_fd, self->local.below, O_PATH | O_NOFOLLOW);
}

/* Return true if the mode is now narrower than the stored one. */
static bool
guess_mode(struct step *self, int directory, const struct stat *parent)
{
    const int replaced = is_occupied(self) ? open_existing(self) : -1;
    mode_t *mode = &self->metadata.mode;

    self->doubted_rights |= denied_by_local_acl(*mode, directory, ACL_DEFAULT_XATTR) |
        denied_by_local_acl(*mode, replaced, ACL_ACCESS_XATTR);
    if (replaced >= 0)
        close(replaced);
    *mode &= ~self->doubted_rights;
    if (S_ISDIR(*mode) && !metadata_is_fixed(directory))
        *mode |= (parent->st_mode & S_ISGID) | (*mode & S_IWOTH ? S_ISVTX : 0);
    return !S_ISLNK(*mode) && (self->doubted_rights || *mode & S_ISVTX);
}

/* If we give the entry another group than it seems to have had, that gets no more than others. */
static void
note_group(struct step *self, gid_t likely)
{
    if (likely != self->metadata.owners[PRINCIPAL_GROUP].id)
        self->doubted_rights |= group_privileges(self->metadata.mode);
}

static void
guess_metadata(struct step *self, int directory)
{
    struct restore_folder *folder = &self->restore->folder;
    const bool is_private = !(self->wanted->mode & S_IROTH) && *self->local.below;
    struct stat parent = { .st_mode = 0 }, model;

    fstat(directory, &parent);
    model = is_occupied(self) ? self->existing.found : parent;
    if (geteuid() != 0) {
        model.st_uid = geteuid();
        model.st_gid = is_occupied(self) || parent.st_mode & S_ISGID ? model.st_gid : getegid();
    } else if (is_private && fstat(folder->top_fd, &model) == 0) {
        step_emit(self, RESTORE_OWNER_GUESSED);
    }
    self->metadata.owners[PRINCIPAL_USER].id = model.st_uid;
    self->metadata.owners[PRINCIPAL_GROUP].id = model.st_gid;
    if (self->has_later_group)
        note_group(self, self->later_group);
    else if (geteuid() == 0)
        note_group(self, is_occupied(self) ? self->existing.found.st_gid : parent.st_gid);
    if (guess_mode(self, directory, &parent))
        step_emit(self, RESTORE_MODE_NARROWED);
}

/* ---- a new entry ----------------------------------------------------------------------------- */

static void
close_to_others(struct metadata *metadata)
{
    metadata->mode &= ~(mode_t) (S_IRWXG | S_IRWXO);
    acl_fini(&metadata->access);
}

bool
step_lacks_mode(const struct step *self)
{
    return self->earlier && earlier_lacks_mode(self->earlier) &&
        !self->restore->options->ignores_doubts;
}

void
step_leave_closed(const struct step *self)
{
    step_emit(self, step_lacks_mode(self) ? RESTORE_MODE_UNKNOWN : RESTORE_MAYBE_SWAPPED);
}

void
step_prepare_metadata(struct step *self, int directory)
{
    const bool is_exposed = step_is_exposed(self, directory);
    const bool is_doubted = step_lacks_mode(self) && self->metadata.mode & (S_IRWXG | S_IRWXO);

    if (!self->metadata.is_known)
        guess_metadata(self, directory);
    if (is_doubted)
        step_leave_closed(self);
    if (is_exposed || is_doubted)
        close_to_others(&self->metadata);
}

/*
 * Nobody has asked for a guess, so we do not complain about one that cannot be set. An ordinary user who
 * only wants a missing file back does not mind owning it, as long as nobody loses access.
 */
void
step_note_shortfalls(const struct step *self, unsigned shortfalls)
{
    const bool must_own = self->facts.overwrites || geteuid() == 0;

    if (!self->metadata.is_known)
        return;
    if (shortfalls & SHORTFALL_NEEDS_ROOT || (shortfalls & SHORTFALL_OWNER && must_own))
        step_emit(self, RESTORE_NEEDS_ROOT);
    if (shortfalls & SHORTFALL_DISK)
        step_emit(self, RESTORE_DISK_LACKS_OWNERS);
    if (shortfalls & SHORTFALL_XATTR)
        step_emit(self, RESTORE_ATTRIBUTE_REFUSED);
    if (self->metadata.omitted)
        step_emit(self, RESTORE_METADATA_OMITTED);
}

/* ---- an existing entry ----------------------------------------------------------------------- */

struct comparison {
    struct metadata found, wanted; /* `wanted` borrows from the step, or from `found` */
    int error;
};

/*
 * Return the rights of an unknown version that the existing entry lacks, and must not get, because we
 * may have taken them away ourselves. Otherwise:
 *
 *     1. A file has the group of a team, and the mode 0660. It is deleted.
 *     2. Root's restore gives it the group of the top, and therefore the mode 0600.
 *     3. Root repeats the command, which sets the mode back, and so lets that group in.
 *
 * Test: test_a_repeated_restore_does_not_widen_what_it_has_narrowed in restore_owners_story.py.
 */
static mode_t
withheld_rights(const struct step *self)
{
    const struct stat *found = &self->existing.found;
    const int directory = local_open_parent(self->local);
    mode_t doubted = denied_by_local_acl(self->metadata.mode, directory, ACL_DEFAULT_XATTR);

    if (directory >= 0)
        close(directory);
    if (!self->has_later_group || self->later_group != found->st_gid)
        doubted |= group_privileges(self->metadata.mode);
    return doubted & ~found->st_mode;
}

/* An unknown version changes only the permission bits. */
static struct metadata
guess_for_existing(const struct step *self, const struct metadata *found)
{
    const mode_t doubted = found->access.count > 0 ? 0 : self->doubted_rights;
    const mode_t rights = self->metadata.mode & ACCESSPERMS & ~doubted & ~withheld_rights(self);
    struct metadata wanted = *found;

    wanted.mode = (found->mode & ~(mode_t) ACCESSPERMS) | rights;
    if (S_ISDIR(found->mode) && rights & ~found->mode & S_IWOTH)
        wanted.mode |= S_ISVTX;
    return wanted;
}

/* End with metadata_fini() for `found`. */
static struct comparison
compare(const struct step *self, int fd)
{
    struct comparison both = { .wanted = self->metadata };
    struct stat found;

    if (fd < 0 || fstat(fd, &found) != 0 || !local_is_same(&found, &self->existing.found))
        both.error = ESTALE;
    else
        both.error = metadata_read(&both.found, fd, &found);
    if (!self->metadata.is_known) {
        both.wanted = guess_for_existing(self, &both.found);
    } else if (self->metadata.omitted & METADATA_ACL && !metadata_fits(&both.found)) {
        both.wanted.access = both.found.access; /* which is better than none */
        both.wanted.defaults = both.found.defaults;
        both.wanted.mode = both.found.mode;
    }
    return both;
}

/* Return true if somebody may have a right with the first metadata that she lacks with the second. */
static bool
gives_more(const struct metadata *one, const struct metadata *other)
{
    const bool lacks_sticky_bit =
        other->mode & ~one->mode & S_ISVTX && one->mode & (S_IWGRP | S_IWOTH);

    return one->owners[PRINCIPAL_USER].id != other->owners[PRINCIPAL_USER].id || lacks_sticky_bit ||
        permissions_exceed(
            (struct permissions){ one->owners[PRINCIPAL_GROUP].id, one->mode, &one->access },
            (struct permissions){ other->owners[PRINCIPAL_GROUP].id, other->mode, &other->access });
}

static bool
gives_less(const struct metadata *one, const struct metadata *other)
{
    return gives_more(other, one);
}

/*
 * Ask a question about the existing entry's metadata and the wanted one. If its name leads elsewhere
 * now, the answer is yes, or Eve could pass any check by renaming the entry for that moment. It is no
 * after another error.
 */
static bool
ask(const struct step *self, bool (*question)(const struct metadata *, const struct metadata *))
{
    const int fd = open_existing(self);
    struct comparison both = compare(self, fd);
    const bool answer = both.error ? both.error == ESTALE : question(&both.found, &both.wanted);

    metadata_fini(&both.found);
    if (fd >= 0)
        close(fd);
    return answer;
}

bool
step_has_other_metadata(const struct step *self)
{
    return ask(self, metadata_differs) && !metadata_is_fixed(self->local.top_fd);
}

bool
step_is_less_private(const struct step *self)
{
    return ask(self, gives_more);
}

bool
step_would_widen(const struct step *self)
{
    return ask(self, gives_less);
}

/* Return 0 or an errno. The caller syncs a directory. A new mode may forbid us to open the file. */
static int
apply_durably(const struct step *self, struct metadata wanted, int fd, unsigned *shortfalls)
{
    const int to_sync = S_ISDIR(wanted.mode) ? -1
        : S_ISLNK(wanted.mode)               ? local_open_parent(self->local)
                               : nofollow_open_file(self->local.top_fd, self->local.below);
    int error = to_sync < 0 && !S_ISDIR(wanted.mode) ? errno : 0;

    wanted.mode |= S_ISDIR(wanted.mode) ? S_IRWXU : 0;
    if (!error)
        error = metadata_apply(&wanted, fd, false, shortfalls);
    if (!error && to_sync >= 0)
        error = tasks_sync(self->restore->tasks, to_sync);
    if (to_sync >= 0)
        close(to_sync);
    return error;
}

static void
report_update(const struct step *self, const struct comparison *both)
{
    const struct principal *owners = both->found.owners;
    struct metadata same_mode = both->found;
    AUTO_FREE char *mode = memory_print("%03o", both->found.mode & ALLPERMS);
    [[gnu::cleanup(bytes_free)]] struct bytes names = {};
    struct restore_event event = { RESTORE_ATTRIBUTES_SET, .path = self->path };

    same_mode.mode = both->wanted.mode;
    if (!metadata_differs(&same_mode, &both->wanted)) {
        event = (struct restore_event){ RESTORE_MODE_SET, self->path, .detail = mode };
    } else if (owners[PRINCIPAL_USER].id != both->wanted.owners[PRINCIPAL_USER].id ||
        owners[PRINCIPAL_GROUP].id != both->wanted.owners[PRINCIPAL_GROUP].id) {
        principal_print(&owners[PRINCIPAL_USER], &names);
        bytes_add_text(&names, " and ");
        principal_print(&owners[PRINCIPAL_GROUP], &names);
        event =
            (struct restore_event){ RESTORE_OWNERS_SET, self->path, .detail = bytes_text(&names) };
    }
    restore_emit(self->restore, event);
}

static enum update
update(struct step *self, const struct comparison *both, int fd)
{
    unsigned shortfalls = 0;
    const int error = both->error || self->rollback.is_dry
        ? both->error
        : apply_durably(self, both->wanted, fd, &shortfalls);

    if (error || (shortfalls & SHORTFALL_NEEDS_ROOT && !self->metadata.is_known)) {
        step_fail(self, "given its owner and mode", error ? error : EPERM);
        return UPDATE_FAILED;
    }
    step_note_shortfalls(self, shortfalls);
    if (shortfalls & (SHORTFALL_NEEDS_ROOT | SHORTFALL_OWNER))
        return UPDATE_FAILED;
    if (shortfalls & SHORTFALL_DISK)
        return UPDATE_NEEDLESS;
    step_note_change(self);
    if (!self->is_silent)
        report_update(self, both);
    return UPDATE_DONE;
}

enum update
step_update_metadata(struct step *self)
{
    enum update result = UPDATE_NEEDLESS;
    struct comparison both;
    int fd;

    if (!self->metadata.is_known && withheld_rights(self))
        step_emit(self, RESTORE_MODE_NARROWED);
    if (!ask(self, metadata_differs))
        return UPDATE_NEEDLESS;
    if (step_is_exposed(self, -1) && step_would_widen(self))
        return UPDATE_FAILED;
    fd = open_existing(self);
    both = compare(self, fd);
    if (both.error || metadata_differs(&both.found, &both.wanted)) /* or another task was faster */
        result = update(self, &both, fd);
    metadata_fini(&both.found);
    if (fd >= 0)
        close(fd);
    return result;
}
