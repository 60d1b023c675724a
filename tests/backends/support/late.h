#ifndef TESTS_BACKENDS_LATE_H
#define TESTS_BACKENDS_LATE_H

/*
 * late - a service that carries requests out late, and the time.  It is in place of backends/s3/request/http.c, has one file,
 * "/a", and perhaps an object in a directory of that name; and it heeds no conditions, as some do.
 *
 *     struct backend *store = late_open(false);
 *     late.loses_next = true;
 *     late_make(store, '1');         a request without an answer, and then its repeat
 *     late_pass(LONG_MS);             the first one is carried out, too
 *     check(late.file == '1');
 */

#include "backends/backend.h"
#include "backends/s3/s3_object.h"

enum {
    TURN_MS = 10,
    LATE_MS = 4000,
    COPY_MS = 100000, /* of a large file */
    LONG_MS = 60000,
    LARGE_BYTES = 1 << 30,
    PART_BYTES = 32 << 20 /* where parts are held; else a part has a byte */
};

struct late {
    const struct backend_kind *kind;
    uint64_t now_ms;

    char file; /* its content; 0: there is none */
    const char
        *inside; /* the one object in the directory "/a", or "", its marker; NULL: there is none */
    uint64_t hidden_ms; /* until then it cannot be removed */
    bool is_large, is_copied_in_parts;
    bool loses_next, goes_down; /* after that */
    bool holds_parts;           /* takes them, and says nothing */

    /* To the file; what it is told to be, it is when that is complete. */
    struct {
        bool is_open, is_complete;
        char mode[32], mtime[32], part_bytes[32];
        int64_t done_s;                                /* when it was complete */
        char tags[4][S3_TAG_BYTES], tag[S3_TAG_BYTES]; /* of parts that were sent, and of all */
        unsigned parts;
    } upload;
};

extern struct late late;

void late_pass(uint64_t ms);
struct backend *late_open(bool is_primary);
void late_turns(struct backend *, uint64_t ms);

/* A change of the file, or of what its path says, to its end. */
enum outcome late_try(struct backend *, struct change, const char *content);
void late_do(struct backend *, struct change, const char *content); /* it must be done */
/* The file has this content, or is gone; as far as this handle can tell. */
void late_make(struct backend *, char content);
void late_ended(struct change *, enum outcome, const struct report *);

#endif
