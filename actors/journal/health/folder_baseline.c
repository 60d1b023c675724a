/*
 * folder_baseline - remembers which top directory and which mounts a folder's copy belongs to, and up to
 * when its encrypted directories had been sent (client/mirror/watch/checkpoints.c).
 */

#include "actors/journal/health/health_internal.h"

#include "actors/journal/core/numbers.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "transport/folder.h"

#include <inttypes.h>
#include <stdlib.h>

#define BASELINE \
    "folder:baseline:" /* followed by the path of the folder's copy, and of each mount */

/* With the number of recoveries, because a recovered copy may lack what had been sent. */
#define CHECKPOINTS "folder-checkpoints:%" PRIu64 ":%s"

struct baseline_lines {
    struct catalog *catalog;
    const char *key;
    struct bytes *text; /* NULL: clear the numbers */
};

uint64_t
folder_bind_to_recoveries(struct catalog *catalog, uint64_t identity)
{
    return identity ^ journal_count_recoveries(catalog);
}

static void
visit_identity(void *context, const char *rest)
{
    const struct baseline_lines *self = context;
    char *name, *line;

    if (*rest && *rest != '/') /* another folder, whose name begins like ours */
        return;
    name = memory_print("%s%s", self->key, rest);
    line = memory_print(FOLDER_BASELINE_LINE,
        folder_bind_to_recoveries(self->catalog, catalog_number(self->catalog, name)),
        rest + (*rest == '/'));
    if (self->text)
        bytes_add_text(self->text, line);
    else
        catalog_note_number(self->catalog, name, 0);
    free(line);
    free(name);
}

void
folder_baseline_visit(struct journal *self, const char *top, struct bytes *text)
{
    char *key = memory_print(BASELINE "%s", top);

    catalog_numbers(self->catalog, key, visit_identity,
        &(struct baseline_lines){ self->catalog, key, text });
    free(key);
}

void
folder_baseline_save(struct journal *self, const char *top, struct view lines)
{
    char *text = view_dup(lines), *rest = text;
    const char *path;
    uint64_t identity;

    folder_baseline_visit(self, top, NULL);
    while (folder_baseline_next(&rest, &identity, &path)) {
        char *name = memory_print(BASELINE "%s%s%s", top, *path ? "/" : "", path);

        catalog_note_number(self->catalog, name,
            folder_bind_to_recoveries(self->catalog, identity));
        free(name);
    }
    journal_commit_soon(self); /* else a crash would hold the folder's next changes */
    free(text);
}

struct bytes
folder_checkpoints(struct journal *self, const char *top)
{
    AUTO_FREE char *name = memory_print(CHECKPOINTS, journal_count_recoveries(self->catalog), top);

    return catalog_bytes(self->catalog, name);
}

void
folder_checkpoints_save(struct journal *self, const char *top, struct view checkpoints)
{
    AUTO_FREE char *name = memory_print(CHECKPOINTS, journal_count_recoveries(self->catalog), top);

    catalog_note_bytes(self->catalog, name, checkpoints);
    journal_commit_soon(self);
}
