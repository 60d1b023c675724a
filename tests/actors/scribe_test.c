/* What the scribe is told, and what OpenViking finds then. */

#include "actors/scribe.h"
#include "base/memory.h"
#include "tests/check.h"

#include <czmq.h>
#include <fcntl.h>
#include <unistd.h>

enum { PATIENCE_MS = 20000, TEXT_BYTES = 4096 };

static char place[64];
static struct inbox *journal;
static struct actor *scribe;
static zsock_t *mouth; /* what is said into it, the scribe hears */

static void
run(const char *command)
{
    char *line = memory_print("cd '%s' && %s", place, command);

    check(system(line) == 0);
    free(line);
}

static void
begin_on(const char *files, const struct backend_kind *kind, const struct backend_kind *wraps)
{
    struct report report = { CAUSE_NONE, "" };
    struct scribe_args args = { .kind = kind,
        .backend = { .name = "primary", .place = place, .wraps = wraps } };

    strcpy(place, "/tmp/knarr-scribe-XXXXXX");
    check(mkdtemp(place));
    run(files);
    journal = inbox_open("journal");
    scribe = actor_start(&scribe_actor, "scribe", &args, &report);
    check(scribe);
    mouth = zsock_new_push(">inproc://knarr/scribe");
}

static void
begin(const char *files)
{
    begin_on(files, backend_kind_find("local"), NULL);
}

static void
end(void)
{
    actor_stop(&scribe);
    zsock_destroy(&mouth);
    inbox_close(&journal);
    run("rm -rf \"$PWD\"");
}

/* How many names it wrote of; it must be done. */
static uint64_t
tell(struct message message, struct body *take_body)
{
    struct envelope *envelope;
    uint64_t count;

    check(message_send(zsock_resolve(mouth), view_of(""), &message, take_body));
    envelope = inbox_wait(journal, -1, PATIENCE_MS);
    check(envelope && envelope_message(envelope)->tag == SCRIBED);
    check(envelope_message(envelope)->scribed.outcome == DONE);
    count = envelope_message(envelope)->scribed.count;
    envelope_close(&envelope);
    return count;
}

static bool tells_removals = true;

/* A page with what "b1" lacks; "b2" has all. */
static uint64_t
tell_sheet(struct message_sheet sheet, const char *const *names)
{
    char bytes[TEXT_BYTES];
    size_t used = 0;
    struct body body;

    for (int b = 1; b <= 2; b++)
        used += message_pack(&(struct message){ .tag = RECIPIENT,
                                 .recipient = { .backup = view_of(b == 1 ? "b1" : "b2") } },
            bytes + used, sizeof bytes - used);
    for (; names && *names; names++)
        used += message_pack(&(struct message){ .tag = OWED,
                                 .owed = { .name = view_of(*names),
                                     .seq = 7,
                                     .failures = 2,
                                     .removes = tells_removals } },
            bytes + used, sizeof bytes - used);
    body_init(&body);
    body_copy(&body, (struct view){ bytes, used });
    return tell((struct message){ .tag = SHEET, .sheet = sheet }, &body);
}

static void
publish(uint64_t next_seq)
{
    tell((struct message){ .tag = PUBLISH, .publish = { .next_seq = next_seq } }, NULL);
}

static bool
has(const char *path, const char *expected)
{
    char *full = memory_print("%s/%s", place, path), text[TEXT_BYTES] = "";
    int fd = open(full, O_RDONLY);

    free(full);
    if (fd < 0)
        return !expected;
    check(read(fd, text, sizeof text - 1) >= 0);
    close(fd);
    if (expected && strcmp(text, expected) == 0)
        return true;
    fprintf(stderr, "%s: %s\n", path, text);
    return false;
}

#define COPIES                                                             \
    "\"backends\":{\"b1\":{\"acked_seq\":0,\"retry_failures\":2,"          \
    "\"quarantined\":false},\"b2\":{\"acked_seq\":7,\"retry_failures\":0," \
    "\"quarantined\":false}}}"
#define NAME(name, op) \
    "\"" name "\":{\"latest_seq\":7,\"primary_committed\":true,\"op\":{" op "}," COPIES

static void
a_log_appears_whole_when_it_is_published(void)
{
    static const char *const first[] = { "a.txt", "d", NULL }, *const second[] = { "gone", NULL };

    begin("mkdir -p x/d && printf 12345 >x/a.txt && chmod 755 x/d");
    tell_sheet((struct message_sheet){ .directory = view_of("/x"), .first = true }, first);
    check(tell_sheet((struct message_sheet){ .directory = view_of("/x"), .last = true }, second) ==
        3);
    check(has("x/.sync_log.json", NULL));
    publish(0);
    check(has("x/.sync_log.json",
        "{\"entries\":{" NAME("a.txt", "\"type\":\"SyncFile\",\"size\":5") "," NAME("d",
            "\"type\":\"Mkdir\",\"mode\":493") "," NAME("gone", "\"type\":\"Remove\"") "}}"));
    tell_sheet((struct message_sheet){ .directory = view_of("/x"), .first = true, .last = true },
        NULL);
    publish(8);
    check(has("x/.sync_log.json", NULL));
    check(has("_system/.multiwrite.global.json", "{\"version\":1,\"next_seq\":8}"));
    end();
}

/* OpenViking would remove the last copy. */
static void
a_file_that_nobody_removed_is_not_told_as_removed(void)
{
    static const char *const names[] = { "gone", NULL };

    begin("mkdir x");
    tells_removals = false;
    tell_sheet((struct message_sheet){ .directory = view_of("/x"), .first = true, .last = true },
        names);
    tells_removals = true;
    publish(0);
    run("! grep -s Remove x/.sync_log.json");
    end();
}

static void
a_directory_that_is_lacked_whole_is_told_by_all_its_names(void)
{
    begin("mkdir -p x && printf 12345 >x/a.txt && touch x/.path.ovlock x/.sync_log.json");
    check(tell_sheet((struct message_sheet){ .directory = view_of("/x"),
                         .whole = 1,
                         .seq = 7,
                         .first = true,
                         .last = true },
              NULL) == 1);
    publish(0);
    run("grep -q '^{\"entries\":{\"a.txt\":{\"latest_seq\":7,' x/.sync_log.json");
    end();
}

static void
a_directory_that_went_is_not_made_again(void)
{
    static const char *const names[] = { "a", NULL };

    begin("mkdir x y && touch file");
    tell_sheet((struct message_sheet){ .directory = view_of("/gone"), .first = true, .last = true },
        names);
    tell_sheet((struct message_sheet){ .directory = view_of("/file"), .first = true, .last = true },
        names);
    tell_sheet((struct message_sheet){ .directory = view_of("/x"), .first = true, .last = true },
        names);
    tell_sheet((struct message_sheet){ .directory = view_of("/y"), .first = true, .last = true },
        names);
    run("rm -r x");
    publish(0);
    run("test ! -e gone && test ! -e x && test -f file && test -f y/.sync_log.json");
    end();
}

/* More than is written in one go. */
static void
a_long_log_of_one_ends_as_a_short_one(void)
{
    enum { PAGES = 12, NAMES = 12 };
    char names[NAMES][220];
    const char *list[NAMES + 1] = { NULL };

    begin("true");
    for (int page = 0; page < PAGES; page++) {
        for (int i = 0; i < NAMES; i++) {
            snprintf(names[i], sizeof names[i], "%0200d", page * NAMES + i);
            list[i] = names[i];
        }
        check(tell_sheet((struct message_sheet){ .directory = view_of("/gone"),
                             .first = page == 0,
                             .last = page == PAGES - 1 },
                  list) == 0);
    }
    publish(0);
    run("test ! -e gone");
    end();
}

static void
what_is_in_its_way_is_set_aside(void)
{
    static const char *const names[] = { "a", NULL };

    begin("mkdir -p x/.sync_log.json/x");
    tell_sheet((struct message_sheet){ .directory = view_of("/x"), .first = true, .last = true },
        names);
    publish(0);
    run("test -f x/.sync_log.json && test -d x/.knarr-unread.sync_log.json/x");
    end();
}

/* ---- a bucket, where what is kept about a directory does not make it be there ---------------- */

static int looks_until_gone; /* at "/x" */

static int
in_no_directory(struct backend *self)
{
    (void) self;
    return -1;
}

static void
look_there(struct backend *self, struct lookup *lookup)
{
    if (strcmp(lookup->path, "/x") != 0 || looks_until_gone-- > 0)
        backend_kind_find("local")->lookup(self, lookup);
    else
        lookup->ended(lookup, REFUSED, &(struct report){ CAUSE_NOT_FOUND, "there is no /x" });
}

static uint64_t
tell_of_one_that_goes(int looks)
{
    static const char *const names[] = { "a", NULL };
    static struct backend_kind bucket, bare;

    bucket = bare = *backend_kind_find("local");
    bucket.directory = in_no_directory;
    bucket.lookup = look_there;
    bare.directory = NULL;
    looks_until_gone = looks;
    begin_on("mkdir x && touch x/.sync_log.json", &bucket, &bare);
    return tell_sheet(
        (struct message_sheet){ .directory = view_of("/x"), .first = true, .last = true }, names);
}

static void
a_log_goes_that_came_behind_a_removal(void)
{
    check(tell_of_one_that_goes(0) == 0);
    publish(0);
    check(has("x/.sync_log.json", NULL));
    end();
}

static void
a_log_goes_at_once_if_its_directory_went_meanwhile(void)
{
    check(tell_of_one_that_goes(1) == 0);
    check(has("x/.sync_log.json", NULL));
    end();
}

static const struct test tests[] = {
    { "a log appears whole when it is published", a_log_appears_whole_when_it_is_published },
    { "a file that nobody removed is not told as removed",
        a_file_that_nobody_removed_is_not_told_as_removed },
    { "a directory that is lacked whole is told by all its names",
        a_directory_that_is_lacked_whole_is_told_by_all_its_names },
    { "a directory that went is not made again", a_directory_that_went_is_not_made_again },
    { "nor does a long log of one fail", a_long_log_of_one_ends_as_a_short_one },
    { "what is in its way is set aside", what_is_in_its_way_is_set_aside },
    { "in a bucket a log goes that came behind the removal of its directory",
        a_log_goes_that_came_behind_a_removal },
    { "and at once if that went while it was put",
        a_log_goes_at_once_if_its_directory_went_meanwhile },
};

TEST_MAIN(tests)
