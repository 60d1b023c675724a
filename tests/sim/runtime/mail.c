#include "tests/sim/runtime/mail.h"

#include "base/memory.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/runtime/clock.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <utlist.h>

enum { HOP_NS = 30000 }; /* the maximum delay of a message that is not late */

struct mail {
    struct mail *prev, *next;
    uint64_t due_ns;
    struct envelope *envelope;
};

/* The messages from one sender. */
struct lane {
    struct lane *next;
    struct mail *mail;
    uint64_t last_ns;
    size_t from_length;
    char from[];
};

struct sim_mailbox {
    struct sim_mailbox *next;
    char name[SIM_NAME_BYTES];
    bool is_open, is_closed;
    struct lane *lanes;
    size_t count;
};

static struct sim_mailbox *mailboxes;
static struct random *chance;
static struct sim_delay delay;
static size_t max;

void
sim_mail_use(struct random *random, struct sim_delay given)
{
    chance = random;
    delay = given;
}

void
sim_mail_hurry(void)
{
    delay = (struct sim_delay){ 0 };
}

/* ---- names ----------------------------------------------------------------------------- */

struct sim_mailbox *
sim_mailbox(const char *name)
{
    struct sim_mailbox *found;

    LL_FOREACH(mailboxes, found)
    {
        if (strcmp(found->name, name) == 0)
            return found;
    }
    found = memory_new(sizeof *found);
    snprintf(found->name, sizeof found->name, "%s", name);
    LL_APPEND(mailboxes, found);
    return found;
}

bool
sim_mailbox_open(struct sim_mailbox *mailbox)
{
    if (mailbox->is_open)
        return false;
    mailbox->is_open = true;
    mailbox->is_closed = false;
    return true;
}

void
sim_mailbox_close(struct sim_mailbox *mailbox)
{
    struct lane *lane;

    LL_FOREACH(mailbox->lanes, lane)
    {
        while (lane->mail) {
            struct mail *mail = lane->mail;

            DL_DELETE(lane->mail, mail);
            envelope_close(&mail->envelope);
            free(mail);
        }
    }
    mailbox->count = 0;
    mailbox->is_open = false;
    mailbox->is_closed = true;
}

/* ---- in transit -------------------------------------------------------------------------- */

static struct lane *
lane_of(struct sim_mailbox *mailbox, struct view from)
{
    struct lane *lane;

    LL_FOREACH(mailbox->lanes, lane)
    {
        if (lane->from_length == from.length && memcmp(lane->from, from.at, from.length) == 0)
            return lane;
    }
    lane = memory_new(sizeof *lane + from.length + 1);
    memcpy(lane->from, from.at, from.length);
    lane->from_length = from.length;
    LL_APPEND(mailbox->lanes, lane);
    return lane;
}

static uint64_t
pick_arrival_ns(const struct lane *lane)
{
    uint64_t due_ns = sim_now_ns() + random_below(chance, HOP_NS);

    if (random_chance(chance, delay.late_per_mille))
        due_ns += random_below(chance, delay.late_ms * 1000000);
    return due_ns > lane->last_ns ? due_ns : lane->last_ns;
}

/*
 * Pack a message into an envelope.  An empty body has no frame, so the message arrives without a
 * body.
 */
static struct envelope *
seal(struct view peer, const struct message *message, struct body *take_body)
{
    char header[HEADER_BYTES_MAX];
    const size_t length = message_pack(message, header, sizeof header);
    struct envelope *envelope = NULL;

    if (length > 0) {
        sim_sum_add((struct view){ header, length });
        envelope = envelope_open((struct view){ header, length }, peer, take_body);
        assert(envelope);
    }
    if (take_body)
        body_clear(take_body);
    return envelope;
}

bool
sim_post(struct sim_mailbox *mailbox, struct view from, bool is_client,
    const struct message *message, struct body *take_body)
{
    struct envelope *envelope = seal(is_client ? from : view_of(""), message, take_body);
    struct lane *lane;
    struct mail *mail;

    if (!envelope || mailbox->is_closed) {
        errno = envelope ? EAGAIN : EMSGSIZE;
        envelope_close(&envelope);
        return false;
    }
    lane = lane_of(mailbox, from);
    mail = memory_new(sizeof *mail);
    mail->envelope = envelope;
    mail->due_ns = lane->last_ns = pick_arrival_ns(lane);
    DL_APPEND(lane->mail, mail);
    if (++mailbox->count > max)
        max = mailbox->count;
    return true;
}

uint64_t
sim_mail_due_ns(const struct sim_mailbox *mailbox)
{
    uint64_t due_ns = UINT64_MAX;
    const struct lane *lane;

    LL_FOREACH(mailbox->lanes, lane)
    {
        if (lane->mail && lane->mail->due_ns < due_ns)
            due_ns = lane->mail->due_ns;
    }
    return due_ns;
}

struct envelope *
sim_mail_take(struct sim_mailbox *mailbox)
{
    struct lane *lane, *picked = NULL;
    struct envelope *envelope;
    struct mail *mail;
    uint64_t arrived = 0;

    LL_FOREACH(mailbox->lanes, lane)
    {
        if (lane->mail && lane->mail->due_ns <= sim_now_ns() &&
            random_below(chance, ++arrived) == 0)
            picked = lane;
    }
    if (!picked)
        return NULL;
    mail = picked->mail;
    envelope = mail->envelope;
    DL_DELETE(picked->mail, mail);
    free(mail);
    mailbox->count--;
    sim_trace_message(picked->from, mailbox->name, envelope);
    return envelope;
}

void
sim_mail_arrive(const char *from)
{
    struct sim_mailbox *mailbox;
    struct mail *mail;

    LL_FOREACH(mailboxes, mailbox)
    {
        DL_FOREACH(lane_of(mailbox, view_of(from))->mail, mail)
        {
            mail->due_ns = 0;
        }
    }
}

size_t
sim_mail_peak(void)
{
    return max;
}
