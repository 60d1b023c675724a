#ifndef TESTS_BACKENDS_LATE_H
#define TESTS_BACKENDS_LATE_H

/*
 * late - a fake service that executes requests late, and a fake clock. Replaces
 * backends/s3/request/http.c. The service has one file, "/a", and perhaps one object in a directory
 * of the same name. Like some real services, the fake ignores conditions.
 *
 *     struct backend *store = late_open(false);
 *     late.loses_next = true;
 *     late_make(store, '1');         a request without a response, and then the retry
 *     late_pass(LONG_MS);            the first request is executed, too
 *     check(late.file == '1');
 */

#include "backends/backend.h"
#include "backends/s3/s3_object.h"
#include "tests/backends/support/calls.h"

enum {
    TURN_MS = 10,
    LATE_MS = 4000,
    COPY_MS = 100000, /* of a large file */
    LONG_MS = 60000,
    LARGE_BYTES = 1 << 30,
    PART_BYTES = 32 << 20 /* with holds_parts; otherwise a part has one byte */
};

struct late {
    const struct backend_kind *kind;
    uint64_t now_ms;

    char file;          /* the content; 0: no file */
    const char *inside; /* the only object in directory "/a"; "": the marker; NULL: no object */
    uint64_t hidden_ms; /* `inside` cannot be removed before this time */
    bool is_large, is_copied_in_parts;
    bool loses_next, goes_down; /* goes down after the lost response */
    bool holds_parts;           /* accepts parts, but sends no response */

    /* An upload to the file. The file gets these attributes when the upload completes. */
    struct {
        bool is_open, is_complete;
        char mode[32], mtime[32], part_bytes[32];
        int64_t done_s;                                /* the time of completion */
        char tags[4][S3_TAG_BYTES], tag[S3_TAG_BYTES]; /* of the sent parts; of the whole */
        unsigned parts;
    } upload;
};

extern struct late late;

void late_pass(uint64_t ms);
struct backend *late_open(bool is_primary);
void late_turns(uint64_t ms);

/* Run a change to its end. The change is for the file, unless the change has a path. */
enum outcome late_try(struct backend *, struct change, const char *content);
void late_do(struct backend *, struct change, const char *content); /* must succeed */
/* Write the content or remove the file, as far as this handle can know. */
void late_make(struct backend *, char content);
void late_start(struct errand *, struct backend *, struct change, const char *content);

#endif
