/*
 * doctor_places - checks all places at the same time, each in a child process.  Then compares the
 * places.
 */

#include "cli/commands/doctor/doctor_checks.h"

#include "actors/server/places/child.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/workers.h"
#include "actors/verifier/proxy.h"
#include "base/memory.h"
#include "base/names/size.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    PLACE_MS = 10000,
    BUCKET_MS =
        600000, /* once it has answered: the line may be slow, and each request has its own limit */
    WORKERS_MS = 25000, /* workers need time to connect */
};

/* The work of one child: one place, or the places of all workers. */
struct part {
    struct doctor *doctor;
    size_t number;
};

void
label_place(const struct conf *conf, size_t number, char label[CHECK_LABEL_BYTES])
{
    snprintf(label, CHECK_LABEL_BYTES, number == 0 ? "Primary" : "Backup %s",
        number == 0 ? "" : conf->backups[number - 1].name);
}

static bool
is_remote(const struct conf *conf, size_t number)
{
    return number > 0 && place_kind(conf->backups[number - 1].kind) == &proxy_kind;
}

/* ---- in a child ------------------------------------------------------------------------- */

static bool
check_part(void *context)
{
    struct part *part = context;

    part->doctor->checks->is_child = true;
    doctor_check_backend(part->doctor, part->number);
    return true;
}

static bool
check_workers(void *context)
{
    struct part *part = context;
    struct doctor *doctor = part->doctor;
    struct workers workers = { NULL, NULL };
    struct report report;

    doctor->checks->is_child = true;
    if (workers_open_and_wait(&workers, doctor->conf, false, &report) != DONE)
        checks_fail(doctor->checks, "Workers", remedy_of(report.cause), "%s", report.text);
    for (size_t i = 1; workers.hub && i <= doctor->conf->backup_count; i++)
        if (is_remote(doctor->conf, i))
            doctor_check_backend(doctor, i);
    workers_close(&workers);
    return true;
}

/* ---- in the parent ---------------------------------------------------------------------- */

static void
report_child_end(struct doctor *self, const struct child *child)
{
    const struct part *part = child->about;
    char label[CHECK_LABEL_BYTES];

    label_place(self->conf, part->number, label);
    if (child->end == CHILD_TIMED_OUT)
        checks_fail(self->checks, label, remedy_of(CAUSE_TIMEOUT),
            "%s does not answer: timeout after %d s", place_at(self->conf, part->number)->place,
            child->timeout_ms / 1000);
    else if (child->end == CHILD_CRASHED)
        checks_fail(self->checks, label, "please report this", "the check crashed");
}

static void
check_in_parallel(struct doctor *self)
{
    struct child children[BACKUPS_MAX + 1];
    struct part parts[BACKUPS_MAX + 1];
    bool has_workers = false;
    size_t count = 0;

    for (size_t i = 0; i <= self->conf->backup_count; i++) {
        const bool is_worker = is_remote(self->conf, i);

        if ((self->is_running && i > 0) || (is_worker && has_workers))
            continue; /* the server reports its backups; one child checks all workers */
        has_workers = has_workers || is_worker;
        parts[count] = (struct part){ self, i };
        children[count] = (struct child){ .about = &parts[count],
            .timeout_ms = is_worker ? WORKERS_MS : PLACE_MS,
            .later_timeout_ms = place_at(self->conf, i)->bucket ? BUCKET_MS : 0 };
        child_start(&children[count], is_worker ? check_workers : check_part, &parts[count]);
        count++;
    }
    children_receive(children, count, checks_on_line, self->checks);
    for (size_t i = 0; i < count; i++)
        report_child_end(self, &children[i]);
}

/* ---- two places --------------------------------------------------------------------------- */

static bool
are_one_place(const struct doctor *self, size_t a, size_t b)
{
    const char *id = self->results[a].place.marker.id;

    return *id && strcmp(id, self->results[b].place.marker.id) == 0;
}

/* Fail for any two backends with the same place.  Two buckets are compared with a test file. */
static bool
are_places_apart(struct doctor *self)
{
    const struct conf *conf = self->conf;
    bool is_apart = true;

    for (size_t b = 1; b <= conf->backup_count; b++)
        for (size_t a = 0; a < b; a++) {
            const struct conf_backend *one = place_at(conf, a);
            const struct conf_backend *other = &conf->backups[b - 1];

            if (!are_one_place(self, a, b) && !are_one_store(self, one, other))
                continue;
            is_apart = false;
            checks_fail(self->checks, "Locations",
                "give each backup its own directory or bucket prefix; if you copied one on "
                "purpose, remove the file .knarr-place from the copy",
                "'%s' and '%s' use the same directory or bucket prefix, or one is a copy of the "
                "other",
                one->name, other->name);
        }
    return is_apart;
}

/*
 * Compare the places, and remove the created directories, in a child process.  Skip places without
 * a complete check, which may hang.
 */
static bool
finish_places(void *context)
{
    struct doctor *self = context;

    self->checks->is_child = true;
    if (!self->is_running && are_places_apart(self))
        checks_pass(self->checks, "Locations", "the primary and each backup have their own");
    for (size_t i = 0; i <= self->conf->backup_count; i++)
        if (self->results[i].is_checked)
            scaffold_remove(&self->results[i].scaffold, place_at(self->conf, i)->place);
    return true;
}

/*
 * Warn if a backup is too small for its files.  New files replace the backup's old files, so the
 * space of the old files counts as free.
 */
static void
compare_sizes(struct doctor *self, size_t number)
{
    const struct place_result *result = &self->results[number];
    const uint64_t wanted = self->results[0].wanted_bytes[number - 1];
    char label[CHECK_LABEL_BYTES], name[CHECK_LABEL_BYTES];
    char needed[SIZE_TEXT_BYTES], available[SIZE_TEXT_BYTES];
    uint64_t capacity = result->space.total_bytes;

    if (!result->is_checked || result->space.free_bytes == UINT64_MAX)
        return;
    if (result->own_bytes != UINT64_MAX)
        capacity = result->space.free_bytes + result->own_bytes;
    if (wanted <= capacity)
        return;
    label_place(self->conf, number, name);
    snprintf(label, sizeof label, "%.140s room", name);
    checks_warn(self->checks, label, "choose a larger disk, or exclude files (\"excludes\")",
        "the backup needs %s for the primary's files, and there is room for %s",
        size_text(wanted, needed), size_text(capacity, available));
}

void
doctor_check_places(struct doctor *self)
{
    struct child last = { .timeout_ms = PLACE_MS };

    check_in_parallel(self);
    for (size_t i = 1; i <= self->conf->backup_count && !self->is_running; i++)
        compare_sizes(self, i);
    child_start(&last, finish_places, self);
    children_receive(&last, 1, checks_on_line, self->checks);
}
