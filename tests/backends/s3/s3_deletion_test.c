/* The decisions of the S3 backend to delete an object, and to abort an upload. */

#include "backends/s3/s3_internal.h"
#include "backends/s3/s3_upload.h"
#include "base/mtime.h"
#include "tests/check.h"

#include <xxhash.h>

enum { DAY_S = 86400, NOW_S = 100 * DAY_S };

static void
a_move_deletes_only_copied_objects(void)
{
    uint64_t hash = XXH3_64bits("d/copied", strlen("d/copied"));
    struct bytes copied = { (char *) &hash, sizeof hash, sizeof hash }, none = { NULL, 0, 0 };
    const struct sweep removal = { .from = "d" };
    const struct sweep copy = { .from = "d", .to = "e", .spares_moved = true, .copied = &none };
    const struct sweep after_copy = { .from = "d",
        .spares_marker = true,
        .spares_moved = true,
        .copied = &copied };
    const struct sweep after_no_copy = { .from = "d", .copied = &none };
    const struct {
        const struct sweep *sweep;
        const char *key;
        enum sweep_choice choice;
        const char *because;
    } rows[] = {
        { &removal, "d/a", SWEEP_INCLUDE, "a removal needs no copy" },
        { &removal, "d/", SWEEP_INCLUDE, "the marker would keep the directory" },
        { &removal, "d/" MOVED, SWEEP_INCLUDE, "so would the rest of an earlier move" },
        { &copy, "d/a", SWEEP_INCLUDE, "the target needs every file" },
        { &copy, "d/", SWEEP_INCLUDE, "the marker has the directory's mode" },
        { &copy, "d/" MOVED, SWEEP_SPARE, "the target was not moved away" },
        { &after_copy, "d/copied", SWEEP_INCLUDE, "the target has the file" },
        { &after_copy, "d/late", SWEEP_UNCOPIED, "the service has listed the only copy late" },
        { &after_copy, "d/", SWEEP_SPARE, "the marker identifies the source until the end" },
        { &after_copy, "d/" MOVED, SWEEP_SPARE, "a repeated move must not clear the target" },
        { &after_no_copy, "d/late", SWEEP_UNCOPIED, "the first listing was empty" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        printf("  %s\n", rows[i].because);
        check(
            sweep_choose(rows[i].sweep, rows[i].key, rows[i].key + strlen("d/")) == rows[i].choice);
    }
}

static void
an_upload_in_use_is_not_abandoned(void)
{
    static const struct {
        uint64_t newest_s;
        bool is_uncertain, is_given_up, is_abandoned;
        const char *because;
    } rows[] = {
        { NOW_S - DAY_S, false, false, true, "no part has come for a day" },
        { NOW_S - DAY_S + 1, false, false, false, "the writer may still send parts" },
        { NOW_S + DAY_S, false, false, false, "a part from the future is not old" },
        { 0, false, false, true, "the upload has no parts" },
        { NOW_S, false, true, true, "the writer has a newer version" },
        { 0, true, false, false, "the response was no list of parts" },
        { 0, true, true, false, "without its parts, a complete upload cannot be recognised" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct parts parts = { .newest_ns = rows[i].newest_s * MTIME_SECOND,
            .is_uncertain = rows[i].is_uncertain };

        printf("  %s\n", rows[i].because);
        check(upload_is_abandoned(&parts, rows[i].is_given_up, NOW_S) == rows[i].is_abandoned);
    }
}

static const struct test tests[] = {
    { "a move deletes only copied objects", a_move_deletes_only_copied_objects },
    { "an upload in use is not abandoned", an_upload_in_use_is_not_abandoned },
};

TEST_MAIN(tests)
