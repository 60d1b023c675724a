#include "client/peek.h"

#include "base/memory.h"
#include "client/session.h"

struct peek {
    struct knarr *session;
    uint64_t id;
    enum peek_depth depth;
    int got; /* the result of message_receive */
    struct envelope *received;
    char *attributes;
    struct peeked file; /* valid if it has attributes */
};

struct peek *
peek_begin(struct knarr *session, const char *uri, enum peek_depth depth)
{
    const struct peek self = { .session = session, .id = session_id(session), .depth = depth };
    const struct message message = { .tag = STAT,
        .stat = { .id = self.id,
            .uri = view_of(uri),
            .detailed = depth == PEEK_CONTENT_AND_ATTRIBUTES,
            .reads = depth != PEEK_ENTRY } };

    return session_try(session, &message, nullptr) ? memory_copy(&self, sizeof self) : nullptr;
}

static bool
is_answer(const struct message *message, uint64_t id)
{
    return (message->tag == CONTENT && message->content.id == id) ||
        (message->tag == PAGE && message->page.id == id) || session_is_answer(message, id);
}

enum put_state
peek_poll(struct peek *self)
{
    if (self->got == 0)
        self->got = message_receive(self->session->socket, false, &self->received);
    if (self->got == 0)
        return PUT_SENT;
    return self->got > 0 && is_answer(envelope_message(self->received), self->id) ? PUT_ANSWERED
                                                                                  : PUT_INTERRUPTED;
}

static void
take_answer(struct peek *self)
{
    const struct message *answer = envelope_message(self->received);
    struct view body = body_view(envelope_body(self->received));
    struct message listed;

    if (answer->tag == CONTENT && body.length == answer->content.size) {
        self->attributes = view_dup(answer->content.attributes);
        self->file = (struct peeked){ .size = body.length,
            .mtime_ns = answer->content.mtime_ns,
            .mode = (uint32_t) answer->content.mode,
            .attributes = self->attributes,
            .content = body.length > 0 ? body.at : "" };
    } else if (answer->tag == PAGE && self->depth == PEEK_ENTRY && message_next(&body, &listed) &&
        listed.tag == ENTRY && !listed.entry.is_directory) {
        self->file = (struct peeked){ .size = listed.entry.size,
            .mtime_ns = listed.entry.mtime_ns,
            .mode = (uint32_t) listed.entry.mode,
            .attributes = "" };
    }
}

void
peek_end(struct peek *self)
{
    struct report ignored;

    if (session_receive_after(self->session, (struct span){ self->id, self->id }, self->got,
            &self->received, &ignored) == DONE)
        take_answer(self);
}

const struct peeked *
peek_file(const struct peek *self)
{
    return self && self->file.attributes ? &self->file : nullptr;
}

void
peek_free(struct peek **peek)
{
    if (!*peek)
        return;
    envelope_close(&(*peek)->received);
    free((*peek)->attributes);
    free(*peek);
    *peek = nullptr;
}
