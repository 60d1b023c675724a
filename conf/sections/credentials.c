/*
 * Credentials as in the AWS tools: $AWS_ACCESS_KEY_ID and related variables, or the profile
 * $AWS_PROFILE in ~/.aws/credentials. For the file, only the path is stored. The keys are read
 * before their use, because other programs renew the keys.
 */
#include "conf/sections/stores.h"

#include "base/memory.h"
#include "conf/places.h"

#include <stdlib.h>

static const char *
setting(const char *name, const char *otherwise)
{
    const char *text = getenv(name);

    return text && *text ? text : otherwise;
}

static char *
copy_of(const char *text)
{
    return text ? memory_print("%s", text) : NULL;
}

void
credentials_find(struct store_parameters *into)
{
    const char *key = setting("AWS_ACCESS_KEY_ID", NULL);
    const char *secret = setting("AWS_SECRET_ACCESS_KEY", NULL);

    if (key && secret) {
        into->access_key = copy_of(key);
        into->secret_key = copy_of(secret);
        into->session_token = copy_of(setting("AWS_SESSION_TOKEN", NULL));
    } else {
        into->keys_file =
            places_absolute(setting("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials"));
        into->keys_profile = copy_of(setting("AWS_PROFILE", "default"));
    }
}
