#include "tests/actors/support/reader_fixture.h"
#include "tests/check.h"

/* ---- bytes -------------------------------------------------------------------------------- */

static void
a_range_of_a_file_is_read(void)
{
    static const struct {
        uint64_t offset, length;
        const char *expected;
    } rows[] = {
        { 0, 100, "one\ntwo\n" },
        { 0, 3, "one" },
        { 4, 3, "two" },
        { 7, 100, "\n" },
        { 8, 100, "" },
        { 1000, 100, "" },
        { 0, 0, "" },
    };

    begin_reader();
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct message_read_response *read_response =
            ask_reader(bytes("/default/resources/a.txt", rows[i].offset, rows[i].length));

        check(read_response->outcome == DONE && read_response->size == 8 &&
            read_response->offset == rows[i].offset);
        check((read_response->mode & 0777) == 0640 && read_response->version != 0 &&
            read_response->mtime_ns != 0);
        check(view_is(body_view(envelope_body(received)), rows[i].expected));
    }
    end_reader();
}

static void
a_large_file_comes_in_chunks_of_one_version(void)
{
    enum { SIZE = 3 * CHUNK_BYTES + 1000 };
    char *content = malloc(SIZE), *got = malloc(SIZE);
    struct message_read_request what = bytes("/default/resources/large", 0, UINT64_MAX);
    size_t length = 0;
    uint64_t version = 0;

    check(content && got);
    for (size_t i = 0; i < SIZE; i++)
        content[i] = (char) (i * 2654435761u >> 13);
    begin_reader();
    make_file("/default/resources/large", content, SIZE);
    do {
        const struct message_read_response *read_response = ask_reader(what);
        struct view body = body_view(envelope_body(received));

        check(read_response->outcome == DONE && read_response->size == SIZE &&
            body.length <= CHUNK_BYTES);
        memcpy(got + length, body.at, body.length);
        length += body.length;
        what.offset = length;
        check(version == 0 || version == read_response->version);
        version = read_response->version;
    } while (length < SIZE);
    check(memcmp(content, got, SIZE) == 0);

    run_in_place("cd '%s/default/resources' && echo other >n && mv n large%s", "");
    what.offset = 0;
    check(ask_reader(what)->version != version);
    end_reader();
    free(content);
    free(got);
}

static void
a_failed_read_names_its_cause(void)
{
    begin_reader();
    check(is_refused(bytes("/default/resources/none", 0, 1), CAUSE_NOT_FOUND));
    check(is_refused(bytes("/default/resources/a", 0, 1), CAUSE_IS_A_DIRECTORY));
    check(is_refused(bytes("/default/resources/.knarr-place", 0, 1), CAUSE_NOT_FOUND));
    check(is_refused(bytes("/default/../x", 0, 1), CAUSE_INVALID_PATH));
    check(is_refused(list("/default/none", 1), CAUSE_NOT_FOUND));
    check(is_refused(list("/default/resources/a.txt", 1), CAUSE_NOT_A_DIRECTORY));
    check(is_refused(list("/default/resources/.knarr-x", 1), CAUSE_NOT_FOUND));
    check(is_refused(grep("/default/none", "x"), CAUSE_NOT_FOUND));
    check(is_refused(glob("/default/none", "x"), CAUSE_NOT_FOUND));
    end_reader();
}

static void
the_journal_fetches_bytes(void)
{
    struct message fetch = { .tag = READ_REQUEST,
        .read_request = bytes("/default/resources/a.txt", 4, 100) };

    begin_reader();
    fetch.read_request.kind = READER_FETCH;
    send_to_reader(&fetch);
    check(receive_from(journal_inbox)->tag == READ_RESPONSE &&
        view_is(body_view(envelope_body(received)), "two\n"));
    end_reader();
}

/* ---- many at once ---------------------------------------------------------------------------- */

static void
a_long_search_delays_no_other_request(void)
{
    struct message search = { .tag = READ_REQUEST,
        .read_request = grep("/default/resources/many", "(x+)+y") };
    struct message read = { .tag = READ_REQUEST,
        .read_request = bytes("/default/resources/a.txt", 0, 100) };
    int before = 0;

    begin_reader();
    run_in_place("mkdir '%s/default/resources/many' && cd '%1$s/default/resources/many' && "
                 "seq -f 'line %%g of some file%s' 20000 | split -l 10 -a 5",
        "");
    for (search.read_request.request = 1; search.read_request.request <= 20;
         search.read_request.request++)
        send_to_reader(&search);
    read.read_request.request = 99;
    send_to_reader(&read);
    while (receive_from(router_inbox)->read_response.request != 99)
        before++;
    check(before == 0); /* each search must read 2,000 files */
    for (int i = before; i < 20; i++)
        check(receive_from(router_inbox)->read_response.outcome == DONE);
    end_reader();
}

/*
 * A wrapper around the local backend. The wrapper ends every request in a later turn.
 */
static struct pool *pool;
static uint64_t late_until_ms;

static enum outcome
open_local(struct backend **backend, const struct backend_args *args, struct report *report)
{
    if (args->pool)
        pool = args->pool;
    return backend_kind_find("local")->open(backend, args, report);
}

static enum outcome
late_lookup(struct backend *self, struct fiber *fiber, struct lookup *lookup, struct report *report)
{
    if (!pool_wait(&(struct waiter){ .pool = pool, .fiber = fiber }, late_until_ms))
        return RETRY;
    return backend_kind_find("local")->lookup(self, fiber, lookup, report);
}

static enum outcome
late_read(struct backend *self, struct fiber *fiber, struct reading *reading, struct report *report)
{
    if (!pool_wait(&(struct waiter){ .pool = pool, .fiber = fiber }, late_until_ms))
        return RETRY;
    return backend_kind_find("local")->read(self, fiber, reading, report);
}

static enum outcome
late_list(struct backend *self, struct fiber *fiber, const struct listing *listing,
    struct names *names, struct report *report)
{
    if (!pool_wait(&(struct waiter){ .pool = pool, .fiber = fiber }, late_until_ms))
        return RETRY;
    return backend_kind_find("local")->list(self, fiber, listing, names, report);
}

static void
begin_late(bool never)
{
    static struct backend_kind kind;

    late_until_ms = never ? NO_DEADLINE : 0;
    kind = *backend_kind_find("local");
    kind.traits &= ~(unsigned) HAS_NO_NETWORK;
    kind.lookup = late_lookup;
    kind.read = late_read;
    kind.list = late_list;
    kind.open = open_local;
    strcpy(reader_place, "/tmp/knarr-reader-XXXXXX");
    check(mkdtemp(reader_place));
    make_tree();
    begin_reader_with(&kind);
}

static void
a_backend_that_ends_late_gives_the_same_answers(void)
{
    begin_late(false);
    check(gives(list("/default/resources", 2),
        ".dot/ .dot/in.txt a/ a/b/ a/b.txt a-b.md a.txt z.bin "));
    check(gives(grep("/default/resources", "two"), ".dot/in.txt:1 .dotfile:1 a/b.txt:1 a.txt:2 "));
    check(ask_reader(bytes("/default/resources/a.txt", 4, 3))->outcome == DONE);
    check(view_is(body_view(envelope_body(received)), "two"));
    check(is_refused(grep("/default/none", "x"), CAUSE_NOT_FOUND));
    end_reader();
}

static void
requests_over_the_limit_get_a_retry(void)
{
    enum { MANY = 600 };
    struct message message = { .tag = READ_REQUEST, .read_request = list("/default/resources", 0) };
    struct message read = { .tag = READ_REQUEST,
        .read_request = bytes("/default/resources/a.txt", 0, 100) };
    int done = 0, busy = 0;
    bool answered[MANY] = { false };

    begin_late(false);
    for (uint64_t i = 0; i < MANY; i++) {
        message.read_request.request = read.read_request.request = i;
        send_to_reader(i % 2 ? &message : &read);
    }
    for (int i = 0; i < MANY; i++) {
        const struct message_read_response *read_response =
            &receive_from(router_inbox)->read_response;

        check(!answered[read_response->request]);
        answered[read_response->request] = true;
        done += read_response->outcome == DONE;
        busy += read_response->outcome == RETRY && read_response->cause == CAUSE_BUSY;
    }
    check(done + busy == MANY && done >= 256);
    check(ask_reader(message.read_request)->outcome == DONE);
    end_reader();
}

static void
the_reader_stops_although_requests_hang(void)
{
    struct message search = { .tag = READ_REQUEST,
        .read_request = grep("/default/resources", "x") };
    struct message read = { .tag = READ_REQUEST,
        .read_request = bytes("/default/resources/a.txt", 0, 100) };

    begin_late(true);
    for (int i = 0; i < 600; i++)
        send_to_reader(i % 2 ? &search : &read);
    for (int i = 256; i < 300; i++)
        check(receive_from(router_inbox)->read_response.outcome == RETRY);
    check(envelope_message(received)->read_response.cause == CAUSE_BUSY);
    end_reader();
}

/* The backend never answers, so only refusals arrive, in the order of the requests. */
static void
check_admitted(struct message_read_request request, uint64_t places)
{
    struct message search = { .tag = READ_REQUEST, .read_request = request };

    begin_late(true);
    for (uint64_t i = 0; i <= places + 2; i++) {
        search.read_request.request = i;
        search.read_request.user = view_of(i == places + 1 ? "ann" : "eve");
        send_to_reader(&search);
    }
    check(receive_from(router_inbox)->read_response.request == places);
    check(receive_from(router_inbox)->read_response.request == places + 2);
    end_reader();
}

static void
the_searches_of_a_user_leave_capacity_for_others(void)
{
    check_admitted(grep("/default/resources", "x"), 144);
}

static void
listings_do_not_wait_for_the_primary(void)
{
    begin_late(true);
    check(gives(list("/default/resources/a", 0), "a/b/ a/b/c.txt a/b.txt "));
    check(gives(glob("/default/resources", "*.txt"), "a.txt "));
    end_reader();
}

static void
a_primary_that_cannot_be_opened_fails_the_start(void)
{
    struct reader_args args = { .kind = backend_kind_find("local"),
        .backend = { .name = "primary", .place = "/dev/null/x" } };

    check(!actor_start(&reader_actor, "reader", &args, &reader_report));
    check(strstr(reader_report.text, "reader: ") && strlen(reader_report.text) > 20);
}

static const struct test tests[] = {
    { "a range of a file is read", a_range_of_a_file_is_read },
    { "a large file comes in chunks of one version", a_large_file_comes_in_chunks_of_one_version },
    { "a failed read names its cause", a_failed_read_names_its_cause },
    { "the journal fetches bytes", the_journal_fetches_bytes },
    { "a long search delays no other request", a_long_search_delays_no_other_request },
    { "a backend that ends late gives the same answers",
        a_backend_that_ends_late_gives_the_same_answers },
    { "requests over the limit get a retry", requests_over_the_limit_get_a_retry },
    { "the reader stops although requests hang", the_reader_stops_although_requests_hang },
    { "the searches of a user leave capacity for others",
        the_searches_of_a_user_leave_capacity_for_others },
    { "listings do not wait for the primary", listings_do_not_wait_for_the_primary },
    { "a primary that cannot be opened fails the start",
        a_primary_that_cannot_be_opened_fails_the_start },
};

TEST_MAIN(tests)
