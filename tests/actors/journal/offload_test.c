/*
 * offload_test - which backups are asked to keep a redirected file, when the primary removes the
 * content, and how that work keeps out of the clients' way.
 */

#include "actors/journal/core/decide.h"
#include "tests/actors/support/journal_fixture.h"
#include "tests/actors/support/still_clock.h"
#include "tests/check.h"
#include "transport/commit.h"

#include <poll.h>

#define REDIRECTS \
    "{\"type\": \"FileExtensionPolicy\", \"extensions\": [\"bin\"], \"target\": [\"b1\", \"b2\"]}"
#define DIRECTORY "/default/resources/d"
#define FILE_PATH DIRECTORY "/a.bin"
#define HELD_PATH DIRECTORY "/held"
#define UNRULED_PATH DIRECTORY "/a.txt"

enum { CONTENT_ID = 1, TIMEOUT_MS = 60000 };

static struct journal_backup targets[2];
static struct inbox *to_other;

static void
begin_with_two_targets(void)
{
    targets[0] = targets[1] = (struct journal_backup){ .name = "b1",
        .kind = backend_kind_find("memory"),
        .args = { .place = "here" },
        .place_id = "",
        .receives = true };
    targets[1].name = "b2";
    targets[1].args.place = "there";
    to_other = inbox_open("backup/1");
    journal_redirects = REDIRECTS;
    journal_begin_with(targets, 2, JOURNAL_CONCURRENCY);
    journal_redirects = "";
}

static void
end(void)
{
    journal_end();
    inbox_close(&to_other);
    journal_primary = NULL;
}

/* Let the primary do all that it is asked, until the next message arrives. */
static const struct message *
pass_until(struct inbox *inbox, enum message_tag tag)
{
    envelope_close(&journal_received);
    for (int ms = 0; !journal_received; ms++) {
        struct gate_call *call = journal_primary ? NULL : gate_next(0);

        check(ms < TIMEOUT_MS);
        if (call)
            gate_pass(call);
        poll(NULL, 0, 1);
        journal_received = inbox_wait(inbox, -1, 0);
        if (journal_received && envelope_message(journal_received)->tag == INSPECT)
            envelope_close(&journal_received); /* can arrive at any time */
    }
    check(envelope_message(journal_received)->tag == tag);
    return envelope_message(journal_received);
}

static void
send_change(enum change_kind kind, const char *path, const char *to, uint64_t content_id)
{
    journal_commit((struct message_commit){ .request = 1,
        .kind = kind,
        .path = view_of(path),
        .to = view_of(to),
        .is_directory = strcmp(path, DIRECTORY) == 0,
        .targets = 3,
        .content_id = content_id });
}

static void
change(enum change_kind kind, const char *path, const char *to, uint64_t content_id)
{
    send_change(kind, path, to, content_id);
    check(pass_until(to_router, COMMITTED)->committed.outcome == DONE);
}

static void
write_redirected(void)
{
    change(PUT, FILE_PATH, "", 0);
}

/* Wait until the journal has handled all earlier messages. */
static void
await_turn(void)
{
    journal_send((struct message){ .tag = LOCATE, .locate.path = view_of("/other") });
    check(journal_receive(to_reader)->tag == LOCATED);
}

/* Both targets hold the file, and the journal has asked for its release. */
static void
begin_before_the_release(void)
{
    begin_with_two_targets();
    write_redirected();
    backup_answer(backup_await_redirected(to_backup), DONE, CAUSE_NONE);
    backup_answer(backup_await_redirected(to_other), DONE, CAUSE_NONE);
    check(journal_receive(to_router)->tag == RELEASE_FILE);
}

static void
begin_after_the_release(void)
{
    begin_before_the_release();
    change(RELEASE, FILE_PATH, "", CONTENT_ID);
}

/* ---- the release ----------------------------------------------------------------------------- */

static void
a_refusing_target_does_not_delay_the_release(void)
{
    begin_with_two_targets();
    write_redirected();
    backup_answer(backup_await_redirected(to_backup), REFUSED, CAUSE_UNSUPPORTED);
    backup_answer(backup_await_redirected(to_other), DONE, CAUSE_NONE);
    check(journal_receive(to_router)->tag == RELEASE_FILE &&
        envelope_message(journal_received)->release_file.content_id == 1);
    end();
}

/* Each request takes the path's lock, so a client would wait behind all of them. */
static void
a_second_target_does_not_repeat_the_release(void)
{
    struct backup_work first, second;

    begin_with_two_targets();
    write_redirected();
    first = backup_await_redirected(to_backup);
    second = backup_await_redirected(to_other);
    backup_answer(first, DONE, CAUSE_NONE);
    check(journal_receive(to_router)->tag == RELEASE_FILE);
    backup_answer(second, DONE, CAUSE_NONE);
    check(!journal_receive_soon(to_router));
    end();
}

/* The router has found no file at the path. Nothing is left to release, or to keep. */
static void
a_vanished_file_is_no_longer_redirected(void)
{
    begin_before_the_release();
    journal_send((struct message){ .tag = COMMIT,
        .commit = { .kind = RELEASE,
            .path = view_of(FILE_PATH),
            .size = SIZE_UNKNOWN,
            .content_id = CONTENT_ID } });
    check(journal_receive(to_router)->committed.cause == CAUSE_NOT_FOUND);
    send_change(RELEASE, FILE_PATH, "", CONTENT_ID);
    check(journal_receive(to_router)->committed.cause == CAUSE_CONFLICT);
    end();
}

enum { A = 1, B = 2, OLD = 4 }; /* two targets, and a former target */

static void
no_place_gives_content_up_before_a_target_has_hashed_it(void)
{
    static const struct {
        const char *why;
        bool is_released, is_moved;
        uint64_t targets, holders, applied, hashed;
        enum offload_step step;
    } rows[] = {
        { "no rule", false, false, 0, OLD, 0, 0, OFFLOAD_FORGET },
        { "the primary has the only copy", false, false, A, 0, A, 0, OFFLOAD_WAIT },
        { "only a former target has it", false, false, A, OLD, 0, OLD, OFFLOAD_WAIT },
        { "the target lacks this row", false, false, A, A, 0, A, OFFLOAD_WAIT },
        { "no hash for this row", false, false, A, A, A, 0, OFFLOAD_HASH },
        { "one target is enough", false, false, A | B, B, B, B, OFFLOAD_RELEASE },
        { "a target is late", true, false, A | B, B, B, B, OFFLOAD_WAIT },
        { "all is done", true, true, A, A, A, 0, OFFLOAD_CLOSE },
        { "imported without a rule", true, false, 0, 0, 0, 0, OFFLOAD_WAIT },
        { "the end of a rule moves nothing", true, false, 0, OLD, 0, 0, OFFLOAD_CLOSE },
        { "moved out of its rule", true, true, 0, OLD, 0, 0, OFFLOAD_RECALL },
        { "a new target lacks it", true, true, A | B, A | OLD, A | B, A, OFFLOAD_WAIT },
        { "a new target lacks this row", true, true, A | B, A | B | OLD, A, A, OFFLOAD_WAIT },
        { "only the former target has hashed", true, true, A, A | OLD, A, OLD, OFFLOAD_HASH },
        { "all new targets have it", true, true, A, A | OLD, A, A, OFFLOAD_DROP_FORMER },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct offload_facts facts = { rows[i].is_released, rows[i].is_moved, true, true,
            rows[i].targets, rows[i].holders, rows[i].applied, rows[i].hashed };

        if (decide_offload(facts) != rows[i].step)
            fprintf(stderr, "%s\n", rows[i].why);
        check(decide_offload(facts) == rows[i].step);
        facts.has_hash = false;
        check(decide_offload(facts) == OFFLOAD_WAIT);
        facts.may_get_hash = false;
        check(decide_offload(facts) == (facts.is_released ? OFFLOAD_WAIT : OFFLOAD_FORGET));
    }
}

/* ---- the recall ------------------------------------------------------------------------------ */

/* The file leaves its rule, and either of its holders is a reason to ask for it. */
static void
a_second_holder_does_not_repeat_the_recall(void)
{
    begin_after_the_release();
    change(RENAME, FILE_PATH, UNRULED_PATH, CONTENT_ID);
    check(journal_receive(to_router)->tag == REWRITE_FILE);
    check(!journal_receive_soon(to_router));
    end();
}

/* A write has brought the content back while the request waited for its lock. */
static void
a_file_on_the_primary_needs_no_recall(void)
{
    begin_after_the_release();
    write_redirected();
    journal_send(
        (struct message){ .tag = RECALL, .recall = { .request = 2, .path = view_of(FILE_PATH) } });
    check(journal_receive(to_router)->tag == RECALLED &&
        envelope_message(journal_received)->recalled.outcome == DONE);
    end();
}

/* Act as the router and the reader. */
static void
recall(const char *path)
{
    struct message_read_response response = { .size = 1, .mtime_ns = 5 };
    struct body content;

    journal_send(
        (struct message){ .tag = RECALL, .recall = { .request = 2, .path = view_of(path) } });
    response.request = pass_until(to_reader, READ_REQUEST)->read_request.request;
    body_copy(&content, view_of("x"));
    journal_send_with((struct message){ READ_RESPONSE, .read_response = response }, &content);
    gate_pass(gate_change());
    gate_pass(gate_flush());
    check(journal_receive(to_router)->recalled.outcome == DONE);
}

/* Return true if the path's present row tells the first backup to keep the content. */
static bool
is_holder_named(uint64_t session, const char *path)
{
    struct backup_work work;

    journal_send(
        (struct message){ .tag = RESEND, .resend = { .session = session, .path = view_of(path) } });
    do
        work = backup_await_offer(to_backup, path);
    while (!envelope_message(journal_received)->offer.resent);
    return work.content_id == CONTENT_ID;
}

/* Until the checkpoint commits, a crash would make the file a released one again. */
static void
a_holder_keeps_the_content_until_the_recall_is_durable(void)
{
    struct gate_call *flush;
    uint64_t session;

    begin_after_the_release();
    change(RENAME, FILE_PATH, UNRULED_PATH, CONTENT_ID);
    check(journal_receive(to_router)->tag == REWRITE_FILE);
    session = backup_await_offer(to_backup, UNRULED_PATH).session;
    recall(UNRULED_PATH);
    journal_send((struct message){ .tag = FINISH });
    flush = gate_flush();
    check(is_holder_named(session, UNRULED_PATH));
    gate_pass(flush);
    pass_until(to_supervisor, FINISHED);
    check(!is_holder_named(session, UNRULED_PATH));
    end();
}

/* The recall waits for a checkpoint, and the LOCATE for a change. A sanitizer would see a leak. */
static void
a_stop_drops_the_requests_that_wait(void)
{
    begin_before_the_release();
    journal_send((struct message){ .tag = FINISH });
    gate_flush();
    change(RELEASE, FILE_PATH, "", CONTENT_ID);
    journal_send(
        (struct message){ .tag = RECALL, .recall = { .request = 2, .path = view_of(FILE_PATH) } });
    send_change(PUT, UNRULED_PATH, "", 0);
    gate_change();
    journal_send((struct message){ .tag = LOCATE, .locate.path = view_of(UNRULED_PATH) });
    await_turn();
    end();
}

/* ---- config apply ---------------------------------------------------------------------------- */

static bool
is_config_apply_busy(void)
{
    journal_send((struct message){ .tag = CONFIG_APPLY, .config_apply.id = 2 });
    return pass_until(to_router, ADMIN_RESPONSE)->admin_response.is_busy;
}

/* The first pass is clean, so the second checkpoint is the one that ends the work. */
static void
config_apply_is_busy_until_its_results_are_durable(void)
{
    struct gate_call *flush;

    journal_begin();
    journal_send((struct message){ CONFIG_APPLY, .config_apply = { .id = 1, .begin = true } });
    gate_pass(gate_flush());
    check(journal_receive(to_router)->tag == ADMIN_RESPONSE);
    flush = gate_flush();
    check(is_config_apply_busy());
    gate_pass(flush);
    journal_send((struct message){ .tag = FINISH });
    pass_until(to_supervisor, FINISHED);
    check(!is_config_apply_busy());
    journal_end();
}

/* ---- maps ------------------------------------------------------------------------------------ */

/* A checkpoint comes to its maps while the primary renames the directory of an outdated one. */
static void
a_map_follows_a_directory_that_is_being_renamed(void)
{
    struct gate_call *flush, *first, *second;

    begin_after_the_release();
    send_change(RENAME, DIRECTORY, "/default/resources/e", 0);
    flush = gate_flush(); /* precedes the rename of a directory */
    journal_send((struct message){ .tag = FINISH });
    await_turn();
    gate_pass(flush);
    first = gate_next(TIMEOUT_MS); /* the rename and the checkpoint's flush, in any order */
    second = gate_next(TIMEOUT_MS);
    check(first && second);
    gate_pass(first->is_flush ? first : second);
    await_turn();
    await_turn(); /* the flush may have ended only in the last turn */
    gate_pass(first->is_flush ? second : first);
    pass_until(to_supervisor, FINISHED);
    journal_run("test ! -e ." DIRECTORY " && grep -q a.bin default/resources/e/.redirect.json");
    end();
}

static _Atomic bool has_map_begun, may_map_go_on;

/* Like the encryption of a large file, this lets other jobs run if the caller has a fiber. */
static enum outcome
begin_slowly(struct backend *disk, struct upload *upload, struct report *report)
{
    if (strstr(upload->change.path, ".redirect.json")) {
        has_map_begun = true;
        while (upload->place.fiber && !may_map_go_on)
            fiber_pause(upload->place.fiber);
    }
    return backend_kind_find("local")->begin(disk, upload, report);
}

static void
a_slow_map_brings_no_removed_directory_back(void)
{
    struct backend_kind disk = *backend_kind_find("local");

    disk.begin = begin_slowly;
    journal_primary = &disk;
    begin_after_the_release();
    journal_send((struct message){ .tag = FINISH });
    while (!has_map_begun)
        await_turn();
    change(REMOVE_TREE, DIRECTORY, "", 0);
    may_map_go_on = true;
    pass_until(to_supervisor, FINISHED);
    journal_run("test ! -e ." DIRECTORY);
    end();
}

/* ---- tasks of a backup ----------------------------------------------------------------------- */

/* Return the task that tells the first backup to remove its held file. */
static struct backup_work
prune(uint64_t session)
{
    struct backup_work task = { .session = session, .is_task = true, .path = HELD_PATH };
    struct message item;
    struct view packed;

    journal_send((struct message){ PRUNE_FILES, .prune_files = { .place = view_of("b1") } });
    check(journal_receive(to_router)->admin_response.count == 1);
    while (journal_receive(to_backup)->tag != TASK)
        ;
    packed = envelope_message(journal_received)->task.item;
    check(message_next(&packed, &item));
    task.position = item.item.position;
    return task;
}

/* The first task fails, a reload ends the second, and the third ends with its session. */
static void
a_held_file_stays_a_finding_if_its_prune_is_interrupted(void)
{
    struct bytes results = { NULL, 0, 0 };
    struct backup_work task;
    struct body body;
    uint64_t session;

    begin_with_two_targets();
    change(PUT, UNRULED_PATH, "", 0);
    session = backup_await_offer(to_backup, UNRULED_PATH).session;
    message_append(&(struct message){ .tag = RESULT,
                       .result = { .kind = RESULT_NEWER_FILE, .path = view_of(HELD_PATH) } },
        &results);
    body_take(&body, &results);
    journal_send_with(
        (struct message){ PROGRESS, .progress = { .session = session, .state = PLACE_OPENING } },
        &body);
    backup_answer(prune(session), RETRY, CAUSE_IO);
    task = prune(session);
    journal_redirects = REDIRECTS;
    journal_reload(targets, 2);
    journal_redirects = "";
    journal_reloaded();
    backup_answer(task, DONE, CAUSE_NONE); /* too late */
    prune(session);
    journal_send(
        (struct message){ PROGRESS, .progress = { .session = session, .state = PLACE_CLOSED } });
    journal_send((struct message){ PRUNE_FILES, .prune_files = { .place = view_of("b1") } });
    check(journal_receive(to_router)->admin_response.outcome != DONE); /* the file is still there */
    end();
}

/* ---- with a clock that stands still ---------------------------------------------------------- */

/* The release and the first further attempt both fail to remove the primary's file. */
static void
the_removal_of_a_stray_file_spares_a_new_file(void)
{
    still_clock_begin();
    begin_before_the_release();
    send_change(RELEASE, FILE_PATH, "", CONTENT_ID);
    gate_answer(gate_change(), RETRY, CAUSE_NETWORK);
    check(journal_receive(to_router)->tag == COMMITTED);
    gate_answer(gate_change(), RETRY, CAUSE_NETWORK);
    write_redirected();
    still_clock_pass_ms(5000); /* the next attempt is due */
    await_turn();
    journal_send((struct message){ .tag = FINISH });
    pass_until(to_supervisor, FINISHED);
    journal_run("test -f ." FILE_PATH);
    end();
}

static _Atomic bool is_disk_full;

/* A full disk still has its reserve, which is an eighth. */
static enum outcome
measure_disk(struct backend *disk, struct space *space, struct report *report)
{
    const enum outcome outcome = backend_kind_find("local")->space(disk, space, report);

    space->total_bytes = 80 << 20;
    space->free_bytes = space->total_bytes / (is_disk_full ? 8 : 2);
    return outcome;
}

static void
use_small_disk(void)
{
    static struct backend_kind disk;

    disk = *backend_kind_find("local");
    disk.space = measure_disk;
    journal_primary = &disk;
    is_disk_full = false;
    still_clock_begin();
}

static void
a_write_does_not_wait_for_targets_that_refuse_their_file(void)
{
    use_small_disk();
    begin_with_two_targets();
    write_redirected();
    backup_answer(backup_await_redirected(to_backup), REFUSED, CAUSE_UNSUPPORTED);
    backup_answer(backup_await_redirected(to_other), REFUSED, CAUSE_UNSUPPORTED);
    is_disk_full = true;
    change(PUT, DIRECTORY "/b.bin", "", 0);
    end();
}

/* The router does not commit the release, because the write has the lock of the path. */
static void
a_write_does_not_wait_for_the_release_that_it_blocks(void)
{
    use_small_disk();
    begin_before_the_release();
    is_disk_full = true;
    send_change(PUT, FILE_PATH, "", 0);
    await_turn();
    check(!journal_receive_soon(to_router)); /* the release seems to free the space */
    still_clock_pass_ms(2000);
    pass_until(to_router, COMMITTED);
    end();
}

static const struct test tests[] = {
    { "no place gives content up before a target has hashed it",
        no_place_gives_content_up_before_a_target_has_hashed_it },
    { "a refusing target does not delay the release",
        a_refusing_target_does_not_delay_the_release },
    { "a second target does not repeat the release", a_second_target_does_not_repeat_the_release },
    { "a second holder does not repeat the recall", a_second_holder_does_not_repeat_the_recall },
    { "a holder keeps the content until the recall is durable",
        a_holder_keeps_the_content_until_the_recall_is_durable },
    { "a stop drops the requests that wait", a_stop_drops_the_requests_that_wait },
    { "config apply is busy until its results are durable",
        config_apply_is_busy_until_its_results_are_durable },
    { "a map follows a directory that is being renamed",
        a_map_follows_a_directory_that_is_being_renamed },
    { "a slow map brings no removed directory back", a_slow_map_brings_no_removed_directory_back },
    { "a vanished file is no longer redirected", a_vanished_file_is_no_longer_redirected },
    { "a file on the primary needs no recall", a_file_on_the_primary_needs_no_recall },
    { "a held file stays a finding if its prune is interrupted",
        a_held_file_stays_a_finding_if_its_prune_is_interrupted },
    { "the removal of a stray file spares a new file",
        the_removal_of_a_stray_file_spares_a_new_file },
    { "a write does not wait for the release that it blocks",
        a_write_does_not_wait_for_the_release_that_it_blocks },
    { "a write does not wait for targets that refuse their file",
        a_write_does_not_wait_for_targets_that_refuse_their_file },
};

TEST_MAIN(tests)
