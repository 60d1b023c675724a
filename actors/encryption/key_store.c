#include "actors/encryption/key_store.h"

#include "actors/encryption/root_keys.h"
#include "base/memory.h"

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

static const struct key_store key_store_file = {
    .read = file_read,
    .make = file_make,
    .rotate = file_rotate,
    .name = file_name,
};

const struct key_store *
key_store_of(const struct conf *conf)
{
    return conf->key_provider == KEY_VAULT ? &key_store_vault : &key_store_file;
}

enum outcome
key_store_load(struct conf *conf, struct report *report)
{
    enum outcome outcome = key_store_of(conf)->read(conf, &conf->keys, report);

    if (outcome == DONE)
        conf->key_id = keys_id(conf->keys, 0);
    return outcome;
}

bool
key_store_is_empty(const struct conf *conf)
{
    struct keys *keys = NULL;
    struct report report;
    const enum outcome outcome = key_store_of(conf)->read(conf, &keys, &report);

    keys_free(&keys);
    return outcome != DONE && report.cause == CAUSE_NOT_FOUND;
}

enum outcome
key_store_check_file(const struct conf *conf, struct report *report)
{
    struct keys *keys = NULL;
    enum outcome outcome;

    if (!conf->keys || conf->key_provider != KEY_LOCAL)
        return DONE;
    outcome = file_read(conf, &keys, report);
    if (outcome == DONE && !root_keys_include(keys, keys_id(conf->keys, 0)))
        outcome = report_set(report, REFUSED, CAUSE_CONFIG,
            "the key in %.300s is not the server's key", conf->key_file);
    keys_free(&keys);
    return outcome;
}
