/* owner - chooses the owner of a folder's private copy (base/privacy.h), for `knarr folder add`. */

#include "cli/commands/folder/folder.h"

#include "base/cleanup.h"
#include "base/names/uri.h"
#include "base/privacy.h"
#include "conf/conf.h"

#include <sys/stat.h>

/* If the workspace has lost its list, the next start will take the primary's. */
static void
read_marks(const struct conf *conf, struct bytes *marks)
{
    if (!privacy_read(conf->workspace, marks) && *conf->primary.place == '/')
        privacy_read_primary(conf->primary.place, marks);
}

/*
 * Two people often call their folders "Documents". The second must not get the copy that the first has
 * left behind, and neither may everybody.
 */
static enum exit_code
check_former_owners(const struct conf *conf, const char *target, const char *owner,
    bool is_confirmed) /* `owner` is "" for a shared folder */
{
    [[gnu::cleanup(bytes_free)]] struct bytes marks = {};
    struct privacy_mark mark;
    char uri[URI_BYTES_MAX + 1];

    read_marks(conf, &marks);
    for (struct view rest = bytes_view(&marks); privacy_next(&rest, &mark);) {
        const bool is_above = path_is_under(view_of(target), view_of(mark.path));

        if (!path_overlaps(view_of(target), view_of(mark.path)) ||
            (*owner && (!*mark.owner || strcmp(mark.owner, owner) == 0)) ||
            conf_folder_of(conf, mark.path) || (is_confirmed && !is_above))
            continue;
        return call_failed("%s is private to %s, whose folder it was. Add another URI to the "
                           "command%s",
            path_to_uri_or_path(mark.path, uri), *mark.owner ? mark.owner : "the user",
            is_above ? "" : ", or --yes to hand over its files and their past");
    }
    return EXIT_DONE;
}

char *
folder_find_owner(const char *directory)
{
    struct stat top;

    return stat(directory, &top) == 0 ? privacy_owner_name(top.st_uid) : nullptr;
}

enum exit_code
folder_check_privacy(const struct conf *conf, const char *uri, const char *owner, bool is_shared,
    bool is_confirmed)
{
    char target[PATH_BYTES_MAX + 1];
    struct report ignored; /* the check of the revision refuses a wrong URI */

    if (!is_shared && !conf->curve_dir && !view_begins(view_of(conf->endpoint), "ipc://"))
        return call_failed("the folder would be private, but at %s the server cannot tell its "
                           "watcher from other users. Set \"curve_dir\", or add --shared to let "
                           "every client read the copy",
            conf->endpoint);
    if (!owner ||
        uri_to_path(view_of(uri), view_of(conf->default_account), view_of(conf->default_user),
            target, &ignored) != DONE)
        return EXIT_DONE;
    return check_former_owners(conf, target, is_shared ? "" : owner, is_confirmed);
}

bool
folder_has_other_owner(const struct conf *conf, const struct conf_folder *folder, const char *owner)
{
    [[gnu::cleanup(bytes_free)]] struct bytes marks = {};

    if (folder->is_shared || !owner)
        return false;
    if (folder->owner)
        return strcmp(folder->owner, owner) != 0;
    read_marks(conf, &marks);
    const char *known = privacy_owner_at(bytes_view(&marks), folder->target);

    return known && *known && strcmp(known, owner) != 0;
}
