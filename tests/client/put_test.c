/*
 * put_test - uploads to a fake server.
 */

#include "base/clock.h"
#include "base/memory.h"
#include "client/put.h"
#include "tests/check.h"
#include "tests/client/support/fake.h"

#include <poll.h>

enum { CHUNK_BYTES = 64 << 10, CREDIT_BYTES = 150000, BIG_BYTES = 3000000 };

static const char uri[] = "viking://resources/a";

/* The fake server's record of one write. */
struct seen {
    uint64_t id, size, how, acks;
    uint64_t bytes;   /* received */
    uint64_t granted; /* in total */
    uint64_t most;    /* in flight at the same time */
    uint64_t grant;   /* returned with each GO; 0: the bytes received */
    unsigned frames;
    atomic_uint cancels;
    bool is_right; /* every byte and offset so far */
    atomic_bool is_complete;
    uint64_t stop_after; /* refuse the write after this number of bytes */
    bool refuses_early, answers_early;
    bool awaits_cancel;
};

static unsigned char
byte_at(uint64_t offset)
{
    return (unsigned char) (offset * 31 + offset / 251);
}

/* `size` test bytes, in portions that fit no chunk. */
struct test_bytes {
    uint64_t at, size, fail_at;
    uint64_t portion_s; /* how long each portion seems to take */
};

static const struct clock_source *clock_real;
static _Atomic uint64_t ahead_s;

static uint64_t
shifted_ns(void)
{
    return clock_real->monotonic_ns() + ahead_s * 1000000000;
}

static ssize_t
more(void *context, void *into, size_t capacity)
{
    struct test_bytes *self = context;
    size_t length = capacity < 9973 ? capacity : 9973;

    if (self->fail_at > 0 && self->at >= self->fail_at)
        return -1;
    if (length > self->size - self->at)
        length = (size_t) (self->size - self->at);
    for (size_t i = 0; i < length; i++)
        ((unsigned char *) into)[i] = byte_at(self->at + i);
    self->at += length;
    ahead_s += self->portion_s;
    return (ssize_t) length;
}

static void
take_bytes(struct seen *seen, uint64_t offset, struct view body)
{
    seen->is_right = seen->is_right && offset == seen->bytes;
    for (size_t i = 0; i < body.length; i++)
        if ((unsigned char) body.at[i] != byte_at(offset + i))
            seen->is_right = false;
    seen->bytes += body.length;
    seen->frames++;
    if (seen->bytes > seen->granted)
        seen->is_right = false;
}

static void
answer(struct fake *fake, const struct seen *seen)
{
    if (seen->refuses_early)
        fake_answer(fake, seen->id, REFUSED, CAUSE_NO_SPACE, "no room");
    else
        fake_answer(fake, seen->id, DONE, CAUSE_NONE, "");
}

static void
go_on(struct fake *fake, struct seen *seen, size_t length)
{
    const struct message go = {
        .tag = GO,
        .go = { .id = seen->id, .credit = seen->grant ? seen->grant : length },
    };
    bool is_early = (seen->refuses_early || seen->answers_early) && seen->bytes > seen->stop_after;

    if (seen->is_complete || is_early) {
        answer(fake, seen);
        return;
    }
    seen->granted =
        go.go.credit > UINT64_MAX - seen->granted ? UINT64_MAX : seen->granted + go.go.credit;
    fake_send(fake, &go, view_of(""));
}

static void
receive(struct fake *fake, const struct message *message, struct view body)
{
    struct seen *seen = fake->data;

    if (message->tag == WRITE) {
        seen->id = message->write.id;
        seen->size = message->write.size;
        seen->how = message->write.how;
        seen->acks = message->write.acks;
        seen->granted = fake->credit_bytes;
        seen->is_right = view_is(message->write.uri, uri);
        take_bytes(seen, 0, body);
        seen->is_complete = body.length == seen->size;
    } else if (message->tag == DATA && message->data.id == seen->id && !seen->is_complete) {
        take_bytes(seen, message->data.offset, body);
        seen->is_complete = message->data.last;
    } else if (message->tag == CANCEL && message->cancel.id == seen->id) {
        seen->cancels++;
        return;
    } else {
        seen->is_right = false;
    }
    go_on(fake, seen, body.length);
}

/* Write `size` bytes to a fake server. `seen` has the server's initial state. */
static struct knarr_result
put_bytes(struct seen *seen, struct test_bytes *bytes, uint64_t size)
{
    struct fake fake = {
        .handle = receive,
        .chunk_bytes = CHUNK_BYTES,
        .credit_bytes = CREDIT_BYTES,
        .data = seen,
    };
    struct knarr_result result;
    struct knarr *knarr;

    fake_start(&fake);
    knarr = knarr_open(fake.endpoint, NULL, &result);
    check(knarr);
    knarr_put(knarr, uri, size, more, bytes, NULL, &result);
    knarr_close(&knarr);
    while (seen->awaits_cancel && seen->cancels == 0)
        zmq_poll(NULL, 0, 5); /* the CANCEL is in flight */
    fake_end(&fake);
    return result;
}

static void
a_small_file_needs_one_message(void)
{
    static const uint64_t sizes[] = { 0, 1, CHUNK_BYTES - 1, CHUNK_BYTES };

    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        struct seen seen = { .frames = 0 };
        struct test_bytes bytes = { .size = sizes[i] };
        struct knarr_result result = put_bytes(&seen, &bytes, sizes[i]);

        check(result.outcome == KNARR_DONE);
        check(seen.is_right && seen.is_complete);
        check(seen.frames == 1);
        check(seen.size == sizes[i]);
    }
}

/* The first chunk is full all the same: until it leaves, the source may pause for any time. */
static void
a_slow_source_sends_what_it_has(void)
{
    const struct clock_source shifted = { shifted_ns, clock_source->wall_ns };
    struct seen seen = { .frames = 0 };
    struct test_bytes bytes = { .size = CHUNK_BYTES + 40000, .portion_s = 30 };

    clock_real = clock_source;
    clock_source = &shifted;
    check(put_bytes(&seen, &bytes, bytes.size).outcome == KNARR_DONE);
    check(seen.is_right && seen.is_complete && seen.frames == 1 + 5);
    clock_source = clock_real;
}

static void
a_small_stream_needs_one_message(void)
{
    struct seen seen = { .frames = 0 };
    struct test_bytes bytes = { .size = 1000 };
    struct knarr_result result = put_bytes(&seen, &bytes, KNARR_SIZE_UNKNOWN);

    check(result.outcome == KNARR_DONE);
    check(seen.frames == 1 && seen.is_right);
    check(seen.size == 1000);
}

static void
a_large_file_stays_within_the_credit(void)
{
    static const struct {
        uint64_t size, announced, grant;
    } rows[] = {
        { BIG_BYTES, BIG_BYTES, 0 }, { BIG_BYTES, BIG_BYTES, 1000 }, /* a little at a time */
        { BIG_BYTES, BIG_BYTES, UINT64_MAX },                        /* excessive credit */
        { BIG_BYTES, KNARR_SIZE_UNKNOWN, 0 },                        /* a pipe */
        { (uint64_t) CHUNK_BYTES * 8, KNARR_SIZE_UNKNOWN,
            (uint64_t) CHUNK_BYTES } /* a pipe that ends at a chunk boundary */
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct seen seen = { .grant = rows[i].grant };
        struct test_bytes bytes = { .size = rows[i].size };
        struct knarr_result result = put_bytes(&seen, &bytes, rows[i].announced);

        check(result.outcome == KNARR_DONE);
        check(seen.is_right && seen.is_complete);
        check(seen.bytes == rows[i].size);
        check(seen.size == rows[i].announced);
        check(seen.cancels == 0);
    }
}

static void
an_early_refusal_stops_the_upload(void)
{
    struct seen seen = { .refuses_early = true, .stop_after = 500000 };
    struct test_bytes bytes = { .size = BIG_BYTES };
    struct knarr_result result = put_bytes(&seen, &bytes, BIG_BYTES);

    check(result.outcome == KNARR_REFUSED);
    check(strcmp(result.cause, "no_space") == 0);
    check(strcmp(result.reason, "no room") == 0);
    check(seen.is_right && !seen.is_complete);
    check(bytes.at <= 500000 + CREDIT_BYTES + CHUNK_BYTES);
}

static void
success_before_the_last_byte_is_a_protocol_error(void)
{
    struct seen seen = { .answers_early = true, .stop_after = 500000 };
    struct test_bytes bytes = { .size = BIG_BYTES };
    struct knarr_result result = put_bytes(&seen, &bytes, BIG_BYTES);

    check(result.outcome == KNARR_REFUSED);
    check(strcmp(result.cause, "serialization") == 0);
}

static void
a_failed_source_cancels_the_upload(void)
{
    struct seen seen = { .awaits_cancel = true };
    struct test_bytes bytes = { .size = BIG_BYTES, .fail_at = 1000000 };
    struct knarr_result result = put_bytes(&seen, &bytes, BIG_BYTES);

    check(result.outcome == KNARR_REFUSED);
    check(seen.is_right && !seen.is_complete);
    check(seen.cancels == 1);
}

static void
a_source_that_fails_at_once_sends_nothing(void)
{
    struct seen seen = { .frames = 0 };
    struct test_bytes bytes = { .size = BIG_BYTES, .fail_at = 1 };
    struct knarr_result result = put_bytes(&seen, &bytes, 20000);

    check(result.outcome == KNARR_REFUSED);
    check(seen.frames == 0 && seen.cancels == 0);
}

static void
a_source_that_ends_early_cancels_the_upload(void)
{
    struct seen seen = { .awaits_cancel = true };
    struct test_bytes bytes = { .size = BIG_BYTES - 1 };
    struct knarr_result result = put_bytes(&seen, &bytes, BIG_BYTES);

    check(result.outcome == KNARR_REFUSED);
    check(strcmp(result.cause, "invalid_argument") == 0);
    check(!seen.is_complete);
    check(seen.cancels == 1);
}

static void
bytes_beyond_the_announced_size_are_not_sent(void)
{
    struct seen seen = { .frames = 0 };
    struct test_bytes bytes = { .size = BIG_BYTES + 12345 };
    struct knarr_result result = put_bytes(&seen, &bytes, BIG_BYTES);

    check(result.outcome == KNARR_DONE);
    check(seen.is_right && seen.is_complete);
    check(seen.bytes == BIG_BYTES);
}

static void
an_overlong_uri_is_refused_and_the_connection_stays_usable(void)
{
    struct fake fake = { .handle = NULL };
    char *name = memory_new(HEADER_BYTES_MAX + 1);
    struct knarr_result result;
    struct knarr *knarr;

    memset(name, 'a', HEADER_BYTES_MAX);
    fake_start(&fake);
    knarr = knarr_open(fake.endpoint, NULL, &result);
    check(knarr_write(knarr, name, "x", 1, NULL, &result) == KNARR_REFUSED);
    check(strcmp(result.cause, "too_large") == 0);
    check(knarr_ping(knarr, &result) == KNARR_DONE);
    knarr_close(&knarr);
    fake_end(&fake);
    free(name);
}

/* The server has forgotten the client at the second write. */
static void
forget_once(struct fake *fake, const struct message *message, struct view body)
{
    if (fake->received == 2)
        fake_answer(fake, message->write.id, REFUSED, CAUSE_INVALID_OPERATION, not_greeted);
    else
        fake_answer(fake, message->write.id, view_is(body, "a") ? DONE : REFUSED, CAUSE_NONE, "");
}

static enum put_state
await_put(struct knarr *knarr, struct put *put)
{
    struct pollfd answer = { put_descriptor(knarr), POLLIN, 0 };

    for (int i = 0; i < 100 && put_poll(put) == PUT_SENT; i++)
        check(poll(&answer, 1, 60000) == 1);
    return put_poll(put);
}

static void
a_write_in_steps_survives_an_evicted_session(void)
{
    static const enum put_state states[] = { PUT_ANSWERED, PUT_INTERRUPTED, PUT_ANSWERED };
    struct fake fake = { .handle = forget_once, .chunk_bytes = 4 };
    struct knarr_result result;
    struct knarr *knarr;

    fake_start(&fake);
    knarr = knarr_open(fake.endpoint, NULL, &result);
    check(!put_begin(knarr, uri, view_of("large"), NULL));
    for (size_t i = 0; i < sizeof states / sizeof *states; i++) {
        struct put *put = put_begin(knarr, uri, view_of("a"), NULL);

        check(put && await_put(knarr, put) == states[i]);
        check(put_end(&put, &result) == KNARR_DONE);
    }
    knarr_close(&knarr);
    fake_end(&fake);
    check(fake.received == 4);
}

struct hashing {
    struct test_bytes bytes;
    struct knarr_write_options options;
};

static ssize_t
more_then_hash(void *context, void *into, size_t capacity)
{
    struct hashing *self = context;
    const ssize_t length = more(&self->bytes, into, capacity);

    self->options.attributes =
        self->bytes.at == self->bytes.size ? "etag: late\n" : "etag: early\n";
    return length;
}

static void
expect_attributes(struct fake *fake, const struct message *message, struct view body)
{
    struct seen *seen = fake->data;

    receive(fake, message, body);
    seen->is_right &=
        view_is(message->tag == WRITE ? message->write.attributes : message->data.attributes,
            seen->is_complete ? "etag: late\n" : "");
}

static void
attributes_are_read_after_the_last_bytes(void)
{
    for (int i = 0; i < 4; i++) {
        struct hashing hashing = { .bytes = { .size = i % 2 ? 3 * CHUNK_BYTES : 5 } };
        struct seen seen = { .id = 0 };
        struct fake fake = { .handle = expect_attributes,
            .credit_bytes = CREDIT_BYTES,
            .data = &seen };
        struct knarr_result result;
        struct knarr *knarr;

        fake_start(&fake);
        knarr = knarr_open(fake.endpoint, NULL, &result);
        check(knarr_put(knarr, uri, i < 2 ? hashing.bytes.size : KNARR_SIZE_UNKNOWN, more_then_hash,
                  &hashing, &hashing.options, &result) == KNARR_DONE);
        knarr_close(&knarr);
        fake_end(&fake);
        check(seen.is_right);
    }
}

static void
zeroed_options_wait_as_configured(void)
{
    static const struct {
        struct knarr_write_options options;
        uint64_t sent;
    } rows[] = {
        { { .mode = 0600 }, UINT64_MAX },
        { { .acks = KNARR_ACKS_NONE }, 0 },
        { { .acks = 2 }, 2 },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct seen seen = { .is_right = true };
        struct fake fake = {
            .handle = receive,
            .chunk_bytes = CHUNK_BYTES,
            .credit_bytes = CREDIT_BYTES,
            .data = &seen,
        };
        struct knarr_result result;
        struct knarr *knarr;

        fake_start(&fake);
        knarr = knarr_open(fake.endpoint, NULL, &result);
        check(knarr_write(knarr, uri, "", 0, &rows[i].options, &result) == KNARR_DONE);
        knarr_close(&knarr);
        fake_end(&fake);
        check(seen.acks == rows[i].sent);
    }
}

static const struct test tests[] = {
    { "a small file needs one message", a_small_file_needs_one_message },
    { "a small stream needs one message", a_small_stream_needs_one_message },
    { "a large file stays within the credit", a_large_file_stays_within_the_credit },
    { "an early refusal stops the upload", an_early_refusal_stops_the_upload },
    { "success before the last byte is a protocol error",
        success_before_the_last_byte_is_a_protocol_error },
    { "a failed source cancels the upload", a_failed_source_cancels_the_upload },
    { "a source that fails at once sends nothing", a_source_that_fails_at_once_sends_nothing },
    { "a source that ends early cancels the upload", a_source_that_ends_early_cancels_the_upload },
    { "bytes beyond the announced size are not sent",
        bytes_beyond_the_announced_size_are_not_sent },
    { "an overlong URI is refused and the connection stays usable",
        an_overlong_uri_is_refused_and_the_connection_stays_usable },
    { "a slow source sends what it has", a_slow_source_sends_what_it_has },
    { "attributes are read after the last bytes", attributes_are_read_after_the_last_bytes },
    { "zeroed options wait as configured", zeroed_options_wait_as_configured },
    { "a write in steps survives an evicted session",
        a_write_in_steps_survives_an_evicted_session },
};

TEST_MAIN(tests)
