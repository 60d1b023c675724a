#include "cli/setup/draft.h"

#include "actors/server/places/identity.h"
#include "actors/server/places/timed_place.h"
#include "actors/server/places/workspace.h"
#include "backends/place/ownership.h"
#include "backends/place/place.h"
#include "backends/place/round_trip.h"
#include "backends/s3/s3.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "base/names/shell.h"
#include "cli/commands/doctor/doctor_checks.h"
#include "cli/line/call.h"
#include "cli/output/text.h"
#include "cli/setup/owner.h"
#include "conf/changes.h"
#include "conf/text/expand.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

/* ---- checks -------------------------------------------------------------------------------- */

/* Refuse a used place, with the command that brings a lost server back. `bucket` may be NULL. */
static enum outcome
advise_recovery(const char *place, const struct bucket *bucket, struct report *report)
{
    const struct report cause = *report;
    char *command = bucket_way_back(bucket, place);

    report_set(report, REFUSED, CAUSE_CONFIG, "%.260s. If it is the backup of a lost server: %s",
        cause.text, command);
    free(command);
    return REFUSED;
}

static enum outcome
check_empty(const char *path, struct report *report)
{
    const int directory = disk->openat(AT_FDCWD, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    enum outcome outcome = DONE;
    void *stream = NULL;
    unsigned char type;
    const char *name;
    int more = 0;

    if (directory < 0)
        return errno == ENOENT ? DONE
                               : report_errno_at(report, errno, path, "cannot open %s", path);
    while (outcome == DONE && (more = disk->list(directory, &stream, &name, &type)) > 0)
        if (name_shows_use(name)) {
            report_set(report, REFUSED, CAUSE_CONFIG,
                "%.150s has files, such as '%.60s', and init does not import files. Choose a new "
                "or empty directory, such as %.150s/knarr",
                path, name, path);
            outcome = advise_recovery(path, NULL, report);
        }
    if (more < 0)
        outcome = report_errno_at(report, errno, path, "cannot list %s", path);
    disk->list_end(&stream);
    disk->close(directory);
    return outcome;
}

/* The first start creates a missing directory, so the nearest existing parent counts. */
bool
draft_can_create(const char *path)
{
    char *existing = memory_print("%s", path);
    bool can;

    while (access(existing, F_OK) != 0 && errno == ENOENT && strlen(existing) > 1)
        existing[path_parent(view_of(existing)).length] = '\0';
    can = access(existing, W_OK | X_OK) == 0;
    free(existing);
    return can;
}

static enum outcome
check_writable(const char *path, struct report *report)
{
    char *wanted = memory_print("%s/", path);
    const enum outcome outcome = draft_can_create(path)
        ? DONE
        : report_errno_at(report, errno, wanted, "cannot write to %s", path);

    free(wanted);
    return outcome;
}

static enum outcome
check_directory(const char *path, struct report *report)
{
    const enum outcome outcome = check_empty(path, report);

    return outcome == DONE ? check_writable(path, report) : outcome;
}

/* Refuse a bucket that would remove the copies. The right to read its rules is optional. */
static enum outcome
check_lifecycle(const struct conf *conf, const struct conf_backend *backup, struct report *report)
{
    struct backend_args args;
    struct lifecycle rules;

    backend_args_of(conf, backup, &args);
    if (s3_examine_lifecycle(&args, &rules, report) != DONE) {
        fprintf(stderr,
            "knarr: warning: the bucket's lifecycle rules are unknown, so make sure that none "
            "deletes files: %s\n",
            report->text);
        return DONE;
    }
    if (rules.unknown[0])
        fprintf(stderr, "knarr: warning: %s\n", rules.unknown);
    if (rules.expiry[0])
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "%s. Remove the rule, or choose a prefix that the rule does not cover", rules.expiry);
    if (rules.archiving[0])
        fprintf(stderr, "knarr: warning: %s, so a recovery may need a retrieval first\n",
            rules.archiving);
    return DONE;
}

/*
 * Refuse a bucket that takes a file and does not give it back, since nothing else would show that
 * before a recovery. One that takes no file gets only a warning: the status will report it, and the
 * cure may be a setting of the backup, such as `headers`.
 */
static enum outcome
check_service(const struct conf *conf, const struct conf_backend *backup, struct report *report)
{
    struct backend_args args;
    struct report found;

    if (check_lifecycle(conf, backup, report) != DONE)
        return REFUSED;
    backend_args_of(conf, backup, &args);
    const enum round_trip result = round_trip_run(&args, backup->is_encrypted, &found);

    if (result == ROUND_TRIP_FAILED)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "the bucket failed a test: %.300s. To fix this: %s", found.text,
            remedy_for_round_trip(found.cause));
    if (result == ROUND_TRIP_INCOMPLETE)
        text_line(stderr, "knarr: warning: the test of the bucket is incomplete, because %s",
            found.text);
    return DONE;
}

static enum outcome
check_bucket(const struct conf *conf, const struct conf_backend *backup, struct report *report)
{
    struct backend_args args;
    struct place place;
    enum outcome outcome;

    backend_args_of(conf, backup, &args);
    outcome = place_inspect(backend_kind_of(conf, backup), &args, &place, report);
    if (outcome != DONE)
        return outcome;
    if (place.is_empty && !place.marker.id[0])
        return check_service(conf, backup, report);
    report_set(report, REFUSED, CAUSE_CONFIG,
        "%.200s has files, and init does not import files. Choose a new prefix, such as "
        "%.100s/knarr",
        backup->place, backup->bucket->name);
    return advise_recovery(backup->place, backup->bucket, report);
}

static enum outcome
check_places(const struct conf *conf, struct report *report)
{
    enum outcome outcome = check_directory(conf->workspace, report);

    for (size_t i = 0; i < conf->backup_count && outcome == DONE; i++)
        if (conf->backups[i].bucket)
            outcome = check_bucket(conf, &conf->backups[i], report);
        else
            outcome = check_directory(conf->backups[i].place, report);
    return outcome;
}

enum outcome
draft_check(const struct draft *self, struct report *report)
{
    struct conf *conf = NULL;
    enum outcome outcome = draft_parse(self, &conf, report);

    if (outcome == DONE)
        outcome = check_places(conf, report);
    conf_free(&conf);
    return outcome;
}

/* ---- a later change of the backups --------------------------------------------------------- */

/* A new directory beside a former primary would leave that primary's last writes behind. */
static enum outcome
refuse_unmarked(const struct conf_backend *backup, struct report *report)
{
    char *primary = places_default_primary(backup->place);
    char *marker = places_below(primary, PLACE_MARKER_NAME);

    if (!backup->bucket && places_exists(marker))
        report_set(report, REFUSED, CAUSE_CONFIG,
            "%.150s is a workspace. If it has your former primary, add that: " CMD
            "knarr backup add %s %s" CMD_END,
            backup->place, shell_word(backup->name).text, shell_word(primary).text);
    else
        report_set(report, REFUSED, CAUSE_CONFIG,
            "%.150s has files. Choose a new or empty %s, such as %.150s/knarr. If you have copied "
            "the primary there, add the backup to storage.agfs.backups.items in ov.conf instead",
            backup->place, backup->bucket ? "prefix" : "directory", backup->place);
    free(marker);
    free(primary);
    return REFUSED;
}

/* Refuse a place with foreign files.  An earlier backup of this workspace may return. */
static enum outcome
check_unused(const struct conf *conf, const struct conf_backend *backup, struct report *report)
{
    struct place place, primary;

    if (place_inspect_timed(conf, backup, PLACE_TIMEOUT_MS, &place, report) != DONE)
        return REFUSED;
    if (!place.marker.id[0] && place.is_empty)
        return DONE;
    if (!place.marker.id[0])
        return refuse_unmarked(backup, report);
    if (place_inspect_timed(conf, &conf->primary, PLACE_TIMEOUT_MS, &primary, report) != DONE)
        return REFUSED;
    if (ownership_is_primary(&primary.marker, &place.marker))
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "%.200s is the primary, or a copy of the primary", backup->place);
    /* A standby's marker does not name the leader's workspace. The leader checks the owner. */
    if (conf->cluster.name && strcmp(place.marker.name, backup->name) == 0)
        return DONE;
    if (!primary.marker.id[0] || strcmp(place.marker.workspace, primary.marker.workspace) == 0)
        return DONE;
    report_set(report, REFUSED, CAUSE_CONFIG, "%.200s has the files of another server: %.200s",
        backup->place, place.marker.used_by);
    return advise_recovery(backup->place, backup->bucket, report);
}

static enum outcome
check_added(const struct conf *conf, const struct conf_backend *backup, struct report *report)
{
    char *point;

    if ((backup->bucket && owner_become(conf, false, report) != DONE) ||
        check_unused(conf, backup, report) != DONE)
        return REFUSED;
    if (backup->bucket)
        return check_service(conf, backup, report);
    point = find_unmounted(&backup->resolved, &(bool){ false });
    if (point)
        fprintf(stderr, "knarr: warning: nothing is mounted at %s\n", point);
    free(point);
    owner_provide(conf, backup->place);
    return owner_become(conf, false, report) == DONE ? check_writable(backup->place, report)
                                                     : REFUSED;
}

static enum outcome
check_removed(const struct conf *conf, const struct conf *next, bool is_forced,
    struct report *report)
{
    struct workspace workspace = { .lock = -1, .primary = -1 };
    struct catalog *catalog = NULL;
    enum outcome outcome = owner_become(conf, false, report);

    if (outcome == DONE && (access(conf->workspace, F_OK) == 0 || errno != ENOENT))
        outcome = workspace_open(&workspace, conf, report);
    if (outcome == DONE && workspace.directory && !workspace.is_new)
        outcome = catalog_open(&catalog, workspace.directory, report);
    if (outcome == DONE && catalog)
        outcome =
            places_check_removed(conf, next, "", (struct journal_sources){ 0, 0 }, catalog, report);
    if (outcome == DONE && catalog && !is_forced)
        outcome = places_check_coverage(conf, next, catalog, report);
    catalog_close(&catalog);
    workspace_close(&workspace);
    return outcome;
}

_Noreturn void
draft_check_backup(const struct conf *conf, const char *name, bool is_forced, bool is_lost)
{
    char *text = memory_new(CONF_BYTES_MAX + 1);
    struct report report = { .text = "standard input is not a file with a configuration" };
    const struct conf_backend *added;
    struct conf_problems problems;
    struct conf *next;
    int status = EXIT_FAILURE;

    log_setup(LEVEL_ERROR, false);
    disk_read_all(STDIN_FILENO, text, CONF_BYTES_MAX, 0);
    conf_parse(&next, text, strlen(text), conf->file, &problems);
    added = next ? conf_find_backup(next, name) : NULL;
    if (next &&
        (added ? check_added(next, added, &report)
               : check_removed(conf, next, is_forced, &report)) == DONE)
        status = EXIT_SUCCESS;
    else if (is_lost)
        call_warn_of_loss(report.text);
    else
        text_advice(stderr, "knarr: %s", report.text);
    _exit(is_lost ? EXIT_SUCCESS : status); /* the probe of the place may still hang */
}

/* ---- the file ------------------------------------------------------------------------------ */

char *
draft_key_file(const char *file)
{
    if (strcmp(file, SERVICE_CONF) == 0)
        return memory_print(SERVICE_KEY_FILE);
    return memory_print("%.*s/master.key", (int) (strrchr(file, '/') - file), file);
}

/*
 * Create the file, and never replace a file.  O_EXCL also refuses a file or a link that has
 * appeared during the questions.
 */
static enum outcome
write_new(const char *file, const char *text, struct report *report)
{
    const int fd = open(file, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    enum outcome outcome = DONE;

    if (fd < 0)
        return report_errno_at(report, errno, file, "cannot create %s", file);
    if (dprintf(fd, "%s\n", text) < 0 || fsync(fd) != 0) {
        outcome = report_errno(report, errno, "cannot write %s", file);
        unlink(file);
    }
    close(fd);
    return outcome;
}

enum outcome
draft_save(const struct draft *self, const char *file, struct report *report)
{
    char *text = NULL, *directory = view_dup(path_parent(view_of(file)));
    enum outcome outcome = draft_text(self, &text, report);

    if (outcome == DONE) {
        mkdir(directory, 0700); /* write_new() reports a failure */
        outcome = write_new(file, text, report);
    }
    free(directory);
    free(text);
    return outcome;
}
