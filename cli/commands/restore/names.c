/*
 * names - makes sure, before a restore into a watched folder writes anything, that the stored numbers of
 * users and groups mean the same people on this machine. After a fire, 1001 may be Carol instead of Bob.
 *
 *     the stored number               here
 *     is the usual one, from 1000 on  goes by its name. If that is missing, the caller stands in, unless
 *                                     she is root
 *     has the same name, or none      is set
 *     has another name                is listed, and set only with --yes
 */
#include "cli/commands/restore/job.h"

#include "base/health/remedy.h"
#include "base/memory.h"
#include "cli/line/options.h"
#include "cli/output/text.h"

#include <inttypes.h>
#include <unistd.h>

enum { LISTED_MAX = 50 };

static const char *const kinds[] = { "user", "group" };

struct name_check {
    struct restore *restore;
    struct bytes directories; /* of the primary, still to list; each URI has a NUL */
    uint64_t conflicts;
};

/* ---- the usual owners ------------------------------------------------------------------------ */

static void
settle_usual(struct restore *self, struct usual_owners *usual, enum principal_kind kind)
{
    const struct principal stored = usual->stored[kind];
    const bool stands_in = usual->is_missing_here[kind] && geteuid() != 0;
    char *key = memory_print("usual %s %s", kinds[kind], stored.name);
    const bool is_news = restore_is_first(self, key);

    free(key);
    if (stands_in) {
        usual->here[kind] = kind == PRINCIPAL_USER ? geteuid() : getegid();
        if (usual->here[kind] == stored.id)
            usual->stored[kind] = principal_of(kind, stored.id);
    }
    if (is_news && stands_in)
        call_notice("this machine has no %s %s, so %s its place", kinds[kind], stored.name,
            kind == PRINCIPAL_USER ? "you take" : "your own group takes");
    else if (is_news && usual->here[kind] != stored.id)
        call_notice("the %s %s had the number %" PRIu32 ", and has %" PRIu32
                    " here. The files get the new one",
            kinds[kind], stored.name, stored.id, usual->here[kind]);
}

/* ---- the other numbers ----------------------------------------------------------------------- */

static void
compare_names(struct name_check *self, enum principal_kind kind, const struct principal *stored)
{
    const struct principal here = principal_of(kind, stored->id);
    uint32_t other_id = stored->id;

    if (*here.name && strcmp(here.name, stored->name) != 0) {
        if (self->conflicts++ < LISTED_MAX)
            call_notice("%s %" PRIu32 " %s%s, and is %s on this machine", kinds[kind], stored->id,
                *stored->name ? "was " : "had no name", stored->name, here.name);
    } else if (*stored->name && principal_find(kind, stored->name, &other_id) &&
        other_id != stored->id) {
        call_notice("the %s %s has the number %" PRIu32
                    " here, but the files get the stored %" PRIu32,
            kinds[kind], stored->name, other_id, stored->id);
    }
}

static void
check_principal(void *context, enum principal_kind kind, const struct principal *stored)
{
    struct name_check *self = context;
    char *key = memory_print("%s %" PRIu32 " %s", kinds[kind], stored->id, stored->name);

    if (restore_is_first(self->restore, key))
        compare_names(self, kind, stored);
    free(key);
}

static void
check_entry(struct name_check *self, const struct knarr_entry *entry, bool is_from_primary)
{
    struct metadata metadata = restore_parse_metadata(self->restore, entry, is_from_primary);

    metadata_visit_principals(&metadata, check_principal, self);
    metadata_fini(&metadata);
}

static bool
may_be_written(const struct name_check *self, const char *path)
{
    return self->restore->rollback.overwrites || restore_folder_lacks(self->restore, path);
}

/* ---- the entries that the restore may write -------------------------------------------------- */

/* The named path and those above it. The top may exist and still get its owner. */
static void
check_way(struct name_check *self)
{
    struct restore *restore = self->restore;
    char *path = view_dup(view_of(restore->top));

    for (; restore_is_within(path, restore->folder.copy);
         path[path_parent(view_of(path)).length] = '\0') {
        struct stored_entry stored;

        if (!may_be_written(self, path) && !restore_prepares_top(restore, path))
            continue;
        stored_entry_find(&stored, restore, restore->reader.knarr, path);
        if (stored.entry)
            check_entry(self, stored.entry, !stored.earlier);
        free(stored.earlier);
    }
    free(path);
}

static bool
visit_earlier(void *context, const struct earlier_entry *earlier)
{
    struct name_check *self = context;

    if (earlier->exists && may_be_written(self, earlier->path))
        check_entry(self, &earlier->entry, false);
    return true;
}

static bool
visit_present(void *context, const struct knarr_entry *entry)
{
    struct name_check *self = context;
    char path[PATH_BYTES_MAX + 1];

    call_path_or_empty(entry->uri, path);
    if (!restore_is_within(path, self->restore->top))
        return true;
    if (entry->is_directory)
        bytes_add(&self->directories, (struct view){ entry->uri, strlen(entry->uri) + 1 });
    if (may_be_written(self, path))
        check_entry(self, entry, true);
    return true;
}

/* The named path may be a file or gone, and the watcher may be removing directories right now. */
static bool
check_primary(struct name_check *self)
{
    const char *top = self->restore->writer->arguments[0];
    struct knarr_result result = { .outcome = KNARR_DONE };

    bytes_add(&self->directories, (struct view){ top, strlen(top) + 1 });
    for (size_t at = 0; at < self->directories.length && result.outcome != KNARR_RETRY;) {
        char *uri = view_dup(view_of(self->directories.at + at)); /* the list moves when it grows */

        at += strlen(uri) + 1;
        knarr_result_clear(&result);
        knarr_list_names(self->restore->reader.knarr, uri, "", 0, visit_present, self, &result);
        free(uri);
    }
    bytes_free(&self->directories);
    if (result.outcome == KNARR_REFUSED)
        result.outcome = KNARR_DONE;
    return call_end(&result) == EXIT_DONE;
}

static bool
check_backups(struct name_check *self)
{
    struct restore *restore = self->restore;
    struct earlier_listing listing = { restore->rollback.time, restore->top, SCOPE_TREE,
        visit_earlier, .context = self };
    struct knarr_result result;

    if (!restore->asks_backups)
        return true;
    earlier_list(restore->reader.knarr, &listing, &result);
    return call_end(&result) == EXIT_DONE;
}

static void
refuse(const struct name_check *self)
{
    char *arguments = restore_arguments(self->restore, self->restore->top, options.at,
        self->restore->rollback.overwrites);

    if (self->conflicts > LISTED_MAX)
        call_notice("and so on, for %" PRIu64 " numbers in all", self->conflicts);
    call_failed("nothing is restored, because files would go to other users or groups than before. "
                "Give them their old numbers first. Or, to set the stored numbers anyway: " CMD
                "knarr restore %s --yes" CMD_END,
        arguments);
    free(arguments);
}

bool
restore_check_names(struct restore *self)
{
    struct name_check check = { self, .conflicts = 0 };

    for (enum principal_kind kind = PRINCIPAL_USER; kind < PRINCIPAL_KINDS; kind++) {
        settle_usual(self, &self->folder.owners.now, kind);
        settle_usual(self, &self->folder.owners.then, kind);
    }
    check_way(&check);
    if (!check_backups(&check) || !check_primary(&check))
        return false;
    if (check.conflicts == 0 || options.yes || self->rollback.is_dry)
        return true;
    refuse(&check);
    return false;
}
