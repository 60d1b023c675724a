#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/memory.h"
#include "base/names/past.h"
#include "tests/backends/support/folder.h"
#include "tests/backends/support/scene.h"

#include <glob.h>
#include <unistd.h>

#define MINUTE_NS (60 * UINT64_C(1000000000))
#define DAY_NS (1440 * MINUTE_NS)
#define FIRST_NS (20585 * DAY_NS + 600 * MINUTE_NS) /* 2026-05-12 10:00 UTC */
#define NO_LINKS "call=link do=EPERM"

enum { KEEP_DAYS = 3, STEPS = 120, FAULTS_MAX = 200 };

static uint64_t now_ns;

static uint64_t
wall_ns(void)
{
    return now_ns;
}

/* Without a step, the clock stands still, and no time limit ends the removal of a day. */
static uint64_t uptime_ns, step_ns;

static uint64_t
monotonic_ns(void)
{
    return uptime_ns += step_ns;
}

static void
keep_days(struct backend_args *args)
{
    args->keep_days = KEEP_DAYS;
}

static const struct subject subject = { .kind = "local",
    .place_new = folder_new_quick,
    .place_remove = folder_remove,
    .complete = keep_days };

static void
begin(struct scene *scene)
{
    static const struct clock_source source = { monotonic_ns, wall_ns };

    setenv("TZ", "UTC", 1);
    clock_source = &source;
    now_ns = FIRST_NS;
    uptime_ns = MINUTE_NS;
    step_ns = 0;
    scene_begin(scene, &subject);
}

/* A PUT gets the present time, and a text of its own. */
static enum outcome
apply(struct scene *scene, struct change what)
{
    static unsigned number;
    char text[16];
    struct act act;

    now_ns += MINUTE_NS;
    what.mode = 0644 | (what.kind == MKDIR ? 0111 : 0);
    what.mtime_ns = now_ns;
    if (what.kind == PUT)
        what.size = (uint64_t) snprintf(text, sizeof text, "%06u", number++);
    act_begin(&act, scene, what);
    if (act.endings == 0)
        act_write(&act, text, what.size);
    return act_wait(&act);
}

static void
write_file(struct scene *scene, const char *path)
{
    check(apply(scene, (struct change){ .kind = PUT, .path = path }) == DONE);
}

/* Appends "path=content " for each file below the directory. Pages are short on purpose. */
static void
describe(struct scene *scene, const char *directory, char **text)
{
    char *names = names_after(scene, directory, "", 2), *rest = names;

    for (char *name = strsep(&rest, "|"); *name; name = strsep(&rest, "|")) {
        char *path = memory_print("%s/%s", directory[1] ? directory : "", name), content[16] = "";

        check(lookup(scene, path) == DONE);
        if (scene->entry.is_directory && *name != '.') {
            describe(scene, path, text);
        } else if (*name != '.') {
            char *before = *text;

            check(read_at(scene, path, 0, content, sizeof content - 1, 0) == DONE);
            *text = memory_print("%s%s=%s ", before, past_plain(view_of(path)).at, content);
            free(before);
        }
        free(path);
    }
    free(names);
}

struct state {
    uint64_t at_ns;
    char *files;
};

static struct state
state_now(struct scene *scene)
{
    struct state state = { ++now_ns, memory_print("%s", "") };

    describe(scene, "/", &state.files);
    return state;
}

/* Frees the state. */
static bool
was_so(struct scene *scene, struct state state)
{
    char *root = past_path(state.at_ns, "/"), *files = memory_print("%s", "");
    bool is_so;

    describe(scene, root, &files);
    is_so = strcmp(files, state.files) == 0;
    if (!is_so)
        printf("found:    %s\nexpected: %s\n", files, state.files);
    free(root);
    free(files);
    free(state.files);
    return is_so;
}

/* ---- random changes -------------------------------------------------------------------------- */

static void
follow_changes(unsigned seed)
{
    static const char *const paths[] = { "/a", "/b", "/c", "/d", "/a/x", "/a/y", "/b/x", "/a/x/z" };
    static const enum change_kind kinds[] = { PUT, PUT, PUT, PUT, RENAME, RENAME, REMOVE,
        REMOVE_TREE, MKDIR, CHMOD };
    struct state states[STEPS];
    struct scene scene;

    begin(&scene);
    write_file(&scene, "/a");
    for (int i = 0; i < STEPS; i++) {
        struct change what = { .kind = kinds[rand_r(&seed) % 10] };

        what.path = paths[rand_r(&seed) % 8];
        what.to = what.kind == RENAME ? paths[rand_r(&seed) % 8] : NULL;
        if (what.kind == CHMOD && is_directory(&scene, what.path))
            what.kind = REMOVE;
        apply(&scene, what);
        states[i] = state_now(&scene);
        now_ns += 20 * MINUTE_NS;
    }
    for (int i = 0; i < STEPS; i++)
        check(was_so(&scene, states[i]));
    scene_end(&scene);
}

static void
every_earlier_state_can_be_read(void)
{
    for (unsigned seed = 1; seed <= 5; seed++)
        follow_changes(seed);
}

static void
earlier_states_can_be_read_on_a_disk_without_hard_links(void)
{
    fault_plan(NO_LINKS);
    for (unsigned seed = 6; seed <= 10; seed++)
        follow_changes(seed);
    fault_plan(NULL);
}

/* ---- faults ---------------------------------------------------------------------------------- */

/* True if the fault was reached. The change stops there, as in a crash, and is repeated. */
static bool
fail_from(const struct change *what, int step, const char *more)
{
    char *rules = memory_print("when=%d+ do=ENOSPC;%s", step, more);
    struct state before, again;
    struct scene scene;
    bool has_fired;

    begin(&scene);
    write_file(&scene, "/file");
    write_file(&scene, "/tree/a/b");
    write_file(&scene, "/tree/c");
    before = state_now(&scene);
    again = state_now(&scene);
    fault_plan(rules);
    apply(&scene, *what);
    has_fired = fault_count("fired") > 0;
    fault_plan(NULL);
    scene.kind->close(&scene.backend);
    scene.backend = scene_open(&scene, false);
    check(was_so(&scene, before));
    check(apply(&scene, *what) == DONE || what->kind == RENAME);
    check(was_so(&scene, again));
    scene_end(&scene);
    free(rules);
    return has_fired;
}

static void
a_change_that_stops_anywhere_loses_no_version(void)
{
    static const struct change changes[] = {
        { .kind = PUT, .path = "/file" },
        { .kind = PUT, .path = "/tree" },
        { .kind = PUT, .path = "/file/below" },
        { .kind = REMOVE, .path = "/file" },
        { .kind = REMOVE_TREE, .path = "/tree" },
        { .kind = RENAME, .path = "/tree", .to = "/file" },
        { .kind = RENAME, .path = "/file", .to = "/tree/c" },
        { .kind = LINK, .path = "/file", .to = "/tree/c" },
    };

    for (size_t i = 0; i < 2 * sizeof changes / sizeof *changes; i++) {
        int step = 1;

        while (fail_from(&changes[i / 2], step, i % 2 ? NO_LINKS : ""))
            check(++step < FAULTS_MAX);
        check(step > 2);
    }
}

static size_t
count_in(const struct scene *scene, const char *below, const char *kind)
{
    char *pattern = memory_print("%s/.knarr-versions%s/*.%s", scene->place, below, kind);
    glob_t found;
    const size_t count = glob(pattern, 0, NULL, &found) == 0 ? found.gl_pathc : 0;

    globfree(&found);
    free(pattern);
    return count;
}

static void
a_change_that_fails_again_adds_no_record(void)
{
    struct scene scene;

    begin(&scene);
    write_file(&scene, "/a");
    for (int i = 0; i < 4; i++) {
        char *rules =
            memory_print("call=rename path=%s/to/b do=EIO;%s", scene.place, i % 2 ? NO_LINKS : "");

        fault_plan(rules);
        free(rules);
        check(apply(&scene,
                  (struct change){ .kind = RENAME,
                      .path = "/a",
                      .to = "/to/b",
                      .succession = { FIRST_NS + DAY_NS, .is_repeated = i > 0 } }) != DONE);
    }
    fault_plan(NULL);
    check(count_in(&scene, "/2026-05-12.1/a", "file") == 1);
    check(count_in(&scene, "/2026-05-12.1/to/b", "absent") == 1);
    write_file(&scene, "/c");
    fault_plan(NO_LINKS);
    for (int i = 0; i < 2; i++) /* a copy is known by its hash */
        check(apply(&scene,
                  (struct change){ .kind = PUT,
                      .path = "/c",
                      .succession = { FIRST_NS + DAY_NS, { .hash = { 1 } },
                          .is_repeated = true } }) == DONE);
    fault_plan(NULL);
    check(count_in(&scene, "/2026-05-12.1/c", "file") == 1);
    scene_end(&scene);
}

/* ---- expiry ---------------------------------------------------------------------------------- */

/* Set the wall clock, and read a file, as a scan does. */
static void
pass_to(struct scene *scene, uint64_t ns)
{
    char byte;

    now_ns = ns;
    read_at(scene, "/a", 0, &byte, 1, 0);
}

static void
a_day_expires_after_keep_days(void)
{
    char *first = past_path(FIRST_NS + MINUTE_NS, "/a");
    struct scene scene;

    begin(&scene);
    write_file(&scene, "/a");
    write_file(&scene, "/a");
    check(make(&scene, "/.knarr-versions/2020-01-01 mine") == DONE);
    for (uint64_t day = 1; day <= KEEP_DAYS; day++)
        pass_to(&scene, FIRST_NS + day * DAY_NS);
    check(lookup(&scene, first) == DONE);
    pass_to(&scene, now_ns + DAY_NS);
    check(lookup(&scene, first) == REFUSED);
    check(strstr(scene.report.text, "no versions from before 2026-05-13"));
    check(names_are(&scene, "/.knarr-versions",
        "2020-01-01 mine|2026-05-13.2|2026-05-14.3|2026-05-15.4|2026-05-16.5|"
        "from-1778580060000000000|"));
    check(lookup(&scene, "/a") == DONE);
    scene_end(&scene);
    free(first);
}

static void
idle_days_count_if_both_clocks_agree(void)
{
    static const struct {
        uint64_t wall_days, monotonic_days;
        const char *days;
    } rows[] = {
        { 3, 3, "2026-05-12.1|2026-05-13.2|2026-05-14.3|2026-05-15.4|" },
        { 7, 7, "2026-05-16.5|2026-05-17.6|2026-05-18.7|2026-05-19.8|" },
        { 365, 2, "2026-05-12.1|2026-05-13.2|2027-05-12.3|" },
        { 1, 365, "2026-05-12.1|2026-05-13.2|" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct scene scene;
        char names[128];

        begin(&scene);
        write_file(&scene, "/a");
        write_file(&scene, "/a");
        uptime_ns += rows[i].monotonic_days * DAY_NS;
        pass_to(&scene, now_ns + rows[i].wall_days * DAY_NS);
        snprintf(names, sizeof names, "%sfrom-1778580060000000000|", rows[i].days);
        check(names_are(&scene, "/.knarr-versions", names));
        scene_end(&scene);
    }
}

static void
a_count_finishes_a_slow_expiry(void)
{
    struct old_versions all = { .before_ns = UINT64_MAX };
    struct scene scene;

    begin(&scene);
    for (int i = 0; i < 50; i++)
        write_file(&scene, "/a");
    uptime_ns += 7 * DAY_NS;
    step_ns = MINUTE_NS / 1000;
    pass_to(&scene, now_ns + 7 * DAY_NS);
    check(lookup(&scene, "/.knarr-versions/.knarr-expired") == DONE);
    check(scene.kind->versions(scene.backend, NULL, &all, &scene.report) == DONE);
    check(all.bytes == 0 && lookup(&scene, "/.knarr-versions/.knarr-expired") == REFUSED);
    scene_end(&scene);
}

/* A hostile server may send any time, also the same time twice. */
static void
a_false_time_of_a_change_removes_no_version(void)
{
    struct old_versions old = { FIRST_NS, .removes = true };
    struct scene scene;

    begin(&scene);
    write_file(&scene, "/a");
    for (int i = 0; i < 2; i++)
        check(apply(&scene,
                  (struct change){ .kind = PUT,
                      .path = "/a",
                      .succession = { 1, .is_repeated = true } }) == DONE);
    pass_to(&scene, FIRST_NS + DAY_NS);
    check(scene.kind->versions(scene.backend, NULL, &old, &scene.report) == DONE);
    check(count_in(&scene, "/2026-05-12.1/a", "file") == 2);
    scene_end(&scene);
}

static void
a_wrong_clock_removes_no_version(void)
{
    struct scene scene;

    begin(&scene);
    write_file(&scene, "/a");
    write_file(&scene, "/a");
    pass_to(&scene, FIRST_NS + 3650 * DAY_NS);
    pass_to(&scene, DAY_NS);
    write_file(&scene, "/a");
    pass_to(&scene, FIRST_NS + DAY_NS);
    check(count_in(&scene, "/2026-05-12.1/a", "file") == 1);
    check(count_in(&scene, "/1970-01-02.3/a", "file") == 1);
    scene_end(&scene);
}

static const struct test tests[] = {
    { "every earlier state can be read", every_earlier_state_can_be_read },
    { "earlier states can be read on a disk without hard links",
        earlier_states_can_be_read_on_a_disk_without_hard_links },
    { "a change that stops anywhere loses no version",
        a_change_that_stops_anywhere_loses_no_version },
    { "a change that fails again adds no record", a_change_that_fails_again_adds_no_record },
    { "a day expires after keep_days, and no other name", a_day_expires_after_keep_days },
    { "idle days count if both clocks agree", idle_days_count_if_both_clocks_agree },
    { "a count finishes a slow expiry", a_count_finishes_a_slow_expiry },
    { "a false time of a change removes no version", a_false_time_of_a_change_removes_no_version },
    { "a wrong clock removes no version", a_wrong_clock_removes_no_version },
};

TEST_MAIN(tests)
