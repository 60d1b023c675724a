#include "cli/commands/openviking/state.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "base/content_hash.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/names/object.h"
#include "base/system/nofollow.h"
#include "base/system/program.h"
#include "cli/commands/openviking/state_scope.h"
#include "client/pages.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <ftw.h>
#include <jansson.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdio.h>
#include <unistd.h>

#define BUCKET "s3://" SNAPSHOT_BUCKET
#define LIST BUCKET "/list"
#define PIECES BUCKET "/pieces/"
#define MARK ".knarr-state"
#define STAGE ".knarr-restore"
#define DATABASE_COPY ".knarr-database"
#define INDEX "vectordb"
#define SQLITE_MAGIC "SQLite format 3"

enum { PIECE_BYTES = 256 << 10, NAME_BYTES = 2 * CONTENT_HASH_BYTES + 1 };
enum { REPORT_S = 3, PAUSE_S = 5, PAUSE_FACTOR = 20, BUSY_MS = 5000, SQLITE_PAGE_BYTES_MIN = 512 };
enum { INDEX_ATTEMPTS = 20, OTHER_ATTEMPTS = 5 };
enum { INODE, SIZE }; /* the first numbers of a stamp */

static const char *const sqlite_logs[] = { "-wal", "-shm", "-journal", NULL };

/* What a pass over a top directory saves. */
enum pass {
    DATABASES,
    ONE_MOMENT, /* the other files; fails if one of them changes */
    AS_THEY_COME,
};

const struct knarr_write_options without_acks = { .acks = KNARR_ACKS_NONE };

struct snapshot {
    struct knarr *knarr;
    struct report *report;
    json_t *known; /* like the list: files whose pieces are stored */
    json_t *list, *used;
    struct state_scope scope;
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
    const bool is_changed = fd >= 0 && disk_sync_file_system(fd) &&
        (is_marked ? mkdirat(fd, MARK, 0700) == 0
                   : unlinkat(fd, MARK, AT_REMOVEDIR) == 0 || errno == ENOENT);
    const bool is_done = (is_changed && fsync(fd) == 0) || fail(report, "change", MARK);

    if (fd >= 0)
        close(fd);
    return is_done;
}

/* ---- saving -------------------------------------------------------------------------------- */

static bool
is_database(const char *path)
{
    char magic[sizeof SQLITE_MAGIC] = "";
    struct stat about;
    const bool may_be = lstat(path, &about) == 0 && S_ISREG(about.st_mode) && about.st_size > 0 &&
        about.st_size % SQLITE_PAGE_BYTES_MIN == 0;
    const int fd = may_be ? open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC) : -1;

    if (fd < 0)
        return false;
    disk_read_all(fd, magic, sizeof magic, 0);
    close(fd);
    return memcmp(magic, SQLITE_MAGIC, sizeof magic) == 0;
}

/* The copy of a database includes its logs. */
static bool
is_log_of_database(const char *path)
{
    const char *dash = strrchr(path, '-');
    bool is_log = false;

    for (const char *const *suffix = sqlite_logs; dash && *suffix; suffix++)
        if (strcmp(dash, *suffix) == 0) {
            char *database = memory_copy(path, (size_t) (dash - path));

            is_log = is_database(database);
            free(database);
        }
    return is_log;
}

static json_t *
stamp_of(const char *path, const struct stat *about, enum pass pass)
{
    char *name = memory_print("%s-wal", path);
    struct stat wal = { 0 };

    if (pass == DATABASES)
        stat(name, &wal);
    free(name);
    return json_pack("[IIII]", (json_int_t) about->st_ino, (json_int_t) about->st_size,
        (json_int_t) disk_ns(&about->st_mtim),
        (json_int_t) (wal.st_size > 0 ? disk_ns(&wal.st_mtim) : 0));
}

/* Add an entry of the walk to the list, if it belongs to this pass. */
static bool
list_entry(json_t *into, const FTSENT *at, enum pass pass, struct report *report)
{
    const char *path = at->fts_path;
    char target[PATH_MAX] = "";
    json_t *entry;

    if (at->fts_info == FTS_D)
        entry = json_object();
    else if (at->fts_info == FTS_F && is_database(path) == (pass == DATABASES) &&
        !is_log_of_database(path))
        entry = json_pack("{s:o, s:o*}", "stamp", stamp_of(path, at->fts_statp, pass), "executable",
            at->fts_statp->st_mode & S_IXUSR ? json_true() : NULL);
    else if (at->fts_info == FTS_SL && readlink(path, target, sizeof target - 1) > 0)
        entry = json_pack("{s:s}", "link", target);
    else
        return true;
    if (json_object_set_new(into, path, entry) == 0)
        return true;
    report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
        "a name in OpenViking's workspace is not UTF-8; rename %s", log_quote(path));
    return false;
}

/* List the directories and links of a top, and the files of this pass with their stamps. */
static bool
scan(struct snapshot *self, char *top, enum pass pass, json_t *into)
{
    const int follow = state_scope_follows(&self->scope, top) ? FTS_COMFOLLOW : 0;
    FTS *walk = fts_open((char *[]){ top, NULL }, FTS_PHYSICAL | FTS_NOCHDIR | follow, NULL);
    bool is_ok = true;

    if (!walk)
        return fail(self->report, "list", top);
    for (FTSENT *at = state_walk_next(walk); at && is_ok; at = state_walk_next(walk)) {
        errno = at->fts_errno;
        if (errno != 0)
            is_ok = errno == ENOENT || fail(self->report, "list", at->fts_path);
        else if (at->fts_info != FTS_DP &&
            state_scope_excludes(&self->scope, at->fts_path, at->fts_statp))
            fts_set(walk, at, FTS_SKIP);
        else
            is_ok = list_entry(into, at, pass, self->report);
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
    const int top = nofollow_open_top(name, 0);
    const int fd = top >= 0 ? nofollow_open_file(top, slash ? slash + 1 : path) : -1;

    if (top >= 0)
        close(top);
    free(name);
    return fd;
}

/* LevelDB only appends to its files, so their first bytes are still the content of the stamp. */
static bool
fits_stamp(int fd, const char *path, const json_t *stamp)
{
    struct stat about;
    json_t *now = fstat(fd, &about) == 0 ? stamp_of(path, &about, ONE_MOMENT) : NULL;
    const bool was_only_appended = now && view_begins(view_of(path), INDEX "/") &&
        strstr(path, "/store/") &&
        json_equal(json_array_get(now, INODE), json_array_get(stamp, INODE)) &&
        about.st_size >= json_integer_value(json_array_get(stamp, SIZE));
    const bool fits = was_only_appended || json_equal(now, stamp);

    json_decref(now);
    return fits;
}

/* Save a file in pieces. With a stamp, fail as soon as the file has changed since that stamp. */
static bool
save_content(struct snapshot *self, const char *path, const json_t *stamp, json_t *pieces)
{
    const int fd = open_file(path);
    bool is_ok = fd >= 0 || fail(self->report, "open", path);
    const off_t size =
        stamp ? json_integer_value(json_array_get(stamp, SIZE)) : lseek(fd, 0, SEEK_END);
    char *piece = memory_new(PIECE_BYTES);
    ssize_t got = PIECE_BYTES;

    for (off_t at = 0; is_ok && at < size && got == PIECE_BYTES; at += PIECE_BYTES) {
        got = disk_read_all(fd, piece, (size_t) (size - at < PIECE_BYTES ? size - at : PIECE_BYTES),
            at);
        if (got < 0)
            is_ok = fail(self->report, "read", path);
        else if (stamp && !fits_stamp(fd, path, stamp))
            is_ok = has_changed(self, path);
        else
            is_ok = save_piece(self, (struct view){ piece, (size_t) got }, pieces);
    }
    if (fd >= 0)
        close(fd);
    free(piece);
    return is_ok;
}

static bool
save_database(struct snapshot *self, const char *path, json_t *pieces)
{
    sqlite3 *source = NULL, *copy = NULL;
    sqlite3_backup *backup = NULL;
    char *name = memory_print("./%s", path); /* SQLite takes "file:..." for a URI */
    bool is_saved;
    int code;

    unlink(DATABASE_COPY);
    if (sqlite3_open_v2(name, &source, SQLITE_OPEN_READONLY, NULL) == SQLITE_OK &&
        sqlite3_open(DATABASE_COPY, &copy) == SQLITE_OK) {
        sqlite3_busy_timeout(source, BUSY_MS);
        sqlite3_exec(copy, "PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF", NULL, NULL, NULL);
        backup = sqlite3_backup_init(copy, "main", source, "main");
    }
    code = backup ? sqlite3_backup_step(backup, -1) : SQLITE_CANTOPEN;
    sqlite3_backup_finish(backup);
    sqlite3_close(copy);
    sqlite3_close(source);
    if (code != SQLITE_DONE)
        report_set(self->report, REFUSED, CAUSE_DAMAGED, "cannot copy OpenViking's %s: %s", path,
            sqlite3_errstr(code));
    is_saved = code == SQLITE_DONE && save_content(self, DATABASE_COPY, NULL, pieces);
    unlink(DATABASE_COPY);
    free(name);
    return is_saved;
}

static bool
save_file(struct snapshot *self, const char *path, json_t *file, enum pass pass)
{
    json_t *stamp = json_object_get(file, "stamp"), *known = json_object_get(self->known, path),
           *pieces;

    if (!stamp)
        return true;
    if (json_equal(stamp, json_object_get(known, "stamp")))
        return json_object_set(file, "pieces", json_object_get(known, "pieces")) == 0;
    pieces = json_array();
    json_object_set_new(file, "pieces", pieces);
    return (pass == DATABASES
                   ? save_database(self, path, pieces)
                   : save_content(self, path, pass == ONE_MOMENT ? stamp : NULL, pieces)) &&
        json_object_set(self->known, path, file) == 0;
}

/* Two equal scans show that the files had their stamps at the same moment. */
static bool
save_pass(struct snapshot *self, char *top, enum pass pass)
{
    json_t *files = json_object(), *again = json_object(), *file;
    bool is_ok = scan(self, top, pass, files);
    const char *path;
    void *next;

    if (is_ok && pass == ONE_MOMENT)
        is_ok =
            scan(self, top, pass, again) && (json_equal(files, again) || has_changed(self, top));
    json_object_foreach_safe(files, next, path, file)
    {
        if (!is_ok || save_file(self, path, file, pass))
            continue;
        is_ok = pass != ONE_MOMENT && access(path, F_OK) != 0 && errno == ENOENT;
        json_object_del(files, path);
    }
    if (is_ok)
        json_object_update(self->list, files);
    json_decref(files);
    json_decref(again);
    return is_ok;
}

/*
 * Save the files of a top as of one moment. Some tops never hold still, such as one with a busy
 * log. That must not cost us the whole snapshot, so we then take their files one by one. The index
 * is the exception, because it would not open.
 */
static bool
save_top(struct snapshot *self, char *top)
{
    const bool is_index = strcmp(top, INDEX) == 0;

    for (int i = 0; i < (is_index ? INDEX_ATTEMPTS : OTHER_ATTEMPTS); i++)
        if (save_pass(self, top, ONE_MOMENT))
            return true;
    return !is_index && save_pass(self, top, AS_THEY_COME);
}

static int
is_name(const struct dirent *entry)
{
    return strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0;
}

/*
 * Save the databases first, so that the queue is older than the index. After a restore, OpenViking
 * then repeats some work, but skips none.
 */
static bool
save_tops(struct snapshot *self)
{
    struct dirent **tops = NULL;
    const int count = scandir(".", &tops, is_name, alphasort);
    bool is_ok = count >= 0 || fail(self->report, "list", "the workspace");

    for (int i = 0; i < count; i++)
        is_ok = is_ok && save_pass(self, tops[i]->d_name, DATABASES);
    for (int i = 0; i < count; i++) {
        is_ok = is_ok && save_top(self, tops[i]->d_name);
        free(tops[i]);
    }
    free(tops);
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

static bool
is_directory(const json_t *entry)
{
    return json_is_object(entry) && json_object_size(entry) == 0;
}

bool
state_save(struct knarr *knarr, const struct conf *conf, struct report *report)
{
    const char *workspace = conf->openviking_workspace;
    json_t *old = read_list(knarr, report);
    struct snapshot self = { knarr, report, .known = old ? json_copy(old) : json_object(),
        .list = json_object(), .used = json_object() };
    struct snapshot_facts facts = { .had_index = is_directory(json_object_get(old, INDEX)) };
    enum snapshot_action action;
    bool is_saved;

    state_scope_init(&self.scope, conf);
    facts.is_complete =
        (chdir(workspace) == 0 || fail(report, "open", workspace)) && save_tops(&self);
    facts.has_index = is_directory(json_object_get(self.list, INDEX));
    facts.is_unchanged = json_equal(old, self.list);
    action = safeguard_snapshot(facts);
    if (action == SNAPSHOT_LACKS_INDEX)
        report_set(report, REFUSED, CAUSE_NOT_FOUND, "%s/" INDEX " is missing", workspace);
    is_saved = action == SNAPSHOT_UNCHANGED || (action == SNAPSHOT_REPLACE && commit(&self));
    state_scope_fini(&self.scope);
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
            "the workspace is new, or has left knarr; see " CMD "knarr openviking attach" CMD_END };
        const uint64_t began_ns = clock_thread_ns();
        struct knarr_result result;
        struct knarr *knarr;

        sleep(PAUSE_S + (unsigned) (PAUSE_FACTOR * busy_ns / 1000000000));
        knarr = knarr_open(conf->endpoint, NULL, &result);
        if (result_is_done(&result, &report) &&
            (state_is_marked(conf->openviking_workspace)
                    ? state_save(knarr, conf, &report)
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
    closefrom(STDERR_FILENO + 1); /* a server that has restarted itself has listeners already */
    if (!program_end_with(server, SIGKILL))
        _exit(1);
    keep_saving(conf);
}

/* ---- restoring ----------------------------------------------------------------------------- */

/*
 * The list may come from a hostile backup. A path cannot lead out of the stage if its parent is a
 * directory of the list, because we have created that directory ourselves.
 */
static bool
has_listed_parent(const json_t *list, const char *path)
{
    const char *slash = strrchr(path, '/');
    char *parent = memory_copy(path, slash ? (size_t) (slash - path) : 0);
    const bool is_listed = !slash || (*parent && is_directory(json_object_get(list, parent)));

    free(parent);
    return is_listed;
}

static bool
restore_file(struct knarr *knarr, const char *path, const json_t *file, struct report *report)
{
    const json_t *pieces = json_object_get(file, "pieces");
    const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
        json_object_get(file, "executable") ? 0700 : 0600);
    bool is_ok = fd >= 0 || fail(report, "create", path);

    for (size_t i = 0; is_ok && i < json_array_size(pieces); i++) {
        const char *name = json_string_value(json_array_get(pieces, i));
        char *uri = memory_print(PIECES "%s", name ? name : "");
        struct knarr_result result;
        struct bytes piece = { 0 };

        if (knarr_get(knarr, uri, 0, PIECE_BYTES, collect, &piece, NULL, &result) != KNARR_DONE)
            is_ok = report_set(report, REFUSED, CAUSE_NOT_FOUND,
                        "the snapshot of %s lacks a piece: %s", path, result.reason) == DONE;
        else if (disk_write_all(fd, piece.at, piece.length, (off_t) i * PIECE_BYTES) != 0)
            is_ok = fail(report, "write", path);
        bytes_free(&piece);
        free(uri);
    }
    if (is_ok && !disk_is_native(fd) && fsync(fd) != 0) /* elsewhere, state_mark() syncs it */
        is_ok = fail(report, "write", path);
    if (fd >= 0)
        close(fd);
    return is_ok;
}

static bool
restore_entry(struct knarr *knarr, const char *path, const json_t *entry, struct report *report)
{
    const char *target = json_string_value(json_object_get(entry, "link"));

    if (!target && json_is_array(json_object_get(entry, "pieces")))
        return restore_file(knarr, path, entry, report);
    if (!target && !is_directory(entry)) {
        report_set(report, REFUSED, CAUSE_UNSUPPORTED,
            "the snapshot of %.200s has an unknown format: use the version of knarr that wrote it",
            path);
        return false;
    }
    return (target ? symlink(target, path) : mkdir(path, 0700)) == 0 ||
        fail(report, "create", path);
}

static bool
restore_files(struct knarr *knarr, json_t *list, struct report *report)
{
    json_t *created = json_object(), *entry;
    const char *path;
    bool is_ok = true;

    json_object_foreach(list, path, entry)
    {
        is_ok =
            is_ok && has_listed_parent(created, path) && restore_entry(knarr, path, entry, report);
        json_object_set(created, path, entry);
    }
    json_decref(created);
    return is_ok;
}

static bool
set_aside(const char *path, const char *suffix)
{
    char *name = memory_print("%s%s", path, suffix);
    char *aside = memory_print("%s.old-%llu", name, (unsigned long long) clock_wall_ns());
    const bool is_gone = rename(name, aside) == 0 || errno == ENOENT;

    free(aside);
    free(name);
    return is_gone;
}

/* SQLite would apply the logs of a newer database to the restored one, so they go aside, too. */
static bool
replace(const char *path, const char *staged, struct report *report)
{
    bool is_ok = set_aside(path, "");

    for (const char *const *suffix = sqlite_logs; *suffix && is_database(staged); suffix++)
        is_ok = is_ok && set_aside(path, *suffix);
    return (is_ok && rename(staged, path) == 0) || fail(report, "replace", path);
}

/*
 * Move the entries of a staged directory to the workspace; `prefix` is "" or ends with a slash. A
 * directory that holds knarr's workspace, a backup or a key must stay where it is, so there we
 * replace the entries one by one.
 */
static bool
install(const struct state_scope *scope, const char *prefix, struct report *report)
{
    char *directory = memory_print(STAGE "/%s", prefix);
    struct dirent **names = NULL;
    const int count = scandir(directory, &names, is_name, alphasort);
    bool is_ok = count >= 0 || fail(report, "list", directory);

    for (int i = 0; i < count; i++) {
        char *staged = memory_print("%s%s", directory, names[i]->d_name);
        const char *path = staged + strlen(STAGE "/");
        char *below = memory_print("%s/", path);
        struct stat present = { 0 }, saved;

        if (is_ok && !state_scope_excludes_part(scope, path))
            is_ok = replace(path, staged, report);
        else if (is_ok && lstat(staged, &saved) == 0 && S_ISDIR(saved.st_mode) &&
            stat(below, &present) == 0 && !state_scope_excludes(scope, path, &present))
            is_ok = install(scope, below, report);
        free(below);
        free(staged);
        free(names[i]);
    }
    free(names);
    free(directory);
    return is_ok;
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
state_restore(struct knarr *knarr, const struct conf *conf, struct report *report)
{
    const char *workspace = conf->openviking_workspace;
    struct state_scope scope;
    json_t *list = read_list(knarr, report);
    char *stage = memory_print("%s/" STAGE, workspace);
    bool is_ok;

    state_remove_tree(stage);
    is_ok = json_is_object(list) &&
        ((mkdir(stage, 0700) == 0 && chdir(stage) == 0) || fail(report, "create", stage)) &&
        restore_files(knarr, list, report) &&
        (chdir(workspace) == 0 || fail(report, "open", workspace));
    state_scope_init(&scope, conf);
    is_ok = is_ok && install(&scope, "", report);
    state_scope_fini(&scope);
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
