#ifndef CLIENT_CONFINE_H
#define CLIENT_CONFINE_H

/*
 * confine - keeps listings and searches within what a user with limited rights may see. The gateway
 * sets this on a connection before it serves a request. Not part of the installed library.
 */

#include "client/knarr.h"

/*
 * In the following calls of knarr_list, knarr_glob, knarr_grep and knarr_changes, the server does
 * not enter the directories of other users and of unfinished uploads.
 */
void session_confine(struct knarr *, bool is_confined);

#endif
