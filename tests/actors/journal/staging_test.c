/*
 * staging_test - the journal stages new versions beside the tree. The test sends the router's
 * messages.
 */

#include "tests/check.h"

#include "actors/catalog/catalog.h"
#include "actors/journal/journal.h"
#include "base/memory.h"

#include <czmq.h>
#include <unistd.h>

enum { TIMEOUT_MS = 60000 };

static char directory[64], place[96], flaky_place[256], control[96];
static struct conf *conf;
static struct catalog *catalog;
static struct actor *journal;
static struct inbox *supervisor, *router;
static zsock_t *to_journal;
static struct envelope *received;

/*
 * ---- a journal and its input -------------------------------------------------------------------
 */

/* The command applies to all later calls to the place. */
static void
order(const char *line)
{
    FILE *file = fopen(control, "w");

    check(file && fputs(line, file) >= 0 && fclose(file) == 0);
}

static void
begin(const char *kind)
{
    static const char text[] =
        "{\"storage\": {\"workspace\": \"/nowhere\", \"agfs\": {\"backend\": \"local\", \"knarr\": "
        "{\"journal_segment_bytes\": 1048576}}}}";
    struct journal_args args = { .directory = directory,
        .primary_kind = backend_kind_find(kind),
        .primary = { .name = "primary" } };
    struct conf_problems problems = { 0 };
    struct report report;

    strcpy(directory, "/tmp/knarr-staging-XXXXXX");
    check(mkdtemp(directory));
    snprintf(place, sizeof place, "%s/place", directory);
    snprintf(control, sizeof control, "%s/control", directory);
    snprintf(flaky_place, sizeof flaky_place, "local:%s?%s", place, control);
    args.primary.place = strcmp(kind, "flaky") == 0 ? flaky_place : place;
    check(conf_parse(&conf, text, strlen(text), "ov.conf", &problems) == DONE);
    conf_problems_free(&problems);
    check(catalog_open(&catalog, directory, &report) == DONE);
    args.conf = conf;
    args.catalog = catalog;
    supervisor = inbox_open("supervisor");
    router = inbox_open("router");
    journal = actor_start(&journal_actor, "journal", &args, &report);
    check(journal);
    received = inbox_wait(supervisor, -1, TIMEOUT_MS);
    check(received && envelope_message(received)->tag == SERVING);
    to_journal = zsock_new_push(">inproc://knarr/journal");
    check(to_journal);
}

static void
stop(void)
{
    char command[120];

    actor_stop(&journal);
    catalog_close(&catalog);
    conf_free(&conf);
    zsock_destroy(&to_journal);
    envelope_close(&received);
    inbox_close(&supervisor);
    inbox_close(&router);
    snprintf(command, sizeof command, "rm -rf '%s'", directory);
    check(system(command) == 0);
}

static void
send_message(const struct message *message, const char *content)
{
    struct body body;

    body_init(&body);
    body_copy(&body, view_of(content));
    check(message_send(zsock_resolve(to_journal), view_of(""), message, content[0] ? &body : NULL));
    body_clear(&body);
}

static void
put(uint64_t attempt, const char *path, const char *content)
{
    const struct message_commit m = { .request = attempt,
        .kind = PUT,
        .path = view_of(path),
        .size = strlen(content),
        .mode = 0644,
        .hash = view_of("the 32 bytes of the file's hash.") };

    send_message(&(struct message){ .tag = COMMIT, .commit = m }, content);
}

/* Skips the result of a stage. */
static const struct message_committed *
applied(uint64_t request)
{
    do {
        envelope_close(&received);
        received = inbox_wait(router, -1, TIMEOUT_MS);
        check(received);
    } while (envelope_message(received)->tag == STAGED);
    check(envelope_message(received)->tag == COMMITTED &&
        envelope_message(received)->committed.request == request);
    return &envelope_message(received)->committed;
}

static bool
exists(const char *path)
{
    char full[256];

    snprintf(full, sizeof full, "%s%s", place, path);
    return access(full, F_OK) == 0;
}

enum { SLICE = 1 << 20 };

static void
stage(const char *base, uint64_t head, uint64_t size)
{
    send_message(
        &(struct message){
            .tag = STAGE,
            .stage = { .request = 7,
                .path = view_of("/.knarr-stage/7"),
                .base = view_of(base),
                .head = head,
                .size = size,
                .mode = 0644 },
        },
        "");
}

static void
stage_data(const char *bytes)
{
    send_message(&(struct message){ .tag = DATA, .data = { .id = 7, .last = true } }, bytes);
}

static const struct message *
router_receives(void)
{
    envelope_close(&received);
    received = inbox_wait(router, -1, TIMEOUT_MS);
    check(received);
    return envelope_message(received);
}

static bool
router_receives_nothing(void)
{
    envelope_close(&received);
    received = inbox_wait(router, -1, 0);
    return !received;
}

/* A file of `size` bytes, extended with zeros. */
static void
make_large(const char *path, off_t size)
{
    char full[256];

    snprintf(full, sizeof full, "%s%s", place, path);
    put(1, path, "x");
    check(applied(1)->outcome == DONE && truncate(full, size) == 0);
}

static void
copying_the_base_of_a_stage_blocks_no_other_write(void)
{
    begin("flaky");
    make_large("/large", 100 * SLICE);
    order("read slow 200\n");
    stage("/large", 100 * SLICE, 1);
    for (uint64_t attempt = 2; attempt < 5; attempt++) {
        put(attempt, "/small", "meanwhile");
        check(applied(attempt)->outcome == DONE && router_receives_nothing());
    }
    order("");
    check(router_receives()->tag == STAGE_CREDIT &&
        envelope_message(received)->stage_credit.bytes == 0);
    stage_data("x");
    check(router_receives()->tag == STAGED && envelope_message(received)->staged.outcome == DONE);
    check(envelope_message(received)->staged.size == 100 * SLICE + 1);
    stop();
}

/* The stage may be complete or incomplete at that time. */
static void
a_cancelled_stage_is_removed_at_any_step(void)
{
    begin("local");
    for (int is_whole = 0; is_whole < 3; is_whole++) {
        stage("", 0, 4);
        if (is_whole)
            stage_data("text");
        if (is_whole == 2) {
            check(router_receives()->tag == STAGED);
            check(exists("/.knarr-stage/7"));
        }
        send_message(
            &(struct message){
                .tag = UNSTAGE,
                .unstage = { .request = 7, .path = view_of("/.knarr-stage/7") },
            },
            "");
        for (int i = 0; i < 2 || exists("/.knarr-stage/7"); i++) {
            put(1, "/behind", "x");
            check(applied(1)->outcome == DONE && i < 1000);
        }
        while (!router_receives_nothing())
            ;
    }
    stop();
}

/*
 * The flush was only for the stage. But no later flush is trusted, and only a new start can end
 * this state.
 */
static void
a_failed_flush_ends_the_server(void)
{
    begin("flaky");
    order("flush fail retry io\n");
    stage("", 0, 3);
    stage_data("new");
    while (router_receives()->tag == STAGE_CREDIT)
        ;
    check(envelope_message(received)->tag == STAGED &&
        envelope_message(received)->staged.outcome == RETRY);
    envelope_close(&received);
    received = inbox_wait(supervisor, -1, TIMEOUT_MS);
    check(received && envelope_message(received)->tag == FATAL);
    stop();
}

static const struct test tests[] = {
    { "copying the base of a stage blocks no other write",
        copying_the_base_of_a_stage_blocks_no_other_write },
    { "a cancelled stage is removed at any step", a_cancelled_stage_is_removed_at_any_step },
    { "a failed flush ends the server", a_failed_flush_ends_the_server },
};

TEST_MAIN(tests)
