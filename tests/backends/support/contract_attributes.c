#include "tests/backends/support/contract.h"

#include "base/memory.h"

#define FIRST "content-type: text/x-first\netag: 1\nx-amz-meta-colour: red\n"
#define SECOND "etag: 2\n"

static void
put_with(struct scene *scene, const char *path, const char *attributes, uint32_t mode)
{
    struct act act;

    act_begin(&act, scene,
        (struct change){ .kind = PUT,
            .path = path,
            .size = 5,
            .mode = mode,
            .attributes = view_of(attributes) });
    act_write(&act, "hello", 5);
    check(act_wait(&act) == DONE);
}

/* Asks by a lookup and by a read. */
static bool
has(struct scene *scene, const char *path, const char *expected)
{
    struct attributes looked = { .length = 0 }, read = { .length = 0 };
    char bytes[5];
    bool is_there;

    scene->attributes = &looked;
    is_there = lookup(scene, path) == DONE;
    scene->attributes = &read;
    is_there = is_there && read_at(scene, path, 0, bytes, sizeof bytes, 0) == DONE;
    scene->attributes = NULL;
    return is_there && memcmp(bytes, "hello", 5) == 0 &&
        view_equal(attributes_view(&looked), attributes_view(&read)) &&
        view_is(attributes_view(&looked), expected);
}

void
contract_attributes_follow_content(const struct subject *subject)
{
    struct scene scene;

    scene_begin(&scene, subject);
    put_with(&scene, "/d/f", FIRST, 0444);
    check(has(&scene, "/d/f", FIRST));
    check(!keeps_mode(&scene) || scene.entry.mode == 0444);
    check(link_file(&scene, "/d/f", "/linked") == DONE && has(&scene, "/linked", FIRST));
    check(set_mode(&scene, "/d/f", 0600) == DONE && has(&scene, "/d/f", FIRST));
    check(move(&scene, "/d/f", "/d/g") == DONE && has(&scene, "/d/g", FIRST));
    check(move(&scene, "/d", "/e") == DONE && has(&scene, "/e/g", FIRST));
    put_with(&scene, "/e/g", "", 0644);
    check(has(&scene, "/e/g", "") && has(&scene, "/linked", FIRST));
    scene_end(&scene);
}

void
contract_attributes_are_replaced(const struct subject *subject)
{
    struct change replace = { .kind = CHMOD,
        .path = "/f",
        .mode = 0444,
        .mtime_ns = 1234567890987654321,
        .attributes = view_of(SECOND),
        .sets_attributes = true };
    struct scene scene;

    scene_begin(&scene, subject);
    put_with(&scene, "/stage", "", 0444);
    check(change(&scene,
              (struct change){ .kind = LINK,
                  .path = "/stage",
                  .to = "/f",
                  .mode = 0444,
                  .attributes = view_of(FIRST) }) == DONE);
    check(has(&scene, "/f", FIRST));
    check(link_file(&scene, "/f", "/other") == DONE);
    check(change(&scene, replace) == DONE && has(&scene, "/f", SECOND));
    check(!entry_difference(&scene.entry,
        &(struct entry){ .size = 5, .mtime_ns = replace.mtime_ns, .has_no_mode = true }));
    check(has(&scene, "/other", FIRST));
    replace.attributes = view_of("");
    check(change(&scene, replace) == DONE && has(&scene, "/f", ""));
    scene_end(&scene);
}

void
contract_attributes_are_bytes(const struct subject *subject)
{
    static const char unusual[] =
        "x-amz-meta-mode: 1\nx-amz-meta-mtime: 2\nx-amz-meta-knarr-attributes-1: ZXRhZzogOQo=\n"
        "x-amz-meta-a_b: \x01\xff\t\nx-amz-meta-empty: \nx-amz-meta-blanks:  a  b \n"
        "x-amz-meta-twice: 1\nx-amz-meta-twice: 2\nx-amz-copy-source: /a/b\nhost: a\n";
    char *large =
        memory_print("x-amz-meta-long: %0*d\n", 2000, 0); /* Swift has no space for 3 KiB */
    struct scene scene;

    scene_begin(&scene, subject);
    put_with(&scene, "/odd", unusual, 0640);
    check(has(&scene, "/odd", unusual) && scene.entry.mtime_ns > 2000000000);
    check(!keeps_mode(&scene) || scene.entry.mode == 0640);

    put_with(&scene, "/long", large, 0640);
    check(has(&scene, "/long", large));
    free(large);
    scene_end(&scene);
}
