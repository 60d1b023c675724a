#include "actors/encryption/encryption.h"

#include "base/crypto/cipher.h"

struct encryption {
    struct host *host;
    struct keys *keys;
};

static void
on_encrypt(void *arg, struct envelope *envelope)
{
    const struct message_encrypt *m = &envelope_message(envelope)->encrypt;
    struct encryption *self = arg;
    struct bytes encrypted = { NULL, 0, 0 };
    char *path = view_dup(m->path);
    struct body body;

    cipher_encrypt(self->keys, path, body_view(envelope_body(envelope)), &encrypted);
    free(path);
    body_wrap(&body, encrypted.at, encrypted.length);
    host_post(self->host, "router",
        &(struct message){ .tag = ENCRYPTED, .encrypted = { .request = m->request } }, &body);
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
    { ENCRYPT, on_encrypt },
};

const struct actor_kind encryption_actor = {
    .name = "encryption",
    .size = sizeof(struct encryption),
    .open = encryption_open,
    .close = encryption_close,
    HANDLERS(handlers),
};
