/*
 * message - packing and unpacking with the protocol table.
 *
 * For each message, the table expands to a function that visits the fields in order and stops at
 * the first error. The walker decides about the effect of a visit: the packer appends the field,
 * and the unpacker reads the field. So a new message in messages.def needs no change in this file.
 */

#include "transport/message.h"

#include "base/memory.h"
#include "transport/flat.h"

#include <assert.h>
#include <msgpack.h>
#include <string.h>
#include <strings.h>

const char not_greeted[] = "GREET must come first";

struct walker {
    msgpack_packer *packer;     /* for packing, or NULL */
    const msgpack_object *next; /* for unpacking: the next element */
    uint32_t left;              /* fields that remain on the wire */
};

static bool
walk_U64(struct walker *w, field_U64 *value)
{
    if (w->packer)
        return msgpack_pack_uint64(w->packer, *value) == 0;
    if (w->next->type != MSGPACK_OBJECT_POSITIVE_INTEGER)
        return false;
    *value = w->next++->via.u64;
    return true;
}

static bool
walk_FLAG(struct walker *w, field_FLAG *flag)
{
    uint64_t number = w->packer ? *flag : 0;

    if (!walk_U64(w, &number) || number > 1)
        return false;
    *flag = number == 1;
    return true;
}

static bool
walk_TEXT(struct walker *w, field_TEXT *text)
{
    if (w->packer)
        return msgpack_pack_str(w->packer, text->length) == 0 &&
            msgpack_pack_str_body(w->packer, text->at, text->length) == 0;
    if (w->next->type != MSGPACK_OBJECT_STR)
        return false;
    *text = (struct view){ w->next->via.str.ptr, w->next->via.str.size };
    w->next++;
    return true;
}

static bool
walk_BYTES(struct walker *w, field_BYTES *bytes)
{
    if (w->packer)
        return msgpack_pack_bin(w->packer, bytes->length) == 0 &&
            msgpack_pack_bin_body(w->packer, bytes->at, bytes->length) == 0;
    if (w->next->type != MSGPACK_OBJECT_BIN)
        return false;
    *bytes = (struct view){ w->next->via.bin.ptr, w->next->via.bin.size };
    w->next++;
    return true;
}

static bool
walk_OUTCOME(struct walker *w, field_OUTCOME *outcome)
{
    uint64_t number = w->packer ? (uint64_t) *outcome : 0;

    if (!walk_U64(w, &number) || number > REFUSED)
        return false;
    *outcome = (enum outcome) number;
    return true;
}

static bool
walk_CAUSE(struct walker *w, field_CAUSE *cause)
{
    struct view name = { NULL, 0 };
    char text[32];

    if (w->packer)
        name = view_of(cause_name(*cause));
    if (!walk_TEXT(w, &name) || name.length >= sizeof text)
        return false;
    memcpy(text, name.at, name.length);
    text[name.length] = '\0';
    return strlen(text) == name.length && cause_find(text, cause);
}

/* Count the next field. False for an optional field that is left out. */
static bool
has_field(struct walker *w)
{
    if (w->left == 0)
        return false;
    w->left--;
    return true;
}

/* clang-format off */
#define MESSAGE(TAG, name, from, to, doc)                               \
    static bool walk_##name(struct walker *w, struct message_##name *m) \
    {                                                                   \
        return true
#define FIELD(TYPE, name, doc) && (!has_field(w) || walk_##TYPE(w, &m->name))
#define END ; }
#include "transport/messages.def"

static const struct {
    struct view name;
    const char *sender;
    const char *receiver;
    uint32_t    fields;
} table[] = {
#define MESSAGE(TAG, name, from, to, doc) [TAG] = { { #TAG, sizeof #TAG - 1 }, #from, #to, 0
#define FIELD(TYPE, name, doc) + 1
#define END },
#include "transport/messages.def"
};

#define IS_SET_U64(value) ((value) != 0)
#define IS_SET_FLAG(value) (value)
#define IS_SET_TEXT(value) ((value).length > 0)
#define IS_SET_BYTES(value) ((value).length > 0)

#define MESSAGE(TAG, name, from, to, doc)                        \
    static uint32_t count_##name(const struct message_##name *m) \
    {                                                            \
        uint32_t fields = 0, needed = 0;                         \
        (void) m;
#define FIELD(TYPE, name, doc) needed = ++fields;
#define OPTIONAL(TYPE, name, doc) fields++; needed = IS_SET_##TYPE(m->name) ? fields : needed;
#define END return needed; }
#include "transport/messages.def"

/* clang-format on */

static bool
walk(struct walker *w, struct message *m)
{
    switch (m->tag) {
#define MESSAGE(TAG, name, from, to, doc) \
    case TAG:                             \
        return walk_##name(w, &m->name);
#define FIELD(TYPE, name, doc)
#define END
#include "transport/messages.def"
    case MESSAGE_TAGS: break;
    }
    return false;
}

/* Count the fields on the wire: without the unset optional fields at the end. */
static uint32_t
count_fields(const struct message *m)
{
    switch (m->tag) {
#define MESSAGE(TAG, name, from, to, doc) \
    case TAG:                             \
        return count_##name(&m->name);
#define FIELD(TYPE, name, doc)
#define END
#include "transport/messages.def"
    case MESSAGE_TAGS: break;
    }
    return 0;
}

const char *
message_name(enum message_tag tag)
{
    return tag < MESSAGE_TAGS ? table[tag].name.at : "?";
}

const char *
message_sender(enum message_tag tag)
{
    return tag < MESSAGE_TAGS ? table[tag].sender : "?";
}

const char *
message_receiver(enum message_tag tag)
{
    return tag < MESSAGE_TAGS ? table[tag].receiver : "?";
}

bool
message_is_for(enum message_tag tag, const char *party)
{
    for (const char *name = message_receiver(tag); *name; name += *name == '|') {
        const size_t length = strcspn(name, "|");

        if (length == strlen(party) && strncasecmp(name, party, length) == 0)
            return true;
        name += length;
    }
    return false;
}

struct buffer {
    char *at;
    size_t used, size;
};

static int
write_to_buffer(void *arg, const char *bytes, size_t length)
{
    struct buffer *buffer = arg;

    if (length > buffer->size - buffer->used)
        return -1;
    if (length > 0)
        memcpy(buffer->at + buffer->used, bytes, length);
    buffer->used += length;
    return 0;
}

size_t
message_pack(const struct message *message, void *into, size_t size)
{
    struct buffer buffer = { into, 0, size };
    msgpack_packer packer = { &buffer, write_to_buffer };
    struct walker w = { .packer = &packer, .left = count_fields(message) };
    struct message copy = *message; /* walkers take non-const fields */
    struct view tag;

    assert(message->tag < MESSAGE_TAGS);
    tag = table[message->tag].name;
    if (msgpack_pack_array(&packer, 1 + w.left) != 0 || !walk_TEXT(&w, &tag) || !walk(&w, &copy))
        return 0;
    return buffer.used;
}

/*
 * Return true if unknown fields may follow, which we then ignore. A client outlives upgrades of its
 * server. And another version of a protocol or format must get a refusal, whatever fields it has.
 */
static bool
may_have_more(enum message_tag tag)
{
    return tag == GREET || tag == HELLO || tag == ADMIT || tag == SEGMENT ||
        message_is_for(tag, "CLIENT");
}

/* Find the tag for a name and a number of fields, or MESSAGE_TAGS. */
static enum message_tag
find_tag(struct view name, uint32_t fields)
{
    enum message_tag tag;

    for (tag = 0; tag < MESSAGE_TAGS; tag++)
        if (name.length == table[tag].name.length && *name.at == *table[tag].name.at &&
            view_equal(name, table[tag].name))
            break;
    return tag < MESSAGE_TAGS && (fields <= table[tag].fields || may_have_more(tag)) ? tag
                                                                                     : MESSAGE_TAGS;
}

static bool
unpack(struct view header, msgpack_zone *zone, struct message *message)
{
    struct walker w = { 0 };
    msgpack_object root;
    struct view name;

    if (msgpack_unpack(header.at, header.length, NULL, zone, &root) != MSGPACK_UNPACK_SUCCESS ||
        root.via.array.size < 1)
        return false;
    w.next = root.via.array.ptr;
    if (!walk_TEXT(&w, &name))
        return false;
    w.left = root.via.array.size - 1;
    memset(message, 0, sizeof *message);
    message->tag = find_tag(name, w.left);
    return message->tag < MESSAGE_TAGS && w.left >= count_fields(message) && walk(&w, message);
}

bool
message_next(struct view *bytes, struct message *message)
{
    struct view header = { bytes->at, flat_size(*bytes, 1 + FIELDS_MAX) };
    msgpack_zone zone;
    bool is_known;

    if (header.length == 0 || header.length > HEADER_BYTES_MAX || !msgpack_zone_init(&zone, 1024))
        return false;
    is_known = unpack(header, &zone, message); /* views point into the header, not the zone */
    msgpack_zone_destroy(&zone);
    if (!is_known)
        return false;
    bytes->at += header.length;
    bytes->length -= header.length;
    return true;
}

void
message_append(const struct message *message, struct bytes *bytes)
{
    char packed[HEADER_BYTES_MAX];

    bytes_add(bytes, (struct view){ packed, message_pack(message, packed, sizeof packed) });
}
