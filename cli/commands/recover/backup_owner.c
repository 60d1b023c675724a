/*
 * backup_owner - gives a backup's directory to the server's user, who has another number on each machine.
 *
 * A backup may share its directory with other files, so only knarr's own entries and the accounts
 * change their owner. The former owner may be hostile, and may swap a directory for a link while we
 * walk. So each entry is opened relative to its parent, and is changed through its descriptor.
 */
#include "cli/commands/recover/recover_internal.h"

#include "actors/manifest/manifest.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/timed_place.h"
#include "base/disk.h"
#include "base/names/uri.h"

#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <pwd.h>
#include <stdlib.h>
#include <unistd.h>

enum { DEPTH_MAX = PATH_BYTES_MAX / 2 };

struct owner_change {
    uid_t former_owner, next_owner;
    json_t *accounts; /* as keys: the names at the top that the manifest lists */
    unsigned depth;
};

/* ---- what is knarr's ----------------------------------------------------------------------- */

static bool
note_accounts(void *accounts, const struct message_segment *head, struct view items)
{
    struct item item = { .path = NULL };

    (void) head;
    while (item_next(&items, &item)) {
        char *account = view_dup(path_account(item.path));

        json_object_set_new_nocheck(accounts, account, json_true());
        free(account);
    }
    item_fini(&item);
    return true;
}

static json_t *
read_accounts(const struct conf *conf, const struct conf_backend *backup)
{
    struct blocking place = { backend_kind_find("local"), NULL, NULL };
    json_t *accounts = json_object();
    struct report ignored;

    if (place_open_reader(conf, backup, place.kind, &place.backend, &ignored) == DONE)
        manifest_each_segment(place, note_accounts, accounts, &ignored);
    place.kind->close(&place.backend);
    return accounts;
}

static bool
fits_account(void *has_scope, int directory, const char *name)
{
    struct stat found;
    const bool is_scope = disk->statat(directory, name, &found) == 0 &&
        name_shows_account(view_of(name), S_ISDIR(found.st_mode));

    *(bool *) has_scope |= is_scope;
    return is_scope || name_is_internal(view_of(name), false);
}

/* The manifest may be damaged, or may not list a new account yet. */
static bool
looks_like_account(int top, const char *name)
{
    const int fd = openat(top, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    bool has_scope = false;
    const bool has_nothing_else = fd >= 0 && files_each(fd, fits_account, &has_scope);

    if (fd >= 0)
        close(fd);
    return has_scope && has_nothing_else;
}

static bool
is_ours(const struct owner_change *self, int top, const char *name)
{
    if (name_is_internal(view_of(name), true))
        return !name_belongs_to_system(view_of(name));
    return json_object_get(self->accounts, name) || looks_like_account(top, name);
}

/* ---- the change ---------------------------------------------------------------------------- */

/* The kernel also clears the set-id bits of a program that changes its owner. */
static bool
change_owner(const struct owner_change *self, int fd, const struct stat *found)
{
    return found->st_uid != self->former_owner ||
        fchownat(fd, "", self->next_owner, (gid_t) -1, AT_EMPTY_PATH) == 0;
}

/* Give a file or a whole tree. Links and special files are never knarr's. */
static bool
give_entry(void *change, int directory, const char *name)
{
    struct owner_change *self = change;
    const int fd = openat(directory, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    struct stat found;
    bool is_ok = fd >= 0 && disk->stat(fd, &found) == 0;

    if (is_ok && S_ISDIR(found.st_mode) && self->depth < DEPTH_MAX) {
        self->depth++;
        is_ok = files_each(fd, give_entry, self);
        self->depth--;
    }
    if (is_ok && (S_ISDIR(found.st_mode) || S_ISREG(found.st_mode)))
        is_ok = change_owner(self, fd, &found);
    if (fd >= 0)
        close(fd);
    return is_ok;
}

static bool
give_if_ours(void *self, int top, const char *name)
{
    return !is_ours(self, top, name) || give_entry(self, top, name);
}

/* The top comes last, so that an interrupted change goes on. */
static bool
give_place(const struct recovery *recovery, const struct conf_backend *backup, int top)
{
    struct owner_change self = { .next_owner = recovery->owner };
    struct stat marker, found;
    bool is_given;

    if (disk->stat(top, &found) != 0 || disk->statat(top, PLACE_MARKER_NAME, &marker) != 0)
        return false;
    self.former_owner = marker.st_uid != self.next_owner ? marker.st_uid : found.st_uid;
    if (self.former_owner == self.next_owner)
        return false;
    self.accounts = read_accounts(recovery->conf, backup);
    is_given = files_each(top, give_if_ours, &self) && change_owner(&self, top, &found);
    json_decref(self.accounts);
    return is_given;
}

/*
 * Return true if a directory that only the settings name is an idle backup of the same server. An
 * intruder who has written the kit can plant a marker, too, but not one of the directory's owner.
 */
static bool
is_other_backup(const struct recovery *self, const struct conf_backend *backup,
    const struct pinned *top)
{
    struct stat marker, found;
    struct report ignored;
    struct place place;

    if (disk->stat(top->fd, &found) != 0 ||
        disk->statat(top->fd, PLACE_MARKER_NAME, &marker) != 0 || marker.st_uid != found.st_uid ||
        found.st_uid == self->owner || install_is_locked(top->path, ""))
        return false;
    return place_inspect_timed(self->conf, backup, PLACE_TIMEOUT_MS, &place, &ignored) == DONE &&
        place.marker.name[0] && strcmp(place.marker.workspace, self->place.marker.workspace) == 0;
}

/* exFAT has no owners, so a failure is left to the recovery. */
static void
give_backup(const struct recovery *self, const struct conf_backend *backup)
{
    struct report ignored;
    struct pinned top;

    if (pinned_open(&top, backup->place, &ignored) == DONE &&
        (settings_lead_here(self, backup) || is_other_backup(self, backup, &top)) &&
        give_place(self, backup, top.fd)) {
        const struct passwd *user = getpwuid(self->owner);

        recovery_say(self, "The %s in %s belongs to the user %s now.",
            backup == &self->conf->primary ? "primary" : "backup", backup->place,
            user ? user->pw_name : "of the server");
    }
    pinned_close(&top, DONE, &ignored);
}

void
backup_owner_change(const struct recovery *self)
{
    if (geteuid() != 0 || self->owner == 0)
        return;
    if (recovery_has_primary(self) && self->draft.disk)
        give_backup(self, &self->conf->primary);
    for (size_t b = 0; b < self->conf->backup_count; b++) {
        const struct conf_backend *backup = &self->conf->backups[b];

        if (strcmp(backup->kind, "local") == 0 && !recovery_leaves_out(self, backup->name))
            give_backup(self, backup);
    }
}
