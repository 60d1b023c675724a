#include "cli/knarrd/keys/keeper.h"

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
