#ifndef CLIENT_CONFINE_H
#define CLIENT_CONFINE_H

/*
 * confine - searches for a user with limited rights.  Not part of the installed library.
 */

#include "client/knarr.h"

/*
 * In the following calls of knarr_list, knarr_glob, knarr_grep and knarr_changes, the server does
 * not enter the directories of other users and of unfinished uploads.
 */
void session_confine(struct knarr *, bool is_confined);

#endif
