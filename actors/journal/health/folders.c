/*
 * folders - the server's side of watched folders (cli/knarr/watch/watcher.h).
 *
 *     an operator ──FOLDERS──▶ the number of an order ◀──FOLDER_REPORT── the watcher
 *
 * The router tells the watcher of a new order, and the watcher then reports at once.
 * A folder is well only while its watcher says so. Two facts outlive a restart, in the catalog:
 *
 *     the baseline    with which directory and mounts the copy was last equal. A restore ends it
 *     a large loss    until an operator accepts the loss. Meanwhile no version expires
 */

#include "actors/journal/health/health_internal.h"

#include "actors/journal/core/numbers.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/rows/findings.h"
#include "actors/policy/rules.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/memory.h"
#include "transport/folder.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

/* Each prefix is followed by the path of the folder's copy. The nodes of a cluster share the numbers. */
#define BASELINE "folder:baseline:"
#define LOST_IN "folder-lost-in:"

enum { RESTART_MS = 8000 }; /* a watcher ends and starts again after a change of its settings */
enum { LAG_MS = 60000 };    /* a shorter lag is ordinary work, and changes no manifest */

struct watched_folder {
    struct watched_folder *next;
    const struct conf_folder *conf;
    char *baseline_key, *lost_key, *lost_in_key;
    uint64_t expected_ms; /* the watcher should have reported by then */
    uint64_t lags_ms;     /* without a report of a current copy, the folder lags from then on */
    uint64_t flushes, accepts, accepted_hash;

    /* From the last report. */
    uint64_t watcher, alive_until_ms, current_ns, flushed, held, held_hash;
    enum health_code code;
    char trouble[FOLDER_TROUBLE_BYTES], held_paths[FOLDER_LIST_BYTES];
    char lost_text[FOLDER_LIST_BYTES]; /* for the facts */
};

static const char *
path_of(const struct watched_folder *folder)
{
    return folder->baseline_key + strlen(BASELINE);
}

static struct watched_folder *
find(struct watched_folder *list, struct view path)
{
    while (list && !view_is(path, path_of(list)))
        list = list->next;
    return list;
}

/* ---- the list of folders ----------------------------------------------------------------------- */

static struct watched_folder *
folder_new(const char *path)
{
    struct watched_folder *folder = memory_new(sizeof *folder);

    folder->baseline_key = memory_print(BASELINE "%s", path);
    folder->lost_key = memory_print(FOLDER_LOSSES "%s", path);
    folder->lost_in_key = memory_print(LOST_IN "%s", path);
    folder->expected_ms = clock_ms() + FOLDER_SILENCE_MS;
    return folder;
}

static void
free_list(struct watched_folder *folder)
{
    for (struct watched_folder *next; folder; folder = next) {
        next = folder->next;
        free(folder->baseline_key);
        free(folder->lost_key);
        free(folder->lost_in_key);
        free(folder);
    }
}

/* Collect a path that the catalog knows, but the configuration does not. */
static void
collect_removed(void *lists, const char *path)
{
    struct watched_folder **configured = lists, **removed = configured + 1;

    if (!find(*configured, view_of(path)) && !find(*removed, view_of(path))) {
        struct watched_folder *folder = folder_new(path);

        LL_PREPEND(*removed, folder);
    }
}

static void
forget_loss(struct journal *self, const struct watched_folder *folder)
{
    catalog_note_number(self->catalog, folder->lost_key, 0);
    catalog_note_bytes(self->catalog, folder->lost_in_key, view_of(""));
    findings_mark_unsaved(self);
}

/* Forget the removed folders. A folder that is added again begins with a first comparison. */
static void
forget_removed(struct journal *self)
{
    struct watched_folder *lists[] = { self->health->folders, NULL };

    catalog_numbers(self->catalog, BASELINE, collect_removed, lists);
    catalog_numbers(self->catalog, FOLDER_LOSSES, collect_removed, lists);
    for (const struct watched_folder *folder = lists[1]; folder; folder = folder->next) {
        catalog_note_number(self->catalog, folder->baseline_key, 0);
        forget_loss(self, folder);
    }
    free_list(lists[1]);
}

void
folders_follow_conf(struct journal *self)
{
    struct watched_folder *old = self->health->folders;

    self->health->folders = NULL;
    for (size_t i = 0; i < self->conf->folder_count; i++) {
        const struct conf_folder *conf = &self->conf->folders[i];
        struct watched_folder *folder = find(old, view_of(conf->target));

        if (folder)
            LL_DELETE(old, folder);
        else
            folder = folder_new(conf->target);
        folder->conf = conf;
        LL_APPEND(self->health->folders, folder);
    }
    free_list(old);
    if (self->conf->cluster.role != AS_STANDBY) /* a standby has the numbers of its leader */
        forget_removed(self);
}

void
folders_close(struct journal *self)
{
    free_list(self->health->folders);
}

/* ---- the state of a folder --------------------------------------------------------------------- */

static enum watcher_state
watcher_state_of(const struct watched_folder *folder)
{
    if (clock_ms() < folder->alive_until_ms)
        return WATCHER_ALIVE;
    return clock_ms() < folder->expected_ms ? WATCHER_STARTING : WATCHER_SILENT;
}

uint64_t
folders_lag_ns(const struct journal *self)
{
    uint64_t oldest_ns = UINT64_MAX;

    for (const struct watched_folder *folder = self->health->folders; folder; folder = folder->next)
        if (clock_ms() >= folder->lags_ms || watcher_state_of(folder) == WATCHER_SILENT)
            oldest_ns = MIN(oldest_ns, MAX(folder->current_ns, (uint64_t) FOLDER_NEVER_CURRENT));
    return oldest_ns == UINT64_MAX ? 0 : oldest_ns;
}

/* Convert a baseline to its stored form, and back. After a restore, the result fits no folder. */
static uint64_t
bind_to_restores(struct journal *self, uint64_t baseline)
{
    return baseline == 0 ? 0 : baseline ^ journal_count_restores(self->catalog);
}

static uint64_t
free_bytes(const struct journal *self)
{
    const int *primary = self->health->primary_directory;
    struct statvfs space;

    return primary && disk->space(*primary, &space) == 0 ? folder_free_bytes(&space) : UINT64_MAX;
}

static void
pack_folder(struct journal *self, const struct watched_folder *folder, bool is_new,
    struct bytes *packed)
{
    const bool is_alive = watcher_state_of(folder) == WATCHER_ALIVE;
    const bool has_trouble = is_alive && *folder->trouble;
    char *lost_in = catalog_text(self->catalog, folder->lost_in_key);
    struct bytes excludes = { NULL, 0, 0 };

    for (char **pattern = folder->conf->excludes; pattern && *pattern; pattern++)
        bytes_add(&excludes, (struct view){ *pattern, strlen(*pattern) + 1 });
    message_append(&(struct message){ .tag = FOLDER,
                       .folder = { .uri = view_of(folder->conf->uri),
                           .directory = view_of(folder->conf->path),
                           .excludes = bytes_view(&excludes),
                           .is_external = folder->conf->is_external,
                           .watcher = watcher_state_of(folder),
                           .code = view_of(has_trouble ? health_kinds[folder->code].code : ""),
                           .trouble = view_of(has_trouble ? folder->trouble : ""),
                           .held = is_alive ? folder->held : 0,
                           .held_paths = view_of(is_alive ? folder->held_paths : ""),
                           .lost = catalog_number(self->catalog, folder->lost_key),
                           .lost_in = view_of(lost_in),
                           .current_ns = folder->current_ns,
                           .flushes = folder->flushes,
                           .flushed = folder->flushed,
                           .accepts = folder->accepts,
                           .accepted_hash = folder->accepted_hash,
                           .baseline = bind_to_restores(self,
                               catalog_number(self->catalog, folder->baseline_key)),
                           .free_bytes = free_bytes(self),
                           .is_new = is_new } },
        packed);
    bytes_free(&excludes);
    free(lost_in);
}

static void
send_page(struct journal *self, struct message_page_response page, struct bytes *take)
{
    struct body body;

    body_take(&body, take);
    host_post(self->host, "router",
        &(struct message){ .tag = PAGE_RESPONSE, .page_response = page }, &body);
}

/* Tell the backups that the first loss has begun, or that the last loss may have ended. */
static void
tune_backups(struct journal *self)
{
    for (unsigned b = 0; b < self->backup_count; b++)
        if (feed_of(self, b)->assignment > 0)
            limits_send(self, b);
}

/* ---- reports ----------------------------------------------------------------------------------- */

/* Append the lines that the list lacks, as far as they fit. */
static void
add_lines(char list[FOLDER_LIST_BYTES], struct view lines)
{
    for (const char *end; (end = memchr(lines.at, '\n', lines.length));) {
        const size_t length = (size_t) (end - lines.at) + 1;
        const char *known = list;

        while (*known && strncmp(known, lines.at, length) != 0)
            known = strchr(known, '\n') + 1;
        if (!*known && strlen(list) + length < FOLDER_LIST_BYTES && !memchr(lines.at, '\0', length))
            strncat(list, lines.at, length);
        lines = view_after(lines, length);
    }
}

/* Record a large loss. A watcher that has started again knows only its later part. */
static void
note_loss(struct journal *self, const struct watched_folder *folder,
    const struct message_folder_report *m)
{
    const uint64_t lost = catalog_number(self->catalog, folder->lost_key);
    char *known = catalog_text(self->catalog, folder->lost_in_key);
    char directories[FOLDER_LIST_BYTES] = "";

    add_lines(directories, m->lost_in);
    add_lines(directories, view_of(known));
    if (m->lost > lost || strcmp(directories, known) != 0) {
        catalog_note_number(self->catalog, folder->lost_key, MAX(lost, MIN(m->lost, INT64_MAX)));
        catalog_note_bytes(self->catalog, folder->lost_in_key, view_of(directories));
        findings_mark_unsaved(self);
    }
    if (lost == 0) {
        journal_commit_soon(self);
        tune_backups(self);
    }
    free(known);
}

/* Find the code of a trouble. A client can report only the problems of a folder. */
static enum health_code
code_of(struct view name)
{
    const enum health_code code = health_code_find(name);

    return code < HEALTH_CODES && health_kinds[code].scope == SCOPE_FOLDER ? code
                                                                           : HEALTH_FOLDER_FAILING;
}

/* The first report of a watcher to this server may be about the files of another server. */
static void
take_report(struct journal *self, struct watched_folder *folder,
    const struct message_folder_report *m, bool is_new)
{
    folder->watcher = m->watcher;
    folder->alive_until_ms = m->ends ? 0 : clock_ms() + FOLDER_SILENCE_MS;
    folder->expected_ms = m->ends ? clock_ms() + RESTART_MS : 0;
    folder->code = is_new ? HEALTH_FOLDER_COMPARING : code_of(m->code);
    snprintf(folder->trouble, sizeof folder->trouble, "%.*s",
        VIEW(is_new ? view_of("the watcher starts") : m->trouble));
    folder->held = is_new ? 0 : m->held;
    folder->held_hash = is_new ? 0 : m->held_hash;
    folder->held_paths[0] = '\0';
    if (is_new)
        return;
    add_lines(folder->held_paths, m->held_paths);
    folder->flushed = MIN(m->flushed, folder->flushes);
    if (m->is_current) {
        folder->current_ns = clock_wall_ns();
        folder->lags_ms = clock_ms() + LAG_MS;
    }
    if (m->lost > 0 && m->accepted == folder->accepts)
        note_loss(self, folder, m);
    if (m->sets_baseline) {
        catalog_note_number(self->catalog, folder->baseline_key,
            bind_to_restores(self, m->baseline));
        journal_commit_soon(self); /* else a crash would hold the folder's next changes */
    }
}

void
on_folder_report(void *arg, struct envelope *envelope)
{
    const struct message_folder_report *m = &envelope_message(envelope)->folder_report;
    struct journal *self = arg;
    struct watched_folder *folder = find(self->health->folders, m->uri);
    const bool is_new = folder && folder->watcher != m->watcher;
    const bool has_other_watcher = is_new && watcher_state_of(folder) == WATCHER_ALIVE;
    struct message_page_response page = { .request = m->id, .outcome = REFUSED };
    struct bytes packed = { NULL, 0, 0 };

    if (!folder) {
        page.cause = CAUSE_NOT_FOUND;
        page.reason = view_of("the configuration has no such folder");
    } else if (has_other_watcher && (folder->conf->is_external || m->ends)) {
        page.cause = CAUSE_CONFLICT;
        page.reason = view_of("another watcher of this folder has reported in the last 15 seconds");
    } else {
        take_report(self, folder, m, is_new);
        pack_folder(self, folder, is_new, &packed);
        page = (struct message_page_response){ .request = m->id, .count = 1 };
    }
    send_page(self, page, &packed);
}

/* ---- operators --------------------------------------------------------------------------------- */

void
on_folders_request(void *arg, struct envelope *envelope)
{
    const struct message_folders *m = &envelope_message(envelope)->folders;
    struct journal *self = arg;
    struct message_page_response page = { .request = m->id };
    struct bytes packed = { NULL, 0, 0 };

    for (struct watched_folder *folder = self->health->folders; folder; folder = folder->next) {
        if (m->uri.length > 0 && !path_overlaps(m->uri, view_of(path_of(folder))))
            continue;
        folder->flushes += m->order == FOLDER_FLUSH;
        folder->accepts += m->order == FOLDER_ACCEPT;
        pack_folder(self, folder, false, &packed); /* the answer names the accepted losses */
        page.count++;
        if (m->order == FOLDER_ACCEPT) {
            folder->accepted_hash = folder->held_hash;
            forget_loss(self, folder);
            tune_backups(self);
        }
    }
    send_page(self, page, &packed);
}

/* ---- the verdict ------------------------------------------------------------------------------- */

/* Return false if the backup certainly keeps no versions of the folder. Only a worker knows its term. */
static bool
may_keep_versions(struct journal *self, unsigned b, const struct watched_folder *folder)
{
    const struct conf_backend *backup = &self->conf->backups[b];
    const struct version_usage *versions = &feed_of(self, b)->versions;
    const bool has_term = backup->keep_days > 0 || versions->keep_days > 0 ||
        (backup_has_worker(backup) && !versions->is_known);
    char *file = memory_print("%s/file", path_of(folder));
    const bool is_excluded = rules_exclusion(self->conf, b, file, 0);

    free(file);
    return has_term && !is_excluded;
}

static bool
lacks_versions(struct journal *self, const struct watched_folder *folder)
{
    const uint64_t backups = conf_durable_receivers(self->conf);

    for (unsigned b = 0; b < self->backup_count; b++)
        if ((backups >> b & 1) && may_keep_versions(self, b, folder))
            return false;
    return backups != 0; /* no_backup is a problem of its own */
}

static const char *
describe_loss(struct journal *self, struct watched_folder *folder)
{
    char *lines = catalog_text(self->catalog, folder->lost_in_key), *rest = lines;
    size_t length = 0;

    folder->lost_text[0] = '\0';
    for (const char *line; (line = strsep(&rest, "\n")) && *line && length < FOLDER_TROUBLE_BYTES;)
        length += (size_t) snprintf(folder->lost_text + length, sizeof folder->lost_text - length,
            "%s%.255s", length > 0 ? ", " : "", line);
    free(lines);
    return length > 0 ? folder->lost_text : "the folder";
}

size_t
folders_facts(struct journal *self, struct folder_facts facts[FOLDERS_MAX])
{
    size_t count = 0;

    for (struct watched_folder *folder = self->health->folders; folder; folder = folder->next) {
        const enum watcher_state state = watcher_state_of(folder);

        facts[count++] = (struct folder_facts){ .uri = folder->conf->uri,
            .is_external = folder->conf->is_external,
            .is_silent = state == WATCHER_SILENT,
            .trouble =
                state == WATCHER_ALIVE ? folder->trouble : "the watcher has not reported yet",
            .code = state == WATCHER_ALIVE ? folder->code : HEALTH_FOLDER_COMPARING,
            .lost = catalog_number(self->catalog, folder->lost_key),
            .lost_in = describe_loss(self, folder),
            .lacks_versions = lacks_versions(self, folder) };
    }
    return count;
}
