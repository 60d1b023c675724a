/*
 * batch_test - many small files with overlapping requests.
 */

#include "client/batch.h"
#include "client/knarr.h"
#include "tests/check.h"
#include "tests/client/support/fake.h"

#include <string.h>

enum { FILES = 3 };

struct server {
    enum { FAITHFUL, STOPS, RESTARTS, ANSWERS_TWICE, SENDS_TOO_MUCH } behaviour;
    uint64_t ids[FILES];
    size_t count;
};

static struct fake fake;
static struct server server;
static struct knarr *knarr;
static struct knarr_file files[KNARR_BATCH_FILES + 1];
static char contents[FILES][8];

static void
answer(enum message_tag request, size_t i)
{
    const char *content = server.behaviour == SENDS_TOO_MUCH ? "abcdefgh" : i == 0 ? "ab" : "abcd";

    if (i == 1)
        fake_answer(&fake, server.ids[i], REFUSED, CAUSE_NO_SPACE, "no room");
    else if (request == WRITE)
        fake_answer(&fake, server.ids[i], DONE, CAUSE_NONE, "");
    else
        fake_send(&fake,
            &(struct message){ .tag = CONTENT,
                .content = { .id = server.ids[i], .size = i == 0 ? 2 : 100 } },
            view_of(content));
}

/* Answers only after the last request, and in reverse order. */
static void
handle(struct fake *self, const struct message *message, struct view body)
{
    check(message->tag == READ || view_is(body, "1234"));
    if (server.count == FILES) { /* the next server */
        fake_answer(self, message->write.id, DONE, CAUSE_NONE, "");
        return;
    }
    server.ids[server.count++] = message->tag == READ ? message->read.id : message->write.id;
    if (server.count < FILES)
        return;
    answer(message->tag, 2);
    if (server.behaviour == STOPS || server.behaviour == RESTARTS) {
        const uint64_t last_id = server.behaviour == STOPS ? server.ids[0] : 0;

        fake_send(self, &(struct message){ .tag = LEAVING, .leaving = { last_id } }, view_of(""));
        return;
    }
    answer(message->tag, server.behaviour == ANSWERS_TWICE ? 2 : 1);
    answer(message->tag, 0);
}

static void
begin(struct server behaviour)
{
    struct knarr_result result;

    server = behaviour;
    fake = (struct fake){ .handle = handle };
    fake_start(&fake);
    knarr = knarr_open(fake.endpoint, NULL, &result);
    check(knarr);
    for (size_t i = 0; i < FILES; i++) {
        strcpy(contents[i], "12345");
        files[i] = (struct knarr_file){ .uri = "viking://a", .bytes = contents[i], .length = 4 };
    }
}

static void
end(void)
{
    for (size_t i = 0; i < FILES; i++)
        knarr_result_clear(&files[i].result);
    knarr_close(&knarr);
    fake_end(&fake);
}

static void
writes_overlap_and_each_has_its_result(void)
{
    begin((struct server){ .behaviour = FAITHFUL });
    knarr_write_batch(knarr, files, FILES, NULL);
    check(files[0].result.outcome == KNARR_DONE && files[2].result.outcome == KNARR_DONE);
    check(files[1].result.outcome == KNARR_REFUSED);
    check(strcmp(files[1].result.reason, "no room") == 0);
    end();
}

static void
a_read_reports_the_size_of_the_whole_file(void)
{
    begin((struct server){ .behaviour = FAITHFUL });
    knarr_read_batch(knarr, files, FILES, NULL);
    check(files[0].result.outcome == KNARR_DONE && files[0].result.size == 2);
    check(strcmp(contents[0], "ab345") == 0);
    check(files[1].result.outcome == KNARR_REFUSED);
    check(files[2].result.outcome == KNARR_DONE && files[2].result.size == 100);
    check(strcmp(contents[2], "abcd5") == 0);
    end();
}

static void
after_a_stop_unanswered_files_say_retry(void)
{
    begin((struct server){ .behaviour = STOPS });
    knarr_write_batch(knarr, files, FILES, NULL);
    check(files[0].result.outcome == KNARR_RETRY && files[1].result.outcome == KNARR_RETRY);
    check(files[2].result.outcome == KNARR_DONE);
    end();
}

static void
after_a_restart_only_unanswered_files_are_sent_again(void)
{
    begin((struct server){ .behaviour = RESTARTS });
    knarr_write_batch(knarr, files, FILES, NULL);
    for (size_t i = 0; i < FILES; i++)
        check(files[i].result.outcome == KNARR_DONE);
    check(fake.received == FILES + 2);
    end();
}

static void
a_second_answer_is_a_protocol_error(void)
{
    begin((struct server){ .behaviour = ANSWERS_TWICE });
    knarr_write_batch(knarr, files, FILES, NULL);
    check(strstr(files[0].result.reason, "answered twice"));
    end();
}

static void
too_many_bytes_never_reach_the_buffer(void)
{
    begin((struct server){ .behaviour = SENDS_TOO_MUCH });
    knarr_read_batch(knarr, files, FILES, NULL);
    check(files[2].result.outcome == KNARR_REFUSED && strcmp(contents[2], "12345") == 0);
    end();
}

static void
a_batch_beyond_the_limits_is_not_sent(void)
{
    begin((struct server){ .behaviour = FAITHFUL });
    knarr_write_batch(knarr, files, KNARR_BATCH_FILES + 1, NULL);
    check(files[KNARR_BATCH_FILES].result.outcome == KNARR_REFUSED);
    files[1].length = KNARR_BATCH_FILE_BYTES + 1;
    knarr_write_batch(knarr, files, FILES, NULL);
    check(strstr(files[0].result.reason, "at most") && fake.received == 0);
    end();
}

static void
refuse_read(struct fake *self, const struct message *message, struct view)
{
    fake_answer(self, message->read.id, REFUSED, CAUSE_NOT_FOUND, "no such file");
}

static void
count_answer(void *count, struct batch_answer *answer)
{
    ++*(size_t *) count;
    knarr_result_clear(&answer->result);
}

static void
batches_that_share_their_memory_get_smaller_at_its_limit(void)
{
    const struct message request = { .tag = READ,
        .read = { .uri = view_of("viking://resources/a"), .length = BATCH_FILE_BYTES } };
    struct knarr_result result;
    struct batch *batches[2];
    size_t answered[2] = {};
    atomic_size_t sum = 0;

    fake = (struct fake){ .handle = refuse_read };
    fake_start(&fake);
    knarr = knarr_open(fake.endpoint, NULL, &result);
    check(knarr);
    for (size_t i = 0; i < 2; i++) {
        batches[i] = batch_new(knarr, false);
        batch_share_memory(batches[i], &sum, 4 * BATCH_FILE_BYTES);
        for (int file = 0; file < 4; file++)
            batch_add(batches[i], &request, nullptr, count_answer, &answered[i]);
    }
    check(answered[0] == 0 && answered[1] == 3 && sum == 5 * BATCH_FILE_BYTES);
    batch_run(batches[0]);
    batch_cancel(batches[1]);
    check(sum == 0);
    batch_free(&batches[0]);
    batch_free(&batches[1]);
    end();
}

static const struct test tests[] = {
    { "writes overlap, and each write has its result", writes_overlap_and_each_has_its_result },
    { "a read reports the size of the whole file", a_read_reports_the_size_of_the_whole_file },
    { "after a stop, unanswered files say retry", after_a_stop_unanswered_files_say_retry },
    { "after a restart, only unanswered files are sent again",
        after_a_restart_only_unanswered_files_are_sent_again },
    { "a second answer is a protocol error", a_second_answer_is_a_protocol_error },
    { "too many bytes never reach the buffer", too_many_bytes_never_reach_the_buffer },
    { "a batch beyond the limits is not sent", a_batch_beyond_the_limits_is_not_sent },
    { "batches that share their memory get smaller at its limit",
        batches_that_share_their_memory_get_smaller_at_its_limit },
};

TEST_MAIN(tests)
