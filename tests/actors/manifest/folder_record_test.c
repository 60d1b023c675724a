/* The record of the watched folders: its file, which record is the newest, and a time before a loss. */

#include "actors/manifest/folder_record.h"

#include "tests/check.h"

#include <stdio.h>

static struct bytes
file_with(size_t alarm_count)
{
    [[gnu::cleanup(bytes_free)]] struct bytes alarms = {};
    [[gnu::cleanup(bytes_free)]] struct bytes homes = {};
    [[gnu::cleanup(bytes_free)]] struct bytes packed = {};
    const uint64_t now_ns = UINT64_C(1) << 60;

    for (size_t i = 0; i < alarm_count; i++) {
        char path[64];

        snprintf(path, sizeof path, "/default/resources/folder-%zu", i);
        packed_alarms_append(&alarms,
            &(struct message_alarm){ .path = view_of(path),
                .undo_ns = now_ns + i,
                .end_ns = now_ns,
                .lost = 100'000 });
    }
    message_append(
        &(struct message){ .tag = FOLDER_HOME, .folder_home = { view_of("/a/b"), 7, 2 } }, &homes);
    packed = folder_record_pack(&(struct folder_record){ .head = { .seq = 5, .made_ns = now_ns },
        .alarms = bytes_view(&alarms),
        .homes = bytes_view(&homes) });
    return folder_record_pack_file(bytes_view(&packed));
}

static void
a_file_of_any_length_gives_its_alarms_and_homes_back(void)
{
    for (size_t count = 0; count <= 200; count++) {
        [[gnu::cleanup(bytes_free)]] struct bytes file = file_with(count);
        struct folder_record record = folder_record_parse_file(bytes_view(&file));
        struct message_folder_home home;
        struct message_alarm alarm;
        size_t found = 0;

        check(file.length % FOLDER_FILE_BYTES == 0 && record.head.seq == 5);
        check(count > 30 || file.length == FOLDER_FILE_BYTES);
        for (; packed_alarms_next(&record.alarms, &alarm); found++)
            check(alarm.undo_ns - alarm.end_ns == found);
        check(found == count);
        check(packed_homes_next(&record.homes, &home) && home.machine == 7 && home.disk_depth == 2);
        check(record.homes.length == 0);
    }
}

static void
a_torn_file_is_no_record(void)
{
    [[gnu::cleanup(bytes_free)]] struct bytes file = file_with(1);

    for (size_t at = 0; at < file.length; at += 31) {
        file.at[at] ^= 1;
        check(folder_record_parse_file(bytes_view(&file)).head.made_ns == 0);
        file.at[at] ^= 1;
        check(folder_record_parse_file((struct view){ file.at, at }).alarms.length == 0);
    }
}

static void
newer_changes_count_before_a_later_time(void)
{
    const struct folder_record none = {};
    const struct folder_record raised = { .head = { .seq = 9, .made_ns = 100 } };
    const struct folder_record accepted = { .head = { .seq = 9, .made_ns = 101 } };
    const struct folder_record snapshot = { .head = { .seq = 3, .made_ns = 200 } };

    check(folder_record_is_newer(&raised, &none) && !folder_record_is_newer(&none, &none));
    check(folder_record_is_newer(&accepted, &raised));
    check(folder_record_is_newer(&raised, &snapshot));
}

static void
an_earlier_state_shows_only_the_losses_before_it(void)
{
    static const struct {
        uint64_t earlier_ns, at_ns;
        uint64_t undo_ns; /* of the alarm that remains; or 0 */
        bool overwrites;
    } rows[] = {
        { 0, UINT64_MAX, 200, true },
        { 0, 201, 200, true },
        { 0, 200, 0, true },
        { 100, 201, 200, true },
        { 100, 200, 100, false },
        { 100, 100, 0, true },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct message_alarm alarm = { .undo_ns = 200,
            .end_ns = 300,
            .earlier_ns = rows[i].earlier_ns,
            .overwrites = true };

        check((alarm_cut_at(&alarm, rows[i].at_ns) ? alarm.undo_ns : 0) == rows[i].undo_ns);
        check(alarm.overwrites == rows[i].overwrites);
    }
}

static const struct test tests[] = {
    { "a file of any length gives its alarms and homes back",
        a_file_of_any_length_gives_its_alarms_and_homes_back },
    { "a torn file is no record", a_torn_file_is_no_record },
    { "newer changes count before a later time", newer_changes_count_before_a_later_time },
    { "an earlier state shows only the losses before it",
        an_earlier_state_shows_only_the_losses_before_it },
};

TEST_MAIN(tests)
