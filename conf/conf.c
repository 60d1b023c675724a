/*
 * The steps for reading a configuration. After an error, reading continues as far as possible, so
 * that all problems are reported together:
 *
 *     bytes ──▶ blank comments ──▶ expand variables ──▶ parse JSON ──▶ read by tables
 *           ──▶ resolve places
 */

#include "conf/conf.h"

#include "base/clock.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "base/system/mount.h"
#include "base/system/rights.h"
#include "conf/places.h"
#include "conf/policy.h"
#include "conf/sections/sections.h"
#include "conf/text/comments.h"
#include "conf/text/expand.h"
#include "conf/text/locate.h"
#include "conf/text/problems.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <openssl/crypto.h>
#include <sys/xattr.h>
#include <unistd.h>

static void
backend_fini(struct conf_backend *backend)
{
    bucket_free(&backend->bucket);
    free(backend->name);
    free(backend->kind);
    free(backend->place);
    resolved_path_fini(&backend->resolved);
    policies_free(&backend->excludes);
    text_list_free(backend->served);
}

static void
http_fini(struct conf_http *http)
{
    free(http->host);
    free(http->listener.certificate_file);
    free(http->listener.key_file);
    free(http->public_url);
    text_list_free(http->origins);
    if (http->root_key)
        OPENSSL_cleanse(http->root_key, strlen(http->root_key));
    free(http->root_key);
}

static void
vault_fini(struct conf_vault *vault)
{
    free(vault->address);
    if (vault->token)
        OPENSSL_cleanse(vault->token, strlen(vault->token));
    free(vault->token);
    free(vault->mount_point);
    free(vault->root_key_name);
    free(vault->kv_mount_point);
    free(vault->encrypted_root_key_key);
}

static void
destroy(struct conf *conf)
{
    for (size_t i = 0; i < conf_all_backups(conf); i++)
        backend_fini(&conf->backups[i]);
    free(conf->backups);
    policies_free(&conf->redirects);
    free(conf->redirect_targets);
    backend_fini(&conf->primary);
    free(conf->file);
    free(conf->text);
    json_decref(conf->json);
    bytes_free(&conf->ignored);
    bytes_free(&conf->secrets);
    free(conf->workspace);
    free_folders(conf);
    free(conf->default_account);
    free(conf->default_user);
    free(conf->endpoint);
    free(conf->listen_endpoint);
    free(conf->curve_dir);
    free(conf->notify_url);
    free(conf->worker_endpoint);
    free(conf->worker_curve_dir);
    free(conf->openviking_workspace);
    free(conf->openviking_config);
    free(conf->worker.server);
    free(conf->worker.key);
    free(conf->worker.server_key);
    free(conf->worker.server_url);
    free(conf->worker.server_ca_file);
    free(conf->key_file);
    conf_cluster_fini(&conf->cluster);
    vault_fini(&conf->vault);
    http_fini(&conf->http);
    conf_s3_fini(&conf->s3);
    keys_free(&conf->keys);
    keys_free(&conf->unused_keys);
    free(conf);
}

struct conf *
conf_hold(const struct conf *shared)
{
    struct conf *conf = (struct conf *) (uintptr_t) shared;

    if (conf)
        atomic_fetch_add(&conf->other_holders, 1);
    return conf;
}

void
conf_free(struct conf **self)
{
    struct conf *conf = *self;

    *self = NULL;
    while (conf && atomic_fetch_sub(&conf->other_holders, 1) == 0) {
        struct conf *next = conf->next;

        destroy(conf);
        conf = next;
    }
}

void
conf_follow(struct conf **self)
{
    struct conf *next = conf_hold((*self)->next);

    conf_free(self);
    *self = next;
}

unsigned
conf_index_of(const struct conf *conf, uint64_t serial)
{
    unsigned b = 0;

    while (b < conf->backup_count && conf->backups[b].serial != serial)
        b++;
    return b;
}

size_t
conf_read_order(const struct conf *conf, unsigned backups[BACKUPS_MAX])
{
    size_t count = 0;

    for (unsigned b = 0; b < conf->backup_count; b++) {
        const unsigned priority = conf->backups[b].read_priority;
        size_t at = count;

        if (!conf->backups[b].serves_reads)
            continue;
        for (; at > 0 && conf->backups[backups[at - 1]].read_priority > priority; at--)
            backups[at] = backups[at - 1];
        backups[at] = b;
        count++;
    }
    return count;
}

uint64_t
conf_generation(const struct conf_backend *backend)
{
    return 1 + backend->serial;
}

uint64_t
conf_receivers(const struct conf *conf)
{
    uint64_t set = 0;

    for (size_t b = 0; b < conf->backup_count; b++)
        set |= (uint64_t) (conf->backups[b].receives && !conf->backups[b].is_standby) << b;
    return set;
}

const struct conf_folder *
conf_folder_of(const struct conf *conf, const char *path)
{
    for (size_t i = 0; i < conf->folder_count; i++)
        if (strcmp(path, conf->folders[i].target) == 0 ||
            path_is_under(view_of(path), view_of(conf->folders[i].target)))
            return &conf->folders[i];
    return NULL;
}

bool
conf_allows_placeholders(const struct conf *conf)
{
    return !conf->cluster.name && strcmp(conf->primary.kind, "local") == 0;
}

bool
conf_takes_placeholders(const struct conf *conf, const struct conf_folder *folder)
{
    return folder && !folder->has_copy && conf_allows_placeholders(conf);
}

bool
conf_keeps_holes(const struct conf_backend *primary)
{
    const bool is_plain_disk = strcmp(primary->kind, "local") == 0 && !primary->is_encrypted;
    const int fd = is_plain_disk ? open(primary->place, O_PATH | O_CLOEXEC) : -1;
    const bool keeps = is_plain_disk && disk_keeps_holes(fd);

    if (fd >= 0)
        close(fd);
    return keeps;
}

bool
backup_has_worker(const struct conf_backend *backup)
{
    return strcmp(backup->kind, "remote") == 0;
}

uint64_t
conf_durable_receivers(const struct conf *conf)
{
    uint64_t set = 0;

    for (size_t b = 0; b < conf->backup_count; b++)
        set |= (uint64_t) !conf->backups[b].is_volatile << b;
    return set & conf_receivers(conf);
}

uint64_t
conf_wait_timeout_ms(const struct conf *conf, uint64_t timeout_ms, bool waits)
{
    if (timeout_ms == S3_DEFAULT_TIMEOUT)
        return conf->write_ack_timeout_ms > 0 ? conf->write_ack_timeout_ms : S3_WAIT_MS;
    return timeout_ms == 0 && !waits ? conf->write_ack_timeout_ms : timeout_ms;
}

bool
conf_quorum_needs_memory(const struct conf *conf)
{
    const uint64_t durable = (uint64_t) __builtin_popcountll(conf_durable_receivers(conf));

    if (conf->sync_type != SYNC_SYNC || conf_receivers(conf) == 0)
        return false;
    return conf->write_ack_count == UINT64_MAX ? durable == 0 : durable < conf->write_ack_count;
}

size_t
conf_all_backups(const struct conf *conf)
{
    return conf->backup_count + conf->cluster.idle_backups;
}

bool
conf_keeps_manifests(const struct conf *conf)
{
    for (size_t b = 0; b < conf_all_backups(conf); b++)
        if (conf->backups[b].receives && !conf->backups[b].is_volatile &&
            !conf->backups[b].is_standby)
            return true;
    return false;
}

void
conf_take_role(struct conf *conf, enum node_role role, unsigned own)
{
    const struct conf_node *nodes = conf->cluster.nodes;

    conf->cluster.role = role;
    conf->cluster.own = own;
    if (role == AS_STANDBY) {
        conf->cluster.idle_backups = conf->backup_count;
        conf->backup_count = 0;
    }
    for (unsigned node = 0; role == AS_LEADER && node < conf->cluster.node_count; node++) {
        const size_t b = conf->backup_count;

        if (node == own)
            continue;
        conf->backups = memory_resize(conf->backups, ++conf->backup_count * sizeof *conf->backups);
        conf->backups[b] = (struct conf_backend){ .name = view_dup(view_of(nodes[node].name)),
            .kind = memory_print("remote"),
            .place = memory_print("node %s", nodes[node].name),
            .receives = true,
            .is_standby = true,
            .has_history = true,
            .serial = b };
    }
}

/* Report the message of the JSON library without the quoted input, which may be a secret. */
static void
report_syntax(struct conf_reader *reader, const json_error_t *error)
{
    const char *near = strstr(error->text, " near ");

    complain_line(reader, error->line > 0 ? (unsigned) error->line : 0, NULL,
        "not valid JSON: %.*s (column %d)",
        near ? (int) (near - error->text) : (int) strlen(error->text), error->text, error->column);
}

static json_t *
parse_json(struct conf_reader *reader)
{
    struct view text = reader->text;
    json_error_t error;
    json_t *json = json_loadb(text.at, text.length, JSON_REJECT_DUPLICATES, &error);

    if (!json && json_error_code(&error) == json_error_duplicate_key) {
        json = json_loadb(text.at, text.length, 0, &error);
        if (json)
            locate_duplicates(reader);
    }
    if (!json)
        report_syntax(reader, &error);
    return json;
}

static void
read_json(struct conf_reader *reader)
{
    json_t *json = parse_json(reader);

    if (json)
        reader->read_top(reader, json);
    expand_warn_of_unset(reader, json);
    reader->conf->json = json;
}

static void
read_plain(struct conf_reader *reader, struct view text)
{
    size_t length = 0;
    char *plain = comments_blank(reader, text, &length), *expanded = NULL;

    if (plain)
        expanded = expand(reader, (struct view){ plain, length }, &reader->text.length);
    free(plain);
    reader->text.at = expanded;
    if (expanded)
        read_json(reader);
    bytes_free(&reader->unset);
    json_decref(reader->literals);
    free(expanded);
}

static void
read_text(struct conf_reader *reader, struct view text)
{
    const char *nul = text.length ? memchr(text.at, '\0', text.length) : NULL;

    reader->conf->text = view_dup(text);
    if (text.length >= 3 && memcmp(text.at, "\xef\xbb\xbf", 3) == 0)
        text = (struct view){ text.at + 3, text.length - 3 };
    if (text.length > CONF_BYTES_MAX)
        complain_line(reader, 0, NULL, "it has %zu bytes; a configuration has at most %d",
            text.length, (int) CONF_BYTES_MAX);
    else if (nul)
        complain_line(reader, locate_offset(text, (size_t) (nul - text.at)), NULL, "a NUL byte");
    else
        read_plain(reader, text);
}

/* ---- the file -------------------------------------------------------------------------------- */

/* The path and the content of the configuration file. */

static const char *const usual_files[] = { "~/.openviking/ov.conf", "/etc/openviking/ov.conf" };

enum { USUAL_FILES = sizeof usual_files / sizeof *usual_files };

static bool
is_there(const char *file)
{
    const int fd = disk->openat(AT_FDCWD, file, O_PATH | O_CLOEXEC, 0);

    if (fd < 0)
        return errno != ENOENT;
    disk->close(fd);
    return true;
}

static char *
find_usual(struct conf_reader *reader)
{
    for (size_t i = 0; i < USUAL_FILES; i++) {
        char *file = places_absolute(usual_files[i]);

        if (file && is_there(file))
            return file;
        free(file);
    }
    complain_line(reader, 0, NULL,
        "no configuration: neither --config nor $OPENVIKING_CONFIG_FILE names a file, and neither "
        "%s nor %s exists. " ADVICE "After losing a machine, see " CMD
        "knarr recover --help" CMD_END ". For a new server: " CMD "knarr init" CMD_END,
        usual_files[0], usual_files[1]);
    return NULL;
}

/* Return the path on the heap, or NULL after a complaint. `named` may be NULL. */
static char *
find_file(struct conf_reader *reader, const char *named)
{
    const char *from = "--config", *file = named;
    char *expanded;

    if (!file) {
        from = "$OPENVIKING_CONFIG_FILE";
        file = getenv("OPENVIKING_CONFIG_FILE");
    }
    if (!file || (!named && !*file))
        return find_usual(reader);
    expanded = *file == '~' ? places_absolute(file) : memory_print("%s", file);
    if (expanded && is_there(expanded))
        return expanded;
    free(expanded);
    complain_line(reader, 0, NULL, "there is no file '%s', which %s names", file, from);
    return NULL;
}

static char *
read_open_file(struct conf_reader *reader, int fd, size_t *length)
{
    struct stat stat;
    char *bytes;
    ssize_t got;

    if (disk->stat(fd, &stat) != 0 || !S_ISREG(stat.st_mode)) {
        complain_line(reader, 0, NULL, "it is not a file");
        return NULL;
    }
    if (stat.st_size > CONF_BYTES_MAX) {
        complain_line(reader, 0, NULL, "it has %" PRIu64 " bytes; a configuration has at most %d",
            (uint64_t) stat.st_size, (int) CONF_BYTES_MAX);
        return NULL;
    }
    bytes = memory_new(CONF_BYTES_MAX + 1);
    got = disk_read_all(fd, bytes, CONF_BYTES_MAX, 0);
    if (got < 0) {
        complain_line(reader, 0, NULL, "cannot be read: %s", strerror(errno));
        free(bytes);
        return NULL;
    }
    *length = (size_t) got;
    return bytes;
}

/* Return the content on the heap, at most 1 MiB, or NULL after a complaint. */
static char *
read_file(struct conf_reader *reader, const char *file, size_t *length)
{
    int fd = disk->openat(AT_FDCWD, file, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY, 0);
    char *bytes;

    if (fd < 0) {
        const int error = errno;

        complain_line(reader, 0, NULL, "cannot be opened: %s%s", strerror(error),
            rights_advice(error, file).text);
        return NULL;
    }
    bytes = read_open_file(reader, fd, length);
    disk->close(fd);
    return bytes;
}

#define ACL "system.posix_acl_access"

static bool
copy_rights(const char *path, int fd)
{
    char acl[4096];
    const ssize_t length = getxattr(path, ACL, acl, sizeof acl);
    struct stat old;

    fremovexattr(fd, ACL); /* from the directory */
    return disk->statat(AT_FDCWD, path, &old) == 0 && fchown(fd, old.st_uid, old.st_gid) == 0 &&
        (length <= 0 || fsetxattr(fd, ACL, acl, (size_t) length, 0) == 0) &&
        disk->chmod(fd, old.st_mode & 0777) == 0;
}

/* Write the text beside the file, and rename it into place unless this `is_trial`. */
static enum outcome
replace(const char *file, const char *text, bool is_trial, struct report *report)
{
    const char *obstacle = mount_obstacle(file);
    enum outcome outcome = DONE;
    char path[PATH_MAX], *next;
    int fd;
    bool is_done;

    if (obstacle)
        return report_set(report, REFUSED, CAUSE_CONFIG, CONF_IS_MOUNTED, file, obstacle);
    if (!realpath(file, path))
        return report_errno(report, errno, "cannot find %.200s", file);
    next = memory_print("%s.knarr-new", path);
    disk->unlinkat(AT_FDCWD, next, 0);
    fd = disk->openat(AT_FDCWD, next, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    is_done = fd >= 0 && copy_rights(path, fd) && disk_write_all(fd, text, strlen(text), 0) == 0;
    if (is_done && !is_trial)
        is_done = disk->sync(fd) == 0 && disk->renameat(AT_FDCWD, next, AT_FDCWD, path) == 0 &&
            disk_sync_parent(path);
    if (!is_done)
        outcome = report_errno(report, errno, "cannot replace %.200s%s", path,
            errno == EPERM && geteuid() != 0 ? " without sudo" : "");
    if (fd >= 0)
        disk->close(fd);
    disk->unlinkat(AT_FDCWD, next, 0);
    free(next);
    return outcome;
}

enum outcome
conf_replace(const char *file, const char *text, struct report *report)
{
    return replace(file, text, false, report);
}

enum outcome
conf_check_replaceable(const char *file, const char *text, struct report *report)
{
    return replace(file, text, true, report);
}

bool
conf_exposes_secrets(const struct conf *conf)
{
    return conf->secrets.length > 0 && rights_are_public(conf->file, S_IROTH);
}

/* ---- the whole ------------------------------------------------------------------------------- */

/*
 * Sort the problems, and return the result. DONE: the caller owns the configuration. REFUSED: the
 * configuration is freed.
 */
static enum outcome
finish(struct conf_reader *reader, const char *file, struct conf **into)
{
    problems_finish(reader);
    reader->problems->file = memory_print("%s", file);
    *into = reader->conf;
    if (reader->errors == 0)
        return DONE;
    conf_free(into);
    return REFUSED;
}

static struct conf_reader
begin(struct conf_problems *problems, void (*top)(struct conf_reader *, json_t *))
{
    *problems = (struct conf_problems){ 0 };
    return (struct conf_reader){ .conf = memory_new(sizeof(struct conf)),
        .problems = problems,
        .read_top = top };
}

static enum outcome
parse(struct conf **self, struct view text, const char *file, struct conf_reader reader)
{
    reader.conf->file = memory_print("%s", file);
    read_text(&reader, text);
    return finish(&reader, file, self);
}

enum outcome
conf_parse(struct conf **self, const char *text, size_t length, const char *file,
    struct conf_problems *problems)
{
    return parse(self, (struct view){ text, length }, file, begin(problems, read_top));
}

enum outcome
conf_parse_worker(struct conf **self, const char *text, struct conf_problems *problems)
{
    return parse(self, view_of(text), "worker.conf", begin(problems, read_worker));
}

static enum outcome
load(struct conf **self, const char *named, struct conf_problems *problems,
    void (*top)(struct conf_reader *, json_t *))
{
    struct conf_reader reader = begin(problems, top);
    size_t length = 0;
    char *file = find_file(&reader, named);
    char *text = file ? read_file(&reader, file, &length) : NULL;

    reader.conf->file = file;
    reader.conf->read_ns = clock_wall_ns();
    if (text)
        read_text(&reader, (struct view){ text, length });
    free(text);
    return finish(&reader, file ? file : named ? named : "ov.conf", self);
}

static bool
is_moved(json_t *json)
{
    const char *backend, *key;

    return json &&
        json_unpack(json, "{s:{s:{s:s, s:{s:s}}}}", "storage", "agfs", "backend", &backend, "s3",
            "access_key", &key) == 0 &&
        strcmp(backend, "s3") == 0 && strcmp(key, MOVED_ACCESS_KEY) == 0;
}

/* The settings of a moved file are not checked: only OpenViking may have their variables. */
static void
read_top_unless_moved(struct conf_reader *reader, json_t *json)
{
    if (!is_moved(json))
        read_top(reader, json);
}

/* Load knarr's configuration beside a moved ov.conf. */
static enum outcome
load_beside(struct conf **self, const char *moved, struct conf_problems *problems)
{
    char real[PATH_MAX];
    char *file = memory_print("%s/" MOVED_CONF, realpath(moved, real) ? dirname(real) : ".");
    struct conf_reader reader;
    enum outcome outcome;

    if (is_there(file)) {
        outcome = load(self, file, problems, read_top);
    } else {
        reader = begin(problems, read_top);
        complain_line(&reader, 0, NULL,
            "OpenViking stores its files in knarr, but knarr's configuration %s is missing", file);
        outcome = finish(&reader, moved, self);
    }
    free(file);
    return outcome;
}

enum outcome
conf_load(struct conf **self, const char *named, struct conf_problems *problems)
{
    enum outcome outcome = load(self, named, problems, read_top_unless_moved);
    struct conf *moved = *self;

    if (outcome != DONE || !is_moved(moved->json))
        return outcome;
    conf_problems_free(problems);
    outcome = load_beside(self, moved->file, problems);
    conf_free(&moved);
    return outcome;
}

enum outcome
conf_load_openviking(struct conf **self, const char *named, struct conf_problems *problems)
{
    return load(self, named, problems, read_top);
}

enum outcome
conf_load_worker(struct conf **self, const char *named, struct conf_problems *problems)
{
    return load(self, named, problems, read_worker);
}
