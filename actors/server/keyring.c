#include "actors/server/keyring.h"

#include "actors/encryption/key_store.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/timed_place.h"
#include "actors/server/places/workers.h"
#include "actors/verifier/proxy.h"
#include "base/health/health.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/mount.h"

#include <stdio.h>

enum { BACKUP_TIMEOUT_MS = 3000 };

/*
 * Find out whether the place is encrypted. Its files count only if it has no guard, because a client
 * may have stored encrypted files in a plain place.
 */
static enum outcome
look_for_encryption(const struct conf *conf, const struct conf_backend *backend, int timeout_ms,
    bool *is_encrypted, struct report *report)
{
    const struct backend_kind *kind = place_kind(backend->kind);
    struct backend_args args;
    struct place place;
    enum outcome outcome;

    backend_args_of(conf, backend, &args);
    args.is_reader = true;
    outcome = timed_place_call(kind, &args, NULL, timeout_ms, &place, report);
    if (outcome == DONE && place.encryption == ENCRYPTION_UNKNOWN && !place.is_empty)
        outcome = place_read_encryption(kind, &args, &place, report);
    *is_encrypted = place.encryption == ENCRYPTION_ALL || place.encryption == ENCRYPTION_MIXED;
    return outcome;
}

static enum outcome
refuse_new_key(const struct conf *conf, const struct conf_backend *backend, struct report *report)
{
    char *name = key_store_of(conf)->name(conf);

    report_set(report, REFUSED, CAUSE_CONFIG,
        "%s is missing, and the files in %.150s are encrypted. A new key cannot open them. Bring "
        "back your copy of the key, or move the encrypted files away to begin anew",
        name, backend->place);
    free(name);
    return REFUSED;
}

/*
 * Refuse if a place has encrypted files, because a new key would only hide the loss of their key. A
 * backup that does not answer stops nothing.
 */
static enum outcome
check_unencrypted(const struct conf *conf, bool reaches_workers, struct report *report)
{
    for (size_t i = 0; i <= conf->backup_count; i++) {
        const struct conf_backend *backend = place_at(conf, i);
        bool is_encrypted;
        enum outcome outcome;

        if (!reaches_workers && place_kind(backend->kind) == &proxy_kind)
            continue;
        outcome = look_for_encryption(conf, backend,
            i == 0 ? PRIMARY_TIMEOUT_MS : BACKUP_TIMEOUT_MS, &is_encrypted, report);
        if (is_encrypted)
            return refuse_new_key(conf, backend, report);
        if (outcome != DONE && i == 0)
            return outcome;
    }
    return DONE;
}

static enum outcome
make_by_command(const struct conf *conf, struct report *report)
{
    struct place_access visit;
    enum outcome outcome;

    if (!key_store_is_empty(conf))
        return key_store_of(conf)->make(conf, report); /* names the obstacle */
    outcome = place_access_open(&visit, conf, report);
    outcome = check_unencrypted(conf, outcome == DONE, report);
    if (outcome == DONE)
        outcome = key_store_of(conf)->make(conf, report);
    place_access_close(&visit);
    return outcome;
}

enum outcome
keyring_init(const struct conf *conf, struct report *report)
{
    enum outcome outcome = make_by_command(conf, report);
    char *name = key_store_of(conf)->name(conf);

    if (outcome == DONE)
        printf("There is a root key in %s. Keep a copy of it away from your data: without it, "
               "nothing that is encrypted can be read again.\n",
            name);
    free(name);
    return outcome;
}

static const char *
step_after_rotation(const struct conf *conf)
{
    if (!conf->encrypts)
        return "run " CMD "knarr config reload" CMD_END ", or start the server" HOW_TO_START;
    return conf->cluster.name ? "copy the key files, restart the standbys, run `" CMD
                                "knarr cluster switch NODE" CMD_END "`, and then `" CMD
                                "knarr config apply --wait" CMD_END "`"
                              : "run " CMD "knarr key encrypt" CMD_END;
}

/*
 * A key that is mounted into a container must change at its source. Even where we could write, as
 * in place of a link to a secret, the new key would be lost with the container.
 */
static enum outcome
check_rotatable(const struct conf *conf, struct report *report)
{
    const char *obstacle =
        conf->key_provider == KEY_LOCAL && conf->key_file ? mount_obstacle(conf->key_file) : NULL;

    if (!obstacle)
        return DONE;
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "cannot replace the root key, because %s. Change it at its source: add the old key as a "
        "line to %.150s.retired, and make a new one with 'openssl rand -hex 32'. Once both files "
        "are mounted, %s",
        obstacle, conf->key_file, step_after_rotation(conf));
}

enum outcome
keyring_rotate(const struct conf *conf, struct report *report)
{
    enum outcome outcome;
    char *name, *step;

    if (check_rotatable(conf, report) != DONE)
        return REFUSED;
    outcome = key_store_of(conf)->rotate(conf, report);
    if (outcome != DONE)
        return outcome;
    name = key_store_of(conf)->name(conf);
    step = remedy_plain(memory_print("%s", step_after_rotation(conf)));
    printf("There is a new root key in %s; keep a copy of it. The old one is kept beside it.\n"
           "To give %s the new key, %s.\n",
        name, conf->encrypts ? "all files" : "the recovery kits", step);
    free(step);
    puts(OLD_KIT_WARNING);
    free(name);
    return DONE;
}

enum outcome
keyring_fetch(struct conf *conf, struct report *report)
{
    enum outcome outcome;

    if (conf->keys || conf->key_provider != KEY_VAULT ||
        !(conf->encrypts || (conf->allows_plain && conf->vault.address && conf->vault.token)))
        return DONE;
    outcome = key_store_load(conf, report);
    return outcome != DONE && report->cause == CAUSE_NOT_FOUND ? DONE : outcome;
}

enum outcome
keyring_check(const struct conf *conf, struct report *report)
{
    if (!conf->encrypts || conf->keys)
        return DONE;
    if (conf->cluster.name)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "the root key is missing, and all nodes need the same key. Copy the key from another "
            "node; " ADVICE "for a new cluster, run once: " CMD "knarr key init" CMD_END);
    return check_unencrypted(conf, false, report);
}

/* Make the named key of a server without encryption. Only the recovery kit needs that key. */
static void
make_unused_key(struct conf *conf)
{
    struct report report;

    if (!conf->names_key_file || conf->key_provider != KEY_LOCAL || conf->unused_keys ||
        conf->allows_plain || conf->cluster.name || !key_store_is_empty(conf))
        return;
    if (check_unencrypted(conf, false, &report) != DONE ||
        key_store_of(conf)->make(conf, &report) != DONE ||
        key_store_of(conf)->read(conf, &conf->unused_keys, &report) != DONE)
        LOG(WARN, "key_not_made", "reason=%s", log_quote(report.text));
}

enum outcome
keyring_open(struct conf *conf, struct report *report)
{
    enum outcome outcome;
    char *name;

    if (!conf->encrypts)
        make_unused_key(conf);
    if (!conf->encrypts || conf->keys)
        return DONE;
    outcome = keyring_check(conf, report);
    if (outcome == DONE)
        outcome = key_store_of(conf)->make(conf, report);
    if (outcome == DONE)
        outcome = key_store_load(conf, report);
    if (outcome != DONE)
        return outcome;
    name = key_store_of(conf)->name(conf);
    LOG(WARN, "key_made", "in=%s advice=%s", log_quote(name),
        log_quote("keep a copy away from your data: without it nothing can be read again"));
    free(name);
    return DONE;
}
