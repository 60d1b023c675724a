/* A replica reads a backup from a real place that fails on command. */

#include "actors/place/place.h"
#include "actors/reader/replica.h"
#include "base/clock.h"
#include "tests/check.h"

#include <czmq.h>
#include <stdatomic.h>
#include <sys/stat.h>

enum { PATIENCE_MS = 20000, BACKUP = 5, LARGE_BYTES = 3 << 20 };

static char directory[64], flaky_place[256];
static const struct backend_kind *kind; /* NULL: flaky */
static struct inbox *router;
static struct actor *replica;
static zsock_t *mouth;
static struct envelope *heard;

/* ---- a place and its replica ----------------------------------------------------------------- */

static void
put_file(const char *name, const void *bytes, size_t length)
{
    char path[128], next[140];
    FILE *file;

    snprintf(path, sizeof path, "%s/%s", directory, name);
    snprintf(next, sizeof next, "%s.next", path);
    file = fopen(next, "w");
    check(file && fwrite(bytes, 1, length, file) == length && fclose(file) == 0);
    check(rename(next, path) == 0);
}

static void
order(const char *line)
{
    put_file("control", line, strlen(line));
}

static void
begin(const char *place_id)
{
    char path[80];
    struct replica_args args = { .backup = BACKUP,
        .kind = kind ? kind : backend_kind_find("flaky"),
        .backend = { .name = "b5", .place = kind ? path : flaky_place },
        .place_id = place_id };
    struct report report;

    strcpy(directory, "/tmp/knarr-replica-XXXXXX");
    check(mkdtemp(directory));
    snprintf(path, sizeof path, "%s/place", directory);
    check(mkdir(path, 0755) == 0);
    snprintf(flaky_place, sizeof flaky_place, "local:%s/place?%s/control", directory, directory);
    order("");
    put_file("place/a", "hello", 5);
    router = inbox_open("router");
    replica = actor_start(&replica_actor, "replica/5", &args, &report);
    check(replica);
    mouth = zsock_new_push(">inproc://knarr/replica/5");
}

static void
end(void)
{
    char command[128];

    envelope_close(&heard);
    actor_stop(&replica);
    zsock_destroy(&mouth);
    inbox_close(&router);
    snprintf(command, sizeof command, "rm -rf '%s'", directory);
    check(system(command) == 0);
}

static void
say(struct message message)
{
    check(message_send(zsock_resolve(mouth), view_of(""), &message, NULL));
}

static void
say_opened(bool is_open)
{
    say((struct message){ .tag = OPENED, .opened = { is_open } });
}

static void
ask(uint64_t request, const char *path, uint64_t offset, uint64_t length)
{
    say((struct message){ .tag = READ_BACKUP,
        .read_backup = { .request = request,
            .path = view_of(path),
            .offset = offset,
            .length = length } });
}

static const struct message_backup_response *
hear(void)
{
    envelope_close(&heard);
    heard = inbox_wait(router, -1, PATIENCE_MS);
    check(heard && envelope_message(heard)->tag == BACKUP_RESPONSE);
    check(envelope_message(heard)->backup_response.backup == BACKUP);
    return &envelope_message(heard)->backup_response;
}

static bool
is_heard(const char *text)
{
    return hear()->outcome == DONE && view_is(body_view(envelope_body(heard)), text);
}

/* After a failed open, the replica waits before the next attempt. */
static bool
reads_soon(const char *text)
{
    uint64_t until_ms = clock_ms() + PATIENCE_MS;

    do
        ask(1, "/a", 0, 100);
    while (!is_heard(text) && clock_ms() < until_ms);
    return view_is(body_view(envelope_body(heard)), text);
}

/* ---- answers --------------------------------------------------------------------------------- */

static void
nothing_is_read_before_the_store_has_the_place_open(void)
{
    begin("");
    ask(1, "/a", 0, 100);
    check(hear()->outcome == RETRY && envelope_message(heard)->backup_response.request == 1);
    say_opened(true);
    ask(2, "/a", 0, 100);
    check(is_heard("hello"));
    say_opened(false);
    ask(3, "/a", 0, 100);
    check(hear()->outcome == RETRY);
    end();
}

static void
parts_come_with_what_is_known_of_the_whole(void)
{
    static const struct {
        uint64_t offset, length;
        const char *text;
    } rows[] = {
        { 0, 100, "hello" },
        { 0, 2, "he" },
        { 3, 100, "lo" },
        { 5, 100, "" },
        { 99, 100, "" },
        { 0, 0, "" },
    };
    const struct message_backup_response *m;

    begin("");
    say_opened(true);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        ask(i, "/a", rows[i].offset, rows[i].length);
        check(is_heard(rows[i].text));
        m = &envelope_message(heard)->backup_response;
        check(m->request == i && m->offset == rows[i].offset && m->size == 5 && m->mtime_ns > 0);
    }
    end();
}

static void
what_is_not_there_is_told_and_no_failure(void)
{
    begin("");
    say_opened(true);
    ask(1, "/none", 0, 100);
    check(hear()->outcome == REFUSED &&
        envelope_message(heard)->backup_response.cause == CAUSE_NOT_FOUND);
    ask(2, "/", 0, 100);
    check(hear()->cause == CAUSE_IS_A_DIRECTORY);
    ask(3, "/a", 0, 100);
    check(is_heard("hello"));
    end();
}

/* The buffer of a read is given away, or reused by the next read. */
static void
many_at_once_do_not_disturb_each_other(void)
{
    static char large[LARGE_BYTES];

    begin("");
    for (size_t i = 0; i < sizeof large; i++)
        large[i] = (char) (i * 7 + (i >> 12));
    put_file("place/large", large, sizeof large);
    say_opened(true);
    for (uint64_t i = 0; i < 30; i++)
        ask(i, i % 3 ? "/large" : "/a", i % 3 ? i * 50000 : 0, UINT64_MAX);
    for (uint64_t i = 0; i < 30; i++) {
        const struct message_backup_response *m = hear();
        struct view bytes = body_view(envelope_body(heard));

        check(m->outcome == DONE);
        if (m->request % 3 == 0)
            check(view_is(bytes, "hello"));
        else
            check(bytes.length > 100000 && memcmp(bytes.at, large + m->offset, bytes.length) == 0);
    }
    end();
}

/* ---- listings -------------------------------------------------------------------------------- */

/* The names of the page, such as "/a /d/". */
static bool
lists(const char *path, const char *after, uint64_t limit, const char *names, bool has_more)
{
    const struct message_browsed *m;
    struct message message;
    char found[256] = "";
    struct view page;

    say((struct message){ .tag = BROWSE,
        .browse = { .request = 7,
            .path = view_of(path),
            .after = view_of(after),
            .limit = limit } });
    envelope_close(&heard);
    heard = inbox_wait(router, -1, PATIENCE_MS);
    check(heard && envelope_message(heard)->tag == BROWSED);
    m = &envelope_message(heard)->browsed;
    page = body_view(envelope_body(heard));
    while (message_next(&page, &message)) {
        const struct message_entry *entry = &message.entry;

        check(message.tag == ENTRY && entry->mtime_ns > 0);
        snprintf(found + strlen(found), sizeof found - strlen(found), "%.*s%s ", VIEW(entry->uri),
            entry->is_directory ? "/" : "");
    }
    check(m->request == 7 && m->more == has_more);
    return m->outcome == DONE && strcmp(found, names) == 0;
}

static void
a_directory_is_listed_in_pages_without_internal_names(void)
{
    char path[128];

    begin("");
    check(!lists("/", "", 9, "", false) && envelope_message(heard)->browsed.outcome == RETRY);
    snprintf(path, sizeof path, "%s/place/d", directory);
    check(mkdir(path, 0755) == 0);
    put_file("place/b", "bb", 2);
    put_file("place/.knarr-place", "id", 2);
    put_file("place/d/c", "ccc", 3);
    say_opened(true);
    check(lists("/", "", 9, "/a /b /d/ ", false));
    check(lists("/", "", 3, "/a /b ", true)); /* the first name is internal */
    check(view_is(envelope_message(heard)->browsed.next, "b"));
    check(lists("/", "b", 3, "/d/ ", false));
    check(lists("/d", "", 9, "/d/c ", false));
    check(lists("/d/c", "", 0, "/d/c ", false));
    check(lists("/d", "", 0, "/d/ ", false));
    check(!lists("/none", "", 0, "", false));
    check(envelope_message(heard)->browsed.cause == CAUSE_NOT_FOUND);
    end();
}

static void
a_place_that_is_ahead_is_read_by_name_only(void)
{
    begin("");
    say((struct message){ .tag = OPENED, .opened = { .is_open = true, .ahead = true } });
    ask(1, "/a", 0, 100);
    check(hear()->outcome == RETRY);
    say((struct message){ .tag = READ_BACKUP,
        .read_backup = { .path = view_of("/a"), .length = 100, .named = true } });
    check(is_heard("hello"));
    check(lists("/", "", 9, "/a ", false));
    end();
}

/* ---- a backend that completes requests later, like a network backend ------------------------- */

static const struct backend_kind *local;
static struct reading *held;
static atomic_bool may_end;

static void
hold(struct backend *backend, struct reading *reading)
{
    (void) backend;
    held = reading;
}

static void
end_held(struct backend *backend)
{
    struct reading *reading = held;

    if (!reading || !may_end)
        return;
    held = NULL;
    local->read(backend, reading);
}

static int
wait_a_little(struct backend *backend, struct pollfd *fds, int limit, int *timeout_ms)
{
    (void) backend;
    (void) fds;
    (void) limit;
    *timeout_ms = 1;
    return 0;
}

static void
a_read_may_end_late_or_with_the_place(void)
{
    struct backend_kind late = *backend_kind_find("local");

    local = backend_kind_find("local");
    late.traits &= ~(unsigned) ENDS_AT_ONCE;
    late.read = hold;
    late.turn = end_held;
    late.watch = wait_a_little;
    kind = &late;
    begin("");
    say_opened(true);
    ask(1, "/a", 0, 100);
    check(!inbox_wait(router, -1, 50));
    may_end = true;
    check(is_heard("hello"));
    may_end = false;
    ask(2, "/a", 0, 100);
    say_opened(false);
    check(hear()->outcome == RETRY && envelope_message(heard)->backup_response.request == 2);
    end();
    kind = NULL;
}

/* The open place may no longer exist. */
static void
after_a_failure_the_place_is_opened_anew(void)
{
    char command[256];

    begin("");
    say_opened(true);
    ask(1, "/a", 0, 100);
    check(is_heard("hello"));
    snprintf(command, sizeof command, "cd %s && mv place gone && mkdir place", directory);
    check(system(command) == 0);
    put_file("place/a", "anew", 4);
    ask(2, "/a", 0, 100);
    check(is_heard("hello"));
    order("read fail retry io");
    while (ask(3, "/a", 0, 100), hear()->outcome == DONE)
        ;
    order("");
    check(reads_soon("anew"));
    end();
}

static void
another_place_is_not_read(void)
{
    begin("0123456789abcdef0123456789abcdef");
    say_opened(true);
    ask(1, "/a", 0, 100);
    check(hear()->outcome == RETRY);
    check(
        strstr(envelope_message(heard)->backup_response.reason.at, "not the place that was there"));
    end();
}

static const struct test tests[] = {
    { "nothing is read before the store has the place open",
        nothing_is_read_before_the_store_has_the_place_open },
    { "parts come with what is known of the whole", parts_come_with_what_is_known_of_the_whole },
    { "what is not there is told, and no failure", what_is_not_there_is_told_and_no_failure },
    { "many at once do not disturb each other", many_at_once_do_not_disturb_each_other },
    { "a directory is listed in pages, without internal names",
        a_directory_is_listed_in_pages_without_internal_names },
    { "a place that is ahead is read by name only", a_place_that_is_ahead_is_read_by_name_only },
    { "a read may end late, or with the place", a_read_may_end_late_or_with_the_place },
    { "after a failure the place is opened anew", after_a_failure_the_place_is_opened_anew },
    { "another place is not read", another_place_is_not_read },
};

TEST_MAIN(tests)
