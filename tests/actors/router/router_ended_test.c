/*
 * router_ended_test - a change that ends while its step waits must send nothing more.
 *
 * The router runs alone, and the test acts as the journal and the policy. The rows are uncertain, so
 * each lookup asks the primary, where the test can hold it.
 */

#include "actors/router/router.h"
#include "base/memory.h"
#include "tests/actors/support/scanned.h"
#include "tests/check.h"

#include <czmq.h>
#include <poll.h>
#include <stdatomic.h>

#define FILE_PATH "/default/resources/a"
#define UPLOAD_PATH "/default/buckets/.uploads/u"

enum { TIMEOUT_MS = 20000, CHANGE_ID = 7, LARGE_BYTES = 100 /* above journal_body_bytes */ };

static char workspace[64];
static struct conf *conf;
static struct catalog *catalog;
static struct actor *router;
static struct inbox *journal, *policy;
static zsock_t *client;

/* ---- a primary that holds one call ---------------------------------------------------------- */

static atomic_int calls_until_held;
static atomic_bool is_holding;

static void
hold_if_due(struct fiber *fiber)
{
    if (!fiber || --calls_until_held != 0)
        return;
    is_holding = true;
    while (is_holding && !fiber_is_cancelled(fiber))
        fiber_pause(fiber);
    calls_until_held = -1;
}

static enum outcome
held_lookup(struct backend *self, struct fiber *fiber, struct lookup *lookup, struct report *report)
{
    hold_if_due(fiber);
    return backend_kind_find("local")->lookup(self, NULL, lookup, report);
}

static enum outcome
held_read(struct backend *self, struct fiber *fiber, struct reading *reading, struct report *report)
{
    hold_if_due(fiber);
    return backend_kind_find("local")->read(self, NULL, reading, report);
}

static void
await_hold(void)
{
    for (int ms = 0; !is_holding && ms < TIMEOUT_MS; ms++)
        poll(NULL, 0, 1);
    check(is_holding);
}

/* Let the held call go on, and wait until it does. */
static void
end_hold(void)
{
    is_holding = false;
    for (int ms = 0; calls_until_held == 0 && ms < TIMEOUT_MS; ms++)
        poll(NULL, 0, 1);
    check(calls_until_held < 0);
}

/* ---- the router and its peers --------------------------------------------------------------- */

static void
send_as_client(struct message message, struct view bytes)
{
    struct body body;

    body_copy(&body, bytes);
    check(message_send(zsock_resolve(client), view_of(""), &message, &body));
}

static void
client_expects(enum message_tag tag)
{
    zmq_pollitem_t item = { zsock_resolve(client), 0, ZMQ_POLLIN, 0 };
    struct envelope *envelope;

    check(zmq_poll(&item, 1, TIMEOUT_MS) == 1);
    check(message_receive(zsock_resolve(client), false, &envelope) == 1);
    check(envelope_message(envelope)->tag == tag);
    envelope_close(&envelope);
}

/* Return the next message of the inbox, without its texts. */
static struct message
next_in(struct inbox *inbox)
{
    struct envelope *envelope = inbox_wait(inbox, -1, TIMEOUT_MS);
    struct message message;

    check(envelope);
    message = *envelope_message(envelope);
    envelope_close(&envelope);
    return message;
}

static void
run_shell(char *take_command)
{
    check(system(take_command) == 0);
    free(take_command);
}

static void
make_uncertain(const char *path)
{
    struct catalog_row row;

    check(catalog_row_get(catalog, path, &row));
    row.is_uncertain = true;
    catalog_row_put(catalog, &row);
}

/* The primary has one file of this size, and the directory of an upload. */
static void
make_workspace(int size)
{
    struct conf_problems problems = { 0 };
    char *text;

    strcpy(workspace, "/tmp/knarr-ended-XXXXXX");
    check(mkdtemp(workspace));
    run_shell(memory_print("cd %s && mkdir -p .knarr viking/default/resources viking" UPLOAD_PATH
                           " && truncate -s %d viking" FILE_PATH,
        workspace, size));
    text = memory_print("{\"storage\": {\"workspace\": \"%s\", \"agfs\": {\"backend\": \"local\", "
                        "\"knarr\": {\"journal_body_bytes\": 10}}}}",
        workspace);
    check(conf_parse(&conf, text, strlen(text), "ov.conf", &problems) == DONE);
    conf_problems_free(&problems);
    free(text);
    scan_into(&catalog, "local", conf->primary.place);
    make_uncertain(FILE_PATH);
    make_uncertain(UPLOAD_PATH);
}

static void
begin(int size)
{
    static struct backend_kind kind;
    static struct router_args args;
    struct report report;

    make_workspace(size);
    kind = *backend_kind_find("local");
    kind.lookup = held_lookup;
    kind.read = held_read;
    calls_until_held = -1;
    is_holding = false;
    args = (struct router_args){ conf, conf->endpoint, catalog, &kind,
        .primary = { .name = "primary", .place = conf->primary.place }, .connections_max = 8,
        .run = 1, .is_restarting = true };
    journal = inbox_open("journal");
    policy = inbox_open("policy");
    router = actor_start(&router_actor, "router", &args, &report);
    check(router);
    client = zsock_new_dealer(conf->endpoint);
    send_as_client((struct message){ .tag = GREET, .greet = { .protocol = 1 } }, view_of(""));
    client_expects(WELCOME);
}

static void
end(void)
{
    zsock_destroy(&client);
    actor_stop(&router);
    catalog_close(&catalog);
    inbox_close(&journal);
    inbox_close(&policy);
    conf_free(&conf);
    run_shell(memory_print("rm -rf %s", workspace));
}

/* ---- the tests ------------------------------------------------------------------------------ */

/* Cancel an unfinished append during its second call of the primary. No stage may begin. */
static void
cancel_an_append(int size)
{
    begin(size);
    calls_until_held = 2;
    send_as_client((struct message){ .tag = WRITE,
                       .write = { .id = CHANGE_ID,
                           .uri = view_of("viking://resources/a"),
                           .how = 1,
                           .size = 8,
                           .acks = UINT64_MAX } },
        view_of("half"));
    await_hold();
    send_as_client((struct message){ .tag = CANCEL, .cancel = { CHANGE_ID } }, view_of(""));
    send_as_client((struct message){ .tag = PING, .ping = { 8 } }, view_of(""));
    client_expects(ANSWER);
    end_hold();
    send_as_client((struct message){ .tag = STATUS, .status = { .id = 9 } }, view_of(""));
    check(next_in(journal).tag == STATUS_REQUEST);
    end();
}

/* The second call reads the attributes. Nobody would ever remove the stage. */
static void
a_cancelled_append_to_a_large_file_begins_no_stage(void)
{
    cancel_an_append(LARGE_BYTES);
}

/* The second call checks that the file has not lost its content. The pieces are freed by then. */
static void
a_cancelled_append_to_an_empty_file_begins_no_stage(void)
{
    cancel_an_append(0);
}

/* The stop drops the stage while we look for the upload's directory. The part would be empty. */
static void
a_part_that_a_stop_has_dropped_is_not_committed(void)
{
    static const char bytes[LARGE_BYTES];
    struct message stage;

    begin(0);
    send_as_client((struct message){ .tag = WRITE,
                       .write = { .id = CHANGE_ID,
                           .uri = view_of("s3://.uploads/u/00001"),
                           .size = sizeof bytes,
                           .acks = UINT64_MAX } },
        (struct view){ bytes, sizeof bytes });
    stage = next_in(journal);
    check(stage.tag == STAGE);
    calls_until_held = 2; /* the first call checks the parents */
    inbox_post(journal, "router",
        &(struct message){ .tag = STAGED,
            .staged = { .request = stage.stage.request, .size = sizeof bytes } },
        NULL);
    await_hold();
    actor_stop(&router);
    check(next_in(policy).tag == FINISH);
    check(!inbox_wait(policy, -1, 100));
    end();
}

static const struct test tests[] = {
    { "a cancelled append to a large file begins no stage",
        a_cancelled_append_to_a_large_file_begins_no_stage },
    { "a cancelled append to an empty file begins no stage",
        a_cancelled_append_to_an_empty_file_begins_no_stage },
    { "a part that a stop has dropped is not committed",
        a_part_that_a_stop_has_dropped_is_not_committed },
};

TEST_MAIN(tests)
