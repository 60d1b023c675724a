/*
 * marker_fuzz - any bytes as the marker of a place.
 *
 * A marker that was parsed fits into its buffer, and survives the next printing unchanged.
 */

#include "backends/place/marker.h"
#include "tests/check.h"

#include <stdint.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static char text[MARKER_TEXT_BYTES], again[MARKER_TEXT_BYTES];
    static struct marker marker, reread;
    struct view printed = { text, 0 };

    if (size == 0)
        return 0;
    marker_parse(&marker, (struct view){ (const char *) data, size });
    check(marker.run_count <= MARKER_RUNS_MAX);
    printed.length = marker_print(&marker, text);
    check(printed.length < MARKER_TEXT_BYTES);
    marker_parse(&reread, printed);
    check(view_equal(printed, (struct view){ again, marker_print(&reread, again) }));
    check(marker_includes(&marker, &reread) == marker_includes(&reread, &marker));
    return 0;
}
