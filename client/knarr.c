/*
 * knarr - opens and closes a connection.
 */

#include "client/result.h"

#include "base/memory.h"
#include "client/confine.h"
#include "client/context.h"

#include <errno.h>

enum { TIMEOUT_MS = 30000 };

static char *
copy_of(const char *text, const char *otherwise)
{
    text = text ? text : otherwise;
    return memory_copy(text, strlen(text));
}

static struct knarr *
session_new(const char *endpoint, const struct knarr_identity *identity)
{
    struct knarr *self = memory_new(sizeof *self);

    self->endpoint = copy_of(endpoint, "");
    self->nodes = strchr(self->endpoint, ',') && strstr(strchr(self->endpoint, ','), "://")
        ? copy_of(endpoint, "")
        : NULL;
    self->account = copy_of(identity->account, "");
    self->user = copy_of(identity->user, "");
    self->client = copy_of(identity->client, "libknarr " KNARR_VERSION);
    self->server_key = copy_of(identity->server_key, "");
    self->public_key = copy_of(identity->public_key, "");
    self->secret_key = copy_of(identity->secret_key, "");
    self->timeout_ms = identity->timeout_ms ? identity->timeout_ms : TIMEOUT_MS;
    body_init(&self->last_body);
    self->context = context_take();
    return self;
}

/* In a cluster, the new session asks the node first that the other one has found to lead. */
struct knarr *
session_duplicate(const struct knarr *other)
{
    char *endpoint = other->nodes ? memory_print("%s,%s", other->endpoint, other->nodes)
                                  : copy_of(other->endpoint, "");
    struct knarr *self = session_new(endpoint,
        &(struct knarr_identity){ .account = other->account,
            .user = other->user,
            .client = other->client,
            .server_key = other->server_key,
            .public_key = other->public_key,
            .secret_key = other->secret_key,
            .timeout_ms = other->timeout_ms });

    self->is_confined = other->is_confined;
    self->is_proxy = other->is_proxy;
    self->visitor = other->visitor;
    free(endpoint);
    return self;
}

/* Connect a new session, or free it. */
static struct knarr *
connect_new(struct knarr *self, struct knarr_result *result)
{
    struct report report;
    enum outcome outcome;

    result_init(result);
    outcome = self->context ? session_open(self, &report)
                            : report_errno(&report, errno, "no ZeroMQ context");
    if (result_report(result, outcome, &report) != KNARR_DONE)
        knarr_close(&self);
    return self;
}

struct knarr *
knarr_open(const char *endpoint, const struct knarr_identity *identity, struct knarr_result *result)
{
    static const struct knarr_identity defaults = { .client = NULL };

    return connect_new(session_new(endpoint, identity ? identity : &defaults), result);
}

struct knarr *
session_open_for(const char *endpoint, const struct knarr_identity *identity,
    struct visitor visitor, struct knarr_result *result)
{
    struct knarr *self = session_new(endpoint, identity);

    self->is_proxy = true;
    self->visitor = visitor;
    return connect_new(self, result);
}

struct knarr *
session_duplicate_for(const struct knarr *other, struct visitor visitor)
{
    struct knarr *self = session_duplicate(other);

    self->is_proxy = true;
    self->visitor = visitor;
    return self;
}

bool
session_is_for(const struct knarr *self, struct visitor visitor)
{
    return self->visitor.kind == visitor.kind && self->visitor.local_user == visitor.local_user;
}

void
knarr_close(struct knarr **knarr)
{
    struct knarr *self = *knarr;

    if (!self)
        return;
    session_close(self);
    body_clear(&self->last_body);
    context_return(&self->context);
    free(self->endpoint);
    free(self->nodes);
    free(self->account);
    free(self->user);
    free(self->client);
    free(self->server_key);
    free(self->public_key);
    explicit_bzero(self->secret_key, strlen(self->secret_key));
    free(self->secret_key);
    free(self);
    *knarr = NULL;
}

const char *
knarr_server(const struct knarr *self)
{
    return self->server;
}
