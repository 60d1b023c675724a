#include "tests/sim/pieces.h"

#include "base/memory.h"
#include "tests/history/payload.h"
#include "tests/sim/runtime/host.h"

#include <stdlib.h>

enum { WRITTEN_BYTES = 300000, READ_BYTES = 1 << 20 };

void
pieces_write(struct view peer, const struct message *write, uint64_t size)
{
    const uint64_t id = write->write.id;
    struct message m = *write;
    uint64_t sent = 0;

    if (write->write.size == UINT64_MAX)
        m.write.attributes.length = 0; /* a stream sends them last */
    do {
        const size_t length = size - sent < WRITTEN_BYTES ? (size_t) (size - sent) : WRITTEN_BYTES;
        char *bytes = memory_new(length + 1);
        struct body body;

        payload_fill(id, sent, bytes, length);
        body_wrap(&body, bytes, length);
        sim_send(peer, &m, &body);
        sent += length;
        m = (struct message){ .tag = DATA, .data = { .id = id, .offset = sent } };
    } while (sent < size);
    m.data.last = true;
    m.data.attributes = write->write.attributes;
    if (write->write.size == UINT64_MAX)
        sim_send(peer, &m, NULL);
}

static void
send_read(struct view peer, uint64_t id, const char *path, uint64_t offset, uint64_t version)
{
    char *uri = memory_print("viking://resources/%s", path);

    sim_send(peer,
        &(struct message){ .tag = READ,
            .read = { .id = id,
                .uri = view_of(uri),
                .offset = offset,
                .length = READ_BYTES,
                .version = version } },
        NULL);
    free(uri);
}

void
pieces_read(struct view peer, uint64_t id, const char *path)
{
    send_read(peer, id, path, 0, 0);
}

bool
pieces_receive(struct view peer, const char *path, struct envelope *envelope, struct bytes *got)
{
    const struct message_content *m = &envelope_message(envelope)->content;
    const struct view bytes = body_view(envelope_body(envelope));

    bytes_add(got, bytes);
    if (got->length >= m->size || bytes.length == 0)
        return true;
    send_read(peer, m->id, path, got->length, m->version);
    return false;
}
