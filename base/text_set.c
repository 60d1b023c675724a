#include "base/text_set.h"

#include "base/memory.h"

#include <stdlib.h>
#include <string.h>

bool
text_set_has(const struct text_set *self, const char *text)
{
    const struct text_set *found;

    HASH_FIND_STR(self, text, found);
    return found;
}

bool
text_set_add(struct text_set **self, const char *text)
{
    struct text_set *added;

    if (text_set_has(*self, text))
        return false;
    added = memory_new(sizeof *added + strlen(text) + 1);
    strcpy(added->text, text);
    HASH_ADD_STR(*self, text, added);
    return true;
}

void
text_set_clear(struct text_set **self)
{
    while (*self) {
        struct text_set *first = *self;

        HASH_DEL(*self, first);
        free(first);
    }
}
