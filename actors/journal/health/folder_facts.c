/*
 * folder_facts - describes each watched folder for the verdict (base/health/assess.h).
 */

#include "actors/journal/health/watched_folder.h"

#include "actors/journal/alarm/alarm.h"
#include "actors/journal/feed/feed.h"
#include "actors/manifest/folder_record.h"
#include "actors/policy/shared_disk.h"
#include "base/cleanup.h"

#include <stdio.h>
#include <string.h>

/* Return true if the folder's copy finds no space, and placeholders are possible instead. */
static bool
has_outgrown_primary(struct journal *self, const struct watched_folder *folder)
{
    return folder->lacks_space && folder->is_local && folder->conf->has_copy &&
        conf_allows_placeholders(self->conf) && conf_durable_receivers(self->conf) != 0;
}

/* Return a busy file of the watcher's list that a working backup still has to read; or NULL. */
static const char *
find_busy_file(struct journal *self, struct watched_folder *folder)
{
    char lines[FOLDER_LIST_BYTES], *rest = strcpy(lines, folder->busy_paths);
    char *path = folder->busy_path;
    struct catalog_row row;

    for (const char *name; (name = strsep(&rest, "\n")) && *name;) {
        if (snprintf(path, PATH_BYTES_MAX + 1, "%s/%s", folder->path, name) > PATH_BYTES_MAX ||
            !catalog_row_get(self->catalog, path, &row) || !row.is_placeholder)
            continue;
        for (unsigned b = 0; b < self->backup_count; b++)
            if (feed_of(self, b)->session.is_open && !limits_is_paused(self, b) &&
                !feed_excludes(self, b, &row) && feed_lacks(self, b, &row))
                return path + strlen(folder->path) + 1;
    }
    return NULL;
}

/* Until a watcher has compared the folder after a recovery, we must assume that it has burnt. */
static bool
may_lack_files(struct journal *self, const struct watched_folder *folder)
{
    if (folder_watcher_state(self, folder) == WATCHER_ALIVE && *folder->trouble &&
        (folder->code == HEALTH_FOLDER_UNREADABLE || folder->code == HEALTH_FOLDER_DIFFERS))
        return !folder->lacks_only_damage;
    return !folder->has_compared && folder_awaits_watcher(self, folder);
}

/* The path of a folder on another machine, or on an absent disk, says nothing about its disk. */
static bool
shares_disk_with_backups(struct journal *self, const struct watched_folder *folder)
{
    uint64_t open = 0;

    for (unsigned b = 0; b < self->backup_count; b++)
        open |= (uint64_t) feed_of(self, b)->session.is_open << b;
    return folder->has_compared && !folder_has_left(self, folder) &&
        folder_records_home(self, folder->path).machine == 0 &&
        folder_shares_disk_with_backups(self->conf, folder->conf, open);
}

static struct folder_facts
facts_of(struct journal *self, struct watched_folder *folder)
{
    const enum watcher_state state = folder_watcher_state(self, folder);
    struct version_gap *gap = &folder->version_gap;
    struct folder_facts facts = { .uri = folder->conf->uri,
        .directory = folder->conf->path,
        .excludes = folder->conf->excludes,
        .is_external = folder->conf->is_external,
        .is_silent = state == WATCHER_SILENT,
        .refusal = folder_refusal_text(&folder->refusal),
        .has_outgrown_primary = state == WATCHER_ALIVE && has_outgrown_primary(self, folder),
        .absence = folder_has_left(self, folder) ? folder->away.text.text : NULL,
        .is_away = folder_is_away(self, folder),
        .left_out = state == WATCHER_ALIVE ? folder->left_out : 0,
        .left_out_in = folder->left_out_paths,
        .incomplete = state == WATCHER_ALIVE ? folder->incomplete : 0,
        .incomplete_path = folder->incomplete_path,
        .locked = state == WATCHER_ALIVE ? folder->locked : 0,
        .locked_path = folder->locked_path,
        .busy_path = state == WATCHER_ALIVE ? find_busy_file(self, folder) : NULL,
        .trouble = state == WATCHER_ALIVE ? folder->trouble : "the watcher has not reported yet",
        .code = state == WATCHER_ALIVE ? folder->code : HEALTH_FOLDER_COMPARING };

    folder_review_alarm(self, folder);
    facts.lost = alarm_lost_files(self, folder->alarm);
    if (facts.lost > 0) {
        facts.loss = alarm_plan(self, folder->alarm);
        facts.lacks_files = may_lack_files(self, folder);
        facts.has_later_work = facts.lacks_files && folder_has_later_work(self, folder);
    }
    if (folder->lacks_only_damage && facts.code == HEALTH_FOLDER_DIFFERS) {
        facts.code = HEALTH_FOLDER_COMPARING; /* a plain restore would bring the damage back */
        facts.trouble = facts.lost > 0 ? "" : UNDO_IS_COPIED;
    }
    facts.is_packaged = facts.is_silent && service_is_packaged(self->conf->file);
    if (facts.is_packaged)
        facts.unit = service_find_folder_unit(facts.directory, folder->unit);
    if (!folder->conf->has_copy) {
        facts.shares_disk = shares_disk_with_backups(self, folder);
        folder_count_only_copies(self, folder->path, &folder->only_copies);
        facts.only_copies = (struct file_facts){ folder->only_copies.files.count,
            folder->only_copies.files.example };
    }
    if (version_gap_find(self, folder->conf, gap))
        facts.without_versions = gap->files;
    if (facts.without_versions && gap->backups) {
        const struct conf_backend *backup = &self->conf->backups[__builtin_ctzll(gap->backups)];

        facts.backup = backup->name;
        facts.is_at_worker = backup_has_worker(backup);
    }
    return facts;
}

size_t
folders_facts(struct journal *self, struct folder_facts facts[FOLDERS_MAX])
{
    size_t count = 0;

    for (struct watched_folder *folder = self->health->folders; folder; folder = folder->next)
        facts[count++] = facts_of(self, folder);
    return count;
}

const char *
folders_find_unwatched_alarm(struct journal *self, char uri[URI_BYTES_MAX + 1])
{
    struct view alarms = folder_records_unclaimed(self);
    struct message_alarm alarm;

    return packed_alarms_next(&alarms, &alarm) && path_to_uri(alarm.path, uri) ? uri : nullptr;
}

char *
folders_list_unwatched(struct journal *self)
{
    struct message_folder_home home;
    struct message_alarm alarm;
    struct bytes lines = {};

    for (struct view rest = folder_records_unwatched(self); packed_homes_next(&rest, &home);) {
        AUTO_FREE char *path = view_dup(home.path);
        char uri[URI_BYTES_MAX + 1];
        struct catalog_row row;

        if (catalog_row_get(self->catalog, path, &row) && row.kind == MKDIR &&
            !packed_alarms_find(folder_records_unclaimed(self), path, &alarm) &&
            path_to_uri(home.path, uri)) {
            bytes_add_text(&lines, uri);
            bytes_add_text(&lines, "\n");
        }
    }
    return bytes_text(&lines);
}
