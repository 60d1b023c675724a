/*
 * journal_test - the journal's messages to the primary, a backup and the router, and their order.
 */

#include "base/clock.h"
#include "base/disk.h"
#include "tests/actors/support/journal_fixture.h"
#include "tests/check.h"
#include "transport/commit.h"

#include <stdatomic.h>

enum { SOON_MS = 100, MINUTE_MS = 60000, PUTS = 200 };

static void
commit_mkdirs(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        char path[32];

        snprintf(path, sizeof path, "/d%u", i);
        journal_send((struct message){ .tag = COMMIT,
            .commit = { .request = i + 1, .kind = MKDIR, .path = view_of(path), .mode = 0755 } });
    }
}

static void
commit_rename(uint64_t request)
{
    const char path[] = { '/', 'a', (char) ('0' + request % 10), 0 },
               to[] = { '/', 'b', path[2], 0 };

    journal_send((struct message){ .tag = COMMIT,
        .commit = { .request = request,
            .kind = RENAME,
            .path = view_of(path),
            .to = view_of(to),
            .is_directory = true } });
}

/*
 * A start does not repeat changes from before the rename. A flush must cover these changes first.
 */
static void
a_flush_follows_all_changes_before_the_rename_of_a_directory(void)
{
    struct gate_call *first;

    journal_begin();
    commit_mkdirs(PUTS);
    commit_rename(PUTS + 1);
    first = gate_change();
    for (unsigned i = 1; i < PUTS; i++)
        gate_pass(gate_change());
    check(!gate_next(SOON_MS));
    gate_pass(first);
    gate_pass(gate_flush());
    check(gate_change()->kind == RENAME);
    journal_end();
}

static void
changes_after_a_directory_rename_wait_for_its_flush(void)
{
    struct gate_call *flush;

    journal_begin();
    commit_rename(1);
    commit_mkdirs(PUTS);
    flush = gate_flush();
    check(!gate_next(SOON_MS));
    gate_pass(flush);
    check(gate_change()->kind == RENAME);
    for (unsigned i = 0; i < PUTS; i++)
        check(gate_change()->kind == MKDIR);
    journal_end();
}

/* Two clients that keep renaming always have a rename in progress. */
static void
a_rename_that_waits_holds_up_no_checkpoint(void)
{
    struct gate_call *flush;

    journal_begin();
    commit_rename(1);
    commit_rename(2);
    gate_pass(gate_flush());
    gate_pass(gate_change());
    flush = gate_flush(); /* the second rename waits */
    journal_send((struct message){ .tag = FINISH });
    journal_send((struct message){ .tag = LOCATE, .locate.path = view_of("/c") });
    journal_receive(to_reader); /* comes at the end of a turn */
    gate_pass(flush);
    gate_flush(); /* of the checkpoint, which has begun before the record of the rename */
    journal_end();
}

static void
applied(void)
{
    gate_pass(gate_change());
}

static bool
request_ends(uint64_t request, enum cause cause)
{
    const struct message *m = journal_receive(to_router);

    return m->tag == COMMITTED && m->committed.request == request && m->committed.is_final &&
        m->committed.cause == cause;
}

static void
a_cancelled_wait_ends_at_once(void)
{
    journal_begin();
    journal_send((struct message){ .tag = COMMIT,
        .commit = { .request = 1,
            .kind = MKDIR,
            .path = view_of("/d"),
            .targets = 1,
            .acks = UINT64_MAX } });
    applied();
    check(journal_receive(to_router)->tag == COMMITTED &&
        !envelope_message(journal_received)->committed.is_final);
    for (uint64_t request = 2; request < 4; request++)
        journal_send((struct message){ .tag = AWAIT, .await = { .request = request } });
    journal_send((struct message){ .tag = CANCEL, .cancel = { 1 } });
    check(request_ends(1, CAUSE_QUORUM));
    journal_send((struct message){ .tag = CANCEL, .cancel = { 3 } });
    check(request_ends(3, CAUSE_QUORUM));
    journal_send((struct message){ .tag = CANCEL, .cancel = { 3 } });
    backup_catch_up(to_backup);
    check(request_ends(2, CAUSE_NONE));
    journal_end();
}

/* A change that is committed during a checkpoint needs a further checkpoint. */
static void
the_last_checkpoint_covers_every_change(void)
{
    struct gate_call *flush;

    journal_begin();
    journal_send((struct message){ .tag = FINISH });
    check(journal_receive(to_supervisor)->tag == FINISHED &&
        envelope_message(journal_received)->finished.seq == 0);
    commit_mkdirs(1);
    applied();
    journal_send((struct message){ .tag = FINISH });
    flush = gate_flush();
    commit_mkdirs(1);
    applied();
    gate_pass(flush);
    gate_pass(gate_flush());
    check(journal_receive(to_supervisor)->tag == FINISHED &&
        envelope_message(journal_received)->finished.seq == 2);
    journal_end();
}

/* A checkpoint can be in progress even before the first change. */
static void
one_checkpoint_ends_before_the_next_begins(void)
{
    struct gate_call *flush;

    journal_begin();
    journal_send(
        (struct message){ .tag = CONFIG_APPLY, .config_apply = { .id = 1, .begin = true } });
    flush = gate_flush();
    commit_mkdirs(1);
    applied();
    journal_send((struct message){ .tag = FINISH });
    check(!gate_next(SOON_MS));
    gate_pass(flush);
    gate_pass(gate_flush());
    check(journal_receive(to_supervisor)->tag == FINISHED &&
        envelope_message(journal_received)->finished.seq == 1);
    journal_end();
}

/* The journal has the only copy of changes that the primary could not flush, and must keep them. */
static void
a_failed_flush_of_a_checkpoint_ends_the_server(void)
{
    journal_begin();
    commit_mkdirs(1);
    applied();
    journal_send((struct message){ .tag = FINISH });
    gate_refuse(gate_flush(), CAUSE_IO);
    check(journal_receive(to_supervisor)->tag == FATAL);
    journal_end();
}

static struct message_lag
page_response(void)
{
    struct view page;
    struct message lag;
    bool is_found = false;

    journal_send((struct message){ .tag = STATUS_REQUEST, .status_request = { .request = 1 } });
    check(journal_receive(to_router)->tag == PAGE_RESPONSE);
    page = body_view(envelope_body(journal_received));
    while (page.length > 0 && message_next(&page, &lag) && !is_found)
        is_found = lag.tag == LAG;
    check(is_found && view_is(lag.lag.backup, "b1"));
    return lag.lag;
}

static bool
is_down(void)
{
    return view_is(page_response().state, "down");
}

static void
report_place(uint64_t backup, uint64_t session, const char *reason)
{
    journal_send((struct message){ .tag = PROGRESS,
        .progress = { backup, session, .reason = view_of(reason) } });
}

/* A hung actor may remain after a reload, although its backup was removed or has a new place. */
static void
only_the_current_actor_can_report_a_backup_as_down(void)
{
    uint64_t session;

    journal_begin();
    check(journal_receive(to_backup)->tag == ASSIGN);
    session = envelope_message(journal_received)->assign.session;
    report_place(0, 1, "an earlier assignment");
    report_place(1, session, "not mounted");
    report_place(BACKUPS_MAX, session, "not mounted");
    check(!is_down());
    report_place(0, session, "not mounted");
    check(is_down());
    report_place(0, session, "");
    check(!is_down());
    journal_end();
}

static const struct clock_source *real_clock;
static _Atomic uint64_t skipped_ms, next_sync_ms;

static uint64_t
skipping_ns(void)
{
    return real_clock->monotonic_ns() + skipped_ms * 1000000;
}

static int
slow_datasync(int fd)
{
    skipped_ms += atomic_exchange(&next_sync_ms, 0);
    return disk_real.datasync(fd);
}

/* The backup is silent for two minutes. The journal spends the first one in a sync of its log. */
static void
a_long_turn_makes_no_backup_look_dead(void)
{
    const struct clock_source skipping = { skipping_ns, clock_source->wall_ns };
    struct disk slow = disk_real;

    real_clock = clock_source;
    clock_source = &skipping;
    slow.datasync = slow_datasync;
    disk = &slow;
    journal_begin();
    report_place(0, journal_receive(to_backup)->assign.session, "");
    next_sync_ms = MINUTE_MS;
    journal_commit((struct message_commit){ .request = 1, .kind = MKDIR, .path = view_of("/d") });
    gate_pass(gate_change());
    check(journal_receive(to_router)->tag == COMMITTED && skipped_ms == MINUTE_MS);
    check(!is_down());
    skipped_ms += MINUTE_MS;
    check(is_down());
    journal_end();
    disk = &disk_real;
    clock_source = real_clock;
}

/* ---- a redirected file -------------------------------------------------------------------- */

static void
commit_file(enum change_kind kind, const char *path, const char *to, uint64_t content_id)
{
    journal_commit((struct message_commit){ .request = 1,
        .kind = kind,
        .path = view_of(path),
        .to = view_of(to),
        .targets = 1,
        .content_id = content_id });
}

static void
done_on_the_primary(enum change_kind kind, const char *path, const char *to)
{
    commit_file(kind, path, to, 0);
    applied();
    check(request_ends(1, CAUSE_NONE));
}

/* The file is the first change, and the backups have the file. */
static void
begin_with_redirected_file(void)
{
    journal_redirects = "{\"type\": \"FileExtensionPolicy\", \"extensions\": [\"bin\"], "
                        "\"target\": [\"b1\"]}";
    journal_begin();
    journal_redirects = "";
    done_on_the_primary(PUT, "/default/resources/a.bin", "");
    backup_answer(backup_await_redirected(to_backup), DONE, CAUSE_NONE);
    check(journal_receive(to_router)->tag == RELEASE_FILE &&
        envelope_message(journal_received)->release_file.content_id == 1);
}

/* After the renames, no target has applied the row. */
static void
a_release_is_refused_after_a_rename_and_its_reversal(void)
{
    begin_with_redirected_file();
    journal_send((struct message){ .tag = FINISH });
    gate_flush();
    done_on_the_primary(RENAME, "/default/resources/a.bin", "/default/resources/b.bin");
    done_on_the_primary(RENAME, "/default/resources/b.bin", "/default/resources/a.bin");
    commit_file(RELEASE, "/default/resources/a.bin", "", 1);
    check(request_ends(1, CAUSE_CONFLICT));
    journal_end();
}

/* The file is no longer redirected, so the backups will remove its redirected content. */
static void
a_file_stays_that_is_no_longer_redirected(void)
{
    begin_with_redirected_file();
    journal_send((struct message){ .tag = FINISH });
    gate_pass(gate_flush());
    check(journal_receive(to_supervisor)->tag == FINISHED);
    journal_stop();
    journal_open();
    commit_file(RELEASE, "/default/resources/a.bin", "", 1);
    check(request_ends(1, CAUSE_CONFLICT));
    journal_end();
}

/* The rule still redirects the file, but the new target has no copy yet. */
static void
a_release_is_refused_after_a_reload_has_removed_the_holder(void)
{
    const struct journal_backup other = { .name = "b2",
        .kind = backend_kind_find("memory"),
        .args = { .place = "there" },
        .place_id = "",
        .receives = true };

    begin_with_redirected_file();
    journal_redirects = "{\"type\": \"FileExtensionPolicy\", \"extensions\": [\"bin\"], "
                        "\"target\": [\"b2\"]}";
    journal_reload(&other, 1);
    journal_redirects = "";
    commit_file(RELEASE, "/default/resources/a.bin", "", 1);
    check(request_ends(1, CAUSE_CONFLICT));
    journal_end();
}

/* Otherwise, two changes would share a seq, and a backup would mistake the older for the newer. */
static void
a_seq_is_never_used_twice(void)
{
    enum { WRITES = 3 };
    uint64_t last = 0;

    journal_begin();
    commit_mkdirs(WRITES);
    for (unsigned i = 0; i < WRITES; i++)
        last = gate_change()->seq;
    journal_stop(); /* without a checkpoint */
    journal_open();
    for (unsigned i = 0; i < WRITES; i++)
        applied();
    gate_pass(gate_flush());
    applied(); /* stages are removed */
    check(journal_receive(to_supervisor)->tag == SERVING);
    check(last >= WRITES && envelope_message(journal_received)->serving.seq >= last);
    journal_end();
}

/* Otherwise, OpenViking would not find the file after a crash, and neither would knarr. */
static void
a_checkpoint_has_the_maps_of_all_its_changes(void)
{
    struct gate_call *attempt;

    begin_with_redirected_file();
    commit_file(RELEASE, "/default/resources/a.bin", "", 1);
    attempt = gate_change();
    journal_send((struct message){ .tag = FINISH });
    check(!gate_next(SOON_MS));
    gate_pass(attempt);
    gate_pass(gate_flush());
    attempt = gate_change();
    check(strcmp(attempt->path, "/default/resources/.redirect.json") == 0);
    gate_pass(attempt);
    gate_flush();
    journal_end();
}

/* Else a replay would remove the content again, after its holders have dropped the content. */
static void
a_recall_waits_for_a_checkpoint_that_began_before_the_release(void)
{
    struct gate_call *flush;

    begin_with_redirected_file();
    journal_send((struct message){ .tag = FINISH });
    flush = gate_flush();
    commit_file(RELEASE, "/default/resources/a.bin", "", 1);
    applied();
    check(request_ends(1, CAUSE_NONE));
    journal_send((struct message){ .tag = RECALL,
        .recall = { 2, view_of("/default/resources/a.bin"), .rewrite = true } });
    check(!journal_receive_soon(to_reader));
    gate_pass(flush);
    applied(); /* the map */
    gate_pass(gate_flush());
    check(journal_receive(to_reader)->tag == READ_REQUEST);
    journal_end();
}

/* The reader may have seen the primary's new file, and must then see its row. */
static void
a_locate_is_answered_after_the_change_in_progress(void)
{
    struct gate_call *change;

    journal_begin();
    commit_file(PUT, "/d/a", "", 0);
    change = gate_change();
    journal_send((struct message){ .tag = LOCATE, .locate = { 1, .path = view_of("/d/a") } });
    journal_send((struct message){ .tag = LOCATE, .locate = { 2, .path = view_of("/d/b") } });
    check(journal_receive(to_reader)->located.ticket == 2);
    gate_pass(change);
    check(journal_receive(to_reader)->located.ticket == 1);
    journal_end();
}

static void
a_backup_gets_write_concurrency_as_its_limit(void)
{
    journal_begin();
    check(journal_receive(to_backup)->tag == ASSIGN && journal_receive(to_backup)->tag == TUNE);
    check(envelope_message(journal_received)->tune.concurrency == JOURNAL_CONCURRENCY);
    journal_end();
}

/* ---- what the catalog keeps for a backup ---------------------------------------------------- */

/* The row of a path, after a checkpoint has dropped all that the backup seems to have passed. */
static struct message_offer
offer_after_checkpoint(struct backup_work work)
{
    journal_send((struct message){ .tag = FINISH });
    gate_pass(gate_flush());
    check(journal_receive(to_supervisor)->tag == FINISHED);
    journal_send((struct message){ .tag = RESEND,
        .resend = { .session = work.session, .path = view_of(work.path) } });
    check(backup_await_offer(to_backup, work.path).position == work.position);
    return envelope_message(journal_received)->offer;
}

/* A later change, or `config apply`, moves the rows of a rename behind the cursor. */
static void
a_rename_is_kept_until_the_backup_has_all_its_rows(void)
{
    struct backup_work work;

    journal_begin();
    done_on_the_primary(PUT, "/d/a", "");
    done_on_the_primary(RENAME, "/d/a", "/d/b");
    done_on_the_primary(PUT, "/d/c", "");
    done_on_the_primary(PUT, "/d/a", "");
    work = backup_await_offer(to_backup, "/d/a");
    journal_send((struct message){ .tag = PROGRESS,
        .progress = { .session = work.session,
            .state = PLACE_OPEN,
            .cursor = work.position - 1,
            .saved = work.position - 1 } });
    check(offer_after_checkpoint(work).moved);
    journal_end();
}

/* The cursor in the place may have passed a tombstone that has failed. */
static void
a_tombstone_is_kept_until_the_backup_has_reported_its_failed_paths(void)
{
    struct backup_work work;
    struct message_feed feed;

    journal_begin();
    done_on_the_primary(PUT, "/d/a", "");
    done_on_the_primary(REMOVE, "/d/a", "");
    work = backup_await_offer(to_backup, "/d/a");
    journal_send((struct message){ .tag = FOLLOW, .follow.session = ++work.session });
    while (journal_receive(to_backup)->tag != FEED)
        ;
    feed = envelope_message(journal_received)->feed;
    journal_send((struct message){ .tag = FOLLOW,
        .follow = { .session = ++work.session, .series = feed.series, .cursor = work.position } });
    offer_after_checkpoint(work);
    journal_end();
}

/* Return true if a page of one row ends with this path, and more pages follow. */
static bool
status_page_ends_at(const char *after, const char *last)
{
    const struct message *page;

    journal_send((struct message){ .tag = STATUS_REQUEST,
        .status_request = { 1, view_of("/d"), view_of(after), .limit = 1 } });
    page = journal_receive(to_router);
    return page->tag == PAGE_RESPONSE && page->page_response.more &&
        view_is(page->page_response.next, last);
}

/* No write goes on during a page, so it must not walk all the tombstones of a large removal. */
static void
tombstones_count_against_the_limit_of_a_status_page(void)
{
    journal_begin();
    done_on_the_primary(PUT, "/d/a", "");
    done_on_the_primary(PUT, "/d/b", "");
    done_on_the_primary(PUT, "/d/c", "");
    done_on_the_primary(REMOVE, "/d/b", "");
    done_on_the_primary(REMOVE, "/d/a", "");
    check(status_page_ends_at("/d", "/d/a") && status_page_ends_at("/d/a", "/d/b"));
    journal_end();
}

static void
a_prune_forgets_a_held_file_that_has_got_a_row(void)
{
    struct bytes results = { NULL, 0, 0 };
    struct body body;

    journal_begin();
    done_on_the_primary(PUT, "/d/a", "");
    message_append(&(struct message){ .tag = RESULT,
                       .result = { .kind = RESULT_NEWER_FILE, .path = view_of("/d/b") } },
        &results);
    body_take(&body, &results);
    journal_send_with((struct message){ .tag = PROGRESS,
                          .progress = { .session = backup_await_offer(to_backup, "/d/a").session,
                              .state = PLACE_OPENING } },
        &body);
    done_on_the_primary(PUT, "/d/b", "");
    check(page_response().unknown == 1);
    journal_send((struct message){ .tag = PRUNE_FILES,
        .prune_files = { .request = 1, .place = view_of("b1") } });
    check(journal_receive(to_router)->tag == ADMIN_RESPONSE &&
        envelope_message(journal_received)->admin_response.outcome == DONE &&
        page_response().unknown == 0);
    journal_end();
}

static const struct test tests[] = {
    { "a backup gets write_concurrency as its limit",
        a_backup_gets_write_concurrency_as_its_limit },
    { "a recall waits for a checkpoint that began before the release",
        a_recall_waits_for_a_checkpoint_that_began_before_the_release },
    { "a LOCATE is answered after the change in progress",
        a_locate_is_answered_after_the_change_in_progress },
    { "a seq is never used twice", a_seq_is_never_used_twice },
    { "a checkpoint has the maps of all its changes",
        a_checkpoint_has_the_maps_of_all_its_changes },
    { "a release is refused after a rename and its reversal",
        a_release_is_refused_after_a_rename_and_its_reversal },
    { "a file stays that is no longer redirected", a_file_stays_that_is_no_longer_redirected },
    { "a release is refused after a reload has removed the holder",
        a_release_is_refused_after_a_reload_has_removed_the_holder },
    { "only the current actor can report a backup as down",
        only_the_current_actor_can_report_a_backup_as_down },
    { "a long turn makes no backup look dead", a_long_turn_makes_no_backup_look_dead },
    { "the last checkpoint covers every change", the_last_checkpoint_covers_every_change },
    { "one checkpoint ends before the next begins", one_checkpoint_ends_before_the_next_begins },
    { "a failed flush of a checkpoint ends the server",
        a_failed_flush_of_a_checkpoint_ends_the_server },
    { "a cancelled wait ends at once", a_cancelled_wait_ends_at_once },
    { "a flush follows all changes before the rename of a directory",
        a_flush_follows_all_changes_before_the_rename_of_a_directory },
    { "a rename that waits holds up no checkpoint", a_rename_that_waits_holds_up_no_checkpoint },
    { "changes after a directory rename wait for its flush",
        changes_after_a_directory_rename_wait_for_its_flush },
    { "a rename is kept until the backup has all its rows",
        a_rename_is_kept_until_the_backup_has_all_its_rows },
    { "a tombstone is kept until the backup has reported its failed paths",
        a_tombstone_is_kept_until_the_backup_has_reported_its_failed_paths },
    { "tombstones count against the limit of a status page",
        tombstones_count_against_the_limit_of_a_status_page },
    { "a prune forgets a held file that has got a row",
        a_prune_forgets_a_held_file_that_has_got_a_row },
};

TEST_MAIN(tests)
