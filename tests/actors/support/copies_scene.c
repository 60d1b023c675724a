#include "tests/actors/support/copies_scene.h"

#include "actors/router/router.h"
#include "backends/shorthand.h"
#include "base/memory.h"
#include "tests/actors/support/scanned.h"
#include "tests/actors/support/still_clock.h"
#include "tests/check.h"

#include <czmq.h>
#include <sys/stat.h>

enum { PATIENCE_MS = 20000 };

char scene_place[64];
struct inbox *scene_journal, *scene_prover;
struct envelope *scene_heard, *scene_answer;

static struct conf *conf;
static struct catalog *catalog;
static struct actor *router;
static zsock_t *mouth, *client;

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
        "{\"name\": \"first\", \"backend\": \"memory\","
        " \"operations\": [{\"operation\": \"read\", \"priority\": 10},"
        " {\"operation\": \"write\", \"priority\": 1}]},"
        "{\"name\": \"own\", \"backend\": \"local\", \"local\": {\"local_dir\": \"%s/own\"},"
        " \"operations\": [{\"operation\": \"read\", \"priority\": 30}]}]}}}}",
        scene_place, HOUR_MS, scene_place, scene_place);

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
    char *state = memory_print("%s/.knarr", scene_place),
         *files = memory_print("%s/viking", scene_place);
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
scene_next(struct inbox *inbox)
{
    envelope_close(&scene_heard);
    scene_heard = inbox_wait(inbox, -1, PATIENCE_MS);
    check(scene_heard);
    return scene_heard;
}

void
scene_send(struct message message, struct view bytes)
{
    struct body body;

    body_copy(&body, bytes);
    check(message_send(zsock_resolve(mouth), view_of(""), &message, &body));
}

void
client_wants(struct message message)
{
    check(message_send(zsock_resolve(client), view_of(""), &message, NULL));
}

const struct message *
client_hears(void)
{
    zmq_pollitem_t item = { zsock_resolve(client), 0, ZMQ_POLLIN, 0 };

    envelope_close(&scene_answer);
    check(zmq_poll(&item, 1, PATIENCE_MS) == 1);
    check(message_receive(zsock_resolve(client), false, &scene_answer) == 1);
    return envelope_message(scene_answer);
}

void
scene_scan(void)
{
    scan_into(&catalog, "local", conf->primary.place);
}

void
scene_begin(void)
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
    strcpy(scene_place, "/tmp/knarr-copies-XXXXXX");
    check(mkdtemp(scene_place));
    configure();
    put_on_primary();
    scene_scan();
    args.catalog = catalog;
    args.conf = conf;
    args.endpoint = conf->endpoint;
    args.primary.place = conf->primary.place;
    scene_journal = inbox_open("journal");
    scene_prover = inbox_open("verifier");
    router = actor_start(&router_actor, "router", &args, &report);
    check(router);
    mouth = zsock_new_push(">inproc://knarr/router");
    client = zsock_new_dealer(conf->endpoint);
    client_wants((struct message){ .tag = GREET, .greet = { .protocol = 1 } });
    check(client_hears()->tag == WELCOME);
}

void
scene_end(void)
{
    char command[128];

    envelope_close(&scene_heard);
    envelope_close(&scene_answer);
    zsock_destroy(&client);
    zsock_destroy(&mouth);
    actor_stop(&router);
    catalog_close(&catalog);
    inbox_close(&scene_journal);
    inbox_close(&scene_prover);
    conf_free(&conf);
    snprintf(command, sizeof command, "rm -rf '%s'", scene_place);
    check(system(command) == 0);
}

/* ---- a read, step by step -------------------------------------------------------------------- */

struct message_route
read_with(struct message_read read, struct message_routed routed)
{
    struct message_route route;

    read.id = 1;
    read.uri = view_of(FILE_URI);
    read.length = 100;
    client_wants((struct message){ .tag = READ, .read = read });
    check(envelope_message(scene_next(scene_journal))->tag == ROUTE);
    route = envelope_message(scene_heard)->route;
    routed.request = route.request;
    routed.copies = 7 & ~routed.refused;
    scene_send((struct message){ .tag = ROUTED, .routed = routed }, view_of(""));
    return route;
}

void
read_from_all(void)
{
    read_with((struct message_read){ 0 }, (struct message_routed){ 0 });
}

uint64_t
asked(unsigned copy)
{
    check(envelope_message(scene_next(scene_prover))->tag == READ_BACKUP);
    check(envelope_message(scene_heard)->read_backup.backup == copy);
    return envelope_message(scene_heard)->read_backup.request;
}

void
reply(uint64_t request, unsigned copy, enum outcome outcome, enum cause cause, const char *text)
{
    scene_send((struct message){ .tag = BACKUP_RESPONSE,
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
    const struct message *m = client_hears();

    return m->tag == CONTENT && view_is(body_view(envelope_body(scene_answer)), text) &&
        view_is(m->content.source, source);
}

bool
client_is_told(enum outcome outcome, enum cause cause)
{
    const struct message *m = client_hears();

    return m->tag == ANSWER && m->answer.outcome == outcome && m->answer.cause == cause;
}

struct message_reads
counted(unsigned copy, struct message_primary_status *primary_status)
{
    struct message_reads reads = { 0 };
    struct message message;
    struct view body;

    client_wants((struct message){ .tag = STATUS, .status = { .id = 2 } });
    check(envelope_message(scene_next(scene_journal))->tag == STATUS_REQUEST);
    body = body_view(envelope_body(scene_heard));
    while (message_next(&body, &message))
        if (message.tag == PRIMARY_STATUS)
            *primary_status = message.primary_status;
        else if (view_is(message.reads.backup, conf->backups[copy].name))
            reads = message.reads;
    scene_send(
        (struct message){ .tag = PAGE_RESPONSE,
            .page_response = { .request = envelope_message(scene_heard)->status_request.request } },
        view_of(""));
    check(client_hears()->tag == PAGE);
    return reads;
}
