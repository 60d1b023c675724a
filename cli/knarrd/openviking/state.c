#include "cli/knarrd/openviking/state.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "base/content_hash.h"
#include "base/disk.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/names/object.h"
#include "base/names/path.h"
#include "base/system/nofollow.h"
#include "client/pages.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <ftw.h>
#include <jansson.h>
#include <pthread.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <unistd.h>

#define BUCKET "s3://" SNAPSHOT_BUCKET
#define LIST BUCKET "/list"
#define PIECES BUCKET "/pieces/"
#define MARK ".knarr-state"
#define STAGE ".knarr-restore"
#define DATABASE_COPY ".knarr-database"

enum { PIECE_BYTES = 256 << 10, NAME_BYTES = 2 * CONTENT_HASH_BYTES + 1 };
enum { REPORT_S = 3, PAUSE_S = 5, PAUSE_FACTOR = 20, BUSY_MS = 5000, ATTEMPTS = 20 };
enum { INODE, SIZE }; /* the first numbers of a stamp */

/* The functions below run in the workspace. */
static char *const tops[] = { "_system", "vectordb", ".ovgit", NULL };

const struct knarr_write_options without_acks = { .acks = KNARR_ACKS_NONE };

struct snapshot {
    struct knarr *knarr;
    struct report *report;
    json_t *known; /* like the list: files whose pieces are stored */
    json_t *list, *used;
};

bool
result_is_done(struct knarr_result *result, struct report *report)
{
    struct knarr_result spent = *result;

    if (result->outcome != KNARR_DONE) {
        report_set(report, REFUSED, CAUSE_CONFIG, "%s", result->reason);
        cause_find(result->cause, &report->cause);
    }
    knarr_result_clear(&spent);
    return result->outcome == KNARR_DONE;
}

static bool
fail(struct report *report, const char *verb, const char *path)
{
    report_errno(report, errno, "cannot %s %s of OpenViking's state", verb, path);
    return false;
}

static bool
collect(void *into, const void *bytes, size_t length, uint64_t size)
{
    (void) size;
    bytes_add(into, (struct view){ bytes, length });
    return true;
}

static bool
ignore(void *context, const struct knarr_entry *entry)
{
    (void) context, (void) entry;
    return true;
}

static json_t *
read_list(struct knarr *knarr, struct report *report)
{
    struct knarr_result result;
    struct bytes text = { 0 };
    json_t *list;

    report_set(report, REFUSED, CAUSE_DAMAGED, LIST " is damaged");
    knarr_get(knarr, LIST, 0, UINT64_MAX, collect, &text, NULL, &result);
    list = result_is_done(&result, report) ? json_loads(bytes_text(&text), 0, NULL) : NULL;
    bytes_free(&text);
    return list;
}

enum snapshot_presence
state_presence(struct knarr *knarr)
{
    struct knarr_result result;

    if (knarr_stat(knarr, LIST, ignore, NULL, &result) == KNARR_DONE)
        return SNAPSHOT_PRESENT;
    return strcmp(result.cause, cause_name(CAUSE_NOT_FOUND)) == 0 ? SNAPSHOT_ABSENT
                                                                  : SNAPSHOT_UNKNOWN;
}

bool
state_is_marked(const char *workspace)
{
    return chdir(workspace) == 0 && access(MARK, F_OK) == 0;
}

bool
state_mark(const char *workspace, bool is_marked, struct report *report)
{
    const int fd = open(workspace, O_RDONLY | O_CLOEXEC);
    const bool is_changed = fd >= 0 && syncfs(fd) == 0 &&
        (is_marked ? mkdirat(fd, MARK, 0700) == 0
                   : unlinkat(fd, MARK, AT_REMOVEDIR) == 0 || errno == ENOENT);
    const bool is_done = (is_changed && fsync(fd) == 0) || fail(report, "change", MARK);

    if (fd >= 0)
        close(fd);
    return is_done;
}

/* ---- saving -------------------------------------------------------------------------------- */

static bool
has_suffix(const char *path, const char *suffix)
{
    return strlen(path) >= strlen(suffix) &&
        strcmp(strchr(path, '\0') - strlen(suffix), suffix) == 0;
}

static bool
is_database(const char *path)
{
    return view_begins(view_of(path), "_system/") &&
        (has_suffix(path, ".db") || has_suffix(path, ".sqlite3"));
}

static json_t *
stamp_of(const char *path, const struct stat *about)
{
    char *name = memory_print("%s-wal", path);
    struct stat wal = { 0 };

    if (is_database(path))
        stat(name, &wal);
    free(name);
    return json_pack("[IIII]", (json_int_t) about->st_ino, (json_int_t) about->st_size,
        (json_int_t) disk_ns(&about->st_mtim),
        (json_int_t) (wal.st_size > 0 ? disk_ns(&wal.st_mtim) : 0));
}

/* List either the databases and their directories, or the other entries, with stamps. */
static bool
scan(json_t *into, bool wants_databases, struct report *report)
{
    FTS *walk = fts_open(tops, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, NULL);
    bool is_ok = true;

    if (!walk)
        return fail(report, "list", "the files");
    for (FTSENT *at = fts_read(walk); at && is_ok; at = fts_read(walk)) {
        const char *path = at->fts_path;
        const bool is_log = view_begins(view_of(path), "_system/") &&
            (has_suffix(path, "-wal") || has_suffix(path, "-shm") || has_suffix(path, "-journal"));

        errno = at->fts_errno;
        if (errno != 0 && errno != ENOENT)
            is_ok = fail(report, "list", path);
        else if (at->fts_info == FTS_D && wants_databases == view_begins(view_of(path), "_system"))
            json_object_set_new(into, path, json_object());
        else if (at->fts_info == FTS_F && !is_log && is_database(path) == wants_databases)
            json_object_set_new(into, path,
                json_pack("{s:o}", "stamp", stamp_of(path, at->fts_statp)));
    }
    fts_close(walk);
    return is_ok;
}

static bool
has_changed(struct snapshot *self, const char *what)
{
    report_set(self->report, RETRY, CAUSE_CONFLICT, "OpenViking changed %s during each attempt",
        what);
    return false;
}

static bool
save_piece(struct snapshot *self, struct view piece, json_t *pieces)
{
    char uri[sizeof PIECES + NAME_BYTES] = PIECES, *name = uri + strlen(PIECES);
    uint8_t hash[CONTENT_HASH_BYTES];
    struct knarr_result result;

    content_hash_of(piece, hash);
    hex_write(name, hash, sizeof hash);
    json_array_append_new(pieces, json_string(name));
    if (knarr_stat(self->knarr, uri, ignore, NULL, &result) != KNARR_DONE)
        knarr_write(self->knarr, uri, piece.at, piece.length, &without_acks, &result);
    return result_is_done(&result, self->report);
}

/* Open a file of the workspace. Only its top, such as "vectordb", may be a link. */
static int
open_file(const char *path)
{
    const char *slash = strchr(path, '/');
    char *name = memory_copy(path, slash ? (size_t) (slash - path) : 0);
    const int top = nofollow_open_top(name);
    const int fd = top >= 0 ? nofollow_open_file(top, slash ? slash + 1 : path) : -1;

    if (top >= 0)
        close(top);
    free(name);
    return fd;
}

/*
 * Save a file in pieces, and fail if the file has changed since its stamp.  LevelDB only appends to
 * its files, so their first bytes are still the content of the stamp.
 */
static bool
save_content(struct snapshot *self, const char *path, const json_t *stamp, json_t *pieces)
{
    const off_t size = json_integer_value(json_array_get(stamp, SIZE));
    const int fd = open_file(path);
    bool is_ok = fd >= 0 || fail(self->report, "open", path);
    char *piece = memory_new(PIECE_BYTES);
    struct stat about;
    bool was_only_appended;
    json_t *now;

    for (off_t at = 0; is_ok && at < size; at += PIECE_BYTES) {
        const ssize_t got = disk_read_all(fd, piece,
            (size_t) (size - at < PIECE_BYTES ? size - at : PIECE_BYTES), at);

        is_ok = got < 0 ? fail(self->report, "read", path)
                        : save_piece(self, (struct view){ piece, (size_t) got }, pieces);
    }
    now = is_ok && fstat(fd, &about) == 0 ? stamp_of(path, &about) : NULL;
    was_only_appended = now && strstr(path, "/store/") &&
        json_equal(json_array_get(now, INODE), json_array_get(stamp, INODE)) &&
        about.st_size >= size;
    if (is_ok && !json_equal(now, stamp) && !was_only_appended)
        is_ok = has_changed(self, path);
    if (fd >= 0)
        close(fd);
    json_decref(now);
    free(piece);
    return is_ok;
}

static bool
save_database(struct snapshot *self, const char *path, json_t *pieces)
{
    sqlite3 *source = NULL, *copy = NULL;
    sqlite3_backup *backup = NULL;
    json_t *stamp = NULL;
    struct stat about;
    bool is_saved;
    int code;

    unlink(DATABASE_COPY);
    if (sqlite3_open_v2(path, &source, SQLITE_OPEN_READONLY, NULL) == SQLITE_OK &&
        sqlite3_open(DATABASE_COPY, &copy) == SQLITE_OK) {
        sqlite3_busy_timeout(source, BUSY_MS);
        sqlite3_exec(copy, "PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF", NULL, NULL, NULL);
        backup = sqlite3_backup_init(copy, "main", source, "main");
    }
    code = backup ? sqlite3_backup_step(backup, -1) : SQLITE_CANTOPEN;
    sqlite3_backup_finish(backup);
    sqlite3_close(copy);
    sqlite3_close(source);
    if (code == SQLITE_DONE && stat(DATABASE_COPY, &about) == 0)
        stamp = stamp_of(DATABASE_COPY, &about);
    else
        report_set(self->report, REFUSED, CAUSE_DAMAGED, "cannot copy OpenViking's %s: %s", path,
            sqlite3_errstr(code));
    is_saved = stamp && save_content(self, DATABASE_COPY, stamp, pieces);
    unlink(DATABASE_COPY);
    json_decref(stamp);
    return is_saved;
}

static bool
save_file(struct snapshot *self, const char *path, json_t *file)
{
    json_t *stamp = json_object_get(file, "stamp"), *known = json_object_get(self->known, path),
           *pieces;

    if (!stamp)
        return true;
    if (json_equal(stamp, json_object_get(known, "stamp")))
        return json_object_update(file, known) == 0;
    pieces = json_array();
    json_object_set_new(file, "pieces", pieces);
    return (is_database(path) ? save_database(self, path, pieces)
                              : save_content(self, path, stamp, pieces)) &&
        json_object_set(self->known, path, file) == 0;
}

/*
 * Save the databases, or the other files.  Two equal scans show that the other files had their
 * stamps at the same moment.
 */
static bool
save_files(struct snapshot *self, bool wants_databases)
{
    json_t *files = json_object(), *again = json_object(), *file;
    bool is_ok = scan(files, wants_databases, self->report);
    const char *path;

    if (is_ok && !wants_databases)
        is_ok = scan(again, false, self->report) &&
            (json_equal(files, again) || has_changed(self, "the index"));

    json_object_foreach(files, path, file)
    {
        is_ok = is_ok && save_file(self, path, file);
    }
    if (is_ok)
        json_object_update(self->list, files);
    json_decref(files);
    json_decref(again);
    return is_ok;
}

static bool
remove_unused(void *context, const struct knarr_entry *entry)
{
    struct snapshot *self = context;
    struct knarr_result result = { .outcome = KNARR_DONE };

    if (!json_object_get(self->used, entry->name))
        knarr_remove(self->knarr, entry->uri, false, &without_acks, &result);
    return result_is_done(&result, self->report);
}

static bool
commit(struct snapshot *self)
{
    char *text = json_dumps(self->list, JSON_COMPACT);
    struct knarr_result result;
    const char *path;
    json_t *file;

    knarr_write(self->knarr, LIST, text, strlen(text), &without_acks, &result);
    free(text);
    if (!result_is_done(&result, self->report))
        return false;
    json_object_foreach(self->list, path, file)
    {
        const json_t *pieces = json_object_get(file, "pieces");

        for (size_t i = 0; i < json_array_size(pieces); i++)
            json_object_set(self->used, json_string_value(json_array_get(pieces, i)), json_true());
    }
    knarr_list_names(self->knarr, PIECES, "", 0, remove_unused, self, &result);
    return true; /* the next snapshot removes the rest */
}

/*
 * Save a snapshot, the databases first. The queue is older than the index. So after a restore,
 * OpenViking repeats work and skips none.
 */
bool
state_save(struct knarr *knarr, const char *workspace, struct report *report)
{
    json_t *old = read_list(knarr, report);
    struct snapshot self = { knarr, report, old ? json_copy(old) : json_object(), json_object(),
        json_object() };
    const bool has_begun =
        (chdir(workspace) == 0 || fail(report, "open", workspace)) && save_files(&self, true);
    struct snapshot_facts facts = { .had_index = json_object_get(old, "vectordb") };
    enum snapshot_action action;
    bool is_saved;

    for (int i = 0; has_begun && !facts.is_complete && i < ATTEMPTS; i++)
        facts.is_complete = save_files(&self, false);
    facts.has_index = json_object_get(self.list, "vectordb");
    facts.is_unchanged = json_equal(old, self.list);
    action = safeguard_snapshot(facts);
    if (action == SNAPSHOT_LACKS_INDEX)
        report_set(report, REFUSED, CAUSE_NOT_FOUND, "%s/vectordb is missing", workspace);
    is_saved = action == SNAPSHOT_UNCHANGED || (action == SNAPSHOT_REPLACE && commit(&self));
    json_decref(old);
    json_decref(self.known);
    json_decref(self.list);
    json_decref(self.used);
    return is_saved;
}

/* The server takes silence for a crash, so a thread repeats the last result. */
struct heartbeat {
    const char *endpoint;
    pthread_mutex_t mutex;
    struct report last;
};

/* Report the result of the last snapshot to the server.  `latest` is a new result, or NULL. */
static void
beat(struct heartbeat *self, const struct report *latest)
{
    struct knarr_result result;
    struct knarr *knarr = knarr_open(self->endpoint, NULL, &result);

    pthread_mutex_lock(&self->mutex);
    if (latest)
        self->last = *latest;
    if (knarr)
        pages_ask(knarr,
            &(struct message){ .tag = SNAPSHOT_REPORT,
                .snapshot_report.trouble = view_of(self->last.text) },
            &result);
    pthread_mutex_unlock(&self->mutex);
    knarr_close(&knarr);
}

static void *
keep_beating(void *heartbeat)
{
    for (;; sleep(REPORT_S))
        beat(heartbeat, NULL);
    return NULL;
}

static noreturn void
keep_saving(const struct conf *conf)
{
    struct heartbeat heartbeat = { conf->endpoint, .mutex = PTHREAD_MUTEX_INITIALIZER };
    pthread_t thread;

    if (pthread_create(&thread, NULL, keep_beating, &heartbeat) != 0)
        memory_exhausted();
    for (uint64_t busy_ns = 0;;) {
        struct report report = { CAUSE_CONFIG,
            "the workspace is new, or has left knarr; see knarr init --openviking" };
        const uint64_t began_ns = clock_thread_ns();
        struct knarr_result result;
        struct knarr *knarr;

        sleep(PAUSE_S + (unsigned) (PAUSE_FACTOR * busy_ns / 1000000000));
        knarr = knarr_open(conf->endpoint, NULL, &result);
        if (result_is_done(&result, &report) &&
            (state_is_marked(conf->openviking_workspace)
                    ? state_save(knarr, conf->openviking_workspace, &report)
                    : state_presence(knarr) == SNAPSHOT_ABSENT))
            *report.text = '\0';
        else if (strcmp(report.text, heartbeat.last.text) != 0)
            LOG(WARN, "openviking_state_unsaved", "reason=%s", log_quote(report.text));
        beat(&heartbeat, &report);
        knarr_close(&knarr);
        busy_ns = clock_thread_ns() - began_ns;
    }
}

pid_t
state_start_saving(const struct conf *conf)
{
    const pid_t server = getpid(), child = conf->openviking_workspace ? fork() : server;

    if (child < 0)
        LOG(WARN, "openviking_state_unsaved", "reason=%s", log_quote(strerror(errno)));
    if (child != 0)
        return child < 0 || child == server ? 0 : child;
    signal(SIGHUP, SIG_IGN);
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != server)
        _exit(1);
    keep_saving(conf);
}

/* ---- restoring ----------------------------------------------------------------------------- */

/*
 * Return true if the path is below a directory of the state.  The list may come from a hostile
 * backup.
 */
static bool
is_state_path(const char *path)
{
    char *absolute = memory_print("/%s", path);
    bool is_below_top = false;

    for (char *const *top = tops; *top && !path_flaw(view_of(absolute)); top++)
        is_below_top = is_below_top || view_is((struct view){ path, strcspn(path, "/") }, *top);
    free(absolute);
    return is_below_top;
}

static bool
restore_file(struct knarr *knarr, const char *path, const json_t *pieces, struct report *report)
{
    const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool is_ok = fd >= 0 || fail(report, "create", path);

    for (size_t i = 0; is_ok && i < json_array_size(pieces); i++) {
        const char *name = json_string_value(json_array_get(pieces, i));
        char *uri = memory_print(PIECES "%s", name ? name : "");
        struct knarr_result result;
        struct bytes piece = { 0 };

        if (knarr_get(knarr, uri, 0, PIECE_BYTES, collect, &piece, NULL, &result) != KNARR_DONE)
            is_ok = report_set(report, REFUSED, CAUSE_NOT_FOUND,
                        "the snapshot of %s lacks a piece: %.200s", path, result.reason) == DONE;
        else if (disk_write_all(fd, piece.at, piece.length, (off_t) i * PIECE_BYTES) != 0)
            is_ok = fail(report, "write", path);
        bytes_free(&piece);
        free(uri);
    }
    if (fd >= 0)
        close(fd);
    return is_ok;
}

static bool
restore_files(struct knarr *knarr, json_t *list, struct report *report)
{
    const char *path;
    bool is_ok = true;
    json_t *file;

    json_object_foreach(list, path, file)
    {
        const json_t *pieces = json_object_get(file, "pieces");

        is_ok = is_ok && is_state_path(path) &&
            (pieces ? restore_file(knarr, path, pieces, report)
                    : mkdir(path, 0700) == 0 || fail(report, "create", path));
    }
    return is_ok;
}

static bool
replace_top(const char *top, struct report *report)
{
    char *aside = memory_print("%s.old-%llu", top, (unsigned long long) clock_wall_ns());
    char *staged = memory_print(STAGE "/%s", top);
    const bool is_replaced = (rename(top, aside) == 0 || errno == ENOENT) &&
        (rename(staged, top) == 0 || errno == ENOENT);

    if (!is_replaced)
        fail(report, "replace", top);
    free(aside);
    free(staged);
    return is_replaced;
}

static int
remove_entry(const char *path, const struct stat *about, int type, struct FTW *where)
{
    (void) about, (void) type, (void) where;
    return remove(path);
}

void
state_remove_tree(const char *directory)
{
    nftw(directory, remove_entry, OPEN_DIRECTORIES, FTW_DEPTH | FTW_PHYS);
}

/* The files go to a stage first, so an incomplete snapshot leaves the workspace as it was. */
bool
state_restore(struct knarr *knarr, const char *workspace, struct report *report)
{
    json_t *list = read_list(knarr, report);
    char *stage = memory_print("%s/" STAGE, workspace);
    bool is_ok;

    state_remove_tree(stage);
    is_ok = json_is_object(list) &&
        ((mkdir(stage, 0700) == 0 && chdir(stage) == 0) || fail(report, "create", stage)) &&
        restore_files(knarr, list, report) &&
        (chdir(workspace) == 0 || fail(report, "open", workspace));
    for (char *const *top = tops; *top && is_ok; top++)
        is_ok = replace_top(*top, report);
    state_remove_tree(stage);
    free(stage);
    json_decref(list);
    return is_ok && state_mark(workspace, true, report);
}

bool
state_give_up(struct knarr *knarr, const char *workspace, struct report *report)
{
    struct knarr_result result;

    knarr_write(knarr, LIST, "{}", 2, &without_acks, &result);
    return result_is_done(&result, report) && state_mark(workspace, true, report);
}
