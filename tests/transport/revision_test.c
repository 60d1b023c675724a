/*
 * Every answer, with all of its fields set, against the recorded releases.
 *
 * If this test fails for a field that you have added, declare that field with SINCE and
 * REVISION_NEWEST. If the newest revision has been released already, raise it first.
 */

#include "transport/revision.h"

#include "tests/check.h"
#include "tests/transport/support/every.h"

#include <glob.h>
#include <msgpack.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#define RELEASES TESTS_DIRECTORY "/stories/install/releases/"

#define SET_U64 1
#define SET_FLAG true
#define SET_TEXT view_of("text")
#define SET_BYTES view_of("bytes")
#define SET_OUTCOME RETRY
#define SET_CAUSE CAUSE_IO

/* clang-format off */
#define MESSAGE(TAG, name, from, to, doc) \
    static struct message full_##name(void) { return (struct message){ .tag = TAG, .name = {
#define FIELD(TYPE, name, doc) .name = SET_##TYPE,
#define END } }; }
#include "transport/messages.def"

static struct message (*const full[])(void) = {
#define MESSAGE(TAG, name, from, to, doc) [TAG] = full_##name,
#define FIELD(TYPE, name, doc)
#define END
#include "transport/messages.def"
};
/* clang-format on */

static struct body
body_of(struct message message)
{
    struct bytes packed = { NULL, 0, 0 };
    struct body body;

    message_append(&message, &packed);
    body_take(&body, &packed);
    return body;
}

static size_t
count_packed_fields(struct view packed)
{
    msgpack_unpacked unpacked;
    size_t count;

    msgpack_unpacked_init(&unpacked);
    check(msgpack_unpack_next(&unpacked, packed.at, packed.length, NULL) == MSGPACK_UNPACK_SUCCESS);
    count = unpacked.data.via.array.size - 1;
    msgpack_unpacked_destroy(&unpacked);
    return count;
}

/* Return the number of fields that a client gets, if the message is a header. */
static size_t
fields_in_header(struct message message, uint64_t revision)
{
    char packed[HEADER_BYTES_MAX];

    revision_adapt(&message, NULL, revision);
    return count_packed_fields(
        (struct view){ packed, message_pack(&message, packed, sizeof packed) });
}

/* The same for a message in the body of a PAGE or an ANSWER. */
static size_t
fields_in_body(enum message_tag outer, struct message message, uint64_t revision)
{
    struct body body = body_of(message);
    size_t count;

    revision_adapt(&(struct message){ .tag = outer }, &body, revision);
    count = count_packed_fields(body_view(&body));
    body_clear(&body);
    return count;
}

static size_t
fields_in_lag(struct message message, uint64_t revision)
{
    struct body inner = body_of(message);
    struct body body = body_of((struct message){ LAG, .lag.largest = body_view(&inner) });
    struct message lag;
    struct view rest;
    size_t count;

    revision_adapt(&(struct message){ .tag = PAGE }, &body, revision);
    rest = body_view(&body);
    check(message_next(&rest, &lag));
    count = count_packed_fields(lag.lag.largest);
    body_clear(&body);
    body_clear(&inner);
    return count;
}

static void
expect_fields(enum message_tag tag, uint64_t revision, size_t known)
{
    struct message message = full[tag]();
    size_t sent;

    /* Only CHANGES sets this flag. That request came with it, so whoever asks knows it. */
    if (tag == ENTRY && revision == 0)
        message.entry.is_removed = false;
    sent = fields_in_header(message, revision);
    if (sent != known)
        fprintf(stderr, "a client of revision %d knows %zu fields of %s, but gets %zu\n",
            (int) revision, known, message_name(tag), sent);
    check(sent == known);
    check(fields_in_body(PAGE, message, revision) == known);
    check(fields_in_body(ANSWER, message, revision) == known);
    check(fields_in_lag(message, revision) == known);
}

/* Each line of a record has a tag, and then a word for each field. */
static void
compare_with_record(const char *path, uint64_t revision)
{
    FILE *record = fopen(path, "r");
    size_t answers = 0;
    char line[4096];

    check(record);
    while (fgets(line, sizeof line, record)) {
        const char *name = strtok(line, " \n");
        size_t known = 0;

        while (strtok(NULL, " \n"))
            known++;
        for (enum message_tag tag = 0; tag < MESSAGE_TAGS; tag++)
            if (strcmp(message_name(tag), name) == 0 && message_is_for(tag, "CLIENT")) {
                expect_fields(tag, revision, known);
                answers++;
            }
    }
    check(answers > 0);
    fclose(record);
}

static void
a_client_of_each_release_gets_exactly_the_fields_that_it_knows(void)
{
    glob_t records;

    check(glob(RELEASES "1.*/messages", 0, NULL, &records) == 0);
    for (size_t i = 0; i < records.gl_pathc; i++) {
        const uint64_t minor = strtoull(records.gl_pathv[i] + strlen(RELEASES "1."), NULL, 10);

        compare_with_record(records.gl_pathv[i], MIN(minor, REVISION_NEWEST));
    }
    globfree(&records);
}

static void
no_field_is_later_than_the_newest_revision(void)
{
#define MESSAGE(TAG, name, from, to, doc)
#define FIELD(TYPE, name, doc)
#define SINCE(first, TYPE, name, doc) check((first) <= REVISION_NEWEST);
#define END
#include "transport/messages.def"
}

static void
a_removal_in_the_change_feed_reaches_a_client_without_a_revision(void)
{
    struct body body = body_of(full[ENTRY]());
    struct message entry;
    struct view rest;

    revision_adapt(&(struct message){ .tag = PAGE }, &body, 0);
    rest = body_view(&body);
    check(message_next(&rest, &entry) && entry.entry.is_removed && entry.entry.since_ns == 0);
    body_clear(&body);
}

static void
content_that_looks_like_a_message_stays_as_it_is(void)
{
    struct body body = body_of(full[FOLDER]());

    revision_adapt(&(struct message){ .tag = CONTENT }, &body, 0);
    check(count_packed_fields(body_view(&body)) == every_fields(FOLDER));
    body_clear(&body);
}

static const struct test tests[] = {
    { "a client of each release gets exactly the fields that it knows",
        a_client_of_each_release_gets_exactly_the_fields_that_it_knows },
    { "no field is later than the newest revision", no_field_is_later_than_the_newest_revision },
    { "a removal in the change feed reaches a client without a revision",
        a_removal_in_the_change_feed_reaches_a_client_without_a_revision },
    { "content that looks like a message stays as it is",
        content_that_looks_like_a_message_stays_as_it_is },
};

TEST_MAIN(tests)
