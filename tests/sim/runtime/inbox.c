/*
 * inbox - the supervisor's inbox, which replaces actors/runtime/inbox.c, and signals.
 */
#include "actors/runtime/actor.h"

#include "base/memory.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/runtime/host.h"
#include "tests/sim/runtime/mail.h"

#include <signal.h>
#include <string.h>
#include <unistd.h>

struct inbox {
    struct sim_mailbox *mailbox;
    char name[SIM_NAME_BYTES];
};

static bool has_signal;

static uint64_t
earliest(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

struct inbox *
inbox_open(const char *name)
{
    struct inbox *inbox = memory_new(sizeof *inbox);

    snprintf(inbox->name, sizeof inbox->name, "%s", name);
    inbox->mailbox = sim_mailbox(name);
    sim_mailbox_open(inbox->mailbox);
    return inbox;
}

struct envelope *
inbox_wait(struct inbox *inbox, int also_readable_fd, int timeout_ms)
{
    const uint64_t now_ns = sim_now_ns();
    const uint64_t until_ns =
        timeout_ms < 0 ? UINT64_MAX : now_ns + (uint64_t) timeout_ms * 1000000;
    struct envelope *envelope = NULL;

    do {
        envelope = sim_mail_take(inbox->mailbox);
        if (!envelope && has_signal && also_readable_fd >= 0) {
            has_signal = false;
            return NULL;
        }
    } while (!envelope &&
        (sim_pass(earliest(until_ns, sim_mail_due_ns(inbox->mailbox))) || sim_now_ns() < until_ns));
    return envelope;
}

void
inbox_post(struct inbox *inbox, const char *to, const struct message *message,
    struct body *take_body)
{
    sim_post(sim_mailbox(to), view_of(inbox->name), false, message, take_body);
}

void
inbox_close(struct inbox **inbox)
{
    if (!*inbox)
        return;
    sim_mailbox_close((*inbox)->mailbox);
    free(*inbox);
    *inbox = NULL;
}

void
sim_signal(int signal)
{
    has_signal = true;
    kill(getpid(), signal);
}
