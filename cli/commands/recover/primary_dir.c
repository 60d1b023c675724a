/*
 * primary_dir - where the files go if a promotion has given the primary a directory of its own.
 *
 * They return to that directory if it exists, or if its parent does, as on a new disk that is mounted
 * at the old path. Otherwise they go into the workspace, and we say so before anything is copied.
 */
#include "cli/commands/recover/recover_internal.h"

#include "base/health/remedy.h"
#include "base/names/shell.h"
#include "cli/setup/owner.h"
#include "conf/changes.h"
#include "conf/text/edit.h"

#include <sys/stat.h>
#include <unistd.h>

#define PRIMARY_DIR_SETTING "storage.agfs.knarr." PRIMARY_DIR

/*
 * Give up the kit's directory for the primary. The usual one may be taken, because the old primary
 * has stayed there as a backup.
 */
static enum outcome
move_into(struct recovery *self, const char *workspace)
{
    char *second = places_below(workspace, "primary");
    enum outcome outcome = settings_set(self, PRIMARY_DIR_SETTING, NULL);
    struct conf *usual = settings_parse_quietly(self->text, self->file);

    if (!usual)
        outcome = settings_set(self, PRIMARY_DIR_SETTING, second);
    conf_free(&usual);
    free(second);
    return outcome;
}

static bool
stat_parent(const char *path, struct stat *found)
{
    char *parent = view_dup(path_parent(view_of(path)));
    const bool exists = stat(parent, found) == 0 && S_ISDIR(found->st_mode);

    free(parent);
    return exists;
}

static bool
can_return(const struct recovery *self, const char *workspace)
{
    const struct conf_backend *primary = &self->conf->primary;
    const bool is_inside = path_is_under(view_of(primary->place), view_of(self->kit.workspace));
    const bool follows_workspace = self->draft.directory || self->promotes || is_inside;
    struct stat parent;

    if (self->draft.disk &&
        resolved_path_compare(&primary->resolved, &self->probe->backups->resolved) != APART)
        return false;
    if (follows_workspace)
        return strcmp(workspace, self->kit.workspace) == 0 && places_exists(primary->place);
    return stat_parent(primary->place, &parent);
}

/*
 * Return true if the server's user has the directory, or could create it herself. Root does no more
 * for her, because a kit could otherwise make it give any directory away.
 */
static bool
is_usable(const char *place, uid_t owner)
{
    struct stat found;

    if (stat(place, &found) == 0)
        return found.st_uid == owner;
    return owner == geteuid() ? draft_can_create(place)
                              : stat_parent(place, &found) && found.st_uid == owner;
}

static enum outcome
refuse_owner(struct recovery *self, const char *place, uid_t owner)
{
    char *marker = memory_print("%s" PLACE_MARKER, place), *tree = realpath(place, NULL);

    if (places_exists(marker) || owner_may_take_workspace(place))
        recovery_refuse(self,
            "the old server had its files in %.120s, where the server's user cannot write. Name "
            "another directory with --dir, or mount the disk, run " CMD "sudo %s %u %s" CMD_END
            ", and repeat the command",
            place, tree ? "chown -R" : "install -d -m 700 -o", (unsigned) owner,
            shell_word(tree ? tree : place).text);
    else
        recovery_refuse(self, "%.200s has other files. Name a new or empty directory with --dir",
            place);
    free(marker);
    free(tree);
    return REFUSED;
}

enum outcome
primary_dir_adapt(struct recovery *self, const char *workspace)
{
    const struct conf_backend *primary = &self->conf->primary;
    char *given = edit_get(self->text, PRIMARY_DIR_SETTING);
    const bool is_given = given != NULL;

    free(given);
    free(self->old_primary);
    self->old_primary = NULL;
    if (!self->probe || self->extended || strcmp(primary->kind, "local") != 0)
        return DONE;
    self->old_primary =
        is_given ? memory_print("%s", primary->place) : places_default_primary(self->kit.workspace);
    if (!is_given)
        return DONE;
    if (!can_return(self, workspace))
        return move_into(self, workspace);
    if (self->promotes || is_usable(primary->place, install_owner(self->conf)))
        return DONE;
    return refuse_owner(self, primary->place, install_owner(self->conf));
}

/* Return true if the path would be created on the system's disk, and outside of the workspace. */
static bool
may_lack_disk(const char *place, const char *workspace)
{
    struct stat parent, root;

    return !places_exists(place) && !path_is_under(view_of(place), view_of(workspace)) &&
        stat_parent(place, &parent) && stat("/", &root) == 0 && parent.st_dev == root.st_dev;
}

static void
explain_disk(const struct recovery *self, const char *place)
{
    if (strcmp(self->old_primary, place) != 0)
        recovery_say(self, "The old server had its files in %s. They now go to %s.%s",
            self->old_primary, place,
            self->draft.directory
                ? ""
                : " For another disk, interrupt the command, and repeat it with --dir DIR.");
    else if (may_lack_disk(place, self->conf->workspace))
        recovery_say(self,
            "%s will be on the system disk. If it needs a disk of its own, interrupt the command, "
            "mount that disk, and repeat it.",
            place);
}

void
primary_dir_explain(const struct recovery *self)
{
    const struct conf *earlier = self->attempt.conf;
    const char *place = self->conf->primary.place;

    if (self->promotes)
        return;
    if (self->old_primary)
        explain_disk(self, place);
    if (earlier && strcmp(earlier->primary.place, place) != 0 &&
        places_exists(earlier->primary.place))
        recovery_say(self, "Whatever the earlier attempt has copied to %s stays there.",
            earlier->primary.place);
}
