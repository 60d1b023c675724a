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
 *
 * But callouts are slow, and turn off optimizations: with callouts, a.*b is quadratic.  So a caller
 * may first try the plain expression, which a timer cuts off after a short time.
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

/* Take code whose work between two callouts is linear.  `modes`: of pcre2_jit_compile(). */
struct pattern *pattern_new(pcre2_code *take_code, uint32_t modes, struct pause);
/* Add the same expression without callouts, for pattern_try(). */
void pattern_add_plain(struct pattern *, pcre2_code *take_code);
void pattern_free(struct pattern **);

/* Match, with the options of pcre2_match().  A partial match counts as a match. */
enum pattern_result pattern_match(struct pattern *, struct view text, uint32_t options);

/*
 * Run `compute` under the rules of base/system/cutoff.h.  Meanwhile pattern_match() uses the plain
 * expression.  False: `compute` has not finished.
 */
bool pattern_try(struct pattern *, void (*compute)(void *), void *arg);

#endif
