/*
 * allow - `knarr backup allow` and `revoke` add and remove the key files of workers.
 */
#include "cli/commands/backup/workers.h"

#include "base/memory.h"
#include "cli/commands/commands.h"
#include "cli/line/client_keys.h"
#include "cli/line/options.h"
#include "conf/authorized_keys.h"

#include <czmq.h>

/* The arguments and the keys of one command. */
struct key_command {
    struct conf *conf;
    const char *directory;
    const char *backup;
    zcert_t *key; /* may be NULL */
    struct authorized_keys authorized;
};

/*
 * Return true if the name is safe for a key file.  "server" is the file with the server's own key,
 * in the same directory.
 */
static bool
is_backup_name(const char *name)
{
    const bool is_file_name = *name && *name != '.' && !strchr(name, '/');

    return is_file_name && !strstr(name, "..") && strcmp(name, "server") != 0;
}

static zcert_t *
public_key(const char *given)
{
    static const byte none[32];
    zcert_t *key = zcert_load(given);
    byte bytes[32];

    if (!key && strlen(given) == 40 && zmq_z85_decode(bytes, given))
        key = zcert_new_from(bytes, none);
    if (!key)
        call_failed("'%s' is neither a key nor a key file", given);
    return key;
}

/* Read the arguments BACKUP [KEY]. */
static enum exit_code
key_command_init(struct key_command *self, const struct call *call)
{
    struct report report;

    *self = (struct key_command){ .backup = call->arguments[0] };
    if (!is_backup_name(self->backup))
        return call_usage(call, "'%s' is not a valid name for a backup", self->backup);
    self->conf = workers_conf();
    if (!self->conf)
        return EXIT_FAILED;
    self->directory = self->conf->worker_curve_dir;
    if (!self->directory)
        return call_failed("the configuration has no storage.agfs.knarr.worker_curve_dir: workers "
                           "are not asked for keys");
    if (call->count > 1)
        self->key = public_key(call->arguments[1]);
    if (call->count > 1 && !self->key)
        return EXIT_FAILED;
    authorized_keys_read(&self->authorized, self->directory, self->backup);
    if (authorized_keys_check(&self->authorized, self->directory, &report) != DONE)
        return call_failed("%s", report.text);
    return EXIT_DONE;
}

static void
key_command_fini(struct key_command *self)
{
    authorized_keys_clear(&self->authorized);
    zcert_destroy(&self->key);
    conf_free(&self->conf);
}

/* ---- allow -------------------------------------------------------------------------------- */

static enum exit_code
ensure_server_keys(const char *directory)
{
    char *own = memory_print("%s/server", directory);
    enum exit_code code = EXIT_DONE;

    if (access(own, F_OK) != 0)
        code = key_pair_create(own);
    free(own);
    return code;
}

static enum exit_code
add_key(struct key_command *self)
{
    enum exit_code code;
    char *file;

    zsys_dir_create("%s", self->directory);
    code = ensure_server_keys(self->directory);
    if (code != EXIT_DONE)
        return code;
    file = authorized_keys_next_file(self->directory, self->backup);
    if (zcert_save_public(self->key, file) != 0)
        code = call_failed("%s cannot be written: %s", file, strerror(errno));
    free(file);
    return code;
}

/*
 * Warn if a second backup has the same key.  A worker can have only one backup, so the second
 * backup with this key would be down.
 */
static void
warn_of_duplicate(const struct key_command *self)
{
    const char *text = zcert_public_txt(self->key);
    const char *own = NULL, *other = NULL;
    struct authorized_keys all;

    authorized_keys_read(&all, self->directory, NULL);
    for (size_t i = 0; i < all.count; i++) {
        if (!streq(all.keys[i].text, text))
            continue;
        if (streq(all.keys[i].backup, self->backup))
            own = all.keys[i].file;
        else
            other = all.keys[i].file;
    }
    if (own && other)
        call_failed("warning: %s and %s hold the same key, so only the first of the two backups in "
                    "ov.conf can use it",
            other, own);
    authorized_keys_clear(&all);
}

enum exit_code
run_backup_allow(struct call *call)
{
    struct key_command command;
    enum exit_code code = key_command_init(&command, call);

    if (code == EXIT_DONE &&
        !authorized_keys_has(&command.authorized, zcert_public_txt(command.key)))
        code = add_key(&command);
    if (code == EXIT_DONE)
        code = workers_share(command.conf, false);
    if (code == EXIT_DONE) {
        authorized_keys_clear(&command.authorized);
        authorized_keys_read(&command.authorized, command.directory, command.backup);
        printf("a worker with the secret key for %s may now connect as backup '%s'",
            zcert_public_txt(command.key), command.backup);
        if (command.authorized.count > 1)
            printf("; %zu keys are allowed for it", command.authorized.count);
        printf("\n");
        warn_of_duplicate(&command);
    }
    key_command_fini(&command);
    return code;
}

/* ---- revoke ------------------------------------------------------------------------------- */

static enum exit_code
remove_keys(const struct key_command *self)
{
    enum exit_code code = EXIT_DONE;
    bool is_found = false;

    for (size_t i = 0; i < self->authorized.count; i++) {
        const struct authorized_key *key = &self->authorized.keys[i];

        if (self->key && !streq(key->text, zcert_public_txt(self->key)))
            continue;
        is_found = true;
        if (unlink(key->file) != 0)
            code = call_failed("%s cannot be removed: %s", key->file, strerror(errno));
    }
    /* Also without a key: an earlier command may have removed the key only at the leader. */
    if (workers_share(self->conf, true) != EXIT_DONE)
        return EXIT_FAILED;
    return is_found ? code : call_failed("backup '%s' has no such key", self->backup);
}

enum exit_code
run_backup_revoke(struct call *call)
{
    struct key_command command;
    enum exit_code code = key_command_init(&command, call);

    if (code == EXIT_DONE)
        code = remove_keys(&command);
    key_command_fini(&command);
    return code;
}
