#include "cli/setup/placeholders.h"

#include "actors/server/places/identity.h"
#include "backends/place/walk.h"
#include "transport/folder.h"

#include <string.h>
#include <sys/param.h>
#include <sys/statvfs.h>

static void
add_all(struct placeholders *self, const struct backend_kind *kind, struct backend *primary)
{
    struct walk walk;

    walk_init(&walk, kind, primary, "/");
    walk.reports_denied = true;
    for (enum walk_step step = walk_next(&walk); step < WALK_OVER; step = walk_next(&walk)) {
        if (step != WALK_ENTRY || !walk.entry.is_placeholder)
            continue;
        if (!self->first[0])
            strcpy(self->first, walk.path);
        self->bytes += walk.entry.size;
    }
    walk_fini(&walk);
}

struct placeholders
placeholders_measure(const struct conf *conf)
{
    const struct backend_kind *kind = backend_kind_find(conf->primary.kind);
    struct placeholders self = { .bytes = 0 };
    struct backend *primary = NULL;
    struct statvfs space;
    struct report ignored;

    if (strcmp(conf->primary.kind, "local") != 0)
        return self;
    if (place_open_reader(conf, &conf->primary, kind, &primary, &ignored) == DONE)
        add_all(&self, kind, primary);
    kind->close(&primary);
    if (statvfs(conf->primary.place, &space) == 0)
        self.lacking_bytes = self.bytes - MIN(self.bytes, folder_free_bytes(&space));
    return self;
}
