/* A backup keeps content instead of the primary. The test sends the journal's messages. */

#include "base/memory.h"
#include "tests/actors/support/store_place.h"
#include "tests/check.h"

#include <sys/stat.h>
#include <unistd.h>

enum { MADE_NS = 1700000000 };

static void
put_made(uint64_t attempt, const char *path, const char *content)
{
    apply((struct message_apply){ .attempt = attempt,
              .kind = PUT,
              .path = view_of(path),
              .mtime_ns = MADE_NS,
              .inlined = true },
        content);
    check(applied(attempt)->outcome == DONE);
}

static void
keep(uint64_t attempt, const char *path, uint64_t content_id, uint64_t size, uint64_t mtime_ns)
{
    char to[KEPT_PATH_BYTES];

    kept_path(to, content_id);
    apply((struct message_apply){ .attempt = attempt,
              .kind = APPLY_KEEP,
              .path = view_of(path),
              .to = view_of(to),
              .size = size,
              .mtime_ns = mtime_ns,
              .inlined = true },
        "");
}

static void
content_is_kept_if_it_is_what_the_primary_has(void)
{
    set_up();
    start(1, "local", 0, 1);
    put_made(1, "/a", "four");
    keep(2, "/a", 7, 4, MADE_NS);
    check(applied(2)->outcome == DONE && holds("/.knarr-kept/0000000000000007", "four"));
    keep(3, "/a", 8, 5, MADE_NS);
    check(applied(3)->outcome == REFUSED && !stands("/.knarr-kept/0000000000000008"));
    keep(4, "/a", 8, 4, MADE_NS + 1);
    check(applied(4)->outcome == REFUSED && !stands("/.knarr-kept/0000000000000008"));
    keep(5, "/none", 8, 4, MADE_NS);
    check(applied(5)->outcome == REFUSED);
    put_made(6, "/a", "other");
    check(holds("/.knarr-kept/0000000000000007", "four") && holds("/a", "other"));
    stop();
}

static void
say_kept(uint64_t attempt, uint64_t content_id, uint64_t size, const char *bytes)
{
    say(
        &(struct message){
            .tag = CHUNK,
            .chunk = { .attempt = attempt,
                .version = content_id,
                .size = size,
                .mode = 0600,
                .content_id = content_id,
                .outcome = DONE },
        },
        bytes);
}

static void
a_path_is_made_of_what_is_kept_here(void)
{
    struct stat found;
    char *path = NULL;

    set_up();
    start(1, "local", 0, 1);
    put_made(1, "/a", "four");
    keep(2, "/a", 7, 4, MADE_NS);
    applied(2);
    put_by_state(3, "/b");
    fetched(3, "/b");
    say_kept(3, 7, 4, "FOUR");
    check(applied(3)->outcome == DONE && holds("/b", "four"));
    path = memory_print("%s/b", place);
    check(stat(path, &found) == 0 && (found.st_mode & 0777) == 0600);
    free(path);
    /* Content that this backup does not keep comes from the other backups. */
    put_by_state(4, "/c");
    fetched(4, "/c");
    say_kept(4, 9, 4, "1234");
    fetched(4, "/c");
    say_kept(4, 9, 4, "1234");
    check(applied(4)->outcome == DONE && holds("/c", "1234"));
    stop();
}

static void
what_is_not_named_goes(void)
{
    const uint64_t names[] = { 1, 2, 3, 5, 6, CONTENT_ID_GENERATED + 1, CONTENT_ID_GENERATED + 2,
        CONTENT_ID_GENERATED + 9 };
    const uint64_t wanted[] = { 2, 5, CONTENT_ID_GENERATED + 2 };
    enum { NAMES = sizeof names / sizeof *names };
    struct body body;

    set_up();
    start(1, "local", 0, 1);
    put_made(1, "/a", "x");
    for (uint64_t i = 0; i < NAMES; i++) {
        keep(2 + i, "/a", names[i], 1, MADE_NS);
        check(applied(2 + i)->outcome == DONE);
    }
    body_copy(&body, (struct view){ (const char *) wanted, sizeof wanted });
    say_with(&(struct message){ .tag = APPLY,
                 .apply = { .attempt = 99,
                     .kind = APPLY_SWEEP,
                     .path = view_of("/"),
                     .size = 5,
                     .mtime_ns = CONTENT_ID_GENERATED + 5,
                     .inlined = true } },
        &body);
    check(applied(99)->outcome == DONE);
    for (uint64_t i = 0; i < NAMES; i++) {
        char path[KEPT_PATH_BYTES];

        kept_path(path, names[i]);
        check(stands(path) ==
            (i != 0 && i != 2 &&
                i != 5)); /* 6 and CONTENT_ID_GENERATED + 9 are newer than the sweep */
    }
    stop();
}

static void
a_note_makes_no_directory(void)
{
    set_up();
    start(0, "local", 0, 1);
    put_made(1, "/d/f", "x");
    apply((struct message_apply){ .attempt = 2,
              .kind = APPLY_NOTE,
              .path = view_of("/d/note"),
              .size = 4,
              .inlined = true },
        "told");
    check(applied(2)->outcome == DONE && holds("/d/note", "told"));
    apply((struct message_apply){ .attempt = 3,
              .kind = APPLY_NOTE,
              .path = view_of("/e/note"),
              .size = 4,
              .inlined = true },
        "told");
    check(applied(3)->outcome == DONE && !stands("/e"));
    stop();
}

static const struct test tests[] = {
    { "content is kept if it is what the primary has",
        content_is_kept_if_it_is_what_the_primary_has },
    { "a path is made of what is kept here", a_path_is_made_of_what_is_kept_here },
    { "what is not named goes", what_is_not_named_goes },
    { "a note makes no directory", a_note_makes_no_directory },
};

TEST_MAIN(tests)
