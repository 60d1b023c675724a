/* preview - what a promotion will change, and what is left to do afterwards. */

#include "cli/commands/promote/promote.h"

#include "base/names/shell.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "conf/changes.h"

#include <inttypes.h>

static void
print_planned(const struct promote *self, uint64_t uploads)
{
    text_line(stdout, "The old primary at %s becomes the backup '%s', and is read once.",
        self->conf->primary.place, self->old_name);
    puts("The server verifies the files first, and then restarts. Clients wait for a moment.");
    if (uploads > 0)
        printf("%" PRIu64 " unfinished S3 upload%s will end, and must be started again.\n", uploads,
            uploads == 1 ? "" : "s");
}

static void
print_loss(const struct promote *self, const struct conf_backend *backup)
{
    text_advice(stdout,
        "The old primary at %s is given up. If its files are still there, it may have writes that "
        "no backup has. To keep them, run instead: knarr recover",
        self->conf->primary.place);
    text_line(stdout, "If the old server ever meets '%s' again, it will refuse all changes.%s",
        self->name, backup->bucket ? " To be sure of that, this command waits for 15 s." : "");
    if (self->directory)
        text_line(stdout, "The server gets a new catalog in %s.", self->conf->workspace);
}

static void
print_versions(const struct promote *self, const struct conf_backend *backup)
{
    const struct conf *conf = self->conf;
    bool has_other = false;

    if (backup->keep_days == 0)
        return;
    text_line(stdout, "A primary keeps no versions, so those on '%s' can no longer be restored.",
        self->name);
    for (const struct conf_backend *other = conf->backups;
         other < conf->backups + conf->backup_count; other++) {
        if (other != backup && other->keep_days > 0)
            text_line(stdout, "'%s' keeps versions for %" PRIu64 " days.", other->name,
                other->keep_days);
        has_other |= other != backup && (other->keep_days > 0 || backup_has_worker(other));
    }
    if (!has_other)
        puts("No other backup has versions from before now.");
}

bool
preview_confirm(const struct promote *self, uint64_t uploads)
{
    const struct conf_backend *backup = conf_find_backup(self->conf, self->name);

    text_line(stdout, "The backup '%s' at %s becomes the primary. Its files stay where they are.",
        self->name, backup->place);
    if (self->old_name)
        print_planned(self, uploads);
    else
        print_loss(self, backup);
    print_versions(self, backup);
    fflush(stdout);
    if (!options.yes)
        call_failed("nothing was changed. To go on, add --yes");
    return options.yes;
}

void
preview_print_result(const struct conf *next, const char *old_name)
{
    text_line(stdout, "The primary is now at %s.", next->primary.place);
    text_advice(stdout, "To free the space of its old versions: knarr backup prune primary");
    if (old_name)
        text_advice(stdout, "If you want to retire the old primary: knarr backup remove %s",
            shell_word(old_name).text);
    if (conf_durable_receivers(next) == 0)
        text_advice(stdout, "Your files now have no backup. Add one: knarr backup add NAME DIR");
}
