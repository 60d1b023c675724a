/*
 * limits - what the destination cannot store, and whether the files fit.
 *
 * After a loss, people recover to whatever disk they have. If it refuses one file for its name, size
 * or attributes, that file is missing, and all others still come back. A full or dead disk ends the
 * run, which can be repeated.
 *
 * We refuse a small disk beforehand only if the files cannot fit. Their sizes don't prove that,
 * because runs of zeros become holes, and neither a bucket nor an encrypted copy shows those.
 */
#include "actors/recovery/recovery_internal.h"

#include "base/disk.h"

#include <fcntl.h>
#include <inttypes.h>
#include <sys/param.h>

enum { SAMPLED_MIN_BYTES = 8 << 20, SAMPLES = 16, SAMPLE_BYTES = 512 };

/* ---- single files -------------------------------------------------------------------------- */

static bool
concerns_one_path(enum cause cause)
{
    return cause == CAUSE_INVALID_PATH || cause == CAUSE_ALREADY_EXISTS ||
        cause == CAUSE_UNSUPPORTED || cause == CAUSE_TOO_LARGE || cause == CAUSE_INVALID_ARGUMENT;
}

bool
limits_check(struct attempt *attempt, enum outcome outcome, const struct report *report)
{
    if (outcome == DONE || !concerns_one_path(report->cause))
        return run_check(attempt->run, outcome, report);
    assert(!attempt->refusal); /* no change follows a refusal */
    attempt->refusal = view_dup(view_of(report->text));
    return false;
}

/* The primary cannot notice this collision, because an earlier run has moved the other file out. */
bool
limits_refuse_collision(struct attempt *attempt)
{
    const struct extraction *extraction = attempt->run->destination->extraction;

    if (extraction && extraction->collides(extraction->context, attempt->path))
        attempt->refusal = view_dup(view_of(
            "the directory has a name that differs only in case, and cannot tell the two apart"));
    return attempt->refusal != NULL;
}

/* Write the copy into the nearest directory that the disk accepts. Returns its path, or NULL. */
static char *
write_substitute(const struct attempt *refused, const struct copy_address *copy)
{
    bool is_refused = true;

    for (struct view parent = path_parent(view_of(refused->path)); is_refused && parent.length > 1;
         parent = path_parent(parent)) {
        char *path = memory_print("%.*s/refused-%" PRIu64, VIEW(parent), refused->version->seq);
        struct attempt attempt = { refused->run, refused->fiber, refused->path, refused->version,
            .writes = true, .substitute = path };

        if (fetch_from(&attempt, copy))
            return path;
        is_refused = attempt.refusal != NULL;
        free(attempt.refusal);
        free(path);
    }
    return NULL;
}

/*
 * Save a refused file under another name if only the journal or a stage has it, because neither
 * outlasts the recovery. Returns the new path, which the caller frees; or NULL.
 */
static char *
save_only_copy(const struct attempt *attempt)
{
    struct copy_address found[COPIES_MAX];
    char *path = NULL;

    if (attempt->version->kind != PUT || attempt_has_recorded_copy(attempt))
        return NULL;
    for (size_t i = inventory_copies(attempt->run->inventory, AT_PATH, attempt, found); i-- > 0;
         free(found[i].path))
        if (!path && found[i].source < SOURCE_BACKUPS)
            path = write_substitute(attempt, &found[i]);
    return path;
}

void
limits_note_refusal(struct attempt *attempt)
{
    char *saved = save_only_copy(attempt);
    char *text = saved ? memory_print("its content is in %s; %s", saved, attempt->refusal) : NULL;

    attempt->run->summary.has_refusals = true;
    summary_note(attempt->run, NOTE_MISSING, attempt->path, text ? text : attempt->refusal);
    free(saved);
    free(text);
}

/* ---- room ---------------------------------------------------------------------------------- */

/* Look for zeros in a large copy. It has lost its holes if somebody has copied the backup. */
static bool
may_have_zeros(struct blocking place, const char *path, uint64_t size)
{
    static const char zeros[SAMPLE_BYTES];
    char sample[SAMPLE_BYTES];
    struct report ignored;

    for (uint64_t i = 1; i <= SAMPLES && size >= SAMPLED_MIN_BYTES; i++) {
        struct reading reading = { .path = path,
            .offset = size / SAMPLES * i - sizeof sample,
            .into = sample,
            .length = sizeof sample };

        if (blocking_read(place, &reading, &ignored) != DONE ||
            memcmp(sample, zeros, reading.got) == 0)
            return true;
    }
    return false;
}

uint64_t
limits_least_bytes(struct recovery_run *self, const char *path, uint64_t size)
{
    struct lookup copy = { .path = path };
    struct report ignored;

    if (size < DISK_HOLE_BYTES || self->conf->primary.is_encrypted)
        return size;
    if (inventory_get_entry(self->inventory, path, &copy.entry) && copy.entry.size == size)
        return size; /* a promotion counts as much for it in the room */
    for (unsigned i = SOURCE_BACKUPS; i < self->source_count; i++) {
        const struct recovery_source *source = &self->sources[i];
        const struct blocking place = source_place(source, self->waiter.fiber);

        if (!source->answers || source->backup->bucket || source->backup->is_encrypted ||
            blocking_lookup(place, &copy, &ignored) != DONE || copy.entry.size != size)
            continue;
        if (copy.entry.holes > 0)
            return size - MIN(copy.entry.holes, size);
        if (!copy.entry.has_no_mode && !may_have_zeros(place, path, size)) /* exFAT has no holes */
            return size;
    }
    return 0;
}

static bool
may_compress(const char *place)
{
    const int fd = disk->openat(AT_FDCWD, place, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    const bool may = fd >= 0 && disk_may_compress(fd);

    if (fd >= 0)
        disk->close(fd);
    return may;
}

bool
limits_may_fit(struct recovery_run *self, uint64_t needed_bytes, uint64_t room_bytes)
{
    char *text;

    if (needed_bytes <= room_bytes)
        return true;
    if (!may_compress(self->destination->args.place) &&
        inventory_least_bytes(self->inventory, room_bytes) > room_bytes)
        return false;
    text = memory_print("the disk is %" PRIu64 " MiB too small, unless some files are sparse "
                        "or get compressed. If it fills up, make room and repeat the command",
        ((needed_bytes - room_bytes) >> 20) + 1);
    if (self->destination->warn)
        self->destination->warn(text);
    free(text);
    return true;
}
