/* The manifest in a directory: a new start, damage, and the compaction. */

#include "actors/manifest/manifest.h"

#include "actors/manifest/history.h"
#include "base/memory.h"
#include "conf/conf.h"
#include "tests/check.h"

#include <inttypes.h>

#define SEGMENTS "place" MANIFEST_DIRECTORY

enum { SERIES = 7 };

static char directory[64], root[80], index_directory[80];
static struct blocking place;
static struct manifest manifest;
static struct item found;
static struct report report;

static void
run(const char *what)
{
    char *command = memory_print("cd %s && %s", directory, what);

    check(system(command) == 0);
    free(command);
}

static void
reopen_after(const char *command)
{
    manifest_close(&manifest);
    run(command);
    check(manifest_open(&manifest, place, index_directory, &report) == DONE);
}

static void
begin(void)
{
    check(mkdtemp(strcpy(directory, "/tmp/knarr-manifest-XXXXXX")));
    snprintf(root, sizeof root, "%s/place", directory);
    snprintf(index_directory, sizeof index_directory, "%s/index", directory);
    place.kind = backend_kind_find("local");
    check(place.kind->open(&place.backend, &(struct backend_args){ .name = "b1", .place = root },
              &report) == DONE);
    reopen_after("mkdir index");
    check(manifest.head.series == 0);
    manifest.head.series = SERIES;
}

static void
end(void)
{
    item_fini(&found);
    manifest_close(&manifest);
    place.kind->close(&place.backend);
    run("rm -r \"$PWD\"");
}

static char *
path_of(uint64_t file)
{
    static char path[32];

    snprintf(path, sizeof path, "/%06" PRIu64, file);
    return path;
}

static void
note(uint64_t file, uint64_t position, enum item_state state)
{
    struct item item = { .path = path_of(file),
        .row = { .position = position,
            .seq = position,
            .state = state,
            .hash = view_of("the 32 bytes of the file's hash.") } };

    item.row.path = view_of(item.path);
    item.copy = item_copy(&item, (struct fingerprint){ .size = 1, .hash = { 1 } });
    if (state == ITEM_ANNOUNCED)
        manifest_announce(&manifest, &item);
    else
        manifest_put(&manifest, &item, 0);
}

/* As in rounds.c. Returns the bytes of the segment. */
static uint64_t
run_round(void)
{
    const uint64_t before = manifest.indexed.unsaved_bytes;

    manifest_begin_compaction(&manifest, false);
    check(manifest_write(&manifest, place, NULL, 1, &report) == DONE);
    manifest_compact(&manifest, false);
    manifest_flushing(&manifest);
    manifest_flushed(&manifest);
    return manifest.indexed.unsaved_bytes - before;
}

/* Segment n has file n and cursor n. */
static void
write_segments(uint64_t first, uint64_t last)
{
    for (uint64_t n = first; n <= last; n++) {
        note(n, n, ITEM_APPLIED);
        manifest_flushing(&manifest);
        manifest_flushed(&manifest);
        manifest.head.cursor = n;
        run_round();
    }
}

static void
save(void)
{
    check(manifest_save(&manifest, &report) == DONE);
    manifest_remove_obsolete(&manifest, place, 1);
}

static bool
has(uint64_t file)
{
    return manifest_get(&manifest, path_of(file), &found);
}

static bool
ends_at(uint64_t last)
{
    for (uint64_t n = 1; n <= last; n++)
        if (!has(n) || found.copy.seq != n)
            return false;
    return !has(last + 1) && manifest.head.series == SERIES && manifest.head.cursor == last;
}

static void
a_start_with_an_index_reads_only_the_later_segments(void)
{
    begin();
    write_segments(1, 3);
    save();
    write_segments(4, 5);
    reopen_after("rm " SEGMENTS "/*2");
    check(ends_at(5));
    end();
}

static void
a_lost_index_is_built_again(void)
{
    begin();
    write_segments(1, 3);
    save();
    reopen_after("rm index/*");
    check(ends_at(3));
    end();
}

static enum outcome
list_without_second(struct backend *backend, struct fiber *fiber, const struct listing *listing,
    struct names *names, struct report *why)
{
    const enum outcome outcome =
        backend_kind_find("local")->list(backend, fiber, listing, names, why);

    check(names->count == 3);
    free(names->at[1].name);
    names->at[1] = names->at[--names->count];
    return outcome;
}

static void
a_segment_that_the_listing_lacks_is_no_gap(void)
{
    struct backend_kind lagging = *backend_kind_find("local");

    begin();
    write_segments(1, 3);
    lagging.list = list_without_second;
    place.kind = &lagging;
    reopen_after("rm index/*");
    check(ends_at(3));
    end();
}

static struct withheld {
    uint64_t first, last; /* segments */
    enum cause cause;
} withheld;

static enum outcome
read_unless_withheld(struct backend *backend, struct fiber *fiber, struct reading *reading,
    struct report *why)
{
    const uint64_t number = strtoull(strrchr(reading->path, '/') + 1, NULL, 16);

    if (number >= withheld.first && number <= withheld.last)
        return report_set(why, REFUSED, withheld.cause, "b1: withheld");
    return backend_kind_find("local")->read(backend, fiber, reading, why);
}

static void
withhold(uint64_t first, uint64_t last, enum cause cause)
{
    static struct backend_kind kind;

    withheld = (struct withheld){ first, last, cause };
    kind = *backend_kind_find("local");
    kind.read = read_unless_withheld;
    place.kind = &kind;
}

static void
rewrite(void)
{
    check(manifest.has_gap);
    manifest.head.series = SERIES;
    run_round();
    run_round();
    check(!manifest.has_gap);
}

static void
an_archived_manifest_is_written_again_from_the_index(void)
{
    for (int restarts = 0; restarts < 2; restarts++) {
        begin();
        write_segments(1, 3);
        save();
        write_segments(4, 5);
        withhold(1, 3, CAUSE_ARCHIVED);
        if (restarts)
            reopen_after("true");
        else
            manifest_check(&manifest, place);
        check(manifest.head.series == (restarts ? 0 : SERIES) && !manifest.refusal.text[0]);
        rewrite();
        reopen_after("rm index/*");
        check(ends_at(5));
        end();
    }
}

static void
an_archived_manifest_stays_if_no_index_exists(void)
{
    begin();
    write_segments(1, 3);
    withhold(2, 2, CAUSE_ARCHIVED);
    manifest_close(&manifest);
    check(manifest_open(&manifest, place, NULL, &report) == REFUSED);
    check(report.cause == CAUSE_ARCHIVED);
    end();
}

static void
a_denied_manifest_is_reported_and_written_again_once(void)
{
    begin();
    write_segments(1, 3);
    withhold(1, 99, CAUSE_NETWORK);
    manifest_check(&manifest, place);
    check(!manifest.has_gap && !manifest.refusal.text[0]);
    withhold(1, 99, CAUSE_PERMISSION_DENIED);
    manifest_check(&manifest, place);
    rewrite();
    manifest_check(&manifest, place);
    check(!manifest.has_gap && manifest.refusal.text[0]);
    withhold(1, 3, CAUSE_PERMISSION_DENIED);
    manifest_check(&manifest, place);
    check(!manifest.has_gap && !manifest.refusal.text[0]);
    end();
}

static void
a_torn_last_segment_is_written_again(void)
{
    for (int has_index = 0; has_index < 2; has_index++) {
        begin();
        write_segments(1, 2);
        if (has_index)
            save();
        write_segments(3, 4);
        reopen_after("truncate -s -5 " SEGMENTS "/*4");
        check(ends_at(3));
        write_segments(4, 5);
        reopen_after("rm index/*");
        check(ends_at(5));
        end();
    }
}

static void
a_gap_ends_the_series_until_a_compaction_is_complete(void)
{
    static const char *const damages[] = {
        "rm " SEGMENTS "/*3",
        "truncate -s 0 " SEGMENTS "/*3",
        "sed -i s/hash/HASH/ " SEGMENTS "/*3",
        "cp " SEGMENTS "/*2 " SEGMENTS "/*3",
    };

    for (size_t i = 0; i < sizeof damages / sizeof *damages; i++) {
        begin();
        write_segments(1, 1);
        save();
        write_segments(2, 5);
        reopen_after(damages[i]);
        check(manifest.head.series == 0 && has(2) && !has(3) && has(5));
        manifest.head.series = SERIES;
        run_round();
        save();
        reopen_after("true"); /* during the compaction */
        check(manifest.head.series == 0);
        manifest.head.series = SERIES;
        note(3, 3, ITEM_APPLIED);
        run_round();
        run_round();
        reopen_after("rm index/*");
        check(ends_at(5));
        end();
    }
}

static void
an_old_index_takes_no_leftover_segment_for_the_head(void)
{
    begin();
    write_segments(1, 1);
    check(manifest_save(&manifest, &report) == DONE);
    write_segments(2, 5);
    reopen_after("rm " SEGMENTS "/*2 " SEGMENTS "/*3");
    check(manifest.head.number == 5);
    end();
}

static void
the_index_follows_a_place_that_was_set_back(void)
{
    begin();
    write_segments(1, 2);
    write_segments(9, 9);
    save();
    reopen_after("cp -a index other && rm " SEGMENTS "/*3");
    check(ends_at(2) && !has(9));
    write_segments(3, 3);
    reopen_after("rm -r index && mv other index"); /* knows another third segment */
    check(ends_at(3) && !has(9));
    end();
}

/* Returns the bytes of the largest segment. */
static uint64_t
compaction(uint64_t count)
{
    uint64_t most = 0;

    begin();
    for (uint64_t n = 1; n < count; n++)
        note(n, n, ITEM_APPLIED);
    write_segments(count, count);
    manifest.has_secrets = true;
    while (manifest.head.first == 1) {
        const uint64_t bytes = run_round();

        most = bytes > most ? bytes : most;
        note(1, 1, ITEM_APPLIED);
        check(manifest.head.number < count);
    }
    save();
    reopen_after("rm index/* && test ! -e " SEGMENTS "/0000000000000001");
    check(ends_at(count));
    end();
    return most;
}

static void
a_compaction_keeps_all_items_and_its_segments_do_not_grow_with_their_number(void)
{
    check(compaction(5000) < compaction(500) * 11 / 10);
}

static void
a_result_is_written_only_after_the_flush_of_its_file(void)
{
    begin();
    note(1, 1, ITEM_ANNOUNCED);
    note(1, 1, ITEM_APPLIED);
    manifest_flushing(&manifest);
    run_round();
    reopen_after("true");
    check(has(1) && found.row.state == ITEM_ANNOUNCED && !found.copy.exists);
    end();
}

static void
a_forgotten_item_waits_for_the_next_segment(void)
{
    begin();
    write_segments(1, 1);
    save();
    manifest_forget(&manifest, path_of(1));
    manifest_flushing(&manifest);
    manifest_flushed(&manifest);
    check(!manifest_has_news(&manifest));
    write_segments(2, 2);
    reopen_after("rm -r index && mkdir index");
    check(!has(1) && has(2));
    end();
}

static void
an_announcement_keeps_the_copy_and_a_late_result_keeps_the_announcement(void)
{
    begin();
    write_segments(1, 1);
    note(1, 8, ITEM_ANNOUNCED);
    note(2, 2, ITEM_APPLIED);
    note(2, 9, ITEM_ANNOUNCED);
    run_round();
    run_round();
    reopen_after("true");
    for (uint64_t n = 1; n <= 2; n++) {
        check(has(n) && found.row.state == ITEM_ANNOUNCED && found.row.position == 7 + n);
        check(found.copy.exists && found.copy.seq == n);
    }
    end();
}

/* Write MANIFEST_REDONE with one applied row, as the redo of the intake log does. */
static void
write_redone(uint64_t file, uint64_t position)
{
    struct change put = { .kind = PUT, .path = MANIFEST_REDONE, .seq = 1, .mode = 0600 };
    struct bytes redone = { NULL, 0, 0 };

    message_append(&(struct message){ .tag = SEGMENT, .segment.number = manifest.head.number },
        &redone);
    note(file, position, ITEM_APPLIED);
    bytes_add(&redone, bytes_view(&manifest.fresh.items));
    put.size = redone.length;
    check(blocking_change(place, &put, redone.at, &report) == DONE);
    bytes_free(&redone);
}

static void
redone_rows_do_not_replace_those_of_a_later_segment(void)
{
    begin();
    write_segments(1, 1);
    write_redone(1, 8);
    reopen_after("true");
    check(has(1) && found.row.position == 8);
    note(1, 9, ITEM_FAILED);
    manifest_flushing(&manifest); /* a round of a full disk, without a segment */
    manifest_flushed(&manifest);
    run_round();
    reopen_after("test -e " SEGMENTS "/redone");
    check(has(1) && found.row.position == 9);
    end();
}

/* The summary decides whether a backup that returns has writes that nobody else has. */
static void
a_summary_does_not_leave_out_redone_rows_that_it_cannot_read(void)
{
    const struct change obstacle = { .kind = MKDIR,
        .path = MANIFEST_REDONE,
        .seq = 1,
        .mode = 0700 };
    struct manifest_summary summary;

    begin();
    write_segments(1, 1);
    check(manifest_summarize(place, NULL, &summary, &report) == DONE);
    check(blocking_change(place, &obstacle, NULL, &report) == DONE);
    check(manifest_summarize(place, NULL, &summary, &report) != DONE);
    end();
}

static enum outcome
fail_to_read(struct backend *, struct fiber *, struct reading *, struct report *failure)
{
    return report_set(failure, RETRY, CAUSE_NETWORK, "the line is down");
}

static void
a_manifest_without_months_gives_the_default_of_its_days(void)
{
    static const struct {
        struct keep_settings stored;
        uint64_t months;
    } rows[] = { { { 30, 0 }, KEEP_MONTHS }, { { 7, 0 }, 0 }, { { 7, 3 }, 3 } };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        begin();
        manifest.head.keep_days = rows[i].stored.days;
        manifest.head.keep_months = rows[i].stored.months;
        write_segments(1, 1);
        check(manifest_read_retention(place).days == rows[i].stored.days);
        check(manifest_read_retention(place).months == rows[i].months);
        end();
    }
}

static void
a_manifest_that_cannot_be_read_does_not_turn_versions_off(void)
{
    struct backend_kind failing;

    begin();
    write_segments(1, 1);
    failing = *place.kind;
    failing.read = fail_to_read;
    check(manifest_read_retention(place).days == 0);
    check(manifest_read_retention((struct blocking){ &failing, place.backend, NULL }).days ==
        KEEP_DAYS);
    end();
}

static void
garbage_is_an_empty_manifest(void)
{
    begin();
    write_segments(1, 3);
    save();
    reopen_after("cd " SEGMENTS " && for f in * redone x ffffffffffffffff; do seq 99 >$f; done");
    check(manifest.head.series == 0 && !has(1));
    end();
}

static void
an_illegal_path_is_dropped_despite_a_right_checksum(void)
{
    begin();
    manifest_announce(&manifest, &(struct item){ .row.path = view_of("/../out") });
    run_round();
    reopen_after("true");
    check(!manifest_get(&manifest, "/../out", &found));
    end();
}

/* This matters once the index is lost, which otherwise remembers when the place was plain. */
static void
an_old_row_without_a_mac_has_a_plain_hash(void)
{
    struct item old = {
        .row = { .kind = PUT, .seq = 1, .until = 2, .hash = view_of("hash"), .end_use_ns = 1 }
    };

    check(item_has_plain_hash(&old));
    old.row.mac = 1;
    check(!item_has_plain_hash(&old));
}

static void
replay(struct item item)
{
    struct bytes packed = { NULL, 0, 0 };

    item.row.path = view_of(item.path);
    item_pack(&item, &packed);
    check(index_replay(&manifest, bytes_view(&packed)) == packed.length);
    bytes_free(&packed);
}

/* A saved index has put off the review of the prior for good, because an old row needed it. */
static void
a_replay_reviews_a_prior_whose_row_has_got_a_new_hash(void)
{
    const struct item_search due = { ITEMS_TO_REVIEW, .number = 1 };
    char path[PRIOR_PATH_BYTES];
    struct item old = { .path = OLD_ROWS "/1",
        .row = { .origin = view_of("/a"),
            .end_use_ns = 1,
            .state = ITEM_APPLIED,
            .hash = view_of("the 32 bytes of the file's hash.") } };
    struct item prior = { .path = path,
        .row = { .kind = NO_ROW, .state = ITEM_APPLIED, .end_use_ns = 1 },
        .copy = item_copy(&old, (struct fingerprint){ .size = 1, .hash = { 1 } }) };

    begin();
    prior_path(prior.copy.hash, path);
    replay(old);
    replay(prior);
    catalog_item_postpone(manifest.index, path, INT64_MAX);
    replay(old);
    check(!manifest_first(&manifest, due, &found));
    old.row.hash = view_of("the 32 bytes of its hash, newly.");
    replay(old);
    check(manifest_first(&manifest, due, &found) && strcmp(found.path, path) == 0);
    end();
}

static const struct test tests[] = {
    { "an old row without a MAC has a plain hash", an_old_row_without_a_mac_has_a_plain_hash },
    { "a segment that the listing lacks is no gap", a_segment_that_the_listing_lacks_is_no_gap },
    { "a start with an index reads only the later segments",
        a_start_with_an_index_reads_only_the_later_segments },
    { "redone rows do not replace those of a later segment",
        redone_rows_do_not_replace_those_of_a_later_segment },
    { "a lost index is built again", a_lost_index_is_built_again },
    { "a torn last segment is written again", a_torn_last_segment_is_written_again },
    { "a gap ends the series until a compaction is complete",
        a_gap_ends_the_series_until_a_compaction_is_complete },
    { "an old index takes no leftover segment for the head",
        an_old_index_takes_no_leftover_segment_for_the_head },
    { "the index follows a place that was set back", the_index_follows_a_place_that_was_set_back },
    { "a compaction keeps all items, and its segments do not grow with their number",
        a_compaction_keeps_all_items_and_its_segments_do_not_grow_with_their_number },
    { "a result is written only after the flush of its file",
        a_result_is_written_only_after_the_flush_of_its_file },
    { "a forgotten item waits for the next segment", a_forgotten_item_waits_for_the_next_segment },
    { "an announcement keeps the copy, and a late result keeps the announcement",
        an_announcement_keeps_the_copy_and_a_late_result_keeps_the_announcement },
    { "an archived manifest is written again from the index",
        an_archived_manifest_is_written_again_from_the_index },
    { "an archived manifest stays if no index exists",
        an_archived_manifest_stays_if_no_index_exists },
    { "a denied manifest is reported and written again once",
        a_denied_manifest_is_reported_and_written_again_once },
    { "a replay reviews a prior whose row has got a new hash",
        a_replay_reviews_a_prior_whose_row_has_got_a_new_hash },
    { "a summary does not leave out redone rows that it cannot read",
        a_summary_does_not_leave_out_redone_rows_that_it_cannot_read },
    { "a manifest without months gives the default of its days",
        a_manifest_without_months_gives_the_default_of_its_days },
    { "a manifest that cannot be read does not turn versions off",
        a_manifest_that_cannot_be_read_does_not_turn_versions_off },
    { "garbage is an empty manifest", garbage_is_an_empty_manifest },
    { "an illegal path is dropped despite a right checksum",
        an_illegal_path_is_dropped_despite_a_right_checksum },
};

TEST_MAIN(tests)
