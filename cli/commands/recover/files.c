/*
 * files - puts the root key and the kit's other files where the settings expect them.
 *
 * A file goes to its old path if that is possible, and else to the usual path of this machine. No
 * file is ever replaced. The operator may not know of an intruder, so the kit's settings place files
 * only below the directory of ov.conf; for the service, below /etc/knarr and the workspace.
 */
#include "cli/commands/recover/recover_internal.h"

#include "actors/encryption/root_keys.h"
#include "base/disk.h"
#include "base/names/path.h"
#include "base/system/mount.h"
#include "conf/invitation.h"
#include "conf/named_files.h"
#include "conf/places.h"

#include <czmq.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <sys/stat.h>
#include <unistd.h>

#define LAST_ENTRY "server_secret" /* a directory with this file is complete */

static int
remove_entry(const char *path, const struct stat *found, int type, struct FTW *position)
{
    (void) found, (void) type, (void) position;
    return remove(path);
}

bool
files_remove_tree(const char *path)
{
    return !places_exists(path) || nftw(path, remove_entry, 16, FTW_DEPTH | FTW_PHYS) == 0;
}

bool
files_each(int directory, bool (*each)(void *context, int directory, const char *name),
    void *context)
{
    struct dirent **entries = NULL;
    const int count = scandirat(directory, ".", &entries, NULL, NULL);
    bool is_ok = count >= 0;

    for (int i = 0; i < count; i++) {
        const char *name = entries[i]->d_name;

        if (is_ok && strcmp(name, ".") != 0 && strcmp(name, "..") != 0)
            is_ok = each(context, directory, name);
        free(entries[i]);
    }
    free(entries);
    return is_ok;
}

/* Open or make the directory of a file. Return the path by which to reach the file, or NULL. */
static char *
pin_parent(struct recovery *self, const char *file, struct pinned *parent)
{
    char *directory = view_dup(path_parent(view_of(file)));
    const enum outcome outcome =
        pinned_make(parent, directory, DIRECTORY_MODE, self->owner, &self->report);

    free(directory);
    return outcome == DONE ? places_below(parent->path, path_name(view_of(file)).at) : NULL;
}

/* A repeated command keeps every file that it finds, so it must never find half a file. */
static enum outcome
create_whole(const char *path, const char *text, mode_t mode, uid_t owner, struct report *report)
{
    char *draft = memory_print("%s.knarr-new", path);
    enum outcome outcome;

    disk->unlinkat(AT_FDCWD, draft, 0);
    outcome = places_exists(path) ? report_errno(report, EEXIST, "cannot create %.200s", path)
                                  : invitation_save(draft, text, mode, owner, report);
    if (outcome == DONE &&
        (disk->renameat(AT_FDCWD, draft, AT_FDCWD, path) != 0 || !disk_sync_parent(path)))
        outcome = report_errno(report, errno, "cannot create %.200s", path);
    free(draft);
    return outcome;
}

enum outcome
files_create(struct recovery *self, const char *file, const char *text, mode_t mode, uid_t owner)
{
    struct pinned parent;
    char *path = pin_parent(self, file, &parent);
    const enum outcome outcome =
        path ? create_whole(path, text, mode, owner, &self->report) : REFUSED;

    free(path);
    return pinned_close(&parent, outcome, &self->report);
}

/* ---- the paths ----------------------------------------------------------------------------- */

struct placing {
    struct recovery *recovery;
    const struct named_file *named;
    const char *path;
    bool has_content; /* in the kit */
    bool saves_last;  /* the second pass over a directory */
    enum outcome outcome;
};

static bool
may_create(const struct recovery *self, const char *path)
{
    const struct view wanted = view_of(path);

    if (self->is_service)
        return !path_flaw(wanted) &&
            (path_is_under(wanted, view_of(SERVICE_FILES)) ||
                path_is_under(wanted, view_of(self->conf->workspace)));
    return draft_can_create(path) &&
        (self->keeps_file ||
            (!path_flaw(wanted) && path_is_under(wanted, path_parent(view_of(self->file)))));
}

static char *
usual_path(const struct recovery *self, const char *name)
{
    return self->is_service
        ? memory_print(SERVICE_FILES "/%s", name)
        : memory_print("%.*s/%s", (int) (strrchr(self->file, '/') - self->file), self->file, name);
}

static bool
has_content(const char *path, struct view content)
{
    char *found = memory_new(content.length + 1);
    FILE *stream = fopen(path, "re");
    const bool has = stream && fread(found, 1, content.length + 1, stream) == content.length &&
        memcmp(found, content.at, content.length) == 0;

    if (stream)
        fclose(stream);
    free(found);
    return has;
}

/* Return false if the directory has the key of another server. */
static bool
note_content(void *context, const char *entry, struct view content)
{
    struct placing *self = context;
    char *path = memory_print("%s/" LAST_ENTRY, self->path);
    const bool is_foreign = entry && strcmp(entry, LAST_ENTRY) == 0 && places_exists(path) &&
        !has_content(path, content);

    self->has_content = true;
    free(path);
    return !is_foreign;
}

static bool
is_complete(const struct named_file *named, const char *path)
{
    char *last = memory_print("%s%s", path, named->is_directory ? "/" LAST_ENTRY : "");
    const bool is_there = places_exists(last);

    free(last);
    return is_there;
}

/* Return true if the path has the kit's file or a newer file, or can get the file. */
static bool
can_use(struct placing *self, const char *path)
{
    self->path = path;
    return kit_files(&self->recovery->kit, self->named->name, note_content, self) &&
        (!self->has_content || is_complete(self->named, path) || may_create(self->recovery, path));
}

static enum outcome
move_setting(struct recovery *self, const char *setting, const char *old, const char *usual,
    bool can_use_usual)
{
    if (self->keeps_file || !can_use_usual)
        return recovery_refuse(self,
            "%.200s has other keys, or cannot be written. Move that away, and repeat the command",
            self->keeps_file ? old : usual);
    return settings_set(self, setting, usual);
}

static void
choose_path(void *context, const struct named_file *named)
{
    struct placing *self = context;
    char *usual = usual_path(self->recovery, named->name);

    self->named = named;
    self->has_content = false;
    if (self->outcome == DONE && named->setting && !can_use(self, named->path))
        self->outcome =
            move_setting(self->recovery, named->setting, named->path, usual, can_use(self, usual));
    free(usual);
}

/* Return true if an interrupted attempt has left the file: it is empty, or has one of our keys. */
static bool
is_own_draft(const struct recovery *self, const char *path)
{
    struct keys *found = NULL;
    struct report ignored;
    struct stat file;
    const bool is_own = lstat(path, &file) == 0 && S_ISREG(file.st_mode) &&
        file.st_uid == geteuid() &&
        (file.st_size == 0 ||
            (keys_read(path, &found, &ignored) == DONE &&
                root_keys_include(self->keys, keys_id(found, 0))));

    keys_free(&found);
    return is_own;
}

/* Return true if keys_save() would replace a file beside the path that may belong to somebody else. */
static bool
has_neighbour(const struct recovery *self, const char *path)
{
    const char *const endings[] = { ".new", ".retired.new", places_exists(path) ? NULL : ".retired",
        NULL };
    bool has = false;

    for (const char *const *ending = endings; *ending; ending++) {
        char *neighbour = memory_print("%s%s", path, *ending);

        has |= places_exists(neighbour) && !is_own_draft(self, neighbour);
        free(neighbour);
    }
    return has;
}

/* Return true if the path has the key, or can get the key. The package's unused key makes way. */
static bool
can_hold_key(const struct recovery *self, const char *path)
{
    char *usual = draft_key_file(self->file);
    struct keys *found = NULL;
    struct report ignored;
    const bool is_usual = strcmp(path, usual) == 0;
    const bool is_unused = self->replaces_package && self->is_service && is_usual;
    const bool can = !places_exists(path) || is_unused
        ? may_create(self, path)
        : keys_read_copy(path, &found, &ignored) == DONE &&
            keys_id(found, 0) == keys_id(self->keys, 0);

    keys_free(&found);
    free(usual);
    return can && (is_usual || self->keeps_file || !has_neighbour(self, path));
}

static bool
saves_key(const struct recovery *self)
{
    return self->keys && self->conf->key_provider == KEY_LOCAL;
}

/* Earlier versions need the kit's retired keys, but we cannot add them to a read-only secret. */
static enum outcome
check_retired_keys(struct recovery *self, const char *path)
{
    struct keys *found = NULL;
    struct report ignored;
    bool has_all = true;

    if (mount_is_read_only(path) && keys_read_copy(path, &found, &ignored) == DONE)
        for (unsigned root = 1; root < keys_count(self->keys); root++)
            has_all &= root_keys_include(found, keys_id(self->keys, root));
    keys_free(&found);
    if (has_all)
        return DONE;
    return recovery_refuse(self,
        "the backup has retired keys that must be saved beside %.200s, which is on a read-only "
        "mount. Copy that key to a writable directory, mount this directory instead, and repeat "
        "the command",
        path);
}

enum outcome
files_choose_paths(struct recovery *self)
{
    struct placing placing = { .recovery = self };
    const char *key_file = self->conf->key_file ? self->conf->key_file : "";
    char *usual = draft_key_file(self->file);

    conf_named_files(self->conf, choose_path, &placing);
    if (placing.outcome == DONE && saves_key(self) && !can_hold_key(self, key_file))
        placing.outcome =
            move_setting(self, KEY_FILE_SETTING, key_file, usual, can_hold_key(self, usual));
    free(usual);
    if (placing.outcome == DONE)
        placing.outcome = settings_parse(self);
    return placing.outcome == DONE && saves_key(self)
        ? check_retired_keys(self, self->conf->key_file)
        : placing.outcome;
}

/* ---- the content --------------------------------------------------------------------------- */

static bool
save_content(void *context, const char *entry, struct view content)
{
    struct placing *self = context;
    const bool is_last = !entry || strcmp(entry, LAST_ENTRY) == 0;
    char *path = memory_print("%s%s%s", self->path, entry ? "/" : "", entry ? entry : "");
    char *text = view_dup(content);
    const mode_t mode =
        entry && !strstr(entry, "_secret") ? 0640 : 0600; /* public keys are for the group */

    if (is_last == self->saves_last && !places_exists(path)) {
        attempt_note_file(self->recovery, path, text);
        self->outcome = files_create(self->recovery, path, text, mode, self->recovery->owner);
    }
    free(path);
    free(text);
    return self->outcome == DONE;
}

/* A complete directory stays as it is. The kit may have a key that was revoked since. */
static void
save_named(void *context, const struct named_file *named)
{
    struct placing *self = context;
    struct recovery *recovery = self->recovery;

    self->path = named->path;
    for (int pass = 0; pass < 2 && self->outcome == DONE; pass++) {
        self->saves_last = pass == 1;
        if (!is_complete(named, named->path) && may_create(recovery, named->path))
            kit_files(&recovery->kit, named->name, save_content, self);
    }
    if (self->outcome == DONE && named->setting && !is_complete(named, named->path))
        recovery_say(recovery, "warning: the %s has no copy of %s, which %s names.",
            recovery->probe ? "backup" : "leader", named->path, named->setting);
}

/* Give the key of the package's unused server another name. The file may be the operator's. */
static void
set_other_key_aside(const struct recovery *self, const char *path)
{
    char *aside = memory_print("%s.unused", path);
    struct keys *found = NULL;
    struct report ignored;

    if (keys_read_copy(path, &found, &ignored) == DONE &&
        keys_id(found, 0) != keys_id(self->keys, 0))
        renameat2(AT_FDCWD, path, AT_FDCWD, aside, RENAME_NOREPLACE);
    keys_free(&found);
    free(aside);
}

static enum outcome
save_key_at(struct recovery *self, const char *path)
{
    char *retired = memory_print("%s.retired", path);
    enum outcome outcome;

    if (self->replaces_package && self->is_service)
        set_other_key_aside(self, path);
    outcome = keys_save(self->keys, path, &self->report);
    if (outcome == DONE && geteuid() == 0 && self->owner != 0 && !mount_is_read_only(path) &&
        (lchown(path, self->owner, (gid_t) -1) != 0 ||
            (places_exists(retired) && lchown(retired, self->owner, (gid_t) -1) != 0)))
        outcome = report_errno(&self->report, errno, "cannot change the owner of %.200s", path);
    free(retired);
    return outcome;
}

static enum outcome
save_key(struct recovery *self)
{
    struct pinned parent;
    char *path = pin_parent(self, self->conf->key_file, &parent);
    const enum outcome outcome = path ? save_key_at(self, path) : REFUSED;

    free(path);
    return pinned_close(&parent, outcome, &self->report);
}

/*
 * Create the server's key for workers, if it is lost and no worker is left. The server needs it
 * even then, but a remaining worker would know only the old key.
 */
static enum outcome
replace_lost_key(struct recovery *self)
{
    const char *directory = self->conf->worker_curve_dir;
    enum outcome outcome;
    struct pinned parent;
    zcert_t *pair;
    char *file, *path;

    for (size_t b = 0; b < self->conf->backup_count; b++)
        if (backup_has_worker(&self->conf->backups[b]))
            return DONE;
    if (!directory || is_complete(&(struct named_file){ .is_directory = true }, directory))
        return DONE;
    pair = zcert_new();
    file = memory_print("%s/server", directory);
    path = pin_parent(self, file, &parent);
    outcome = path ? invitation_save_key(path, zcert_public_txt(pair), zcert_secret_txt(pair), 0,
                         self->owner, &self->report)
                   : REFUSED;
    zcert_destroy(&pair);
    free(file);
    free(path);
    return pinned_close(&parent, outcome, &self->report);
}

enum outcome
files_save(struct recovery *self)
{
    struct placing placing = { .recovery = self,
        .outcome = saves_key(self) ? save_key(self) : DONE };

    if (!self->keeps_file && self->kit.settings)
        attempt_remove_files(self); /* an older kit may have had a key that was revoked since */
    conf_named_files(self->conf, save_named, &placing);
    return placing.outcome == DONE && self->replaces_worker ? replace_lost_key(self)
                                                            : placing.outcome;
}
