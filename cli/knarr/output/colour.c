#include "cli/knarr/output/colour.h"

#include "cli/knarr/output/text.h"

#include <stdlib.h>
#include <string.h>

enum colour { NONE = 0, RED = 31, GREEN = 32, YELLOW = 33 }; /* SGR codes of ECMA-48 */

static const struct {
    enum colour colour;
    const char *states[8];
} meanings[] = {
    { GREEN, { "idle", "in sync", "acked", "OK", "PASS" } },
    { YELLOW, { "filling", "syncing", "behind", "paused", "pending", "WARN" } },
    { RED, { "stalled", "down", "quarantined", "failed", "NOT WELL", "FAIL" } },
};

static enum colour
colour_of(const char *state)
{
    for (size_t i = 0; i < sizeof meanings / sizeof *meanings; i++)
        for (const char *const *known = meanings[i].states; *known; known++)
            if (strcmp(state, *known) == 0)
                return meanings[i].colour;
    return NONE;
}

static bool
has_colours(FILE *out)
{
    const char *refusal = getenv("NO_COLOR"), *terminal = getenv("TERM");

    return text_is_terminal(out) && !(refusal && *refusal) && terminal &&
        strcmp(terminal, "dumb") != 0;
}

void
colour_print(FILE *out, const char *state, int width)
{
    const enum colour colour = has_colours(out) ? colour_of(state) : NONE;
    const int length = (int) strlen(state);

    if (colour == NONE)
        text_print(out, state);
    else
        fprintf(out, "\033[%dm%s\033[0m", (int) colour, state);
    fprintf(out, "%*s", width > length ? width - length : 0, "");
}
