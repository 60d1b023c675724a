/*
 * A backup with a rate limit fetches content in small pieces, one piece at a time. A paused backup
 * fetches no content. So the limits of actors/journal/control/gate.c also hold within one file.
 *
 * The bodies of APPLYs count, too. Fetched content gets the rest of the rate.
 */

#include "actors/store/store_internal.h"

#include "base/clock.h"

enum { PIECES_PER_S = 10, PIECE_BYTES_MIN = 4096 };

void
on_pace(void *arg, struct envelope *envelope)
{
    const struct message_pace *m = &envelope_message(envelope)->pace;
    struct pace *pace = &((struct store *) arg)->pace;

    rate_set(&pace->rate, m->rate);
    pace->is_paused = m->paused;
}

bool
pace_delays(struct apply *apply)
{
    struct pace *pace = &apply->store->pace;

    apply->is_delayed = pace->is_paused || pace->rate.bytes_per_s > 0;
    pace->has_delayed |= apply->is_delayed;
    return apply->is_delayed;
}

void
pace_charge(struct store *self, struct envelope *envelope)
{
    const struct message *message = envelope_message(envelope);

    if (self->pace.rate.bytes_per_s > 0)
        rate_charge(&self->pace.rate, body_view(envelope_body(envelope)).length, clock_ms());
    if (message->tag == CHUNK && message->chunk.attempt == self->pace.attempt)
        self->pace.attempt = 0;
}

void
pace_work(struct store *self)
{
    struct pace *pace = &self->pace;
    const uint64_t rate = pace->rate.bytes_per_s, piece = rate / PIECES_PER_S;

    if (!pace->has_delayed || pace->is_paused || (rate > 0 && pace->attempt != 0))
        return;
    if (clock_ms() < rate_due_ms(&pace->rate)) {
        host_wake_at(self->host, rate_due_ms(&pace->rate));
        return;
    }
    for (struct apply *apply = self->fetching; apply; apply = apply->hh.next) {
        if (!apply->is_delayed)
            continue;
        apply->is_delayed = false;
        if (rate == 0) {
            send_fetch(apply, apply->path, UINT64_MAX);
            continue;
        }
        pace->attempt = apply->change.seq;
        send_fetch(apply, apply->path, piece > PIECE_BYTES_MIN ? piece : PIECE_BYTES_MIN);
        return;
    }
    pace->has_delayed = false;
}
