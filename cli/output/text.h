#ifndef CLI_OUTPUT_TEXT_H
#define CLI_OUTPUT_TEXT_H

/*
 * text - prints names and sentences from outside safely, and formats counts, durations and times
 * for people.
 *
 * A name may contain any bytes.  A control character could move the cursor or forge a line, also
 * in a log or a mail, so it becomes \xHH.  Only a listing in a file or a pipe has the unchanged name,
 * for the next program.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "base/names/size.h"

bool text_is_terminal(FILE *);

void text_print(FILE *, const char *);
/* Format a line, print the line like text_print(), and add a newline. */
void text_line(FILE *, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* The same for a line of a listing, which a script may read. */
void text_listing(const char *format, ...) __attribute__((format(printf, 1, 2)));
/*
 * Like text_line(), for a message that suggests commands. Each is adapted, for example with sudo, so that
 * this user can run it as printed (base/health/remedy.h).
 */
void text_advice(FILE *, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Print at most `characters` characters, always escaped; for a line that is redrawn. */
void text_print_cut(FILE *, const char *, size_t characters);

enum { TEXT_FIELD_BYTES = 40 };

/* Write a count as "12,304", and return `into`. */
const char *text_count(uint64_t, char into[TEXT_FIELD_BYTES]);

/* Write a duration as "1:35" or "2:01:35". */
const char *text_duration(uint64_t ms, char into[TEXT_FIELD_BYTES]);

/*
 * Write a local time as "2026-11-22 19:30:01"; with its UTC offset in the hour that repeats when
 * daylight saving time ends.
 */
const char *text_time(uint64_t wall_ns, char into[TEXT_FIELD_BYTES]);
/* The same with the fraction that --at needs to arrive at exactly this time; not for sentences. */
const char *text_moment(uint64_t wall_ns, char into[TEXT_FIELD_BYTES]);

/*
 * colour - prints a state in green (good), yellow (in progress) or red (needs a person).
 *
 * Only a terminal gets colours.  $NO_COLOR (no-color.org) and TERM=dumb switch the colours off.
 */

/* Print the state, and blanks up to `width`.  An unknown state has no colour. */
void colour_print(FILE *, const char *state, int width);

#endif
