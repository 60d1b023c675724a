#include "base/memory.h"
#include "base/names/path.h"
#include "conf/places.h"

#include <stdio.h>

/* Decode the octal escapes of /proc/self/mountinfo in place. */
static void
unescape(char *text)
{
    char *to = text;

    for (const char *from = text; *from; from++) {
        unsigned byte;

        if (from[0] == '\\' && sscanf(from, "\\%3o", &byte) == 1) {
            *to++ = (char) byte;
            from += 3;
        } else {
            *to++ = *from;
        }
    }
    *to = '\0';
}

void
mounts_read(struct mounts *self)
{
    FILE *table = fopen("/proc/self/mountinfo", "re");
    char line[16384], device[32], root[4097], point[4097];

    *self = (struct mounts){ NULL, 0 };
    while (table && fgets(line, sizeof line, table)) {
        if (sscanf(line, "%*d %*d %31s %4096s %4096s", device, root, point) != 3)
            continue;
        unescape(root);
        unescape(point);
        self->at = memory_resize(self->at, (self->count + 1) * sizeof *self->at);
        self->at[self->count++] = (struct mount){
            .device = memory_copy(device, strlen(device)),
            .root = memory_copy(root, strlen(root)),
            .point = memory_copy(point, strlen(point)),
        };
    }
    if (table)
        fclose(table);
}

/* The longest mount point wins. Of equal mount points, the last hides the earlier mounts. */
const struct mount *
mounts_find(const struct mounts *self, const char *path)
{
    const struct mount *best = NULL;

    for (size_t i = 0; i < self->count; i++) {
        const char *point = self->at[i].point;

        if ((strcmp(path, point) == 0 || path_is_under(view_of(path), view_of(point))) &&
            (!best || strlen(point) >= strlen(best->point)))
            best = &self->at[i];
    }
    return best;
}

void
mounts_free(struct mounts *self)
{
    for (size_t i = 0; i < self->count; i++) {
        free(self->at[i].device);
        free(self->at[i].root);
        free(self->at[i].point);
    }
    free(self->at);
    *self = (struct mounts){ NULL, 0 };
}
