/*
 * move_settings - splits OpenViking's configuration in two.  knarr.conf gets the backups, the
 * redirects and the encryption.  ov.conf keeps all other settings, and gets a bucket of knarr as
 * its storage.
 */

#include "cli/commands/openviking/move.h"

#include "actors/server/keyring.h"
#include "base/hex.h"
#include "base/names/path.h"
#include "base/system/listener.h"
#include "cli/setup/draft.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

enum {
    FIRST_HTTP_PORT = 1943,
    FIRST_S3_PORT = 1946,
    PORT_STEP = 10,
    PORT_MAX = 3000,
    SECRET_BYTES = 20
};

/* Return a section, and create the section if missing. */
static json_t *
section(json_t *json, const char *name)
{
    if (!json_is_object(json_object_get(json, name)))
        json_object_set_new(json, name, json_object());
    return json_object_get(json, name);
}

static json_t *
agfs_of(json_t *json)
{
    return section(section(json, "storage"), "agfs");
}

/* Copy a member, or remove the member if `from` has none. */
static void
copy_member(json_t *into, const json_t *from, const char *name)
{
    if (json_object_set_new(into, name, json_deep_copy(json_object_get(from, name))) != 0)
        json_object_del(into, name);
}

static bool
load(struct move *self, const char *file, struct conf **conf)
{
    struct conf_problems problems = { 0 };
    const bool is_valid = conf_load_openviking(conf, file, &problems) == DONE;

    conf_problems_print(&problems);
    conf_problems_free(&problems);
    return is_valid ? keyring_fetch(*conf, &self->report) == DONE
                    : MOVE_FAIL(self, "cannot use %s", file);
}

static bool
load_json(struct move *self, const char *file, json_t **json)
{
    struct bytes text = { 0 };
    json_error_t error = { .text = "cannot read the file" };

    *json = move_read(file, &text)
        ? json_loads(text.at + strspn(text.at, BYTE_ORDER_MARK), 0, &error)
        : NULL;
    bytes_free(&text);
    return *json ||
        MOVE_FAIL(self, "%s:%d: %s. The move needs plain JSON, with variables only in strings",
            file, error.line, error.text);
}

bool
settings_write_file(struct move *self, const char *file, const char *text, mode_t mode)
{
    const char *stage = move_text(self, "%s.knarr-new", file);
    const int fd = open(stage, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    const bool is_written =
        fd >= 0 && fchmod(fd, mode) == 0 && dprintf(fd, "%s", text) >= 0 && fsync(fd) == 0;
    /* On FUSE, only a sync of the file covers its new name. */
    const bool is_saved =
        (is_written && rename(stage, file) == 0 && syncfs(fd) == 0 && fsync(fd) == 0) ||
        move_errno(self, "write", file);

    if (fd >= 0)
        close(fd);
    return is_saved;
}

static bool
save_json(struct move *self, const char *file, const json_t *json)
{
    char *text = json_dumps(json, JSON_INDENT(2) | JSON_REAL_PRECISION(15));
    const bool is_saved = text
        ? settings_write_file(self, file, move_text(self, "%s\n", text), 0600)
        : MOVE_FAIL(self, "a path is not UTF-8, or has an unknown home directory");

    free(text);
    return is_saved;
}

bool
settings_read(struct move *self)
{
    char real[PATH_MAX];

    if (!realpath(self->file, real))
        return move_errno(self, "find", self->file);
    self->file = move_text(self, "%s", real);
    self->old_file = move_text(self, "%s.before-knarr", real);
    self->knarr_file = move_text(self, "%.*s/" MOVED_CONF, VIEW(path_parent(view_of(real))));
    return load(self, self->file, &self->openviking) && load_json(self, self->file, &self->json);
}

bool
settings_are_moved(const struct move *self)
{
    const struct bucket *bucket = self->openviking->primary.bucket;

    return bucket && bucket->access_key && strcmp(bucket->access_key, MOVED_ACCESS_KEY) == 0;
}

/* ---- knarr.conf ---------------------------------------------------------------------------- */

/*
 * Reserve a port against other moves until the exit, with an abstract socket name.  The port itself
 * stays free for knarr.
 */
static bool
reserve_port(unsigned port)
{
    const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    struct sockaddr_un name = { .sun_family = AF_UNIX };

    snprintf(name.sun_path + 1, sizeof name.sun_path - 1, "knarr-port-%u", port);
    return bind(fd, (struct sockaddr *) &name, sizeof name) == 0 || errno != EADDRINUSE;
}

static int
free_port(struct move *self, unsigned port)
{
    for (; port < PORT_MAX; port += PORT_STEP) {
        const int listener = listener_open("127.0.0.1", port, &self->report);

        if (listener >= 0 && close(listener) == 0 && port != self->openviking->http.port &&
            reserve_port(port))
            break;
    }
    return (int) port;
}

/*
 * Put the new backup below the old place, because a place beside a mount point would be on another
 * disk.
 */
static void
place_backup(struct move *self, json_t *item, const struct conf_backend *backup)
{
    const char *key = json_is_object(json_object_get(item, "params")) ? "params"
        : json_is_object(json_object_get(item, "backend_params"))
        ? "backend_params"
        : json_string_value(json_object_get(item, "backend"));
    const char *old = backup->bucket ? backup->bucket->prefix : backup->place;
    const char *place = move_text(self, "%s%s" BELOW_OLD_BACKUP, old, *old ? "/" : "");

    if (backup->bucket)
        json_object_set_new(section(item, key), "prefix", json_string(place));
    else if (strcmp(backup->kind, "local") == 0)
        json_object_set_new(item, key, json_pack("{s:s}", "local_dir", place));
}

/*
 * Build knarr.conf.  HTTP has a key, too: without a key, knarr would bypass OpenViking's own keys.
 */
static json_t *
knarr_json(struct move *self, const char *workspace, const char *secret)
{
    const struct conf *old = self->openviking;
    json_t *json =
        json_pack("{s:{s:i, s:s}, s:{s:s, s:[{s:s, s:s, s:[s]}]}, s:{s:s, s:{s:{s:s, s:s}}}}",
            "server", "port", free_port(self, FIRST_HTTP_PORT), "root_api_key", secret, "s3_api",
            "listen", move_text(self, "127.0.0.1:%d", free_port(self, FIRST_S3_PORT)), "keys",
            "access_key", MOVED_ACCESS_KEY, "secret_key", secret, "buckets", MOVE_BUCKET, "storage",
            "workspace", workspace, "agfs", "knarr", "openviking_workspace", old->workspace,
            "openviking_config", self->file);
    char *new_key_file = draft_key_file(self->knarr_file); /* only for the recovery kit */
    json_t *items;

    copy_member(json, self->json, "encryption");
    copy_member(agfs_of(json), agfs_of(self->json), "backups");
    copy_member(agfs_of(json), agfs_of(self->json), "redirects");
    if (old->key_provider == KEY_LOCAL)
        json_object_set_new(section(section(json, "encryption"), "local"), "key_file",
            json_string(old->keys || old->unused_keys ? old->key_file : new_key_file));
    free(new_key_file);
    items = json_object_get(json_object_get(agfs_of(json), "backups"), "items");
    for (size_t i = 0; i < old->backup_count; i++)
        place_backup(self, json_array_get(items, i), &old->backups[i]);
    return json;
}

/* After a promotion, a workspace may have no directory `viking`. */
static bool
is_workspace(struct move *self, const char *directory)
{
    return access(move_text(self, "%s/viking", directory), F_OK) == 0 ||
        access(move_text(self, "%s/.knarr/catalog.db", directory), F_OK) == 0;
}

static bool
create(struct move *self, const char *directory)
{
    char secret[2 * SECRET_BYTES + 1], *workspace;
    uint8_t random[SECRET_BYTES];
    bool is_saved;
    json_t *json;

    if (getentropy(random, sizeof random) != 0)
        return move_errno(self, "make", "a secret");
    hex_write(secret, random, sizeof random);
    workspace = places_absolute(
        directory ? directory : move_text(self, "%s/knarr", self->openviking->workspace));
    json = knarr_json(self, workspace, secret);
    is_saved = json && is_workspace(self, workspace)
        ? MOVE_FAIL(self, "%s is a workspace already; name a new directory with --dir", workspace)
        : save_json(self, self->knarr_file, json);
    json_decref(json);
    free(workspace);
    return is_saved;
}

/* You may repeat the command with the same --dir, but it never moves knarr's files. */
static bool
check_directory(struct move *self, const char *directory)
{
    char *absolute = places_absolute(directory);
    const bool is_same = absolute && strcmp(absolute, self->own->workspace) == 0;

    free(absolute);
    return is_same ||
        MOVE_FAIL(self, "knarr already stores the files in %s, so leave out --dir",
            self->own->workspace);
}

bool
settings_for_knarr(struct move *self, const char *directory)
{
    const bool is_new = !settings_are_moved(self) && access(self->knarr_file, F_OK) != 0;
    const struct conf *own;

    if ((is_new && !create(self, directory)) || !load(self, self->knarr_file, &self->own))
        return false;
    if (!is_new && directory && !check_directory(self, directory))
        return false;
    own = self->own;
    printf("%s %s.\n", is_new ? "Wrote" : "Using the settings in", self->knarr_file);
    if (!own->openviking_workspace ||
        strcmp(own->openviking_workspace, self->openviking->workspace) != 0)
        return MOVE_FAIL(self, "%s is for another installation: openviking_workspace is not %s",
            self->knarr_file, self->openviking->workspace);
    return (own->s3.key_count > 0 && own->s3.keys->secret_key) ||
        MOVE_FAIL(self, "%s lacks OpenViking's secret_key in s3_api", self->knarr_file);
}

/* ---- ov.conf ------------------------------------------------------------------------------- */

bool
settings_switch(struct move *self)
{
    json_t *json = self->json, *agfs = agfs_of(json), *storage = section(json, "storage");
    struct bytes old = { 0 };
    const bool is_saved = move_read(self->file, &old)
        ? settings_write_file(self, self->old_file, old.at, 0600)
        : move_errno(self, "read", self->file);

    bytes_free(&old);
    json_object_set_new(storage, "workspace", json_string(self->openviking->workspace));
    json_object_del(agfs, "backups");
    json_object_del(agfs, "redirects");
    json_object_update_new(agfs,
        json_pack("{s:s, s:{s:s, s:s, s:s, s:s, s:s, s:b, s:s}}", "backend", "s3", "s3", "bucket",
            MOVE_BUCKET, "region", "us-east-1", "endpoint",
            move_text(self, "http://%s", self->own->s3.listen), "access_key", MOVED_ACCESS_KEY,
            "secret_key", self->own->s3.keys->secret_key, "use_ssl", false,
            "normalize_encoding_chars", ""));
    if (self->openviking->encrypts)
        json_object_set_new(section(json, "encryption"), "enabled", json_false());
    /* Otherwise OpenViking would look for its snapshots in the bucket. */
    json_object_update_missing_new(section(json, "git"), json_pack("{s:s}", "backend", "local"));
    /* A single process needs no lock files, which cause most requests of a write. */
    if (json_integer_value(json_object_get(json_object_get(json, "server"), "workers")) <= 1 &&
        !json_is_true(json_object_get(storage, "skip_process_lock")))
        json_object_update_missing_new(section(agfs, "pathlock"),
            json_pack("{s:s}", "provider", "memory"));
    return is_saved && save_json(self, self->file, json);
}

/*
 * Restore storage.agfs in ov.conf. Later changes of other settings stay. The encryption must fit
 * the files that knarr has written.
 */
bool
settings_switch_back(struct move *self)
{
    json_t *old, *own = NULL;
    const bool is_read =
        load_json(self, self->old_file, &old) && load_json(self, self->knarr_file, &own);

    copy_member(section(self->json, "storage"), section(old, "storage"), "agfs");
    copy_member(self->json, own, "encryption");
    json_decref(old);
    json_decref(own);
    return is_read && save_json(self, self->file, self->json);
}
