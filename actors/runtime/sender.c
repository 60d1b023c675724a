#include "actors/runtime/sender.h"

#include "actors/runtime/curve.h"
#include "base/names/host.h"

#include <sys/wait.h>

/* Return true for a child of this process, and for a process that has already ended. */
static bool
may_be_child(pid_t process)
{
    siginfo_t state;

    return waitid(P_PID, (id_t) process, &state, WEXITED | WNOHANG | WNOWAIT) == 0 ||
        (kill(process, 0) != 0 && errno == ESRCH);
}

const char *
sender_address(const struct envelope *envelope)
{
    return host_unmapped(envelope_property(envelope, "Peer-Address"));
}

bool
sender_is_owner(const struct envelope *envelope)
{
    const char *key = envelope_property(envelope, "User-Id");
    unsigned user;

    if (sscanf(sender_address(envelope), "localhost:%u:", &user) == 1)
        return user == 0 || user == geteuid();
    return *key && streq(key, curve_gateway_key()->server);
}

struct visitor
sender_visitor(const struct envelope *envelope, bool has_keys)
{
    unsigned user;

    if (has_keys && *envelope_property(envelope, "User-Id"))
        return (struct visitor){ .kind = VISITOR_ALL };
    if (sscanf(sender_address(envelope), "localhost:%u:", &user) == 1)
        return (struct visitor){ VISITOR_LOCAL, user };
    return (struct visitor){ .kind = VISITOR_NOBODY };
}

bool
sender_may_be_gateway(const struct envelope *envelope)
{
    const char *key = envelope_property(envelope, "User-Id");
    int process = 0; /* also for a peer in another namespace */

    sscanf(sender_address(envelope), "localhost:%*u:%*u:%d", &process);
    return (*key && streq(key, curve_gateway_key()->public)) ||
        (process > 0 && may_be_child(process));
}
