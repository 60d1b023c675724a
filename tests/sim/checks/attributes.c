#include "tests/sim/checks/attributes.h"

#include "base/memory.h"
#include "tests/history/payload.h"
#include "tests/sim/checks/inspect.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <stdio.h>

enum { UNIQUE_BYTES = 8 }; /* shorter payloads may be equal by accident */

/*
 * Generate the attributes.  Two of three puts have attributes.  Every second chmod sets attributes
 * instead of the mode.
 */
struct view
attributes_of_action(uint64_t id)
{
    static char text[128];
    const struct action *action = &world->script.actions[id - 1];

    *text = '\0';
    if (!world->script.settings.has_attributes || action->kind != ACTION_CHANGE)
        return view_of(text);
    if (action->step.is_chmod && id % 2 == 0)
        snprintf(text, sizeof text, "set: %" PRIu64 "\n", id);
    else if (!action->step.is_chmod && action->step.kind == OP_PUT && id % 3 != 0)
        snprintf(text, sizeof text, "etag: %" PRIu64 "\nx-amz-meta-step: %" PRIu64 "\n", id, id);
    return view_of(text);
}

struct view
attributes_with_metadata(uint64_t id)
{
    static char text[192];
    const struct view ordinary = attributes_of_action(id);

    if (!world->script.settings.has_metadata || id % 5 == 0)
        return ordinary;
    snprintf(text, sizeof text, "%.*s" METADATA_PREFIX "owner: %" PRIu64 "\n", VIEW(ordinary), id);
    return view_of(text);
}

static bool
has_written(uint64_t id, const struct step *step, const struct snapshot_entry *file)
{
    char *bytes, hash[33];

    if (step->kind != OP_PUT || step->size != file->size)
        return false;
    bytes = memory_new(step->size);
    payload_fill(id, 0, bytes, step->size);
    hash_print(bytes, step->size, hash);
    free(bytes);
    return strcmp(hash, file->hash) == 0;
}

/* Return true if the step may remove the attributes, but leave the content of a put. */
static bool
may_keep_content(const struct step *step, const struct snapshot_entry *file)
{
    if (step->kind == OP_TRUNCATE)
        return step->size == file->size;
    if (step->kind == OP_WRITE_AT)
        return step->size < UNIQUE_BYTES / 2;
    return step->kind == OP_APPEND && step->size == 0;
}

void
attributes_check_file(const char *who, const struct snapshot_entry *file, struct view attributes)
{
    uint64_t writer = 0;

    attributes = attributes_ordinary(attributes);
    if (file->size < UNIQUE_BYTES || (attributes.length == 0 && world->lacks_attributes))
        return;
    for (uint64_t id = 1; id <= world->script.count; id++) {
        const struct action *action = &world->script.actions[id - 1];

        if (action->kind != ACTION_CHANGE || action->is_left_out)
            continue;
        if (action->step.is_chmod
                ? attributes.length > 0 && view_equal(attributes, attributes_of_action(id))
                : attributes.length == 0 && may_keep_content(&action->step, file))
            return;
        if (!action->step.is_chmod && has_written(id, &action->step, file))
            writer = id;
    }
    if (!view_equal(attributes, writer ? attributes_of_action(writer) : view_of("")))
        world_fail("attributes", "%s has %s, from put %" PRIu64 ", with \"%.*s\"", who, file->path,
            writer, VIEW(attributes));
}

static void
check_copy(unsigned place, const struct snapshot_entry *file, const struct snapshot *primary)
{
    const struct snapshot_entry *same = snapshot_find(primary, file->path);
    struct attributes found, other;
    char who[16];

    snprintf(who, sizeof who, "place %u", place);
    inspect_attributes(place, file->path, &found);
    if (attributes_have_metadata(attributes_view(&found)) && !world->settings.encrypts)
        world_fail("attributes", "%s has %s with metadata lines", who, file->path);
    attributes_check_file(who, file, attributes_view(&found));
    if (!same || strcmp(same->hash, file->hash) != 0)
        return;
    inspect_attributes(0, file->path, &other);
    if (!view_equal(attributes_ordinary(attributes_view(&found)),
            attributes_ordinary(attributes_view(&other))))
        world_fail("attributes", "%s has %s with \"%.*s\", and the primary with \"%.*s\"", who,
            file->path, VIEW(attributes_view(&found)), VIEW(attributes_view(&other)));
}

void
attributes_check_places(void)
{
    const struct settings *settings = &world->settings;
    struct snapshot primary = { 0 };

    inspect_snapshot(0, &primary);
    for (unsigned place = 0; place <= settings->backups; place++) {
        struct snapshot seen = { 0 };

        if (!settings_has(settings, place) || settings_is_in_memory(settings, place))
            continue;
        inspect_snapshot(place, &seen);
        for (size_t i = 0; i < seen.count; i++)
            if (!seen.at[i].is_directory && !snapshot_is_prior(seen.at[i].path) &&
                settings_want(settings, place, seen.at[i].path))
                check_copy(place, &seen.at[i], &primary);
        snapshot_free(&seen);
    }
    snapshot_free(&primary);
}
