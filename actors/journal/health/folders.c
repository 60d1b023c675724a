/*
 * folders - the troubles of watched folders (cli/knarr/watch/watcher.h).
 *
 * A folder is well only while its watcher says so. The catalog remembers the folders that ov.conf
 * does not name, and the folders with held removals, so no restart ends a finding.
 */

#include "actors/journal/health/health_internal.h"

#include "actors/journal/rows/findings.h"
#include "base/clock.h"
#include "base/memory.h"
#include "transport/folder.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#define PREFIX "folder:"
#define WELL_PREFIX "folder-was-well:"

enum { FOLDERS_MAX = 1024 };
enum folder_record { FORGOTTEN, EXPECTED, HOLDING };

struct watched_folder {
    struct watched_folder *next;
    char *key; /* PREFIX and the path */
    char *uri; /* with the option --account, if a command needs the option */
    char trouble[FOLDER_TROUBLE_BYTES];
    enum health_code code; /* of the trouble */
    uint64_t alive_until_ms;
    bool is_confirmed;
};

static const char *
path_of(const struct watched_folder *folder)
{
    return folder->key + strlen(PREFIX);
}

static char *
uri_for_commands(const struct conf *conf, const char *path)
{
    const struct view account = { path + 1, strcspn(path + 1, "/") };
    char uri[URI_BYTES_MAX + 1] = "viking://";

    path_to_uri(view_of(path), uri);
    if (view_is(account, conf->default_account))
        return memory_print("%s", uri);
    return memory_print("%s --account %.*s", uri, VIEW(account));
}

/* Find or add a folder. NULL: there are too many folders. */
static struct watched_folder *
find(struct journal *self, struct view path)
{
    struct watched_folder *folder = self->health->folders;
    size_t count = 0;

    for (; folder && !view_is(path, path_of(folder)); folder = folder->next)
        count++;
    if (folder || count == FOLDERS_MAX)
        return folder;
    folder = memory_new(sizeof *folder);
    folder->key = memory_print(PREFIX "%.*s", VIEW(path));
    folder->uri = uri_for_commands(self->conf, path_of(folder));
    LL_APPEND(self->health->folders, folder);
    return folder;
}

static bool
has_snapshots(const struct journal *self, const struct watched_folder *folder)
{
    return self->conf->openviking_workspace && strcmp(folder->uri, URI_S3 FOLDER_OF_SNAPSHOTS) == 0;
}

static bool
is_configured(const struct journal *self, const struct watched_folder *folder)
{
    for (size_t i = 0; i < self->conf->folder_count; i++)
        if (strcmp(self->conf->folders[i].target, path_of(folder)) == 0)
            return true;
    return has_snapshots(self, folder);
}

/* Record the first report without a trouble. True if the catalog had no such record before. */
static bool
note_first(struct journal *self, const struct watched_folder *folder,
    const struct message_folder *m)
{
    char *key = memory_print(WELL_PREFIX "%s", path_of(folder));
    const bool is_first = catalog_number(self->catalog, key) == 0;
    const bool is_well = m->action == FOLDER_RUNS && m->trouble.length == 0;

    /* The first report after a start is about the files of the previous server. */
    if (is_first && is_well && folder->alive_until_ms > 0) {
        catalog_note_number(self->catalog, key, 1);
        journal_touch(self);
    }
    free(key);
    return is_first;
}

/* Find the code of a watcher's report. A client can report only the problems of a folder. */
static enum health_code
code_of(struct view name)
{
    const enum health_code code = health_code_find(name);

    return code < HEALTH_CODES && health_kinds[code].scope == SCOPE_FOLDER ? code
                                                                           : HEALTH_FOLDER_FAILING;
}

static struct message_known_folder
take_report(struct journal *self, struct watched_folder *folder, const struct message_folder *m)
{
    const uint64_t was = catalog_number(self->catalog, folder->key);
    const struct message_known_folder known = { clock_ms() < folder->alive_until_ms,
        folder->alive_until_ms == 0, was == HOLDING, folder->is_confirmed,
        note_first(self, folder, m) };
    enum folder_record record =
        m->action >= FOLDER_ENDS || is_configured(self, folder) ? FORGOTTEN : EXPECTED;

    folder->is_confirmed = m->action == FOLDER_CONFIRM && known.is_alive && *folder->trouble;
    if (m->action == FOLDER_CONFIRM && known.is_alive)
        return known;
    if (m->action == FOLDER_HOLDS ||
        (known.is_held && (m->action == FOLDER_BEGINS || m->action == FOLDER_ENDS)))
        record = HOLDING;
    folder->alive_until_ms = m->action < FOLDER_ENDS ? clock_ms() + FOLDER_SILENCE_MS : 0;
    snprintf(folder->trouble, sizeof folder->trouble, "%.*s", VIEW(m->trouble));
    folder->code = code_of(m->code);
    if (record != was) {
        catalog_note_number(self->catalog, folder->key, record);
        findings_mark_unsaved(self);
    }
    return known;
}

void
on_folder_report(void *arg, struct envelope *envelope)
{
    const struct message_folder *m = &envelope_message(envelope)->folder;
    struct journal *self = arg;
    struct watched_folder *folder = find(self, m->uri);
    struct message_page_response page = { .request = m->id,
        .outcome = REFUSED,
        .cause = CAUSE_INVALID_ARGUMENT };
    struct bytes packed = { NULL, 0, 0 };
    struct body body;

    if (!folder || m->action > FOLDER_CONFIRM) {
        page.reason = view_of("FOLDER: action is 0 to 4, and a server knows at most 1024 folders");
    } else if (m->action == FOLDER_CONFIRM && !is_configured(self, folder) &&
        catalog_number(self->catalog, folder->key) == FORGOTTEN) {
        page.reason = view_of("no watched folder has this URI; see knarr sync status");
    } else {
        page = (struct message_page_response){ .request = m->id, .count = 1 };
        message_append(
            &(struct message){ .tag = KNOWN_FOLDER, .known_folder = take_report(self, folder, m) },
            &packed);
    }
    body_take(&body, &packed);
    host_post(self->host, "router",
        &(struct message){ .tag = PAGE_RESPONSE, .page_response = page }, &body);
}

static void
expect(void *self, const char *path)
{
    find(self, view_of(path));
}

static struct folder_facts
facts_of(struct journal *self, const struct watched_folder *folder)
{
    struct folder_facts facts = { folder->uri, FOLDER_OF_USER, .trouble = "",
        .code = folder->code };

    if (is_configured(self, folder))
        facts.owner = has_snapshots(self, folder) ? FOLDER_OF_OPENVIKING : FOLDER_OF_SERVER;
    if (clock_ms() < folder->alive_until_ms)
        facts.trouble = folder->trouble;
    else
        facts.is_silent = facts.owner != FOLDER_OF_USER ||
            catalog_number(self->catalog, folder->key) != FORGOTTEN;
    return facts;
}

struct folder_facts *
folders_facts(struct journal *self, size_t *count)
{
    struct folder_facts *facts = NULL;

    catalog_numbers(self->catalog, PREFIX, expect, self);
    for (size_t i = 0; i < self->conf->folder_count; i++)
        expect(self, self->conf->folders[i].target);
    *count = 0;
    for (const struct watched_folder *folder = self->health->folders; folder;
         folder = folder->next) {
        facts = memory_resize(facts, (*count + 1) * sizeof *facts);
        facts[(*count)++] = facts_of(self, folder);
    }
    return facts;
}

void
folders_close(struct journal *self)
{
    while (self->health->folders) {
        struct watched_folder *folder = self->health->folders;

        self->health->folders = folder->next;
        free(folder->key);
        free(folder->uri);
        free(folder);
    }
}
