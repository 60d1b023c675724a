#include "tests/actors/support/reads_fixture.h"

#include "actors/reader/reader.h"
#include "actors/router/router.h"
#include "backends/shorthand.h"
#include "base/memory.h"
#include "tests/actors/support/scanned.h"
#include "tests/actors/support/still_clock.h"
#include "tests/check.h"

#include <czmq.h>
#include <sys/stat.h>

enum { TIMEOUT_MS = 20000 };

char fixture_place[64];
struct inbox *fixture_journal, *fixture_verifier;
struct envelope *fixture_received, *fixture_answer;

static struct conf *conf;
static struct catalog *catalog;
static struct actor *router, *reader;
static zsock_t *to_router, *to_reader, *client;

/* ---- a router and its peers ------------------------------------------------------------------ */

static void
configure(void)
{
    struct conf_problems problems = { 0 };
    char *text = memory_print(
        "{\"storage\": {\"workspace\": \"%s\", \"agfs\": {\"backend\": \"local\", "
        "\"knarr\": {\"read_consistency\": {\"max_staleness_ms\": %d}}, \"backups\": {\"items\": ["
        "{\"name\": \"last\", \"backend\": \"local\", \"local\": {\"local_dir\": \"%s/last\"},"
        " \"operations\": [{\"operation\": \"read\", \"priority\": 20},"
        " {\"operation\": \"write\", \"priority\": 1}]},"
        "{\"name\": \"first\", \"backend\": \"null\","
        " \"operations\": [{\"operation\": \"read\", \"priority\": 10},"
        " {\"operation\": \"write\", \"priority\": 1}]},"
        "{\"name\": \"own\", \"backend\": \"local\", \"local\": {\"local_dir\": \"%s/own\"},"
        " \"operations\": [{\"operation\": \"read\", \"priority\": 30}]}]}}}}",
        fixture_place, HOUR_MS, fixture_place, fixture_place);

    check(conf_parse(&conf, text, strlen(text), "ov.conf", &problems) == DONE);
    conf_problems_free(&problems);
    free(text);
}

/* With checksums, so that the router reads the file itself. */
static void
put_on_primary(void)
{
    const struct backend_kind *local = backend_kind_find("local");
    const struct change put = { .kind = PUT,
        .path = "/default/resources/a",
        .size = 7,
        .mode = 0644 };
    char *state = memory_print("%s/.knarr", fixture_place),
         *files = memory_print("%s/viking", fixture_place);
    struct backend *primary;
    struct report report;

    check(mkdir(state, 0700) == 0);
    check(local->open(&primary, &(struct backend_args){ .name = "primary", .place = files },
              &report) == DONE);
    check(backend_change(local, primary, &put, "primary", &report) == DONE);
    local->close(&primary);
    free(state);
    free(files);
}

struct envelope *
fixture_next(struct inbox *inbox)
{
    envelope_close(&fixture_received);
    fixture_received = inbox_wait(inbox, -1, TIMEOUT_MS);
    check(fixture_received);
    return fixture_received;
}

void
fixture_send(struct message message, struct view bytes)
{
    struct body body;

    body_copy(&body, bytes);
    check(message_send(zsock_resolve(message.tag == PAGE_RESPONSE ? to_router : to_reader),
        view_of(""), &message, &body));
}

void
client_request(struct message message)
{
    check(message_send(zsock_resolve(client), view_of(""), &message, NULL));
}

const struct message *
client_next(void)
{
    zmq_pollitem_t item = { zsock_resolve(client), 0, ZMQ_POLLIN, 0 };

    envelope_close(&fixture_answer);
    check(zmq_poll(&item, 1, TIMEOUT_MS) == 1);
    check(message_receive(zsock_resolve(client), false, &fixture_answer) == 1);
    return envelope_message(fixture_answer);
}

void
fixture_scan(void)
{
    struct catalog_row row;

    scan_into(&catalog, "local", conf->primary.place);
    if (!catalog_row_get(catalog, "/default/resources/a", &row))
        return;
    content_hash_of(view_of("primary"), row.hash);
    catalog_row_put(catalog, &row);
}

void
fixture_begin(void)
{
    static struct router_args args; /* outlives the router */
    struct report report = { CAUSE_NONE, "" };

    args = (struct router_args){
        .connections_max = 8,
        .primary_kind = backend_kind_find("local"),
        .primary = { .name = "primary" },
        .run = 1,
    };
    still_clock_begin();
    strcpy(fixture_place, "/tmp/knarr-copies-XXXXXX");
    check(mkdtemp(fixture_place));
    configure();
    put_on_primary();
    fixture_scan();
    args.catalog = catalog;
    args.conf = conf;
    args.endpoint = conf->endpoint;
    args.primary.place = conf->primary.place;
    fixture_journal = inbox_open("journal");
    fixture_verifier = inbox_open("verifier");
    router = actor_start(&router_actor, "router", &args, &report);
    check(router);
    reader = actor_start(&reader_actor, "reader",
        &(struct reader_args){ args.primary_kind, args.primary, conf, catalog }, &report);
    check(reader);
    to_reader = zsock_new_push(">inproc://knarr/reader");
    to_router = zsock_new_push(">inproc://knarr/router");
    client = zsock_new_dealer(conf->endpoint);
    client_request((struct message){ .tag = GREET, .greet = { .protocol = 1 } });
    check(client_next()->tag == WELCOME);
}

void
fixture_end(void)
{
    char command[128];

    envelope_close(&fixture_received);
    envelope_close(&fixture_answer);
    zsock_destroy(&client);
    zsock_destroy(&to_router);
    zsock_destroy(&to_reader);
    actor_stop(&reader);
    actor_stop(&router);
    catalog_close(&catalog);
    inbox_close(&fixture_journal);
    inbox_close(&fixture_verifier);
    conf_free(&conf);
    snprintf(command, sizeof command, "rm -rf '%s'", fixture_place);
    check(system(command) == 0);
}

/* ---- a read, step by step -------------------------------------------------------------------- */

struct message_route
read_with(struct message_read read, struct message_routed routed)
{
    const struct message own = { .tag = STALE, .stale = { OWN, UINT64_MAX, 0 } };
    struct message_route route;
    char packed[64];

    read.id = 1;
    read.uri = view_of(FILE_URI);
    read.length = 100;
    client_request((struct message){ .tag = READ, .read = read });
    check(envelope_message(fixture_next(fixture_journal))->tag == ROUTE);
    route = envelope_message(fixture_received)->route;
    routed.request = route.request;
    fixture_send((struct message){ .tag = ROUTED, .routed = routed },
        (struct view){ packed, message_pack(&own, packed, sizeof packed) });
    return route;
}

void
read_from_all(void)
{
    read_with((struct message_read){ 0 }, (struct message_routed){ .copies = ALL });
}

uint64_t
asked(unsigned copy)
{
    check(envelope_message(fixture_next(fixture_verifier))->tag == READ_BACKUP);
    check(envelope_message(fixture_received)->read_backup.backup == copy);
    return envelope_message(fixture_received)->read_backup.request;
}

void
reply(uint64_t request, unsigned copy, enum outcome outcome, enum cause cause, const char *text)
{
    fixture_send((struct message){ .tag = BACKUP_RESPONSE,
                     .backup_response = { .request = request,
                         .backup = copy,
                         .outcome = outcome,
                         .cause = cause,
                         .size = strlen(text),
                         .mtime_ns = 1 } },
        view_of(text));
}

void
has_none(unsigned copy)
{
    reply(asked(copy), copy, REFUSED, CAUSE_NOT_FOUND, "");
}

void
fails(unsigned copy)
{
    reply(asked(copy), copy, RETRY, CAUSE_IO, "");
}

bool
client_gets(const char *text, const char *source)
{
    const struct message *m = client_next();

    return m->tag == CONTENT && view_is(body_view(envelope_body(fixture_answer)), text) &&
        view_is(m->content.source, source);
}

bool
client_gets_error(enum outcome outcome, enum cause cause)
{
    const struct message *m = client_next();

    return m->tag == ANSWER && m->answer.outcome == outcome && m->answer.cause == cause;
}

struct message_reads
counted(unsigned copy, struct message_primary_status *primary_status)
{
    struct message_reads reads = { 0 };
    struct message message;
    struct view body;

    client_request((struct message){ .tag = STATUS, .status = { .id = 2 } });
    check(envelope_message(fixture_next(fixture_journal))->tag == STATUS_REQUEST);
    body = body_view(envelope_body(fixture_received));
    while (message_next(&body, &message))
        if (message.tag == PRIMARY_STATUS)
            *primary_status = message.primary_status;
        else if (message.reads.backup == copy)
            reads = message.reads;
    fixture_send(
        (struct message){ .tag = PAGE_RESPONSE,
            .page_response = { .request =
                                   envelope_message(fixture_received)->status_request.request } },
        view_of(""));
    check(client_next()->tag == PAGE);
    return reads;
}
