/* doctor_backend - checks a backend with real requests. */

#include "cli/commands/doctor/doctor_checks.h"

#include "actors/policy/rules.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/primary.h"
#include "actors/verifier/proxy.h"
#include "backends/openviking/metafile.h"
#include "backends/openviking/redirectmap.h"
#include "backends/place/walk.h"
#include "backends/request.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "base/names/size.h"
#include "base/system/rights.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

enum { LEAST_PERCENT = 5, LEAST_FILES = 10000 };

/* ---- sizes ----------------------------------------------------------------------------------- */

/* Counts the bytes at a place, and the bytes that each backup needs. */

enum { COUNT_MS = 3000 };

static void
add_to_backups(const struct conf *conf, const struct walk *walk, uint64_t wanted[BACKUPS_MAX])
{
    for (unsigned b = 0; b < conf->backup_count; b++)
        if (conf->backups[b].receives && !rules_exclusion(conf, b, walk->path, walk->entry.size))
            wanted[b] += walk->entry.size;
}

static void
count_bytes(struct doctor *doctor, size_t number, const struct backend_kind *kind,
    struct backend *backend)
{
    const uint64_t until_ms = clock_ms() + COUNT_MS;
    struct place_result *result = &doctor->results[number];
    struct walk *walk = memory_new(sizeof *walk);
    enum walk_step step = WALK_ENTRY;
    uint64_t bytes = 0;

    walk_init(walk, kind, backend, "/");
    while (clock_ms() < until_ms && (step = walk_next(walk)) == WALK_ENTRY) {
        if (walk->entry.is_directory)
            continue;
        bytes += walk->entry.size;
        if (number == 0)
            add_to_backups(doctor->conf, walk, result->wanted_bytes);
    }
    result->own_bytes = step == WALK_OVER ? bytes : UINT64_MAX;
    walk_fini(walk);
    free(walk);
}

/* ---- leftovers ------------------------------------------------------------------------------- */

/*
 * Counts the files that a crash left behind: temporary files beside their targets, trees before
 * their deletion, and stages in /.knarr-stage.  Backends do not list temporary files, so the
 * directory of a local place is read directly.
 */

enum { DEPTH_MAX = 200, SEARCH_MS = 3000 };

struct leftovers {
    uint64_t temporaries, stages, names;
    uint64_t unread; /* metadata of OpenViking that a server could not read, and renamed */
    uint64_t lost;   /* directories with redirected files whose content a start has not found */
    uint64_t until_ms;
    bool is_cut_short;
    int error; /* of a listing */
};

static void
count_below(struct leftovers *self, int directory, bool is_stage, unsigned depth)
{
    void *stream = NULL;
    const char *name;
    unsigned char type;
    int more = 0;

    while (!self->is_cut_short && (more = disk->list(directory, &stream, &name, &type)) > 0) {
        int below;

        if (++self->names % 1024 == 0 && clock_ms() > self->until_ms)
            self->is_cut_short = true;
        self->temporaries += name_is_temporary(name);
        self->unread += strncmp(name, METAFILE_ASIDE, strlen(METAFILE_ASIDE)) == 0;
        self->lost += strcmp(name, LOST_MAP_NAME) == 0;
        if (name_is_temporary(name))
            continue; /* its content is removed with the directory */
        self->stages += is_stage;
        if (type != DT_DIR || depth == DEPTH_MAX)
            continue;
        below = disk->openat(directory, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW, 0);
        if (below < 0)
            continue; /* removed in the meantime, or reported by the probe */
        count_below(self, below, depth == 0 && strcmp(name, &STAGE_DIRECTORY[1]) == 0, depth + 1);
        disk->close(below);
    }
    if (more < 0 && errno != ENOENT && errno != EACCES)
        self->error = errno;
    disk->list_end(&stream);
}

static void
report_unread(struct doctor *doctor, const char *place, const char *label, uint64_t count)
{
    char *remedy = memory_print(
        "the backups still have the files that this metadata named: list them with `" CMD
        "knarr verify" CMD_END "`. Then remove the metadata: " CMD "find %s -name '" METAFILE_ASIDE
        "*' -delete" CMD_END,
        shell_word(place).text);

    checks_warn(doctor->checks, label, remedy, "unreadable metadata files of OpenViking: %" PRIu64,
        count);
    free(remedy);
}

static void
report_lost(struct doctor *doctor, const char *place, const char *label, uint64_t count)
{
    char *remedy = memory_print("the server's log names the files (redirect_lost). Configure and "
                                "mount their targets, and restart the server" HOW_TO_RESTART
                                ". To give the files up, remove these lists: " CMD
                                "find %s -name " LOST_MAP_NAME " -delete" CMD_END,
        shell_word(place).text);

    checks_fail(doctor->checks, label, remedy,
        "directories with redirected files whose content was not found: %" PRIu64, count);
    free(remedy);
}

static void
check_leftovers(struct doctor *doctor, const struct conf_backend *backend, const char *label)
{
    struct leftovers found = { .until_ms = clock_ms() + SEARCH_MS };
    int directory = disk->openat(AT_FDCWD, backend->place, O_RDONLY | O_DIRECTORY, 0);
    const char *part;
    char *remedy;

    if (directory < 0)
        return; /* the probe has reported the error */
    count_below(&found, directory, false, 0);
    disk->close(directory);
    if (found.error != 0) {
        checks_fail(doctor->checks, label, "check the disk", "cannot list a directory in %s: %s",
            backend->place, strerror(found.error));
        return;
    }
    if (found.unread > 0)
        report_unread(doctor, backend->place, label, found.unread);
    if (found.lost > 0)
        report_lost(doctor, backend->place, label, found.lost);
    if (doctor->is_running)
        return; /* the temporary files are in use */
    part = found.is_cut_short ? " (the search stopped after 3 s)" : "";
    if (found.temporaries + found.stages == 0) {
        checks_pass(doctor->checks, label, "none in %" PRIu64 " names%s", found.names, part);
        return;
    }
    remedy = memory_print(
        "to remove unfinished writes and deleted directories, start the server" HOW_TO_START
        ". You can remove temporary files while no server is running: " CMD
        "find %s -name '" BACKEND_TEMPORARY "*' -prune -exec rm -rf {} +" CMD_END,
        shell_word(backend->place).text);
    checks_warn(doctor->checks, label, remedy,
        "left by a crash%s: temporary files: %" PRIu64 ", unfinished writes: %" PRIu64, part,
        found.temporaries, found.stages);
    free(remedy);
}

/* ---- the checks ------------------------------------------------------------------------------ */

/* The backend under test. */
struct tested {
    struct doctor *doctor;
    size_t number;
    struct place_result *result;
    const struct conf_backend *conf;
    const struct backend_kind *kind;
    struct backend_args args;
    struct backend *backend; /* open, or NULL */
    char label[CHECK_LABEL_BYTES];
    bool is_new; /* the directory was created for the check */
};

static const char *
label_of(const struct tested *self, const char *part, char into[CHECK_LABEL_BYTES])
{
    snprintf(into, CHECK_LABEL_BYTES, "%.140s %s", self->label, part);
    return into;
}

static void
check_space(struct tested *self)
{
    char label[CHECK_LABEL_BYTES];
    struct checks *checks = self->doctor->checks;
    struct report report;
    struct space space;
    char size[SIZE_TEXT_BYTES];

    label_of(self, "space", label);
    self->result->space = (struct space){ UINT64_MAX, UINT64_MAX, UINT64_MAX };
    if (self->kind->space(self->backend, &space, &report) != DONE) {
        checks_warn(checks, label, remedy_of(report.cause), "%s", report.text);
        return;
    }
    self->result->space = space;
    size_text(space.free_bytes, size);
    if (space.free_bytes == UINT64_MAX)
        checks_pass(checks, label, "the free space is unknown");
    else if (space.free_bytes / LEAST_PERCENT < space.total_bytes / 100)
        checks_warn(checks, label, remedy_of(CAUSE_NO_SPACE), "%s free, less than %d %%", size,
            LEAST_PERCENT);
    else if (space.free_files < LEAST_FILES)
        checks_warn(checks, label,
            "remove files there, or recreate the file system with more inodes (mkfs.ext4 -N)",
            "%s free, but only %" PRIu64 " inodes", size, space.free_files);
    else
        checks_pass(checks, label, "%s free", size);
}

/*
 * Return true if everybody may enter the directory, and each directory above.  The server closes a
 * new place.
 */
static bool
is_open_to_all(const char *place)
{
    char *marker = memory_print("%s" PLACE_MARKER, place);
    const bool is_open = access(marker, F_OK) == 0 && rights_are_public(place, S_IXOTH);

    free(marker);
    return is_open;
}

static void
check_access(struct tested *self)
{
    char label[CHECK_LABEL_BYTES];
    struct checks *checks = self->doctor->checks;
    int directory = disk->openat(AT_FDCWD, self->conf->place, O_RDONLY | O_DIRECTORY, 0);
    struct stat found;
    char *remedy = NULL;

    if (directory < 0 || disk->stat(directory, &found) != 0)
        return; /* the probe has reported the error */
    disk->close(directory);
    label_of(self, "access", label);
    if (found.st_mode & S_IWOTH) {
        remedy = memory_print(CMD "chmod o-w %s" CMD_END, shell_word(self->conf->place).text);
        checks_warn(checks, label, remedy, "%s has mode %04o: everybody can change it",
            self->conf->place, (unsigned) found.st_mode & 07777);
    } else if (found.st_uid != geteuid()) {
        remedy =
            memory_print("if the server runs as that user: " CMD
                         "sudo -u '#%u' knarr doctor" CMD_END "; else: " CMD "chown %u %s" CMD_END,
                (unsigned) found.st_uid, (unsigned) geteuid(), shell_word(self->conf->place).text);
        checks_warn(checks, label, remedy, "%s belongs to user %u, and this is user %u",
            self->conf->place, (unsigned) found.st_uid, (unsigned) geteuid());
    } else if (is_open_to_all(self->conf->place)) {
        remedy = memory_print(CMD "chmod o-rx %s" CMD_END, shell_word(self->conf->place).text);
        checks_warn(checks, label, remedy,
            "%s has mode %04o: every user of this machine can read the files", self->conf->place,
            (unsigned) found.st_mode & 07777);
    } else {
        checks_pass(checks, label, "mode %04o, owned by user %u", (unsigned) found.st_mode & 07777,
            (unsigned) found.st_uid);
    }
    free(remedy);
}

/*
 * Find the catalog's row for a backup.  Of several rows, prefer a row that is not retired, else the
 * newest row.
 */
static const struct catalog_backup *
find_known(const struct doctor *self, const char *name)
{
    const struct catalog_backup *best = NULL;

    for (size_t i = 0; i < self->known_count; i++) {
        const struct catalog_backup *row = &self->known[i];

        if (strcmp(row->name, name) == 0 && (!best || best->retired || !row->retired))
            best = row;
    }
    return best;
}

/* Classify the place by its marker, as the backup's actor would. */
static enum ownership
classify_place(const struct tested *self, struct report *report)
{
    const struct conf *conf = self->doctor->conf;
    struct known_places *places = memory_new(sizeof *places);
    struct backend_args primary;
    enum ownership verdict;

    backend_args_of(conf, &conf->primary, &primary);
    if (place_read_marker(place_kind(conf->primary.kind), &primary, &places->primary, report) !=
        DONE) {
        free(places);
        return PLACE_OURS; /* the primary's own checks report the error */
    }
    places->count = (unsigned) conf->backup_count;
    for (size_t b = 0; b < conf->backup_count; b++) {
        const struct catalog_backup *known = find_known(self->doctor, conf->backups[b].name);

        snprintf(places->backups[b].name, MARKER_NAME_BYTES, "%s", conf->backups[b].name);
        if (known)
            memcpy(places->backups[b].id, known->place_id, PLACE_ID_BYTES);
    }
    verdict = ownership_of_backup(places, (unsigned) self->number - 1, self->conf->place,
        &self->result->place, false, report);
    free(places);
    return verdict;
}

static void
check_identity(struct tested *self)
{
    struct doctor *doctor = self->doctor;
    const struct conf_backend *conf = self->conf;
    char label[CHECK_LABEL_BYTES];
    struct report report;
    enum ownership verdict = PLACE_OURS;

    label_of(self, "identity", label);
    if (conf != &doctor->conf->primary && doctor->has_catalog)
        verdict = classify_place(self, &report);
    if (verdict != PLACE_OURS && verdict != PLACE_NEW)
        checks_fail(doctor->checks, label,
            "correct the path if it is wrong; else follow the advice above", "%s", report.text);
    else if (self->result->place.marker.id[0])
        checks_pass(doctor->checks, label, "in use, with the ID %s", self->result->place.marker.id);
    else
        checks_pass(doctor->checks, label, "not in use yet, and %s",
            self->result->place.is_empty ? "empty" : "has files that are not replicated");
}

static void
check_encryption(struct tested *self)
{
    char label[CHECK_LABEL_BYTES];
    struct report report;

    label_of(self, "encryption", label);
    if (place_check_encryption(&self->result->place, &self->args, &report) != DONE)
        checks_fail(self->doctor->checks, label,
            "follow the advice above, or use another directory or bucket", "%s", report.text);
    else
        checks_pass(self->doctor->checks, label, "%s, as configured",
            self->conf->is_encrypted ? "encrypted" : "plain");
}

static bool
is_local(const struct tested *self)
{
    return strcmp(self->kind->name, "local") == 0;
}

static const char *
remedy_at_place(const struct tested *self, enum cause cause)
{
    if (self->number == 0 && cause == CAUSE_IO && is_local(self) &&
        !self->doctor->conf->cluster.name)
        return "check the disk and the kernel's log (dmesg). " DEAD_DISK_ADVICE;
    return self->conf->bucket ? remedy_at_store(cause) : remedy_of(cause);
}

/* Warn if the place cannot store the attributes of a file. */
static void
check_attributes(struct tested *self)
{
    char label[CHECK_LABEL_BYTES];

    if (!probe_loses_attributes(self->kind, self->backend))
        return;
    checks_warn(self->doctor->checks, label_of(self, "attributes", label),
        "for the S3 API, use a file system with extended attributes, such as ext4, XFS or btrfs",
        "the file system cannot store the attributes of files (ETag, type, metadata): %s",
        self->number == 0 ? "writes through the S3 API are refused"
                          : "objects of the S3 API are copied without them");
}

static void
check_open_place(struct tested *self)
{
    char label[CHECK_LABEL_BYTES];
    struct report report;

    check_space(self);
    if (is_local(self) && !self->is_new)
        check_access(self);
    if (!(self->kind->traits & IS_PERSISTENT))
        return;
    if (place_inspect(self->kind, &self->args, &self->result->place, &report) == DONE) {
        check_identity(self);
        check_encryption(self);
    } else {
        checks_fail(self->doctor->checks, label_of(self, "identity", label),
            remedy_at_place(self, report.cause), "%s", report.text);
    }
    count_bytes(self->doctor, self->number, self->kind, self->backend);
    label_of(self, "leftovers", label);
    if (is_local(self) && !self->is_new && (self->number == 0 || !self->doctor->is_running))
        check_leftovers(self->doctor, self->conf, label);
}

static void
check_store(struct tested *self)
{
    char label[CHECK_LABEL_BYTES];

    doctor_check_service(self->doctor, &self->args, label_of(self, "service", label));
    doctor_check_round_trip(self->doctor, &self->args, self->conf->is_encrypted,
        label_of(self, "round trip", label));
    doctor_check_lifecycle(self->doctor, &self->args, label_of(self, "lifecycle", label));
    if (self->conf->keep_days > 0)
        doctor_check_versions(self->doctor, &self->args, self->conf,
            label_of(self, "versions", label));
    doctor_check_speed(self->doctor, self->kind, self->backend, label_of(self, "speed", label));
    doctor_check_uploads(self->doctor, &self->args, label_of(self, "uploads", label));
}

/* A backup in a bucket uploads a file again if the service cannot copy it. */
static bool
needs_rename(const struct tested *self)
{
    return !self->args.bucket || self->args.is_primary;
}

static enum outcome
open_and_probe(struct tested *self, struct report *report)
{
    enum outcome outcome = self->kind->open(&self->backend, &self->args, report);

    return outcome == DONE ? probe_backend(self->kind, self->backend, needs_rename(self), report)
                           : outcome;
}

static void
check_place(struct tested *self)
{
    struct checks *checks = self->doctor->checks;
    struct scaffold *scaffold = &self->result->scaffold;
    char label[CHECK_LABEL_BYTES];
    enum outcome outcome = DONE;
    struct report report;

    doctor_check_mount(self->doctor, &self->conf->resolved, label_of(self, "mount", label));
    self->kind = backend_kind_of(self->doctor->conf, self->conf);
    backend_args_of(self->doctor->conf, self->conf, &self->args);
    self->args.is_trial = true;
    if (is_local(self) && self->doctor->is_running && access(self->conf->place, F_OK) != 0)
        outcome = report_errno(&report, errno, "cannot find %s", self->conf->place);
    else if (is_local(self))
        outcome = scaffold_build(scaffold, self->conf->place, &report);
    self->is_new = scaffold->missing[0] != '\0';
    if (outcome == DONE)
        outcome = open_and_probe(self, &report);
    if (outcome == DONE)
        checks_pass(checks, self->label,
            "%s at %s: a test file was written, read, overwritten, %slisted and deleted%s",
            self->kind->name, self->conf->place, needs_rename(self) ? "renamed, " : "",
            self->is_new ? ", in a directory that the first start makes" : "");
    else
        checks_fail(checks, self->label, remedy_at_place(self, report.cause), "%s", report.text);
    if (outcome == DONE && strcmp(self->kind->name, "s3") != 0)
        check_attributes(self);
    if (outcome == DONE && strcmp(self->kind->name, "s3") == 0)
        check_store(self);
    if (self->backend)
        check_open_place(self);
    self->kind->close(&self->backend);
}

void
doctor_check_backend(struct doctor *doctor, size_t number)
{
    const struct conf *conf = doctor->conf;
    struct tested tested = {
        .doctor = doctor,
        .number = number,
        .conf = place_at(conf, number),
        .result = &doctor->results[number],
    };

    label_place(conf, number, tested.label);
    check_place(&tested);
    tested.result->is_checked = true;
}
