/* The log in a backup's place: its content after a crash, and the replay at the next open. */

#include "actors/manifest/intake_internal.h"

#include "actors/manifest/manifest.h"
#include "base/fault/fault.h"
#include "base/wal/wal.h"
#include "tests/check.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

static char place[64];
static const struct backend_kind *kind;
static struct backend *backend;
static struct backend_args args;
static struct intake *intake;
static struct report report;

/* ---- a place with a log --------------------------------------------------------------- */

static void
open_place(void)
{
    check(kind->open(&backend, &args, &report) == DONE);
    intake = intake_new(kind, backend, &args);
    check(intake);
}

static void
set_up(void)
{
    strcpy(place, "/tmp/knarr-intake-XXXXXX");
    check(mkdtemp(place));
    kind = backend_kind_find("local");
    args = (struct backend_args){ .name = "b1", .place = place };
    open_place();
}

static void
close_place(void)
{
    intake_free(&intake);
    kind->close(&backend);
}

/* Open the place like a new process. */
static enum outcome
reopen(void)
{
    close_place();
    open_place();
    return intake_redo(kind, backend, &args, &report);
}

static void
tear_down(void)
{
    char command[80];

    fault_plan(NULL);
    close_place();
    snprintf(command, sizeof command, "rm -rf '%s'", place);
    check(system(command) == 0);
}

static void
add(unsigned what, const char *path, const char *content)
{
    const struct message_item row = {
        .kind = what,
        .path = view_of(path),
        .size = strlen(content),
        .mode = what == MKDIR ? 0755 : 0644,
    };

    check(intake_add(intake, &row, view_of(content), &report) == DONE);
}

static enum outcome
commit(void)
{
    return intake_commit(intake, &(struct message_segment){ .number = 0 }, &report);
}

static void
log_put(const char *path, const char *content)
{
    add(PUT, path, content);
    check(commit() == DONE);
}

static const char *
full(const char *path)
{
    static char whole[160];

    snprintf(whole, sizeof whole, "%s%s", place, path);
    return whole;
}

static bool
holds(const char *path, const char *text)
{
    char bytes[64] = "";
    FILE *file = fopen(full(path), "r");
    size_t got;

    if (!file)
        return false;
    got = fread(bytes, 1, sizeof bytes - 1, file);
    fclose(file);
    return got == strlen(text) && strcmp(bytes, text) == 0;
}

static bool
stands(const char *path)
{
    return access(full(path), F_OK) == 0;
}

/* The offset of `bytes` in the log's first segment. */
static off_t
logged_at(int fd, const char *bytes)
{
    static char segment[64 << 10];
    const ssize_t got = pread(fd, segment, sizeof segment, 0);
    const char *at = got > 0 ? memmem(segment, (size_t) got, bytes, strlen(bytes)) : NULL;

    check(at);
    return at - segment;
}

static void
spoil(const char *bytes)
{
    const int fd = open(full("/.knarr-intake/0000000000000001.wal"), O_RDWR);

    check(fd >= 0 && pwrite(fd, "#", 1, logged_at(fd, bytes)) == 1 && close(fd) == 0);
}

/* ---- tests ----------------------------------------------------------------------------------- */

static void
a_reader_sees_whether_the_log_has_changes(void)
{
    set_up();
    log_put("/f", "text");
    check(!intake_is_flushed(place, &report));
    check(intake_flushed(intake, &report) == DONE && intake_is_flushed(place, &report));
    log_put("/g", "text");
    check(!intake_is_flushed(place, &report));
    tear_down();
}

static void
the_last_committed_change_of_each_path_is_redone(void)
{
    set_up();
    add(MKDIR, "/d", "");
    add(PUT, "/d/f", "first");
    add(PUT, "/gone", "gone");
    check(commit() == DONE);
    add(REMOVE, "/gone", "");
    log_put("/d/f", "second");
    check(!stands("/d") && !intake_is_empty(intake));
    check(reopen() == DONE);
    check(holds("/d/f", "second") && !stands("/gone"));
    check(!stands("/.knarr-intake"));
    tear_down();
}

/* A concurrent reader sees the newer version, or no file yet. */
static void
a_redo_never_replaces_a_newer_version(void)
{
    set_up();
    log_put("/f", "older");
    log_put("/f", "newer");
    fault_plan("call=rename path=/f");
    check(reopen() == DONE && holds("/f", "newer"));
    check(fault_count("matched") == 1);
    tear_down();
}

static void
flushed_changes_are_not_redone(void)
{
    set_up();
    log_put("/f", "flushed");
    check(intake_flushed(intake, &report) == DONE && intake_is_empty(intake));
    log_put("/g", "not flushed");
    check(reopen() == DONE && !stands("/f") && holds("/g", "not flushed"));
    tear_down();
}

static void
an_empty_log_is_removed_at_the_end(void)
{
    set_up();
    log_put("/f", "x");
    check(intake_flushed(intake, &report) == DONE && stands("/.knarr-intake"));
    intake_free(&intake);
    check(!stands("/.knarr-intake"));
    tear_down();
}

static void
a_removed_directory_may_have_been_filled(void)
{
    set_up();
    add(REMOVE, "/d", "");
    add(MKDIR, "/d", "");
    add(REMOVE, "/e", "");
    check(commit() == DONE);
    check(mkdir(full("/d"), 0755) == 0 && mkdir(full("/e"), 0755) == 0);
    check(mkdir(full("/e/below"), 0755) == 0);
    check(reopen() == DONE && stands("/d") && stands("/e/below"));
    tear_down();
}

/* The process is killed and does not even mark the end of the log. */
static void
die_having_logged(const char *path, const char *content, const char *next, const char *last)
{
    const pid_t child = fork();
    int status;

    if (child == 0) {
        log_put(path, content);
        log_put(next, last);
        _exit(0);
    }
    check(child > 0 && waitpid(child, &status, 0) == child && status == 0);
}

static void
a_torn_tail_is_cut(void)
{
    set_up();
    die_having_logged("/whole", "the whole one", "/torn", "the torn one");
    spoil("the torn one");
    check(reopen() == DONE && holds("/whole", "the whole one") && !stands("/torn"));
    tear_down();
}

static void
a_damaged_log_keeps_the_place_closed(void)
{
    set_up();
    log_put("/f", "the first");
    log_put("/g", "the second");
    spoil("the first");
    check(reopen() == RETRY && report.cause == CAUSE_DAMAGED);
    check(strstr(report.text, "b1: ") && strstr(report.text, place));
    check(strstr(report.text, "0000000000000001.wal is damaged at byte "));
    check(!stands("/f") && !stands("/g") && stands("/.knarr-intake"));
    tear_down();
}

static void
records_of_a_newer_program_stay_in_the_log(void)
{
    set_up();
    log_put("/f", "x");
    add(RENAME, "/f", "");
    check(commit() == DONE);
    check(reopen() == RETRY && report.cause == CAUSE_UNSUPPORTED);
    check(!stands("/f") && stands("/.knarr-intake"));
    tear_down();
}

static void
a_change_whose_redo_fails_stays_in_the_log(void)
{
    set_up();
    log_put("/f", "x");
    fault_plan("call=create do=ENOSPC");
    check(reopen() == RETRY && report.cause == CAUSE_NO_SPACE);
    fault_plan("call=syncfs do=EIO");
    check(reopen() == RETRY && report.cause == CAUSE_IO);
    fault_plan("call=rename path=/.knarr~ do=EIO");
    check(reopen() == RETRY && stands("/.knarr-intake"));
    fault_plan(NULL);
    check(unlink(full("/f")) == 0);
    check(reopen() == DONE && holds("/f", "x"));
    tear_down();
}

static void
a_log_with_records_of_a_later_format_stays(void)
{
    const struct message head = { .tag = SEGMENT, .segment.format = MANIFEST_FORMAT + 1 };
    struct wal_args later = { .segment_bytes = 1 << 20, .epoch = 1 };
    struct bytes packed = { NULL, 0, 0 };
    struct wal_found found;
    struct wal *wal;

    set_up();
    check(mkdir(full("/" INTAKE_NAME), 0700) == 0);
    later.directory = open(full("/" INTAKE_NAME), O_RDONLY);
    message_append(&head, &packed);
    check(wal_open(&wal, &later, NULL, NULL, &found, &report) == DONE);
    check(wal_append(wal, INTAKE_POINT, 1, bytes_view(&packed), view_of(""), &report) == DONE);
    check(wal_commit(wal, &report) == DONE);
    wal_close(&wal);
    close(later.directory);
    bytes_free(&packed);
    check(reopen() == RETRY && report.cause == CAUSE_UNSUPPORTED && stands("/" INTAKE_NAME));
    tear_down();
}

static void
only_one_uses_it(void)
{
    set_up();
    log_put("/f", "x");
    check(intake_redo(kind, backend, &args, &report) == RETRY);
    check(strstr(report.text, "another process"));
    tear_down();
}

static void
a_failed_log_is_removed_after_the_next_flush(void)
{
    set_up();
    log_put("/f", "x");
    check(intake_accepts_changes(intake));
    fault_plan("call=datasync path=/.knarr-intake do=EIO");
    add(PUT, "/g", "y");
    check(commit() == RETRY && !intake_accepts_changes(intake));
    check(intake_due_ms(intake) == 0);
    fault_plan("call=rename path=/.knarr~ do=EIO");
    check(intake_flushed(intake, &report) == RETRY && stands("/.knarr-intake"));
    fault_plan(NULL);
    check(intake_flushed(intake, &report) == DONE && !stands("/.knarr-intake"));
    check(intake_is_empty(intake) && !intake_accepts_changes(intake));
    tear_down();
}

static void
a_file_system_that_reserves_no_space_gets_no_log(void)
{
    const struct message_item row = { .kind = REMOVE, .path = view_of("/f") };

    set_up();
    fault_plan("call=allocate path=/.knarr-intake do=EOPNOTSUPP");
    check(intake_add(intake, &row, view_of(""), &report) == RETRY);
    check(!intake_accepts_changes(intake) && !stands("/.knarr-intake"));
    tear_down();
}

static void
a_log_that_cannot_be_created_is_turned_off(void)
{
    const struct message_item row = { .kind = REMOVE, .path = view_of("/f") };

    set_up();
    fault_plan("call=mkdir path=/.knarr-intake do=ENOSPC");
    check(intake_add(intake, &row, view_of(""), &report) == RETRY);
    check(intake_is_empty(intake) && !intake_accepts_changes(intake));
    check(intake_flushed(intake, &report) == DONE);
    tear_down();
}

static void
a_full_log_asks_for_a_flush(void)
{
    static char large[64 << 10];
    int count = 0;

    set_up();
    memset(large, 'x', sizeof large - 1);
    while (intake_accepts_changes(intake)) {
        log_put("/f", large);
        check(++count < 1000);
    }
    check(count > 32 && intake_due_ms(intake) == 0);
    check(intake_flushed(intake, &report) == DONE && intake_accepts_changes(intake));
    check(intake_due_ms(intake) == UINT64_MAX);
    tear_down();
}

static void
places_without_a_directory_have_none(void)
{
    set_up();
    check(!intake_new(backend_kind_find("null"), NULL, &args));
    check(intake_redo(backend_kind_find("memory"), NULL, &args, &report) == DONE);
    tear_down();
}

static const struct test tests[] = {
    { "a log with records of a later format stays", a_log_with_records_of_a_later_format_stays },
    { "a reader sees whether the log has changes", a_reader_sees_whether_the_log_has_changes },
    { "the last committed change of each path is redone",
        the_last_committed_change_of_each_path_is_redone },
    { "a redo never replaces a newer version", a_redo_never_replaces_a_newer_version },
    { "flushed changes are not redone", flushed_changes_are_not_redone },
    { "an empty log is removed at the end", an_empty_log_is_removed_at_the_end },
    { "a directory that was removed may have been filled since",
        a_removed_directory_may_have_been_filled },
    { "a torn tail is cut", a_torn_tail_is_cut },
    { "a damaged log keeps the place closed, and says where",
        a_damaged_log_keeps_the_place_closed },
    { "records of a newer program stay in the log", records_of_a_newer_program_stay_in_the_log },
    { "a change whose redo fails stays in the log", a_change_whose_redo_fails_stays_in_the_log },
    { "only one process uses a log", only_one_uses_it },
    { "a failed log is removed after the next flush",
        a_failed_log_is_removed_after_the_next_flush },
    { "a file system that reserves no space gets no log",
        a_file_system_that_reserves_no_space_gets_no_log },
    { "a log that cannot be created is turned off", a_log_that_cannot_be_created_is_turned_off },
    { "a full log asks for a flush", a_full_log_asks_for_a_flush },
    { "places without a directory have no log", places_without_a_directory_have_none },
};

TEST_MAIN(tests)
