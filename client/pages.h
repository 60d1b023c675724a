#ifndef CLIENT_PAGES_H
#define CLIENT_PAGES_H

/*
 * pages - sends a request to the server and reads its answer, page by page if it is long. Most
 * calls of the library are built on this, and so are the commands that send messages of their own.
 * The names in capitals are messages (docs/reference/protocol.md).
 *
 * The request contains a position (`after`), and each PAGE contains the position of the next page.
 * No request is open between two pages, so the caller may take time, stop, or use the connection.
 */

#include "client/result.h"

enum { PAGE_ENTRIES = 1000 };

enum page_step { READ_ON, READ_NO_MORE, READ_MALFORMED };

/* Copies of texts for a callback, with a NUL at the end. They are valid until `each` returns. */
struct texts;

const char *texts_add(struct texts *, struct view);

struct pages {
    struct knarr *session;
    struct message request; /* gets its `id` from pages_read */
    struct view *after;     /* the position in `request`; NULL: the answer has a single page */
    /* Is called for each message in the body of a page. */
    enum page_step (*each)(void *context, const struct message *, struct texts *);
    void *context;
    struct knarr_cursor *cursor; /* not NULL: read a single page, and then move this cursor */
    char *position;              /* the text of `after`, owned by pages_read */
};

/* Send the request again and again, until the last page has come or `each` stops the reading. */
enum knarr_outcome pages_read(struct pages *, struct knarr_result *);

/* Send a request that gets an ANSWER, and no page. */
enum knarr_outcome pages_ask(struct knarr *, const struct message *, struct knarr_result *);

/* Like pages_ask(), for a change that may wait for backups. `waits`: as in its write options. */
enum knarr_outcome pages_change(struct knarr *, const struct message *, bool waits,
    struct knarr_result *);

/*
 * Call after the answer to a change, while no request is open. If a restart has cut the wait for
 * backups short, wait at the next server. Returns the final outcome of the result.
 */
enum knarr_outcome pages_resume_wait(struct knarr *, bool waits, struct knarr_result *);

static inline enum page_step
read_on_if(bool is_wanted)
{
    return is_wanted ? READ_ON : READ_NO_MORE;
}

#endif
