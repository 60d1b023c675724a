#ifndef ACTORS_READER_PATTERN_H
#define ACTORS_READER_PATTERN_H

/*
 * pattern - runs a client's regular expression without stopping the thread for long.
 *
 * The limits of PCRE2 count steps, and a single step may scan a whole line.
 * So a match within these limits can take seconds.  Therefore the expression has callouts,
 * and a callout does two things:
 *
 *     pause      other work gets its turn, in the middle of the match
 *     give up    if all matches together took more than a fixed time plus a time for each byte
 */

#define PCRE2_CODE_UNIT_WIDTH 8

#include "base/view.h"

#include <pcre2.h>

struct pause {
    bool (*take)(void *context); /* may wait; false: give up.  NULL: no pauses */
    void *context;
};

enum pattern_result { PATTERN_MATCHES, PATTERN_FAILS, PATTERN_GAVE_UP };

struct pattern;

/* The work between two callouts of the code must be linear.  `modes`: of pcre2_jit_compile(). */
struct pattern *pattern_new(pcre2_code *take_code, uint32_t modes, struct pause);
void pattern_free(struct pattern **);

/* `options`: of pcre2_match().  A partial match counts as a match. */
enum pattern_result pattern_match(struct pattern *, struct view text, uint32_t options);

#endif
