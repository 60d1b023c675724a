#include "transport/revision.h"

/* clang-format off */
#define MESSAGE(TAG, name, from, to, doc)                                 \
    static void clear_##name(struct message_##name *m, uint64_t revision) \
    {                                                                     \
        (void) m;                                                         \
        (void) revision;
#define FIELD(TYPE, name, doc)
#define SINCE(first, TYPE, name, doc) m->name = revision < (first) ? (field_##TYPE){ 0 } : m->name;
#define END }
#include "transport/messages.def"
/* clang-format on */

static void
clear_later_fields(struct message *message, uint64_t revision)
{
    switch (message->tag) {
#define MESSAGE(TAG, name, from, to, doc)       \
    case TAG:                                   \
        clear_##name(&message->name, revision); \
        break;
#define FIELD(TYPE, name, doc)
#define END
#include "transport/messages.def"
    case MESSAGE_TAGS: break;
    }
}

/* Pack a run of messages again, without their later fields. */
static struct bytes
repack(struct view messages, uint64_t revision)
{
    struct bytes packed = { NULL, 0, 0 };
    struct message message;

    while (messages.length > 0 && message_next(&messages, &message)) {
        struct bytes inner = { NULL, 0, 0 };

        if (message.tag == LAG) { /* the only answer with messages in a field */
            inner = repack(message.lag.largest, revision);
            message.lag.largest = bytes_view(&inner);
        }
        clear_later_fields(&message, revision);
        message_append(&message, &packed);
        bytes_free(&inner);
    }
    bytes_add(&packed, messages); /* malformed: the client will notice */
    return packed;
}

void
revision_adapt(struct message *answer, struct body *body, uint64_t revision)
{
    const bool holds_messages = body && (answer->tag == PAGE || answer->tag == ANSWER);

    if (revision >= REVISION_NEWEST)
        return;
    clear_later_fields(answer, revision);
    if (holds_messages && body_view(body).length > 0) {
        struct bytes packed = repack(body_view(body), revision);

        body_clear(body);
        body_take(body, &packed);
    }
}
