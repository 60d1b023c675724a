#ifndef ACTORS_READER_GREP_H
#define ACTORS_READER_GREP_H

/*
 * grep - find the lines of a byte stream that match a regular expression.
 *
 *     scan_init ──▶ scan_next ──SCAN_HUNGRY──▶ scan_room, scan_feed ─┐
 *                       ▲ └────▶ SCAN_OVER                           │
 *                       └────────────────────────────────────────────┘
 *
 * A scan holds SCAN_BYTES of a file at a time, and searches only that much of a longer line. A scan
 * can resume at the position of an earlier scan. A file with a NUL in its first 8 KiB is binary and
 * has no lines.
 *
 * The expression is Perl-compatible and uses UTF-8. Invalid UTF-8 never matches, but is harmless.
 * The work is limited: see pattern.h. \C and \X are refused.
 */

#include "actors/reader/pattern.h"
#include "base/outcome.h"
#include "base/view.h"

#include <stdint.h>

enum {
    SCAN_BYTES = 64 << 10,
    MATCH_TEXT_MAX = 1024,   /* reported bytes of a matching line */
    GREP_PATTERN_MAX = 4096, /* bytes */
};

/* INVALID_ARGUMENT: the report has PCRE2's message and the position. */
enum outcome grep_compile(struct pattern **, struct view text, bool ignore_case, struct pause,
    struct report *);

/* A position in a file; all zeros at the start. */
struct position {
    uint64_t offset;
    uint64_t line;    /* number of the line at `offset`, from 0 */
    bool is_skipping; /* skipping the rest of a line that was too long */
};

enum scan_step {
    SCAN_MATCH,
    SCAN_HUNGRY, /* call scan_feed */
    SCAN_PAUSE,  /* some lines were searched; call again */
    SCAN_OVER,
    SCAN_GAVE_UP, /* a line exceeded the limits */
};

struct scan {
    struct position position; /* of the first unprocessed byte */

    /* Valid after SCAN_MATCH, until the next call. */
    struct position match; /* of the line */
    struct view text;

    struct pattern *pattern;
    char *bytes;
    size_t at, used;
    bool is_at_end;
    enum scan_step step; /* the latest */
};

void scan_init(struct scan *, struct pattern *, const struct position *);
void scan_fini(struct scan *);
enum scan_step scan_next(struct scan *);
/* Returns the buffer and its size for the next read. Read the file at scan_offset(). */
void *scan_room(struct scan *, size_t *bytes);
uint64_t scan_offset(const struct scan *);
void scan_feed(struct scan *, size_t bytes, bool is_at_end);

#endif
