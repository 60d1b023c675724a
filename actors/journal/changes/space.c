/*
 * space - slows the clients down while redirected content fills the primary's disk.
 *
 *     the disk is nearly full, and                    new content
 *     ---------------------------------------------   -------------------------------
 *     a target is taking content                      waits
 *     the stages of released files still have space   waits, and a checkpoint is due
 *     other stages are being written                  waits: those files may leave
 *     none of these, or all these free too little     is refused, with the reason
 *
 * So clients write at the speed of the targets, and a full disk does not stop the log. With or
 * without redirects, a file that the primary could never hold is refused before its first byte.
 */

#include "actors/journal/changes/changes_internal.h"

#include "actors/journal/feed/retained.h"
#include "actors/journal/redirect/redirect.h"
#include "actors/policy/rules.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/names/object.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>
#include <utlist.h>

enum {
    RESERVE_PARTS = 8, /* of a small disk */
    RESERVE_BYTES_MAX = 64 << 20,
    ALWAYS_FITS_BYTES = 1 << 20,
    GRACE_MS = 1000, /* between a stage and its row, no part knows of the file */
};

uint64_t
space_reserve_bytes(struct space space)
{
    return MIN(space.total_bytes / RESERVE_PARTS, RESERVE_BYTES_MAX);
}

/* Return how many further bytes new content of this size would need. */
static uint64_t
missing_bytes(const struct journal *self, uint64_t bytes)
{
    const struct space space = primary_space(self);
    const uint64_t needed = MIN(bytes, INT64_MAX) + space_reserve_bytes(space);

    return needed - MIN(needed, space.free_bytes);
}

bool
space_is_short(const struct journal *self, uint64_t bytes)
{
    return missing_bytes(self, bytes) > 0;
}

struct space_wait
space_wait_begin(const struct journal *self)
{
    return (struct space_wait){ clock_ms(), self->next_seq - 1 };
}

static enum space_outlook
refuse(const struct report *obstacle, struct report *report)
{
    report_set(report, RETRY, CAUSE_NO_SPACE, "no space left on the primary's disk. %s",
        obstacle->text[0]
            ? obstacle->text
            : "A redirected file needs its space until a backup has it, and so does each "
              "unfinished upload. Upload fewer files at once, or enlarge the disk");
    return SPACE_IS_GONE;
}

enum space_outlook
space_check(struct journal *self, struct space_request request, struct space_wait *wait,
    struct report *report)
{
    const uint64_t missing = missing_bytes(self, request.bytes);
    struct report obstacle;
    uint64_t leaving;

    if (missing == 0)
        return SPACE_IS_FREE;
    leaving = offload_leaving_bytes(self, missing, &obstacle);
    if (leaving + request.other_bytes + changes_stage_bytes(self) >= missing) {
        if (leaving > 0 || request.has_writers)
            *wait = space_wait_begin(self);
        if (changes_drop_stages_soon(self, wait->seq) || leaving > 0) {
            wait->since_ms = clock_ms();
            return SPACE_COMES;
        }
    }
    return clock_ms() < wait->since_ms + GRACE_MS ? SPACE_MAY_COME : refuse(&obstacle, report);
}

/* ---- content that can never fit -------------------------------------------------------------- */

/* Return the size of the primary's disk or of the memory; for a bucket, that of the largest object. */
static uint64_t
capacity_bytes(const struct journal *journal)
{
    const uint64_t disk_bytes = primary_space(journal).total_bytes;

    if (!(journal->primary_kind->traits & IS_PERSISTENT))
        return (uint64_t) sysconf(_SC_PHYS_PAGES) * (uint64_t) sysconf(_SC_PAGESIZE);
    if (!(journal->primary_kind->traits & HAS_NO_NETWORK))
        return PARTS_MAX * (UINT64_C(5) << 30);
    return disk_bytes > 0 ? disk_bytes : UINT64_MAX; /* some FUSE mounts report no size */
}

/*
 * A sparse file may be larger than its disk, but a
 * request may not add more zeros than the disk has bytes: they cost the client nothing, while we
 * would hash them for years, and then send them to the backups.
 */
enum outcome
space_check_size(struct journal *self, struct blocking place, const struct message_stage *asked,
    const char *base_path, struct report *report)
{
    const uint64_t size = MAX(asked->whole, asked->head);
    const uint64_t capacity = size > ALWAYS_FITS_BYTES ? capacity_bytes(self) : UINT64_MAX;
    struct lookup base = { .path = base_path };

    if (size <= capacity)
        return DONE;
    if (conf_keeps_holes(&self->conf->primary)) {
        const enum outcome outcome = base_path[0] ? blocking_lookup(place, &base, report) : DONE;

        if (outcome != DONE || asked->head <= base.entry.size + capacity)
            return outcome;
    }
    return report_set(report, REFUSED, CAUSE_TOO_LARGE,
        "a file of %" PRIu64 " bytes can never fit on the primary, where the limit is %" PRIu64,
        size, capacity);
}

/* ---- content without a stage ----------------------------------------------------------------- */

struct waiting_recall {
    struct waiting_recall *prev, *next;
    struct envelope *envelope;
    uint64_t bytes;
    struct space_wait wait;
};

static void
check_soon(struct journal *self)
{
    if (self->changes->space_check_ms == 0)
        self->changes->space_check_ms = clock_ms() + SPACE_CHECK_MS;
}

/* Only a small redirected file waits here. A larger file has waited for its stage. */
bool
space_defers(struct journal *self, const struct op *op)
{
    struct report ignored;

    if (op->kind != PUT || op->stage || self->standby || !journal_is_serving(self) ||
        !rules_redirect_targets(self->conf, op->path, op->size) ||
        !space_is_short(self, op->size) || offload_leaving_bytes(self, 1, &ignored) == 0)
        return false;
    check_soon(self);
    return true;
}

void
on_recall_request(void *arg, struct envelope *envelope)
{
    char *path = view_dup(envelope_message(envelope)->recall.path);
    struct journal *self = arg;
    struct catalog_redirected file;
    const bool is_released = catalog_redirected_get(self->catalog, path, &file) && file.is_released;
    struct waiting_recall *recall;

    free(path);
    retained_make_room(self, is_released ? file.size : 0);
    if (!is_released || !space_is_short(self, file.size)) {
        on_recall(self, envelope);
        return;
    }
    recall = memory_new(sizeof *recall);
    *recall = (struct waiting_recall){ .envelope = envelope_make(envelope_message(envelope), NULL),
        .bytes = file.size,
        .wait = space_wait_begin(self) };
    DL_APPEND(self->changes->recalls, recall);
    check_soon(self);
}

static void
drop_recall(struct journal *self, struct waiting_recall *recall)
{
    DL_DELETE(self->changes->recalls, recall);
    envelope_close(&recall->envelope);
    free(recall);
}

/*
 * Start the oldest recall, unless space is coming. A recall may use the reserve, or fails by
 * itself.
 */
static void
review_recall(struct journal *self)
{
    struct waiting_recall *recall = self->changes->recalls;
    struct report ignored;

    if (space_check(self, (struct space_request){ .bytes = recall->bytes }, &recall->wait,
            &ignored) != SPACE_COMES) {
        on_recall(self, recall->envelope);
        drop_recall(self, recall);
    }
    if (self->changes->recalls)
        check_soon(self);
}

uint64_t
space_work(struct journal *self)
{
    struct changes *changes = self->changes;

    if (changes->space_check_ms > 0 && clock_ms() >= changes->space_check_ms) {
        changes->space_check_ms = 0;
        changes_resume(self);
        if (changes->recalls && journal_is_serving(self))
            review_recall(self);
    }
    return changes->space_check_ms > 0 ? changes->space_check_ms : UINT64_MAX;
}

void
space_close(struct journal *self)
{
    while (self->changes->recalls)
        drop_recall(self, self->changes->recalls);
}
