#include "cli/line/client_keys.h"

#include "base/memory.h"
#include "base/system/rights.h"
#include "cli/line/options.h"

#include <czmq.h>
#include <sys/stat.h>

/*
 * Fail if this user cannot read both files of a key pair.  czmq would accept a pair without its
 * secret key.
 */
static enum exit_code
check_readable(const char *file)
{
    char *secret = memory_print("%s_secret", file);
    const char *denied = access(file, R_OK) != 0 ? file : secret;
    enum exit_code code = EXIT_DONE;

    if (access(denied, R_OK) != 0 && errno == EACCES)
        code = call_failed("%s cannot be read: %s%s", denied, strerror(EACCES),
            rights_advice(EACCES, denied).text);
    free(secret);
    return code;
}

enum exit_code
client_keys_load(const struct call *call, struct client_keys *keys, struct knarr_identity *identity)
{
    if (!options.server_key && !options.key)
        return EXIT_DONE;
    if (!options.server_key || !options.key)
        return call_usage(call, "--server-key and --client-key belong together");
    if (check_readable(options.key) != EXIT_DONE)
        return EXIT_FAILED;
    keys->server = zcert_load(options.server_key);
    if (!keys->server)
        return call_failed("%s does not contain a server's key", options.server_key);
    keys->own = zcert_load(options.key);
    if (!keys->own)
        return call_failed("%s and %s_secret hold no keys", options.key, options.key);
    identity->server_key = zcert_public_txt(keys->server);
    identity->public_key = zcert_public_txt(keys->own);
    identity->secret_key = zcert_secret_txt(keys->own);
    return EXIT_DONE;
}

void
client_keys_fini(struct client_keys *keys)
{
    zcert_destroy(&keys->server);
    zcert_destroy(&keys->own);
}

/* Create the file's directory for the owner only, because the secret key goes there. */
static void
make_directory_of(const char *file)
{
    char *directory = memory_print("%s", file), *slash = strrchr(directory, '/');
    const mode_t before = umask(077);

    if (slash && slash > directory) {
        *slash = '\0';
        zsys_dir_create("%s", directory);
    }
    umask(before);
    free(directory);
}

/* Create a pair whose public key does not begin with '-', which would look like an option. */
static zcert_t *
new_pair(void)
{
    zcert_t *made = zcert_new();

    while (made && *zcert_public_txt(made) == '-') {
        zcert_destroy(&made);
        made = zcert_new();
    }
    return made;
}

enum exit_code
key_pair_create(const char *file)
{
    char *secret = memory_print("%s_secret", file);
    enum exit_code code = EXIT_DONE;
    zcert_t *made;

    if (access(file, F_OK) == 0 || access(secret, F_OK) == 0) {
        code = call_failed("%s or %s is there already", file, secret);
        free(secret);
        return code;
    }
    make_directory_of(file);
    made = new_pair();
    if (!made || zcert_save(made, file) != 0)
        code = call_failed("%s cannot be written: %s", file, strerror(errno));
    else
        printf("%s is public: give it to the other side\n"
               "%s is secret: it stays here\n",
            file, secret);
    zcert_destroy(&made);
    free(secret);
    return code;
}
