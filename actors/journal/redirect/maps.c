/*
 * maps - writes the .redirect.json files on the primary (backends/openviking/redirectmap.h).
 *
 * A directory's map lists its released files. Each checkpoint rewrites the maps of the directories
 * in which such a file has come or gone. They become durable together with the catalog, so the two
 * agree, and a replay finds any later changes in the journal. A map moves along when its directory
 * is renamed.
 *
 * A map cannot hold names that are not UTF-8, so only the catalog knows those files.
 *
 * knarr never reads the maps that it writes. The catalog records which of them are out of date or
 * could not be written, so that the next start writes them. A frozen map is one of OpenViking's,
 * which we leave as it is until an import has found all its files (replay/import_maps.c).
 */

#include "actors/journal/redirect/redirect_internal.h"

#include "actors/journal/notes.h"
#include "backends/openviking/redirectmap.h"
#include "base/memory.h"

#include <stdlib.h>
#include <string.h>

#define MAP_PREFIX "map/" /* prefix of catalog numbers; the directory follows */

enum map_state { MAP_IS_CURRENT, MAP_IS_OLD, MAP_IS_FROZEN };

struct map {
    UT_hash_handle hh;
    bool is_frozen;
    char directory[];
};

static struct map *
map_of(struct journal *self, struct view directory)
{
    struct map *map;

    HASH_FIND(hh, self->redirects->maps, directory.at, directory.length, map);
    if (map)
        return map;
    map = memory_new(sizeof *map + directory.length + 1);
    memcpy(map->directory, directory.at, directory.length);
    HASH_ADD_KEYPTR(hh, self->redirects->maps, map->directory, directory.length, map);
    return map;
}

void
map_changes(struct journal *self, const char *path)
{
    map_of(self, path_parent(view_of(path)));
    journal_touch(self); /* there may be no other reason for a checkpoint */
}

void
map_freeze(struct journal *self, const char *directory)
{
    map_of(self, view_of(directory))->is_frozen = true;
}

bool
map_is_frozen(const struct journal *self, const char *directory)
{
    const struct map *map;

    HASH_FIND_STR(self->redirects->maps, directory, map);
    return map && map->is_frozen;
}

/* ---- outdated maps ------------------------------------------------------------------------- */

static uint64_t
state_of(struct catalog *catalog, const char *directory)
{
    char *name = memory_print(MAP_PREFIX "%s", directory);
    const uint64_t state = catalog_number(catalog, name);

    free(name);
    return state;
}

static void
set_state(struct catalog *catalog, const char *directory, enum map_state state)
{
    char *name = memory_print(MAP_PREFIX "%s", directory);

    if (state != state_of(catalog, directory))
        catalog_note_number(catalog, name, state);
    free(name);
}

bool
map_was_frozen(struct journal *self, const char *directory)
{
    char *path = view_dup(view_of(directory));
    bool was_frozen = state_of(self->catalog, path) == MAP_IS_FROZEN;

    while (!was_frozen && path[1]) {
        path[path_parent(view_of(path)).length] = '\0';
        was_frozen = state_of(self->catalog, path) == MAP_IS_FROZEN;
    }
    free(path);
    return was_frozen;
}

void
map_write_later(struct journal *self, const char *directory)
{
    map_of(self, view_of(directory));
}

static void
remember(void *context, const char *directory)
{
    map_write_later(context, directory);
}

void
maps_open(struct journal *self)
{
    catalog_numbers(self->catalog, MAP_PREFIX, remember, self);
}

void
maps_save(struct journal *self)
{
    for (const struct map *map = self->redirects->maps; map; map = map->hh.next)
        set_state(self->catalog, map->directory, map->is_frozen ? MAP_IS_FROZEN : MAP_IS_OLD);
}

static void
make_old(void *context, const struct catalog_redirected *redirected)
{
    char *directory;

    if (!redirected->is_released)
        return;
    directory = view_dup(path_parent(view_of(redirected->path)));
    set_state(context, directory, MAP_IS_OLD);
    free(directory);
}

void
journal_outdate_maps(struct catalog *catalog)
{
    catalog_redirected_files(catalog, ALL_REDIRECTED, 0, INT64_MAX, make_old, catalog);
}

bool
maps_are_current(struct catalog *catalog)
{
    return !catalog_has_numbers(catalog, MAP_PREFIX);
}

/* Mark the outdated maps of a renamed tree under their new names, too. */
void
maps_moved(struct journal *self, const char *path, const char *to)
{
    struct view from = view_of(path);
    struct map *map, *next;

    HASH_ITER(hh, self->redirects->maps, map, next)
    {
        struct view directory = view_of(map->directory);
        char *moved;

        if (!view_is(directory, path) && !path_is_under(directory, from))
            continue;
        moved = memory_print("%s%s", to, map->directory + from.length);
        if (strlen(moved) <= PATH_BYTES_MAX)
            map_of(self, view_of(moved))->is_frozen = map->is_frozen;
        free(moved);
    }
}

/* ---- the text of a map ---------------------------------------------------------------- */

struct map_text {
    struct journal *journal;
    json_t *entries;
};

/* The holder that one name of a map stands for. */
struct named_holder {
    struct view id;
    json_t *names;
};

static void
add_name(void *context, const struct catalog_backup *backup)
{
    const struct named_holder *holder = context;

    if (!backup->retired && catalog_is_holder(holder->id, backup->id))
        json_array_append_new(holder->names, json_string(backup->name));
}

/* The names come from the catalog, because a standby has no backups. */
static void
add_entry(void *context, const struct catalog_redirected *redirected)
{
    struct map_text *map_text = context;
    struct named_holder holder = { .names = json_array() };

    for (size_t i = 0; i + HOLDER_ID_BYTES <= redirected->holders.length; i += HOLDER_ID_BYTES) {
        holder.id = (struct view){ redirected->holders.at + i, HOLDER_ID_BYTES };
        catalog_backups(map_text->journal->catalog, add_name, &holder);
    }
    json_object_set_new(map_text->entries, path_name(view_of(redirected->path)).at, holder.names);
}

/* Return the text of a directory's map, or NULL if it has no entries. */
static char *
print_map(struct journal *self, const char *directory)
{
    struct map_text map_text = { .journal = self, .entries = json_object() };

    catalog_redirected_in(self->catalog, directory, add_entry, &map_text);
    return redirectmap_print(map_text.entries);
}

/* ---- writing a map ------------------------------------------------------------------------ */

/*
 * Write or remove a map. If another program has replaced the directory with a file, we skip the
 * write, because a PUT would remove that file.
 */
static enum outcome
store_map(struct journal *self, struct step *step)
{
    char *directory = view_dup(path_parent(view_of(step->path)));
    enum outcome outcome = step->text ? step_lookup(step, directory) : DONE;
    const bool is_directory_or_absent =
        outcome == DONE ? step->entry.is_directory : step->report.cause == CAUSE_NOT_FOUND;

    /*
     * On a disk, a client's change does not wait for our step, so we must not yield:
     *
     *     1. We have seen the directory, and wait for the pool to encrypt a large map.
     *     2. A client renames or removes the directory.
     *     3. Our PUT creates it again.
     *
     * This serves invariant 5.
     * Test: a_slow_map_brings_no_removed_directory_back, in offload_test.c.
     */
    if (self->primary_kind->traits & HAS_NO_NETWORK)
        step->place.fiber = NULL;
    if (!step->text)
        outcome = step_change(step, (struct change){ .kind = REMOVE, .path = step->path }, NULL);
    else if (is_directory_or_absent)
        outcome = step_change(step,
            (struct change){ .kind = PUT,
                .path = step->path,
                .size = strlen(step->text),
                .mode = 0644 },
            step->text);
    if (outcome == DONE || is_absent(outcome, &step->report))
        set_state(self->catalog, directory, MAP_IS_CURRENT);
    else
        map_write_later(self, directory);
    free(directory);
    return outcome;
}

static void
write_map(struct journal *self, const char *directory)
{
    char *path = memory_print("%s/%s", directory[1] ? directory : "", MAP_NAME);

    if (strlen(path) <= PATH_BYTES_MAX)
        primary_start(self,
            (struct step){ .run = store_map, .path = path, .text = print_map(self, directory) });
    free(path);
}

static bool
takes_away(const struct op *op, const char *directory)
{
    return (op->kind == REMOVE_TREE || op_renames_directory(op)) &&
        (strcmp(op->path, directory) == 0 || path_is_under(view_of(directory), view_of(op->path)));
}

/*
 * Return true if a change in progress removes or renames the directory. Its map must then wait
 * until the catalog shows the result. Otherwise:
 *
 *     1. The primary renames /a to /b, but the catalog still lists the files below /a.
 *     2. We write the map of /a, although that path is gone or is another directory by now.
 *     3. The map that has moved to /b stays out of date.
 *
 * This serves invariant 5.
 * Test: a_map_follows_a_directory_that_is_being_renamed, in offload_test.c.
 */
static bool
is_taken_away(const struct journal *self, const char *directory)
{
    const struct op *op;

    for (op = self->ops; op; op = op->hh.next)
        if (takes_away(op, directory))
            return true;
    return false;
}

bool
maps_write(struct journal *self)
{
    struct map *map, *next;
    bool is_any = false;

    HASH_ITER(hh, self->redirects->maps, map, next)
    {
        if (map->is_frozen || is_taken_away(self, map->directory))
            continue;
        write_map(self, map->directory);
        is_any = true;
        HASH_DEL(self->redirects->maps, map);
        free(map);
    }
    return is_any;
}

void
maps_free(struct journal *self)
{
    struct map *map, *next;

    HASH_ITER(hh, self->redirects->maps, map, next)
    {
        HASH_DEL(self->redirects->maps, map);
        free(map);
    }
}
