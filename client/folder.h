#ifndef CLIENT_FOLDER_H
#define CLIENT_FOLDER_H
/*
 * folder - a program that keeps a URI up to date reports to the server. A trouble is a finding.
 */
#include "client/knarr.h"
#include "transport/folder.h"
#include "transport/message.h"

enum knarr_outcome folder_tell(struct knarr *, const char *uri, enum folder_action,
    const char *trouble, struct message_known_folder *, struct knarr_result *);

#endif
