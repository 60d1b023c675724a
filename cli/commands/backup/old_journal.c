#include "cli/commands/backup/old_journal.h"

#include "actors/recovery/stages.h"
#include "actors/server/keyring.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/primary.h"
#include "actors/server/places/timed_place.h"
#include "actors/server/serve.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "base/wal/wal.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "cli/setup/admin.h"
#include "cli/setup/owner.h"
#include "conf/changes.h"
#include "conf/text/edit.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

/*
 * Return true if the workspace belongs to this primary, and may have records after its last
 * checkpoint. If we cannot read the journal, the replay tells the operator why.
 */
static bool
needs_replay(const char *workspace, const struct marker *primary)
{
    char *path = places_below(workspace, INTERNAL_PREFIX "/journal");
    const int log = disk->openat(AT_FDCWD, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    char id[PLACE_ID_BYTES] = "";
    struct catalog *catalog = NULL;
    struct wal_found found = { 0 };
    struct report ignored;
    bool needs, is_unread = false;

    if (log >= 0) {
        is_unread = wal_check(log, &found, &ignored) != DONE;
        disk->close(log);
        catalog = workspace_read_catalog(workspace);
    }
    if (catalog)
        primary_read_id(catalog, id);
    needs = catalog && strcmp(id, primary->id) == 0 &&
        (is_unread || found.last_seq > catalog_checkpoint_seq(catalog));
    catalog_close(&catalog);
    free(path);
    return needs;
}

/* Return true if we may not look at the workspace's journal, and so cannot tell. */
static bool
is_forbidden(const char *workspace)
{
    char *path = places_below(workspace, INTERNAL_PREFIX "/journal");
    const bool is = access(path, R_OK | X_OK) != 0 && errno == EACCES;

    free(path);
    return is;
}

/* Return the workspace to replay, which is above the primary or at its old path; or NULL. */
static char *
find_workspace(const char *primary, const struct marker *marker)
{
    const char *former = strchr(marker->used_by, '/');
    char *parent = view_dup(path_parent(view_of(primary)));

    if (needs_replay(parent, marker) || is_forbidden(parent))
        return parent;
    free(parent);
    return former && needs_replay(former, marker) ? view_dup(view_of(former)) : NULL;
}

/* Return settings with the old workspace and primary, and with our root keys; or NULL. */
static struct conf *
make_settings(const struct conf *ours, const char *workspace, const char *primary,
    enum place_encryption encryption)
{
    char *text =
        edit_literal(json_pack("{s{ss s{ss s{ss sb}}}}", "storage", "workspace", workspace, "agfs",
                         "backend", "local", "knarr", PRIMARY_DIR, primary, "http", false),
            0);
    struct conf_problems problems;
    struct conf *conf = NULL;

    if (!text)
        return NULL;
    conf_parse(&conf, text, strlen(text), ours->file, &problems);
    conf_problems_free(&problems);
    free(text);
    if (!conf)
        return NULL;
    conf->keys = encryption == ENCRYPTION_NONE ? NULL : ours->keys;
    conf->encrypts = conf->primary.is_encrypted = conf->keys != NULL;
    conf->allows_plain = conf->encrypts && encryption != ENCRYPTION_ALL;
    return conf;
}

static enum outcome
replay(const struct conf *ours, const char *workspace, const char *primary,
    enum place_encryption encryption, struct report *report)
{
    struct conf *conf = make_settings(ours, workspace, primary, encryption);

    if (!conf)
        return report_set(report, REFUSED, CAUSE_CONFIG, "its path cannot be used");
    if (serve(&conf, (struct serve_options){ .only_replays = true }, report) != DONE)
        return REFUSED;
    text_line(stdout, "Replayed the last writes from the journal in %s.", workspace);
    return DONE;
}

static void
print_failure(const char *workspace, const char *why)
{
    const char *mark = strstr(why, REMEDY_MARK); /* its commands are meant for the old server */

    call_failed("the journal in %s may have the last writes of this former primary, but "
                "cannot be replayed: %.*s",
        workspace, mark ? (int) (mark - why) : (int) strlen(why), why);
}

/* Without a journal, look for writes in the stages. The child's end releases the lock. */
static enum exit_code
keep_stages(const struct conf *conf, const struct conf_backend *old)
{
    struct blocking place = { backend_kind_of(conf, old), NULL, NULL };
    struct backend_args args;
    struct report report;
    enum outcome outcome;
    char *directory;

    if (primary_lock(conf, old, &(struct workspace){ .primary = -1 }, &report) != DONE)
        return EXIT_DONE; /* a server is using these stages, so the acceptance will refuse */
    directory = conf->workspace ? places_below(conf->workspace, INTERNAL_PREFIX) : NULL;
    backend_args_of(conf, old, &args);
    args.must_exist = args.encrypted.allows_other = true;
    outcome = place.kind->open(&place.backend, &args, &report);
    if (outcome == DONE)
        outcome = stages_keep(&(struct stage_search){ place, conf->keys, .directory = directory },
            &report);
    place.kind->close(&place.backend);
    free(directory);
    if (outcome == DONE)
        return EXIT_DONE;
    return call_failed("%s" STAGE_DIRECTORY " may have the last writes of this former primary, but "
                       "cannot be searched: %s",
        old->place, report.text);
}

/* If we cannot look at the place, the acceptance itself will name the cause. */
static bool
is_former_primary(const struct conf *conf, const struct conf_backend *backup, struct place *place)
{
    struct report ignored;

    return strcmp(backup->kind, "local") == 0 &&
        place_inspect_timed(conf, backup, PLACE_TIMEOUT_MS, place, &ignored) == DONE &&
        place->marker.id[0] && !place->marker.name[0];
}

static enum exit_code
replay_in_child(void *name)
{
    struct conf *conf = call_conf(false);
    const struct conf_backend *backup = conf ? conf_find_backup(conf, *(const char **) name) : NULL;
    struct report report;
    struct place place;
    char *workspace;

    log_setup(LEVEL_ERROR, false);
    if (!backup || strcmp(backup->kind, "local") != 0)
        return EXIT_DONE;
    keyring_fetch(conf, &report); /* a start refuses encrypted files without their key */
    if (owner_become(conf, false, &report) != DONE || !is_former_primary(conf, backup, &place))
        return EXIT_DONE;
    workspace = find_workspace(backup->place, &place.marker);
    if (!workspace || strcmp(workspace, conf->workspace) == 0)
        return keep_stages(conf, backup);
    if (replay(conf, workspace, backup->place, place.encryption, &report) == DONE)
        return EXIT_DONE;
    print_failure(workspace, report.text);
    if (!options.yes)
        text_line(stderr, "Fix that, and repeat the command. To give those writes up, add --yes");
    return EXIT_FAILED;
}

enum exit_code
old_journal_replay(const char *backup)
{
    return options.endpoint ? EXIT_DONE : admin_in_child(replay_in_child, &backup);
}

/* ---- at a worker ----------------------------------------------------------------------------- */

static enum exit_code
refuse_worker(const struct conf *worker, const char *workspace, const char *why, bool needs_key)
{
    char *state = places_below(workspace, INTERNAL_PREFIX);
    char *remedy = needs_key
        ? memory_print(
              "As the worker's user, run this with the old server's settings, which name the "
              "key, and accept the backup again: "
              "OPENVIKING_CONFIG_FILE=/path/to/ov.conf knarr-worker replay --config %s",
              shell_word(worker->file).text)
        : memory_print("Fix that, and accept the backup again. The worker's user must own %s",
              state);

    print_failure(workspace, why);
    text_line(stderr, "%s", remedy);
    text_line(stderr, "To give up those writes instead: mv -T %s %s.given-up",
        shell_word(state).text, shell_word(state).text);
    free(remedy);
    free(state);
    return EXIT_FAILED;
}

/* The root key comes from the old server's ov.conf. */
static enum exit_code
replay_in_child_of_worker(void *context)
{
    const struct conf *worker = *(const struct conf **) context, *settings = worker;
    const char *primary = worker->backups->place;
    struct report report;
    struct place place;
    char *workspace;

    log_setup(LEVEL_ERROR, worker->log_json);
    if (!is_former_primary(worker, worker->backups, &place))
        return EXIT_DONE;
    workspace = find_workspace(primary, &place.marker);
    if (!workspace)
        return keep_stages(worker, worker->backups);
    if (place.encryption == ENCRYPTION_ALL || place.encryption == ENCRYPTION_MIXED) {
        settings = admin_load(NULL, true, &(enum exit_code){ EXIT_DONE });
        if (!settings || !settings->keys)
            return refuse_worker(worker, workspace, "its root key is missing", true);
    }
    if (replay(settings, workspace, primary, place.encryption, &report) != DONE)
        return refuse_worker(worker, workspace, report.text, false);
    return EXIT_DONE;
}

enum exit_code
old_journal_replay_for_worker(const struct conf *worker)
{
    return admin_in_child(replay_in_child_of_worker, &worker);
}
