#ifndef CLIENT_NEWS_H
#define CLIENT_NEWS_H

/*
 * news - lets a client sleep until the server has something new, instead of asking again and again.
 * Not part of the installed library.
 *
 * Two kinds of connections get news. The watcher of a folder (client/folder.h) is woken by new
 * orders and settings after each of its reports. A monitor, such as the gateway's, is woken by the
 * first change of a file after each of its requests. The news only says that it is time to ask.
 */

#include "client/knarr.h"

#include <poll.h>

enum { NEWS_OTHERS_MAX = 2 };

/* Make this connection a monitor, from its next request on. */
void news_become_monitor(struct knarr *);

/*
 * Like poll() for input on at most NEWS_OTHERS_MAX descriptors, but news also ends the wait.  True:
 * there was news since the last call, or the connection has ended.  The caller must then send a
 * request.
 */
bool news_await(struct knarr *, struct pollfd *others, size_t count, int timeout_ms);

#endif
