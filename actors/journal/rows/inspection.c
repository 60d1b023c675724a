/*
 * inspection - completes rows in the background.
 *
 *     incomplete rows ──INSPECT──▶ the reader looks and hashes ──INSPECTED──▶ new rows
 *
 * A row is incomplete if a scan has found the file and the hash is missing, or if a change of the
 * path has failed. The catalog knows these rows, so the work continues after a restart. Passes
 * repeat with backoff while some file cannot be read.
 *
 * The part of an upload may have no hash on purpose. It gets one here if the server joins a cluster.
 */

#include "actors/journal/core/decide.h"
#include "actors/journal/rows/findings.h"
#include "actors/journal/rows/rows.h"
#include "actors/policy/rules.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/object.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
    BATCH_ROWS = 128,
    BATCH_BYTES = 64 << 20, /* of content; a batch ends with the file that passes this limit */
    ROW_BYTES_MAX = PATH_BYTES_MAX + 256,
    BACKOFF_MIN_MS = 50,
    BACKOFF_MAX_MS = 600000,
    PROGRESS_MS = 10000,
};

/* A pass over the rows that lack a hash or are uncertain. */
struct inspection {
    char after[PATH_BYTES_MAX + 1]; /* the last path that the pass has asked for */
    bool is_asked;
    uint64_t asked_seq; /* the primary had all changes up to this seq at the INSPECT */
    uint64_t begun_position,
        tried_position;          /* the last row before this pass; before the last pass */
    uint64_t inherited_position; /* the last row of the earlier runs */
    uint64_t refusals;           /* the ticket: a refusal outdates the answer */
    uint64_t due_ms, backoff_ms;
    uint64_t hashed, logged_ms; /* for the log */
};

struct batch {
    struct journal *journal;
    struct bytes rows;
    uint64_t content_bytes;
};

void
inspection_open(struct journal *self)
{
    self->inspection = memory_new(sizeof *self->inspection);
    self->inspection->inherited_position = catalog_head(self->catalog);
}

void
inspection_close(struct journal *self)
{
    free(self->inspection);
}

void
inspection_soon(struct journal *self)
{
    self->inspection->due_ms = self->inspection->backoff_ms = 0;
}

void
inspection_note_refusal(struct journal *self)
{
    self->inspection->refusals++;
}

/*
 * No backup gets a part of an upload, and the object gets a hash of its own. But a standby checks its
 * copy of a part by the hash, and only a disk has checksums that can take the place of the hash.
 */
bool
path_needs_no_hash(const struct journal *self, const char *path)
{
    const unsigned disk_traits = HAS_NO_NETWORK | IS_PERSISTENT;

    return part_number_of(view_of(path)) > 0 && !self->conf->cluster.name &&
        (self->primary_kind->traits & disk_traits) == disk_traits;
}

/* A part that a scan has found has no seq, and also lacks its attributes. */
bool
row_lacks_hash(const struct journal *self, const struct catalog_row *row)
{
    return row_is_file(row) && content_hash_view(row->hash).length == 0 &&
        (row->seq == 0 || !path_needs_no_hash(self, row->path));
}

/*
 * Return true if a pass is about to hash the file. After one attempt the row is offered, and the
 * backup fails and tells the reason.
 */
bool
inspection_will_hash(const struct journal *self, const struct catalog_row *row)
{
    return row_lacks_hash(self, row) && row->position > self->inspection->tried_position;
}

uint64_t
inspection_backoff_ms(const struct journal *self)
{
    return self->inspection->backoff_ms;
}

static void
add_row(void *context, const struct catalog_row *row)
{
    struct fingerprint version = { .size = row->size, .mtime_ns = row->mtime_ns };
    struct batch *batch = context;

    if (batch->content_bytes >= BATCH_BYTES)
        return;
    strcpy(batch->journal->inspection->after, row->path);
    if (!row->is_uncertain && !row_lacks_hash(batch->journal, row))
        return;
    memcpy(version.hash, row->hash, sizeof row->hash);
    batch->rows.length += message_pack(
        &(struct message){ .tag = ROW,
            .row = { .path = view_of(row->path), .version = fingerprint_view(&version) } },
        bytes_more(&batch->rows, ROW_BYTES_MAX), ROW_BYTES_MAX);
    batch->content_bytes += row->size;
}

/* Schedule the next pass, with backoff. Only a pass without rows shows that the work is done. */
static void
end_pass(struct inspection *self, bool had_rows)
{
    if (self->hashed > 0)
        LOG(INFO, "hashed", "files=%" PRIu64, self->hashed);
    self->backoff_ms = self->backoff_ms ? 2 * self->backoff_ms : BACKOFF_MIN_MS;
    if (self->backoff_ms > BACKOFF_MAX_MS)
        self->backoff_ms = BACKOFF_MAX_MS;
    self->due_ms = had_rows ? clock_ms() + self->backoff_ms : UINT64_MAX;
    self->after[0] = '\0';
    self->tried_position = self->begun_position;
    self->hashed = 0;
}

uint64_t
inspection_work(struct journal *self)
{
    struct inspection *inspection = self->inspection;
    const bool is_new_pass = !inspection->after[0];
    struct batch batch = { .journal = self };
    struct body body;

    if (inspection->is_asked || self->awaits_commit || !journal_is_serving(self))
        return UINT64_MAX;
    if (clock_ms() < inspection->due_ms)
        return inspection->due_ms;
    if (is_new_pass)
        inspection->begun_position = catalog_head(self->catalog);
    while (batch.rows.length == 0 &&
        catalog_rows_incomplete(self->catalog, inspection->after, BATCH_ROWS, add_row, &batch) > 0)
        continue; /* past the parts of uploads */
    if (batch.rows.length == 0) {
        end_pass(inspection, !is_new_pass);
        return inspection->due_ms;
    }
    inspection->is_asked = true;
    inspection->asked_seq = journal_done_seq(self);
    body_wrap(&body, batch.rows.at, batch.rows.length);
    host_post(self->host, "reader",
        &(struct message){ .tag = INSPECT, .inspect = { inspection->refusals } }, &body);
    return UINT64_MAX;
}

static void
count_hashed(struct inspection *self)
{
    if (self->hashed++ == 0)
        self->logged_ms = clock_ms();
    if (clock_ms() - self->logged_ms < PROGRESS_MS)
        return;
    self->logged_ms = clock_ms();
    LOG(INFO, "hashing", "files=%" PRIu64 " at=%s", self->hashed, log_quote(self->after));
}

/*
 * Return true if a client of the change feed may have got the row as it is. It waits for a hash only
 * until one pass has failed to read the file, and we do not know what an earlier run has tried.
 */
static bool
may_have_been_told(const struct journal *self, const struct catalog_row *row)
{
    return row->position > self->lost_position &&
        (!inspection_will_hash(self, row) || row->position <= self->inspection->inherited_position);
}

/*
 * Make the row equal to the file that the reader has found. A file that has vanished before its
 * hash keeps its row: a backup may have the last copy.
 */
static void
update_row(struct journal *self, struct catalog_row *row, const struct message_row *found)
{
    const struct fingerprint version = fingerprint_from(found->version);
    const bool is_file = found->kind == PUT;
    const bool is_other =
        is_file ? memcmp(row->hash, version.hash, sizeof row->hash) != 0 : found->kind != row->kind;
    const struct fingerprint recorded = row_fingerprint(row);
    const bool has_other_time = is_file && !mtime_is_near(version.mtime_ns, row->mtime_ns);
    const enum inspection_action action = decide_inspection((struct inspection_facts){
        .is_uncertain = row->is_uncertain,
        .is_file = is_file,
        .is_adoption =
            !is_file && catalog_finding_at(self->catalog, 0, row->path) == FINDING_CHANGED,
        .differs = is_other || has_other_time || row->mode != found->mode,
        .may_be_damaged = self->is_unverified && is_file && is_other &&
            fingerprint_fits(&recorded, version.size, version.mtime_ns),
    });
    struct attributes attributes;

    if (action == INSPECTION_KEEP_ROW)
        return;
    if (action == INSPECTION_REPORT_MISSING || action == INSPECTION_REPORT_DAMAGED) {
        row->is_uncertain = false; /* the backups keep their copies */
        catalog_row_put(self->catalog, row);
        finding_note(self, 0, row->path, is_file ? FINDING_DAMAGED : FINDING_MISSING, row->size);
        return;
    }
    if (action == INSPECTION_NEW_VERSION && is_other) /* its lines describe another entry */
        row->attributes = rules_unknown_metadata(self->conf, row->path);
    attributes_combine(&attributes, found->attributes,
        found->kind == REMOVE ? view_of("") : row->attributes);
    if (is_other || row->mtime_ns != version.mtime_ns || !is_file)
        finding_clear(self, 0, row->path);
    if (is_file && (is_other || row->mtime_ns != version.mtime_ns) && may_have_been_told(self, row))
        row->position = 0;
    if (action == INSPECTION_NEW_VERSION) {
        row->seq = self->inspection->asked_seq;
        self->newest_seq = MAX(self->newest_seq, row->seq);
        row->position = 0;
        row->changed_ns = clock_wall_ns();
        row->kind = (enum change_kind) found->kind;
    }
    if (!row->is_uncertain)
        count_hashed(self->inspection);
    row->is_uncertain = false;
    row->is_placeholder = found->is_placeholder;
    row->mode = (uint32_t) found->mode;
    row->size = version.size;
    row->mtime_ns = version.mtime_ns;
    row->attributes = attributes_view(&attributes);
    memcpy(row->hash, version.hash, sizeof row->hash);
    catalog_row_put(self->catalog, row);
    journal_touch(self);
}

void
inspection_take_answer(struct journal *self, const struct message_inspected *m, struct view rows)
{
    const bool has_new_refusals = m->ticket != self->inspection->refusals;
    struct message message;

    self->inspection->is_asked = false;
    while (!self->is_finishing && message_next(&rows, &message)) {
        char *path = view_dup(message.row.path);
        struct catalog_row row;

        catalog_row_get(self->catalog, path, &row);
        if (row.kind == MKDIR && message.row.kind == REMOVE &&
            catalog_has_certain_below(self->catalog, path)) /* such as a released file */
            message.row = (struct message_row){ .kind = MKDIR, .mode = row.mode };
        if (row.seq <= self->inspection->asked_seq && !journal_is_changing(self, path) &&
            (row.is_uncertain ? !has_new_refusals : row.kind != REMOVE))
            update_row(self, &row, &message.row);
        free(path);
    }
}
