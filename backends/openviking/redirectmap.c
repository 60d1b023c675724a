#include "backends/openviking/redirectmap.h"

#include "base/memory.h"
#include "base/names/path.h"

#include <string.h>

static bool
can_be_a_file(const char *directory, const char *name)
{
    char *path = memory_print("%s/%s", directory[1] ? directory : "", name);
    const bool can_be =
        !strchr(name, '/') && !path_flaw(view_of(path)) && !path_is_internal(view_of(path));

    free(path);
    return can_be;
}

static json_t *
read_targets(const json_t *entry)
{
    const json_t *targets = json_object_get(entry, "targets");
    json_t *found = json_array(), *target;
    size_t i;

    json_array_foreach(targets, i, target)
    {
        if (json_is_string(target))
            json_array_append(found, target);
    }
    return found;
}

json_t *
redirectmap_read(struct view text, const char *directory, struct report *report)
{
    json_error_t flaw;
    json_t *map = text.length > 0 ? json_loadb(text.at, text.length, 0, &flaw) : json_object();
    json_t *entries = json_object_get(map, "entries"), *found = NULL, *entry;
    const char *name;

    if (!map)
        report_set(report, REFUSED, CAUSE_DAMAGED, "%s", flaw.text);
    else if (!json_is_object(map) || (entries && !json_is_object(entries)))
        report_set(report, REFUSED, CAUSE_DAMAGED, "it is not a map of redirects");
    else
        found = json_object();
    json_object_foreach(entries, name, entry)
    {
        if (found && can_be_a_file(directory, name))
            json_object_set_new(found, name, read_targets(entry));
    }
    json_decref(map);
    return found;
}

char *
redirectmap_print(json_t *entries)
{
    const bool is_empty = json_object_size(entries) == 0;
    json_t *map = json_pack("{s:i, s:{}}", "version", 1, "entries"), *targets;
    const char *name;
    char *text;

    json_object_foreach(entries, name, targets)
    {
        json_object_set_new(json_object_get(map, "entries"), name,
            json_pack("{s:O}", "targets", targets));
    }
    text = is_empty ? NULL : json_dumps(map, JSON_COMPACT);
    json_decref(map);
    json_decref(entries);
    return text;
}
