#include "conf/text/secrets.h"

#include "base/cleanup.h"
#include "base/disk.h"
#include "base/memory.h"
#include "conf/service.h"
#include "conf/text/edit.h"
#include "conf/text/expand.h"

#include <errno.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

static json_t *
load(const char *conf_file)
{
    AUTO_FREE char *file = memory_print("%s" SECRETS_SUFFIX, conf_file);
    AUTO_FREE char *text = disk_read_file(file, CONF_BYTES_MAX, nullptr);

    errno = text ? EILSEQ : errno;
    return text ? json_loads(text, 0, nullptr) : nullptr;
}

char *
secrets_find(const char *conf_file, struct view name)
{
    json_auto_t *all = conf_file ? load(conf_file) : nullptr;
    json_t *value = json_object_getn(all, name.at, name.length);
    AUTO_FREE char *literal = json_is_string(value) ? edit_literal(json_incref(value), 0) : nullptr;

    return literal ? memory_copy(literal + 1, strlen(literal) - 2) : nullptr;
}

bool
secrets_are_closed(const char *conf_file)
{
    json_auto_t *all = conf_file ? load(conf_file) : nullptr;

    return conf_file && !all && errno == EACCES;
}

char *
secrets_inline(const char *conf_file, const char *text)
{
    struct bytes whole = {};

    for (const char *at = strstr(text, "$" SECRETS_VARIABLE); at;
         at = strstr(text, "$" SECRETS_VARIABLE)) {
        const size_t length = 1 + strspn(at + 1, SECRETS_VARIABLE "0123456789ABCDEF");
        AUTO_FREE char *value = secrets_find(conf_file, (struct view){ at + 1, length - 1 });

        bytes_add(&whole, (struct view){ text, (size_t) (at - text) });
        bytes_add(&whole, value ? view_of(value) : (struct view){ at, length });
        text = at + length;
    }
    bytes_add_text(&whole, text);
    return bytes_text(&whole);
}

/* The service's umask is 007. One of 002 goes with a group that has a single member. */
static bool
has_group_socket(const struct conf *conf)
{
    struct stat socket;

    return service_is_packaged(conf->file) ||
        (view_begins(view_of(conf->endpoint), "ipc://") &&
            stat(conf->endpoint + strlen("ipc://"), &socket) == 0 &&
            (socket.st_mode & (S_IWGRP | S_IROTH)) == S_IWGRP);
}

bool
secrets_have_readers(const struct conf *conf)
{
    struct stat file;

    return conf->file && has_group_socket(conf) && stat(conf->file, &file) == 0 &&
        file.st_mode & (S_IRGRP | S_IROTH);
}

/* Replace the secret at this key by a new variable. Returns false if it stays. */
static bool
move_secret(char **text, const char *key, const char *old_text, json_t *all)
{
    AUTO_FREE char *literal = edit_get(*text, key);
    json_auto_t *value = literal ? json_loads(literal, JSON_DECODE_ANY, nullptr) : nullptr;
    struct report ignored;
    uint32_t number;

    if (!json_is_string(value) || strstr(old_text, literal) ||
        getrandom(&number, sizeof number, 0) != sizeof number)
        return false;
    AUTO_FREE char *name = memory_print(SECRETS_VARIABLE "%08X", (unsigned) number);
    AUTO_FREE char *reference = memory_print("\"$%s\"", name);

    json_object_set(all, name, value);
    return edit_text(text, key, reference, &ignored) == DONE;
}

/* A failed reload puts the old text back, so its secrets stay until the next time. */
static void
drop_unused(json_t *all, const char *text, const char *old_text)
{
    const char *name;
    json_t *value;
    void *next;

    json_object_foreach_safe(all, next, name, value)
    {
        if (!strstr(text, name) && !strstr(old_text, name))
            json_object_del(all, name);
    }
}

static enum outcome
store(const struct conf *conf, const json_t *all, struct report *report)
{
    AUTO_FREE char *file = memory_print("%s" SECRETS_SUFFIX, conf->file);
    AUTO_FREE char *next = memory_print("%s.next", file);
    AUTO_FREE char *text = json_dumps(all, JSON_INDENT(2));
    struct stat workspace;

    if (disk_replace_file(next, text, strlen(text)) &&
        (geteuid() != 0 ||
            (stat(conf->workspace, &workspace) == 0 &&
                lchown(next, workspace.st_uid, (gid_t) -1) == 0)) &&
        rename(next, file) == 0 && disk_sync_parent(file))
        return DONE;
    report_errno(report, errno, "cannot store the secrets in %.300s", file);
    unlink(next);
    return REFUSED;
}

enum outcome
secrets_hide(char **text, const struct conf *conf, const char *old_text, struct report *report)
{
    json_auto_t *stored = load(conf->file);
    const int error = stored ? 0 : errno;
    json_auto_t *all = stored ? json_incref(stored) : json_object();
    AUTO_FREE char *keys = view_dup(bytes_view(&conf->secrets));
    bool has_moved = false;

    for (char *rest = keys, *key = keys; rest && *keys; key = rest ? rest + 1 : nullptr) {
        strsep(&rest, ",");
        has_moved |= move_secret(text, key, old_text, all);
    }
    if (!has_moved)
        return DONE;
    if (error != 0 && error != ENOENT) {
        report_errno(report, error, "cannot read %.300s" SECRETS_SUFFIX, conf->file);
        return REFUSED;
    }
    if (*old_text) /* else a file that a recovery has replaced may need them */
        drop_unused(all, *text, old_text);
    return store(conf, all, report);
}
