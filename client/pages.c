#include "client/pages.h"

#include "base/memory.h"

#include <assert.h>
#include <stdio.h>

enum { TEXTS_MAX = 12 };

struct texts {
    char *at[TEXTS_MAX];
    size_t count;
};

const char *
texts_add(struct texts *texts, struct view text)
{
    assert(texts->count < TEXTS_MAX);
    texts->at[texts->count] = view_dup(text);
    return texts->at[texts->count++];
}

static enum page_step
read_body(struct pages *pages, const struct message_page *page, struct view body)
{
    enum page_step reading = READ_ON;
    struct texts texts = { .count = 0 };
    struct message message;
    uint64_t count = 0;

    for (; body.length > 0 && reading == READ_ON; count++) {
        if (!message_next(&body, &message))
            return READ_MALFORMED;
        reading = pages->each(pages->context, &message, &texts);
        while (texts.count > 0)
            free(texts.at[--texts.count]);
    }
    return reading == READ_ON && count != page->count ? READ_MALFORMED : reading;
}

/* Continue after this page. A repeated position would cause an endless loop. */
static enum page_step
turn_page(struct pages *pages, const struct message_page *page)
{
    if (!page->more)
        return READ_NO_MORE;
    if (!pages->after || page->next.length == 0 || view_equal(page->next, *pages->after))
        return READ_MALFORMED;
    free(pages->position);
    pages->position = view_dup(page->next);
    *pages->after = (struct view){ pages->position, page->next.length };
    return READ_ON;
}

static enum page_step
move_cursor(struct knarr_cursor *cursor, const struct message_page *page)
{
    if (page->next.length == 0 || page->next.length >= sizeof cursor->text)
        return READ_MALFORMED;
    snprintf(cursor->text, sizeof cursor->text, "%.*s", VIEW(page->next));
    cursor->has_more = page->more;
    return READ_NO_MORE;
}

static enum outcome
on_page(struct pages *pages, struct envelope *envelope, bool *is_over, struct report *report)
{
    const struct message_page *page = &envelope_message(envelope)->page;
    enum page_step reading = read_body(pages, page, body_view(envelope_body(envelope)));

    if (reading == READ_ON)
        reading = pages->cursor ? move_cursor(pages->cursor, page) : turn_page(pages, page);
    *is_over = reading != READ_ON;
    if (reading == READ_MALFORMED)
        return session_protocol_error(pages->session, "a page is malformed", report);
    return DONE;
}

static enum outcome
next_page(struct pages *pages, struct ending *ending, bool *is_over)
{
    struct knarr *session = pages->session;
    uint64_t *id = &pages->request.ping.id; /* the first field of every request */
    struct envelope *envelope = NULL;
    enum outcome outcome;

    outcome = session_open(session, &ending->report); /* `each` may have lost the connection */
    if (outcome != DONE)
        return outcome;
    *id = session_id(session);
    outcome = session_send_message(session, &pages->request, NULL, &ending->report);
    if (outcome == DONE)
        outcome =
            session_receive_message(session, (struct span){ *id, *id }, &envelope, &ending->report);
    if (outcome != DONE)
        return outcome;
    *is_over = true;
    if (envelope_message(envelope)->tag == PAGE && pages->each) {
        outcome = on_page(pages, envelope, is_over, &ending->report);
    } else if (envelope_message(envelope)->tag == ANSWER) {
        ending->is_answered = true;
        outcome = result_answer(ending->result, session, envelope, &ending->report);
    } else {
        outcome = session_protocol_error(session,
            pages->each ? "a page was expected" : "a change was not answered", &ending->report);
    }
    envelope_close(&envelope);
    return outcome;
}

enum knarr_outcome
pages_read(struct pages *pages, struct knarr_result *result)
{
    struct ending ending = { .result = result };
    enum outcome outcome = DONE;
    bool is_over = false;

    result_init(result);
    while (outcome == DONE && !is_over)
        outcome = next_page(pages, &ending, &is_over);
    free(pages->position);
    return result_end(&ending, outcome);
}

enum knarr_outcome
pages_ask(struct knarr *session, const struct message *request, struct knarr_result *result)
{
    return pages_read(&(struct pages){ .session = session, .request = *request }, result);
}

enum knarr_outcome
pages_change(struct knarr *session, const struct message *request, bool waits,
    struct knarr_result *result)
{
    pages_ask(session, request, result);
    return pages_resume_wait(session, waits, result);
}

enum knarr_outcome
pages_resume_wait(struct knarr *session, bool waits, struct knarr_result *result)
{
    const struct message request = { .tag = WAIT_SYNC,
        .wait_sync = { .seq = result->seq, .timeout_ms = result->count, .excuses_away = waits } };
    struct knarr_result waited;

    if (!result->is_busy || result->seq == 0)
        return result->outcome;
    if (pages_ask(session, &request, &waited) == KNARR_DONE) {
        result_report(result, DONE, NULL);
        result->reason[0] = '\0';
        if (waited.acked < result->required) /* a disk has left in the meantime */
            result->required = waited.acked;
        result->acked = result->required;
    }
    knarr_result_clear(&waited);
    result->is_busy = false;
    result->count = 0;
    return result->outcome;
}
