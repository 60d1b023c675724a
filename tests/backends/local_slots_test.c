/* The rules of local_slots.c, in orders of events that a client cannot force. */

#include "tests/backends/support/folder.h"
#include "tests/backends/support/scene.h"

#define PARTS "/parts"

enum { SLOT_BYTES = 4 };

static const struct subject subject = { .kind = "local",
    .place_new = folder_new_quick,
    .place_remove = folder_remove };

/* Begin the PUT of a part, or with number 0 the PUT of the assembly. */
static void
begin_put(struct act *act, struct scene *scene, const char *path, uint64_t number)
{
    act_begin(act, scene,
        (struct change){ .kind = PUT,
            .path = path,
            .mode = 0600,
            .size = SIZE_UNKNOWN,
            .expected = number > 0 ? SLOT_BYTES : 0,
            .slot = { view_of(PARTS), SLOT_BYTES, number } });
    check(act->endings == 0);
}

/* Part 1 is stored. `late` has the slot of part 2, and the assembly has passed that slot. */
static void
overtake_a_part(struct scene *scene, struct act *late, struct act *assembly)
{
    struct act first;

    scene_begin(scene, &subject);
    check(make(scene, PARTS) == DONE);
    begin_put(&first, scene, PARTS "/00001", 1);
    act_write(&first, "abcd", SLOT_BYTES);
    act_finish(&first);
    check(act_wait(&first) == DONE);
    begin_put(late, scene, PARTS "/00002", 2);
    act_write(late, "ef", 2);
    begin_put(assembly, scene, "/object", 0);
    act_write(assembly, "abcdef\0\0", 2 * SLOT_BYTES); /* another attempt had these zeros */
    check(assembly->upload.is_shared && assembly->endings == 0);
}

static void
finish_assembly(struct act *assembly)
{
    act_finish(assembly);
    check(act_wait(assembly) == DONE);
}

static void
check_that_the_rest_is_refused(struct act *late)
{
    act_write(late, "gh", 2);
    check(act_wait(late) == RETRY);
}

static void
check_object_and_end(struct scene *scene)
{
    char found[3 * SLOT_BYTES];

    check(read_at(scene, "/object", 0, found, sizeof found, 0) == DONE);
    check(scene->got == 2 * SLOT_BYTES && memcmp(found, "abcdef\0\0", scene->got) == 0);
    scene_end(scene);
}

static void
a_late_part_never_changes_the_finished_object(void)
{
    struct scene scene;
    struct act late, assembly;

    overtake_a_part(&scene, &late, &assembly);
    finish_assembly(&assembly);
    check_that_the_rest_is_refused(&late);
    check_object_and_end(&scene);
}

static void
a_late_part_never_writes_behind_the_assembly(void)
{
    struct scene scene;
    struct act late, assembly;

    overtake_a_part(&scene, &late, &assembly);
    check_that_the_rest_is_refused(&late);
    finish_assembly(&assembly);
    check_object_and_end(&scene);
}

static void
an_assembly_compares_bytes_from_another_source(void)
{
    static const struct {
        const char *source;
        uint64_t start;
    } rows[] = {
        { "/other", 0 },                /* no stub */
        { PARTS "/00002", 0 },          /* the stub of another slot */
        { PARTS "/00001", SLOT_BYTES }, /* the right stub, but these bytes come before it */
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct scene scene;
        struct act act;
        char found[SLOT_BYTES];

        scene_begin(&scene, &subject);
        check(make(&scene, PARTS) == DONE);
        for (uint64_t number = 0; number <= 2; number++) {
            begin_put(&act, &scene,
                (const char *[]){ "/other", PARTS "/00001", PARTS "/00002" }[number], number);
            act_write(&act, number == 1 ? "abcd" : "efgh", SLOT_BYTES);
            act_finish(&act);
            check(act_wait(&act) == DONE);
        }
        check(read_at(&scene, rows[i].source, 0, found, 0, 0) == DONE);
        begin_put(&act, &scene, "/object", 0);
        act.upload.source = (struct upload_source){ rows[i].start, scene.entry.version };
        act_write(&act, "efgh", SLOT_BYTES);
        check(act.endings == 1 && act_wait(&act) == REFUSED);
        scene_end(&scene);
    }
}

static const struct test tests[] = {
    { "an assembly compares bytes from another source",
        an_assembly_compares_bytes_from_another_source },
    { "a late part never changes the finished object",
        a_late_part_never_changes_the_finished_object },
    { "a late part never writes behind the assembly",
        a_late_part_never_writes_behind_the_assembly },
};

TEST_MAIN(tests)
