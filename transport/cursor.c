#include "transport/cursor.h"

#include <inttypes.h>
#include <stdio.h>

#define CURSOR_FORMAT(x) "%" x "-%" x "-%" x "-%" x "-%" x "-%" x

const char *
cursor_print(const struct cursor *c, char text[CURSOR_BYTES])
{
    snprintf(text, CURSOR_BYTES, CURSOR_FORMAT(PRIx64), c->lineage, c->run, c->seq, c->term,
        c->since, c->position);
    return text;
}

bool
cursor_parse(struct cursor *c, struct view given)
{
    char text[CURSOR_BYTES];

    snprintf(text, sizeof text, "%.*s", VIEW(given));
    return sscanf(text, CURSOR_FORMAT(SCNx64), &c->lineage, &c->run, &c->seq, &c->term, &c->since,
               &c->position) == 6 &&
        view_is(given, cursor_print(c, text));
}
