/*
 * child - replaces the processes that probe places (actors/server/places/child.c). A world has one
 * process, so the work runs immediately.
 */

#include "actors/server/places/child.h"

#include "base/memory.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void *
child_share(size_t bytes)
{
    return memory_new(bytes);
}

void
child_beat(void)
{
}

void
child_start(struct child *self, bool (*work)(void *), void *context)
{
    FILE *const before = stdout;

    self->received = NULL;
    stdout = open_memstream(&self->received, &self->length);
    self->end = work(context) ? CHILD_SUCCEEDED : CHILD_FAILED;
    fclose(stdout);
    stdout = before;
}

void
children_receive(struct child *at, size_t count, void (*on_line)(void *, const char *),
    void *context)
{
    for (size_t i = 0; i < count; i++) {
        char *rest = at[i].received, *line;

        while ((line = strsep(&rest, "\n")))
            if (*line)
                on_line(context, line);
        free(at[i].received);
    }
}
