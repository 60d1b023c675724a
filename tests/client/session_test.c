/*
 * session_test - timeouts, reconnections and protocol errors.
 */

#include "base/clock.h"
#include "client/knarr.h"
#include "tests/check.h"
#include "tests/client/support/fake.h"

/*
 * Client timeouts. SOON: no answer is expected. MEDIUM: an answer must come within a part of the
 * timeout, and a second wait times out. LONG: all remaining cases.
 */
enum { SOON_MS = 300, MEDIUM_MS = 3000, LONG_MS = 120000 };

static struct knarr *
connect_to(const struct fake *fake, uint64_t timeout_ms, struct knarr_result *result)
{
    const struct knarr_identity identity = { .timeout_ms = timeout_ms };

    return knarr_open(fake->endpoint, &identity, result);
}

static void
a_missing_server_is_reported_with_advice(void)
{
    const struct knarr_identity identity = { .timeout_ms = SOON_MS };
    struct knarr_result result;

    check(!knarr_open("ipc:///tmp/knarr-nobody-is-here", &identity, &result));
    check(result.outcome == KNARR_RETRY);
    check(strcmp(result.cause, "network") == 0);
    check(strstr(result.reason, "ipc:///tmp/knarr-nobody-is-here"));
    check(strstr(result.reason, "start the server"));
}

static void
an_invalid_endpoint_is_refused(void)
{
    struct knarr_result result;

    check(!knarr_open("a teapot", NULL, &result));
    check(result.outcome == KNARR_REFUSED);
    check(strcmp(result.cause, "invalid_argument") == 0);
}

static void
refuse_greeting(struct fake *fake, const struct message *message, struct view body)
{
    (void) body;
    check(message->tag == GREET);
    fake_answer(fake, 0, REFUSED, CAUSE_PERMISSION_DENIED, "not you");
}

static void
a_refused_greeting_reports_the_servers_reason(void)
{
    struct fake fake = { .handle = refuse_greeting, .handles_greeting = true };
    struct knarr_result result;

    fake_start(&fake);
    check(!connect_to(&fake, LONG_MS, &result));
    check(result.outcome == KNARR_REFUSED);
    check(strcmp(result.code, "PERMISSION_DENIED") == 0);
    check(strcmp(result.reason, "not you") == 0);
    fake_end(&fake);
}

static void
send_data(struct fake *fake, const struct message *message, struct view body)
{
    (void) message;
    (void) body;
    fake_send(fake, fake->data, view_of(""));
}

static void
an_invalid_welcome_is_a_protocol_error(void)
{
    static const struct {
        const char *why;
        struct message message;
    } rows[] = {
        { "another version",
            { .tag = WELCOME,
                .welcome = { .protocol = 2,
                    .server = { "x", 1 },
                    .chunk_bytes = 1000,
                    .credit_bytes = 1000 } } },
        { "chunks of nothing",
            { .tag = WELCOME,
                .welcome = { .protocol = 1,
                    .server = { "x", 1 },
                    .chunk_bytes = 0,
                    .credit_bytes = 1000 } } },
        { "no credit",
            { .tag = WELCOME,
                .welcome = { .protocol = 1,
                    .server = { "x", 1 },
                    .chunk_bytes = 1000,
                    .credit_bytes = 0 } } },
        { "no welcome", { .tag = GO, .go = { 1, 1 } } },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct message message = rows[i].message;
        struct fake fake = { .handle = send_data, .handles_greeting = true, .data = &message };
        struct knarr_result result;

        fake_start(&fake);
        if (connect_to(&fake, LONG_MS, &result))
            fprintf(stderr, "accepted %s\n", rows[i].why);
        check(result.outcome == KNARR_REFUSED);
        check(strcmp(result.cause, "serialization") == 0);
        fake_end(&fake);
    }
}

static void
a_silent_server_times_out(void)
{
    struct fake fake = { .handle = NULL };
    struct knarr_result result;
    struct knarr *knarr;

    fake_start(&fake);
    knarr = connect_to(&fake, MEDIUM_MS, &result);
    check(knarr);
    fake.is_mute = true;
    check(knarr_remove(knarr, "viking://resources/a", false, NULL, &result) == KNARR_RETRY);
    check(strcmp(result.cause, "network") == 0);
    check(strstr(result.reason, "silent"));
    check(fake.pings > 0);
    knarr_close(&knarr);
    fake_end(&fake);
}

/* Answer at the fourth PING. The client sends three PINGs within its timeout. */
static void
answer_late(struct fake *fake, const struct message *message, struct view body)
{
    uint64_t *id = fake->data;

    (void) body;
    if (message->tag == DELETE)
        *id = message->delete.id;
    else if (fake->pings == 4)
        fake_answer(fake, *id, DONE, CAUSE_NONE, "");
}

static void
a_slow_server_that_answers_pings_does_not_time_out(void)
{
    uint64_t id = 0;
    struct fake fake = { .handle = answer_late, .handles_pings = true, .data = &id };
    struct knarr_result result;
    struct knarr *knarr;

    fake_start(&fake);
    knarr = connect_to(&fake, MEDIUM_MS, &result);
    check(knarr_remove(knarr, "viking://resources/a", false, NULL, &result) == KNARR_DONE);
    knarr_close(&knarr);
    fake_end(&fake);
}

/* Answer each PING only when the next one comes, and the request long after the timeout. */
static void
answer_one_ping_late(struct fake *fake, const struct message *message, struct view body)
{
    uint64_t *id = fake->data;

    (void) body;
    if (message->tag == DELETE)
        *id = message->delete.id;
    else if (fake->pings == 5)
        fake_answer(fake, *id, DONE, CAUSE_NONE, "");
    else if (fake->pings > 1)
        fake_answer(fake, message->ping.id - 1, DONE, CAUSE_NONE, "");
}

static void
a_late_answer_to_a_ping_is_a_sign_of_life(void)
{
    uint64_t id = 0;
    struct fake fake = { .handle = answer_one_ping_late, .handles_pings = true, .data = &id };
    struct knarr_result result;
    struct knarr *knarr;

    fake_start(&fake);
    knarr = connect_to(&fake, MEDIUM_MS, &result);
    fake.is_mute = true;
    check(knarr_remove(knarr, "viking://resources/a", false, NULL, &result) == KNARR_DONE);
    knarr_close(&knarr);
    fake_end(&fake);
}

static void
refuse_attributes(struct fake *fake, const struct message *message, struct view)
{
    const bool is_make = message->tag == MAKE;
    const struct view attributes = is_make ? message->make.attributes : message->mode.attributes;

    fake_answer(fake, is_make ? message->make.id : message->mode.id,
        attributes.length > 0 ? REFUSED : DONE, CAUSE_NONE, "");
}

static void
mkdir_and_chmod_take_the_options_of_a_file(void)
{
    const struct knarr_write_options options = { .attributes = "colour: red\n" };
    struct fake fake = { .handle = refuse_attributes };
    struct knarr_result result;
    struct knarr *knarr;

    fake_start(&fake);
    knarr = connect_to(&fake, MEDIUM_MS, &result);
    check(knarr_mkdir(knarr, "viking://resources/d", &options, &result) == KNARR_DONE);
    check(knarr_chmod(knarr, "viking://resources/d", 0700, &options, &result) == KNARR_DONE);
    knarr_close(&knarr);
    fake_end(&fake);
}

static void
hang_up(struct fake *fake, const struct message *message, struct view body)
{
    (void) message;
    (void) body;
    fake_hang_up(fake);
}

static void
answer_done(struct fake *fake, const struct message *message, struct view body)
{
    (void) body;
    fake_answer(fake, message->delete.id, DONE, CAUSE_NONE, "");
}

static void
a_lost_connection_fails_one_call_and_the_next_call_reconnects(void)
{
    struct fake fake = { .handle = hang_up };
    struct knarr_result result;
    struct knarr *knarr;
    uint64_t began_ms;

    fake_start(&fake);
    knarr = connect_to(&fake, LONG_MS, &result);
    began_ms = clock_ms();
    check(knarr_remove(knarr, "viking://resources/a", false, NULL, &result) == KNARR_RETRY);
    check(clock_ms() - began_ms < LONG_MS / 2);
    check(strcmp(result.cause, "network") == 0);
    fake_stop(&fake);
    fake.handle = answer_done;
    fake_start_again(&fake);
    check(knarr_remove(knarr, "viking://resources/a", false, NULL, &result) == KNARR_DONE);
    knarr_close(&knarr);
    fake_end(&fake);
}

static void
a_restart_between_two_calls_fails_no_call(void)
{
    struct fake fake = { .handle = answer_done };
    struct knarr_result result;
    struct knarr *knarr;

    fake_start(&fake);
    knarr = connect_to(&fake, LONG_MS, &result);
    check(knarr_remove(knarr, "viking://resources/a", false, NULL, &result) == KNARR_DONE);
    fake_stop(&fake);
    fake_start_again(&fake);
    zmq_poll(NULL, 0, 1000); /* the kernel notifies the client's thread, not this thread */
    check(knarr_remove(knarr, "viking://resources/a", false, NULL, &result) == KNARR_DONE);
    knarr_close(&knarr);
    fake_end(&fake);
}

static void
evict_once(struct fake *fake, const struct message *message, struct view body)
{
    const uint64_t id = message->delete.id;

    (void) body;
    if (fake->received == 1)
        fake_answer(fake, id, REFUSED, CAUSE_INVALID_OPERATION, "GREET must come first");
    else
        fake_answer(fake, id, DONE, CAUSE_NONE, "");
}

/* The server dropped the idle session to make room for other clients. */
static void
an_evicted_client_repeats_its_request(void)
{
    struct fake fake = { .handle = evict_once };
    struct knarr_result result;
    struct knarr *knarr;

    fake_start(&fake);
    knarr = connect_to(&fake, LONG_MS, &result);
    check(knarr_remove(knarr, "viking://resources/a", false, NULL, &result) == KNARR_DONE);
    knarr_close(&knarr);
    fake_end(&fake);
}

static void
answer_others_first(struct fake *fake, const struct message *message, struct view body)
{
    uint64_t id = message->delete.id;

    (void) body;
    fake_answer(fake, id + 1, REFUSED, CAUSE_INTERNAL, "not this one");
    fake_answer(fake, id - 1, REFUSED, CAUSE_INTERNAL, "nor this");
    fake_answer(fake, 0, REFUSED, CAUSE_INTERNAL, "nor this");
    fake_answer(fake, UINT64_MAX, REFUSED, CAUSE_INTERNAL, "nor this");
    fake_answer(fake, id, DONE, CAUSE_NONE, "");
    fake_answer(fake, id, REFUSED, CAUSE_INTERNAL, "and it ended once");
}

static void
answers_to_other_requests_are_ignored(void)
{
    struct fake fake = { .handle = answer_others_first };
    struct knarr_result result;
    struct knarr *knarr;

    fake_start(&fake);
    knarr = connect_to(&fake, LONG_MS, &result);
    for (int i = 0; i < 3; i++)
        check(knarr_remove(knarr, "viking://resources/a", false, NULL, &result) == KNARR_DONE);
    knarr_close(&knarr);
    fake_end(&fake);
}

static void
flood_others(struct fake *fake, const struct message *message, struct view body)
{
    (void) body;
    while (!fake->is_over)
        fake_answer(fake, message->delete.id + 1, DONE, CAUSE_NONE, "");
}

static void
answers_to_other_requests_do_not_extend_the_timeout(void)
{
    struct fake fake = { .handle = flood_others };
    struct knarr_result result;
    struct knarr *knarr;

    fake_start(&fake);
    knarr = connect_to(&fake, MEDIUM_MS, &result);
    check(knarr_remove(knarr, "viking://resources/a", false, NULL, &result) == KNARR_RETRY);
    check(strcmp(result.cause, "network") == 0);
    knarr_close(&knarr);
    fake_end(&fake);
}

struct frames {
    const char *why;
    struct view header, body;
};

static void
send_frames(struct fake *fake, const struct message *message, struct view body)
{
    const struct frames *frames = fake->data;

    (void) message;
    (void) body;
    fake_send_frames(fake, frames->header, frames->body);
}

static void
a_malformed_message_is_a_protocol_error(void)
{
    static const struct frames rows[] = {
        { "an empty frame", { "", 0 }, { NULL, 0 } },
        { "text", { "HTTP/1.1 400 Bad Request\r\n\r\n", 28 }, { NULL, 0 } },
        { "an empty array", { "\x90", 1 }, { NULL, 0 } },
        { "an array of four thousand millions", { "\xdd\xff\xff\xff\xff", 5 }, { NULL, 0 } },
        { "a tag nobody knows", { "\x92\xa3XYZ\x01", 6 }, { NULL, 0 } },
        { "an answer of too few fields",
            { "\x92\xa6"
              "ANSWER\x02",
                9 },
            { NULL, 0 } },
        { "a message with a second one behind it", { "\x93\xa2GO\x02\x01\x93\xa2GO\x02\x01", 12 },
            { NULL, 0 } },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct frames frames = rows[i];
        struct fake fake = { .handle = send_frames, .data = &frames };
        struct knarr_result result;
        struct knarr *knarr;

        fake_start(&fake);
        knarr = connect_to(&fake, LONG_MS, &result);
        check(knarr);
        if (knarr_remove(knarr, "viking://a", false, NULL, &result) != KNARR_REFUSED)
            fprintf(stderr, "not refused: %s\n", rows[i].why);
        check(result.outcome == KNARR_REFUSED);
        check(strcmp(result.cause, "serialization") == 0);
        knarr_close(&knarr);
        fake_end(&fake);
    }
}

static void
answer_with_copies(struct fake *fake, const struct message *message, struct view body)
{
    const struct message answer = {
        .tag = ANSWER,
        .answer = {
            .id = message->delete.id,
            .outcome = RETRY,
            .cause = CAUSE_QUORUM,
            .reason = view_of("1 of 2"),
            .seq = 7,
            .hash = view_of("0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef and more than fits"),
            .required = 2,
            .acked = 1,
        },
    };

    (void) body;
    fake_send(fake, &answer, packed_view(fake->data));
}

static const struct message a_copy = {
    .tag = COPY,
    .copy = {
        .backup = { "az2", 3 },
        .state = { "failed", 6 },
        .cause = CAUSE_NO_SPACE,
        .reason = { "full", 4 },
    },
};

static void
the_result_has_the_state_of_each_backup(void)
{
    struct packed packed = { .length = 0 };
    struct fake fake = { .handle = answer_with_copies, .data = &packed };
    struct knarr_result result;
    struct knarr *knarr;

    packed_add(&packed, &a_copy);
    packed_add(&packed, &a_copy);
    fake_start(&fake);
    knarr = connect_to(&fake, LONG_MS, &result);
    check(knarr_remove(knarr, "viking://resources/a", false, NULL, &result) == KNARR_RETRY);
    check(strcmp(result.cause, "sync_write_quorum") == 0);
    check(strcmp(result.reason, "1 of 2") == 0);
    check(strcmp(result.hash, "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef") ==
        0);
    check(result.seq == 7 && result.required == 2 && result.acked == 1);
    check(result.copy_count == 2);
    check(strcmp(result.copies[1].backup, "az2") == 0);
    check(strcmp(result.copies[1].state, "failed") == 0);
    check(strcmp(result.copies[1].cause, "no_space") == 0);
    check(strcmp(result.copies[1].reason, "full") == 0);
    knarr_result_clear(&result);
    knarr_close(&knarr);
    fake_end(&fake);
}

/* Send the packed bytes as the copies of an answer. The client must refuse the bytes. */
static void
refuse_copies(struct packed *packed)
{
    struct fake fake = { .handle = answer_with_copies, .data = packed };
    struct knarr_result result;
    struct knarr *knarr;

    fake_start(&fake);
    knarr = connect_to(&fake, LONG_MS, &result);
    check(knarr_remove(knarr, "viking://resources/a", false, NULL, &result) == KNARR_REFUSED);
    check(strcmp(result.cause, "serialization") == 0);
    knarr_result_clear(&result);
    knarr_close(&knarr);
    fake_end(&fake);
}

static void
too_many_copys_are_a_protocol_error(void)
{
    struct packed packed = { .length = 0 };

    for (int i = 0; i < 65; i++)
        packed_add(&packed, &a_copy);
    refuse_copies(&packed);
}

static void
malformed_copys_are_a_protocol_error(void)
{
    const struct message go = { .tag = GO, .go = { 1, 1 } };
    struct packed junk = { .bytes = "junk", .length = 4 }, other = { .length = 0 };

    refuse_copies(&junk);
    packed_add(&other, &a_copy);
    packed_add(&other, &go);
    refuse_copies(&other);
}

static const struct test tests[] = {
    { "mkdir and chmod take the options of a file", mkdir_and_chmod_take_the_options_of_a_file },
    { "a missing server is reported with advice", a_missing_server_is_reported_with_advice },
    { "an invalid endpoint is refused", an_invalid_endpoint_is_refused },
    { "a refused greeting reports the server's reason",
        a_refused_greeting_reports_the_servers_reason },
    { "an invalid WELCOME is a protocol error", an_invalid_welcome_is_a_protocol_error },
    { "a silent server times out", a_silent_server_times_out },
    { "a late answer to a PING is a sign of life", a_late_answer_to_a_ping_is_a_sign_of_life },
    { "a slow server that answers PINGs does not time out",
        a_slow_server_that_answers_pings_does_not_time_out },
    { "a lost connection fails one call and the next call reconnects",
        a_lost_connection_fails_one_call_and_the_next_call_reconnects },
    { "a restart between two calls fails no call", a_restart_between_two_calls_fails_no_call },
    { "an evicted client repeats its request", an_evicted_client_repeats_its_request },
    { "answers to other requests are ignored", answers_to_other_requests_are_ignored },
    { "answers to other requests do not extend the timeout",
        answers_to_other_requests_do_not_extend_the_timeout },
    { "a malformed message is a protocol error", a_malformed_message_is_a_protocol_error },
    { "the result has the state of each backup", the_result_has_the_state_of_each_backup },
    { "too many COPYs are a protocol error", too_many_copys_are_a_protocol_error },
    { "malformed COPYs are a protocol error", malformed_copys_are_a_protocol_error },
};

TEST_MAIN(tests)
