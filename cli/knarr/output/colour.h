#ifndef CLI_KNARR_OUTPUT_COLOUR_H
#define CLI_KNARR_OUTPUT_COLOUR_H

/*
 * colour - prints a state in green (good), yellow (in progress) or red (needs a person).
 *
 * Only a terminal gets colours.  $NO_COLOR (no-color.org) and TERM=dumb switch the colours off.
 */

#include <stdio.h>

/* Blanks fill the state up to `width`.  An unknown state has no colour. */
void colour_print(FILE *, const char *state, int width);

#endif
