#include "tests/backends/support/contract.h"
#include "tests/backends/support/folder.h"

#include "backends/tiered/tiered.h"
#include "base/memory.h"

#include <pthread.h>
#include <unistd.h>

/* With a stub in the place, every change of the contract takes the slow path. */
static void
with_a_stub(struct scene *scene)
{
    tiered_know(scene->backend, "/.knarr-test/stub", &(struct entry){ .size = 1, .content_id = 1 },
        view_of(""));
}

static const struct subject subject = { .kind = "local",
    .place_new = folder_new_quick,
    .place_remove = folder_remove,
    .wrapper = &backend_tiered,
    .begun = with_a_stub };

#define SENTENCE(name, sentence)   \
    static void name(void)         \
    {                              \
        contract_##name(&subject); \
    }
#include "tests/backends/support/contract.def"

static enum outcome
offload(struct scene *scene, const char *path, uint64_t size, uint64_t content_id)
{
    return change(scene,
        (struct change){ .kind = STUB,
            .path = path,
            .size = size,
            .mode = 0640,
            .mtime_ns = 5000,
            .content_id = content_id });
}

static bool
is_stub(struct scene *scene, const char *path, uint64_t content_id)
{
    return lookup(scene, path) == DONE && scene->entry.content_id == content_id;
}

static void
a_stub_is_there_like_a_file(void)
{
    char last[NAME_BYTES_MAX + 1];
    struct scene scene;
    size_t count;
    bool has_more;

    scene_begin(&scene, &subject);
    check(put(&scene, "/a/b", "here") == DONE);
    check(put(&scene, "/a/d", "goes") == DONE);
    check(offload(&scene, "/a/d", 4, 7) == DONE);
    check(offload(&scene, "/a/c", 9, 8) == DONE);
    check(offload(&scene, "/new/z", 1, 9) == DONE);
    check(names_are(&scene, "/a", "b|c|d|") && names_are(&scene, "/", "a|new|"));
    check(is_stub(&scene, "/a/c", 8) && !scene.entry.is_directory);
    check(scene.entry.size == 9 && scene.entry.mode == 0640 && scene.entry.mtime_ns == 5000);
    check(is_file(&scene, "/a/b", "here") && scene.entry.content_id == 0);
    check(list_page(&scene, "/a/c", "", 9, &count, &has_more, last) == REFUSED);
    check(scene.report.cause == CAUSE_NOT_A_DIRECTORY && !has_more);
    scene_end(&scene);
}

struct test_fallback {
    struct fallback fallback; /* must be first */
    uint64_t asked;
    enum cause why; /* why the local content cannot be read */
};

static void
bring(struct fallback *fallback, struct reading *reading, enum outcome outcome,
    const struct report *why)
{
    const struct report fine = { .cause = CAUSE_NONE };

    check(outcome != DONE);
    ((struct test_fallback *) fallback)->asked = reading->entry.content_id;
    ((struct test_fallback *) fallback)->why = why ? why->cause : CAUSE_NONE;
    memset(reading->into, '!', reading->length);
    reading->got = reading->length;
    reading->ended(reading, DONE, &fine);
}

static void
open_reader(struct scene *scene, struct test_fallback *fallback)
{
    const struct backend_args args = { .name = "reader",
        .place = scene->place,
        .is_reader = true,
        .wraps = backend_kind_find("local"),
        .fallback = &fallback->fallback };

    check(scene->kind->open(&scene->backend, &args, &scene->report) == DONE);
}

static void
its_content_comes_by_the_courier_or_not_at_all(void)
{
    struct test_fallback fallback = { .fallback.read = bring };
    struct scene scene;
    struct backend *own;
    char bytes[2];

    scene_begin(&scene, &subject);
    check(offload(&scene, "/s", 9, 8) == DONE);
    check(read_at(&scene, "/s", 0, bytes, 2, 0) == REFUSED);
    check(scene.report.cause == CAUSE_ELSEWHERE);
    check(read_at(&scene, "/s", 0, bytes, 0, 0) == DONE && scene.entry.size == 9);
    check(read_at(&scene, "/s", 9, bytes, 2, 0) == DONE && scene.got == 0);
    own = scene.backend;
    open_reader(&scene, &fallback);
    check(read_at(&scene, "/s", 3, bytes, 2, 8) == DONE && scene.got == 2 && bytes[0] == '!');
    check(fallback.asked == 8);
    check(read_at(&scene, "/s", 3, bytes, 2, 77) == RETRY && scene.report.cause == CAUSE_CONFLICT);
    scene.kind->close(&scene.backend);
    scene.backend = own;
    scene_end(&scene);
}

static void
new_content_is_here_again(void)
{
    struct scene scene;

    scene_begin(&scene, &subject);
    check(offload(&scene, "/s", 9, 8) == DONE);
    check(put(&scene, "/s", "new") == DONE);
    check(is_file(&scene, "/s", "new") && scene.entry.content_id == 0);
    check(put(&scene, "/t", "other") == DONE && offload(&scene, "/u", 9, 8) == DONE);
    check(link_file(&scene, "/t", "/u") == DONE && is_file(&scene, "/u", "other"));
    scene_end(&scene);
}

static void
a_put_that_fails_leaves_the_stub(void)
{
    struct scene scene;
    struct act act;

    scene_begin(&scene, &subject);
    check(offload(&scene, "/s", 9, 8) == DONE);
    act_begin(&act, &scene, (struct change){ .kind = PUT, .path = "/s", .size = 4, .mode = 0644 });
    act_write(&act, "ab", 2);
    scene.kind->cancel(scene.backend, &act.change);
    check(is_stub(&scene, "/s", 8) && act.endings == 0);
    scene_end(&scene);
}

static void
what_lies_below_a_stub_is_not_seen(void)
{
    struct scene scene;
    struct entry entry = { .size = 9, .content_id = 8 };

    scene_begin(&scene, &subject);
    check(put(&scene, "/s", "remainder") == DONE);
    tiered_know(scene.backend, "/s", &entry, view_of(""));
    check(is_stub(&scene, "/s", 8) && names_are(&scene, "/", "s|"));
    check(move(&scene, "/s", "/t") == DONE && names_are(&scene, "/", "t|"));
    check(drop(&scene, "/t") == DONE && names_are(&scene, "/", ""));
    scene_end(&scene);
}

static void
a_link_cannot_be_made_of_a_stub(void)
{
    struct scene scene;

    scene_begin(&scene, &subject);
    check(offload(&scene, "/s", 9, 8) == DONE);
    check(link_file(&scene, "/s", "/t") == REFUSED && scene.report.cause == CAUSE_ELSEWHERE);
    scene_end(&scene);
}

/* ---- against a place that has all its content ---------------------------------------- */

static uint32_t
draw(uint64_t *seed, uint32_t below)
{
    *seed = *seed * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (uint32_t) (*seed >> 33) % below;
}

/* "a/b 12 640|" for each file, "a/ 755|" for each directory. */
static char *
told_tree(struct scene *scene, const char *path, char *told)
{
    char *names = names_after(scene, path, "", 3);

    for (char *name = strtok(names, "|"); name; name = strtok(NULL, "|")) {
        char *whole = memory_print("%s/%s", path[1] ? path : "", name), *longer;

        check(lookup(scene, whole) == DONE);
        longer = scene->entry.is_directory
            ? memory_print("%s%s/ %o|", told, whole, scene->entry.mode)
            : memory_print("%s%s %d %o|", told, whole, (int) scene->entry.size, scene->entry.mode);
        free(told);
        told = longer;
        free(whole);
    }
    free(names);
    return told;
}

static bool
are_alike(struct scene *tiered, struct scene *whole)
{
    static const char *const directories[] = { "/", "/a", "/b", "/a/a", "/a/b", "/b/a", "/b/b" };
    bool are_alike = true;

    for (size_t i = 0; i < sizeof directories / sizeof *directories && are_alike; i++) {
        char *one, *other;

        if (lookup(whole, directories[i]) != DONE || !whole->entry.is_directory)
            continue;
        one = told_tree(tiered, directories[i], memory_print("%s", ""));
        other = told_tree(whole, directories[i], memory_print("%s", ""));
        are_alike = strcmp(one, other) == 0;
        if (!are_alike)
            fprintf(stderr, "%s: %s, expected %s\n", directories[i], one, other);
        free(one);
        free(other);
    }
    return are_alike;
}

static char *
store_new(void)
{
    return memory_print("whole");
}

static void
store_remove(const char *place)
{
    (void) place;
}

/* Apply a change to both places. For a stub, `whole` gets a file of the same size. */
static void
change_both(struct scene *tiered, struct scene *whole, struct change what, uint64_t *seed)
{
    static const char bytes[32] = "";
    enum outcome one, other;

    what.size = draw(seed, sizeof bytes);
    if (what.kind == STUB)
        what.content_id = 1 + draw(seed, 1000);
    one = what.kind == PUT ? put_bytes(tiered, what.path, bytes, what.size, what.mode)
                           : change(tiered, what);
    if (what.kind == LINK && one == REFUSED && tiered->report.cause == CAUSE_ELSEWHERE)
        return;
    other = what.kind == PUT || what.kind == STUB
        ? put_bytes(whole, what.path, bytes, what.size, what.mode)
        : change(whole, what);
    if (one != other)
        fprintf(stderr, "%s %s %s: %s\n", change_name(what.kind), what.path, what.to,
            tiered->report.text);
    check(one == other);
}

static void
a_tree_with_stubs_changes_like_any_other(void)
{
    static const char *const paths[] = { "/a", "/b", "/a/a", "/a/b", "/b/a", "/b/b", "/a/a/a",
        "/a/b/a", "/b/a/b", "/b/b/a" };
    static const struct subject memory = { .kind = "memory",
        .place_new = store_new,
        .place_remove = store_remove };
    enum { PATHS = sizeof paths / sizeof *paths, STEPS = 4000 };
    struct scene tiered, whole;
    uint64_t seed = 11;

    scene_begin(&tiered, &subject);
    scene_begin(&whole, &memory);
    for (int step = 0; step < STEPS; step++) {
        static const enum change_kind kinds[] = { PUT, MKDIR, REMOVE, REMOVE_TREE, RENAME, LINK,
            CHMOD, STUB, STUB, STUB };
        const struct change what = { .kind = kinds[draw(&seed, 10)],
            .path = paths[draw(&seed, PATHS)],
            .to = paths[draw(&seed, PATHS)],
            .mode = 0700 | draw(&seed, 64),
            .clear = draw(&seed, 4) == 0 };

        change_both(&tiered, &whole, what, &seed);
        check(are_alike(&tiered, &whole));
    }
    scene_end(&whole);
    scene_end(&tiered);
}

static bool
lies(const struct scene *scene, const char *name)
{
    char *path = memory_print("%s/%s", scene->place, name);
    bool is_there = access(path, F_OK) == 0;

    free(path);
    return is_there;
}

/* The state of a file that was recalled before a crash, and is redirected again afterwards. */
static void
what_lies_below_a_stub_goes_alone(void)
{
    struct scene scene;

    scene_begin(&scene, &subject);
    check(put(&scene, "/a", "left") == DONE && put(&scene, "/b", "here") == DONE);
    tiered_know(scene.backend, "/a", &(struct entry){ .mode = 0640, .size = 4, .content_id = 7 },
        view_of(""));
    check(change(&scene, (struct change){ .kind = REMOVE, .path = "/a", .content_id = 6 }) == DONE);
    check(lies(&scene, "a"));
    check(change(&scene, (struct change){ .kind = REMOVE, .path = "/a", .content_id = 7 }) == DONE);
    check(!lies(&scene, "a") && is_stub(&scene, "/a", 7));
    check(change(&scene, (struct change){ .kind = REMOVE, .path = "/b", .content_id = 7 }) == DONE);
    check(is_file(&scene, "/b", "here"));
    scene_end(&scene);
}

static unsigned unanswered;

static void
answer_some(struct backend *backend, struct change *change)
{
    const struct report report = { CAUSE_NETWORK, "no answer" };

    if (change->kind != REMOVE_TREE || unanswered == 0) {
        backend_kind_find("local")->begin(backend, change);
        return;
    }
    unanswered--;
    change->ended(change, RETRY, &report);
}

static void
what_could_not_go_is_told(void)
{
    struct backend_kind busy = *backend_kind_find("local");
    struct change stub = { .kind = STUB, .path = "/a", .size = 4, .mode = 0640, .content_id = 7 };
    struct scene scene;
    struct act act;

    busy.begin = answer_some;
    scene_begin(&scene, &subject);
    scene.kind->close(&scene.backend);
    check(scene.kind->open(&scene.backend,
              &(struct backend_args){ .name = "busy", .place = scene.place, .wraps = &busy },
              &scene.report) == DONE);
    check(put(&scene, "/a", "goes") == DONE);
    unanswered = 1;
    act_begin(&act, &scene, stub);
    check(act_wait(&act) == DONE && act.change.has_left && lies(&scene, "a"));
    act_begin(&act, &scene, stub);
    check(act_wait(&act) == DONE && !act.change.has_left && !lies(&scene, "a"));
    check(is_stub(&scene, "/a", 7));
    scene_end(&scene);
}

/* In an object store, the removal of a tree may fail halfway. */
static void
a_stub_has_a_directory_where_trees_go_piece_by_piece(void)
{
    struct backend_kind in_pieces = *backend_kind_find("local");
    struct scene scene, reader;
    char bytes[2];

    in_pieces.traits &= ~(unsigned) RENAMES_WHOLE;
    scene_begin(&scene, &subject);
    reader = scene;
    check(scene.kind->open(&reader.backend,
              &(struct backend_args){ .name = "reader",
                  .place = scene.place,
                  .is_reader = true,
                  .wraps = &in_pieces },
              &reader.report) == DONE);
    tiered_know(reader.backend, "/t/d/f", &(struct entry){ .size = 1, .content_id = 7 },
        view_of(""));
    check(names_are(&reader, "/", ".knarr-test|t|") && names_are(&reader, "/t", "d|"));
    check(names_are(&reader, "/t/d", "f|"));
    check(lookup(&reader, "/t/d") == DONE && reader.entry.is_directory);
    check(read_at(&reader, "/t/d", 0, bytes, 2, 0) == REFUSED);
    check(reader.report.cause == CAUSE_IS_A_DIRECTORY);
    check(put(&scene, "/t/d/a", "here") == DONE);
    check(names_are(&reader, "/t", "d|") && names_are(&reader, "/t/d", "a|f|"));
    reader.kind->close(&reader.backend);
    scene_end(&scene);
}

/* Repeatedly write and offload a file, and rename a directory with a second file. */
static void *
go_and_come(void *context)
{
    struct scene *scene = context;

    for (uint64_t i = 0; i < 3000; i++) {
        check(put(scene, "/a/f", "here") == DONE);
        check(offload(scene, "/a/f", 4, 7) == DONE);
        check(move(scene, i % 2 ? "/d" : "/e", i % 2 ? "/e" : "/d") == DONE);
    }
    return NULL;
}

static bool
has_it_or_is_not_there(struct scene *scene, const char *directory)
{
    char last[NAME_BYTES_MAX + 1];
    size_t count;
    bool has_more;

    return list_page(scene, directory, "", 9, &count, &has_more, last) != DONE || count == 1;
}

static void
who_looks_meanwhile_always_sees_it(void)
{
    struct test_fallback fallback = { .fallback.read = bring };
    struct scene scene, reader;
    pthread_t thread;
    char bytes[2];

    scene_begin(&scene, &subject);
    check(offload(&scene, "/a/f", 4, 7) == DONE && offload(&scene, "/e/f", 4, 8) == DONE);
    reader = scene;
    open_reader(&reader, &fallback);
    check(pthread_create(&thread, NULL, go_and_come, &scene) == 0);
    while (pthread_tryjoin_np(thread, NULL) != 0) {
        check(names_are(&reader, "/a", "f|"));
        check(lookup(&reader, "/a/f") == DONE && reader.entry.size == 4);
        check(read_at(&reader, "/a/f", 0, bytes, 2, 0) == DONE && reader.got == 2);
        check(has_it_or_is_not_there(&reader, "/d") && has_it_or_is_not_there(&reader, "/e"));
    }
    reader.kind->close(&reader.backend);
    scene_end(&scene);
}

static const struct test tests[] = {
    { "what lies below a stub goes alone", what_lies_below_a_stub_goes_alone },
    { "what could not go is told", what_could_not_go_is_told },
    { "a stub has a directory, where trees go piece by piece",
        a_stub_has_a_directory_where_trees_go_piece_by_piece },
#define SENTENCE(name, sentence) { sentence, name },
#include "tests/backends/support/contract.def"
    { "a stub is there like a file", a_stub_is_there_like_a_file },
    { "its content comes by the fallback reader, or not at all",
        its_content_comes_by_the_courier_or_not_at_all },
    { "new content is here again", new_content_is_here_again },
    { "a put that fails leaves the stub", a_put_that_fails_leaves_the_stub },
    { "what lies below a stub is not seen", what_lies_below_a_stub_is_not_seen },
    { "a link cannot be made of a stub", a_link_cannot_be_made_of_a_stub },
    { "a tree with stubs changes like any other", a_tree_with_stubs_changes_like_any_other },
    { "who looks meanwhile always sees it", who_looks_meanwhile_always_sees_it },
};

TEST_MAIN(tests)
