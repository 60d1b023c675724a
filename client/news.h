#ifndef CLIENT_NEWS_H
#define CLIENT_NEWS_H

/*
 * news - lets a client sleep until the server has something new, instead of asking again and again.
 * Not part of the installed library.
 *
 * A watcher hears of new orders and settings after each report (client/folder.h).  A monitor hears
 * of the next change of a file after each request.
 */

#include "client/knarr.h"

#include <poll.h>

enum { NEWS_OTHERS_MAX = 2 };

void news_become_monitor(struct knarr *);

/*
 * Like poll() for the descriptors `others`, but news also ends the wait.  True: there was news since
 * the last call, or the connection has ended.  The caller must then send a request.
 */
bool news_await(struct knarr *, struct pollfd *others, size_t count, int timeout_ms);

#endif
