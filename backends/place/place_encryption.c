/*
 * place_encryption - finds out whether the files of a place without a guard are encrypted. As in
 * OpenViking, empty files, locks, queue files and server information are ignored.
 */

#include "backends/place/place.h"

#include "backends/place/walk.h"
#include "backends/shorthand.h"
#include "base/crypto/cipher.h"
#include "base/memory.h"

/* A file with the size of its content is plain, however it begins: see encrypted.h. */
static bool
is_recorded_plain(const struct encrypted_args *args, const char *path, const struct entry *stored)
{
    return args->is_recorded &&
        args->is_recorded(args->records, path, stored->size, stored->mtime_ns);
}

/* Take one more file into account. A file with the magic bytes by chance has no valid header. */
static enum outcome
add_file_encryption(const struct backend_kind *kind, struct backend *backend,
    const struct backend_args *args, const char *path, struct place *place, struct report *report)
{
    char header[CIPHER_HEADER];
    struct reading beginning = { .path = path,
        .into = header,
        .length = sizeof header,
        .shows_damage = true };
    enum outcome outcome = backend_read(kind, backend, &beginning, report);
    enum place_encryption found = ENCRYPTION_NONE;
    bool is_retired;
    struct report ignored;
    uint64_t size;

    if (outcome != DONE)
        return report->cause == CAUSE_NOT_FOUND ? DONE : outcome;
    if (cipher_plain_size((struct view){ header, beginning.got }, beginning.entry.size, &size,
            &ignored) == DONE &&
        !is_recorded_plain(&args->encrypted, path, &beginning.entry)) {
        outcome = place_try_keys(&args->encrypted, path, (struct view){ header, beginning.got },
            &is_retired, report);
        if (outcome == RETRY)
            return RETRY;
        found = ENCRYPTION_ALL;
        place->has_other_key =
            (place->encryption == ENCRYPTION_UNKNOWN || place->has_other_key) && outcome != DONE;
    }
    place->encryption = place->encryption == ENCRYPTION_UNKNOWN || place->encryption == found
        ? found
        : ENCRYPTION_MIXED;
    return DONE;
}

static bool
shows_encryption(const struct walk *walk)
{
    const struct view path = view_of(walk->path);
    const bool has_content =
        !walk->entry.is_directory && !walk->entry.is_placeholder && walk->entry.size > 0;
    const bool is_openviking_state = path_is_under(path, view_of("/queue")) ||
        path_is_under(path, view_of("/serverinfo")) || path_is_under(path, view_of("/_system"));

    return has_content && !is_openviking_state;
}

/*
 * Return true if more files would tell us nothing. While a place is being encrypted, one plain file
 * is enough for a writer, which only wants to know whether the place can have its guard.
 */
static bool
is_settled(const struct backend_args *args, const struct place *place)
{
    const bool is_being_encrypted = args->encrypted.allows_other && is_encrypting(&args->encrypted);

    return place->encryption == ENCRYPTION_MIXED ||
        (place->encryption == ENCRYPTION_NONE && is_being_encrypted && !args->is_reader);
}

enum outcome
place_find_encryption(const struct backend_kind *kind, struct backend *backend, struct fiber *fiber,
    const struct backend_args *args, struct place *place, struct report *report)
{
    struct walk *walk = memory_new(sizeof *walk);
    enum outcome outcome = DONE;
    enum walk_step step;

    place->encryption = ENCRYPTION_UNKNOWN;
    place->has_other_key = false;
    walk_init(walk, kind, backend, "/");
    do {
        step = walk_next(walk);
        if (step == WALK_ENTRY && shows_encryption(walk))
            outcome = add_file_encryption(kind, backend, args, walk->path, place, report);
        fiber_pause(fiber);
        if (fiber_is_cancelled(fiber))
            outcome = report_set(report, RETRY, CAUSE_BUSY, "%s: is stopping", args->name);
    } while (outcome == DONE && step == WALK_ENTRY && !is_settled(args, place));
    if (step == WALK_FAILED) {
        outcome = walk->outcome;
        *report = walk->report;
    }
    walk_fini(walk);
    free(walk);
    return outcome;
}
