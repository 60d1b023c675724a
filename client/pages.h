#ifndef CLIENT_PAGES_H
#define CLIENT_PAGES_H

/*
 * pages - long answers, requested page by page.
 *
 * The request contains a position (`after`), and each PAGE contains the position of the next page.
 * No request is open between two pages, so the caller may take time, stop, or use the connection.
 */

#include "client/result.h"

enum { PAGE_ENTRIES = 1000 };

enum reading { READ_ON, READ_NO_MORE, READ_GARBLED };

struct pages {
    struct knarr *session;
    struct message request;
    uint64_t *id;       /* the number in `request` */
    struct view *after; /* the position in `request`; NULL: the answer has a single page */
    enum reading (*each)(void *context, const struct message *);
    void *context;
    char *place; /* the text of `after`, owned by pages_read */
};

enum knarr_outcome pages_read(struct pages *, struct knarr_result *);

/* Copies of texts for a callback, with a NUL at the end. texts_free() frees all copies. */
enum { TEXTS_MAX = 8 };

struct texts {
    char *at[TEXTS_MAX];
    size_t count;
};

const char *texts_add(struct texts *, struct view);
void texts_free(struct texts *);

#endif
