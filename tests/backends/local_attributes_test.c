/* Attribute files, on a disk that pretends to have no extended attributes. */

#include "base/fault/fault.h"
#include "base/memory.h"
#include "tests/backends/support/contract.h"
#include "tests/backends/support/folder.h"

#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#define NO_XATTRS "call=getxattr,setxattr do=EOPNOTSUPP"
#define NO_LINKS ";call=link do=EPERM"
#define TIME_NS UINT64_C(1234567890000000000)
#define OLD "etag: old\n"
#define NEW "etag: new\n"

static const struct subject subject = { .kind = "local",
    .place_new = folder_new_quick,
    .place_remove = folder_remove };

/* All files have the same size and time. */
static enum outcome
put_with(struct scene *scene, const char *path, const char content[3], const char *attributes)
{
    struct act act;

    act_begin(&act, scene,
        (struct change){ .kind = PUT,
            .path = path,
            .size = 3,
            .mode = 0644,
            .mtime_ns = TIME_NS,
            .attributes = view_of(attributes) });
    if (act.endings == 0)
        act_write(&act, content, 3);
    return act_wait(&act);
}

static bool
has(struct scene *scene, const char *path, const char *expected)
{
    struct attributes found = { .length = 0 };
    enum outcome outcome;

    scene->attributes = &found;
    outcome = lookup(scene, path);
    scene->attributes = NULL;
    return outcome == DONE && view_is(attributes_view(&found), expected);
}

static int
count_in_d(const struct scene *scene)
{
    char *path = memory_print("%s/d", scene->place);
    const int count = folder_count(path);

    free(path);
    return count;
}

static void
the_contract_holds(void)
{
    fault_plan(NO_XATTRS);
    contract_attributes_follow_content(&subject);
    contract_attributes_are_replaced(&subject);
    contract_attributes_are_bytes(&subject);
}

static void
attribute_files_are_hidden_and_go(void)
{
    struct scene scene;
    char *path;

    fault_plan(NO_XATTRS);
    scene_begin(&scene, &subject);
    check(put_with(&scene, "/d/a", "old", "") == DONE && count_in_d(&scene) == 1);
    check(put_with(&scene, "/d/b", "old", OLD) == DONE && count_in_d(&scene) == 3);
    check(names_are(&scene, "/d", "a|b|"));
    check(move(&scene, "/d/b", "/d/c") == DONE && count_in_d(&scene) == 3);
    check(move(&scene, "/d/b", "/d/c") == REFUSED && has(&scene, "/d/c", OLD));
    check(move(&scene, "/d/c", "/d/c") == DONE && has(&scene, "/d/c", OLD));
    check(link_file(&scene, "/d/c", "/d/c") == DONE && has(&scene, "/d/c", OLD));
    check(link_file(&scene, "/d/c", "/d/b") == DONE && count_in_d(&scene) == 5);
    check(link_file(&scene, "/d/a", "/d/b") == DONE && has(&scene, "/d/b", ""));
    check(move(&scene, "/d/b", "/d/c") == DONE && has(&scene, "/d/c", ""));
    check(put_with(&scene, "/d/a", "old", OLD) == DONE && drop(&scene, "/d/a") == DONE);
    check(count_in_d(&scene) == 1);

    check(put_with(&scene, "/d/c", "old", OLD) == DONE);
    path = memory_print("%s/d/c", scene.place);
    check(unlink(path) == 0 && drop(&scene, "/d") == DONE && is_nothing(&scene, "/d"));
    free(path);
    scene_end(&scene);
}

static void
other_content_has_no_attributes(void)
{
    static const struct {
        const char *content;
        time_t later_s;
    } edits[] = { { "new", 0 }, { "older", 0 }, { "old", 1 } };
    struct scene scene;

    fault_plan(NO_XATTRS);
    scene_begin(&scene, &subject);
    for (size_t i = 0; i < sizeof edits / sizeof *edits; i++) {
        const struct timespec time = { (time_t) (TIME_NS / 1000000000) + edits[i].later_s, 0 };
        char *path = memory_print("%s/f", scene.place);
        int fd;

        check(put_with(&scene, "/f", "old", OLD) == DONE && has(&scene, "/f", OLD));
        fd = open(path, O_WRONLY);
        check(write(fd, edits[i].content, strlen(edits[i].content)) > 0);
        check(futimens(fd, (struct timespec[]){ time, time }) == 0 && close(fd) == 0);
        check(has(&scene, "/f", ""));
        free(path);
    }
    scene_end(&scene);
}

static enum outcome
replace(struct scene *scene, enum change_kind kind)
{
    if (kind == PUT)
        return put_with(scene, "/d/f", "new", NEW);
    if (kind == REMOVE)
        return drop(scene, "/d/f");
    return change(scene, (struct change){ .kind = kind, .path = "/source", .to = "/d/f" });
}

/* All calls fail from the n-th call on, as after a crash. False: the change makes fewer calls. */
static bool
stop_at(enum change_kind kind, const char *disk, int n)
{
    char *rules = memory_print("call=create,write,copy,rename,unlink when=%d+ do=EIO;%s", n, disk);
    struct scene scene;
    enum outcome outcome;
    bool has_fired;

    fault_plan(disk);
    scene_begin(&scene, &subject);
    check(put_with(&scene, "/d/f", "old", OLD) == DONE);
    check(put_with(&scene, "/source", "new", NEW) == DONE);
    check(change(&scene, (struct change){ .kind = LINK, .path = "/d/f", .to = "/prior" }) == DONE);
    fault_plan(rules);
    outcome = replace(&scene, kind);
    has_fired = fault_count("fired") > 0;
    fault_plan(disk);
    check(outcome == DONE || has_fired);
    if (!is_nothing(&scene, "/d/f"))
        check(has(&scene, "/d/f", is_file(&scene, "/d/f", "old") ? OLD : NEW) ||
            (outcome != DONE && has(&scene, "/d/f", "")));
    if (outcome != DONE) /* the queue follows a failed RENAME with a copy */
        check(replace(&scene, kind == RENAME ? PUT : kind) == DONE);
    check(kind == REMOVE ? count_in_d(&scene) == 0 : has(&scene, "/d/f", NEW));
    check(is_file(&scene, "/prior", "old") && has(&scene, "/prior", OLD));
    free(rules);
    scene_end(&scene);
    return has_fired;
}

static void
a_stop_at_any_call_leaves_no_file_or_version_with_wrong_attributes(void)
{
    static const enum change_kind kinds[] = { PUT, LINK, RENAME, REMOVE };

    for (size_t i = 0; i < 2 * sizeof kinds / sizeof *kinds; i++) {
        int n = 1;

        while (stop_at(kinds[i / 2], i % 2 ? NO_XATTRS NO_LINKS : NO_XATTRS, n))
            n++;
        check(kinds[i / 2] == REMOVE ? n == 3 : n > 3); /* a removal only unlinks two files */
    }
}

static const struct test tests[] = {
    { "attributes follow the contract without extended attributes", the_contract_holds },
    { "attribute files are not listed, and go with their files",
        attribute_files_are_hidden_and_go },
    { "a file that another program has changed has no attributes",
        other_content_has_no_attributes },
    { "a stop at any call leaves no file or version with wrong attributes",
        a_stop_at_any_call_leaves_no_file_or_version_with_wrong_attributes },
};

TEST_MAIN(tests)
