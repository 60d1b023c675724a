#include "backends/local/local_internal.h"
#include "base/disk.h"
#include "base/fault/fault.h"
#include "base/memory.h"
#include "tests/backends/support/folder.h"
#include "tests/backends/support/scene.h"

#include <sys/stat.h>
#include <unistd.h>

static const struct subject subject = { .kind = "local",
    .place_new = folder_new_quick,
    .place_remove = folder_remove };

/* An operation that a disk may fail in the middle. */
static const struct operation {
    const char *name;
    struct change change;
    const char *afterwards; /* afterwards a file with the content "text"; or NULL */
    const char *gone;       /* a path that is absent afterwards; or NULL */
} operations[] = {
    { "put", { .kind = PUT, .path = "/new/a/f", .size = 4, .mode = 0606 }, "/new/a/f", NULL },
    { "put over a file", { .kind = PUT, .path = "/file", .size = 4 }, "/file", NULL },
    { "put over a directory", { .kind = PUT, .path = "/tree", .size = 4 }, "/tree", "/tree/a/b" },
    { "put below a file", { .kind = PUT, .path = "/file/f", .size = 4 }, "/file/f", NULL },
    { "put with a time", { .kind = PUT, .path = "/f", .size = 4, .mtime_ns = 5 }, "/f", NULL },
    { "put a large one", { .kind = PUT, .path = "/f", .size = 9 << 20 }, NULL, NULL },
    { "mkdir", { .kind = MKDIR, .path = "/new/d", .mode = 0707 }, NULL, NULL },
    { "remove", { .kind = REMOVE, .path = "/file" }, NULL, "/file" },
    { "remove a directory", { .kind = REMOVE, .path = "/empty" }, NULL, "/empty" },
    { "remove a tree", { .kind = REMOVE_TREE, .path = "/tree" }, NULL, "/tree" },
    { "link", { .kind = LINK, .path = "/source", .to = "/new/l" }, "/new/l", NULL },
    { "link over a tree", { .kind = LINK, .path = "/source", .to = "/tree" }, "/tree", NULL },
    { "chmod", { .kind = CHMOD, .path = "/source", .mode = 0606 }, "/source", NULL },
    { "chmod of a link", { .kind = CHMOD, .path = "/twin", .mode = 0606 }, "/twin", NULL },
    { "rename", { .kind = RENAME, .path = "/source", .to = "/new/r" }, "/new/r", "/source" },
    { "rename over a tree", { .kind = RENAME, .path = "/source", .to = "/tree" }, "/tree",
        "/source" },
};

static const char *const errors[] = { "EIO", "ENOSPC", "EMFILE" };
static int points;

static void
set_up(struct scene *scene)
{
    scene_begin(scene, &subject);
    check(put(scene, "/file", "old") == DONE);
    check(put(scene, "/source", "text") == DONE);
    check(put(scene, "/one", "text") == DONE);
    check(link_file(scene, "/one", "/twin") == DONE);
    check(put(scene, "/tree/a/b", "old") == DONE);
    check(put(scene, "/tree/c", "old") == DONE);
    check(make(scene, "/empty") == DONE);
    /* Reopen, as after a pause: no open descriptor may bypass a fault. */
    scene->kind->close(&scene->backend);
    scene->backend = scene_open(scene, false);
}

static enum outcome
perform(struct scene *scene, const struct operation *operation)
{
    static char large[9 << 20];
    struct change what = operation->change;
    struct act act;

    if (what.mode == 0)
        what.mode = 0644;
    act_begin(&act, scene, what);
    if (act.endings == 0)
        act_write(&act, operation->change.size == 4 ? "text" : large, operation->change.size);
    return act_wait(&act);
}

/* Fail the n-th call. Returns false if the operation makes fewer calls. */
static bool
fail_once(const struct operation *operation, const char *error, int n)
{
    struct scene scene;
    char rules[160];
    enum outcome outcome;
    bool has_fired;
    int open_files;

    set_up(&scene);
    open_files = folder_open_files();
    snprintf(rules, sizeof rules,
        "call=open,create,write,copy,allocate,stat,mkdir,rename,link,unlink,chmod,utimens,list "
        "when=%d do=%s",
        n, error);
    fault_plan(rules);
    outcome = perform(&scene, operation);
    has_fired = fault_count("fired") > 0;
    fault_plan(NULL);
    if (outcome != DONE) {
        check(strstr(scene.report.text, scene.place));
        check(strstr(scene.report.text, operation->change.path) ||
            strstr(scene.report.text, operation->change.to));
        check(outcome == RETRY);
        check(folder_temporaries(scene.place) == 0);
    }
    check(is_file(&scene, "/tree/a/b", "old") == is_file(&scene, "/tree/c", "old"));
    scene.kind->close(&scene.backend);
    scene.backend = scene_open(&scene, false); /* deletes the entries that were only set aside */
    check(folder_temporaries(scene.place) == 0);
    if (outcome != DONE && operation->change.kind == PUT &&
        strcmp(operation->change.path, "/file") == 0)
        check(is_file(&scene, "/file", "old"));
    outcome = perform(&scene, operation);
    check(outcome == DONE || operation->change.kind == RENAME); /* RENAME may have happened */
    if (operation->afterwards)
        check(is_file(&scene, operation->afterwards, "text"));
    if (operation->gone)
        check(is_nothing(&scene, operation->gone));
    if (operation->change.kind == CHMOD || operation->change.mode == 0606)
        check(lookup(&scene, operation->change.path) == DONE && scene.entry.mode == 0606);
    check(is_file(&scene, "/one", "text") && scene.entry.mode == 0644);
    scene.kind->close(&scene.backend);
    check(folder_open_files() <= open_files - 1);
    scene_end(&scene);
    return has_fired;
}

static void
every_call_may_fail(void)
{
    for (size_t i = 0; i < sizeof operations / sizeof *operations; i++)
        for (size_t k = 0; k < sizeof errors / sizeof *errors; k++) {
            int n = 1;

            while (fail_once(&operations[i], errors[k], n))
                n++;
            check(n > 1);
            points += n - 1;
        }
    printf("   %d fault points\n", points);
}

static void
a_tree_whose_removal_fails_is_whole_or_gone(void)
{
    struct scene scene;
    int removed = 0, kept = 0, n = 0;
    bool has_fired = true;

    while (has_fired) {
        char rules[80];
        enum outcome outcome;

        set_up(&scene);
        snprintf(rules, sizeof rules, "call=open,rename,unlink,list when=%d+ do=EIO", ++n);
        fault_plan(rules);
        outcome = drop_tree(&scene, "/tree");
        has_fired = fault_count("fired") > 0;
        fault_plan(NULL);
        check(is_nothing(&scene, "/tree") == (outcome == DONE));
        if (outcome != DONE)
            check(is_file(&scene, "/tree/a/b", "old") && is_file(&scene, "/tree/c", "old"));
        check(names_are(&scene, "/",
            outcome == DONE ? "empty|file|one|source|twin|" : "empty|file|one|source|tree|twin|"));
        removed += outcome == DONE;
        kept += outcome != DONE;
        scene_end(&scene);
    }
    check(removed > 2 && kept > 2);
}

static void
a_failed_change_puts_the_old_file_back(void)
{
    struct scene scene;

    for (int renames = 0; renames <= 1; renames++) {
        set_up(&scene);
        check(make(&scene, "/other/tree") == DONE);
        /* Rename 1 fails because the target exists. Rename 2 sets the target aside. */
        fault_plan("call=rename when=3 do=EIO");
        check((renames ? move(&scene, "/other", "/tree") : put(&scene, "/tree", "new")) == RETRY);
        check(fault_count("fired") == 1);
        fault_plan(NULL);
        check(is_file(&scene, "/tree/a/b", "old") && is_file(&scene, "/tree/c", "old"));
        check(folder_temporaries(scene.place) == 0);
        scene_end(&scene);
    }
}

static void
open_and_close(struct scene *scene, bool is_reader)
{
    struct backend *backend = scene_open(scene, is_reader);

    scene->kind->close(&backend);
}

static void
leftover_trash_is_deleted_when_the_place_is_opened(void)
{
    struct scene scene;

    set_up(&scene);
    fault_plan("call=unlink when=4+ do=EIO");
    check(drop_tree(&scene, "/tree") == DONE);
    fault_plan(NULL);
    check(folder_temporaries(scene.place) == 1);
    check(put(&scene, "/t/f", "x") == DONE && drop_tree(&scene, "/t") == DONE);
    check(folder_temporaries(scene.place) == 1); /* left for the next handle */
    open_and_close(&scene, true);
    check(folder_temporaries(scene.place) == 1); /* a reader changes nothing */
    open_and_close(&scene, false);
    check(folder_temporaries(scene.place) == 0);
    scene_end(&scene);
}

/* Flush, and return true if that has needed a sync of any kind. */
static bool
flush_syncs(struct scene *scene)
{
    fault_plan("");
    check(flush(scene) == DONE);
    return fault_count("sync") + fault_count("syncfs") > 0;
}

static void
long_puts_outlive_a_flush(void)
{
    struct scene scene;
    struct act act;

    scene_begin(&scene, &subject);
    check(flush(&scene) == DONE);
    act_begin(&act, &scene, (struct change){ .kind = PUT, .path = "/f", .size = 4, .mode = 0644 });
    act_write(&act, "te", 2);
    check(put(&scene, "/g", "x") == DONE && flush_syncs(&scene));
    act_write(&act, "xt", 2);
    check(act_wait(&act) == DONE && flush_syncs(&scene));
    act_begin(&act, &scene,
        (struct change){ .kind = PUT, .path = "/f", .size = SIZE_UNKNOWN, .mode = 0644 });
    act_write(&act, "text", 4);
    check(flush(&scene) == DONE);
    act_finish(&act);
    check(act_wait(&act) == DONE && flush_syncs(&scene));
    fault_plan(NULL);
    scene_end(&scene);
}

static void
failed_flush_is_remembered(void)
{
    struct scene scene;

    scene_begin(&scene, &subject);
    check(put(&scene, "/f", "x") == DONE);
    fault_plan("call=syncfs when=1 do=EIO");
    check(flush(&scene) == RETRY && scene.report.cause == CAUSE_IO);
    check(strstr(scene.report.text, scene.place));
    check(flush(&scene) == RETRY && scene.report.cause == CAUSE_IO);
    check(fault_count("syncfs") == 1);
    check(put(&scene, "/g", "x") == DONE); /* does not show that /f is durable */
    check(flush(&scene) == RETRY && scene.report.cause == CAUSE_IO);
    check(fault_count("syncfs") == 1);
    scene.kind->close(&scene.backend);
    scene.backend = scene_open(&scene, false);
    check(put(&scene, "/f", "x") == DONE && put(&scene, "/g", "x") == DONE);
    check(flush(&scene) == DONE && flush(&scene) == DONE);
    check(fault_count("syncfs") == 2); /* the first flush of a handle */
    fault_plan(NULL);
    scene_end(&scene);
}

static void
a_failed_sync_in_a_patch_fails_the_next_flush(void)
{
    struct scene scene;

    scene_begin(&scene, &subject);
    check(put(&scene, "/f", "x") == DONE && lookup(&scene, "/f") == DONE);
    fault_plan("call=sync when=1 do=EIO");
    check(scene.kind->patch(scene.backend, "/f", scene.entry.version, "y", 1, &scene.report) ==
        RETRY);
    fault_plan(NULL);
    check(flush(&scene) == RETRY);
    scene_end(&scene);
}

static void
flush_syncs_only_changes(void)
{
    struct scene scene;

    scene_begin(&scene, &subject);
    check(flush(&scene) == DONE);
    check(lookup(&scene, "/") == DONE && !flush_syncs(&scene));
    check(put(&scene, "/f", "x") == DONE && flush_syncs(&scene));
    check(drop(&scene, "/f") == DONE && flush_syncs(&scene) && !flush_syncs(&scene));
    fault_plan(NULL);
    scene_end(&scene);
}

/* On a disk that ignores case, a listing tells whether a name belongs to another file. */
static void
a_failed_listing_makes_no_file_absent(void)
{
    struct scene scene;

    scene_begin(&scene, &subject);
    check(put(&scene, "/f", "x") == DONE && make(&scene, "/d") == DONE);
    check(put(&scene, "/d/g", "y") == DONE);
    fault_plan("call=list do=EIO");
    check(drop(&scene, "/d") == RETRY && scene.report.cause == CAUSE_IO);
    scene.backend->limits.folds_names = true;
    check(drop(&scene, "/f") == RETRY && scene.report.cause == CAUSE_IO);
    check(put(&scene, "/f", "z") == RETRY && !is_nothing(&scene, "/f"));
    fault_plan(NULL);
    check(is_file(&scene, "/f", "x"));
    scene_end(&scene);
}

static void
with_never_tears_only_synced_content_replaces_a_file(void)
{
    struct scene scene;
    struct backend_args here = { .name = "c", .never_tears = true };

    scene_begin(&scene, &subject);
    here.place = scene.place;
    scene.kind->close(&scene.backend);
    check(scene.kind->open(&scene.backend, &here, &scene.report) == DONE);
    fault_plan("");
    check(put(&scene, "/f", "x") == DONE && put(&scene, "/g", "y") == DONE);
    check(fault_count("datasync") == 0);
    check(put(&scene, "/f", "z") == DONE && fault_count("datasync") == 1);
    check(move(&scene, "/f", "/h") == DONE && fault_count("datasync") == 1);
    check(move(&scene, "/h", "/g") == DONE && fault_count("datasync") == 2);
    check(put(&scene, "/new", "z") == DONE && link_file(&scene, "/new", "/i") == DONE);
    check(fault_count("datasync") == 2);
    check(link_file(&scene, "/new", "/g") == DONE && fault_count("datasync") == 3);
    fault_plan("call=datasync when=1 do=EIO");
    check(put(&scene, "/g", "lost") == RETRY && is_file(&scene, "/g", "z"));
    check(flush(&scene) == DONE && put(&scene, "/lost", "lost") == DONE);
    fault_plan("call=datasync when=1 do=EIO");
    check(link_file(&scene, "/lost", "/g") == RETRY && is_file(&scene, "/g", "z"));
    check(flush(&scene) == RETRY); /* the kernel may have dropped the bytes of /lost */
    fault_plan(NULL);
    scene_end(&scene);
}

/* Otherwise the next flush waits for the whole file, and later changes wait for the flush. */
static void
a_large_file_goes_to_the_disk_as_it_comes(void)
{
    enum { PIECES = 41, PIECE_BYTES = 1 << 20 };
    char *piece = memory_new(PIECE_BYTES);
    struct scene scene;
    struct act act;

    scene_begin(&scene, &subject);
    for (int fails = 0; fails <= 1; fails++) {
        fault_plan(fails ? "call=writeout when=6 do=EIO" : "");
        act_begin(&act, &scene,
            (struct change){ .kind = PUT, .path = "/f", .size = SIZE_UNKNOWN, .mode = 0644 });
        for (int i = 0; i < PIECES && act.endings == 0; i++)
            act_write(&act, piece, PIECE_BYTES);
        check(fault_count("writeout") == 6); /* five steps, and a wait for the first */
        if (!fails)
            act_finish(&act);
        check(act_wait(&act) == (fails ? RETRY : DONE));
    }
    fault_plan(NULL);
    free(piece);
    scene_end(&scene);
}

static int drops;

static int
count_drops(int fd, off_t offset, off_t bytes, enum writeout how)
{
    drops += how == WRITEOUT_DROP;
    return disk_real.writeout(fd, offset, bytes, how);
}

static void
only_a_backup_drops_a_large_file_from_the_cache(void)
{
    enum { BYTES = 41 << 20, PIECE_BYTES = 1 << 20 };
    char *piece = memory_new(PIECE_BYTES);
    const struct disk *before = disk;
    struct disk watched = *disk;
    struct scene scene;
    struct act act;

    scene_begin(&scene, &subject);
    watched.writeout = count_drops;
    disk = &watched;
    for (int is_primary = 0; is_primary <= 1; is_primary++) {
        const struct backend_args args = { .name = "c",
            .place = scene.place,
            .is_primary = is_primary };

        scene.kind->close(&scene.backend);
        check(scene.kind->open(&scene.backend, &args, &scene.report) == DONE);
        drops = 0;
        act_begin(&act, &scene,
            (struct change){ .kind = PUT, .path = "/f", .size = BYTES, .mode = 0644 });
        for (int at = 0; at < BYTES; at += PIECE_BYTES)
            act_write(&act, piece, PIECE_BYTES);
        check(act_wait(&act) == DONE && drops == !is_primary);
    }
    disk = before;
    free(piece);
    scene_end(&scene);
}

/* Count the calls beyond the seven expected calls. */
static uint64_t
calls_of_a_small_put(struct scene *scene, const char *path)
{
    static const char *const others[] = { "open", "read", "copy", "truncate", "allocate",
        "datasync", "sync", "syncfs", "mkdir", "link", "unlink", "chmod", "utimens", "space",
        "lock", "list" };
    char kib[1024] = { 0 };
    uint64_t calls = 0;

    fault_plan("");
    check(put_bytes(scene, path, kib, sizeof kib, 0644) == DONE);
    check(fault_count("create") == 1 && fault_count("write") == 1);
    check(fault_count("rename") == 1 && fault_count("close") == 1);
    check(fault_count("setxattr") == 1 && fault_count("stat") > 1);
    calls = fault_count("stat") - 2;
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        calls += fault_count(others[i]);
    fault_plan(NULL);
    return calls;
}

/* Requires a recent check of the directory. A busy machine may need several tries. */
static void
small_put_is_seven_calls(void)
{
    struct scene scene;
    unsigned tries = 0;

    scene_begin(&scene, &subject);
    check(put_bytes(&scene, "/a/b/first", "x", 1, 0644) == DONE);
    while (calls_of_a_small_put(&scene, "/a/b/second") > 0)
        check(++tries < 20 && drop(&scene, "/a/b/second") == DONE);
    scene_end(&scene);
}

/* Returns the number of temporary names in the middle of the put. */
static int
put_in_halves(struct scene *scene, const char *path, const char *meanwhile)
{
    struct act act;
    int names;

    act_begin(&act, scene,
        (struct change){ .kind = PUT,
            .path = path,
            .size = 4,
            .mode = 0606,
            .mtime_ns = 5000000000 });
    act_write(&act, "te", 2);
    names = folder_temporaries(scene->place);
    check(!meanwhile || put(scene, meanwhile, "other") == DONE);
    act_write(&act, "xt", 2);
    check(act_wait(&act) == DONE && is_file(scene, path, "text"));
    check(lookup(scene, path) == DONE && scene->entry.mode == 0606);
    check(scene->entry.mtime_ns == 5000000000 && folder_temporaries(scene->place) == 0);
    return names;
}

static void
a_new_file_needs_no_temporary_name(void)
{
    struct scene scene;

    scene_begin(&scene, &subject);
    check(put_in_halves(&scene, "/new", NULL) == 0);
    check(put_in_halves(&scene, "/new", NULL) == 1);
    check(put_in_halves(&scene, "/taken", "/taken") == 0);
    check(put_in_halves(&scene, "/directory", "/directory/f") == 0);
    fault_plan("call=rename do=EIO-after;call=copy do=EIO");
    check(put_in_halves(&scene, "/linked", NULL) == 0);
    fault_plan("call=rename when=1 do=EPERM");
    check(put_in_halves(&scene, "/refused", NULL) == 0);
    check(put_in_halves(&scene, "/next", NULL) == 1);
    fault_plan(NULL);
    scene_end(&scene);
}

static void
a_full_disk_is_reported_and_leaves_only_the_old_content(void)
{
    enum { BYTES = 3 << 20 };
    struct scene scene;
    char *bytes = memory_new(BYTES), *place = folder_new();
    const struct backend_args args = { .name = "small", .place = place };

    if (!folder_mount(place, "2m")) {
        printf("   not run: mounting needs root\n");
        free(bytes);
        folder_remove(place);
        free(place);
        return;
    }
    memset(bytes, 'x', BYTES); /* zeros would take no space */
    scene = (struct scene){ .kind = backend_kind_find("local"), .place = place, .seq = 1 };
    check(scene.kind->open(&scene.backend, &args, &scene.report) == DONE);
    check(put(&scene, "/kept", "old") == DONE);
    for (int i = 0; i < 3; i++) {
        check(put_bytes(&scene, "/kept", bytes, BYTES, 0644) == RETRY);
        check(scene.report.cause == CAUSE_NO_SPACE);
        check(strstr(scene.report.text, "/kept") && strstr(scene.report.text, place));
        check(is_file(&scene, "/kept", "old"));
        check(folder_count(place) == 1);
    }
    check(put_bytes(&scene, "/fits", bytes, 1 << 20, 0644) == DONE);
    scene.kind->close(&scene.backend);
    folder_unmount(place);
    folder_remove(place);
    free(place);
    free(bytes);
}

/* On a network file system, the response to a rename may be lost. */
static void
a_rename_that_took_effect_counts_despite_an_error(void)
{
    struct scene scene;

    set_up(&scene);
    fault_plan("call=rename do=EIO-after");
    check(put(&scene, "/file", "new") == DONE && is_file(&scene, "/file", "new"));
    check(move(&scene, "/source", "/file") == DONE && is_nothing(&scene, "/source"));
    check(is_file(&scene, "/file", "text"));
    check(drop_tree(&scene, "/tree") == DONE && is_nothing(&scene, "/tree"));
    fault_plan("call=rename do=EIO");
    check(move(&scene, "/file", "/source") == RETRY && is_file(&scene, "/file", "text"));
    fault_plan("call=unlink do=EIO");
    check(drop(&scene, "/file") == RETRY && is_file(&scene, "/file", "text"));
    fault_plan("call=unlink do=EIO-after");
    check(drop(&scene, "/file") == DONE && is_nothing(&scene, "/file"));
    fault_plan(NULL);
    scene_end(&scene);
}

static const struct test tests[] = {
    { "a failed listing makes no file absent", a_failed_listing_makes_no_file_absent },
    { "a rename or a removal that took effect counts despite an error",
        a_rename_that_took_effect_counts_despite_an_error },
    { "a large file goes to the disk as it comes", a_large_file_goes_to_the_disk_as_it_comes },
    { "only a backup drops a large file from the cache",
        only_a_backup_drops_a_large_file_from_the_cache },
    { "a put of 1 KiB into a known directory is stat, open, write, stat, setxattr, link, close",
        small_put_is_seven_calls },
    { "a new file needs no temporary name, and arrives even if the link fails",
        a_new_file_needs_no_temporary_name },
    { "a flush syncs once after changes and not at all without", flush_syncs_only_changes },
    { "a put that outlives another change's flush is synced by its own",
        long_puts_outlive_a_flush },
    { "a failed flush stays failed until the place is opened anew", failed_flush_is_remembered },
    { "a failed sync in a patch fails the next flush",
        a_failed_sync_in_a_patch_fails_the_next_flush },
    { "a tree whose removal fails is whole or gone", a_tree_whose_removal_fails_is_whole_or_gone },
    { "a failed change puts the old file back", a_failed_change_puts_the_old_file_back },
    { "leftover trash is deleted when the place is opened",
        leftover_trash_is_deleted_when_the_place_is_opened },
    { "with never_tears, only synced content replaces a file",
        with_never_tears_only_synced_content_replaces_a_file },
    { "a full disk is reported, and leaves only the old content",
        a_full_disk_is_reported_and_leaves_only_the_old_content },
    { "after any failed call nothing is half there and a repeat succeeds", every_call_may_fail },
};

TEST_MAIN(tests)
