#include "actors/journal/core/context.h"

#include "backends/place/ownership.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/log.h"

#define SEGMENT_LIMIT "segment_limit" /* a number in the catalog */

enum { SEGMENT_BYTES_LEAST = 2 * WAL_RECORD_MAX, SEGMENT_BYTES_MOST = 1 << 30 };
enum { SEGMENTS_IN_FREE_SPACE = 32 }; /* so two segments take at most a sixteenth */

/* Return the server's last words. After an I/O error, the operator may need to replace the disk. */
static struct report
last_words(const struct journal *self, const struct report *report)
{
    struct report words = *report;

    if (report->cause == CAUSE_IO && conf_keeps_manifests(self->conf) && !self->conf->cluster.name)
        report_set(&words, RETRY, CAUSE_IO,
            "%.300s. " ADVICE "If the disk is lost, replace it and run: " CMD
            "knarr recover" CMD_END ". " PROMOTION_ADVICE,
            report->text);
    return words;
}

void
journal_break(struct journal *self, const struct report *report)
{
    const struct report words = last_words(self, report);

    if (self->is_broken)
        return;
    self->is_broken = true;
    LOG(ERROR, "journal_broken", "reason=%s", log_quote(report->text));
    host_post(self->host, "supervisor",
        &(struct message){ .tag = FATAL, .fatal = { .reason = view_of(words.text) } }, NULL);
}

void
journal_touch(struct journal *self)
{
    if (self->dirty_ms == 0)
        self->dirty_ms = clock_ms();
}

void
journal_commit_soon(struct journal *self)
{
    self->awaits_commit = true;
    journal_touch(self);
}

bool
journal_is_serving(const struct journal *self)
{
    return !self->replay && !self->is_broken && !self->is_finishing;
}

bool
journal_has_less_space(const struct journal *self, uint64_t bytes)
{
    struct statvfs space;

    return disk->space(self->directory_fd, &space) == 0 && space.f_blocks > 0 &&
        (uint64_t) space.f_bavail * space.f_frsize < bytes;
}

/*
 * The catalog remembers the limit, which changes only by a factor of four or more: a new size costs
 * the spare segments. On a full disk, a spare is the only way to start.
 */
uint64_t
journal_choose_segment_bytes(struct journal *self, const struct conf *conf)
{
    const uint64_t wanted = conf->settings.journal_segment_bytes;
    uint64_t free_bytes, last, limit = SEGMENT_BYTES_LEAST;
    struct statvfs space;

    if (wanted <= limit || disk->space(self->directory_fd, &space) != 0 || space.f_blocks == 0)
        return wanted;
    free_bytes = (uint64_t) space.f_bavail * space.f_frsize;
    while (limit < SEGMENT_BYTES_MOST && 2 * limit <= free_bytes / SEGMENTS_IN_FREE_SPACE)
        limit *= 2;
    last = catalog_number(self->catalog, SEGMENT_LIMIT);
    if (last > 0 && (free_bytes < 2 * limit || (limit < 4 * last && last < 4 * limit)))
        limit = last;
    if (limit != last)
        catalog_note_number(self->catalog, SEGMENT_LIMIT, limit);
    return wanted < limit ? wanted : limit;
}

/* ---- turns ----------------------------------------------------------------------------------- */

uint64_t
journal_listening_ms(const struct journal *self)
{
    return (self->turn_began_ms > 0 ? self->turn_began_ms : clock_ms()) - self->stalled_ms;
}

void
journal_begin_turn(struct journal *self)
{
    self->turn_began_ms = clock_ms();
}

/* Short turns count as listening. Otherwise a busy journal would never miss a dead backup. */
void
journal_end_turn(struct journal *self)
{
    enum { LONG_TURN_MS = 5000 };
    const uint64_t duration_ms = clock_ms() - self->turn_began_ms;

    if (duration_ms >= LONG_TURN_MS)
        self->stalled_ms += duration_ms;
    self->turn_began_ms = 0;
}

/* ---- changes in progress --------------------------------------------------------------------- */

uint64_t
journal_done_seq(const struct journal *self)
{
    return self->ops ? self->ops->seq - 1 : self->next_seq - 1;
}

uint64_t
journal_settled_seq(const struct journal *self)
{
    const uint64_t done_seq = journal_done_seq(self);

    return self->refused_seq > 0 && self->refused_seq <= done_seq ? self->refused_seq - 1
                                                                  : done_seq;
}

bool
journal_is_changing(const struct journal *self, const char *path)
{
    const struct view at = view_of(path);

    for (const struct op *op = self->ops; op; op = op->hh.next)
        if (path_overlaps(view_of(op->path), at) || (op->to && path_overlaps(view_of(op->to), at)))
            return true;
    return false;
}

/* ---- messages to the router ------------------------------------------------------------------ */

void
journal_answer(struct journal *self, uint64_t request, enum outcome outcome,
    const struct report *report)
{
    host_post(self->host, "router",
        &(struct message){
            .tag = COMMITTED,
            .committed = { .request = request,
                .outcome = outcome,
                .cause = report->cause,
                .reason = view_of(report->text),
                .is_final = true },
        },
        NULL);
}

void
journal_repair_primary(struct journal *self, const char *path)
{
    host_post(self->host, "router",
        &(struct message){ .tag = REPAIR_FILE, .repair_file.path = view_of(path) }, NULL);
}

/* ---- places ---------------------------------------------------------------------------------- */

bool
primary_is_atomic(const struct journal *self)
{
    return self->primary_kind->traits & RENAMES_ATOMICALLY;
}

uint32_t
place_id(const struct journal *self, unsigned place)
{
    return place > 0 ? self->ids[place - 1] : 0;
}

const char *
place_name(const struct journal *self, unsigned place)
{
    return place > 0 ? self->backups[place - 1].name : "primary";
}

bool
place_find(const struct journal *self, struct view name, unsigned *place)
{
    for (*place = 0; *place <= self->backup_count; ++*place)
        if (view_is(name, place_name(self, *place)))
            return true;
    return false;
}

bool
place_is_bucket(const struct journal *self, unsigned place)
{
    return place > 0 ? self->backups[place - 1].args.bucket : self->primary_args.bucket;
}

const char *
place_unscanned_reason(const struct journal *self, unsigned place)
{
    if (place > 0 ? self->backups[place - 1].is_fresh
                  : !(self->primary_kind->traits & IS_PERSISTENT))
        return "a backup in memory";
    return place == 0 || self->backups[place - 1].receives ? NULL
                                                           : "a backup that receives no writes";
}

size_t
journal_ids_of_set(const struct journal *self, uint64_t targets, char *ids)
{
    size_t length = 0;

    for (unsigned b = 0; b < self->backup_count; b++)
        if (targets & (UINT64_C(1) << b)) {
            for (unsigned byte = 0; byte < 4; byte++)
                ids[length++] = (char) (self->ids[b] >> (8 * byte));
        }
    return length;
}

uint64_t
journal_set_of_ids(const struct journal *self, struct view ids)
{
    uint64_t targets = 0;

    for (size_t i = 0; i + 4 <= ids.length; i += 4) {
        const uint8_t *at = (const uint8_t *) ids.at + i;
        uint32_t id =
            at[0] | (uint32_t) at[1] << 8 | (uint32_t) at[2] << 16 | (uint32_t) at[3] << 24;

        for (unsigned b = 0; b < self->backup_count; b++)
            if (self->ids[b] == id)
                targets |= UINT64_C(1) << b;
    }
    return targets;
}

uint64_t
journal_renumber(const struct journal *self, const unsigned old_index[], uint64_t set)
{
    uint64_t renumbered = 0;

    for (unsigned b = 0; b < self->backup_count; b++)
        if (old_index[b] < BACKUPS_MAX)
            renumbered |= (set >> old_index[b] & 1) << b;
    return renumbered;
}
