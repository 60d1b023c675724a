/* Flushes and durable changes in jobs. */
#include "backends/shorthand.h"
#include "base/fault/fault.h"
#include "base/memory.h"
#include "tests/backends/support/folder.h"
#include "tests/backends/support/scene.h"
#include "tests/check.h"

#include <sys/resource.h>

static struct pool *pool;
static struct fibers jobs = { .limit = 100 };
static struct scene scene;
static unsigned successes;

static void
add_pool(struct backend_args *args)
{
    args->pool = pool = pool_new();
}

static void
begin(const char *faults)
{
    static const struct subject subject = { .kind = "local",
        .place_new = folder_new_quick,
        .place_remove = folder_remove,
        .complete = add_pool };

    scene_begin(&scene, &subject);
    fault_plan(faults);
}

static void
end(void)
{
    fibers_cancel(&jobs);
    fault_plan(NULL);
    scene_end(&scene);
    pool_free(&pool);
}

/* Without a change: a flush. */
static enum outcome
job(struct fiber *fiber, void *owner, void *change, struct report *report)
{
    const struct blocking place = { scene.kind, scene.backend, fiber };

    (void) owner;
    successes += (change ? blocking_change(place, change, "", report)
                         : blocking_flush(place, report)) == DONE;
    return DONE;
}

/* Start one more job. Returns the number of successes among all running jobs. */
static unsigned
run(struct change *change)
{
    successes = 0;
    fiber_start(&jobs, job, NULL, change);
    while (jobs.running)
        pool_serve(pool);
    return successes;
}

static struct change stage = { .kind = PUT, .path = "/d/f", .mode = 0600, .is_durable = true };

static void
a_change_during_a_flush_needs_the_next_flush(void)
{
    begin("");
    fiber_start(&jobs, job, NULL, NULL);
    check(put(&scene, "/a", "x") == DONE && jobs.running);
    check(run(NULL) == 2 && fault_count("syncfs") == 1 && fault_count("sync") == 2);
    check(run(NULL) == 1 && fault_count("syncfs") == 1 && fault_count("sync") == 2);
    end();
}

/* Flush, and compare the number of calls. */
static bool
flush_costs(uint64_t syncs, uint64_t syncfs_calls)
{
    fault_plan("");
    return run(NULL) == 1 && fault_count("sync") == syncs && fault_count("syncfs") == syncfs_calls;
}

static void
a_flush_syncs_only_the_changed_files_and_directories(void)
{
    static struct {
        struct change change;
        uint64_t syncs;
    } rows[] = {
        { { PUT, "/a/b/f", .mode = 0644 }, 4 },   /* the file, two new directories, the root */
        { { PUT, "/a/b/f", .mode = 0644 }, 2 },   /* the file and its directory */
        { { CHMOD, "/a/b/f", .mode = 0600 }, 2 }, /* the same */
        { { LINK, "/a/b/f", "/a/g", .mode = 0600 }, 3 }, /* one file, and both directories */
        { { RENAME, "/a/b/f", "/f", .mode = 0600 }, 3 }, /* the same */
        { { REMOVE, "/f", .mode = 0600 }, 1 },           /* the directory */
        { { MKDIR, "/a/b/c", .mode = 0755 }, 2 },        /* the directory and its parent */
        { { REMOVE_TREE, "/a/b", .mode = 0755 }, 2 }, /* the parent, and the root with the trash */
    };

    begin("");
    check(flush_costs(0, 1));
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(run(&rows[i].change) == 1 && flush_costs(rows[i].syncs, 0));
    end();
}

static void
a_flush_follows_a_rename_and_skips_removed_files(void)
{
    begin("");
    check(put(&scene, "/d/old", "x") == DONE && flush_costs(0, 1));
    check(put(&scene, "/d/f", "1") == DONE && put(&scene, "/d/f", "2") == DONE);
    check(put(&scene, "/d/g", "x") == DONE && drop(&scene, "/d/g") == DONE);
    check(run(&(struct change){ .kind = RENAME, .path = "/d", .to = "/e" }) == 1);
    fault_plan("call=sync path=/e/f do=nothing");
    check(run(NULL) == 1 && fault_count("matched") == 1 && fault_count("sync") == 3);
    end();
}

/* After fdatasync, a power cut could leave the copy in place without its time and attributes. */
static void
a_copy_for_a_new_mode_is_synced_with_its_metadata(void)
{
    begin("");
    check(put(&scene, "/f", "x") == DONE && link_file(&scene, "/f", "/g") == DONE);
    fault_plan("call=sync do=EIO");
    check(run(&(struct change){ .kind = CHMOD, .path = "/f", .mode = 0600 }) == 0);
    check(lookup(&scene, "/f") == DONE && scene.entry.mode != 0600);
    end();
}

static void
many_changes_share_one_syncfs(void)
{
    char path[16];

    begin("");
    check(flush_costs(0, 1));
    for (int i = 0; i < 300; i++) {
        snprintf(path, sizeof path, "/%d", i);
        check(put(&scene, path, "x") == DONE);
    }
    check(flush_costs(0, 1));
    check(put(&scene, "/lone", "x") == DONE && flush_costs(2, 0));
    end();
}

static void
those_who_wait_for_a_flush_share_the_next_one(void)
{
    begin("");
    for (int i = 0; i < 5; i++) {
        check(put(&scene, "/a", "x") == DONE);
        fiber_start(&jobs, job, NULL, NULL);
    }
    while (jobs.running) {
        check(put(&scene, "/later", "x") == DONE);
        pool_serve(pool);
    }
    check(fault_count("syncfs") == 1 && fault_count("sync") <= 3);
    end();
}

static void
many_durable_changes_share_their_syncs(void)
{
    enum { COUNT = 90 };
    struct change stages[COUNT];
    char paths[COUNT][16];

    begin("");
    check(flush_costs(0, 1));
    fault_plan("");
    for (int i = 0; i < COUNT; i++) {
        snprintf(paths[i], sizeof paths[i], "/d/%d", i);
        stages[i] = stage;
        stages[i].path = paths[i];
        fiber_start(&jobs, job, NULL, &stages[i]);
    }
    check(run(NULL) == COUNT + 1 && fault_count("syncfs") == 2 && fault_count("sync") < COUNT);
    end();
}

static struct change *
start_stages(size_t count)
{
    static struct change stages[8];
    static char paths[8][16];

    for (size_t i = 0; i < count; i++) {
        snprintf(paths[i], sizeof paths[i], "/d/%zu", i);
        stages[i] = stage;
        stages[i].path = paths[i];
        fiber_start(&jobs, job, NULL, &stages[i]);
    }
    return &stage;
}

/* The first syncs itself, /d and the root. The others came too late for that, and share /d and the root. */
static void
durable_puts_that_end_together_share_their_syncs(void)
{
    begin("");
    check(run(start_stages(8)) == 9);
    check(fault_count("sync") == 3 + 8 + 2 && fault_count("syncfs") == 0);
    end();
}

static void
a_failed_sync_fails_its_whole_group(void)
{
    begin("call=sync when=5 do=EIO");
    check(run(start_stages(8)) == 1);
    end();
}

static void
a_file_that_cannot_stay_open_costs_a_syncfs(void)
{
    struct rlimit limit;

    begin("");
    check(flush_costs(0, 1) && getrlimit(RLIMIT_NOFILE, &limit) == 0);
    check(setrlimit(RLIMIT_NOFILE, &(struct rlimit){ 16, limit.rlim_max }) == 0);
    check(put(&scene, "/f", "x") == DONE && setrlimit(RLIMIT_NOFILE, &limit) == 0);
    check(flush_costs(0, 1));
    end();
}

static void
a_failed_sync_of_one_file_fails_every_later_flush(void)
{
    begin("call=sync when=1 do=EIO");
    check(run(NULL) == 1 && put(&scene, "/f", "x") == DONE);
    check(run(NULL) == 0 && run(NULL) == 0 && fault_count("sync") + fault_count("syncfs") == 2);
    end();
}

static void
a_second_flush_fails_with_the_first(void)
{
    begin("call=syncfs when=1 do=EIO");
    fiber_start(&jobs, job, NULL, NULL);
    check(run(NULL) == 0);
    end();
}

static void
a_durable_change_syncs_its_file_and_new_directories(void)
{
    begin("");
    check(run(&stage) == 1 && fault_count("sync") == 3);
    check(run(&(struct change){ .kind = LINK, .path = "/d/f", .to = "/d/g", .is_durable = true }) ==
        1);
    check(fault_count("sync") == 3 + 2 && drop_tree(&scene, "/d") == DONE);
    check(run(&stage) == 1 && fault_count("sync") == 3 + 2 + 3 && fault_count("syncfs") == 0);
    end();
}

static void
no_sync_is_trusted_after_a_failed_sync(void)
{
    begin("call=sync when=2 do=EIO");
    check(run(&stage) == 0 && run(&stage) == 0 && run(NULL) == 0);
    end();
}

static void
a_durable_put_replaces_a_file_only_after_its_sync(void)
{
    struct report report;
    struct entry entry;

    begin("call=sync when=1 do=EIO");
    check(put(&scene, "/d/f", "old") == DONE && run(&stage) == 0);
    check(backend_lookup(scene.kind, scene.backend, "/d/f", &entry, &report) == DONE &&
        entry.size == 3);
    end();
}

/* Stands for the backup's round: flush, and then end as `outcome` says. */
static enum outcome
flush_beside_old_file(void *outcome, struct report *report)
{
    check(fault_count("sync") == 0 && is_file(&scene, "/d/f", "old"));
    check(flush(&scene) == DONE);
    check(fault_count("sync") == 1); /* the temporary file */
    return *(enum outcome *) outcome == DONE ? DONE : report_set(report, RETRY, CAUSE_IO, "failed");
}

static void
an_overwrite_waits_for_the_shared_flush(void)
{
    enum outcome outcome = RETRY;
    const struct change overwrite = { PUT, "/d/f", .mode = 0644, .size = 3, .is_durable = true,
        .await_flush = flush_beside_old_file, .context = &outcome };
    struct report report;
    char *command;

    begin("");
    check(put(&scene, "/d/f", "old") == DONE && flush(&scene) == DONE);
    fault_plan("");
    check(blocking_change(scene_place(&scene), &overwrite, "new", &report) == RETRY);
    check(is_file(&scene, "/d/f", "old") && flush(&scene) == DONE);

    command = memory_print("test \"$(ls -A '%s/d')\" = f", scene.place);
    check(system(command) == 0); /* no temporary file is left */
    free(command);

    outcome = DONE;
    fault_plan("");
    check(blocking_change(scene_place(&scene), &overwrite, "new", &report) == DONE);
    check(is_file(&scene, "/d/f", "new"));
    end();
}

static const struct test tests[] = {
    { "a durable PUT replaces a file only after its sync",
        a_durable_put_replaces_a_file_only_after_its_sync },
    { "a change during a flush needs the next flush",
        a_change_during_a_flush_needs_the_next_flush },
    { "a flush syncs only the changed files and directories",
        a_flush_syncs_only_the_changed_files_and_directories },
    { "a flush follows a rename and skips removed files",
        a_flush_follows_a_rename_and_skips_removed_files },
    { "an overwrite waits for the shared flush", an_overwrite_waits_for_the_shared_flush },
    { "a copy for a new mode is synced with its metadata",
        a_copy_for_a_new_mode_is_synced_with_its_metadata },
    { "those who wait for a flush share the next one",
        those_who_wait_for_a_flush_share_the_next_one },
    { "many durable changes share their syncs", many_durable_changes_share_their_syncs },
    { "durable PUTs that end together share their syncs",
        durable_puts_that_end_together_share_their_syncs },
    { "a failed sync fails its whole group", a_failed_sync_fails_its_whole_group },
    { "many changes share one syncfs", many_changes_share_one_syncfs },
    { "a file that cannot stay open costs a syncfs", a_file_that_cannot_stay_open_costs_a_syncfs },
    { "a failed sync of one file fails every later flush",
        a_failed_sync_of_one_file_fails_every_later_flush },
    { "a second flush fails with the first", a_second_flush_fails_with_the_first },
    { "a durable change syncs its file and new directories",
        a_durable_change_syncs_its_file_and_new_directories },
    { "no sync is trusted after a failed sync", no_sync_is_trusted_after_a_failed_sync },
};

TEST_MAIN(tests)
