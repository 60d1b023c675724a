/* Content on its way between the plain and the encrypted form. */

#include "actors/encryption/stream.h"

#include "base/crypto/cipher.h"
#include "base/crypto/cipher_pool.h"
#include "tests/check.h"

#include <sys/param.h>

#define PATH "/default/resources/file"

enum { SMALL = 1000, LARGE = CIPHER_POOL_MIN_BYTES, SIZE = 2 * LARGE + 7, JOBS = 5 };

/* One file through one stream. */
struct transfer {
    struct stream_args args;
    struct bytes input, output;
    size_t piece_bytes;
    enum outcome outcome;
    uint8_t plain_hash[CONTENT_HASH_BYTES], output_hash[CONTENT_HASH_BYTES];
    uint64_t output_size;
};

static struct keys *keys;
static struct pool *pool;
static struct fibers jobs = { .limit = JOBS };
static char content[SIZE];

static struct keys *
new_keys(void)
{
    return keys_new((const uint8_t[KEY_BYTES]){ 1 }, KEY_LOCAL);
}

static void
begin(void)
{
    keys = new_keys();
    pool = pool_new();
    for (size_t i = 0; i < SIZE; i++)
        content[i] = (char) (i % 251);
}

static void
end(void)
{
    fibers_cancel(&jobs);
    pool_free(&pool);
    keys_free(&keys);
}

/* Describe a transfer of the first `size` bytes of the content. Only SIZE bytes get segments. */
static struct transfer
transfer_of(size_t size, bool is_encrypted, bool encrypts, size_t piece_bytes)
{
    struct transfer self = { .args = { pool, NULL, PATH, size, is_encrypted,
                                 { keys, encrypts, SIZE } },
        .piece_bytes = piece_bytes };
    const struct view plain = { content, size };
    struct encryptor *encryptor;

    if (!is_encrypted) {
        bytes_add(&self.input, plain);
        return self;
    }
    encryptor =
        encryptor_new(keys, PATH, size == SIZE ? LAYOUT_SEGMENTS : LAYOUT_WHOLE, &self.input);
    encryptor_add(encryptor, plain, &self.input);
    encryptor_end(&encryptor, &self.input);
    return self;
}

static enum outcome
transfer_job(struct fiber *fiber, void *owner, void *transfer, struct report *report)
{
    struct transfer *self = transfer;
    struct view rest = bytes_view(&self->input);
    struct stream *stream;

    (void) owner;
    self->args.fiber = fiber;
    stream = stream_new(&self->args);
    self->output_size = stream_output_size(stream, rest.length);
    do {
        struct bytes piece = { NULL, 0, 0 };

        bytes_add(&piece, (struct view){ rest.at, MIN(rest.length, self->piece_bytes) });
        rest = view_after(rest, piece.length);
        self->outcome = stream_convert(stream, &piece, rest.length == 0, report);
        check(self->outcome == DONE || piece.length == 0);
        bytes_add(&self->output, bytes_view(&piece));
        bytes_free(&piece);
    } while (self->outcome == DONE && rest.length > 0);
    stream_plain_hash(stream, self->plain_hash);
    stream_output_hash(stream, self->output_hash);
    stream_free(&stream);
    return DONE;
}

static void
await_jobs(void)
{
    while (jobs.running)
        pool_serve(pool);
}

/* Run a transfer to its end. Return true if the job had to wait. */
static bool
run(struct transfer *self)
{
    bool waits;

    fiber_start(&jobs, transfer_job, NULL, self);
    waits = jobs.running != NULL;
    await_jobs();
    return waits;
}

static bool
has_hash(struct view bytes, const uint8_t wanted[CONTENT_HASH_BYTES])
{
    uint8_t hash[CONTENT_HASH_BYTES];

    content_hash_of(bytes, hash);
    return memcmp(hash, wanted, sizeof hash) == 0;
}

static void
expect_outcome(struct transfer *self, enum outcome outcome)
{
    check(self->outcome == outcome);
    bytes_free(&self->input);
    bytes_free(&self->output);
}

static void
expect_content(struct transfer *self)
{
    const struct view wanted = { content, (size_t) self->args.size };
    const struct view output = bytes_view(&self->output);
    struct bytes plain = { NULL, 0, 0 };
    struct report report;

    check(has_hash(wanted, self->plain_hash) && has_hash(output, self->output_hash));
    check(output.length == self->output_size);
    if (self->args.form.encrypts) {
        check(cipher_decrypt(keys, PATH, output, &plain, &report) == DONE);
        check(cipher_has_segments(output.at) == (wanted.length == SIZE));
        check(!self->args.is_encrypted || view_equal(output, bytes_view(&self->input)));
    }
    check(view_equal(self->args.form.encrypts ? bytes_view(&plain) : output, wanted));
    bytes_free(&plain);
    expect_outcome(self, DONE);
}

static void
every_conversion_keeps_the_content(void)
{
    static const size_t sizes[] = { 0, 1, SEGMENT_BYTES, SIZE - 1, SIZE };
    static const size_t pieces[] = { CIPHER_HEADER - 1, SEGMENT_BYTES, LARGE, 2 * SIZE };

    begin();
    for (unsigned forms = 0; forms < 4; forms++)
        for (size_t s = 0; s < sizeof sizes / sizeof *sizes; s++)
            for (size_t p = 0; p < sizeof pieces / sizeof *pieces; p++) {
                struct transfer transfer = transfer_of(sizes[s], forms & 1, forms & 2, pieces[p]);

                run(&transfer);
                expect_content(&transfer);
            }
    end();
}

static void
only_large_pieces_go_to_the_pool(void)
{
    begin();
    for (unsigned forms = 0; forms < 4; forms++) {
        struct transfer small = transfer_of(SIZE, forms & 1, forms & 2, LARGE - 1);
        struct transfer large = transfer_of(SIZE, forms & 1, forms & 2, LARGE);

        check(!run(&small));
        check(run(&large));
        expect_content(&small);
        expect_content(&large);
    }
    end();
}

static void
plain_output_is_the_head_of_a_longer_file(void)
{
    begin();
    for (unsigned is_encrypted = 0; is_encrypted < 2; is_encrypted++) {
        struct transfer transfer = transfer_of(SIZE, is_encrypted, false, LARGE);

        transfer.args.size = LARGE + SMALL;
        run(&transfer);
        expect_content(&transfer);
    }
    end();
}

/* Otherwise a longer file would pass for the version that is its head. */
static void
the_plain_hash_covers_all_encrypted_output(void)
{
    struct transfer transfer;

    begin();
    transfer = transfer_of(SIZE, true, true, LARGE);
    transfer.args.size = SMALL;
    run(&transfer);
    check(has_hash((struct view){ content, SIZE }, transfer.plain_hash));
    expect_outcome(&transfer, DONE);
    end();
}

static void
damaged_input_is_refused(void)
{
    static const struct {
        const char *path;
        size_t size, flipped_at, cut_bytes;
    } rows[] = {
        { PATH, SIZE, CIPHER_HEADER - 1, 0 }, /* the wrapped key */
        { PATH, SIZE, LARGE, 0 },             /* a segment in the middle */
        { PATH, SIZE - 1, SMALL, 0 },         /* only the last tag shows this damage */
        { PATH, SIZE, 0, SIZE % SEGMENT_BYTES + CIPHER_TAG }, /* the last segment is missing */
        { "/other/resources/file", SMALL, 0, 0 },             /* another account */
    };

    begin();
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        for (unsigned encrypts = 0; encrypts < 2; encrypts++) {
            struct transfer transfer = transfer_of(rows[i].size, true, encrypts, LARGE);

            transfer.args.path = rows[i].path;
            transfer.input.length -= rows[i].cut_bytes;
            if (rows[i].flipped_at > 0)
                transfer.input.at[rows[i].flipped_at] ^= 1;
            run(&transfer);
            expect_outcome(&transfer, REFUSED);
        }
    end();
}

static void
start_all(struct transfer transfers[JOBS])
{
    for (unsigned i = 0; i < JOBS; i++)
        transfers[i] = transfer_of(SIZE, i > 0, i % 2 == 0, LARGE);
    for (unsigned i = 0; i < JOBS; i++)
        fiber_start(&jobs, transfer_job, NULL, &transfers[i]);
    check(jobs.running_count == JOBS);
}

static void
streams_share_their_keys_and_outlive_a_reload(void)
{
    struct transfer transfers[JOBS];

    begin();
    start_all(transfers);
    keys_free(&keys);
    await_jobs();
    keys = new_keys();
    for (unsigned i = 0; i < JOBS; i++)
        expect_content(&transfers[i]);
    end();
}

static void
a_cancel_is_no_damage_and_gives_no_bytes(void)
{
    struct transfer transfers[JOBS];

    begin();
    start_all(transfers);
    end();
    for (unsigned i = 0; i < JOBS; i++) {
        check(transfers[i].output.length == 0);
        expect_outcome(&transfers[i], RETRY);
    }
}

/* Preview one text, and then encrypt a text. Each byte is a piece. */
static struct bytes
encrypt_after_preview(const char *previewed, const char *text, enum outcome expected)
{
    struct stream *stream = stream_new(
        &(struct stream_args){ pool, NULL, PATH, strlen(previewed), false, { keys, true, SIZE } });
    struct bytes piece = { NULL, 0, 0 }, output = { NULL, 0, 0 };
    enum outcome outcome = DONE;
    struct report report;

    for (const char *at = previewed; *at; at++) {
        bytes_add(&piece, (struct view){ at, 1 });
        stream_preview(stream, &piece);
    }
    stream_rewind(stream, PATH);
    for (const char *at = text; *at && outcome == DONE; at++) {
        bytes_add(&piece, (struct view){ at, 1 });
        outcome = stream_convert(stream, &piece, !at[1], &report);
        bytes_add(&output, bytes_view(&piece));
        bytes_free(&piece);
    }
    check(outcome == expected);
    stream_free(&stream);
    return output;
}

static void
a_repeatable_key_encrypts_only_its_own_content(void)
{
    static const struct {
        const char *text;
        size_t bytes; /* of the output, after the header */
    } rows[] = { { "abcd", 4 + CIPHER_TAG }, { "abXd", 2 }, { "abc", 2 }, { "abcde", 3 } };
    struct file_key first_key, other_key;
    struct bytes first, other;
    struct report report;

    begin();
    first = encrypt_after_preview("abcd", "abcd", DONE);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        other = encrypt_after_preview("abcd", rows[i].text, i == 0 ? DONE : REFUSED);
        check(view_equal(bytes_view(&other),
            (struct view){ first.at, CIPHER_HEADER + rows[i].bytes }));
        bytes_free(&other);
    }
    other = encrypt_after_preview("abcX", "abcX", DONE);
    check(file_key_unwrap(keys, PATH, first.at, &first_key, &report) == DONE);
    check(file_key_unwrap(keys, PATH, other.at, &other_key, &report) == DONE);
    check(memcmp(first_key.key, other_key.key, KEY_BYTES) != 0);
    bytes_free(&first);
    bytes_free(&other);
    end();
}

static const struct test tests[] = {
    { "a repeatable key encrypts only its own content",
        a_repeatable_key_encrypts_only_its_own_content },
    { "every conversion keeps the content", every_conversion_keeps_the_content },
    { "only large pieces go to the pool", only_large_pieces_go_to_the_pool },
    { "plain output is the head of a longer file", plain_output_is_the_head_of_a_longer_file },
    { "the plain hash covers all encrypted output", the_plain_hash_covers_all_encrypted_output },
    { "damaged input is refused", damaged_input_is_refused },
    { "streams share their keys and outlive a reload",
        streams_share_their_keys_and_outlive_a_reload },
    { "a cancel is no damage and gives no bytes", a_cancel_is_no_damage_and_gives_no_bytes },
};

TEST_MAIN(tests)
