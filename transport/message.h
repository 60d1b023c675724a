#ifndef TRANSPORT_MESSAGE_H
#define TRANSPORT_MESSAGE_H

/*
 * message - packs, sends, receives and unpacks the messages that the server's actors, its clients
 * and its workers exchange over ZeroMQ. messages.def lists them with their fields, and this header
 * makes a tag and a struct from each. On the wire:
 *
 *     frame 0   msgpack array ["TAG", field, field, ...]     the header
 *     frame 1   content of a file                            the body, optional
 *
 * A received message comes in an *envelope*, which owns its bytes. Texts and bytes in a struct
 * message are only views of them, so copy what you need after envelope_close().
 */

#include "base/bytes.h"
#include "base/outcome.h"
#include "base/view.h"
#include "transport/body.h"

#include <stdint.h>

enum { HEADER_BYTES_MAX = 65536, FIELDS_MAX = 64 };

typedef uint64_t field_U64;
typedef bool field_FLAG;
typedef struct view field_TEXT;
typedef struct view field_BYTES;
typedef enum outcome field_OUTCOME;
typedef enum cause field_CAUSE;

/* clang-format off */
#define MESSAGE(TAG, name, from, to, doc) struct message_##name {
#define FIELD(TYPE, name, doc)                field_##TYPE name;
#define END                               };
#include "transport/messages.def"

enum message_tag {
#define MESSAGE(TAG, name, from, to, doc) TAG,
#define FIELD(TYPE, name, doc)
#define END
#include "transport/messages.def"
    MESSAGE_TAGS
};

struct message {
    enum message_tag tag;
    union {
#define MESSAGE(TAG, name, from, to, doc) struct message_##name name;
#define FIELD(TYPE, name, doc)
#define END
#include "transport/messages.def"
    };
};

/* clang-format on */

/*
 * The reason in the ANSWER to an unknown or forgotten client: the request had no effect. libknarr
 * compares the text, so the text must never change.
 */
extern const char not_greeted[];

const char *message_name(enum message_tag);
const char *message_sender(enum message_tag);   /* FROM in the table: "CLIENT" */
const char *message_receiver(enum message_tag); /* TO in the table: "ROUTER|READER" */
/* Return true if `party`, in upper or lower case, is among the receivers. */
bool message_is_for(enum message_tag, const char *party);

/* Write a message to `into`. Returns the length, or 0 if the message is too long. */
size_t message_pack(const struct message *, void *into, size_t capacity);

/*
 * Read the message at the start of `bytes`, and advance `bytes`. False: malformed, and `bytes`
 * stays unchanged. The message contains views of the bytes and needs no cleanup.
 */
bool message_next(struct view *bytes, struct message *);

/* Append a packed message. A message that is too long adds nothing. */
void message_append(const struct message *, struct bytes *);

/* A received message: peer, header and body. */
struct envelope;

/* Unpack a copy of the header, and take the body. NULL unless the header is one valid message. */
struct envelope *envelope_open(struct view header, struct view peer, struct body *take_body);
/* Make an envelope without a socket, and take the body. NULL: the message is too long. */
struct envelope *envelope_make(const struct message *, struct body *take_body);
const struct message *envelope_message(const struct envelope *);
struct view envelope_peer(const struct envelope *); /* empty for messages within the process */
struct body *envelope_body(struct envelope *); /* may be empty; the caller may move the body out */
int envelope_connection(const struct envelope *); /* descriptor of the connection, or -1 */
const char *envelope_property(const struct envelope *, const char *name); /* see zmq_msg_gets(3) */
void envelope_close(struct envelope **);

/* Send on a libzmq socket. `peer` is the first frame unless empty. False: see errno. */
bool message_send(void *socket, struct view peer, const struct message *, struct body *take_body);
/*
 * Receive without waiting. Returns 1 and an envelope; 0 without a message; -1 after a malformed
 * message, or one without a sender (transport/peer.h), which is dropped.
 */
int message_receive(void *socket, bool has_peer, struct envelope **);
/* The same from a client. With -1, the envelope is the ANSWER that refuses the request, or NULL. */
int request_receive(void *socket, struct envelope **);
/* Say why a header is malformed. False: the header has no name and id, so nobody waits. */
bool request_explain(struct view header, uint64_t *id, struct report *);
/* Receive without a peer, and wait as long as the ZMQ_RCVTIMEO of the socket. */
int message_await(void *socket, struct envelope **);

#endif
