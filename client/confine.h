#ifndef CLIENT_CONFINE_H
#define CLIENT_CONFINE_H

/*
 * confine - keeps listings and searches within what a user with limited rights may see. The gateway
 * sets this on a connection before it serves a request. Not part of the installed library.
 */

#include "base/privacy.h"
#include "client/knarr.h"

/* Like knarr_open(), but the session reaches only the private folders that this visitor may reach. */
struct knarr *session_open_for(const char *endpoint, const struct knarr_identity *, struct visitor,
    struct knarr_result *);
/* Return a second session for this visitor. It connects at its first request. */
struct knarr *session_duplicate_for(const struct knarr *, struct visitor);
bool session_is_for(const struct knarr *, struct visitor);

/*
 * In the following calls of knarr_list, knarr_glob, knarr_grep and knarr_changes, the server does
 * not enter the directories of other users and of unfinished uploads.
 */
void session_confine(struct knarr *, bool is_confined);

#endif
