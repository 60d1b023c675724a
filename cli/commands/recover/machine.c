/*
 * machine - makes way for the recovered server.
 *
 * The package has started a server without files and without backups. That server stops, and its
 * workspace is emptied. Every other server, and every workspace with files, is left alone.
 */
#include "cli/commands/recover/recover_internal.h"

#include "actors/catalog/catalog.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/primary.h"
#include "actors/server/places/timed_place.h"
#include "actors/server/places/workspace.h"
#include "base/health/remedy.h"
#include "base/names/path.h"
#include "base/system/socket_file.h"
#include "cli/setup/owner.h"

#include <errno.h>
#include <ftw.h>
#include <unistd.h>

#define SERVICE_STATE SERVICE_WORKSPACE "/" INTERNAL_PREFIX
#define SERVICE_PRIMARY SERVICE_WORKSPACE "/viking"

/* ---- the package's server ------------------------------------------------------------------ */

static bool
replaces_server(const struct recovery *self)
{
    return self->is_service && self->replaces_package;
}

static bool
replaces_workspace(const struct recovery *self)
{
    return replaces_server(self) && strcmp(self->conf->workspace, SERVICE_WORKSPACE) == 0;
}

static int
stop_at_file(const char *path, const struct stat *found, int type, struct FTW *position)
{
    const struct view below = view_of(path + strlen(SERVICE_PRIMARY));

    (void) found;
    return type != FTW_D && !(position->level == 1 && place_is_own_name(path + position->base)) &&
        !(below.length > 0 && path_is_internal(below));
}

static enum outcome
check_unused(struct recovery *self)
{
    if (access(SERVICE_PRIMARY, F_OK) != 0 ||
        nftw(SERVICE_PRIMARY, stop_at_file, 16, FTW_PHYS) == 0)
        return DONE;
    return recovery_refuse(self,
        "the service has files in " SERVICE_WORKSPACE ". Stop the server" HOW_TO_STOP
        ", move that directory away, and repeat the command%s",
        recovery_hint(self));
}

static enum outcome
remove_server(struct recovery *self)
{
    install_control_service(self->file, "stop");
    if (install_is_locked(SERVICE_STATE, "/lock"))
        return recovery_refuse(self,
            "the empty server still runs. Stop the server" HOW_TO_STOP ", and repeat the command");
    if (check_unused(self) != DONE)
        return REFUSED;
    if (!files_remove_tree(SERVICE_STATE) || !files_remove_tree(SERVICE_PRIMARY))
        return report_errno(&self->report, errno, "cannot empty " SERVICE_WORKSPACE);
    return DONE;
}

/* ---- the workspace ------------------------------------------------------------------------- */

bool
machine_keeps_catalog(const struct recovery *self)
{
    char *catalog = memory_print("%s/" INTERNAL_PREFIX "/catalog.db", self->conf->workspace);
    const bool keeps = places_exists(catalog) && !replaces_workspace(self);

    free(catalog);
    return keeps;
}

/* Return true if an earlier attempt has checked the workspace, and may have written to it since. */
static bool
continues_attempt(const struct recovery *self)
{
    return self->attempt.conf && strcmp(self->attempt.conf->workspace, self->conf->workspace) == 0;
}

static bool
knows_backup(const struct recovery *self, struct catalog *catalog)
{
    struct catalog_backup known;

    return catalog_backup_by_place(catalog, self->place.marker.id, &known);
}

bool
machine_is_stranger(const struct recovery *self, struct catalog *catalog)
{
    return self->place.marker.workspace[0] && catalog_checkpoint_seq(catalog) > 0 &&
        !primary_has_workspace(catalog, &self->place.marker) && !knows_backup(self, catalog);
}

/*
 * Refuse to follow the kit into the workspace of a server that does not know this backup. One that
 * has files is refused even if --dir or an earlier attempt has chosen it, because its primary may be
 * elsewhere, and we would rewrite its catalog.
 * Test: another_servers_workspace_stays_untouched, in recover_sweep_story.py.
 */
static enum outcome
check_catalog(struct recovery *self)
{
    const bool follows_kit =
        self->promotes || (self->kit.settings && !self->draft.directory && !self->is_service);
    struct catalog *catalog = self->probe && machine_keeps_catalog(self)
        ? workspace_read_catalog(self->conf->workspace)
        : NULL;
    const bool is_foreign = catalog &&
        (machine_is_stranger(self, catalog) ||
            (follows_kit && !continues_attempt(self) && !knows_backup(self, catalog)));

    catalog_close(&catalog);
    return is_foreign
        ? recovery_refuse(self,
              "%.200s belongs to another server. Name a new or empty directory with --dir",
              self->conf->workspace)
        : DONE;
}

/*
 * Return true if the earlier attempt was interrupted while it filled this primary. Such a place has
 * an id, but only the last step of a recovery writes the workspace into its marker. The path alone
 * proves nothing, because the operator may have mounted another disk there since.
 * Test: recover_sweep_story.py.
 */
static bool
is_partly_recovered(const struct recovery *self, const struct marker *found)
{
    const struct conf *earlier = self->attempt.conf;

    return earlier && strcmp(earlier->primary.place, self->conf->primary.place) == 0 &&
        found->id[0] && !found->workspace[0] && !found->name[0];
}

/* A primary may have survived its ov.conf. Only an ordinary recovery of the same files may use it. */
static enum outcome
check_primary(struct recovery *self)
{
    const struct conf_backend *primary = &self->conf->primary;
    struct report ignored;
    struct place found;

    if (self->keeps_file && !self->replaces_worker && !self->attempt.conf)
        return DONE;
    if (recovery_has_primary(self))
        return survivor_check_workspace(self);
    if (self->promotes)
        return check_catalog(self);
    if ((primary->bucket && !self->probe) ||
        place_inspect_timed(self->conf, primary, PRIMARY_TIMEOUT_MS, &found, &ignored) != DONE)
        return DONE;
    if (is_partly_recovered(self, &found.marker))
        return check_catalog(self);
    if (!found.marker.workspace[0] ||
        strcmp(found.marker.workspace, self->place.marker.workspace) != 0)
        return found.is_empty
            ? check_catalog(self)
            : recovery_refuse(self, "%.200s has other files. %s", primary->place,
                  primary->bucket ? "Move them away, or get only the files with --to DIR"
                                  : "Name a new or empty directory with --dir");
    if (self->is_consistent && !continues_attempt(self) && !found.is_empty && !primary->bucket)
        return recovery_refuse(self,
            "%.200s has the server's files, and --consistent would set them back. Name a new "
            "directory with --dir, or add --to DIR",
            primary->place);
    return DONE;
}

/* Return what somebody may have meant who gives --location beside a running server. */
static const char *
hint_at_server(const struct recovery *self)
{
    if (self->promotes)
        return ". To move the primary of a running server, leave out --location";
    return self->probe ? ". To undo a mistake, see " CMD "knarr restore --help" CMD_END : "";
}

static enum outcome
check_workspace(struct recovery *self)
{
    const char *workspace = self->conf->workspace;
    const bool has_backup =
        self->draft.disk && path_is_under(view_of(self->probe->backups->place), view_of(workspace));

    if (!draft_can_create(workspace))
        return recovery_refuse(self,
            "%.200s cannot be written. Name another directory for the files with --dir", workspace);
    if (!self->keeps_file && !continues_attempt(self) && !has_backup &&
        !owner_may_take_workspace(workspace))
        return recovery_refuse(self,
            "%.200s has other files. Name a new or empty directory with --dir", workspace);
    if (!replaces_workspace(self) && install_server_runs(workspace))
        return recovery_refuse(self, "a server is running in %.200s%s%s", workspace,
            recovery_hint(self), hint_at_server(self));
    return check_primary(self);
}

/* A socket replaces a socket, so the kit must not name the socket of another running program. */
static enum outcome
check_sockets(struct recovery *self)
{
    const char *const endpoints[] = { self->conf->endpoint, self->conf->worker_endpoint };

    for (size_t i = 0; i < sizeof endpoints / sizeof *endpoints; i++)
        if (endpoints[i] && socket_file_is_in_use(endpoints[i]) &&
            !(replaces_server(self) &&
                strcmp(endpoints[i], "ipc://" SERVICE_STATE "/knarr.sock") == 0))
            return recovery_refuse(self,
                "a program listens at %.200s, which the settings name. Stop that program%s",
                endpoints[i], recovery_hint(self));
    return DONE;
}

/* Refuse another user's link before the first change. */
static enum outcome
check_ways(struct recovery *self)
{
    char *settings = view_dup(path_parent(view_of(self->file)));
    enum outcome outcome = pinned_check_way(self->conf->workspace, &self->report);

    if (outcome == DONE)
        outcome = pinned_check_way(settings, &self->report);
    free(settings);
    return outcome;
}

enum outcome
machine_check(struct recovery *self)
{
    const char *place = self->draft.disk ? self->probe->backups->place : NULL;

    if (place && install_is_locked(place, ""))
        return recovery_refuse(self,
            "a server still writes to %.200s. Stop that server, and repeat the command%s%s", place,
            recovery_hint(self), hint_at_server(self));
    if (check_ways(self) != DONE)
        return REFUSED;
    if (replaces_server(self) && check_unused(self) != DONE)
        return REFUSED;
    return check_workspace(self) == DONE ? check_sockets(self) : REFUSED;
}

/* The server's user must own the workspace before we save any keys there. */
enum outcome
machine_prepare(struct recovery *self)
{
    struct pinned workspace;
    enum outcome outcome;

    if (replaces_server(self) && remove_server(self) != DONE)
        return REFUSED;
    if (self->probe)
        backup_owner_change(self);
    outcome =
        pinned_make(&workspace, self->conf->workspace, DIRECTORY_MODE, self->owner, &self->report);
    pinned_close(&workspace, outcome, &self->report);
    return outcome == DONE ? owner_give_workspace(self->conf, self->owner, &self->report) : outcome;
}
