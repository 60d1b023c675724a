#ifndef BASE_TEXT_SET_H
#define BASE_TEXT_SET_H

/* text_set - a set of strings. It is a pointer to its oldest member, and NULL if it is empty. */

#include <stdbool.h>
#include <uthash.h>

struct text_set {
    UT_hash_handle hh;
    char text[];
};

bool text_set_has(const struct text_set *, const char *text);
bool text_set_add(struct text_set **, const char *text); /* false: the set has it already */
void text_set_clear(struct text_set **);

#endif
