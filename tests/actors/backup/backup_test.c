/* The four rules of backup.h, in a directory. The test acts as the journal and the reader. */

#include "actors/backup/backup.h"

#include "actors/backup/manifest.h"
#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/memory.h"
#include "tests/check.h"

#include <sys/file.h>

#define WORKSPACE "7d1c1e5a-0000-4000-8000-000000000001"

enum { TIMEOUT_MS = 20000, HOUR_MS = 3600000, ROWS_MAX = 16 };

static char place[64];
static struct actor *backup;
static struct inbox *server;
static zsock_t *to_backup; /* sends to the backup */
static struct report report;

/* The messages of the backup so far. */
static struct received {
    uint64_t session, followed, cursor, saved;
    uint64_t resends, reports;
    uint64_t pull;   /* the ticket of an unanswered PULL */
    uint64_t offset; /* of that PULL */
    uint64_t failed; /* the position of a failed path of an earlier session */
    struct {
        bool has_ended, is_orphaned;
        enum outcome outcome;
    } rows[ROWS_MAX]; /* by position */
    bool is_open, is_down, was_accessed;
    enum outcome access;
    char read[8];
} received;
static uint64_t deadline_ms, series = 7;

/* ---- the server ----------------------------------------------------------------------------- */

static void
send_to_backup(struct message message, struct view bytes)
{
    struct body body;

    body_copy(&body, bytes);
    check(message_send(zsock_resolve(to_backup), view_of(""), &message, &body));
    deadline_ms = clock_ms() + TIMEOUT_MS;
}

static void
on_progress(const struct message_progress *progress, struct view results)
{
    struct message m;

    received.is_open = progress->state == PLACE_OPEN;
    received.is_down = progress->reason.length > 0;
    received.cursor = progress->cursor;
    received.saved = progress->saved;
    while (message_next(&results, &m)) {
        if (m.result.kind == RESULT_FAILED)
            received.failed = m.result.position;
        received.rows[m.result.position].has_ended = m.result.kind == RESULT_ROW;
        received.rows[m.result.position].is_orphaned = m.result.orphaned;
        received.rows[m.result.position].outcome = m.result.outcome;
    }
}

static void
receive(void)
{
    struct envelope *envelope = inbox_wait(server, -1, TIMEOUT_MS);
    const struct message *m;

    check(envelope && clock_ms() < deadline_ms);
    m = envelope_message(envelope);
    if (m->tag == FOLLOW) {
        received = (struct received){ .session = m->follow.session, .followed = m->follow.cursor };
        send_to_backup((struct message){ .tag = FEED,
                           .feed = { .session = received.session,
                               .series = series,
                               .cursor = received.followed } },
            view_of(""));
    }
    if (m->tag == PULL && m->pull.kind == PULL_CONTENT) {
        received.pull = m->pull.ticket;
        received.offset = m->pull.offset;
    }
    if (m->tag == PULL && (m->pull.kind == PULL_PRESENCE || m->pull.kind == PULL_VERIFICATION))
        send_to_backup((struct message){ .tag = PIECE, .piece.ticket = m->pull.ticket },
            view_of(""));
    if (m->tag == ACCESSED) {
        received.was_accessed = true;
        received.access = m->accessed.outcome;
        snprintf(received.read, sizeof received.read, "%.*s",
            VIEW(body_view(envelope_body(envelope))));
    }
    received.resends += m->tag == RESEND;
    received.reports += m->tag == PROGRESS;
    if (m->tag == PROGRESS)
        on_progress(&m->progress, body_view(envelope_body(envelope)));
    envelope_close(&envelope);
}

static void
start(void)
{
    struct bytes known = { NULL, 0, 0 };

    received = (struct received){ .session = 0 };
    server = inbox_open("server");
    backup = actor_start(&backup_actor, "backup/0",
        &(struct backup_args){ .kind = backend_kind_find("local"),
            .backend = { .name = "b1", .place = place },
            .indexes = "",
            .relay = "server",
            .piece_bytes = 4096 },
        &report);
    to_backup = zsock_new_push(">inproc://knarr/backup/0");
    check(backup && to_backup);
    message_append(&(struct message){ .tag = PLACE_FACT, .place_fact.name = view_of("b1") },
        &known);
    send_to_backup((struct message){ .tag = ASSIGN,
                       .assign = { .session = 1,
                           .name = view_of("b1"),
                           .receives = true,
                           .marker = view_of(WORKSPACE "\nworkspace " WORKSPACE "\nrole primary\n"
                                                       "life 8a1f0c2299d3b5e7 0\n") } },
        bytes_view(&known));
    bytes_free(&known);
    send_to_backup(
        (struct message){ .tag = TUNE,
            .tune = { .window_bytes = 1 << 20, .interval_ms = HOUR_MS, .quarantine_ms = HOUR_MS } },
        view_of(""));
    while (!received.is_open && !received.is_down)
        receive();
}

static void
stop(void)
{
    actor_stop(&backup);
    zsock_destroy(&to_backup);
    inbox_close(&server);
}

static void
offer_row(struct message_item row, const char *content, struct message_offer m)
{
    struct item item = { .row = row };
    struct bytes packed = { NULL, 0, 0 };
    uint8_t hash[CONTENT_HASH_BYTES];

    if (content) {
        content_hash_of(view_of(content), hash);
        item.row.hash = content_hash_view(hash);
        item.row.size = strlen(content);
    }
    item_pack(&item, &packed);
    m.session = received.session;
    m.item = bytes_view(&packed);
    send_to_backup((struct message){ .tag = OFFER, .offer = m }, view_of(m.inlined ? content : ""));
    send_to_backup((struct message){ .tag = OFFERED,
                       .offered = { .session = received.session,
                           .position = row.position,
                           .is_last = true,
                           .seq = row.seq,
                           .wall_ns = 1 } },
        view_of(""));
    bytes_free(&packed);
}

static struct message_item
row_at(uint64_t position, const char *path, uint64_t kind)
{
    return (struct message_item){ .path = view_of(path),
        .position = position,
        .seq = position,
        .kind = kind,
        .mode = 0644,
        .mtime_ns = 1000000000 };
}

/* Without content, the row is a tombstone. */
static void
offer(uint64_t position, const char *path, const char *content, struct message_offer m)
{
    offer_row(row_at(position, path, content ? PUT : REMOVE), content, m);
}

static const struct message_offer plain, inlined = { .inlined = true },
                                         moved = { .inlined = true, .moved = true };

static enum outcome
result_of(uint64_t position)
{
    while (!received.rows[position].has_ended)
        receive();
    return received.rows[position].outcome;
}

/* False: the row has ended without a transfer. */
static bool
pulls(uint64_t position, const char *path, const char *content)
{
    received.pull = 0;
    offer(position, path, content, plain);
    while (!received.pull && !received.rows[position].has_ended)
        receive();
    return received.pull != 0;
}

static void
supply(const char *content)
{
    send_to_backup((struct message){ .tag = PIECE,
                       .piece = { .ticket = received.pull, .size = strlen(content) } },
        view_of(content));
}

static enum outcome
ask(uint64_t kind, const char *path)
{
    send_to_backup((struct message){ .tag = ACCESS,
                       .access = { .kind = kind, .path = view_of(path), .limit = 7 } },
        view_of(""));
    for (received.was_accessed = false; !received.was_accessed;)
        receive();
    return received.access;
}

/* ---- the place ------------------------------------------------------------------------------ */

static bool
shell(const char *what)
{
    char *command = memory_print("cd %s && %s", place, what);
    const bool is_true = system(command) == 0;

    free(command);
    return is_true;
}

/* The state that a start after a crash would find. */
static bool
manifest_says(const char *path, uint64_t position, enum item_state state)
{
    struct blocking reader = { .kind = backend_kind_find("local") };
    struct manifest manifest = { .index = NULL };
    struct item item = { .path = NULL };
    bool is_equal;

    check(reader.kind->open(&reader.backend,
              &(struct backend_args){ .name = "b1", .place = place, .is_reader = true },
              &report) == DONE);
    check(manifest_open(&manifest, reader, NULL, &report) == DONE);
    is_equal = manifest_get(&manifest, path, &item) && item.row.position == position &&
        item.row.state == state;
    item_fini(&item);
    manifest_close(&manifest);
    reader.kind->close(&reader.backend);
    return is_equal;
}

/* Row 1 is the file /a with the content "old". */
static void
begin(void)
{
    check(mkdtemp(strcpy(place, "/tmp/knarr-backup-XXXXXX")));
    start();
    check(received.is_open);
    offer(1, "/a", "old", inlined);
    check(result_of(1) == DONE && received.cursor == 1 && shell("grep -qx old a"));
}

/* Row 2 has brought /b with the content "new", but no flush has followed. /cached is that file. */
static void
begin_with_unflushed_file(void)
{
    begin();
    check(pulls(2, "/b", "new"));
    stop();
    check(shell("printf new >b && chmod 644 b && touch -d @1 b && ln b cached"));
    start();
}

static void
end(void)
{
    stop();
    fault_plan(NULL);
    check(shell("rm -r \"$PWD\""));
}

/* ---- tests ---------------------------------------------------------------------------------- */

static void
overlapping_rows_keep_their_order_and_other_rows_overtake(void)
{
    begin();
    check(pulls(2, "/d/f", "slow"));
    offer(3, "/d/f", NULL, plain);
    offer(4, "/d", "file", inlined);
    offer(5, "/other", "fast", inlined);
    check(result_of(5) == DONE && received.cursor == 1);
    check(!received.rows[3].has_ended && !received.rows[4].has_ended);
    supply("slow");
    check(result_of(2) == DONE && result_of(3) == DONE && result_of(4) == DONE);
    check(received.cursor == 5 && shell("grep -qx file d"));
    end();
}

static void
the_saved_cursor_passes_a_failed_row_only_with_the_failed_path(void)
{
    begin();
    check(pulls(2, "/b", "new"));
    supply("bad");
    while (received.saved < 2)
        receive();
    check(manifest_says("/b", 2, ITEM_FAILED));
    stop();
    start();
    check(received.followed == 2 && received.failed == 2);
    end();
}

static void
only_a_copy_with_the_right_hash_replaces_a_transfer(void)
{
    begin();
    check(!pulls(2, "/b", "old") && result_of(2) == DONE && shell("grep -qx old b"));
    check(shell("printf bad | tee a >b && touch -d @1 a b"));
    check(pulls(3, "/c", "old"));
    supply("old");
    check(result_of(3) == DONE && shell("grep -qx old c"));
    end();
}

static void
the_old_name_stays_while_the_new_name_has_failed(void)
{
    begin();
    offer(2, "/way", "file", inlined);
    check(!pulls(3, "/way/b", "old") && result_of(3) == RETRY);
    offer(4, "/a", NULL, (struct message_offer){ .moved = true });
    check(result_of(4) == RETRY && shell("grep -qx old a"));
    offer(5, "/way", NULL, plain);
    check(!pulls(6, "/way/b", "old") && result_of(6) == DONE);
    offer(7, "/a", NULL, (struct message_offer){ .moved = true });
    check(result_of(7) == DONE && shell("test ! -e a && grep -qx old way/b"));
    end();
}

static void
needed_content_survives_a_new_file_at_its_old_name(void)
{
    begin();
    offer(2, "/way", "file", inlined);
    check(!pulls(3, "/way/b", "old") && result_of(3) == RETRY);
    offer(4, "/a", "new", moved);
    check(result_of(4) == DONE && shell("grep -qx new a"));
    offer(5, "/way", NULL, plain);
    check(!pulls(6, "/way/b", "old") && shell("grep -qx old way/b"));
    end();
}

/* A crash or a full disk may keep the newest file out of the manifest. */
static void
needed_content_survives_without_its_item(void)
{
    begin();
    check(shell("printf newer > a"));
    offer(2, "/way", "file", inlined);
    check(!pulls(3, "/way/b", "newer") && result_of(3) == RETRY);
    offer(4, "/a", NULL, (struct message_offer){ .moved = true });
    check(result_of(4) == RETRY && shell("grep -qx newer a"));
    end();
}

static const struct clock_source *real_clock;
static _Atomic uint64_t skipped_ms;

static uint64_t
skipping_ns(void)
{
    return real_clock->monotonic_ns() + skipped_ms * 1000000;
}

static void
a_small_file_after_a_pause_waits_for_no_other_row(void)
{
    const struct clock_source skipping = { skipping_ns, clock_source->wall_ns };

    real_clock = clock_source;
    clock_source = &skipping;
    begin();
    while (received.saved < 1)
        receive();
    send_to_backup((struct message){ .tag = TUNE,
                       .tune = { .window_bytes = 1 << 20,
                           .flush_delay_ms = HOUR_MS,
                           .flush_items = ROWS_MAX } },
        view_of(""));
    skipped_ms = HOUR_MS;
    offer(2, "/b", "alone", inlined);
    while (!shell("grep -qsx alone b"))
        check(clock_ms() < deadline_ms);
    end();
    clock_source = real_clock;
}

static void
wrong_bytes_never_replace_a_copy(void)
{
    static const char *const wrong[] = { "bad", "ne", "newer", "" };

    begin();
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        check(pulls(2 + i, "/a", "new"));
        supply(wrong[i]);
        check(result_of(2 + i) != DONE && shell("grep -qx old a"));
    }
    end();
}

static void
a_row_is_in_the_manifest_before_its_file_changes(void)
{
    begin();
    check(pulls(2, "/a", "new"));
    check(manifest_says("/a", 2, ITEM_ANNOUNCED) && shell("grep -qx old a"));
    end();
}

static void
a_row_of_an_earlier_session_is_dropped(void)
{
    begin();
    received.session--;
    offer(2, "/a", NULL, plain);
    received.session++;
    offer(3, "/b", "new", inlined);
    check(result_of(3) == DONE && shell("grep -qx old a"));
    end();
}

static void
a_comparison_removes_no_unknown_file(void)
{
    begin();
    check(shell("printf foreign >b"));
    offer(2, "/b", NULL, (struct message_offer){ .checks = true });
    check(result_of(2) == DONE && shell("grep -qx foreign b"));
    end();
}

static void
a_place_whose_flush_fails_is_down(void)
{
    begin();
    stop();
    fault_plan("call=syncfs do=EIO");
    start();
    check(received.is_down && !received.is_open);
    end();
}

static void
a_place_opens_only_after_its_other_writer_has_ended(void)
{
    int other;

    begin();
    stop();
    other = open(place, O_RDONLY | O_DIRECTORY);
    check(other >= 0 && flock(other, LOCK_EX) == 0);
    start();
    check(received.is_down && !received.session);
    close(other);
    while (!received.is_open)
        receive();
    end();
}

static void
a_proxy_reads_copies_but_changes_none(void)
{
    begin();
    check(ask(REMOVE, "/a") == REFUSED && ask(ACCESS_READ, "/none") == REFUSED);
    check(ask(ACCESS_READ, "/a") == DONE && strcmp(received.read, "old") == 0);
    end();
}

static void
the_place_of_another_workspace_is_not_read(void)
{
    begin();
    stop();
    check(shell("sed -i 's/^workspace 7/workspace 8/' .knarr-place"));
    start();
    check(received.is_down && ask(ACCESS_READ, "/a") == RETRY && !received.read[0]);
    end();
}

/* After a failed flush, a disk's cache may show bytes that the disk lacks. */
static void
a_comparison_writes_an_unflushed_file_again(void)
{
    begin_with_unflushed_file();
    offer(2, "/b", "new", (struct message_offer){ .checks = true });
    check(result_of(2) == DONE && shell("grep -qx new b && test ! b -ef cached"));
    end();
}

static void
a_rename_writes_an_unflushed_file_again(void)
{
    begin_with_unflushed_file();
    check(!pulls(3, "/a/blocked", "new") && result_of(3) == RETRY);
    offer(4, "/b", NULL, (struct message_offer){ .moved = true });
    check(result_of(4) == RETRY);
    check(!pulls(5, "/c", "new") && shell("grep -qx new c && test ! c -ef cached"));
    check(!pulls(6, "/b", "new") && shell("grep -qx new b && test ! b -ef cached"));
    end();
}

/* A crash may come between the release of moved content and the next segment. */
static void
an_item_without_its_file_keeps_no_content(void)
{
    begin();
    check(!pulls(2, "/b", "old") && !pulls(3, "/a/blocked", "old") && result_of(3) == RETRY);
    offer(4, "/a", "new", moved);
    check(result_of(4) == DONE && shell("rm .knarr-prior/*"));
    offer(5, "/b", "new", moved);
    check(result_of(5) == DONE && shell("grep -qx old .knarr-prior/*"));
    end();
}

static void
needed_content_survives_a_rename_that_the_catalog_has_forgotten(void)
{
    struct message_item replacement = row_at(3, "/a", PUT);

    replacement.seq = 1; /* with a higher number, the whole point would keep the content anyway */
    begin();
    stop();
    series++;
    start();
    check(!pulls(2, "/a/blocked", "old") && result_of(2) == RETRY);
    offer_row(replacement, "new", inlined);
    check(result_of(3) == DONE && shell("grep -qx old .knarr-prior/*"));
    end();
}

static void
a_new_place_opens_only_with_a_durable_marker(void)
{
    check(mkdtemp(strcpy(place, "/tmp/knarr-backup-XXXXXX")));
    fault_plan("call=syncfs do=EIO");
    start();
    stop();
    check(shell("test -s .knarr-place"));
    fault_plan("call=write do=ENOSPC");
    start();
    check(received.is_down && !received.session);
    end();
}

/* Any other result takes the file from the list of held files. */
static void
a_file_without_a_row_is_reported_with_each_offer(void)
{
    begin();
    for (int i = 0; i < 2; i++) {
        received.rows[2].has_ended = false;
        offer_row(row_at(2, "/a", NO_ROW), NULL, plain);
        check(result_of(2) == DONE && received.rows[2].is_orphaned && shell("grep -qx old a"));
    }
    end();
}

/* An append in place would keep the old attributes. */
static void
an_append_with_other_attributes_brings_the_whole_file(void)
{
    const struct message_offer appended = { .appended = true };
    struct message_item row = row_at(3, "/a", PUT);

    begin();
    offer(2, "/a", "older", appended);
    while (!received.pull)
        receive();
    check(received.offset == 3);
    supply("er");
    check(result_of(2) == DONE);
    row.label = 1;
    offer_row(row, "older still", appended);
    for (received.pull = 0; !received.pull;)
        receive();
    check(received.offset == 0);
    end();
}

/* A failed row holds the whole point at row 1. Then the change 3 renames /a to /b, without a prior. */
static void
begin_with_rename_after_whole_point(void)
{
    struct message_item tombstone = row_at(4, "/a", REMOVE);

    begin();
    check(pulls(2, "/failed", "new"));
    supply("bad");
    while (received.saved < 2)
        receive();
    check(!pulls(3, "/b", "old") && result_of(3) == DONE);
    tombstone.seq = 3;
    offer_row(tombstone, NULL, (struct message_offer){ .moved = true });
    check(result_of(4) == DONE && shell("test ! -e a && test ! -e .knarr-prior"));
}

static void
the_whole_point_keeps_a_renamed_file_through_new_rules_and_keys(void)
{
    static const struct {
        uint64_t seq;
        bool is_excluded;
        const char *content;
    } rows[] = {
        { 3, true, "old" },        /* a migration evicts the copy */
        { 5, true, "old" },        /* a new mode brings the file under a new rule */
        { 3, false, "other key" }, /* a new key changes the hash */
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct message_item row = row_at(5, "/b", PUT);

        begin_with_rename_after_whole_point();
        row.seq = rows[i].seq;
        row.excluded = rows[i].is_excluded;
        offer_row(row, rows[i].content,
            (struct message_offer){ .evicts = row.seq == 3, .inlined = !row.excluded });
        check(result_of(5) == DONE && shell("! grep -qsx old b && grep -qx old .knarr-prior/*"));
        end();
    }
}

/* Wait for a round without rows, at a time when any news is due. */
static void
run_due_round(void)
{
    const uint64_t reports = received.reports;

    send_to_backup((struct message){ .tag = RETRY_NOW }, view_of(""));
    send_to_backup((struct message){ .tag = OFFERED,
                       .offered = { .session = received.session, .position = received.cursor } },
        view_of(""));
    while (received.reports == reports)
        receive();
}

/* Wait until a segment has the cursor, and remember the names of all segments. */
static void
note_segments(uint64_t cursor)
{
    while (received.saved < cursor)
        receive();
    check(shell("ls .knarr-manifest >segments"));
}

static bool
has_new_segment(void)
{
    for (int i = 0; i < 4; i++)
        run_due_round();
    return !shell("ls .knarr-manifest | cmp -s - segments");
}

static void
a_freed_prior_causes_no_segment(void)
{
    begin();
    offer(2, "/a", "new", inlined);
    note_segments(2);
    while (shell("grep -qsx old .knarr-prior/*"))
        check(clock_ms() < deadline_ms);
    check(!has_new_segment());
    end();
}

/* Answer the next RESEND with a row of /b, and wait for its PULL. */
static void
resend(uint64_t position)
{
    while (received.resends == 0)
        receive();
    check(--received.resends == 0);
    received.rows[position].has_ended = false;
    offer(position, "/b", "new", (struct message_offer){ .resent = true });
    for (received.pull = 0; !received.pull;)
        receive();
}

static void
a_repeated_failure_causes_no_segment_but_a_newer_row_does(void)
{
    begin();
    check(pulls(2, "/b", "new"));
    supply("bad");
    note_segments(2);
    for (int i = 0; i < 3; i++) {
        resend(2);
        supply("bad");
        check(result_of(2) != DONE && !has_new_segment());
    }
    resend(3);
    check(manifest_says("/b", 3, ITEM_ANNOUNCED));
    end();
}

static const struct test tests[] = {
    { "a freed prior causes no segment", a_freed_prior_causes_no_segment },
    { "a repeated failure causes no segment, but a newer row does",
        a_repeated_failure_causes_no_segment_but_a_newer_row_does },
    { "the whole point keeps a renamed file through new rules and keys",
        the_whole_point_keeps_a_renamed_file_through_new_rules_and_keys },
    { "a proxy reads copies, but changes none", a_proxy_reads_copies_but_changes_none },
    { "the place of another workspace is not read", the_place_of_another_workspace_is_not_read },
    { "overlapping rows keep their order, and other rows overtake",
        overlapping_rows_keep_their_order_and_other_rows_overtake },
    { "the saved cursor passes a failed row only with the failed path",
        the_saved_cursor_passes_a_failed_row_only_with_the_failed_path },
    { "only a copy with the right hash replaces a transfer",
        only_a_copy_with_the_right_hash_replaces_a_transfer },
    { "the old name stays while the new name has failed",
        the_old_name_stays_while_the_new_name_has_failed },
    { "needed content survives a new file at its old name",
        needed_content_survives_a_new_file_at_its_old_name },
    { "needed content survives without its item", needed_content_survives_without_its_item },
    { "a small file after a pause waits for no other row",
        a_small_file_after_a_pause_waits_for_no_other_row },
    { "wrong bytes never replace a copy", wrong_bytes_never_replace_a_copy },
    { "a row is in the manifest before its file changes",
        a_row_is_in_the_manifest_before_its_file_changes },
    { "a row of an earlier session is dropped", a_row_of_an_earlier_session_is_dropped },
    { "a comparison removes no unknown file", a_comparison_removes_no_unknown_file },
    { "a place whose flush fails is down", a_place_whose_flush_fails_is_down },
    { "a place opens only after its other writer has ended",
        a_place_opens_only_after_its_other_writer_has_ended },
    { "a comparison writes an unflushed file again", a_comparison_writes_an_unflushed_file_again },
    { "a rename writes an unflushed file again", a_rename_writes_an_unflushed_file_again },
    { "an item without its file keeps no content", an_item_without_its_file_keeps_no_content },
    { "needed content survives a rename that the catalog has forgotten",
        needed_content_survives_a_rename_that_the_catalog_has_forgotten },
    { "a new place opens only with a durable marker",
        a_new_place_opens_only_with_a_durable_marker },
    { "a file without a row is reported with each offer",
        a_file_without_a_row_is_reported_with_each_offer },
    { "an append with other attributes brings the whole file",
        an_append_with_other_attributes_brings_the_whole_file },
};

TEST_MAIN(tests)
