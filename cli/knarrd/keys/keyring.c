#include "cli/knarrd/keys/keyring.h"

#include "actors/worker/remote.h"
#include "base/log.h"
#include "base/memory.h"
#include "cli/knarrd/places/identity.h"
#include "cli/knarrd/places/patience.h"

#include <stdio.h>

/* ---- a key file ------------------------------------------------------------------------------ */

static enum outcome
file_read(const struct conf *conf, struct keys **keys, struct report *report)
{
    return keys_read(conf->key_file, keys, report);
}

static enum outcome
file_make(const struct conf *conf, struct report *report)
{
    return keys_make(conf->key_file, report);
}

static enum outcome
file_rotate(const struct conf *conf, struct report *report)
{
    return keys_rotate(conf->key_file, report);
}

static char *
file_name(const struct conf *conf)
{
    return memory_print("the key file %.200s", conf->key_file);
}

static const struct keeper keeper_file = {
    .read = file_read,
    .make = file_make,
    .rotate = file_rotate,
    .name = file_name,
};

const struct keeper *
keeper_of(const struct conf *conf)
{
    return conf->key_provider == KEY_VAULT ? &keeper_vault : &keeper_file;
}

/* ---- keys of any keeper ---------------------------------------------------------------------- */

static enum outcome
find_shape(const struct backend_kind *kind, const struct backend_args *args, struct place *place,
    struct report *report)
{
    struct backend *backend;
    enum outcome outcome = kind->open(&backend, args, report);

    if (outcome != DONE)
        return outcome;
    outcome = place_find_shape(kind, backend, args, place, report);
    kind->close(&backend);
    return outcome;
}

/* Encrypted files need the key that encrypted them.  A new key would only hide the loss. */
static enum outcome
check_unencrypted(const struct conf *conf, const struct conf_backend *backend,
    struct report *report)
{
    const struct backend_kind *kind = place_kind(backend->kind);
    struct backend_args args;
    struct place place;
    enum outcome outcome;
    char *name;

    backend_args_of(conf, backend, &args);
    args.is_reader = true;
    outcome = patient_look(kind, &args, NULL, PRIMARY_PATIENCE_MS, &place, report);
    if (outcome == DONE && place.shape != SHAPE_ENCRYPTED && !place.is_empty)
        outcome = find_shape(kind, &args, &place, report);
    if (outcome != DONE || place.shape == SHAPE_UNKNOWN || place.shape == SHAPE_PLAIN)
        return outcome;
    name = keeper_of(conf)->name(conf);
    outcome = report_set(report, REFUSED, CAUSE_CONFIG,
        "%s is missing, and what is stored at %.200s is encrypted: bring back the key that it was "
        "encrypted with",
        name, backend->place);
    free(name);
    return outcome;
}

enum outcome
keyring_init(const struct conf *conf, struct report *report)
{
    enum outcome outcome = keeper_of(conf)->make(conf, report);
    char *name = keeper_of(conf)->name(conf);

    if (outcome == DONE)
        printf("There is a root key in %s. Keep a copy of it where you keep no data: without it, "
               "nothing that is encrypted can be read again.\n",
            name);
    free(name);
    return outcome;
}

enum outcome
keyring_rotate(const struct conf *conf, struct report *report)
{
    enum outcome outcome = keeper_of(conf)->rotate(conf, report);
    char *name = keeper_of(conf)->name(conf);

    if (outcome == DONE)
        printf(
            "There is a new root key in %s; keep a copy of it. The old one is kept beside it.\n"
            "Restart the server, and say `knarr plan --apply --wait`: then no file needs the old "
            "one any more, as `knarr key audit` tells.\n",
            name);
    free(name);
    return outcome;
}

static enum outcome
read_keys(struct conf *conf, struct report *report)
{
    enum outcome outcome = keeper_of(conf)->read(conf, &conf->keys, report);

    if (outcome == DONE)
        conf->key_id = keys_id(conf->keys, 0);
    return outcome;
}

enum outcome
keyring_fetch(struct conf *conf, struct report *report)
{
    enum outcome outcome;

    if (conf->keys || conf->key_provider != KEY_VAULT ||
        !(conf->encrypts || (conf->allows_plain && conf->vault.address && conf->vault.token)))
        return DONE;
    outcome = read_keys(conf, report);
    return outcome != DONE && report->cause == CAUSE_NOT_FOUND ? DONE : outcome;
}

enum outcome
keyring_open(struct conf *conf, struct report *report)
{
    enum outcome outcome;
    char *name;

    if (!conf->encrypts || conf->keys)
        return DONE;
    outcome = check_unencrypted(conf, &conf->primary, report);
    if (outcome == DONE)
        outcome = keeper_of(conf)->make(conf, report);
    if (outcome == DONE)
        outcome = read_keys(conf, report);
    if (outcome != DONE)
        return outcome;
    name = keeper_of(conf)->name(conf);
    LOG(WARN, "key_made", "in=%s advice=%s", log_quote(name),
        log_quote("keep a copy where you keep no data: without it nothing can be read again"));
    free(name);
    return DONE;
}
