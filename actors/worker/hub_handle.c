/*
 * The hub's side of handles.  A MOUNT opens a channel from a handle to a worker.
 */
#include "actors/worker/hub_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <utlist.h>

enum { LOOK_MS = 1000 };

static void
drop_held(struct mount *mount)
{
    while (mount->held) {
        struct held *held = mount->held;

        DL_DELETE(mount->held, held);
        envelope_close(&held->envelope);
        free(held);
    }
}

static void
mount_free(struct hub *self, struct mount *mount)
{
    DL_DELETE(self->mounts, mount);
    drop_held(mount);
    body_clear(&mount->peer);
    free(mount->backup);
    free(mount);
}

static void
send_lost(struct hub *self, struct mount *mount, const char *reason)
{
    mount->session = NULL;
    mount->is_lost = true;
    drop_held(mount);
    message_send(zsock_resolve(self->handles), body_view(&mount->peer),
        &(struct message){ .tag = LOST, .lost = { view_of(reason) } }, NULL);
}

static void
send_absent(struct hub *self, struct mount *mount)
{
    char reason[REASON_BYTES];

    keys_explain(self, mount->backup, reason);
    send_lost(self, mount, reason);
}

static void
forward(struct hub *self, const struct mount *mount, struct envelope *envelope)
{
    struct session *session = mount->session;

    link_send(&session->link, zsock_resolve(self->workers), &session->peer, mount->channel,
        envelope_message(envelope), envelope_body(envelope));
}

static struct mount *
mount_of(const struct hub *self, struct view peer)
{
    struct mount *mount;

    DL_FOREACH(self->mounts, mount)
    {
        if (view_equal(body_view(&mount->peer), peer))
            break;
    }
    return mount;
}

static struct mount *
mount_new(struct hub *self, const struct envelope *envelope)
{
    const struct message_mount *m = &envelope_message(envelope)->mount;
    struct mount *mount = mount_of(self, envelope_peer(envelope));

    if (mount)
        mount_free(self, mount);
    mount = memory_new(sizeof *mount);
    body_copy(&mount->peer, envelope_peer(envelope));
    mount->backup = view_dup(m->backup);
    mount->channel = ++self->next_channel;
    mount->is_beside = m->beside;
    DL_APPEND(self->mounts, mount);
    mount->session = session_for(self, mount->backup);
    return mount;
}

/* The worker cannot open the place.  The handle reacts as to a lost worker, and mounts again. */
static void
on_closed(struct hub *self, struct mount *mount, const struct message_closed *m)
{
    char *reason = view_dup(m->reason);

    send_lost(self, mount, reason);
    free(reason);
}

void
handle_receive(struct hub *self, struct envelope **envelope)
{
    const enum message_tag tag = envelope_message(*envelope)->tag;
    struct mount *mount =
        tag == MOUNT ? mount_new(self, *envelope) : mount_of(self, envelope_peer(*envelope));
    struct held *held;

    if (!mount)
        return;
    if (mount->session) {
        forward(self, mount, *envelope);
    } else if (!mount->is_lost && !is_vacant(self, mount->backup)) {
        send_absent(self, mount);
    } else if (!mount->is_lost) {
        held = memory_new(sizeof *held);
        held->envelope = *envelope;
        *envelope = NULL;
        DL_APPEND(mount->held, held);
    }
    if (tag == UNMOUNT)
        mount_free(self, mount);
}

void
handle_answer(struct hub *self, const struct session *session, struct parcel *parcel)
{
    struct envelope *envelope = parcel_open(parcel);
    const struct message *message = envelope ? envelope_message(envelope) : NULL;
    struct mount *mount;

    DL_FOREACH(self->mounts, mount)
    {
        if (mount->session == session && mount->channel == parcel->channel)
            break;
    }
    if (mount && message && message->tag == CLOSED)
        on_closed(self, mount, &message->closed);
    else if (mount && message && strcmp(message_sender(message->tag), "WORKER") == 0)
        message_send(zsock_resolve(self->handles), body_view(&mount->peer), message,
            envelope_body(envelope));
    envelope_close(&envelope);
}

void
handles_serve(struct hub *self, struct session *session)
{
    struct mount *mount;

    DL_FOREACH(self->mounts, mount)
    {
        if (mount->session || mount->is_lost || strcmp(mount->backup, session->backup) != 0)
            continue;
        mount->session = session;
        while (mount->held) {
            struct held *held = mount->held;

            DL_DELETE(mount->held, held);
            forward(self, mount, held->envelope);
            envelope_close(&held->envelope);
            free(held);
        }
    }
}

void
handles_lose(struct hub *self, const struct session *session, const char *reason)
{
    struct mount *mount;

    DL_FOREACH(self->mounts, mount)
    {
        if (mount->session == session)
            send_lost(self, mount, reason);
    }
}

/* A message to a handle fails if the process of the handle has ended. */
static bool
is_connected(struct hub *self, const struct mount *mount)
{
    return message_send(zsock_resolve(self->handles), body_view(&mount->peer),
        &(struct message){ .tag = JOINED, .joined = { mount->session->instance } }, NULL);
}

/* A killed program sends no UNMOUNT, so the hub sends the UNMOUNT instead. */
static void
look_after(struct hub *self, struct mount *mount)
{
    struct session *session = mount->session;

    if (!mount->is_beside || !session || is_connected(self, mount))
        return;
    link_send(&session->link, zsock_resolve(self->workers), &session->peer, mount->channel,
        &(struct message){ .tag = UNMOUNT, .unmount = { view_of(mount->backup) } }, NULL);
    mount_free(self, mount);
}

static void
look_after_others(struct hub *self)
{
    struct mount *mount, *next;

    if (clock_ms() < self->look_ms)
        return;
    self->look_ms = clock_ms() + LOOK_MS;
    DL_FOREACH_SAFE(self->mounts, mount, next)
    {
        look_after(self, mount);
    }
}

void
handles_tick(struct hub *self)
{
    struct mount *mount;

    look_after_others(self);

    DL_FOREACH(self->mounts, mount)
    {
        if (!mount->session && !mount->is_lost && !is_vacant(self, mount->backup))
            send_absent(self, mount);
    }
}

void
handles_free(struct hub *self)
{
    while (self->mounts)
        mount_free(self, self->mounts);
}
