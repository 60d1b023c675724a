/*
 * handoff - what a server that restarts itself leaves to its next process, so that nobody notices.
 *
 *     the gateways' listeners   New connections wait in the backlog, and are not refused.
 *     the router's listener     A client gives up after 3 s without a connection, but waits its whole
 *                               timeout for a server that is slow to greet it. The next process
 *                               closes this socket just before its router binds the endpoint.
 *     the folders' watchers     They keep their events. A new watcher would have to compare the whole
 *                               folder, and would hold the removals that nobody has seen.
 *
 * Descriptors and children survive an exec, so a JSON object in the environment only has to name
 * them. A node that changes its role leaves nothing, because a load balancer needs the refusal.
 */
#include "actors/server/server.h"

#include "base/memory.h"
#include "base/system/listener.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#define HANDOFF "KNARR_HANDOFF"

void
handoff_collect(struct server *s)
{
    s->handoff = json_pack("{s:i, s:o, s:o}", "endpoint", listener_share(s->conf->endpoint),
        "gateways", gateways_hand_over(s->gateways), "watchers", watchers_hand_over(s));
    s->router_args.is_restarting = true;
}

static int
endpoint_of(json_t *handoff)
{
    int listener = -1;

    json_unpack(handoff, "{s:i}", "endpoint", &listener);
    return listener;
}

/* Only our own next process may inherit the listeners, and no child of either process. */
static void
set_flags(json_t *handoff, int flags)
{
    const json_t *gateways = json_object_get(handoff, "gateways");

    fcntl(endpoint_of(handoff), F_SETFD, flags);
    for (size_t i = 0; i < json_array_size(gateways); i++) {
        int listener = -1;

        json_unpack(json_array_get(gateways, i), "[i]", &listener);
        fcntl(listener, F_SETFD, flags);
    }
}

char *
handoff_pass(const struct server *s)
{
    char *text = json_dumps(s->handoff, JSON_COMPACT);
    char *variable = text ? memory_print(HANDOFF "=%s", text) : NULL;

    if (variable)
        set_flags(s->handoff, 0);
    free(text);
    return variable;
}

void
handoff_take(struct server *s)
{
    const char *text = getenv(HANDOFF);

    s->handoff = text ? json_loads(text, 0, NULL) : NULL;
    unsetenv(HANDOFF);
    if (!s->handoff)
        return;
    set_flags(s->handoff, FD_CLOEXEC);
    gateways_take_over(s->gateways, json_object_get(s->handoff, "gateways"));
    watchers_take_over(s, json_object_get(s->handoff, "watchers"));
}

void
handoff_end(struct server *s)
{
    if (endpoint_of(s->handoff) >= 0)
        close(endpoint_of(s->handoff));
    json_decref(s->handoff);
    s->handoff = NULL;
}
