/* suited - refuses a disk or a bucket that cannot be a primary. */

#include "cli/commands/promote/promote.h"

#include "actors/manifest/manifest.h"
#include "actors/recovery/recovery.h"
#include "actors/server/places/identity.h"
#include "backends/openviking/state.h"
#include "backends/shorthand.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "cli/commands/doctor/doctor_checks.h"
#include "cli/line/options.h"
#include "cli/setup/admin.h"
#include "cli/setup/owner.h"
#include "conf/changes.h"

#include <errno.h>
#include <unistd.h>

enum { OTHER_TIMEOUT_MS = 10000 }; /* as long as a recovery waits for a backup's first answer */
enum { PAGE_NAMES = 256 };

struct candidate {
    const struct promote *promote;
    const struct conf_backend *backup;
    const struct backend_kind *kind;
    struct backend *backend; /* only reads */
};

/* The backup can never be the primary. */
static enum outcome
refuse(const char *problem, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_UNSUPPORTED, "%s", problem);
}

static bool
note_any(void *has_any, const char *name, const struct entry *entry)
{
    (void) name, (void) entry;
    *(bool *) has_any = true;
    return false;
}

static enum outcome
find_files_in(const struct candidate *self, const char *directory, bool *has_any,
    struct report *report)
{
    const enum outcome outcome =
        backend_each(self->kind, self->backend, directory, note_any, has_any, report);

    return is_absent(outcome, report) ? DONE : outcome;
}

static enum outcome
check_marker(const struct candidate *self, struct report *report)
{
    const char *place = self->backup->place;
    struct marker marker;

    if (marker_read(self->kind, self->backend, place, &marker, report) != DONE)
        return REFUSED;
    if (!marker.id[0])
        return report_set(report, REFUSED, CAUSE_NOT_FOUND,
            "%.200s is not a knarr backup. Is its disk mounted?", place);
    if (!marker.name[0])
        return report_set(report, REFUSED, CAUSE_CONFLICT,
            "%.200s is the primary of the server at %.200s already", place, marker.used_by);
    if (!self->backup->bucket && marker.escaped[0])
        return refuse("it is a download of a bucket, with escaped names", report);
    return DONE;
}

static enum outcome
check_disk(const struct candidate *self, struct report *report)
{
    char *upper_case = memory_print("%s/.KNARR-PLACE", self->backup->place);
    const bool folds_case = places_exists(upper_case);
    struct attributes attributes = { .length = 0 };
    struct entry entry;

    free(upper_case);
    if (backend_describe(self->kind, self->backend, PLACE_MARKER, &entry, &attributes, report) !=
        DONE)
        return REFUSED;
    if (access(self->backup->place, W_OK) != 0)
        return report_errno_at(report, errno, self->backup->place, "cannot write to %.200s",
            self->backup->place);
    if (folds_case)
        return refuse("its disk does not tell upper from lower case", report);
    if (entry.has_no_mode)
        return refuse("its disk keeps no permissions", report);
    return attributes.are_unsupported ? refuse("its disk keeps no extended attributes", report)
                                      : DONE;
}

static enum outcome
probe_primary(const struct conf *conf, struct report *report)
{
    const struct backend_kind *kind = backend_kind_find(conf->primary.kind);
    struct backend_args args;
    struct backend *backend = NULL;
    enum outcome outcome;

    backend_args_of(conf, &conf->primary, &args);
    args.is_trial = true;
    outcome = kind->open(&backend, &args, report);
    if (outcome == DONE)
        outcome = probe_backend(kind, backend, true, report);
    kind->close(&backend);
    return outcome;
}

/* A backup needs no renames, so the service may never have been asked for one. */
static enum outcome
try_rename(const struct candidate *self, struct report *report)
{
    struct report why;

    return probe_primary(self->promote->revision.conf, &why) == DONE ? DONE
                                                                     : refuse(why.text, report);
}

static enum outcome
check_bucket(const struct candidate *self, struct report *report)
{
    struct lifecycle rules;

    if (self->kind->lifecycle(self->backend, NULL, &rules, report) == DONE &&
        (rules.expiry[0] || rules.archiving[0]))
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "'%s' cannot be the primary: %s. Remove that rule from the bucket first",
            self->backup->name, rules.expiry[0] ? rules.expiry : rules.archiving);
    return options.yes && self->promote->revision.conf ? try_rename(self, report) : DONE;
}

/* ---- foreign files --------------------------------------------------------------------------- */

static bool
is_stranger(struct blocking primary, const struct name *name)
{
    char *path = memory_print("/%s", name->name);
    struct report report;
    const bool is = !place_is_own_name(name->name) &&
        is_absent(blocking_lookup(primary, &(struct lookup){ .path = path }, &report), &report);

    free(path);
    return is;
}

/* A backup may share its directory with other files and links, and its scans never look at those. */
static enum outcome
check_alone(const struct candidate *self, struct report *report)
{
    const struct conf *conf = self->promote->conf;
    const struct listing top = { .path = "/", .limit = PAGE_NAMES, .shows_special = true };
    struct blocking primary = { backend_kind_find(conf->primary.kind), NULL, NULL };
    struct names names = { .has_more = true };
    enum outcome outcome =
        place_open_reader(conf, &conf->primary, primary.kind, &primary.backend, report);

    while (outcome == DONE && names.has_more) {
        outcome = blocking_list((struct blocking){ self->kind, self->backend, NULL }, &top, &names,
            report);
        for (size_t i = 0; i < names.count && outcome == DONE; i++)
            if (is_stranger(primary, &names.at[i]))
                outcome = report_set(report, REFUSED, CAUSE_CONFLICT,
                    "%.200s also has files that are not the primary's, such as %s. Move them away "
                    "first",
                    self->backup->place, shell_word(names.at[i].name).text);
    }
    names_free(&names);
    primary.kind->close(&primary.backend);
    return outcome;
}

/* After a loss, no catalog tells whether redirected content is still needed. */
static enum outcome
check_content(const struct candidate *self, struct report *report)
{
    bool has_run, has_manifest = false, has_redirected = false;

    if (find_files_in(self, MANIFEST_DIRECTORY, &has_manifest, report) != DONE ||
        find_files_in(self, REDIRECTED_DIRECTORY, &has_redirected, report) != DONE)
        return REFUSED;
    if (!has_manifest && !self->promote->old_name)
        return refuse("it has no list of its files", report);
    if (has_redirected && !self->promote->old_name)
        return refuse("it keeps redirected files under other names", report);
    if (openviking_has_run(&(struct metafile_home){ .kind = self->kind, .backend = self->backend },
            &has_run, report) != DONE)
        return REFUSED;
    if (has_run) /* a start would import all files */
        return refuse("it has OpenViking's state files in _system", report);
    return self->promote->old_name ? check_alone(self, report) : DONE;
}

/* ---- the old primary and the other backups --------------------------------------------------- */

/* The fence is a write, and a full or failing disk is a common reason to move. */
static enum outcome
check_old_disk(const struct conf *conf, struct report *report)
{
    struct report why;

    if (!options.yes || conf->primary.bucket || probe_primary(conf, &why) == DONE)
        return DONE;
    return report_set(report, REFUSED, why.cause,
        "the old primary must take one last write, but: %.200s. If it is full, remove a file. If "
        "it has failed, run 'knarr wait', stop the server" HOW_TO_STOP
        ", unmount the disk, and repeat this command",
        why.text);
}

/* The server checks this again, but by then its clients are waiting. */
static enum outcome
check_new_disk(const struct promote *promote, struct report *report)
{
    const struct conf *next = promote->revision.conf;
    struct report why;

    if (!options.yes || next->primary.bucket || probe_primary(next, &why) == DONE ||
        why.cause != CAUSE_NO_SPACE)
        return DONE;
    return report_set(report, REFUSED, CAUSE_NO_SPACE,
        "the disk of '%s' is full, so nothing was changed. Make room there, and repeat the command",
        promote->name);
}

static bool
is_seen(const struct conf *conf, const struct conf_backend *backup, struct place *place)
{
    struct report ignored;

    return !backup_has_worker(backup) &&
        place_inspect_timed(conf, backup, OTHER_TIMEOUT_MS, place, &ignored) == DONE &&
        place->marker.id[0];
}

/*
 * Refuse early if a disk is missing. Only the recovery itself can judge the other backups: a worker
 * needs a server to connect to, and a bucket may need another address in a new ov.conf.
 */
static enum outcome
check_others(const struct promote *promote, struct report *report)
{
    const struct conf *conf = promote->conf;
    bool lacks_disk = false;
    uint64_t unseen = 0;

    for (size_t b = 0; b < conf->backup_count; b++) {
        const struct conf_backend *other = &conf->backups[b];
        struct place place;

        if (!(conf_durable_receivers(conf) >> b & 1) || strcmp(other->name, promote->name) == 0 ||
            promote_goes_without(promote, other->name))
            continue;
        if (!is_seen(conf, other, &place)) {
            unseen |= UINT64_C(1) << b;
            lacks_disk |= !other->bucket && !backup_has_worker(other);
        } else if (!place.marker.name[0]) {
            return recovery_refuse_second_primary(other->name, &place.marker, report);
        }
    }
    return lacks_disk ? recovery_refuse_unseen(conf, unseen, report) : DONE;
}

/* On a new machine, root has not given the backup to the server's user yet. */
enum exit_code
suited_check(struct promote *promote)
{
    const struct conf_backend *backup = conf_find_backup(promote->conf, promote->name);
    struct candidate self = { promote, backup, backend_kind_find(backup->kind), NULL };
    struct report report;
    enum outcome outcome =
        promote->new_machine ? DONE : owner_become(promote->conf, false, &report);

    if (outcome == DONE)
        outcome = place_open_reader(promote->conf, backup, self.kind, &self.backend, &report);
    if (outcome == DONE)
        outcome = check_marker(&self, &report);
    if (outcome == DONE)
        outcome = check_content(&self, &report);
    if (outcome == DONE)
        outcome = (backup->bucket ? check_bucket : check_disk)(&self, &report);
    self.kind->close(&self.backend);
    if (outcome != DONE && report.cause == CAUSE_PERMISSION_DENIED && !backup->bucket)
        recovery_check_owner(backup->place, true, &report);
    if (outcome != DONE && report.cause == CAUSE_UNSUPPORTED)
        return promote_refuse(promote, report.text);
    if (outcome == DONE)
        outcome = promote->old_name ? check_old_disk(promote->conf, &report)
                                    : check_others(promote, &report);
    if (outcome == DONE && promote->old_name)
        outcome = check_new_disk(promote, &report);
    return admin_end(outcome, &report);
}

bool
suited_has_versions(const struct conf *next)
{
    struct candidate self = { .kind = backend_kind_find(next->primary.kind) };
    struct report ignored;
    bool has_any = false;
    const bool is_known =
        place_open_reader(next, &next->primary, self.kind, &self.backend, &ignored) == DONE &&
        find_files_in(&self, PRIOR_DIRECTORY, &has_any, &ignored) == DONE;

    self.kind->close(&self.backend);
    return is_known && has_any;
}
