#ifndef ACTORS_READER_GREP_H
#define ACTORS_READER_GREP_H

/*
 * grep - finds the lines of a byte stream that match a regular expression, for a client's search
 * (search.h).
 *
 *     grep_init ──▶ grep_next ──GREP_NEEDS_INPUT──▶ grep_buffer, grep_feed ─┐
 *                       ▲ └────▶ GREP_OVER                                  │
 *                       └───────────────────────────────────────────────────┘
 *
 * A grep holds GREP_BUFFER_BYTES of a file at a time, and searches only that much of a longer line.
 * A grep can resume at the position of an earlier grep. A file with a NUL in its first 8 KiB is
 * binary and has no lines.
 *
 * The expression is Perl-compatible and uses UTF-8. Invalid UTF-8 never matches, but is harmless.
 * The work is limited: see pattern.h. \C and \X are refused.
 */

#include "actors/reader/pattern.h"
#include "base/outcome.h"
#include "base/view.h"

#include <stdint.h>

enum {
    GREP_BUFFER_BYTES = 64 << 10,
    MATCH_TEXT_MAX = 1024,   /* reported bytes of a matching line */
    GREP_PATTERN_MAX = 4096, /* bytes */
    GREP_STOPS_MAX = 64,
};

/* Compile a pattern. INVALID_ARGUMENT: the report has PCRE2's message and the position. */
enum outcome grep_compile(struct pattern **, struct view text, bool ignore_case, struct pause,
    struct report *);

/* A position in a file; all zeros at the start. */
struct grep_position {
    uint64_t offset;
    uint64_t line;    /* number of the line at `offset`, from 0 */
    bool is_skipping; /* skipping the rest of a line that was too long */
};

enum grep_step {
    GREP_MATCH,
    GREP_NEEDS_INPUT, /* call grep_feed */
    GREP_PAUSE,       /* some lines were searched; call again */
    GREP_OVER,
    GREP_GAVE_UP, /* a line exceeded the limits */
};

/* Where a call of grep_next() ends. The other fields are as in struct grep. */
struct grep_stop {
    enum grep_step step;
    struct grep_position position, match;
    struct view text;
    size_t at;
};

struct grep {
    struct grep_position position; /* of the first unprocessed byte */

    /* Valid after GREP_MATCH, until the next call. */
    struct grep_position match; /* of the line */
    struct view text;

    struct pattern *pattern;
    char *bytes;
    size_t at, used;
    bool is_at_end;
    struct grep_stop
        stops[GREP_STOPS_MAX]; /* found ahead, because a timer for each costs too much */
    size_t stop_count, stops_taken;
    size_t lines_max; /* between two pauses */
};

void grep_init(struct grep *, struct pattern *, const struct grep_position *);
void grep_fini(struct grep *);
enum grep_step grep_next(struct grep *);
/* Return the buffer and its size for the next read. Read the file at grep_offset(). */
void *grep_buffer(struct grep *, size_t *bytes);
uint64_t grep_offset(const struct grep *);
void grep_feed(struct grep *, size_t bytes, bool is_at_end);

#endif
