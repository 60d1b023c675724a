#include "client/news.h"

#include "client/session_internal.h"

#include <assert.h>

void
news_become_monitor(struct knarr *self)
{
    self->is_monitor = true;
    session_close(self); /* the next request greets again */
}

/* Any message counts as news, and stays in the socket: the next request also handles a LEAVING. */
bool
news_await(struct knarr *self, struct pollfd *others, size_t count, int timeout_ms)
{
    zmq_pollitem_t items[NEWS_OTHERS_MAX + 2] = { { .socket = NULL } }, *own = items + count;
    const bool had_news = self->has_news;

    assert(count <= NEWS_OTHERS_MAX);
    for (size_t i = 0; i < count; i++)
        items[i] = (zmq_pollitem_t){ .fd = others[i].fd, .events = ZMQ_POLLIN };
    own[0] = (zmq_pollitem_t){ .socket = self->socket, .events = ZMQ_POLLIN };
    own[1] = (zmq_pollitem_t){ .socket = self->monitor, .events = ZMQ_POLLIN };
    zmq_poll(items, (int) count + (self->socket ? 2 : 0), had_news ? 0 : timeout_ms);
    for (size_t i = 0; i < count; i++)
        others[i].revents = items[i].revents ? POLLIN : 0;
    if (own[1].revents)
        session_read_events(self);
    self->has_news = false;
    return had_news || own[0].revents || self->is_lost;
}
