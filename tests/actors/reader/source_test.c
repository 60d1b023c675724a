/*
 * source_test - the order in which the reader asks copies for a file, and the handling of
 * their answers.
 */

#include "tests/actors/support/reads_fixture.h"
#include "tests/actors/support/still_clock.h"
#include "tests/check.h"

enum { LATE_MS = 500, BACKOFF_MS = 250 };

/* ---- the order of copies --------------------------------------------------------------------- */

static void
the_lowest_priority_comes_first_and_the_primary_last(void)
{
    fixture_begin();
    read_from_all();
    reply(asked(FIRST), FIRST, DONE, CAUSE_NONE, "first");
    check(client_gets("first", "first"));
    read_from_all();
    has_none(FIRST);
    reply(asked(LAST), LAST, DONE, CAUSE_NONE, "last");
    check(client_gets("last", "last"));
    read_from_all();
    has_none(FIRST);
    has_none(LAST);
    has_none(OWN);
    check(client_gets("primary", "primary"));
    fixture_end();
}

static void
a_stale_backup_is_not_asked(void)
{
    fixture_begin();
    read_with((struct message_read){ 0 }, (struct message_routed){ .copies = ALL & ~(1 << FIRST) });
    reply(asked(LAST), LAST, DONE, CAUSE_NONE, "last");
    check(client_gets("last", "last"));
    read_with((struct message_read){ 0 }, (struct message_routed){ .copies = 0 });
    check(client_gets("primary", "primary"));
    fixture_end();
}

static void
last_answers(void)
{
    reply(asked(LAST), LAST, DONE, CAUSE_NONE, "last");
    check(client_gets("last", "last"));
}

static void
a_failed_backup_is_skipped_during_its_backoff(void)
{
    fixture_begin();
    read_from_all();
    fails(FIRST);
    last_answers();
    still_clock_pass_ms(BACKOFF_MS - 1);
    read_from_all();
    last_answers();
    still_clock_pass_ms(1);
    read_from_all();
    reply(asked(FIRST), FIRST, DONE, CAUSE_NONE, "first");
    check(client_gets("first", "first"));
    fixture_end();
}

/* The reader discards the late answer, because the request has gone to the next copy. */
static void
a_slow_backup_is_skipped_until_it_answers(void)
{
    uint64_t late;

    fixture_begin();
    read_from_all();
    late = asked(FIRST);
    still_clock_pass_ms(LATE_MS - 1);
    check(!inbox_wait(fixture_verifier, -1, LATE_MS));
    still_clock_pass_ms(1);
    last_answers();
    still_clock_pass_ms(10 * BACKOFF_MS);
    read_from_all();
    last_answers();
    reply(late, FIRST, DONE, CAUSE_NONE, "late");
    read_from_all();
    reply(asked(FIRST), FIRST, DONE, CAUSE_NONE, "first");
    check(client_gets("first", "first"));
    fixture_end();
}

static void
a_backup_with_another_version_is_skipped(void)
{
    uint64_t version;

    fixture_begin();
    read_from_all();
    reply(asked(FIRST), FIRST, DONE, CAUSE_NONE, "one");
    check(client_gets("one", "first"));
    version = envelope_message(fixture_answer)->content.version;
    read_with((struct message_read){ .version = version }, (struct message_routed){ .copies = 0 });
    check(client_gets("primary", "primary"));
    read_with((struct message_read){ .version = version },
        (struct message_routed){ .copies = 1 << OWN });
    reply(asked(OWN), OWN, DONE, CAUSE_NONE, "longer");
    has_none(OWN); /* no marker */
    check(client_gets("primary", "primary"));
    read_with((struct message_read){ .version = version + 2 },
        (struct message_routed){ .copies = 1 << FIRST });
    check(client_gets_error(RETRY, CAUSE_CONFLICT));
    fixture_end();
}

static void
a_file_is_not_missing_while_an_external_backup_fails(void)
{
    char path[128];

    fixture_begin();
    snprintf(path, sizeof path, "%s/viking/default/resources/a", fixture_place);
    check(remove(path) == 0);
    fixture_scan();
    read_from_all();
    has_none(OWN);
    check(client_gets_error(REFUSED, CAUSE_NOT_FOUND));
    read_from_all();
    fails(OWN);
    check(client_gets_error(RETRY, CAUSE_NETWORK));
    read_from_all(); /* the failed copy backs off */
    check(client_gets_error(RETRY, CAUSE_NETWORK));
    fixture_end();
}

static void
a_read_only_backup_with_a_marker_needs_the_recorded_hash(void)
{
    fixture_begin();
    read_with((struct message_read){ 0 }, (struct message_routed){ .copies = 1 << OWN });
    reply(asked(OWN), OWN, DONE, CAUSE_NONE, "old");
    reply(asked(OWN), OWN, DONE, CAUSE_NONE, "m"); /* the marker */
    reply(asked(OWN), OWN, REFUSED, CAUSE_DAMAGED, "");
    check(envelope_message(fixture_received)->read_backup.wanted.length > 0);
    check(client_gets("primary", "primary"));
    fixture_end();
}

/* ---- options of a read ----------------------------------------------------------------------- */

static void
each_read_says_how_old_an_answer_may_be(void)
{
    static const struct {
        uint64_t consistency, stale_ms, wanted_ms;
    } rows[] = {
        { 0, 5, HOUR_MS },
        { 1, 5, 0 },
        { 2, 5, UINT64_MAX },
        { 3, 5, 5 },
    };

    fixture_begin();
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct message_read read = { .consistency = rows[i].consistency,
            .stale_ms = rows[i].stale_ms,
            .min_seq = i };
        struct message_route route = read_with(read, (struct message_routed){ .copies = 0 });

        check(route.stale_ms == rows[i].wanted_ms && route.min_seq == i);
        check(client_gets("primary", "primary"));
    }
    client_request((struct message){ .tag = READ,
        .read = { .id = 1, .uri = view_of(FILE_URI), .length = 100, .consistency = 4 } });
    check(client_gets("primary", "primary")); /* no request was sent */
    client_request((struct message){ .tag = READ,
        .read = { .id = 1, .uri = view_of(FILE_URI), .length = 100, .consistency = 6 } });
    check(client_gets_error(REFUSED, CAUSE_INVALID_ARGUMENT));
    fixture_end();
}

static void
a_min_seq_in_the_future_is_refused(void)
{
    fixture_begin();
    read_with((struct message_read){ .min_seq = 9 }, (struct message_routed){ .ahead = true });
    check(client_gets_error(REFUSED, CAUSE_INVALID_ARGUMENT));
    read_with((struct message_read){ .min_seq = 9, .consistency = 4 },
        (struct message_routed){ 0 });
    check(client_gets("primary", "primary")); /* the reader asked only the journal */
    fixture_end();
}

static void
an_answer_reports_its_staleness(void)
{
    struct message stale = { .tag = STALE, .stale = { .backup = LAST, .stale_ms = 70, .seq = 3 } };
    struct message routed = { .tag = ROUTED, .routed = { .copies = ALL, .seq = 8 } };
    const struct message_content *content;
    char packed[64];

    fixture_begin();
    client_request((struct message){ .tag = READ,
        .read = { .id = 1, .uri = view_of(FILE_URI), .length = 100 } });
    routed.routed.request = envelope_message(fixture_next(fixture_journal))->route.request;
    fixture_send(routed, (struct view){ packed, message_pack(&stale, packed, sizeof packed) });
    has_none(FIRST);
    reply(asked(LAST), LAST, DONE, CAUSE_NONE, "last");
    check(client_gets("last", "last"));
    content = &envelope_message(fixture_answer)->content;
    check(content->stale_ms == 70 && content->seq == 3);
    read_with((struct message_read){ 0 }, (struct message_routed){ .copies = ALL, .seq = 8 });
    reply(asked(FIRST), FIRST, DONE, CAUSE_NONE, "first");
    check(client_gets("first", "first"));
    content = &envelope_message(fixture_answer)->content;
    check(content->stale_ms == 0 && content->seq == 8);
    fixture_end();
}

/* ---- counters -------------------------------------------------------------------------------- */

static void
a_read_adds_to_one_counter_of_each_backup_in_turn(void)
{
    struct message_primary_status primary_status;
    struct message_reads reads;

    fixture_begin();
    read_from_all();
    reply(asked(FIRST), FIRST, DONE, CAUSE_NONE, "first");
    client_next();
    read_with((struct message_read){ 0 }, (struct message_routed){ .copies = ALL & ~(1 << FIRST) });
    reply(asked(LAST), LAST, DONE, CAUSE_NONE, "last");
    client_next();
    read_from_all();
    has_none(FIRST);
    fails(LAST);
    has_none(OWN);
    client_next();
    read_from_all();
    has_none(FIRST);
    has_none(OWN); /* LAST backs off */
    client_next();
    reads = counted(FIRST, &primary_status);
    check(reads.hits == 1 && reads.stale == 1 && reads.misses == 2);
    check(reads.failures == 0 && reads.skipped == 0);
    reads = counted(LAST, &primary_status);
    check(reads.hits == 1 && reads.stale == 0 && reads.misses == 0);
    check(reads.failures == 1 && reads.skipped == 1);
    reads = counted(OWN, &primary_status);
    check(reads.hits == 0 && reads.misses == 2);
    check(primary_status.cache == 1 && primary_status.backup == 1 && primary_status.primary == 2 &&
        primary_status.misses == 0);
    fixture_end();
}

/* During a reload, the same index may mean another backup. */
static void
a_route_of_another_configuration_is_asked_for_again(void)
{
    struct message_routed routed = { .copies = 1 << LAST };

    fixture_begin();
    read_with((struct message_read){ 0 }, (struct message_routed){ .read_ns = 1 });
    check(envelope_message(fixture_next(fixture_journal))->tag == ROUTE);
    routed.request = envelope_message(fixture_received)->route.request;
    fixture_send((struct message){ .tag = ROUTED, .routed = routed }, view_of(""));
    last_answers();
    fixture_end();
}

static const struct test tests[] = {
    { "the lowest priority comes first, and the primary last",
        the_lowest_priority_comes_first_and_the_primary_last },
    { "a stale backup is not asked", a_stale_backup_is_not_asked },
    { "a failed backup is skipped during its backoff",
        a_failed_backup_is_skipped_during_its_backoff },
    { "a slow backup is skipped until it answers", a_slow_backup_is_skipped_until_it_answers },
    { "a backup with another version is skipped", a_backup_with_another_version_is_skipped },
    { "a file is not missing while an external backup fails",
        a_file_is_not_missing_while_an_external_backup_fails },
    { "a read-only backup with a marker needs the recorded hash",
        a_read_only_backup_with_a_marker_needs_the_recorded_hash },
    { "each read says how old an answer may be", each_read_says_how_old_an_answer_may_be },
    { "a min_seq in the future is refused", a_min_seq_in_the_future_is_refused },
    { "an answer reports its staleness", an_answer_reports_its_staleness },
    { "a read adds to one counter of each backup in turn",
        a_read_adds_to_one_counter_of_each_backup_in_turn },
    { "a route of another configuration is asked for again",
        a_route_of_another_configuration_is_asked_for_again },
};

TEST_MAIN(tests)
