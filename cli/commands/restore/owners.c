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
#include "cli/commands/restore/job.h"

#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/system/nofollow.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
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
    struct earlier_listing listing = { { self->rollback.began_ns, .backup = options.from },
        self->folder.copy, SCOPE_PATH, note_top_row, .context = self, .rows = ROWS_ALL };
    struct described top = { .attributes = "" };
    struct knarr_result result;

    knarr_describe(self->reader.knarr, self->folder.settings->uri, described_take, &top, &result);
    knarr_result_clear(&result);
    owners->now = owners->then = usual_owners_parse(top.attributes);
    owners->then_since_ns = owners->now.are_known ? top.entry.since_ns : UINT64_MAX;
    if (self->asks_backups)
        earlier_list(self->reader.knarr, &listing, &result);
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
restore_parse_metadata(const struct restore *self, const struct knarr_entry *entry,
    bool is_from_primary)
{
    struct usual_owners usual =
        is_from_primary ? self->folder.owners.now : self->folder.owners.then;

    if (!usual.are_known && metadata_has_lines(entry->attributes))
        usual = guess_usual_owners(self);
    return metadata_parse(entry, &usual);
}

/* ---- a version without lines ----------------------------------------------------------------- */

/* Return the rights that the group has, and others lack. */
static mode_t
group_privileges(mode_t mode)
{
    return mode & S_IRWXG & ~(mode << 3);
}

static bool
compare_later_version(void *job, const struct earlier_entry *later)
{
    struct job *self = job;
    struct metadata found = restore_parse_metadata(self->restore, &later->entry, false);

    self->metadata.is_known =
        later->exists && later->since_ns == self->earlier->since_ns && !later->is_unsure;
    self->doubted_rights |= self->metadata.mode & ~acl_narrow(&found.access, self->metadata.mode);
    self->has_later_group = later->exists && found.is_known;
    self->later_group = found.owners[PRINCIPAL_GROUP].id;
    metadata_fini(&found);
    return false;
}

/* Such a version has the usual owners only if it has lasted until the top got them (M3). */
static void
check_early_version(struct job *self)
{
    const struct earlier_time time = { self->restore->folder.owners.then_since_ns,
        .backup = options.from };
    struct knarr_result result;

    self->metadata.is_known = false;
    earlier_list(self->task->rollback.reader,
        &(struct earlier_listing){ time, self->path, SCOPE_PATH, compare_later_version,
            .context = self },
        &result);
    knarr_result_clear(&result);
}

void
job_load_metadata(struct job *self)
{
    const struct restore_owners *owners = &self->restore->folder.owners;

    self->metadata = restore_parse_metadata(self->restore, self->wanted, !self->earlier);
    if (!self->earlier || !self->metadata.is_known)
        return;
    self->is_unvouched |= owners->is_then_unvouched;
    if (!metadata_has_lines(self->wanted->attributes) &&
        self->task->rollback.time.at_ns < owners->then_since_ns)
        check_early_version(self);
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
open_existing(const struct job *self)
{
    return nofollow_open(self->local.top_fd, self->local.below, O_PATH | O_NOFOLLOW);
}

/* Return true if the mode is now narrower than the stored one. */
static bool
guess_mode(struct job *self, int directory, const struct stat *parent)
{
    const int replaced = self->is_occupied ? open_existing(self) : -1;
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

static void
add_case(const struct job *self, struct cases *cases)
{
    if (cases->count++ == 0)
        cases->example = memory_print("%s", self->local.path);
}

/* If we give the entry another group than it seems to have had, that gets no more than others. */
static void
note_group(struct job *self, gid_t likely)
{
    if (likely != self->metadata.owners[PRINCIPAL_GROUP].id)
        self->doubted_rights |= group_privileges(self->metadata.mode);
}

static void
guess_metadata(struct job *self, int directory)
{
    struct restore_folder *folder = &self->restore->folder;
    const bool is_private = !(self->wanted->mode & S_IROTH) && *self->local.below;
    struct stat parent = { .st_mode = 0 }, model;

    fstat(directory, &parent);
    model = self->is_occupied ? self->existing.found : parent;
    if (geteuid() != 0) {
        model.st_uid = geteuid();
        model.st_gid = self->is_occupied || parent.st_mode & S_ISGID ? model.st_gid : getegid();
    } else if (is_private && fstat(folder->top_fd, &model) == 0) {
        add_case(self, &folder->owners.given_to_top);
    }
    self->metadata.owners[PRINCIPAL_USER].id = model.st_uid;
    self->metadata.owners[PRINCIPAL_GROUP].id = model.st_gid;
    if (self->has_later_group)
        note_group(self, self->later_group);
    else if (geteuid() == 0)
        note_group(self, self->is_occupied ? self->existing.found.st_gid : parent.st_gid);
    if (guess_mode(self, directory, &parent))
        add_case(self, &folder->owners.narrowed);
}

/* ---- a new entry ----------------------------------------------------------------------------- */

static void
close_to_others(struct metadata *metadata)
{
    metadata->mode &= ~(mode_t) (S_IRWXG | S_IRWXO);
    acl_fini(&metadata->access);
}

bool
job_lacks_mode(const struct job *self)
{
    return self->earlier && earlier_lacks_mode(self->earlier) && !options.yes;
}

void
job_leave_closed(const struct job *self)
{
    struct restore_owners *owners = &self->restore->folder.owners;

    add_case(self, job_lacks_mode(self) ? &owners->without_mode : &owners->maybe_swapped);
}

void
job_prepare_metadata(struct job *self, int directory)
{
    const bool is_exposed = job_is_exposed(self, directory);
    const bool is_doubted = job_lacks_mode(self) && self->metadata.mode & (S_IRWXG | S_IRWXO);

    if (!self->metadata.is_known)
        guess_metadata(self, directory);
    if (is_doubted)
        job_leave_closed(self);
    if (is_exposed || is_doubted)
        close_to_others(&self->metadata);
}

/* Nobody has asked for a guess, so we do not complain about one that cannot be set. */
void
job_note_shortfalls(const struct job *self, unsigned shortfalls)
{
    struct restore_owners *owners = &self->restore->folder.owners;

    if (!self->metadata.is_known)
        return;
    owners->shortfalls |= shortfalls;
    if (shortfalls & SHORTFALL_NEEDS_ROOT)
        add_case(self, &owners->left_to_root);
    if (self->metadata.omitted)
        add_case(self, &owners->incomplete);
}

/* ---- an existing entry ----------------------------------------------------------------------- */

struct comparison {
    struct metadata found, wanted; /* `wanted` borrows from the job, or from `found` */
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
withheld_rights(const struct job *self)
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
guess_for_existing(const struct job *self, const struct metadata *found)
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
compare(const struct job *self, int fd)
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
ask(const struct job *self, bool (*question)(const struct metadata *, const struct metadata *))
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
job_has_other_metadata(const struct job *self)
{
    return ask(self, metadata_differs) && !metadata_is_fixed(self->local.top_fd);
}

bool
job_is_less_private(const struct job *self)
{
    return ask(self, gives_more);
}

bool
job_would_widen(const struct job *self)
{
    return ask(self, gives_less);
}

/* Return 0 or an errno. The caller syncs a directory. A new mode may forbid us to open the file. */
static int
apply_durably(const struct job *self, struct metadata wanted, int fd, unsigned *shortfalls)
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

/* Return what the entry gets back, for its line. The caller frees it. */
static char *
describe_change(const struct comparison *both, bool *is_only_mode)
{
    const struct principal *owners = both->found.owners;
    struct metadata same_mode = both->found;
    struct bytes text = { NULL, 0, 0 };

    same_mode.mode = both->wanted.mode;
    *is_only_mode = !metadata_differs(&same_mode, &both->wanted);
    if (*is_only_mode)
        return memory_print(" its earlier mode, instead of %03o", both->found.mode & ALLPERMS);
    if (owners[PRINCIPAL_USER].id == both->wanted.owners[PRINCIPAL_USER].id &&
        owners[PRINCIPAL_GROUP].id == both->wanted.owners[PRINCIPAL_GROUP].id)
        return memory_print(" its earlier ACL and attributes");
    bytes_add_text(&text, " its earlier owner and group, instead of ");
    principal_print(&owners[PRINCIPAL_USER], &text);
    bytes_add_text(&text, " and ");
    principal_print(&owners[PRINCIPAL_GROUP], &text);
    return bytes_text(&text);
}

static enum update
update(struct job *self, const struct comparison *both, int fd)
{
    unsigned shortfalls = 0;
    bool is_only_mode;
    char *change;
    const int error = both->error || self->restore->rollback.is_dry
        ? both->error
        : apply_durably(self, both->wanted, fd, &shortfalls);

    if (error || (shortfalls & SHORTFALL_NEEDS_ROOT && !self->metadata.is_known)) {
        job_fail(self, "given its owner and mode", error ? error : EPERM);
        return UPDATE_FAILED;
    }
    job_note_shortfalls(self, shortfalls);
    if (shortfalls & (SHORTFALL_NEEDS_ROOT | SHORTFALL_DISK))
        return shortfalls & SHORTFALL_NEEDS_ROOT ? UPDATE_FAILED : UPDATE_NEEDLESS;
    job_note_change(self);
    change = describe_change(both, &is_only_mode);
    if (!self->is_silent)
        restore_report_metadata(self->restore, self->path, change, is_only_mode);
    free(change);
    return UPDATE_DONE;
}

enum update
job_update_metadata(struct job *self)
{
    enum update result = UPDATE_NEEDLESS;
    struct comparison both;
    int fd;

    if (!self->metadata.is_known && withheld_rights(self))
        add_case(self, &self->restore->folder.owners.narrowed);
    if (!ask(self, metadata_differs))
        return UPDATE_NEEDLESS;
    if (job_is_exposed(self, -1) && job_would_widen(self))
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

void
job_leave_metadata(const struct job *self)
{
    add_case(self, &self->restore->folder.owners.grown);
}

/* ---- the end --------------------------------------------------------------------------------- */

/* Print a notice that begins with the first case and the number of the others. */
static void
name_cases(struct cases *cases, const char *text)
{
    char number[TEXT_FIELD_BYTES];

    if (cases->count == 1)
        call_notice("%s: %s", cases->example, text);
    else if (cases->count > 1)
        call_notice("%s and %s more: %s", cases->example, text_count(cases->count - 1, number),
            text);
    free(cases->example);
    *cases = (struct cases){ 0, NULL };
}

/* The watcher copies what we have written, so only a time from before that still has the right owners. */
static void
advise_completion(const struct restore *self, bool needs_yes)
{
    const struct rollback *rollback = &self->rollback;
    char time[MOMENT_BYTES], *arguments;

    moment_print(rollback->time.at_ns > 0 ? rollback->time.at_ns : rollback->began_ns, time);
    arguments = restore_arguments(self, self->top, time, true);
    if (self->folder.owners.shortfalls & SHORTFALL_NEEDS_ROOT)
        remedy_reader.rights = RIGHTS_NONE;
    call_failed("the restore is not complete. To set the earlier owners and modes%s: " CMD
                "knarr restore %s%s" CMD_END,
        self->changed > 0 ? ", and also to replace the files that have changed since" : "",
        arguments, needs_yes ? " --yes" : "");
    free(arguments);
}

bool
restore_report_owners(struct restore *self)
{
    struct restore_owners *owners = &self->folder.owners;
    const bool needs_yes = owners->without_mode.count + owners->maybe_swapped.count > 0;
    const bool is_incomplete =
        restore_name_exposed(self) || needs_yes || owners->left_to_root.count > 0;
    char number[TEXT_FIELD_BYTES];

    name_cases(&owners->given_to_top,
        "no owner is stored for this version, and it is private, so it now belongs to the owner of "
        "the folder. If it is somebody else's, give it back with chown");
    name_cases(&owners->narrowed,
        "no group, ACL or sticky bit is stored for this version, and it may have relied on one, so "
        "its mode was narrowed");
    name_cases(&owners->incomplete,
        "an ACL or an attribute was too large to be stored, and is missing");
    name_cases(&owners->grown,
        "the file has grown, so it keeps its present owner and mode. To get the earlier file with "
        "those of that time, name the file itself");
    name_cases(&owners->without_mode,
        "the backups have only an older mode of this directory, so it was not opened to anybody. "
        "Go on only if that mode is harmless");
    name_cases(&owners->maybe_swapped,
        "this directory is private and has new entries, so it was not opened to anybody. Go on "
        "only if nobody has put another user's directory in its place");
    name_cases(&owners->left_to_root,
        "only root can set the earlier owner, group or mode, so somebody has lost access");
    if (owners->shortfalls & SHORTFALL_DISK)
        call_notice("this disk does not take all of the stored owners, modes and ACLs");
    if (owners->shortfalls & SHORTFALL_XATTR)
        call_notice("some user.* attributes could not be set");
    if (owners->differing > 0)
        call_notice(
            "the owner, mode or ACL of %s entr%s has changed since then. To set %s back, add "
            "--overwrite",
            text_count(owners->differing, number), owners->differing == 1 ? "y" : "ies",
            owners->differing == 1 ? "it" : "them");
    if (is_incomplete)
        advise_completion(self, needs_yes);
    return !is_incomplete;
}
