#include "cli/setup/risks.h"

#include "actors/policy/shared_disk.h"
#include "actors/server/places/timed_place.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "cli/commands/folder/folder.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "cli/setup/owner.h"
#include "cli/setup/revision.h"

#include <errno.h>
#include <grp.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

/* ---- other users ----------------------------------------------------------------------------- */

/* On a disk without modes, all directories have the same one. So only the way to the disk matters. */
static bool
is_open_to_group(const char *directory)
{
    AUTO_FREE char *name = realpath(directory, nullptr);
    [[gnu::cleanup(mounts_free)]] struct mounts mounts = {};
    struct stat found;

    if (!name || stat(name, &found) != 0 || !(found.st_mode & S_IXGRP))
        return false;
    mounts_read(&mounts);
    const struct mount *mount = mounts_find(&mounts, name);
    const struct group *group = getgrgid(found.st_gid);
    AUTO_FREE char *above = mount ? view_dup(path_parent(view_of(mount->point))) : nullptr;

    return mount && !mount->is_private && group && *group->gr_mem && places_is_public(above);
}

/* Try the mode on a directory of our own, in the nearest one that exists. */
static bool
ignores_modes(const char *directory)
{
    AUTO_FREE char *existing = memory_print("%s", directory);

    while (access(existing, F_OK) != 0 && errno == ENOENT && strlen(existing) > 1)
        existing[path_parent(view_of(existing)).length] = '\0';
    AUTO_FREE char *probe = memory_print("%s" PLACE_PROBE "-XXXXXX", existing);

    if (!mkdtemp(probe))
        return false;
    chmod(probe, S_IRWXU);
    const bool stays_open = places_is_public(probe) || is_open_to_group(probe);

    rmdir(probe);
    return stays_open;
}

struct probe {
    char *directory;
    uid_t user;
    bool is_exposed;
};

/* Only root and the owner can close a directory. Under sudo, the user gets one that is root's. */
static void *
run_probe(void *context)
{
    struct probe *self = context;
    struct stat found;
    const bool is_foreign = stat(self->directory, &found) == 0 && self->user != 0 &&
        found.st_uid != self->user && found.st_uid != geteuid() && found.st_mode & S_IWOTH;

    self->is_exposed =
        (is_foreign && places_is_public(self->directory)) || ignores_modes(self->directory);
    return nullptr;
}

/* A thread that hangs on a dead disk is left behind, and keeps its probe. */
bool
risks_is_exposed(const char *directory, uid_t user)
{
    struct probe *probe = memory_new(sizeof *probe);
    const struct timespec end = { .tv_sec = time(nullptr) + PLACE_TIMEOUT_MS / 1000 };
    pthread_t thread;

    *probe = (struct probe){ .directory = memory_print("%s", directory), .user = user };
    if (pthread_create(&thread, nullptr, run_probe, probe) != 0)
        memory_exhausted();
    if (pthread_timedjoin_np(thread, nullptr, &end) != 0)
        return false;
    const bool is_exposed = probe->is_exposed;

    free(probe->directory);
    free(probe);
    return is_exposed;
}

/* ---- two configurations ---------------------------------------------------------------------- */

/* Find the primary or the backup in the same directory, which may have had another name. */
static const struct conf_backend *
find_before(const struct conf *old, const struct conf_backend *backup)
{
    for (size_t i = 0; old && i <= old->backup_count; i++) {
        const struct conf_backend *place = i == 0 ? &old->primary : &old->backups[i - 1];

        if (place->resolved.name && backup->resolved.name &&
            strcmp(place->resolved.name, backup->resolved.name) == 0)
            return place;
    }
    return nullptr;
}

static bool
is_on_primary_disk(const struct conf *conf, const struct conf_backend *place)
{
    return place && resolved_path_shares_disk(&conf->primary.resolved, &place->resolved);
}

/* A server creates the directories of its backups. So if one is missing later, its disk is away. */
static bool
is_away(const struct conf *old, const struct conf_backend *backup)
{
    if (!find_before(old, backup))
        return false;
    AUTO_FREE char *catalog = places_below(old->workspace, INTERNAL_PREFIX "/catalog.db");

    return places_exists(catalog) && !places_exists(backup->place);
}

/* We look at the backups only once we know that they would lie on the folder's disk, which answers. */
static bool
is_at_risk(const struct conf *old, const struct conf *conf, const struct conf_folder *folder)
{
    [[gnu::cleanup(resolved_path_fini)]] struct resolved_path top = {};
    uint64_t present = 0;

    if (!folder || !folder_shares_disk_with_backups(conf, folder, UINT64_MAX) ||
        !places_exists(folder->path))
        return false;
    resolved_path_init(&top, folder->path, conf->workspace);
    for (size_t b = 0; b < conf->backup_count; b++)
        if (resolved_path_shares_disk(&top, &conf->backups[b].resolved) &&
            !is_away(old, &conf->backups[b]))
            present |= UINT64_C(1) << b;
    return folder_shares_disk_with_backups(conf, folder, present);
}

struct risk_list {
    FILE *stream;
    const char *heading;
    size_t count;
};

static FILE *
next_line(struct risk_list *self)
{
    if (self->count++ == 0)
        text_line(self->stream, "%s", self->heading);
    return self->stream;
}

static void
list_backup(struct risk_list *self, const struct conf *old, const struct conf *next,
    const struct conf_backend *backup)
{
    const struct conf_backend *before = find_before(old, backup);

    if (is_on_primary_disk(next, backup) && !is_on_primary_disk(old, before) &&
        !is_away(old, backup))
        text_line(next_line(self),
            "    keep the backup '%s' at %s on the primary's disk, so that one disk failure "
            "destroys both",
            backup->name, backup->place);
    if (!backup->is_encrypted && (!before || before->is_encrypted) &&
        risks_is_exposed(backup->place, owner_after_recovery(next)))
        text_line(next_line(self),
            "    let other users read the backup '%s' at %s, which it cannot close to them. A disk "
            "without modes, such as exFAT, needs the mount option umask=077",
            backup->name, backup->place);
}

static size_t
list_risks(struct risk_list self, const struct conf *old, const struct conf *next)
{
    for (size_t b = 0; b < next->backup_count; b++)
        if (next->backups[b].resolved.name && next->backups[b].receives)
            list_backup(&self, old, next, &next->backups[b]);
    for (size_t i = 0; i < next->folder_count; i++) {
        const struct conf_folder *folder = &next->folders[i];

        if (is_at_risk(old, next, folder) &&
            !is_at_risk(old, old, watch_find_configured(old, folder->path)))
            text_line(next_line(&self),
                "    keep the folder %s without a second copy, on the same disk as all its "
                "backups, so that one disk failure destroys its large files",
                folder->path);
    }
    return self.count;
}

bool
risks_refuse(const struct conf *old, const struct conf *next)
{
    const struct risk_list list = { .stream = stderr,
        .heading = "knarr: the right disk may not be mounted. With --yes, knarr would:" };

    return list_risks(list, old, next) > 0;
}

/* Whoever forces a removal has accepted worse. */
bool
risks_check_revision(struct revision *revision)
{
    [[gnu::cleanup(conf_problems_free)]] struct conf_problems problems = {};
    [[gnu::cleanup(conf_free)]] struct conf *old = nullptr;

    if (!revision_check(revision) || revision->is_forced || options.yes)
        return revision->code == EXIT_DONE;
    if (conf_parse(&old, revision->old, strlen(revision->old), revision->conf->file, &problems) ==
            DONE &&
        risks_refuse(old, revision->conf))
        revision->code = call_failed("nothing was changed");
    return revision->code == EXIT_DONE;
}

void
risks_preview(const struct conf *old, const struct conf *next)
{
    list_risks((struct risk_list){ .stream = stdout, .heading = "Afterwards, knarr would:" }, old,
        next);
}
