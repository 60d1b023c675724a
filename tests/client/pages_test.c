/*
 * pages_test - long answers from a fake server.
 */

#include "client/knarr.h"
#include "tests/check.h"
#include "tests/client/support/fake.h"

static const struct message an_entry = {
    .tag = ENTRY,
    .entry = { .uri = { "viking://resources/a", 20 }, .mode = 0100644, .size = 5 },
};

static const struct message a_match = {
    .tag = MATCH,
    .match = { .uri = { "viking://resources/a", 20 }, .line = 3, .text = { "hello", 5 } },
};

static const struct message a_lag = {
    .tag = LAG,
    .lag = {
        .backup = { "az2", 3 },
        .kind = { "local", 5 },
        .state = { "behind", 6 },
        .oldest_uri = { "", 0 },
        .reason = { "", 0 },
        .pending = 4,
    },
};

static const struct message a_target = {
    .tag = TARGET,
    .target = {
        .uri = { "viking://resources/a", 20 },
        .path = { "/default/resources/a", 20 },
        .op = { "put", 3 },
        .backup = { "az2", 3 },
        .reason = { "", 0 },
        .latest_seq = 9,
    },
};

/* `pages` pages that repeat the message `each`, and how the pages are malformed. */
struct script {
    const struct message *each;
    enum message_tag ask; /* selects the request, if `each` does not imply the request */
    unsigned per_page, pages, page;
    int count_off;
    const char *next; /* the same on every page; NULL: the page number */
    struct view junk; /* after the messages */
    bool is_go, answers;
};

static void
send_page(struct fake *fake, struct script *script, uint64_t id)
{
    struct packed packed = { .length = 0 };
    struct message page = { .tag = PAGE };
    char next[16];

    script->page++;
    snprintf(next, sizeof next, "%u", script->page);
    for (unsigned i = 0; i < script->per_page; i++)
        packed_add(&packed, script->each);
    if (script->junk.length > 0)
        memcpy(packed.bytes + packed.length, script->junk.at, script->junk.length);
    packed.length += script->junk.length;
    page.page.id = id;
    page.page.count = script->per_page + (uint64_t) script->count_off;
    page.page.more = script->page < script->pages;
    page.page.next = view_of(script->next ? script->next : next);
    fake_send(fake, &page, packed_view(&packed));
}

static void
on_request(struct fake *fake, const struct message *message, struct view body)
{
    struct script *script = fake->data;
    struct message go = { .tag = GO, .go = { .credit = 1 } };
    struct view after = { "", 0 };
    uint64_t id = 0;
    char expected[16];

    (void) body;
    switch (message->tag) {
    case LIST:
        id = message->list.id;
        after = message->list.after;
        break;
    case GREP:
        id = message->grep.id;
        after = message->grep.after;
        break;
    case STATUS:
        id = message->status.id;
        after = message->status.after;
        break;
    case STAT: id = message->stat.id; break;
    default: return;
    }
    snprintf(expected, sizeof expected, "%u", script->page);
    if (script->answers)
        fake_answer(fake, id, REFUSED, CAUSE_NOT_FOUND, "nothing there");
    else if (script->page > 0 && !script->next && !view_is(after, expected))
        fake_answer(fake, id, REFUSED, CAUSE_INTERNAL, "another page was expected");
    else if (script->is_go) {
        go.go.id = id;
        fake_send(fake, &go, view_of(""));
    } else
        send_page(fake, script, id);
}

struct reader {
    struct knarr *knarr;
    unsigned found, lags, targets, stop_at;
    bool asks; /* sends a PING between entries */
};

static bool
on_entry(void *context, const struct knarr_entry *entry)
{
    struct reader *reader = context;
    struct knarr_result result;

    check(strcmp(entry->uri, "viking://resources/a") == 0);
    check(entry->mode == 0644);
    if (reader->asks)
        check(knarr_ping(reader->knarr, &result) == KNARR_DONE);
    reader->found++;
    return reader->found != reader->stop_at;
}

static bool
on_match(void *context, const char *uri, uint64_t line, const char *text)
{
    struct reader *reader = context;

    check(strcmp(uri, "viking://resources/a") == 0);
    check(line == 3 && strcmp(text, "hello") == 0);
    reader->found++;
    return true;
}

static bool
on_lag(void *context, const struct knarr_backup_status *lag)
{
    check(strcmp(lag->state, "behind") == 0 && lag->pending == 4);
    ((struct reader *) context)->lags++;
    return true;
}

static bool
on_target(void *context, const struct knarr_path_status *target)
{
    check(strcmp(target->path, "/default/resources/a") == 0 && target->latest_seq == 9);
    ((struct reader *) context)->targets++;
    return true;
}

/* Read the script with the request that fits its messages. */
static struct knarr_result
read_script(struct script *script, struct reader *reader, uint64_t limit)
{
    struct fake fake = { .handle = on_request, .data = script };
    struct knarr_result result;

    fake_start(&fake);
    reader->knarr = knarr_open(fake.endpoint, NULL, &result);
    check(reader->knarr);
    switch (script->ask ? script->ask : script->each->tag) {
    case MATCH:
        knarr_grep(reader->knarr, "viking://", "h", false, limit, 0, on_match, reader, &result);
        break;
    case LAG:
    case TARGET:
        knarr_status(reader->knarr, "viking://", NULL, on_lag, on_target, reader, &result);
        break;
    default: knarr_list(reader->knarr, "viking://", 1, false, on_entry, reader, &result);
    }
    knarr_close(&reader->knarr);
    fake_end(&fake);
    return result;
}

static void
a_listing_reads_all_pages(void)
{
    struct script script = { .each = &an_entry, .per_page = 7, .pages = 5 };
    struct reader reader = { .found = 0 };

    check(read_script(&script, &reader, 0).outcome == KNARR_DONE);
    check(reader.found == 35);
}

static void
an_empty_page_ends_a_listing(void)
{
    struct script script = { .each = &an_entry, .pages = 1 };
    struct reader reader = { .found = 0 };

    check(read_script(&script, &reader, 0).outcome == KNARR_DONE);
    check(reader.found == 0);
}

static void
the_callback_can_stop_a_listing(void)
{
    struct script script = { .each = &an_entry, .per_page = 7, .pages = 5 };
    struct reader reader = { .stop_at = 10 };

    check(read_script(&script, &reader, 0).outcome == KNARR_DONE);
    check(reader.found == 10 && script.page == 2);
}

static void
the_callback_may_use_the_connection(void)
{
    struct script script = { .each = &an_entry, .per_page = 3, .pages = 3 };
    struct reader reader = { .asks = true };

    check(read_script(&script, &reader, 0).outcome == KNARR_DONE);
    check(reader.found == 9);
}

static void
grep_stops_at_its_limit(void)
{
    struct script script = { .each = &a_match, .per_page = 4, .pages = 10 };
    struct reader reader = { .found = 0 };

    check(read_script(&script, &reader, 10).outcome == KNARR_DONE);
    check(reader.found == 10 && script.page == 3);
}

static void
a_status_delivers_backups_and_paths(void)
{
    struct script lags = { .each = &a_lag, .per_page = 3, .pages = 1 };
    struct script targets = { .each = &a_target, .per_page = 3, .pages = 2 };
    struct reader reader = { .found = 0 };

    check(read_script(&lags, &reader, 0).outcome == KNARR_DONE);
    check(read_script(&targets, &reader, 0).outcome == KNARR_DONE);
    check(reader.lags == 3 && reader.targets == 6);
}

static void
a_refusal_reaches_the_result(void)
{
    struct script script = { .each = &an_entry, .answers = true };
    struct reader reader = { .found = 0 };
    struct knarr_result result = read_script(&script, &reader, 0);

    check(result.outcome == KNARR_REFUSED);
    check(strcmp(result.code, "NOT_FOUND") == 0);
    check(strcmp(result.reason, "nothing there") == 0);
}

static void
a_malformed_page_is_a_protocol_error(void)
{
    static const struct {
        const char *why;
        struct script script;
    } rows[] = {
        { "fewer than it says", { .each = &an_entry, .per_page = 3, .pages = 1, .count_off = 1 } },
        { "more than it says", { .each = &an_entry, .per_page = 3, .pages = 1, .count_off = -1 } },
        { "matches in a listing", { .each = &a_match, .ask = ENTRY, .per_page = 3, .pages = 1 } },
        { "entries in a status", { .each = &an_entry, .ask = LAG, .per_page = 3, .pages = 1 } },
        { "targets among the matches",
            { .each = &a_target, .ask = MATCH, .per_page = 3, .pages = 1 } },
        { "junk behind the entries",
            { .each = &an_entry, .per_page = 3, .pages = 1, .junk = { "junk", 4 } } },
        { "the same page again", { .each = &an_entry, .per_page = 3, .pages = 9, .next = "x" } },
        { "a next page that is nowhere",
            { .each = &an_entry, .per_page = 3, .pages = 9, .next = "" } },
        { "no page", { .each = &an_entry, .is_go = true } },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct script script = rows[i].script;
        struct reader reader = { .found = 0 };
        struct knarr_result result = read_script(&script, &reader, 0);

        if (result.outcome != KNARR_REFUSED)
            fprintf(stderr, "accepted %s\n", rows[i].why);
        check(result.outcome == KNARR_REFUSED);
        check(strcmp(result.cause, "serialization") == 0);
    }
}

static const struct test tests[] = {
    { "a listing reads all pages", a_listing_reads_all_pages },
    { "an empty page ends a listing", an_empty_page_ends_a_listing },
    { "the callback can stop a listing", the_callback_can_stop_a_listing },
    { "the callback may use the connection", the_callback_may_use_the_connection },
    { "grep stops at its limit", grep_stops_at_its_limit },
    { "a status delivers backups and paths", a_status_delivers_backups_and_paths },
    { "a refusal reaches the result", a_refusal_reaches_the_result },
    { "a malformed page is a protocol error", a_malformed_page_is_a_protocol_error },
};

TEST_MAIN(tests)
