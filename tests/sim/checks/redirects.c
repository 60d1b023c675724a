#include "tests/sim/checks/redirects.h"

#include "backends/place/place.h"
#include "base/memory.h"
#include "tests/sim/checks/inspect.h"
#include "tests/sim/world.h"

#include <stdlib.h>
#include <string.h>

bool
redirects_has(unsigned backup, const char *beginning, struct view content)
{
    struct snapshot seen = { 0 };
    bool is_found = false;
    char hash[33];

    hash_print(content.at ? content.at : "", content.length, hash);
    inspect_snapshot(backup, &seen);
    for (size_t i = 0; i < seen.count; i++)
        is_found |=
            view_begins(view_of(seen.at[i].path), beginning) && strcmp(seen.at[i].hash, hash) == 0;
    snapshot_free(&seen);
    return is_found;
}

/* ---- a release ------------------------------------------------------------------------------- */

void
redirects_check_release(const char *path, uint64_t content_id)
{
    struct keys *keys = settings_encrypts(&world->settings, 0) ? inspect_keys() : NULL;
    char beginning[REDIRECTED_PATH_BYTES];
    struct bytes content = { 0 };
    bool is_safe = !inspect_read(keys, 0, path, &content);

    redirected_path(beginning, content_id);
    for (unsigned b = 1; b <= world->settings.known_backups && !is_safe; b++)
        is_safe = !settings_is_in_memory(&world->settings, b) &&
            redirects_has(b, beginning, bytes_view(&content));
    if (!is_safe)
        world_fail("I13 released", "no backup has the content of %s at %s", path, beginning);
    bytes_free(&content);
    keys_free(&keys);
}

/* ---- at rest --------------------------------------------------------------------------------- */

struct target {
    unsigned backup;
    const struct snapshot *seen;
    struct snapshot named, shown; /* content files with a row; files that only a row shows */
};

static void
check_row(void *context, const struct message_item *row)
{
    struct target *self = context;
    char *path = view_dup(row->path), *content_path = view_dup(row->content_path);
    const struct snapshot_entry *content = snapshot_find(self->seen, content_path);
    const bool is_hidden =
        settings_is_in_bucket(&world->settings, self->backup) && strcmp(path, content_path) != 0;

    if (!content && !row->excluded)
        world_fail("I5 no content", "b%u lacks %s for %s", self->backup, content_path, path);
    if (content && is_hidden && snapshot_find(self->seen, path))
        world_fail("I5 stored twice", "b%u has %s also at its path", self->backup, path);
    if (content && is_hidden) {
        struct snapshot_entry file = *content;

        file.path = view_dup(row->path);
        file.mode = (unsigned) row->mode;
        snapshot_add(&self->shown, &file);
    }
    snapshot_add(&self->named, &(struct snapshot_entry){ .path = content_path });
    free(path);
}

void
redirects_check_at_rest(unsigned backup, struct snapshot *seen)
{
    struct target self = { backup, .seen = seen };

    inspect_redirected_rows(backup, check_row, &self);
    snapshot_sort(&self.named);
    for (const struct snapshot_entry *file = seen->at; file < seen->at + seen->count; file++)
        if (redirected_id(view_of(file->path)) != 0 && !snapshot_find(&self.named, file->path))
            world_fail("I5 garbage", "no row of b%u needs %s", backup, file->path);
    while (self.shown.count > 0)
        snapshot_add(seen, &self.shown.at[--self.shown.count]);
    snapshot_sort(seen);
    snapshot_free(&self.named);
    snapshot_free(&self.shown);
}
