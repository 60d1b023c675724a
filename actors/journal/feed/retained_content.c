/* retained_content - reads the retained versions (retained.h), and writes them again for a new key. */

#include "actors/journal/feed/retained_internal.h"

#include "actors/journal/rows/rows.h"
#include "actors/reader/content.h"
#include "backends/place/verification.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/memory.h"

#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>

static void
describe_source(const struct catalog_retained *version, struct retained_source *source)
{
    *source = (struct retained_source){ .row = version->row, .id = version->id };
    snprintf(source->owner, sizeof source->owner, "%s", version->row.path);
    source->row.path = nullptr;
    source->row.attributes = view_of("");
}

struct search {
    const uint8_t *hash;
    struct retained_source *source;
    bool is_found;
};

static bool
take_if_same(void *context, const struct catalog_retained *version)
{
    struct search *self = context;

    self->is_found = version->id > self->source->id &&
        memcmp(version->row.hash, self->hash, CONTENT_HASH_BYTES) == 0;
    if (self->is_found)
        describe_source(version, self->source);
    return !self->is_found;
}

bool
retained_find(struct journal *self, const uint8_t hash[static CONTENT_HASH_BYTES],
    struct retained_source *source)
{
    struct search search = { .hash = hash, .source = source };

    if (!retained_is_empty(self) && content_hash_view(hash).length > 0)
        catalog_retained_with(self->catalog, hash, take_if_same, &search);
    return search.is_found;
}

/* Read a piece. A wrong file delivers none. */
static enum outcome
read_piece(struct journal *self, struct fiber *fiber, const struct retained_source *source,
    struct reading *piece, struct report *report)
{
    struct catalog_row row = source->row;

    row.path = source->owner;
    const struct retained_path name = retained_path(&row);
    const struct fingerprint wanted = row_fingerprint(&row);
    struct reading reading = { .path = source->is_present ? row.path : name.text,
        .owner = row.path,
        .offset = piece->offset,
        .into = piece->into,
        .length = piece->length,
        .plain_size = row.size,
        .may_yield = true };
    const enum outcome outcome = read_verified(&self->retained->verified,
        primary_place(self, fiber), &reading, &wanted, UINT64_MAX, report);

    piece->got = reading.got;
    return outcome;
}

/* ---- a READ_PAST ----------------------------------------------------------------------------- */

struct past_read {
    struct retained_source source;
    struct message_backup_response answer;
    struct envelope *request;
};

/*
 * Read a piece from the source, or from any later version with its content.
 *
 * Test: test_a_damaged_version_comes_from_another_one_with_its_content, in retained_story.py.
 */
static enum outcome
read_any(struct journal *self, struct fiber *fiber, struct retained_source *source,
    struct reading *piece, struct report *report)
{
    const struct catalog_row wanted = source->row;
    enum outcome outcome;

    do {
        outcome = read_piece(self, fiber, source, piece, report);
        if (outcome == DONE || fiber_is_cancelled(fiber))
            break;
        if (!source->is_present)
            LOG(WARN, "retained_unreadable", "path=%s reason=%s", log_quote(source->owner),
                log_quote(report->text));
    } while (retained_find(self, wanted.hash, source));
    return outcome;
}

static enum outcome
read_job(struct fiber *fiber, void *journal, void *take_read, struct report *report)
{
    struct journal *self = journal;
    struct past_read *read = take_read;
    const struct message *request = envelope_message(read->request);
    const uint64_t size = read->answer.size;
    const uint64_t offset = MIN(request->read_past.offset, size);
    const size_t length = (size_t) MIN(MIN(request->read_past.length, CHUNK_BYTES), size - offset);
    AUTO_FREE char *buffer = memory_resize(nullptr, 1 + length);
    struct reading piece = { .offset = length > 0 ? offset : 0,
        .into = buffer,
        .length = MAX(length, 1) };
    const enum outcome outcome = read_any(self, fiber, &read->source, &piece, report);
    struct body body;

    if (outcome == DONE && piece.got >= length) {
        body_copy(&body, (struct view){ buffer, length });
        host_post(self->host, "router",
            &(struct message){ .tag = BACKUP_RESPONSE, .backup_response = read->answer }, &body);
    } else if (!fiber_is_cancelled(fiber)) {
        host_post(self->host, "verifier", request, envelope_body(read->request));
    }
    envelope_close(&read->request);
    free(read);
    return outcome;
}

void
retained_read(struct journal *self, const struct retained_source *source,
    const struct catalog_row *version, struct envelope *take_request)
{
    const struct message_read_past *m = &envelope_message(take_request)->read_past;
    struct past_read *read = memory_new(sizeof *read);

    *read = (struct past_read){ .source = *source,
        .answer = { .request = m->id,
            .backup = UINT64_MAX,
            .outcome = DONE,
            .offset = m->offset,
            .size = version->size,
            .mode = version->mode,
            .mtime_ns = version->mtime_ns },
        .request = take_request };
    fiber_start(&self->retained->jobs, read_job, nullptr, read);
}

/* ---- another encryption ---------------------------------------------------------------------- */

static bool
take_next_file(void *source, const struct catalog_retained *version)
{
    if (!row_is_file(&version->row))
        return true;
    describe_source(version, source);
    return false;
}

static enum outcome
write_again(struct journal *self, struct fiber *fiber, const struct retained_source *source,
    const char *name, bool *is_unreadable, struct report *report)
{
    AUTO_FREE char *buffer = memory_resize(nullptr, CHUNK_BYTES);
    struct reading piece = { .into = buffer, .length = CHUNK_BYTES };
    struct upload upload = { .change = { .kind = PUT,
                                 .path = name,
                                 .owner = source->owner,
                                 .seq = primary_number(self),
                                 .size = source->row.size,
                                 .mode = S_IRUSR | S_IWUSR,
                                 .mtime_ns = copy_mtime_ns(source->row.mtime_ns),
                                 .is_durable = true } };
    enum outcome outcome = DONE;

    upload_start(&upload, primary_place(self, fiber));
    do {
        fiber_pause(fiber);
        piece.offset += piece.got;
        outcome = read_piece(self, fiber, source, &piece, report);
    } while (outcome == DONE && piece.got > 0 &&
        upload_write(&upload, (struct view){ buffer, piece.got }));
    *is_unreadable = is_wrong_copy(outcome, report) || is_absent(outcome, report) ||
        (outcome != DONE && report->cause == CAUSE_IO);
    return upload_end(&upload, outcome, report);
}

/*
 * A version may give way while we write it. Its new file must then go, too. A readable file stays after
 * a failure, because it is the only copy.
 *
 * Test: test_a_new_key_costs_no_version_on_a_full_disk, in retained_story.py.
 */
static void
renew_file(struct journal *self, struct fiber *fiber, const struct retained_source *source)
{
    struct catalog_row row = source->row;
    struct retained_unrenewed *unrenewed = &self->retained->unrenewed;
    struct report report;
    bool is_unreadable = false;

    row.path = source->owner;
    const enum outcome outcome = retained_has_room(self, row.size)
        ? write_again(self, fiber, source, retained_path(&row).text, &is_unreadable, &report)
        : report_set(&report, RETRY, CAUSE_NO_SPACE, "no space for a new copy");
    const bool is_retained = catalog_retained_has(self->catalog, retained_name(&row).text);

    if (fiber_is_cancelled(fiber) || (outcome == DONE && is_retained))
        return;
    if (is_retained && !is_unreadable) {
        unrenewed->count++;
        unrenewed->cause = report.cause == CAUSE_NO_SPACE ? CAUSE_NO_SPACE : CAUSE_IO;
        memcpy(unrenewed->path, source->owner, sizeof unrenewed->path);
        return;
    }
    if (is_retained)
        LOG(WARN, "retained_unreadable", "path=%s reason=%s", log_quote(row.path),
            log_quote(report.text));
    retained_drop(self, &row);
}

static enum outcome
renew_job(struct fiber *fiber, void *journal, [[maybe_unused]] void *arg,
    [[maybe_unused]] struct report *report)
{
    struct journal *self = journal;
    struct retained *retained = self->retained;

    while (!fiber_is_cancelled(fiber)) {
        struct retained_source next = {};

        catalog_retained_after(self->catalog, retained->renewed_id, take_next_file, &next);
        if (next.id == 0)
            break;
        retained->renewed_id = next.id;
        renew_file(self, fiber, &next);
    }
    retained->is_renewing = false;
    return DONE;
}

void
retained_outdate(struct journal *self)
{
    self->retained->renewed_id = 0;
    self->retained->unrenewed.count = 0;
}

const struct retained_unrenewed *
retained_unrenewed(const struct journal *self)
{
    return &self->retained->unrenewed;
}

bool
retained_renew(struct journal *self)
{
    if (!self->retained->is_renewing) {
        self->retained->is_renewing = true;
        fiber_start(&self->retained->jobs, renew_job, nullptr, nullptr);
    }
    return self->retained->is_renewing;
}
