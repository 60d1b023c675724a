/* The bytes that a backup gets for a PULL. The backup may be hostile. */

#include "actors/backup/backup.h"
#include "actors/backup/transfer/blocks.h"
#include "actors/encryption/form.h"
#include "actors/manifest/item.h"
#include "base/crypto/cipher.h"
#include "conf/conf.h"
#include "tests/actors/support/reader_fixture.h"
#include "tests/check.h"

#define PATH "/default/resources/a.txt"
#define CONTENT_TEXT "one\ntwo\n"

static struct inbox *backups[2];
static struct view got; /* the bytes of the last PIECE */
static bool is_resumable;

static void
begin(void)
{
    begin_reader();
    is_resumable = false;
    backups[PLAIN_BACKUP] = inbox_open("backup/0");
    backups[ENCRYPTED_BACKUP] = inbox_open("backup/1");
}

static void
end(void)
{
    end_reader();
    inbox_close(&backups[PLAIN_BACKUP]);
    inbox_close(&backups[ENCRYPTED_BACKUP]);
}

static struct copy held_copy; /* for PULL_SAME_CONTENT */
static uint8_t head[CONTENT_HASH_BYTES];
static struct view blocks;
static bool wants_hashes;

/*
 * Ask for the version with this content. A verification guesses only the bytes from the offset on.
 */
static enum outcome
pull(unsigned backup, enum pull_kind kind, const char *path, const char *content, uint64_t offset)
{
    static uint64_t ticket;
    const struct form form = form_of(reader_conf, backup);
    struct fingerprint version = { .size = strlen(content) };
    struct bytes item = { NULL, 0, 0 };

    content_hash_of(view_of(kind == PULL_VERIFICATION ? content + offset : content), version.hash);
    form_hash(&form, path, &version);
    item_pack(&(struct item){ .row = { .path = view_of(path),
                                  .size = version.size,
                                  .hash = content_hash_view(version.hash) },
                  .copy = held_copy },
        &item);
    send_to_reader(&(struct message){ .tag = PULL,
        .pull = { backup, ++ticket, kind, bytes_view(&item), offset, .credit = 4096,
            .resumable = is_resumable, .head = content_hash_view(head), .blocks = blocks,
            .hashes = wants_hashes } });
    bytes_free(&item);
    check(receive_from(backups[backup])->tag == PIECE &&
        envelope_message(received)->piece.ticket == ticket);
    got = body_view(envelope_body(received));
    check(envelope_message(received)->piece.outcome == DONE || got.length == 0);
    return envelope_message(received)->piece.outcome;
}

static void
a_backup_gets_no_bytes_of_an_excluded_or_internal_file(void)
{
    begin();
    check(pull(PLAIN_BACKUP, PULL_CONTENT, PATH, CONTENT_TEXT, 4) == DONE && view_is(got, "two\n"));
    for (enum pull_kind kind = PULL_CONTENT; kind <= PULL_VERIFICATION; kind++) {
        check(pull(PLAIN_BACKUP, kind, "/default/resources/a-b.md", "TWO\n", 0) ==
            (kind == PULL_CONTENT ? REFUSED : DONE));
        check(got.length == 0);
        check(envelope_message(received)->piece.cause != CAUSE_DAMAGED); /* the rule may be new */
        check(pull(PLAIN_BACKUP, kind, "/default/resources/.knarr-place", "two\n", 0) == REFUSED);
        check(pull(PLAIN_BACKUP, kind, "/default/.." PATH, CONTENT_TEXT, 0) == REFUSED);
    }
    end();
}

static void
an_encrypted_backup_never_gets_plain_bytes(void)
{
    struct bytes plain = { NULL, 0, 0 };

    begin();
    check(pull(ENCRYPTED_BACKUP, PULL_CONTENT, PATH, CONTENT_TEXT, 0) == DONE);
    check(!memmem(got.at, got.length, CONTENT_TEXT, strlen(CONTENT_TEXT)));
    check(cipher_decrypt(reader_conf->keys, PATH, got, &plain, &reader_report) == DONE);
    check(view_is(bytes_view(&plain), CONTENT_TEXT));
    check(pull(ENCRYPTED_BACKUP, PULL_CONTENT, PATH, CONTENT_TEXT, 4) == REFUSED);
    check(pull(ENCRYPTED_BACKUP, PULL_CONTENT, PATH, "one\nTWO\n", 0) == REFUSED);
    check(pull(ENCRYPTED_BACKUP, PULL_VERIFICATION, PATH, CONTENT_TEXT, 0) == DONE &&
        got.length == 0);
    bytes_free(&plain);
    end();
}

/* Otherwise, a worker could guess an excluded file byte by byte, from its end. */
static void
a_verification_confirms_no_guess_of_a_part_of_a_file(void)
{
    begin();
    check(pull(PLAIN_BACKUP, PULL_VERIFICATION, "/default/resources/a-b.md", "T", 0) == REFUSED);
    check(
        pull(PLAIN_BACKUP, PULL_VERIFICATION, "/default/resources/a-b.md", "???\n", 3) == REFUSED);
    end();
}

static bool
is_same_content(unsigned backup, unsigned form_of_copy, const char *content_of_copy)
{
    const struct form form = form_of(reader_conf, form_of_copy);

    held_copy = (struct copy){ .exists = true };
    content_hash_of(view_of(content_of_copy), held_copy.stored.hash);
    form_hash(&form, PATH, &held_copy.stored);
    memcpy(held_copy.hash, held_copy.stored.hash, sizeof held_copy.hash);
    return pull(backup, PULL_SAME_CONTENT, PATH, CONTENT_TEXT, 0) == DONE;
}

static void
a_copy_in_another_form_is_recognized_but_a_guess_is_not(void)
{
    begin();
    check(is_same_content(PLAIN_BACKUP, ENCRYPTED_BACKUP, CONTENT_TEXT));
    check(!is_same_content(PLAIN_BACKUP, ENCRYPTED_BACKUP, "one\nTWO\n"));
    check(!is_same_content(ENCRYPTED_BACKUP, PLAIN_BACKUP, CONTENT_TEXT));
    end();
}

static void
a_transfer_resumes_only_after_the_same_bytes(void)
{
    begin();
    is_resumable = true;
    for (unsigned backup = 0; backup < 2; backup++) {
        struct bytes whole = { NULL, 0, 0 };

        memset(head, 0, sizeof head);
        check(pull(backup, PULL_CONTENT, PATH, CONTENT_TEXT, 0) == DONE);
        bytes_add(&whole, got);
        content_hash_of((struct view){ whole.at, 5 }, head);
        check(pull(backup, PULL_CONTENT, PATH, CONTENT_TEXT, 5) == DONE);
        check(view_equal(got, view_after(bytes_view(&whole), 5)));
        check(pull(backup, PULL_CONTENT, PATH, CONTENT_TEXT, 6) == REFUSED);
        check(pull(backup, PULL_CONTENT, PATH, CONTENT_TEXT, UINT64_MAX) == REFUSED);
        bytes_free(&whole);
    }
    check(pull(ENCRYPTED_BACKUP, PULL_CONTENT, PATH, "one\nTWO\n", 0) == REFUSED);
    end();
}

static void
only_a_backup_that_may_have_the_plain_bytes_gets_blocks_or_their_hashes(void)
{
    struct bytes hashes = { NULL, 0, 0 };

    begin();
    blocks = view_of("\xff");
    blocks_hash(view_of(CONTENT_TEXT), &hashes);
    for (int i = 0; i < 2; i++) {
        wants_hashes = i == 0;
        check(pull(PLAIN_BACKUP, PULL_CONTENT, PATH, CONTENT_TEXT, 0) == DONE);
        check(view_equal(got, wants_hashes ? bytes_view(&hashes) : view_of(CONTENT_TEXT)));
        for (enum pull_kind kind = PULL_CONTENT; kind < PULL_MORE; kind++) {
            check(pull(ENCRYPTED_BACKUP, kind, PATH, CONTENT_TEXT, 0) == REFUSED);
            check(pull(PLAIN_BACKUP, kind, "/default/resources/a-b.md", "TWO\n", 0) == REFUSED);
        }
    }
    blocks = view_of("");
    bytes_free(&hashes);
    end();
}

static void
impossible_blocks_are_refused(void)
{
    begin();
    blocks = view_of("\x01");
    check(pull(PLAIN_BACKUP, PULL_CONTENT, PATH, CONTENT_TEXT, 8) == REFUSED);
    check(pull(PLAIN_BACKUP, PULL_CONTENT, PATH, CONTENT_TEXT, UINT64_MAX) == REFUSED);
    check(pull(PLAIN_BACKUP, PULL_CONTENT, PATH, CONTENT_TEXT "more", 0) == REFUSED);
    blocks = view_of("\x02"); /* after the end */
    check(pull(PLAIN_BACKUP, PULL_CONTENT, PATH, CONTENT_TEXT, 0) == REFUSED);
    blocks = view_of("111111111111111111111111111111111"); /* a byte too long */
    check(pull(PLAIN_BACKUP, PULL_CONTENT, PATH, CONTENT_TEXT, 0) == REFUSED);
    blocks = view_of("");
    end();
}

static const struct test tests[] = {
    { "only a backup that may have the plain bytes gets blocks or their hashes",
        only_a_backup_that_may_have_the_plain_bytes_gets_blocks_or_their_hashes },
    { "impossible blocks are refused", impossible_blocks_are_refused },
    { "a transfer resumes only after the same bytes",
        a_transfer_resumes_only_after_the_same_bytes },
    { "a copy in another form is recognized, but a guess is not",
        a_copy_in_another_form_is_recognized_but_a_guess_is_not },
    { "a backup gets no bytes of an excluded or internal file",
        a_backup_gets_no_bytes_of_an_excluded_or_internal_file },
    { "an encrypted backup never gets plain bytes", an_encrypted_backup_never_gets_plain_bytes },
    { "a verification confirms no guess of a part of a file",
        a_verification_confirms_no_guess_of_a_part_of_a_file },
};

TEST_MAIN(tests)
