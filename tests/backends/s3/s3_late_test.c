/* Requests to a bucket that get no response, and that the service executes late. */
#include "tests/backends/support/late.h"
#include "tests/check.h"

enum { UPLOADS = 8, MEMORY_BYTES = 256 << 20 };

/* The request is repeated, but the upload no longer exists. */
static void
a_multipart_copy_succeeds_despite_a_lost_response(void)
{
    struct backend *store = late_open(false);

    late.file = '1';
    late_do(store, (struct change){ .kind = CHMOD }, NULL);
    check(late.upload.is_complete);
    late.kind->close(&store);
}

/*
 * The request is repeated, but the upload no longer exists. And a stage has no mtime for
 * identification.
 */
static void
a_multipart_upload_succeeds_despite_a_lost_response(void)
{
    struct backend *store;

    memset(&late.upload, 0, sizeof late.upload);
    store = late_open(false);
    late.file = '1';
    late_do(store, (struct change){ .kind = PUT, .size = 2 }, "12");
    check(late.upload.is_complete && late.upload.parts == 2);
    memset(&late.upload, 0, sizeof late.upload);
    late.kind->close(&store);
}

/*
 * No caller waits for the upload any more. On some services, an abort would remove the upload's
 * bytes from the object.
 */
static void
an_upload_that_may_be_complete_is_not_aborted(void)
{
    struct change changes[] = { { .kind = CHMOD }, { .kind = PUT, .size = 2 } };

    for (unsigned i = 0; i < 2; i++) {
        struct errand errand;
        struct backend *store = late_open(false);

        late.file = '1';
        late_start(&errand, store, changes[i], "12");
        while (!late.upload.is_complete)
            late_turns(TURN_MS);
        errand_stop(&errand);
        late_turns(LONG_MS);
        check(late.file == '1');
        late.kind->close(&store);
        memset(&late.upload, 0, sizeof late.upload);
    }
}

/* Count the parts that are sent again for a file put `after_ms` ago, after a server restart. */
static unsigned
parts_sent_again(uint64_t after_ms)
{
    const struct change put = { .kind = PUT, .size = 2, .mtime_ns = 1 };
    unsigned parts;

    late.file = '1';
    for (unsigned i = 0; i < 2; i++) {
        struct backend *store = late_open(false);

        late.upload.parts = 0;
        late_do(store, put, "12");
        late.kind->close(&store);
        late_pass(after_ms);
    }
    parts = late.upload.parts;
    memset(&late.upload, 0, sizeof late.upload);
    return parts;
}

/* Every available check reports the file as present, even if the content is corrupt. */
static void
a_file_in_parts_is_sent_again_unless_it_was_just_put(void)
{
    check(parts_sent_again(LONG_MS) == 0);
    check(parts_sent_again(20 * LONG_MS) == 2);
}

/* Clients send faster than the service receives, so all written bytes are in memory. */
static void
uploads_share_a_memory_limit_and_each_has_a_part(void)
{
    static const char part[PART_BYTES],
        *const paths[UPLOADS] = { "/b", "/c", "/d", "/e", "/f", "/g", "/h", "/i" };
    struct errand uploads[UPLOADS];
    uint64_t taken = 0;
    struct backend *store;

    late.holds_parts = true;
    store = late_open(false);
    for (unsigned i = 0; i < UPLOADS; i++)
        late_start(&uploads[i], store,
            (struct change){ .kind = PUT, .path = paths[i], .size = LARGE_BYTES }, part);
    late_turns(10 * TURN_MS);
    for (unsigned i = 0; i < UPLOADS; i++) {
        taken += uploads[i].upload.written;
        errand_stop(&uploads[i]);
    }
    check(taken == MEMORY_BYTES);
    late.kind->close(&store);
    late.holds_parts = false;
    memset(&late.upload, 0, sizeof late.upload);
}

/* The upload's parts use every request slot. Only the cancel can wake the waiting change. */
static void
a_job_that_waits_for_an_upload_continues_after_its_cancel(void)
{
    static const char part[PART_BYTES];
    struct errand upload, removal;
    struct backend *store;

    late.holds_parts = true;
    store = late_open(false);
    late.file = '1';
    late_start(&upload, store, (struct change){ .kind = PUT, .path = "/b", .size = LARGE_BYTES },
        part);
    late_turns(10 * TURN_MS);
    late_start(&removal, store, (struct change){ .kind = REMOVE }, NULL);
    late_turns(10 * TURN_MS);
    check(late.file == '1');
    errand_stop(&upload);
    late_turns(10 * TURN_MS);
    check(late.file == 0);
    errand_stop(&removal);
    late.kind->close(&store);
    late.holds_parts = false;
    memset(&late.upload, 0, sizeof late.upload);
}

/*
 * A proxy gives up on the request, and the copy is repeated. But the service continues the first
 * copy.
 */
static void
a_late_copy_replaces_no_newer_file(void)
{
    const struct change put = { .kind = PUT, .size = 1 };
    struct backend *store;

    late.file = '1';
    late.is_large = true;
    store = late_open(false);
    late.loses_next = true;
    late_do(store, (struct change){ .kind = CHMOD }, NULL);
    check(!late.loses_next);
    while (late_try(store, put, "2") != DONE)
        ;
    late_pass(COPY_MS);
    check(late.file == '2');
    late.is_large = false;
    late.kind->close(&store);
}

/*
 * Every attempt to complete the upload is lost, and the service needs a long time to join the
 * parts.
 */
static void
a_failed_multipart_copy_replaces_no_newer_file(void)
{
    struct backend *store;

    late.file = '1';
    late.is_large = late.is_copied_in_parts = true;
    store = late_open(false);
    late.loses_next = late.goes_down = true;
    check(late_try(store, (struct change){ .kind = CHMOD }, NULL) == RETRY);
    late.goes_down = false;
    while (late_try(store, (struct change){ .kind = PUT, .size = 1 }, "2") != DONE)
        ;
    late_pass(COPY_MS);
    check(late.file == '2');
    late.is_large = late.is_copied_in_parts = false;
    memset(&late.upload, 0, sizeof late.upload);
    late.kind->close(&store);
}

static const struct test tests[] = {
    { "a multipart copy succeeds despite a lost response",
        a_multipart_copy_succeeds_despite_a_lost_response },
    { "a multipart upload succeeds despite a lost response",
        a_multipart_upload_succeeds_despite_a_lost_response },
    { "an upload that may be complete is not aborted",
        an_upload_that_may_be_complete_is_not_aborted },
    { "a file in parts is sent again, unless it was put right before the server began",
        a_file_in_parts_is_sent_again_unless_it_was_just_put },
    { "uploads share a memory limit, and each has a part",
        uploads_share_a_memory_limit_and_each_has_a_part },
    { "a job that waits for an upload continues after its cancel",
        a_job_that_waits_for_an_upload_continues_after_its_cancel },
    { "a late copy replaces no newer file", a_late_copy_replaces_no_newer_file },
    { "a failed multipart copy replaces no newer file",
        a_failed_multipart_copy_replaces_no_newer_file },
};

TEST_MAIN(tests)
