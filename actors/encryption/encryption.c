#include "actors/encryption/encryption.h"

#include "base/crypto/seal.h"

struct encryption {
    struct host *host;
    struct keys *keys;
};

static void
on_seal(void *arg, struct envelope *envelope)
{
    const struct message_seal *m = &envelope_message(envelope)->seal;
    struct encryption *self = arg;
    struct bytes sealed = { NULL, 0, 0 };
    char *path = view_dup(m->path);
    struct body body;

    seal_whole(self->keys, path, body_view(envelope_body(envelope)), &sealed);
    free(path);
    body_wrap(&body, sealed.at, sealed.length);
    host_post(self->host, "router",
        &(struct message){ .tag = SEALED, .sealed = { .request = m->request } }, &body);
}

static enum outcome
encryption_open(void *arg, struct host *host, const void *encryption_args, struct report *report)
{
    const struct encryption_args *args = encryption_args;
    struct encryption *self = arg;

    (void) report;
    self->host = host;
    self->keys = keys_hold(args->keys);
    return DONE;
}

static void
encryption_close(void *arg)
{
    struct encryption *self = arg;

    keys_free(&self->keys);
}

static const struct handler handlers[] = {
    { SEAL, on_seal },
};

const struct actor_kind encryption_actor = {
    .name = "encryption",
    .size = sizeof(struct encryption),
    .open = encryption_open,
    .close = encryption_close,
    HANDLERS(handlers),
};
