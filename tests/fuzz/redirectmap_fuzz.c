/*
 * Parse any text as .redirect.json. Accepted text has only file names that a client could use, and
 * can be written and read again.
 */

#include "backends/openviking/redirectmap.h"
#include "base/memory.h"
#include "base/names/path.h"

#include <stdint.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool condition)
{
    if (!condition)
        abort();
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char directory[] = "/default/resources";
    struct report report = { CAUSE_NONE, "" };
    json_t *entries, *again, *targets;
    const char *name;
    char *text;

    entries = redirectmap_read((struct view){ (const char *) data, size }, directory, &report);
    must(!entries == (report.cause == CAUSE_DAMAGED));
    json_object_foreach(entries, name, targets)
    {
        char *path = memory_print("%s/%s", directory, name);

        must(!path_flaw(view_of(path)) && view_is(path_parent(view_of(path)), directory));
        must(!path_is_internal(view_of(path)) && json_is_array(targets));
        free(path);
    }
    if (!entries)
        return 0;
    text = redirectmap_print(json_incref(entries));
    again = redirectmap_read(view_of(text ? text : ""), directory, &report);
    must(json_equal(entries, again));
    json_decref(entries);
    json_decref(again);
    free(text);
    return 0;
}
