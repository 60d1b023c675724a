#include "client/mirror/own_secrets.h"

#include "base/memory.h"
#include "base/names/path.h"
#include "base/system/nofollow.h"
#include "client/tree/local.h"
#include "conf/named_files.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define CURVE_SECRET "*_secret"

enum { CURVE_FILE_BYTES = 4096 };

/* What knarr, or an editor, appends to the name of a key or of ov.conf. */
static const char *const endings[] = { "", ".new", ".knarr-new", ".retired", ".retired.new",
    ".unused", ".before-knarr", ".from-backup", ".replaced", ".secrets", "~", NULL };

struct own_secret {
    struct own_secret *next;
    char *directory;
    char *name; /* may have any of the endings */
    bool is_pattern;
};

static void
add(struct own_secrets *self, struct view directory, const char *name, bool is_pattern)
{
    struct own_secret *secret;

    for (secret = self->list; secret; secret = secret->next)
        if (view_is(directory, secret->directory) && strcmp(name, secret->name) == 0)
            return;
    secret = memory_new(sizeof *secret);
    *secret =
        (struct own_secret){ self->list, view_dup(directory), view_dup(view_of(name)), is_pattern };
    self->list = secret;
}

/* Add a file. If it is a symbolic link, also add the file behind the link. */
static void
add_file(struct own_secrets *self, const char *file)
{
    char *paths[] = { places_absolute(file), realpath(file, NULL) };

    for (size_t i = 0; i < 2; i++) {
        if (paths[i])
            add(self, path_parent(view_of(paths[i])), local_name(paths[i]), false);
        free(paths[i]);
    }
}

static void
add_named(void *context, const struct named_file *file)
{
    struct own_secrets *self = context;
    char *server_secret = memory_print("%s/server_secret", file->path);

    if (file->is_directory) {
        add(self, view_of(file->path), CURVE_SECRET, true);
        add_file(self, server_secret);
    } else if (fnmatch("*.crt", file->name, 0) != 0) { /* a certificate is public */
        add_file(self, file->path);
    }
    free(server_secret);
}

/* Commands make these keys beside ov.conf, and only then name them in it. */
static void
add_future_keys(struct own_secrets *self, const char *conf_file)
{
    static const char *const names[] = { "master.key", "cluster.key", "etcd.key", NULL };
    char *absolute = places_absolute(conf_file);

    for (const char *const *name = names; absolute && *name; name++)
        add(self, path_parent(view_of(absolute)), *name, false);
    free(absolute);
}

static uint64_t
stamp_of(const char *file)
{
    struct stat found;

    return file && stat(file, &found) == 0 ? local_stamp(&found) : 0;
}

/* Settings that cannot be loaded, as with --endpoint on another machine, still have their file. */
bool
own_secrets_read(struct own_secrets *self, const char *given_conf_file)
{
    const struct own_secret *first = self->list;
    struct conf_problems problems = { 0 };
    struct conf *conf = NULL;
    const uint64_t stamp = stamp_of(self->conf_file); /* before the read, to miss no change */
    const char *file;

    conf_load(&conf, given_conf_file, &problems);
    file = conf ? conf->file : problems.file;
    if (file && (conf || given_conf_file || strchr(file, '/'))) { /* else no file was found */
        add_file(self, file);
        add_future_keys(self, file);
        self->conf_stamp =
            self->conf_file && strcmp(self->conf_file, file) == 0 ? stamp : stamp_of(file);
        free(self->conf_file);
        self->conf_file = memory_print("%s", file);
    }
    add_file(self, conf && conf->key_file ? conf->key_file : "~/.openviking/master.key");
    if (conf)
        conf_named_files(conf, add_named, self);
    conf_problems_free(&problems);
    conf_free(&conf);
    return self->list != first;
}

bool
own_secrets_are_outdated(const struct own_secrets *self)
{
    return stamp_of(self->conf_file) != self->conf_stamp;
}

void
own_secrets_fini(struct own_secrets *self)
{
    for (struct own_secret *secret = self->list, *next; secret; secret = next) {
        next = secret->next;
        free(secret->directory);
        free(secret->name);
        free(secret);
    }
    free(self->conf_file);
    *self = (struct own_secrets){ .list = NULL };
}

static bool
has_name(const struct own_secret *secret, const char *name)
{
    const size_t length = strlen(secret->name);

    if (secret->is_pattern)
        return fnmatch(secret->name, name, 0) == 0;
    if (strncmp(name, secret->name, length) == 0)
        for (const char *const *ending = endings; *ending; ending++)
            if (strcmp(name + length, *ending) == 0)
                return true;
    return false;
}

static bool
is_in_directory(int top_fd, const char *path, const char *directory)
{
    const char *name = local_name(path);
    char *parent = memory_copy(path, name > path ? (size_t) (name - path) - 1 : 0);
    struct stat here, there;
    const bool is_same = stat(directory, &there) == 0 && nofollow_stat(top_fd, parent, &here) &&
        here.st_dev == there.st_dev && here.st_ino == there.st_ino;

    free(parent);
    return is_same;
}

/* The keys of workers and clients are in no setting of the server, but their files have a format. */
static bool
has_curve_secret(int top_fd, const char *path)
{
    const int fd = nofollow_open_file(top_fd, path);
    char text[CURVE_FILE_BYTES] = "";

    if (fd < 0)
        return false;
    if (read(fd, text, sizeof text - 1) < 0)
        text[0] = '\0';
    close(fd);
    return strstr(text, "\ncurve\n") && strstr(text, "secret-key = ");
}

bool
own_secrets_have(const struct own_secrets *self, int top_fd, const char *path,
    const struct stat *found)
{
    const char *name = local_name(path);

    if (!*path || S_ISLNK(found->st_mode))
        return false;
    for (const struct own_secret *secret = self->list; secret; secret = secret->next)
        if (has_name(secret, name) && is_in_directory(top_fd, path, secret->directory))
            return true;
    return S_ISREG(found->st_mode) && fnmatch(CURVE_SECRET, name, 0) == 0 &&
        has_curve_secret(top_fd, path);
}
