#include "client/result.h"

#include "base/health/remedy.h"
#include "base/memory.h"

#include <inttypes.h>
#include <stdio.h>

static const enum knarr_outcome outcomes[] = {
    [DONE] = KNARR_DONE,
    [RETRY] = KNARR_RETRY,
    [REFUSED] = KNARR_REFUSED,
};

bool result_keeps_marks;

void
result_set_reason(struct knarr_result *result, struct view reason)
{
    snprintf(result->reason, sizeof result->reason, "%.*s", VIEW(reason));
    if (!result_keeps_marks)
        remedy_plain(result->reason);
}

void
result_init(struct knarr_result *result)
{
    memset(result, 0, sizeof *result);
}

void
knarr_result_clear(struct knarr_result *result)
{
    for (size_t i = 0; i < result->copy_count; i++) {
        free(result->copies[i].backup);
        free(result->copies[i].state);
        free(result->copies[i].cause);
        free(result->copies[i].reason);
    }
    free(result->copies);
    result->copies = NULL;
    result->copy_count = 0;
}

static void
set_cause(struct knarr_result *result, enum outcome outcome, enum cause cause)
{
    result->outcome = outcomes[outcome];
    snprintf(result->cause, sizeof result->cause, "%s", cause_name(cause));
    snprintf(result->code, sizeof result->code, "%s", cause_code(cause));
}

enum knarr_outcome
result_report(struct knarr_result *result, enum outcome outcome, const struct report *report)
{
    set_cause(result, outcome, outcome == DONE ? CAUSE_NONE : report->cause);
    if (outcome != DONE)
        result_set_reason(result, view_of(report->text));
    return result->outcome;
}

static void
add_copy(struct knarr_result *result, const struct message_copy *copy)
{
    result->copies[result->copy_count++] = (struct knarr_copy){
        .backup = view_dup(copy->backup),
        .state = view_dup(copy->state),
        .cause = view_dup(view_of(cause_name(copy->cause))),
        .reason = view_dup(copy->reason),
    };
}

static bool
add_copies(struct knarr_result *result, struct view body)
{
    struct message message;

    knarr_result_clear(result);
    if (body.length > 0)
        result->copies = memory_new(COPIES_MAX * sizeof *result->copies);
    while (body.length > 0) {
        if (result->copy_count == COPIES_MAX || !message_next(&body, &message) ||
            message.tag != COPY)
            return false;
        add_copy(result, &message.copy);
    }
    return true;
}

enum outcome
result_answer(struct knarr_result *result, struct knarr *knarr, struct envelope *envelope,
    struct report *report)
{
    const struct message_answer *answer = &envelope_message(envelope)->answer;

    set_cause(result, answer->outcome, answer->cause);
    result_set_reason(result, answer->reason);
    snprintf(result->hash, sizeof result->hash, "%.*s", VIEW(answer->hash));
    result->seq = answer->seq;
    result->size = answer->size;
    result->required = answer->required;
    result->acked = answer->acked;
    result->count = answer->count;
    result->is_busy = answer->is_busy;
    if (!add_copies(result, body_view(envelope_body(envelope))))
        return session_protocol_error(knarr, "the state of the backups is malformed", report);
    return DONE;
}

void
result_content(struct knarr_result *result, const struct message_content *content)
{
    snprintf(result->source, sizeof result->source, "%.*s", VIEW(content->source));
    result->stale_ms = content->stale_ms;
    result->seq = content->seq;
    result->version = content->version;
    result->mtime_ns = content->mtime_ns;
}

enum knarr_outcome
result_end(const struct ending *ending, enum outcome outcome)
{
    if (outcome == DONE && ending->is_answered)
        return ending->result->outcome;
    return result_report(ending->result, outcome, &ending->report);
}

/*
 * A missed quorum gets only the counts, because the server's own sentence is OpenViking's, and repeats
 * what `copies` says about each backup.
 */
void
result_describe(const struct knarr_result *result, char *into, size_t size)
{
    char primary[64] = "";

    if (result->copy_count == 0 || strcmp(result->cause, cause_name(CAUSE_QUORUM)) != 0) {
        snprintf(into, size, "%s (%s)", *result->reason ? result->reason : "no reason was given",
            result->code);
        return;
    }
    if (result->seq > 0)
        snprintf(primary, sizeof primary, "; the primary has the change as seq %" PRIu64,
            result->seq);
    snprintf(into, size, "%" PRIu64 " of %" PRIu64 " required backups succeeded%s (%s)",
        result->acked, result->required, primary, result->code);
}
