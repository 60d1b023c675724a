/* preview - what a promotion will change, and what is left to do afterwards. */

#include "cli/commands/promote/promote.h"

#include "base/health/remedy.h"
#include "base/names/path.h"
#include "base/names/shell.h"
#include "cli/commands/recover/recover_internal.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "cli/setup/risks.h"
#include "conf/changes.h"

#include <inttypes.h>
#include <sys/statvfs.h>

enum { FULL_BYTES = 8 << 20 }; /* a disk with less free space is as good as full */

static bool
is_on_full_disk(const char *directory)
{
    struct statvfs space;

    return statvfs(directory, &space) == 0 && space.f_blocks > 0 &&
        ((uint64_t) space.f_bavail * space.f_frsize < FULL_BYTES ||
            (space.f_files > 0 && space.f_favail == 0));
}

static void
warn_of_full_disks(const char *workspace, const struct conf_backend *primary)
{
    if (is_on_full_disk(workspace))
        text_line(stdout,
            "Warning: the workspace %s stays on a disk that is full, or nearly so. Without room "
            "there, the server refuses writes, wherever the primary is. Free some space on that "
            "disk, or move the workspace.",
            workspace);
    if (!primary->bucket && is_on_full_disk(primary->place))
        text_line(stdout, "Warning: the disk of %s is full, or nearly so.", primary->place);
}

static void
print_planned(const struct promote *self, uint64_t uploads)
{
    char size[TEXT_FIELD_BYTES];

    if (self->lacking_bytes > 0)
        text_line(stdout,
            "The old primary at %s does not become a backup, because its disk is %s too small for "
            "the files of which it has only placeholders.",
            self->conf->primary.place, size_text(self->lacking_bytes, size));
    else
        text_line(stdout, "The old primary at %s becomes the backup '%s', and is read once.",
            self->conf->primary.place, self->old_name);
    text_line(stdout, "The catalog and the journal stay in %s, which still needs free space.",
        self->conf->workspace);
    puts("The server verifies the files first, and then restarts. Clients wait for a moment.");
    if (uploads > 0)
        printf("%" PRIu64 " unfinished S3 upload%s will end, and must be started again.\n", uploads,
            uploads == 1 ? "" : "s");
}

/* With --dir, our settings already have the new workspace. */
static void
print_old_primary(void)
{
    struct conf *old = call_conf(false);

    if (old)
        text_advice(stdout,
            "The old primary at %s is given up. If its files are still there, it may have writes "
            "that no backup has. To keep them, run instead: " CMD "knarr recover" CMD_END,
            old->primary.place);
    conf_free(&old);
}

static void
print_loss(const struct promote *self, const struct conf_backend *backup)
{
    if (self->new_machine)
        puts("The old primary is given up, with any writes that have not reached a backup.");
    else
        print_old_primary();
    for (const char **name = self->without; name && *name; name++)
        text_line(stdout, "'%s' is not read, so writes that only this backup has are left out.",
            *name);
    text_line(stdout, "If the old server ever meets '%s' again, it will refuse all changes.%s",
        self->name, backup->bucket ? " To be sure of that, this command waits for 15 s." : "");
    if (self->directory)
        text_line(stdout, "The server gets a new catalog in %s.", self->conf->workspace);
}

void
preview_print(const struct promote *self, uint64_t uploads)
{
    const struct conf_backend *backup = conf_find_backup(self->conf, self->name);

    text_line(stdout, "The backup '%s' at %s becomes the primary. Its files stay where they are.",
        self->name, backup->place);
    if (self->old_name)
        print_planned(self, uploads);
    else
        print_loss(self, backup);
    for (size_t i = 0; i < self->conf->folder_count; i++)
        if (!self->conf->folders[i].has_copy)
            text_line(stdout,
                "The folder %s gets a second copy, on the new primary. Its watcher sends whatever "
                "is missing there.",
                self->conf->folders[i].path);
    warn_of_full_disks(self->conf->workspace, backup);
    if (self->revision.conf)
        risks_preview(self->conf, self->revision.conf);
}

bool
preview_confirm(void)
{
    fflush(stdout);
    if (!options.yes)
        call_failed("nothing was changed. To go on, add --yes");
    return options.yes;
}

void
preview_print_result(const struct promote *self, const struct conf *next)
{
    const struct conf_backend *old = self->old_name ? conf_find_backup(next, self->old_name) : NULL;
    uint64_t remaining = conf_durable_receivers(next);

    text_line(stdout, "The primary is now at %s.", next->primary.place);
    warn_of_full_disks(next->workspace, &next->primary);
    if (suited_has_versions(next))
        text_advice(stdout,
            "It keeps the versions from its time as a backup, but adds none. To see their "
            "size: " CMD "knarr backup prune primary" CMD_END);
    if (self->old_name && !old)
        puts("The old primary is too small for a backup, so knarr no longer uses its files.");
    if (old)
        text_advice(stdout,
            "If you want to retire the old primary: " CMD "knarr backup remove %s" CMD_END,
            shell_word(self->old_name).text);
    if (old && path_is_under(view_of(old->place), view_of(next->workspace)))
        text_line(stdout,
            "Keep its disk, though: the server's own files are still in %s/" INTERNAL_PREFIX ".",
            next->workspace);
    for (size_t b = 0; b < next->backup_count && !self->old_name; b++)
        if (promote_goes_without(self, next->backups[b].name)) {
            remaining &= ~(UINT64_C(1) << b);
            text_advice(stdout,
                "If '%s' is lost for good: " CMD "knarr backup remove %s --force" CMD_END,
                next->backups[b].name, shell_word(next->backups[b].name).text);
        }
    if (remaining == 0)
        text_advice(stdout,
            "Your files now have no backup. Add one: " CMD "knarr backup add NAME DIR" CMD_END);
}

void
preview_note_reported(const struct conf *next)
{
    fflush(stdout); /* or a kill could lose the result, which no repetition would print again */
    promotion_note_reported(next);
}
