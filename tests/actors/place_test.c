/* The marker of a place, and the error if the marker cannot be written. */

#include "backends/place/place.h"

#include "base/fault/fault.h"
#include "tests/check.h"

#include <sys/stat.h>
#include <unistd.h>

static char directory[64], flaky_place[256], control[96];
static struct report report;

static void
order(const char *lines)
{
    FILE *file = fopen(control, "w");

    check(file && fputs(lines, file) >= 0 && fclose(file) == 0);
}

static void
set_up(void)
{
    strcpy(directory, "/tmp/knarr-place-XXXXXX");
    check(mkdtemp(directory));
    snprintf(control, sizeof control, "%s/control", directory);
    snprintf(flaky_place, sizeof flaky_place, "local:%s/place?%s", directory, control);
    order("");
}

static void
clean_up(void)
{
    char command[120];

    snprintf(command, sizeof command, "rm -rf '%s'", directory);
    check(system(command) == 0);
}

static enum outcome
mark(struct place *place)
{
    const struct backend_args args = { .name = "b1", .place = flaky_place };

    return place_mark(backend_kind_find("flaky"), NULL, &args, NULL, place, &report);
}

static void
a_marker_is_made_once_and_found_again(void)
{
    struct place first, second;

    set_up();
    check(mark(&first) == DONE && first.marker.id[0] && first.is_empty);
    check(
        mark(&second) == DONE && strcmp(first.marker.id, second.marker.id) == 0 && second.is_empty);
    clean_up();
}

static void
the_guard_of_openviking_stays_and_a_lost_guard_is_written_again(void)
{
    char guard[128], text[8] = "";
    struct place place;
    FILE *file;

    set_up();
    snprintf(guard, sizeof guard, "%s/place/backend_meta.json", directory);
    check(mark(&place) == DONE && access(guard, F_OK) == 0);
    check(unlink(guard) == 0);
    check(mark(&place) == DONE && access(guard, F_OK) == 0);
    file = fopen(guard, "w");
    check(file && fputs("OVE1", file) >= 0 && fclose(file) == 0);
    check(mark(&place) == DONE && place.encryption == ENCRYPTION_ALL);
    file = fopen(guard, "r");
    check(file && fgets(text, sizeof text, file) && strcmp(text, "OVE1") == 0);
    fclose(file);
    clean_up();
}

static void
a_place_has_no_id_until_its_marker_is_written(void)
{
    static const char *const failures[] = { "change down", "put fail retry no_space",
        "write fail retry io", "flush fail retry io", "put fail retry io path=backend_meta" };
    struct place place;

    for (size_t i = 0; i < sizeof failures / sizeof *failures; i++) {
        set_up();
        order(failures[i]);
        check(mark(&place) == RETRY && place.marker.id[0] == '\0');
        order("");
        check(mark(&place) == DONE && place.marker.id[0]);
        clean_up();
    }
}

/*
 * Otherwise, after a power cut, a backup's marker could have a run that the primary's marker
 * lacks.
 */
static void
a_marker_is_durable_even_where_files_are_not(void)
{
    const struct backend_args args = { .name = "b1", .place = directory };
    struct place place;

    set_up();
    fault_plan("call=syncfs do=EIO");
    check(place_mark(backend_kind_find("local"), NULL, &args, NULL, &place, &report) == RETRY);
    check(!place.marker.id[0]);
    fault_plan(NULL);
    check(place_mark(backend_kind_find("local"), NULL, &args, NULL, &place, &report) == DONE);
    clean_up();
}

static void
a_mount_point_does_not_get_the_marker_of_its_disk(void)
{
    const struct backend_kind *kind = backend_kind_find("flaky");
    const struct backend_args args = { .name = "b1", .place = flaky_place, .must_exist = true };
    char mount_point[96], unmounted[96];
    struct place marked, place;

    set_up();
    snprintf(mount_point, sizeof mount_point, "%s/place", directory);
    snprintf(unmounted, sizeof unmounted, "%s/unmounted", directory);
    check(mark(&marked) == DONE);
    check(place_mark(kind, NULL, &args, &marked.marker, &place, &report) == DONE);
    check(rename(mount_point, unmounted) == 0);
    check(place_mark(kind, NULL, &args, &marked.marker, &place, &report) != DONE);
    check(mkdir(mount_point, 0700) == 0);
    check(place_mark(kind, NULL, &args, &marked.marker, &place, &report) == RETRY);
    check(place_inspect(kind, &args, &place, &report) == DONE && !place.marker.id[0]);
    clean_up();
}

static const struct test tests[] = {
    { "a mount point does not get the marker of its disk",
        a_mount_point_does_not_get_the_marker_of_its_disk },
    { "a marker is made once and found again", a_marker_is_made_once_and_found_again },
    { "the guard of OpenViking stays, and a lost guard is written again",
        the_guard_of_openviking_stays_and_a_lost_guard_is_written_again },
    { "a marker is durable even where files are not",
        a_marker_is_durable_even_where_files_are_not },
    { "a place has no id until its marker is written",
        a_place_has_no_id_until_its_marker_is_written },
};

TEST_MAIN(tests)
