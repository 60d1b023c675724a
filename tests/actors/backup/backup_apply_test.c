/* A job changes its path only when that costs no content, whatever other jobs and the place do. */

#include "base/fault/fault.h"
#include "base/system/fiber.h"
#include "tests/actors/support/history_fixture.h"
#include "tests/check.h"

/* A client replaces the file /a with a directory, but the disk refuses the file's prior. */
static void
a_row_waits_while_a_file_is_in_the_way_of_its_directory(void)
{
    begin();
    stop_backup();
    fault_plan("call=link,rename path=/.knarr-prior do=EACCES");
    start_backup();
    offer_row(row_at(2, "/a", MKDIR), NULL, plain);
    check(result_of(2) != DONE);
    offer_file(3, "/a/x", "below", inlined);
    check(result_of(3) == RETRY && in_place("grep -qsx old a"));
    end_backup();
}

/* The place has space for the small file, but not for the segment that would announce it. */
static void
a_row_without_its_segment_replaces_no_copy_and_is_not_acknowledged(void)
{
    begin();
    tick();
    fill_place();
    if (offer_pulls(++position, "/a", "new"))
        supply_content("new");
    check(result_of(position) == RETRY && in_place("grep -qx old a"));
    offer_file(++position, "/a", NULL, plain);
    check(result_of(position) == RETRY && in_place("test ! -e a"));
    end_backup();
}

/* A comparison meets a newer file. The place fills up after it has announced the row. */
static void
a_newer_file_stays_at_its_path_until_the_manifest_lists_its_second_name(void)
{
    begin();
    stop_backup();
    check(in_place("printf newer >b"));
    fault_plan("call=write path=/.knarr-manifest after=point:row_begun do=ENOSPC");
    start_backup();
    offer_file(2, "/b", "older", (struct message_offer){ .inlined = true, .checks = true });
    check(result_of(2) == RETRY && in_place("grep -qx newer b && test b -ef b.aside-*"));
    end_backup();
}

static _Atomic bool is_link_delayed, has_link_begun;

/* Change the disk, but let other jobs run before a link to /b, as a COPY in a bucket does. */
static enum outcome
change_with_slow_link(struct backend *backend, struct fiber *fiber, const struct change *wanted,
    struct report *report)
{
    if (wanted->kind == LINK && strcmp(wanted->to, "/b") == 0)
        for (has_link_begun = true; is_link_delayed;)
            fiber_pause(fiber);
    return backend_kind_find("local")->change(backend, fiber, wanted, report);
}

/* The job for /b has verified the copy /a, and is about to link it when a client overwrites /a. */
static void
a_copy_stays_while_another_job_takes_its_content(void)
{
    struct backend_kind slow = *backend_kind_find("local");
    uint64_t overwrite;

    slow.change = change_with_slow_link;
    backup_kind = &slow;
    is_link_delayed = true;
    begin();
    offer_file(2, "/b", "old", plain);
    position = 2;
    while (!has_link_begun)
        tick();
    overwrite = ++position;
    offer_file(overwrite, "/a", "new", inlined);
    pass(SECOND_NS); /* enough rounds for an overwrite */
    is_link_delayed = false;
    check(result_of(2) == DONE && result_of(overwrite) == DONE);
    check(in_place("grep -qx old b && grep -qx new a"));
    end_backup();
    backup_kind = NULL;
}

static const struct test tests[] = {
    { "a row waits while a file is in the way of its directory",
        a_row_waits_while_a_file_is_in_the_way_of_its_directory },
    { "a row without its segment replaces no copy, and is not acknowledged",
        a_row_without_its_segment_replaces_no_copy_and_is_not_acknowledged },
    { "a newer file stays at its path until the manifest lists its second name",
        a_newer_file_stays_at_its_path_until_the_manifest_lists_its_second_name },
    { "a copy stays while another job takes its content",
        a_copy_stays_while_another_job_takes_its_content },
};

TEST_MAIN(tests)
