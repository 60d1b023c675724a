#include "tests/sim/bucket/objects.h"

#include "base/bucket/object_version.h"
#include "tests/sim/plan/settings.h"
#include "tests/sim/runtime/arena.h"

#include <assert.h>
#include <string.h>
#include <strings.h>
#include <utlist.h>

enum { DIRECTORY_MODE = 0755, MODE_BITS = 07777 };

struct buckets {
    struct object *first[SCRIPT_BACKUPS_MAX + 1];
    struct object *newest[SCRIPT_BACKUPS_MAX + 1];
    struct upload *uploads[SCRIPT_BACKUPS_MAX + 1];
};

static struct buckets *buckets;

void
objects_new(void)
{
    buckets = arena_new(sizeof *buckets);
}

struct object *
objects_first(unsigned place)
{
    return buckets->first[place];
}

struct upload **
objects_uploads(unsigned place)
{
    return &buckets->uploads[place];
}

struct object *
objects_find(unsigned place, const char *key)
{
    struct object *object;

    DL_FOREACH(buckets->first[place], object)
    {
        const int order = strcmp(object->key, key);

        if (order >= 0)
            return order == 0 ? object : NULL;
    }
    return NULL;
}

struct object *
objects_find_version(unsigned place, const char *key, const char *id)
{
    const uint64_t number = strtoull(id, NULL, 10);
    struct object *object = buckets->newest[place];

    while (object && object->version_id != number)
        object = object->earlier;
    return object && strcmp(object->key, key) == 0 ? object : NULL;
}

void
objects_remove(unsigned place, const char *key)
{
    struct object *object = objects_find(place, key);

    if (object)
        DL_DELETE(buckets->first[place], object);
}

void
objects_remove_all(unsigned place)
{
    buckets->first[place] = NULL;
    buckets->uploads[place] = NULL;
}

struct object *
objects_make(unsigned place, const char *key)
{
    struct object *made = arena_new(sizeof *made), *next;

    objects_remove(place, key);
    made->key = arena_text(key);
    made->earlier = buckets->newest[place];
    made->version_id = made->earlier ? made->earlier->version_id + 1 : 1;
    buckets->newest[place] = made;
    DL_FOREACH(buckets->first[place], next)
    {
        if (strcmp(next->key, key) > 0)
            break;
    }
    if (next)
        DL_PREPEND_ELEM(buckets->first[place], next, made);
    else
        DL_APPEND(buckets->first[place], made);
    return made;
}

void
object_label(struct object *object, const char *name, const char *value)
{
    assert(object->label_count < LABELS_MAX);
    object->labels[object->label_count++] = (struct label){ arena_text(name), arena_text(value) };
}

const char *
object_value(const struct object *object, const char *label)
{
    for (size_t i = 0; i < object->label_count; i++)
        if (strcasecmp(object->labels[i].name, label) == 0)
            return object->labels[i].value;
    return NULL;
}

/* ---- as files ------------------------------------------------------------------------------- */

bool
objects_read(unsigned place, const char *path, struct bytes *content)
{
    struct version_id id;
    char *key = memory_print(OBJECTS_PREFIX "%s", object_version_split(path, &id));
    const struct object *object =
        id.text[0] ? objects_find_version(place, key, id.text) : objects_find(place, key);

    free(key);
    if (object)
        bytes_add(content, object->content);
    return object;
}

static unsigned
mode_of(const struct object *object)
{
    const char *mode = object_value(object, "x-amz-meta-mode");

    return mode ? (unsigned) strtoul(mode, NULL, 10) & MODE_BITS : 0;
}

struct walk {
    struct snapshot *snapshot;
    unsigned place;
    struct view known; /* a key prefix up to a slash, whose directories were seen */
};

static bool
is_known(const struct walk *walk, struct view directory)
{
    return directory.length <= walk->known.length &&
        memcmp(directory.at, walk->known.at, directory.length) == 0;
}

/*
 * Add a directory to the snapshot.  Return false if the directory is internal to the server, or if
 * a file hides the directory.
 */
static bool
add_directory(struct walk *walk, const struct object *object, struct view directory)
{
    const bool is_marker = directory.length == strlen(object->key);
    const unsigned mode = is_marker ? mode_of(object) : 0;
    char *key = memory_copy(directory.at, directory.length - 1);
    const bool is_seen = !snapshot_skips(strrchr(key, '/') + 1) && !objects_find(walk->place, key);
    const struct snapshot_entry found = { .path = memory_print("%s", key + strlen(OBJECTS_PREFIX)),
        .is_directory = true,
        .mode = mode ? mode : DIRECTORY_MODE,
        .hash = "-" };

    free(key);
    if (is_seen)
        snapshot_add(walk->snapshot, &found);
    else
        free(found.path);
    walk->known = is_seen ? directory : walk->known;
    return is_seen;
}

/* Visit the object's parent directories, from the top. */
static bool
add_directories(struct walk *walk, const struct object *object)
{
    const char *end = strchr(object->key, '/');

    while ((end = strchr(end + 1, '/'))) {
        const struct view directory = { object->key, (size_t) (end + 1 - object->key) };

        if (!is_known(walk, directory) && !add_directory(walk, object, directory))
            return false;
    }
    return true;
}

static void
add_file(struct snapshot *snapshot, const struct object *object)
{
    const char *path = object->key + strlen(OBJECTS_PREFIX);
    struct snapshot_entry found = { .path = memory_copy(path, strlen(path)),
        .mode = mode_of(object),
        .size = object->content.length };

    hash_print(object->content.at, object->content.length, found.hash);
    snapshot_add(snapshot, &found);
}

void
objects_snapshot(struct snapshot *snapshot, unsigned place)
{
    struct walk walk = { .snapshot = snapshot, .place = place, .known = view_of("") };
    const struct object *object;

    DL_FOREACH(buckets->first[place], object)
    {
        const char *name = strrchr(object->key, '/') + 1;

        if (!snapshot_skips(name) && add_directories(&walk, object) && *name)
            add_file(snapshot, object);
    }
    snapshot_sort(snapshot);
}
