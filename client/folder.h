#ifndef CLIENT_FOLDER_H
#define CLIENT_FOLDER_H
/*
 * folder - a program that keeps a URI up to date reports to the server.
 */
#include "base/health/health.h"
#include "client/knarr.h"
#include "transport/folder.h"
#include "transport/message.h"

/* A problem for the verdict. */
struct folder_trouble {
    enum health_code code;
    char text[FOLDER_TROUBLE_BYTES]; /* "": the folder is well */
};

/* Formats the text of a trouble. */
struct folder_trouble folder_trouble_of(enum health_code, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

enum knarr_outcome folder_send_report(struct knarr *, const char *uri, enum folder_action,
    struct folder_trouble, struct message_known_folder *, struct knarr_result *);

#endif
