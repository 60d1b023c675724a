/* The files that OpenViking finds after a stop, and their removal by a start. */

#include "actors/openviking/handover.h"
#include "base/memory.h"
#include "tests/actors/support/catalog_place.h"
#include "tests/check.h"

#include <fcntl.h>
#include <unistd.h>

enum { TEXT_BYTES = 4096 };

#define GLOBAL "_system/.multiwrite.global.json"

static char place[96];
static struct metafile_home primary;
static struct report report;

static void
run(const char *command)
{
    char *line = memory_print("mkdir -p '%s' && cd '%s' && %s", place, place, command);

    check(system(line) == 0);
    free(line);
}

static void
begin_on(const char *files, const struct backend_kind *kind, const struct backend_kind *wraps)
{
    begin_catalog();
    snprintf(place, sizeof place, "%s/primary", catalog_directory);
    run(files);
    check(metafile_open(&primary, kind,
              &(struct backend_args){ .name = "primary", .place = place, .wraps = wraps },
              &report) == DONE);
}

static void
begin(const char *files)
{
    begin_on(files, backend_kind_find("local"), NULL);
}

static void
end(void)
{
    metafile_close(&primary);
    end_catalog();
}

static void
enqueue(uint32_t backup, const char *path, unsigned kind, bool removes)
{
    const struct catalog_pending pending_row = { .backup = backup,
        .path = path,
        .seq = 7,
        .kind = kind,
        .removes = removes,
        .failures = 2 };

    check(catalog_pending_put(catalog, &pending_row, &report) == DONE);
}

static enum outcome
stop_by(uint64_t until_ms)
{
    struct handover_backup backups[] = { { 1, "b1" }, { 2, "b2" } };
    const struct handover_args args = { .catalog = catalog,
        .primary = &primary,
        .backups = backups,
        .backup_count = 2,
        .next_seq = 8,
        .until_ms = until_ms,
        .is_careless = true };

    return handover_write(&args, &report);
}

/* `expected` NULL: the file must not exist. */
static bool
has(const char *path, const char *expected)
{
    char *full = memory_print("%s/%s", place, path), text[TEXT_BYTES] = "";
    int fd = open(full, O_RDONLY);

    free(full);
    if (fd < 0)
        return !expected;
    check(read(fd, text, sizeof text - 1) >= 0);
    close(fd);
    if (expected && strcmp(text, expected) == 0)
        return true;
    fprintf(stderr, "%s: %s\n", path, text);
    return false;
}

#define COPY(name, acked, failures) \
    "\"" name "\":{\"acked_seq\":" acked ",\"retry_failures\":" failures ",\"quarantined\":false}"
#define ONLY_B1(failures) COPY("b1", "0", failures) "," COPY("b2", "7", "0")
#define BOTH COPY("b1", "0", "2") "," COPY("b2", "0", "2")
#define ENTRY(name, op, copies)                                                      \
    "\"" name "\":{\"latest_seq\":7,\"primary_committed\":true,\"op\":{\"type\":" op \
    "},\"backends\":{" copies "}}"
#define FIVE_BYTES "\"SyncFile\",\"size\":5"
#define DIRECTORY "\"Mkdir\",\"mode\":493"
#define LOG_OF(entries) "{\"entries\":{" entries "}}"

static void
a_log_has_each_pending_name_once(void)
{
    begin("mkdir -p x/d && printf 12345 >x/a.txt && touch x/complete && chmod 755 x/d");
    enqueue(1, "/x/a.txt", SYNC_PATH, false);
    enqueue(2, "/x/a.txt", SYNC_PATH, false);
    enqueue(1, "/x/d", SYNC_PATH, false);
    enqueue(1, "/x/gone", SYNC_PATH, true);
    enqueue(1, "/x/\xff", SYNC_PATH, true);
    check(stop_by(UINT64_MAX) == DONE);
    check(has("x/.sync_log.json",
        LOG_OF(ENTRY("a.txt", FIVE_BYTES, BOTH) "," ENTRY("d", DIRECTORY,
            ONLY_B1("2")) "," ENTRY("gone", "\"Remove\"", ONLY_B1("2")))));
    check(has("x/d/.sync_log.json", NULL));
    check(has(GLOBAL, "{\"version\":1,\"next_seq\":8}"));
    end();
}

static void
a_start_removes_the_logs(void)
{
    begin("mkdir x && touch x/a b");
    enqueue(1, "/x/a", SYNC_PATH, false);
    enqueue(2, "/b", SYNC_PATH, false);
    check(stop_by(UINT64_MAX) == DONE);
    run("test -f x/.sync_log.json && test -f .sync_log.json");
    reopen_catalog();
    check(handover_clear(catalog, &primary, true, &report) == DONE);
    check(has("x/.sync_log.json", NULL) && has(".sync_log.json", NULL));
    end();
}

/* OpenViking would remove the last copy. */
static void
only_a_recorded_removal_is_listed(void)
{
    begin("mkdir x");
    enqueue(1, "/x/gone", SYNC_PATH, false);
    enqueue(1, "/x/tree", SYNC_TREE, false);
    check(stop_by(UINT64_MAX) == DONE);
    check(has("x/.sync_log.json", NULL));
    end();
}

static void
a_pending_tree_is_listed_with_all_names(void)
{
    begin("mkdir -p x/d && chmod 755 x/d && printf 12345 >x/d/a.txt && touch x/.path.ovlock");
    enqueue(1, "/x", SYNC_TREE, false);
    check(stop_by(UINT64_MAX) == DONE);
    check(has("x/.sync_log.json", LOG_OF(ENTRY("d", DIRECTORY, ONLY_B1("0")))));
    check(has("x/d/.sync_log.json", LOG_OF(ENTRY("a.txt", FIVE_BYTES, ONLY_B1("0")))));
    end();
}

static void
a_removed_directory_is_not_created(void)
{
    begin("mkdir y && touch file");
    enqueue(1, "/gone/a", SYNC_PATH, true);
    enqueue(1, "/file/a", SYNC_PATH, true);
    enqueue(1, "/y/a", SYNC_PATH, true);
    check(stop_by(UINT64_MAX) == DONE);
    run("test ! -e gone && test -f file && test -f y/.sync_log.json");
    end();
}

/* More rows than a page, and more directories than a batch. */
static void
a_long_queue_is_listed_completely(void)
{
    char path[32];

    begin("mkdir x && mkdir $(seq 0 299)");
    for (int i = 0; i < 3000; i++) {
        snprintf(path, sizeof path, "/x/%d", i);
        enqueue(1, path, SYNC_PATH, true);
        snprintf(path, sizeof path, "/%d/a", i % 300);
        enqueue(2, path, SYNC_PATH, true);
    }
    check(stop_by(UINT64_MAX) == DONE);
    run("test $(grep -o Remove x/.sync_log.json | wc -l) = 3000");
    run("test $(find . -name .sync_log.json | wc -l) = 301");
    reopen_catalog();
    check(handover_clear(catalog, &primary, true, &report) == DONE);
    run("test -z \"$(find . -name .sync_log.json)\"");
    end();
}

static void
a_late_stop_leaves_the_number(void)
{
    begin("mkdir x && touch x/a");
    enqueue(1, "/x/a", SYNC_PATH, false);
    check(stop_by(0) == RETRY);
    check(has("x/.sync_log.json", NULL) && has(GLOBAL, NULL));
    end();
}

static void
a_directory_with_the_name_of_the_log_is_set_aside(void)
{
    begin("mkdir -p x/.sync_log.json/x");
    enqueue(1, "/x/a", SYNC_PATH, true);
    check(stop_by(UINT64_MAX) == DONE);
    run("test -f x/.sync_log.json && test -d x/.knarr-unread.sync_log.json/x");
    end();
}

/* ---- a bucket -------------------------------------------------------------------------------- */

static int
has_no_directory(struct backend *self)
{
    (void) self;
    return -1;
}

static void
fail_for_one_path(struct backend *self, struct lookup *lookup)
{
    if (strcmp(lookup->path, "/x/unknown") == 0)
        lookup->ended(lookup, RETRY, &(struct report){ CAUSE_IO, "no answer" });
    else
        backend_kind_find("local")->lookup(self, lookup);
}

static void
a_failed_lookup_is_no_removal(void)
{
    static struct backend_kind bucket, bare;

    bucket = bare = *backend_kind_find("local");
    bucket.directory = has_no_directory;
    bucket.lookup = fail_for_one_path;
    bare.directory = NULL;
    begin_on("mkdir x y && printf 12345 >y/a", &bucket, &bare);
    enqueue(1, "/x/a", SYNC_PATH, true);
    enqueue(1, "/x/unknown", SYNC_PATH, true);
    enqueue(1, "/y/a", SYNC_PATH, false);
    check(stop_by(UINT64_MAX) == RETRY);
    check(has("x/.sync_log.json", NULL) && has(GLOBAL, NULL));
    check(has("y/.sync_log.json", LOG_OF(ENTRY("a", FIVE_BYTES, ONLY_B1("2")))));
    check(handover_clear(catalog, &primary, true, &report) == DONE);
    check(has("y/.sync_log.json", NULL));
    end();
}

static const struct test tests[] = {
    { "a log has each pending name once", a_log_has_each_pending_name_once },
    { "a start removes the logs", a_start_removes_the_logs },
    { "only a recorded removal is listed", only_a_recorded_removal_is_listed },
    { "a pending tree is listed with all names", a_pending_tree_is_listed_with_all_names },
    { "a removed directory is not created", a_removed_directory_is_not_created },
    { "a long queue is listed completely", a_long_queue_is_listed_completely },
    { "a late stop leaves the number", a_late_stop_leaves_the_number },
    { "a directory with the name of the log is set aside",
        a_directory_with_the_name_of_the_log_is_set_aside },
    { "a failed lookup is no removal", a_failed_lookup_is_no_removal },
};

TEST_MAIN(tests)
