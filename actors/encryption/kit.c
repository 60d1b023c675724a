#include "actors/encryption/kit.h"

#include "backends/place/place.h"
#include "base/cleanup.h"
#include "base/crypto/cipher.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/names/base64.h"
#include "base/names/path.h"
#include "conf/named_files.h"
#include "conf/text/secrets.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>

#define OWNER "/.knarr-kit/kit"                  /* selects a key that no account has */
#define KEY_COPY "/" INTERNAL_PREFIX "/key-copy" /* in the workspace: the id of the tested key */
#define ROOT_KEY "master.key"                    /* among the files of a kit for a node */

enum {
    FORMAT = 1,
    FILE_BYTES_MAX = 512 << 10,
    ALL_FILES_BYTES = 1 << 20, /* with the largest ov.conf, the kit stays below KIT_BYTES_MAX */
    ID_BYTES = 17,
};

struct keys *
kit_keys(const struct conf *conf)
{
    return conf->keys ? conf->keys : conf->unused_keys;
}

uint64_t
kit_key_id(const struct conf *conf)
{
    return kit_keys(conf) ? keys_id(kit_keys(conf), 0) : 0;
}

/* ---- sealing ------------------------------------------------------------------------------- */

struct collection {
    json_t *files;
    size_t bytes; /* of their names and their content */
};

/* A path or a file need not be UTF-8, so each text is in base64. */
static json_t *
encode(struct view bytes)
{
    char *text = base64_text(bytes);
    json_t *json = json_string(text);

    free(text);
    return json;
}

/* Add a small regular file. Another file is left out, and the recovery then names its setting. */
static void
add_file(struct collection *self, const char *name, int directory, const char *path)
{
    const int fd = disk->openat(directory, path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC, 0);
    struct stat found;

    if (fd < 0)
        return;
    if (disk->stat(fd, &found) == 0 && S_ISREG(found.st_mode) && found.st_size <= FILE_BYTES_MAX &&
        self->bytes + strlen(name) + (size_t) found.st_size <= ALL_FILES_BYTES) {
        char *content = memory_new((size_t) found.st_size + 1);
        const ssize_t got = disk_read_all(fd, content, (size_t) found.st_size, 0);

        if (got >= 0)
            json_object_set_new(self->files, name, encode((struct view){ content, (size_t) got }));
        self->bytes += strlen(name) + (size_t) found.st_size;
        free(content);
    }
    disk->close(fd);
}

/*
 * Add all files of a directory, or none: a recovery only notices a directory that is missing as a
 * whole. An invitation is hidden, and must not come back after its use.
 */
static void
add_directory(struct collection *self, const struct named_file *named)
{
    const int directory =
        disk->openat(AT_FDCWD, named->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    void *stream = NULL;
    unsigned char type;
    const char *entry;
    struct collection added;
    int more;

    if (directory < 0)
        return;
    added = (struct collection){ json_object(), self->bytes };
    while ((more = disk->list(directory, &stream, &entry, &type)) > 0) {
        char *name = memory_print("%s/%s", named->name, entry);

        if (entry[0] != '.')
            add_file(&added, name, directory, entry);
        free(name);
    }
    if (more == 0) {
        json_object_update(self->files, added.files);
        self->bytes = added.bytes;
    }
    json_decref(added.files);
    disk->list_end(&stream);
    disk->close(directory);
}

static void
add_named(void *collection, const struct named_file *named)
{
    if (named->is_directory)
        add_directory(collection, named);
    else
        add_file(collection, named->name, AT_FDCWD, named->path);
}

/* Return the kit as JSON, on the heap. `root_key_file` adds the root key itself, unless NULL. */
static char *
print_kit(const struct conf *conf, const char *root_key_file)
{
    struct collection collection = { json_object(), 0 };
    char *retired = kit_keys(conf) ? keys_print_retired(kit_keys(conf)) : memory_new(1);
    char *file = places_absolute(conf->file), *text;
    AUTO_FREE char *settings = secrets_inline(conf->file, conf->text);
    json_t *json;

    if (root_key_file)
        add_file(&collection, ROOT_KEY, AT_FDCWD, root_key_file);
    conf_named_files(conf, add_named, &collection);
    json = json_pack("{si so so so sI sb sb ss so}", "format", FORMAT, "settings",
        encode(view_of(settings)), "file", encode(view_of(file ? file : conf->file)), "workspace",
        encode(view_of(conf->workspace)), "read_ns", (json_int_t) conf->read_ns, "encrypts",
        conf->encrypts, "allows_plain", conf->allows_plain, "retired_keys", retired, "files",
        collection.files);
    text = json_dumps(json, JSON_COMPACT | JSON_SORT_KEYS);
    if (!text)
        memory_exhausted();
    json_decref(json);
    explicit_bzero(retired, strlen(retired));
    free(retired);
    free(file);
    return text;
}

bool
kit_seal_if_changed(const struct conf *conf, uint8_t hash[CONTENT_HASH_BYTES], struct bytes *sealed)
{
    uint8_t present[CONTENT_HASH_BYTES];
    bool has_changed;
    char *text;

    if (!kit_keys(conf) || !conf->text) {
        sealed->length = 0;
        return false;
    }
    text = print_kit(conf, NULL);
    content_hash_of(view_of(text), present);
    has_changed = sealed->length == 0 || memcmp(present, hash, sizeof present) != 0;
    if (has_changed) {
        memcpy(hash, present, sizeof present);
        sealed->length = 0;
        cipher_encrypt(kit_keys(conf), OWNER, view_of(text), sealed);
    }
    explicit_bzero(text, strlen(text));
    free(text);
    return has_changed;
}

void
kit_print_for_node(const struct conf *conf, struct bytes *plain)
{
    char *text =
        print_kit(conf, kit_keys(conf) && conf->key_provider == KEY_LOCAL ? conf->key_file : NULL);

    bytes_add_text(plain, text);
    explicit_bzero(text, strlen(text));
    free(text);
}

/* ---- opening ------------------------------------------------------------------------------- */

/* Return the bytes of a text in base64, on the heap and with a NUL; or NULL. */
static char *
decode(const json_t *json, size_t *length)
{
    const struct view text = { json_string_value(json), json_string_length(json) };
    char *bytes = memory_new(text.length + 4);
    const ssize_t count = text.at ? base64_decode(bytes, text) : -1;

    if (count < 0) {
        free(bytes);
        return NULL;
    }
    *length = (size_t) count;
    bytes[count] = '\0';
    return bytes;
}

enum outcome
kit_read_sealed(struct blocking place, const struct keys *keys, struct bytes *sealed,
    struct report *report)
{
    char path[KIT_PATH_BYTES];
    const struct reading reading = { .path = kit_path(path, keys_id(keys, 0)) };
    const enum outcome outcome = blocking_read_file(place, reading, KIT_BYTES_MAX, sealed, report);

    return is_absent(outcome, report)
        ? report_set(report, REFUSED, CAUSE_NOT_FOUND,
              "this root key opens none of the settings that are saved in the backup")
        : outcome;
}

/* Decrypt the kit. The caller releases *json. */
static enum outcome
unseal(struct view sealed, struct keys *keys, json_t **json, struct report *report)
{
    struct bytes plain = { NULL, 0, 0 };
    enum outcome outcome = DONE;

    *json = NULL;
    if (cipher_decrypt(keys, OWNER, sealed, &plain, report) == DONE)
        *json = json_loadb(plain.at, plain.length, 0, NULL);
    if (!*json)
        outcome = report_set(report, REFUSED, CAUSE_DAMAGED, "the recovery kit is damaged");
    if (plain.at)
        explicit_bzero(plain.at, plain.length);
    bytes_free(&plain);
    return outcome;
}

static enum outcome
take_json(struct kit *self, const json_t *json, struct report *report)
{
    size_t length;

    *self = (struct kit){ .settings = decode(json_object_get(json, "settings"), &length),
        .file = decode(json_object_get(json, "file"), &length),
        .workspace = decode(json_object_get(json, "workspace"), &length),
        .read_ns = (uint64_t) json_integer_value(json_object_get(json, "read_ns")),
        .encrypts = json_is_true(json_object_get(json, "encrypts")),
        .allows_plain = json_is_true(json_object_get(json, "allows_plain")),
        .files = json_incref(json_object_get(json, "files")) };
    if (json_integer_value(json_object_get(json, "format")) == FORMAT && self->settings &&
        self->file && self->workspace)
        return DONE;
    kit_fini(self);
    return report_set(report, REFUSED, CAUSE_UNSUPPORTED,
        "the recovery kit has another format. Use the version of knarr that wrote the backup");
}

enum outcome
kit_open(struct kit *self, struct view sealed, struct keys *keys, struct report *report)
{
    json_t *json;
    enum outcome outcome = unseal(sealed, keys, &json, report);

    if (outcome == DONE)
        outcome = take_json(self, json, report);
    json_decref(json);
    return outcome;
}

enum outcome
kit_open_with_keys(struct kit *self, struct view sealed, struct keys *keys, struct report *report)
{
    json_t *json;
    enum outcome outcome = unseal(sealed, keys, &json, report);
    const char *retired = json_string_value(json_object_get(json, "retired_keys"));

    if (outcome == DONE)
        outcome = take_json(self, json, report);
    if (outcome == DONE && retired)
        keys_add_retired_text(keys, view_of(retired));
    json_decref(json);
    return outcome;
}

static enum outcome
read_and_open(struct kit *self, struct blocking place, struct keys *keys, bool adds_keys,
    struct report *report)
{
    struct bytes sealed = { NULL, 0, 0 };
    enum outcome outcome = kit_read_sealed(place, keys, &sealed, report);

    if (outcome == DONE)
        outcome =
            (adds_keys ? kit_open_with_keys : kit_open)(self, bytes_view(&sealed), keys, report);
    bytes_free(&sealed);
    return outcome;
}

enum outcome
kit_read(struct kit *self, struct blocking place, struct keys *keys, struct report *report)
{
    return read_and_open(self, place, keys, false, report);
}

enum outcome
kit_read_with_keys(struct kit *self, struct blocking place, struct keys *keys,
    struct report *report)
{
    return read_and_open(self, place, keys, true, report);
}

enum outcome
kit_parse_for_node(struct kit *self, struct view plain, struct keys **keys, struct report *report)
{
    json_t *json = json_loadb(plain.at, plain.length, 0, NULL);
    const char *retired = json_string_value(json_object_get(json, "retired_keys"));
    enum outcome outcome = take_json(self, json, report);
    size_t length = 0;
    char *root = decode(json_object_get(self->files, ROOT_KEY), &length);

    *keys = NULL;
    if (root)
        outcome = keys_parse((struct view){ root, length }, "the leader's key file", keys, report);
    if (*keys && retired)
        keys_add_retired_text(*keys, view_of(retired));
    free(root);
    json_decref(json);
    return outcome;
}

void
kit_fini(struct kit *self)
{
    free(self->settings);
    free(self->file);
    free(self->workspace);
    json_decref(self->files);
    *self = (struct kit){ .settings = NULL };
}

/* An intruder with the key may have written the kit. So no entry leaves its directory. */
bool
kit_files(const struct kit *self, const char *name, kit_visitor *each, void *context)
{
    const char *key;
    json_t *value;

    json_object_foreach(self->files, key, value)
    {
        const char *rest = view_begins(view_of(key), name) ? key + strlen(name) : "?";
        const bool is_entry = rest[0] == '/' && rest[1] && rest[1] != '.' && !strchr(rest + 1, '/');
        size_t length = 0;
        char *content = !*rest || is_entry ? decode(value, &length) : NULL;
        const bool goes_on =
            !content || each(context, is_entry ? rest + 1 : NULL, (struct view){ content, length });

        free(content);
        if (!goes_on)
            return false;
    }
    return true;
}

/* ---- the operator's copy of the key -------------------------------------------------------- */

static int
open_record(const struct conf *conf, int flags, char id[ID_BYTES])
{
    char *path = memory_print("%s" KEY_COPY, conf->workspace);
    const int fd = disk->openat(AT_FDCWD, path, flags | O_NOFOLLOW | O_CLOEXEC, 0600);

    snprintf(id, ID_BYTES, "%016" PRIx64, kit_key_id(conf));
    free(path);
    return fd;
}

bool
kit_lacks_key_copy(const struct conf *conf)
{
    char id[ID_BYTES], tested[ID_BYTES] = "";
    int fd;

    if (!kit_keys(conf) || conf->key_provider != KEY_LOCAL || conf->cluster.name)
        return false; /* Vault and other nodes are elsewhere */
    fd = open_record(conf, O_RDONLY, id);
    if (fd >= 0) {
        disk_read_all(fd, tested, sizeof tested - 1, 0);
        disk->close(fd);
    }
    return strcmp(id, tested) != 0;
}

enum outcome
kit_note_key_copy(const struct conf *conf, struct report *report)
{
    char id[ID_BYTES];
    const int fd = open_record(conf, O_WRONLY | O_CREAT, id);
    enum outcome outcome = DONE;

    if (fd < 0 || disk_write_all(fd, id, strlen(id), 0) != 0)
        outcome = report_errno(report, errno, "cannot record the test of the key in %.200s",
            conf->workspace);
    if (fd >= 0)
        disk->close(fd);
    return outcome;
}
