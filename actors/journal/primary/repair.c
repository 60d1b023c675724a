/*
 * repair - verifies a file of the primary, and writes a file again without a change of its row.
 *
 * The content comes through the reader. Bytes with the size and time of the recorded version must
 * have its hash, or the file never gets its last bytes. Wrong bytes are set aside first
 * (backends/place/aside.h). The log has no record of such a write, so the step also flushes.
 */

#include "actors/journal/primary/primary_internal.h"

#include "actors/journal/core/decide.h"
#include "actors/journal/rows/findings.h"
#include "actors/journal/rows/rows.h"
#include "actors/reader/reader.h"
#include "backends/encrypted/encrypted.h"
#include "backends/place/aside.h"
#include "backends/place/verification.h"
#include "backends/request.h"
#include "base/fault/fault.h"
#include "base/health/remedy.h"
#include "base/mtime.h"

#include <stdlib.h>
#include <utlist.h>

enum { FETCH_TRIES = 16 };

/* Content on its way from the reader. */
struct fetch {
    struct fetch *prev, *next;
    struct step *step;
    struct message_read_request asked; /* for the following bytes */
    struct envelope *answer;
    bool is_answered;
    uint64_t version; /* of the first answer */
    struct fingerprint wanted;
    uint32_t mode;
    struct attributes attributes;
    struct upload upload;
};

/* ---- setting aside -------------------------------------------------------------------------- */

/*
 * Give wrong bytes a durable second name. Skip a place in memory, which no other program can
 * change.
 */
static enum outcome
set_aside(struct journal *self, struct step *step, const struct verification *wrong)
{
    enum outcome outcome;
    char *name;

    if (!(self->primary_kind->traits & IS_PERSISTENT))
        return DONE;
    name = aside_name_of(wrong);
    outcome = aside_link(step->place, "primary", primary_number(self), wrong, name, &step->report);
    if (outcome == DONE)
        finding_note(self, 0, name, FINDING_ASIDE, wrong->entry.size);
    free(name);
    return outcome == DONE ? step_flush(self, step) : outcome;
}

enum outcome
step_set_aside(struct journal *self, struct step *step)
{
    enum outcome outcome = step_lookup(step, step->path);
    const struct verification file = { .path = step->path, .entry = step->entry };

    if (outcome != DONE || file.entry.is_directory || file.entry.is_placeholder ||
        !(self->primary_kind->traits & IS_PERSISTENT))
        return report_set(&step->report, REFUSED, CAUSE_CONFLICT,
            "%s cannot be set aside on the primary. Rename the file first",
            path_excerpt(step->path).text);
    step->text = aside_name_of(&file);
    return set_aside(self, step, &file);
}

static void
answer_aside(struct journal *self, struct step *step)
{
    if (step->outcome == DONE)
        report_set(&step->report, DONE, CAUSE_NONE, "%.500s", step->text);
    host_post(self->host, "router",
        &(struct message){ .tag = ADMIN_RESPONSE,
            .admin_response = { .request = step->number,
                .outcome = step->outcome,
                .cause = step->report.cause,
                .reason = view_of(step->report.text) } },
        NULL);
}

void
on_aside_request(void *self, struct envelope *envelope)
{
    const struct message_set_aside *m = &envelope_message(envelope)->set_aside;
    char *path = view_dup(m->uri);

    primary_start(self,
        (struct step){ .run = step_set_aside,
            .ended = answer_aside,
            .path = path,
            .number = m->id });
    free(path);
}

/* ---- content from the reader ---------------------------------------------------------------- */

void
on_fetched(void *journal, struct envelope *envelope)
{
    const struct journal *self = journal;
    struct fetch *fetch;

    DL_SEARCH_SCALAR(self->primary->fetches, fetch, asked.request,
        envelope_message(envelope)->read_response.request);
    if (!fetch)
        return;
    fetch->answer = envelope_make(envelope_message(envelope), envelope_body(envelope));
    fetch->is_answered = true;
    fiber_wake_later(fetch->step->place.fiber);
}

/* Ask the reader for the next bytes, and wait for the answer. */
static enum outcome
fetch_next(struct fetch *self)
{
    struct step *step = self->step;
    const struct message_read_response *m;

    envelope_close(&self->answer);
    self->is_answered = false;
    if (!fiber_is_cancelled(step->place.fiber))
        host_post(step->journal->host, "reader",
            &(struct message){ .tag = READ_REQUEST, .read_request = self->asked }, NULL);
    if (!fiber_wait(step->place.fiber, &self->is_answered))
        return report_set(&step->report, RETRY, CAUSE_BUSY, "the server is stopping");
    m = &envelope_message(self->answer)->read_response;
    if (m->outcome == DONE && self->asked.offset > 0 && m->version != self->version)
        return report_set(&step->report, RETRY, CAUSE_CONFLICT, "the file was replaced");
    self->version = m->version;
    self->asked.offset += body_view(envelope_body(self->answer)).length;
    return report_set(&step->report, m->outcome, m->cause, "%.*s", VIEW(m->reason));
}

/* Write the file from the first answer on. The last bytes are written only with the right hash. */
static enum outcome
write_fetched(struct fetch *self)
{
    const struct message_read_response *first = &envelope_message(self->answer)->read_response;
    const bool is_copy = self->asked.kind == READER_FETCH_COPY;
    const uint64_t size = first->size, mtime_ns = is_copy ? self->wanted.mtime_ns : first->mtime_ns;
    const bool is_recorded = fingerprint_fits(&self->wanted, size, mtime_ns);
    const bool may_be_only_copy = self->step->content_id == 0; /* the old file */
    struct content_hash *hash = content_hash_new();
    struct step *step = self->step;
    enum outcome outcome = DONE;

    self->upload = (struct upload){ .change = { .kind = PUT,
                                        .path = step->path,
                                        .seq = self->asked.request,
                                        .size = size,
                                        .holes = size, /* only the content can tell */
                                        .mode = self->mode,
                                        .mtime_ns = copy_mtime_ns(mtime_ns),
                                        .is_durable = may_be_only_copy,
                                        .hash = is_recorded ? self->wanted.hash : NULL,
                                        .attributes = attributes_view(&self->attributes) } };
    upload_start(&self->upload, step->place);
    while (outcome == DONE) {
        const struct view bytes = body_view(envelope_body(self->answer));

        if (!primary_hash(step->journal, step->place.fiber, hash, bytes))
            outcome = report_cancelled(&step->report);
        else if (self->asked.offset < size
                ? bytes.length == 0
                : is_recorded && !content_hash_is(hash, self->wanted.hash))
            outcome = report_set(&step->report, REFUSED, CAUSE_DAMAGED,
                "primary: %.200s is damaged. Run " CMD "knarr verify --repair --on primary" CMD_END,
                step->path);
        else if (upload_write(&self->upload, bytes))
            outcome = fetch_next(self);
        else
            break;
    }
    content_hash_free(&hash);
    return upload_end(&self->upload, outcome, &step->report);
}

/*
 * Prepare a fetch from the row of the file. A row without a hash has no attributes yet, and the
 * reader must guess the right copy.
 */
static void
fetch_init(struct fetch *self, struct step *step, bool wants_copy)
{
    struct lookup stored = { .path = step->path, .attributes = &self->attributes };
    struct catalog_row row;

    catalog_row_get(step->journal->catalog, step->path, &row);
    *self = (struct fetch){ .step = step,
        .wanted = row_fingerprint(&row),
        .mode = row.mode,
        .asked = { .request = primary_number(step->journal),
            .path = view_of(step->path),
            .limit = UINT64_MAX } };
    self->asked.kind =
        wants_copy && fingerprint_is_known(&self->wanted) ? READER_FETCH_COPY : READER_FETCH;
    attributes_fill(&self->attributes, attributes_ordinary(row.attributes));
    if (step->content_id == 0 && !fingerprint_is_known(&self->wanted) &&
        blocking_lookup(step->place, &stored, &step->report) == DONE)
        self->mode = stored.entry.mode;
}

/* The row tells all that a placeholder needs. */
static enum outcome
write_placeholder(struct journal *self, struct step *step, const struct catalog_row *row)
{
    const struct placeholder placeholder = placeholder_of(row->size, content_hash_view(row->hash));
    struct attributes attributes; /* other jobs read rows meanwhile */
    enum outcome outcome;

    attributes_fill(&attributes, attributes_ordinary(row->attributes));
    outcome = blocking_change(step->place,
        &(struct change){ .kind = PUT,
            .path = step->path,
            .seq = primary_number(self),
            .mode = row->mode,
            .mtime_ns = copy_mtime_ns(row->mtime_ns),
            .attributes = attributes_view(&attributes),
            .is_durable = true,
            .placeholder = &placeholder },
        "", &step->report);
    return outcome == DONE ? step_flush(self, step) : outcome;
}

/*
 * Fetch the content, set `wrong` aside if given, write the file, and flush. A large copy may turn
 * out to be wrong at its end. The reader then takes another copy.
 */
static enum outcome
write_again(struct journal *self, struct step *step, bool wants_copy,
    const struct verification *wrong)
{
    struct fetch fetch;
    struct catalog_row row;
    enum outcome outcome;
    unsigned tries = 0;

    if (catalog_row_get(self->catalog, step->path, &row) && row.is_placeholder) {
        outcome = wrong && !wrong->entry.is_placeholder ? set_aside(self, step, wrong) : DONE;
        catalog_row_get(self->catalog, step->path, &row);
        return outcome == DONE ? write_placeholder(self, step, &row) : outcome;
    }
    fetch_init(&fetch, step, wants_copy);
    DL_APPEND(self->primary->fetches, &fetch);
    prefixes_forget(&self->primary->prefixes, step->path);
    do {
        fetch.asked.offset = 0;
        outcome = fetch_next(&fetch);
        if (outcome == DONE && wrong && !wrong->entry.is_placeholder)
            outcome = set_aside(self, step, wrong);
        if (outcome == DONE)
            outcome = write_fetched(&fetch);
    } while (outcome != DONE && step->report.cause == CAUSE_CONFLICT && ++tries < FETCH_TRIES);
    DL_DELETE(self->primary->fetches, &fetch);
    envelope_close(&fetch.answer);
    return outcome == DONE ? step_flush(self, step) : outcome;
}

/* ---- steps ---------------------------------------------------------------------------------- */

/* Return true if the row asks for a placeholder, and the primary has the right one. */
static bool
has_placeholder(struct step *step, const struct catalog_row *row)
{
    struct placeholder placeholder;
    struct lookup stored = { .path = step->path, .placeholder = &placeholder };

    return row->is_placeholder && blocking_lookup(step->place, &stored, &step->report) == DONE &&
        stored.entry.is_placeholder && stored.entry.size == row->size &&
        mtime_is_near(stored.entry.mtime_ns, row->mtime_ns) &&
        view_equal(placeholder_hash(&placeholder), content_hash_view(row->hash));
}

/*
 * Verify the file against its row, as verify_copy(). CONFLICT: the file is not damaged, but a
 * client or another program wrote the file.
 */
static enum outcome
verify_file(struct journal *self, struct step *step, struct verification *copy)
{
    struct fingerprint wanted;
    struct catalog_row row;
    enum outcome outcome;

    catalog_row_get(self->catalog, step->path, &row);
    wanted = row_fingerprint(&row);
    if (has_placeholder(step, &row))
        return DONE;
    outcome = verify_copy(step->place, copy, &wanted, &step->report);
    if (!copy->hash || !fingerprint_is_known(&wanted) ||
        fingerprint_covers(&wanted, copy->entry.size, copy->entry.mtime_ns))
        return outcome;
    if (outcome == DONE)
        rows_note_touched(self, step->path, row.seq, copy->entry.mtime_ns);
    else if (is_wrong_copy(outcome, &step->report))
        step->report.cause = CAUSE_CONFLICT;
    return outcome;
}

enum outcome
step_verify(struct journal *self, struct step *step)
{
    struct verification copy = { .path = step->path };
    const enum outcome outcome = verify_file(self, step, &copy);

    if (is_wrong_copy(outcome, &step->report))
        set_aside(self, step, &copy); /* a failure replaces the report */
    verification_fini(&copy);
    return outcome;
}

/*
 * Set aside a file with other content at a released path. In a bucket, such a file is the late
 * result of a failed write, and is not set aside.
 */
enum outcome
step_set_unknown_aside(struct journal *self, struct step *step)
{
    const struct fingerprint wanted = rows_fingerprint(self, step->path);
    struct verification copy = { .path = step->path };
    enum outcome outcome =
        primary_is_atomic(self) ? verify_copy(step->place, &copy, &wanted, &step->report) : DONE;

    if (is_wrong_copy(outcome, &step->report))
        outcome = set_aside(self, step, &copy);
    else if (is_absent(outcome, &step->report))
        outcome = step_check_parents(step, step->path);
    verification_fini(&copy);
    return outcome;
}

enum outcome
step_recall(struct journal *self, struct step *step)
{
    enum outcome outcome = step_set_unknown_aside(self, step);

    if (outcome == DONE)
        outcome = write_again(self, step, false, NULL);
    fault_point("recalled");
    return outcome;
}

/*
 * Return true if a file with a finding has other attributes than its row. A copy by hand can lose
 * the attributes of a right file.
 */
static bool
lacks_attributes(struct journal *self, struct step *step)
{
    struct attributes stored = { .length = 0 };
    struct catalog_row row;

    return catalog_finding_at(self->catalog, 0, step->path) == FINDING_DAMAGED &&
        blocking_lookup(step->place, &(struct lookup){ .path = step->path, .attributes = &stored },
            &step->report) == DONE &&
        catalog_row_get(self->catalog, step->path, &row) &&
        !view_equal(attributes_ordinary(row.attributes),
            attributes_ordinary(attributes_view(&stored)));
}

/* Turn a failed verification into a finding. */
static void
note_fault(struct journal *self, const struct step *step)
{
    const enum cause cause = step->report.cause;
    const enum finding_kind kind = cause == CAUSE_CONFLICT ? FINDING_CHANGED
        : cause == CAUSE_DAMAGED                           ? FINDING_DAMAGED
        : cause == CAUSE_IS_A_DIRECTORY                    ? FINDING_BLOCKED
                                                           : FINDING_MISSING;
    struct catalog_row row;

    if (kind == FINDING_MISSING && !cause_is_absent(cause))
        return; /* the file could not be read */
    if (catalog_row_get(self->catalog, step->path, &row) && row.kind != MKDIR &&
        !row.is_uncertain && row.position > self->lost_position)
        finding_note(self, 0, step->path, kind, row.size);
}

enum outcome
step_repair(struct journal *self, struct step *step)
{
    struct verification copy = { .path = step->path, .is_check = true };
    enum outcome outcome = verify_file(self, step, &copy);
    const enum repair_action action = decide_repair((struct repair_facts){
        .is_right = outcome == DONE,
        .lacks_attributes = outcome == DONE && lacks_attributes(self, step),
        .is_edited = outcome != DONE && step->report.cause == CAUSE_CONFLICT,
        .is_wrong = is_wrong_copy(outcome, &step->report),
        .is_absent = is_absent(outcome, &step->report),
    });

    if (outcome != DONE)
        note_fault(self, step);
    if (action == REPAIR_ATTRIBUTES)
        outcome = write_again(self, step, false, NULL);
    else if (action == REPAIR_SET_ASIDE_AND_FETCH)
        outcome = write_again(self, step, true, &copy);
    else if (action == REPAIR_FETCH && step_check_parents(step, step->path) == DONE)
        outcome = write_again(self, step, true, NULL);
    verification_fini(&copy);
    if (outcome == DONE)
        finding_clear(self, 0, step->path);
    return action == REPAIR_KEEP
        ? report_set(&step->report, REFUSED, CAUSE_ALREADY_EXISTS, "the file is not damaged")
        : outcome;
}

/*
 * Write the file again, if its encryption is still outdated. A client may have written the file
 * since the request.
 */
enum outcome
step_rewrite(struct journal *self, struct step *step)
{
    struct lookup stored = { .path = step->path };
    enum outcome outcome =
        encrypted_examine(step->place, &stored, &step->is_outdated, &step->report);

    if (outcome == DONE && !step->is_outdated)
        return report_set(&step->report, REFUSED, CAUSE_ALREADY_EXISTS,
            "the file has its encryption");
    if (outcome == DONE)
        outcome = step_repair(self, step);
    return outcome != DONE && step->report.cause == CAUSE_ALREADY_EXISTS
        ? write_again(self, step, false, NULL)
        : outcome;
}
