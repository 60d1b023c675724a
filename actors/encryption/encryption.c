#include "actors/encryption/encryption.h"

#include "backends/encrypted/encrypted.h"
#include "base/crypto/cipher.h"
#include "transport/commit.h"

struct encryption {
    struct host *host;
    struct keys *keys;
};

static void
pass_on(void *arg, struct envelope *envelope)
{
    const struct encryption *self = arg;

    host_post(self->host, "journal", envelope_message(envelope), envelope_body(envelope));
}

/*
 * Encrypt a COMMIT, and pass it on. The content of a renamed file gets the key of its new account.
 */
static void
send_encrypted(const struct encryption *self, struct message message, struct body *take)
{
    struct message_commit *m = &message.commit;
    char *path = view_dup(m->path), *to = view_dup(m->to);
    struct bytes encrypted = { NULL, 0, 0 };
    struct attributes attributes;

    attributes_fill(&attributes, m->attributes);
    attributes_encrypt(self->keys, path, &attributes);
    m->attributes = attributes_view(&attributes);
    if (m->has_content) {
        cipher_encrypt(self->keys, m->kind == RENAME ? to : path, body_view(take), &encrypted);
        body_clear(take);
        body_take(take, &encrypted);
        m->is_encrypted = true;
    }
    host_post(self->host, "journal", &message, take);
    free(path);
    free(to);
}

static void
on_commit(void *arg, struct envelope *envelope)
{
    struct encryption *self = arg;

    if (self->keys)
        send_encrypted(self, *envelope_message(envelope), envelope_body(envelope));
    else
        pass_on(self, envelope);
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
    { COMMIT, on_commit },
    { AWAIT, pass_on },
    { CANCEL, pass_on },
    { FINISH, pass_on },
    { RECONFIGURED, pass_on },
};

const struct actor_kind encryption_actor = {
    .name = "encryption",
    .size = sizeof(struct encryption),
    .open = encryption_open,
    .close = encryption_close,
    HANDLERS(handlers),
};
