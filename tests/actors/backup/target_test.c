/* A target stores redirected content once, and gives the content up only when that is safe. */

#include "actors/backup/core/decide.h"
#include "base/memory.h"
#include "tests/actors/support/backup_fixture.h"
#include "tests/check.h"

#include <unistd.h>

enum { ID = 2, SPARE_ID = 9 };

static uint64_t position;

static struct message_item
redirected_row(const char *path, uint64_t content_id)
{
    struct message_item row = row_at(++position, path, PUT);

    row.content_id = content_id;
    row.holds = true;
    return row;
}

static void
apply(struct message_item row, const char *content, struct message_offer m)
{
    offer_row(row, content, m);
    check(result_of(row.position) == DONE);
}

static void
await(const char *command)
{
    for (int i = 0; !in_place(command); i++) {
        check(i < 400);
        usleep(50000);
    }
}

/* Return true if a content file has the text. */
static bool
holds(const char *text)
{
    char *command = memory_print("grep -qsx %s .knarr-kept/*", text);
    const bool is_found = in_place(command);

    free(command);
    return is_found;
}

/* Wait until the backup has reviewed its content: a later file is gone by then. */
static void
review(void)
{
    apply(redirected_row("/spare", SPARE_ID), "spare", inlined);
    apply(row_at(++position, "/spare", REMOVE), NULL, plain);
    await("! grep -qsx spare .knarr-kept/*");
}

/* Row 2 is the redirected file /x with the content "only". */
static void
begin(uint64_t keep_days)
{
    backup_keep_days = keep_days;
    position = 1;
    begin_backup();
    apply(redirected_row("/x", ID), "only", inlined);
    check(in_place("test x -ef .knarr-kept/0000000000000002-*"));
}

static void
content_waits_for_the_end_of_the_catalog(void)
{
    begin(0);
    check(in_place("ls -i .knarr-kept > before"));
    has_later_rows = true;
    apply(row_at(++position, "/x", REMOVE), NULL, plain);
    stop_backup();
    start_backup();
    apply(row_at(++position, "/d", MKDIR), NULL, plain);
    has_later_rows = false;
    apply(redirected_row("/y", ID), "only", plain);
    check(in_place("test y -ef .knarr-kept/* && ls -i .knarr-kept | cmp -s - before"));
    end_backup();
}

static void
a_former_target_keeps_content_under_a_new_key(void)
{
    struct message_item row;

    begin(0);
    row = redirected_row("/x", ID);
    row.seq = ID;
    row.excluded = true;
    apply(row, "hash", (struct message_offer){ .evicts = true });
    review();
    check(ask_backup(ACCESS_READ, "/.knarr-kept/0000000000000002") == DONE &&
        strcmp(reported.read, "only") == 0);
    end_backup();
}

static void
a_name_is_never_used_again(void)
{
    begin(0);
    check(in_place("ls .knarr-kept > before"));
    apply(row_at(++position, "/x", REMOVE), NULL, plain);
    await("! grep -qrx only .");
    apply(redirected_row("/x", ID), "only", inlined);
    check(holds("only") && in_place("test ! -e .knarr-kept/$(cat before)"));
    end_backup();
}

static void
content_without_a_row_after_a_recovery_is_set_aside(void)
{
    begin(0);
    stop_backup();
    offered_series++;
    start_backup();
    apply(row_at(++position, "/d", MKDIR), NULL, plain);
    await("grep -qsx only .knarr-aside/*/x");
    end_backup();
}

/* The pending row /p delays the recovery point, so the file /d is what ends the old row. */
static void
content_below_a_directory_that_becomes_a_file_leaves_in_the_same_session(void)
{
    uint64_t pending;

    begin(0);
    apply(redirected_row("/d/y", 3), "below", inlined);
    stop_backup();
    offered_series++;
    start_backup();
    pending = ++position;
    check(offer_pulls(pending, "/p", "pending"));
    apply(row_at(++position, "/e", MKDIR), NULL, plain);
    apply(row_at(++position, "/d", PUT), "file", inlined);
    supply_content("pending");
    check(result_of(pending) == DONE);
    await("! grep -qsx below .knarr-kept/* && grep -qrx below .knarr-aside");
    end_backup();
}

/* See write_file(). The shell leaves the file of a failed flush, and later drops its bytes. */
static void
an_unflushed_content_file_becomes_no_version(void)
{
    begin(4);
    stop_backup();
    check(in_place("printf first >.knarr-kept/0000000000000003-1"));
    start_backup();
    apply(redirected_row("/y", 3), "first", inlined);
    apply(row_at(++position, "/y", REMOVE), NULL, plain);
    check(in_place("printf xxxxx >.knarr-kept/0000000000000003-1"));
    check(holds("first") && count_bad_versions() == 0);
    end_backup();
}

/* A recovery has hidden the row, because it could not find the content. This place has it. */
static void
a_lost_row_keeps_its_content(void)
{
    struct message_item row;

    begin(0);
    row = row_at(++position, "/x", PUT);
    row.seq = ID;
    apply(row, "only", (struct message_offer){ .lost = true });
    review();
    check(holds("only"));
    end_backup();
}

static void
a_hostile_server_destroys_no_content(void)
{
    struct message_item row;

    begin(4);
    row = redirected_row("/x", ID); /* calls the file damaged */
    row.seq = ID;
    apply(row, "evil", (struct message_offer){ .inlined = true, .checks = true });
    apply(redirected_row("/y", 4), "other", inlined);
    row = redirected_row("/y", 4); /* makes the worker a former target, and then no target */
    row.seq = 4;
    row.excluded = true;
    apply(row, "other", (struct message_offer){ .evicts = true });
    row.position = ++position;
    row.holds = false;
    apply(row, "other", (struct message_offer){ .evicts = true });
    stop_backup();
    start_backup();
    for (int i = 0; i < 4; i++)
        apply(row_at(++position, "/d", MKDIR), NULL, plain);
    check(holds("only") && holds("other"));
    offer_file(++position, "/.knarr-kept/0000000000000002", NULL, plain);
    while (!reported.is_down)
        receive_report();
    end_backup();
}

/* ---- decisions ------------------------------------------------------------------------------- */

static void
only_a_chosen_file_ends_the_claim_to_other_files(void)
{
    struct message_item row = { .holds = true, .state = ITEM_APPLIED };

    check(decide_row_keeps_content(&row, view_of("/old")));
    row.content_path = view_of("/new");
    check(decide_row_keeps_content(&row, view_of("/new")) &&
        !decide_row_keeps_content(&row, view_of("/old")));
    row.state = ITEM_FAILED;
    check(decide_row_keeps_content(&row, view_of("/old")));
}

/* The old row has seq 5 and the hash "old". The new row comes in the first pass of a series. */
static void
a_comparison_explains_only_the_same_file_or_its_next_change(void)
{
    static const struct {
        const char *why, *hash;
        uint64_t kind, seq;
        struct message_offer offer;
        bool is_applied, explains;
    } rows[] = {
        { "the same content", "old", PUT, 0, { 0 }, true, true },
        { "its copy has failed", "old", PUT, 0, { 0 }, false, false },
        { "a new key", "new", PUT, 5, { 0 }, true, true },
        { "a recovery has lost the file", "old", PUT, 5, { .lost = true }, true, false },
        { "an older version", "new", PUT, 4, { 0 }, true, false },
        { "a version of a fork", "new", PUT, 9, { .previous_seq = 4 }, true, false },
        { "the removal of another file", "", REMOVE, 9, { .previous_seq = 8 }, true, false },
        { "the next change", "", REMOVE, 9, { .previous_seq = 5 }, true, true },
        { "a rename", "", REMOVE, 9, { .previous_seq = 5, .moved = true }, true, false },
        { "no row", "", NO_ROW, 0, { .previous_seq = 5 }, true, false },
    };
    const struct item old = { .row = { .seq = 5, .hash = view_of("old") } };
    const struct message_segment head = { .compares = true };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct message_item row = { .kind = rows[i].kind,
            .seq = rows[i].seq,
            .hash = view_of(rows[i].hash) };
        const bool explains = decide_explains_old_content(
            &(struct row_facts){ &row, &rows[i].offer, &old, .head = &head }, rows[i].is_applied);

        if (explains != rows[i].explains)
            fprintf(stderr, "%s\n", rows[i].why);
        check(explains == rows[i].explains);
    }
}

static void
a_former_target_secures_any_copy_in_its_bucket(void)
{
    static const struct {
        struct storing_facts found;
        enum storing storing;
    } rows[] = {
        { { .is_bucket = true }, STORE_NOTHING },
        { { .is_bucket = true, .has_right_file = true }, STORE_USE_FILE },
        { { .is_bucket = true, .has_other_file = true, .is_at_any_path = true }, STORE_NOTHING },
        { { .is_bucket = true, .is_at_path = true, .is_at_any_path = true }, STORE_AS_IT_IS },
        { { .is_bucket = true, .is_at_any_path = true }, STORE_NEW_FILE },
    };
    const struct message_item row = { .seq = 5, .hash = view_of("hash"), .excluded = true };
    const struct row_facts released = { &row,
        .offer = &(struct message_offer){ .released = true } };
    const struct row_facts recalled = { &row,
        .offer = &(struct message_offer){ .released = false } };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        check(decide_storing(&released, &rows[i].found) == rows[i].storing);
        check(decide_storing(&recalled, &rows[i].found) == rows[i].storing);
    }
}

static const struct test tests[] = {
    { "a former target secures any copy in its bucket",
        a_former_target_secures_any_copy_in_its_bucket },
    { "only a chosen file ends the claim to other files",
        only_a_chosen_file_ends_the_claim_to_other_files },
    { "a comparison explains only the same file, or its next change",
        a_comparison_explains_only_the_same_file_or_its_next_change },
    { "content waits for the end of the catalog, and a rename moves nothing",
        content_waits_for_the_end_of_the_catalog },
    { "a former target keeps its content under a new key",
        a_former_target_keeps_content_under_a_new_key },
    { "the name of a content file is never used again", a_name_is_never_used_again },
    { "content without a row after a recovery is set aside",
        content_without_a_row_after_a_recovery_is_set_aside },
    { "content below a directory that becomes a file leaves in the same session",
        content_below_a_directory_that_becomes_a_file_leaves_in_the_same_session },
    { "an unflushed content file becomes no version",
        an_unflushed_content_file_becomes_no_version },
    { "a lost row keeps its content", a_lost_row_keeps_its_content },
    { "a hostile server destroys no content at a worker with keep_days",
        a_hostile_server_destroys_no_content },
};

TEST_MAIN(tests)
