#include "cli/commands/recover/promote.h"

#include "actors/backup/backup.h"
#include "actors/server/keyring.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/workspace.h"
#include "base/disk.h"
#include "base/memory.h"
#include "cli/setup/owner.h"
#include "conf/invitation.h"

#include <czmq.h>
#include <jansson.h>
#include <sys/file.h>

#define REMOTE "\"remote\""

enum { TEXT_BYTES = 2 << 20 }; /* more than any valid configuration */

static enum outcome
load_worker(struct conf **worker, const char *name, const char *file, struct report *report)
{
    char *usual =
        memory_print("%s/%s.conf", geteuid() == 0 ? "/etc/knarr" : "~/.config/knarr", name);
    struct conf_problems problems;
    enum outcome outcome = conf_load_worker(worker, file ? file : usual, &problems);

    if (outcome != DONE || strcmp((*worker)->backups->name, name) != 0)
        outcome = report_set(report, REFUSED, CAUSE_CONFIG,
            "%.200s is not a configuration of a worker for '%.100s'. On the worker's machine, run: "
            "knarr promote %.100s WORKER.conf",
            file ? file : usual, name, name);
    conf_problems_free(&problems);
    free(usual);
    return outcome;
}

/*
 * Refuse while the old server uses the backup.  A worker locks its directory only while a server is
 * connected.
 */
static enum outcome
check_unused(const struct conf_backend *backup, struct report *report)
{
    const int fd = disk->openat(AT_FDCWD, backup->place, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    enum outcome outcome = DONE;

    if (fd < 0)
        outcome =
            report_errno_at(report, errno, backup->place, "cannot open %.200s", backup->place);
    else if (disk->lock(fd, LOCK_EX) != 0 && errno == EWOULDBLOCK)
        outcome = report_set(report, REFUSED, CAUSE_BUSY,
            "the old server still writes to '%s'. Stop that server, and repeat the command",
            backup->name);
    if (fd >= 0)
        disk->close(fd);
    return outcome;
}

/*
 * Return true if the directory may have the server's key.  The package's service creates the
 * directory without a key.
 */
static bool
has_key(const char *directory)
{
    char *path = memory_print("%s/server_secret", directory);
    const bool exists = access(path, F_OK) == 0 || errno != ENOENT;

    free(path);
    return exists;
}

/*
 * Create the server's key for workers, if the key is lost and no worker is left. A server needs its
 * key even without a worker. But other workers know only the old key.
 */
static enum outcome
replace_lost_key(const struct conf *conf, struct report *report)
{
    enum outcome outcome;
    zcert_t *pair;
    char *path;

    for (size_t b = 0; b < conf->backup_count; b++)
        if (backup_has_worker(&conf->backups[b]))
            return DONE;
    if (!conf->worker_curve_dir || has_key(conf->worker_curve_dir))
        return DONE;
    pair = zcert_new();
    path = memory_print("%s/server", conf->worker_curve_dir);
    umask(022); /* the server's user must pass through new directories */
    zsys_dir_create("%s", conf->worker_curve_dir);
    outcome = invitation_save_key(path, zcert_public_txt(pair), zcert_secret_txt(pair), 0,
        geteuid() == 0 ? owner_after_restore(conf) : OWNER_UNCHANGED, report);
    zcert_destroy(&pair);
    free(path);
    return outcome;
}

/*
 * Return the text of ov.conf with backup `b` made local.  Try each REMOTE in the text, so that
 * comments and variables stay.  NULL: no attempt was valid.
 */
static char *
make_local(const struct conf *conf, size_t b, const char *settings, struct conf **next)
{
    char *old = memory_new(TEXT_BYTES), *text = NULL;

    workspace_read_text(conf->file[0] == '/' ? "" : ".", conf->file, old, TEXT_BYTES);
    for (const char *at = strstr(old, REMOTE); at && !text; at = strstr(at + 1, REMOTE)) {
        struct conf_problems problems;

        text = memory_print("%.*s\"local\", %s%s", (int) (at - old), old, settings,
            at + strlen(REMOTE));
        if (conf_parse(next, text, strlen(text), conf->file, &problems) != DONE ||
            b >= (*next)->backup_count || backup_has_worker(&(*next)->backups[b])) {
            conf_free(next);
            free(text);
            text = NULL;
        }
        conf_problems_free(&problems);
    }
    free(old);
    return text;
}

static enum outcome
rewrite(struct conf **conf, size_t b, const struct conf_backend *here, struct report *report)
{
    json_t *json = json_pack("{s:{s:s}, s:I}", "local", "local_dir", here->place, "keep_days",
        (json_int_t) here->keep_days);
    char *settings = json_dumps(json, JSON_EMBED);
    struct conf *next = NULL;
    char *text = settings ? make_local(*conf, b, settings, &next) : NULL;
    const enum outcome outcome = text ? conf_replace((*conf)->file, text, report)
                                      : report_set(report, REFUSED, CAUSE_CONFIG,
                                            "edit %.150s: make '%s' a local backup in %.150s, "
                                            "outside of the primary. Then repeat the command",
                                            (*conf)->file, here->name, here->place);

    json_decref(json);
    free(settings);
    free(text);
    conf_free(outcome == DONE ? conf : &next);
    if (outcome != DONE)
        return outcome;
    *conf = next;
    fprintf(stderr, "%s now has '%s' as a local backup in %s\n", next->file, here->name,
        here->place);
    return keyring_fetch(next, report);
}

enum outcome
promote_prepare(struct conf **conf, const char *name, const char *worker_file,
    struct report *report)
{
    const struct conf_backend *backup = place_find_backup(*conf, name, report);
    struct conf *worker = NULL;
    enum outcome outcome;

    if ((*conf)->cluster.name)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "%.200s has the section cluster. For a node, run: knarr cluster switch. If all nodes "
            "are lost, remove that section first",
            (*conf)->file);
    if (!backup || !backup->receives)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "%.200s has no backup '%.100s' that gets writes. The command needs a copy of the old "
            "server's ov.conf",
            (*conf)->file, name);
    if (!backup_has_worker(backup))
        return DONE;
    outcome = load_worker(&worker, name, worker_file, report);
    if (outcome == DONE)
        outcome = check_unused(worker->backups, report);
    if (outcome == DONE)
        outcome = rewrite(conf, (size_t) (backup - (*conf)->backups), worker->backups, report);
    conf_free(&worker);
    return outcome == DONE ? replace_lost_key(*conf, report) : outcome;
}
