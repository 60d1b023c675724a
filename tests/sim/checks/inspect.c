#include "tests/sim/checks/inspect.h"

#include "actors/manifest/intake.h"
#include "actors/manifest/manifest.h"
#include "backends/encrypted/encrypted.h"
#include "backends/place/marker.h"
#include "base/crypto/cipher.h"
#include "base/memory.h"
#include "base/sums/packed.h"
#include "tests/history/recovery_point.h"
#include "tests/sim/bucket/http.h"
#include "tests/sim/bucket/objects.h"
#include "tests/sim/checks/cache.h"
#include "tests/sim/checks/logged.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* Return the path on the disk of a place. The caller frees it. */
static char *
print_path(unsigned place, const char *path)
{
    return memory_print("%s%s", settings_root(&world->settings, place), path);
}

static unsigned
bucket_of(unsigned place)
{
    return world->settings.devices[place];
}

struct keys *
inspect_keys(void)
{
    void (*const took)(uint64_t) = sim_disk_took;
    const struct disk *const was = disk;
    struct keys *keys = NULL;
    struct report report;

    sim_disk_took = NULL;
    disk = &sim_disk;
    keys_read(SETTINGS_KEY_FILE, &keys, &report);
    disk = was;
    sim_disk_took = took;
    return keys;
}

static bool
read_stored(unsigned place, const char *path, struct bytes *content)
{
    char *whole;
    bool is_there;

    if (settings_is_in_memory(&world->settings, place))
        return cache_read(place, path, content);
    if (settings_is_in_bucket(&world->settings, place)) {
        requests_execute_due();
        return objects_read(bucket_of(place), path, content);
    }
    whole = print_path(place, path);
    is_there = sim_disk_read(whole, content);
    free(whole);
    return is_there;
}

bool
inspect_read(struct keys *keys, unsigned place, const char *path, struct bytes *content)
{
    struct bytes stored = { 0 };
    struct report report;
    bool is_there = read_stored(place, path, keys ? &stored : content);

    if (is_there && keys)
        is_there = cipher_decrypt(keys, snapshot_owner(path),
                       (struct view){ stored.at, stored.length }, content, &report) == DONE;
    bytes_free(&stored);
    return is_there;
}

/* Read the plain size and hash of each file whose path has this start. */
static void
read_all(struct snapshot *snapshot, unsigned place, const char *start)
{
    const bool is_encrypted = settings_encrypts(&world->settings, place);
    struct keys *keys = is_encrypted ? inspect_keys() : NULL;

    for (size_t i = 0; i < snapshot->count; i++) {
        struct snapshot_entry *found = &snapshot->at[i];
        struct bytes content = { 0 };

        if (found->is_directory || !view_begins(view_of(found->path), start))
            continue;
        strcpy(found->hash, "closed");
        if ((keys || !is_encrypted) && inspect_read(keys, place, found->path, &content)) {
            found->size = content.length;
            hash_print(content.at ? content.at : "", content.length, found->hash);
        }
        bytes_free(&content);
    }
    keys_free(&keys);
}

static bool
has_promoted(void)
{
    return world->promotions.planned + world->promotions.after_loss > 0;
}

void
inspect_drop(struct snapshot *snapshot, bool (*is_unwanted)(const char *path))
{
    size_t count = 0;

    for (size_t i = 0; i < snapshot->count; i++)
        if (is_unwanted(snapshot->at[i].path))
            free(snapshot->at[i].path);
        else
            snapshot->at[count++] = snapshot->at[i];
    snapshot->count = count;
}

void
inspect_snapshot(unsigned place, struct snapshot *snapshot)
{
    if (settings_is_in_memory(&world->settings, place)) {
        cache_snapshot(snapshot, place);
    } else if (settings_is_in_bucket(&world->settings, place)) {
        requests_execute_due();
        objects_snapshot(snapshot, bucket_of(place));
    } else {
        sim_disk_snapshot(snapshot, settings_root(&world->settings, place));
    }
    if (place == 0 && has_promoted()) /* a backup's versions stay, and no client sees them */
        inspect_drop(snapshot, snapshot_is_prior);
    if (settings_encrypts(&world->settings, place))
        read_all(snapshot, place, "");
}

static bool
read_for_point(const void *place, const char *path, struct bytes *stored)
{
    return read_stored(*(const unsigned *) place, path, stored);
}

/* Return the highest name that is a hexadecimal number; or 0. */
static uint64_t
last_number(unsigned place, const char *directory)
{
    char *path = print_path(place, directory);
    struct snapshot files = { 0 };
    uint64_t last = 0;

    sim_disk_snapshot(&files, path);
    for (size_t i = 0; i < files.count; i++)
        if (files.at[i].path[1] == '0')
            last = strtoull(files.at[i].path + 1, NULL, 16);
    for (const struct object *object = objects_first(bucket_of(place)); object;
         object = object->next)
        if (strstr(object->key, directory) && strrchr(object->key, '/')[1] == '0')
            last = strtoull(strrchr(object->key, '/') + 1, NULL, 16);
    snapshot_free(&files);
    free(path);
    return last;
}

bool
inspect_is_ahead(unsigned place)
{
    return last_number(place, "/" INTAKE_NAME) > 0 || world->filled >> place & 1;
}

void
inspect_marker(unsigned place, struct marker *marker)
{
    struct bytes text = { 0 };

    read_stored(place, PLACE_MARKER, &text);
    marker_parse(marker, bytes_view(&text));
    bytes_free(&text);
}

static bool
is_in_point(const char *path)
{
    return view_begins(view_of(path), POINT_ROOT);
}

/* Like a recovery, ignore a point from before the place's time as the primary. */
static void
drop_outdated_point(unsigned place, struct snapshot *snapshot)
{
    const struct snapshot_entry *point = snapshot_find(snapshot, POINT_ROOT);
    struct marker marker;

    if (!point || !has_promoted())
        return;
    inspect_marker(place, &marker);
    if (marker_was_primary_after(&marker, point->size))
        inspect_drop(snapshot, is_in_point);
}

void
inspect_recovery_point(unsigned place, struct snapshot *snapshot)
{
    struct bytes redone = { 0 };

    if (settings_is_in_memory(&world->settings, place))
        return;
    logged_add(place, snapshot, &redone);
    point_add(snapshot,
        &(struct point_source){ read_for_point, &place, last_number(place, SEGMENTS),
            .is_ahead = world->may_give_up >> place & 1, .logged = bytes_view(&redone) });
    bytes_free(&redone);
    drop_outdated_point(place, snapshot);
    if (world->settings.has_versioning)
        read_all(snapshot, place, BUCKET_VERSIONS);
    for (struct snapshot_entry *row = snapshot->at; row < snapshot->at + snapshot->count; row++)
        if (world->needs_config_apply && strstr(row->path, POINT_ROOT) &&
            settings_is_ruled(&world->settings, row->path))
            row->mode = 0; /* new rules have excluded or included the file since */
}

void
inspect_redirected_rows(unsigned place, row_visit *each, void *context)
{
    point_redirected_rows(&(struct point_source){ read_for_point, &place,
                              .last_segment = last_number(place, SEGMENTS) },
        each, context);
}

bool
inspect_has(unsigned place, const char *path, const void *bytes, size_t length)
{
    const bool is_encrypted = settings_encrypts(&world->settings, place);
    struct keys *keys = is_encrypted ? inspect_keys() : NULL;
    struct bytes content = { 0 };
    const bool has = (keys || !is_encrypted) && inspect_read(keys, place, path, &content) &&
        content.length == length && (length == 0 || memcmp(content.at, bytes, length) == 0);

    bytes_free(&content);
    keys_free(&keys);
    return has;
}

/*
 * Decode the attributes of an object.  The scripts have one line for a header, and fewer bytes than
 * one private header has.
 */
static void
read_labels(unsigned place, const char *path, struct attributes *found)
{
    char *key = memory_print(OBJECTS_PREFIX "%s", path), *end;
    const struct object *object = objects_find(bucket_of(place), key);
    const char *text = object_value(object, "x-amz-meta-knarr-attributes-1");
    const char *action = object_value(object, "x-amz-meta-step");

    free(key);
    found->length = 0;
    if (!text)
        return;
    found->length = (size_t) EVP_DecodeBlock((uint8_t *) found->bytes, (const uint8_t *) text,
                        (int) strlen(text)) -
        strlen(text + strcspn(text, "="));
    end = found->bytes + found->length - 1;
    if (action)
        found->length += (size_t) sprintf(end, ": %s\n", action) - 1;
}

void
inspect_attributes(unsigned place, const char *path, struct attributes *found)
{
    struct keys *keys = settings_encrypts(&world->settings, place) ? inspect_keys() : NULL;
    char *whole;

    whole = print_path(place, path);
    if (settings_is_in_bucket(&world->settings, place))
        read_labels(place, path, found);
    else
        attributes_fill(found, sim_disk_xattr(whole));
    found->length =
        (size_t) packed_expand(found->bytes, (ssize_t) found->length, sizeof found->bytes);
    if (keys && found->length > 0 && !attributes_are_encrypted(attributes_view(found)))
        world_fail("I8 plain", "place %u has plain attributes for %s", place, path);
    if (keys)
        attributes_decrypt(keys, path, found);
    keys_free(&keys);
    free(whole);
}

/* ---- a place without faults and delays, for the reader of manifests ------------------------- */

static enum outcome
read_directly(struct backend *place, struct fiber *fiber, struct reading *reading,
    struct report *report)
{
    struct bytes file = { 0 };

    (void) fiber;
    if (!read_for_point(place, reading->path, &file))
        return report_set(report, REFUSED, CAUSE_NOT_FOUND, "no such file");
    reading->entry.size = file.length;
    reading->got = MIN(reading->length, file.length - reading->offset);
    if (reading->got > 0)
        memcpy(reading->into, file.at + reading->offset, reading->got);
    bytes_free(&file);
    return DONE;
}

static enum outcome
list_segments(struct backend *place, struct fiber *fiber, const struct listing *listing,
    struct names *names, struct report *report)
{
    const uint64_t last = last_number(*(unsigned *) place, listing->path);
    char name[17];

    (void) fiber, (void) report;
    for (uint64_t number = 1; number <= last; number++) {
        snprintf(name, sizeof name, "%016" PRIx64, number);
        names_add(names, name, &(struct entry){ .size = 0 });
    }
    return DONE;
}

/* Only a kind with this function has the file MANIFEST_REDONE. */
static int
no_directory(struct backend *place)
{
    (void) place;
    return -1;
}

void
inspect_manifest(unsigned place, struct manifest *manifest)
{
    static const struct backend_kind kind = { .traits = IS_PERSISTENT,
        .read = read_directly,
        .list = list_segments,
        .directory = no_directory };
    struct report report;

    if (manifest_open(manifest, (struct blocking){ &kind, (void *) &place, NULL }, NULL, &report) !=
        DONE)
        world_fail("history unreadable", "b%u: %s", place, report.text);
}
