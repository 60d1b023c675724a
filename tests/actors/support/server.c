#include "tests/actors/support/server.h"

#include "actors/catalog/catalog.h"
#include "actors/encryption/encryption.h"
#include "actors/journal/journal.h"
#include "actors/policy/policy.h"
#include "actors/reader/reader.h"
#include "actors/router/router.h"
#include "base/memory.h"
#include "tests/check.h"

#include <poll.h>
#include <zmq.h>

enum { TIMEOUT_MS = 60000, CLIENTS_MAX = 64 };

char server_place[64];

static struct conf *conf;
static struct inbox *inbox;
static struct catalog *catalog;
static struct backend_args primary;
static struct router_args router_args;
static struct actor *reader, *journal, *encryption, *policy, *router;
static void *context, *clients[CLIENTS_MAX];
static size_t client_count;
static struct envelope *received;

/* ---- the server -------------------------------------------------------------------------- */

static void
run(const char *format)
{
    char command[256];

    snprintf(command, sizeof command, format, server_place);
    check(system(command) == 0);
}

static void
configure(const char *settings)
{
    struct conf_problems problems = { 0 };
    char *text = memory_print("{\"storage\": {\"workspace\": \"%s\", \"agfs\": {\"backend\": "
                              "\"local\", \"knarr\": {\"journal_segment_bytes\": 1048576%s%s}}}}",
        server_place, *settings ? ", " : "", settings);
    enum outcome outcome = conf_parse(&conf, text, strlen(text), "ov.conf", &problems);

    for (size_t i = 0; i < problems.count; i++)
        fprintf(stderr, "%s: %s\n", problems.at[i].path, problems.at[i].text);
    check(outcome == DONE);
    conf_problems_free(&problems);
    free(text);
}

static struct actor *
start(const struct actor_kind *kind, const char *name, const void *args)
{
    struct report report = { CAUSE_NONE, "" };
    struct actor *actor = actor_start(kind, name, args, &report);

    if (!actor)
        fprintf(stderr, "%s\n", report.text);
    check(actor);
    return actor;
}

static void
await(enum message_tag tag)
{
    struct envelope *envelope = inbox_wait(inbox, -1, TIMEOUT_MS);

    check(envelope && envelope_message(envelope)->tag == tag);
    envelope_close(&envelope);
}

static void
start_journal(void)
{
    char directory[96];

    snprintf(directory, sizeof directory, "%s/.knarr", server_place);
    check(catalog_open(&catalog, directory, &(struct report){ 0 }) == DONE);
    journal = start(&journal_actor, "journal",
        &(struct journal_args){ .conf = conf,
            .directory = directory,
            .primary_kind = backend_kind_find("local"),
            .primary = primary,
            .catalog = catalog });
    await(SERVING);
}

void
server_begin(const char *settings)
{
    const struct backend_kind *kind = backend_kind_find("local");

    strcpy(server_place, "/tmp/knarr-server-XXXXXX");
    check(mkdtemp(server_place));
    run("mkdir -p %s/.knarr");
    configure(settings);
    primary = (struct backend_args){ .name = "primary" };
    primary.place = memory_copy(conf->primary.place, strlen(conf->primary.place));
    inbox = inbox_open("supervisor");
    start_journal();
    reader = start(&reader_actor, "reader",
        &(struct reader_args){ .conf = conf,
            .kind = kind,
            .backend = primary,
            .catalog = catalog });
    encryption = start(&encryption_actor, "encryption", &(struct encryption_args){ .keys = NULL });
    policy = start(&policy_actor, "policy", conf);
    router_args = (struct router_args){ .conf = conf,
        .connections_max = 64,
        .endpoint = conf->endpoint,
        .primary_kind = kind,
        .primary = primary,
        .catalog = catalog,
        .run = 1 };
    router = start(&router_actor, "router", &router_args);
    context = zmq_ctx_new();
    check(context);
}

void
server_begin_stop(void)
{
    actor_stop_by(&router, 0);
}

void
server_begin_restart(void)
{
    router_args.is_restarting = true;
    server_begin_stop();
}

void
server_stop_journal(void)
{
    actor_stop(&journal);
}

void
server_end(void)
{
    envelope_close(&received);
    while (client_count > 0)
        zmq_close(clients[--client_count]);
    zmq_ctx_term(context);
    actor_stop(&router);
    actor_stop(&policy);
    actor_stop(&encryption);
    actor_stop(&journal);
    actor_stop(&reader);
    catalog_close(&catalog);
    inbox_close(&inbox);
    conf_free(&conf);
    free((char *) (uintptr_t) primary.place);
    run("rm -rf '%s'");
}

bool
server_leaves_no_stage(void)
{
    char command[256];

    snprintf(command, sizeof command,
        "test -z \"$(find %s/viking/.knarr-stage -type f; find %s/viking -name '.knarr~*')\"",
        server_place, server_place);
    for (int i = 0; i < 3000; i++) {
        if (system(command) == 0)
            return true;
        poll(NULL, 0, 20);
    }
    return false;
}

/* ---- clients ------------------------------------------------------------------------------- */

void *
client_connect(void)
{
    void *socket = zmq_socket(context, ZMQ_DEALER);
    int none = 0;

    check(socket && client_count < CLIENTS_MAX);
    zmq_setsockopt(socket, ZMQ_LINGER, &none, sizeof none);
    zmq_setsockopt(socket, ZMQ_SNDHWM, &none, sizeof none);
    check(zmq_connect(socket, conf->endpoint) == 0);
    clients[client_count++] = socket;
    return socket;
}

void *
client_greeted(void)
{
    void *client = client_connect();

    client_send(client, (struct message){ .tag = GREET, .greet = { .protocol = 1 } });
    check(client_receive(client)->tag == WELCOME);
    return client;
}

/*
 * Use a context of its own. zmq_close() leaves the work to other threads. Only the end of a context
 * waits for them.
 */
void
client_visits(void (*work)(void *client))
{
    void *shared = context, *client;

    context = zmq_ctx_new();
    check(context);
    client = client_greeted();
    if (work)
        work(client);
    envelope_close(&received);
    zmq_close(clients[--client_count]);
    zmq_ctx_term(context);
    context = shared;
}

void
client_send_with(void *client, struct message message, const void *bytes, size_t length)
{
    struct body body;

    body_init(&body);
    if (length > 0)
        body_copy(&body, (struct view){ bytes, length });
    check(message_send(client, view_of(""), &message, &body));
}

void
client_send(void *client, struct message message)
{
    client_send_with(client, message, NULL, 0);
}

void
client_send_raw(void *client, const struct view *frames, size_t count)
{
    for (size_t i = 0; i < count; i++)
        check(
            zmq_send(client, frames[i].at, frames[i].length, i + 1 < count ? ZMQ_SNDMORE : 0) >= 0);
}

bool
client_gets_nothing(void *client, int ms)
{
    zmq_pollitem_t item = { client, 0, ZMQ_POLLIN, 0 };

    return zmq_poll(&item, 1, ms) == 0;
}

const struct message *
client_receive(void *client)
{
    envelope_close(&received);
    check(!client_gets_nothing(client, TIMEOUT_MS));
    check(message_receive(client, false, &received) == 1);
    return envelope_message(received);
}

struct view
client_body(void)
{
    return body_view(envelope_body(received));
}

const struct message_answer *
client_answer(void *client)
{
    while (client_receive(client)->tag == GO)
        ; /* skip the GOs of a running upload */
    check(envelope_message(received)->tag == ANSWER);
    return &envelope_message(received)->answer;
}

const struct message_answer *
client_asks(void *client, struct message message)
{
    client_send(client, message);
    return client_answer(client);
}

bool
client_is_refused(void *client, struct message message, enum cause cause)
{
    const struct message_answer *answer = client_asks(client, message);

    if (answer->outcome != DONE && answer->cause == cause)
        return true;
    fprintf(stderr, "%s: %s: %.*s\n", message_name(message.tag), cause_name(answer->cause),
        VIEW(answer->reason));
    return false;
}

void
client_writes(void *client, const char *uri, const char *text)
{
    client_send_with(client,
        (struct message){ .tag = WRITE,
            .write = { .id = 99, .uri = view_of(uri), .size = strlen(text), .acks = UINT64_MAX } },
        text, strlen(text));
    check(client_answer(client)->outcome == DONE);
}

bool
client_reads(void *client, const char *uri, const char *text)
{
    client_send(client,
        (struct message){ .tag = READ,
            .read = { .id = 98, .uri = view_of(uri), .length = 65536 } });
    return client_receive(client)->tag == CONTENT && view_is(client_body(), text);
}
