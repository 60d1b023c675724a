/* A proxy believes only answers that fit the request. The test acts as a worker that lies. */

#include "actors/verifier/proxy.h"

#include "tests/check.h"

#define HUB "inproc://proxy-test"

static zsock_t *hub;
static struct backend *proxy;
static enum outcome result;
static struct pool *pool;
static struct fibers jobs = { .limit = 1 };

static void
begin(void)
{
    hub = zsock_new_router("@" HUB);
    proxy_reach(HUB);
    pool = pool_new();
    check(proxy_kind.open(&proxy, &(struct backend_args){ .name = "far", .pool = pool },
              &(struct report){ 0 }) == DONE);
}

static void
end(void)
{
    fibers_cancel(&jobs);
    proxy_kind.close(&proxy);
    pool_free(&pool);
    check(zmq_unbind(zsock_resolve(hub), HUB) == 0);
    zsock_destroy(&hub);
}

/* Send the same answer several times. */
static enum outcome
answer(struct message_accessed m, struct view bytes)
{
    struct envelope *request;
    struct body body;

    check(zmq_poll(&(zmq_pollitem_t){ zsock_resolve(hub), 0, ZMQ_POLLIN, 0 }, 1, 20000) == 1);
    check(message_receive(zsock_resolve(hub), true, &request) == 1);
    m.ticket = envelope_message(request)->access.ticket;
    for (int i = 0; i < 3; i++) {
        body_copy(&body, bytes);
        check(message_send(zsock_resolve(hub), envelope_peer(request),
            &(struct message){ .tag = ACCESSED, .accessed = m }, &body));
    }
    envelope_close(&request);
    while (jobs.running) {
        check(!(zsock_events(hub) & ZMQ_POLLIN)); /* nobody would answer another request */
        pool_serve(pool);
    }
    return result;
}

/* Without a reading: a listing. */
static enum outcome
job(struct fiber *fiber, void *owner, void *reading, struct report *report)
{
    const struct blocking place = { &proxy_kind, proxy, fiber };
    struct names names = { 0 };

    (void) owner;
    result = reading
        ? blocking_read(place, reading, report)
        : blocking_list(place, &(struct listing){ .path = "/", .limit = 2 }, &names, report);
    names_free(&names);
    return result;
}

static void
a_read_takes_no_more_bytes_than_were_asked_for(void)
{
    static const struct {
        const char *bytes;
        bool continues, has_entry;
        enum outcome outcome;
    } rows[] = {
        { "1234", false, true, DONE },   /* the truth */
        { "12345", false, true, RETRY }, /* too long */
        { "123", true, true, RETRY },    /* too long in parts */
        { "1234", false, false, RETRY }, /* no entry */
    };
    struct bytes entry = { NULL, 0, 0 };

    begin();
    message_append(&(struct message){ .tag = FOUND, .found.size = 4 }, &entry);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char into[16] = "";
        struct reading reading = { .path = "/f", .into = into, .length = 4 };

        fiber_start(&jobs, job, NULL, &reading);
        check(answer((struct message_accessed){ .continues = rows[i].continues,
                         .found = rows[i].has_entry ? bytes_view(&entry) : view_of("garbage") },
                  view_of(rows[i].bytes)) == rows[i].outcome);
        check(!into[4] && (result != DONE || strcmp(into, "1234") == 0));
    }
    bytes_free(&entry);
    end();
}

static void
a_listing_takes_only_legal_names_in_order(void)
{
    static const char *const rows[][4] = {
        { "a", "b" },      /* the truth */
        { "b", "a" },      /* backwards */
        { "a", "a" },      /* twice */
        { "a", "b", "c" }, /* over the limit */
        { ".." },          /* leaves the tree */
        { "a/b" },         /* a path */
        { "" },            /* no name */
        { NULL },          /* empty pages without end */
    };

    begin();
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct bytes names = { NULL, 0, 0 };

        for (const char *const *name = rows[i]; *name; name++)
            message_append(&(struct message){ .tag = FOUND, .found.name = view_of(*name) }, &names);
        fiber_start(&jobs, job, NULL, NULL);
        check(answer((struct message_accessed){ .more = true }, bytes_view(&names)) ==
            (i == 0 ? DONE : RETRY));
        bytes_free(&names);
    }
    end();
}

static const struct test tests[] = {
    { "a read takes no more bytes than were asked for",
        a_read_takes_no_more_bytes_than_were_asked_for },
    { "a listing takes only legal names in order", a_listing_takes_only_legal_names_in_order },
};

TEST_MAIN(tests)
