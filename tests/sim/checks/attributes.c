#include "tests/sim/checks/attributes.h"

#include "base/memory.h"
#include "tests/history/payload.h"
#include "tests/sim/checks/look.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <stdio.h>

enum { UNIQUE_BYTES = 8 }; /* shorter payloads may be equal by accident */

/*
 * Generate the attributes.  Two of three puts have attributes.  Every second chmod sets attributes
 * instead of the mode.
 */
struct view
attributes_of_deed(uint64_t id)
{
    static char text[128];
    const struct deed *deed = &world->script.deeds[id - 1];

    *text = '\0';
    if (!world->script.settings.has_attributes || deed->kind != DEED_ASK)
        return view_of(text);
    if (deed->step.is_chmod && id % 2 == 0)
        snprintf(text, sizeof text, "set: %" PRIu64 "\n", id);
    else if (!deed->step.is_chmod && deed->step.kind == OP_PUT && id % 3 != 0)
        snprintf(text, sizeof text, "etag: %" PRIu64 "\nx-amz-meta-deed: %" PRIu64 "\n", id, id);
    return view_of(text);
}

static bool
has_written(uint64_t id, const struct step *step, const struct found *file)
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
may_keep_content(const struct step *step, const struct found *file)
{
    if (step->kind == OP_TRUNCATE)
        return step->size == file->size;
    if (step->kind == OP_WRITE_AT)
        return step->size < UNIQUE_BYTES / 2;
    return step->kind == OP_APPEND && step->size == 0;
}

void
attributes_check_file(const char *who, const struct found *file, struct view attributes)
{
    uint64_t writer = 0;

    if (file->size < UNIQUE_BYTES)
        return;
    for (uint64_t id = 1; id <= world->script.count; id++) {
        const struct deed *deed = &world->script.deeds[id - 1];

        if (deed->kind != DEED_ASK || deed->is_left_out)
            continue;
        if (deed->step.is_chmod
                ? attributes.length > 0 && view_equal(attributes, attributes_of_deed(id))
                : attributes.length == 0 && may_keep_content(&deed->step, file))
            return;
        if (!deed->step.is_chmod && has_written(id, &deed->step, file))
            writer = id;
    }
    if (!view_equal(attributes, writer ? attributes_of_deed(writer) : view_of("")))
        world_complain("attributes", "%s has %s, from put %" PRIu64 ", with \"%.*s\"", who,
            file->path, writer, VIEW(attributes));
}

static void
check_copy(unsigned place, const struct found *file, const struct snapshot *primary)
{
    const struct found *same = snapshot_find(primary, file->path);
    struct attributes found, other;
    char who[16];

    snprintf(who, sizeof who, "place %u", place);
    look_attributes(place, file->path, &found);
    attributes_check_file(who, file, attributes_view(&found));
    if (!same || strcmp(same->hash, file->hash) != 0)
        return;
    look_attributes(0, file->path, &other);
    if (!view_equal(attributes_view(&found), attributes_view(&other)))
        world_complain("attributes", "%s has %s with \"%.*s\", and the primary with \"%.*s\"", who,
            file->path, VIEW(attributes_view(&found)), VIEW(attributes_view(&other)));
}

void
attributes_check_places(void)
{
    const struct settings *settings = &world->settings;
    struct snapshot primary = { 0 };

    look_at(0, &primary);
    for (unsigned place = 0; place <= settings->backups; place++) {
        struct snapshot seen = { 0 };

        if (!settings_has(settings, place) || settings_forget(settings, place))
            continue;
        look_at(place, &seen);
        for (size_t i = 0; i < seen.count; i++)
            if (!seen.at[i].is_directory && !snapshot_is_prior(seen.at[i].path) &&
                settings_want(settings, place, seen.at[i].path))
                check_copy(place, &seen.at[i], &primary);
        snapshot_free(&seen);
    }
    snapshot_free(&primary);
}
