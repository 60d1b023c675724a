#include "gateway/server/own_keys.h"

#include "base/memory.h"

#include <czmq.h>

enum outcome
own_keys_load(const struct conf *conf, struct knarr_identity *identity, struct report *report)
{
    static zcert_t *pair;
    char *file;

    if (!conf->curve_dir)
        return DONE;
    file = memory_print("%s/server", conf->curve_dir);
    pair = zcert_load(file);
    if (!pair)
        report_set(report, REFUSED, CAUSE_CONFIG, "%s holds no keys", file);
    free(file);
    if (!pair)
        return REFUSED;
    identity->server_key = zcert_public_txt(pair);
    identity->public_key = zcert_public_txt(pair);
    identity->secret_key = zcert_secret_txt(pair);
    return DONE;
}
