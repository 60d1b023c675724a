#include "gateway/s3/objects/settings.h"

#include "base/disk.h"
#include "base/names/uri.h"
#include "conf/gateway/key_list.h"
#include "gateway/server/cache.h"
#include "gateway/server/sessions.h"
#include "gateway/wire/text.h"

#define SETTINGS_URI URI_S3 SETTINGS_BUCKET "/%.*s"

enum { FILE_BYTES_MAX = 8 * SETTING_BYTES_MAX };

const char *
settings_get(const struct call *call, const char *name)
{
    return text_in(json_object_get(call->settings, name));
}

static void
parse(struct call *call, struct view text)
{
    json_t *found = json_loadb(text.at, text.length, 0, NULL);

    json_decref(call->settings);
    call->settings = json_object();
    json_object_update(call->settings, found);
    json_decref(found);
}

bool
settings_load_quickly(struct call *call, struct view bucket)
{
    char account[] = GATEWAY_ACCOUNT, *uri = memory_print(SETTINGS_URI, VIEW(bucket));
    struct request own = { call->service->gateway, "GET",
        .identity = { .account = account, .user = account, .role = ROLE_ROOT } };
    struct opened_file file;

    if (cache_open(&own, uri, &file) && file.content)
        parse(call, (struct view){ file.content, (size_t) file.stat.st_size });
    else if (file.fd >= 0)
        disk->close(file.fd);
    free(uri);
    return call->settings;
}

bool
settings_load(struct call *call, struct view bucket)
{
    struct sessions *sessions = call->service->gateway->sessions;
    struct knarr_result result;
    struct knarr *knarr = session_take(sessions, GATEWAY_ACCOUNT, GATEWAY_ACCOUNT, &result);
    char *uri = memory_print(SETTINGS_URI, VIEW(bucket));
    struct bytes text = { NULL, 0, 0 };

    if (knarr)
        knarr_get(knarr, uri, 0, FILE_BYTES_MAX, key_list_collect, &text,
            &(struct knarr_read_options){ .consistency = KNARR_PRIMARY }, &result);
    session_return(sessions, &knarr, GATEWAY_ACCOUNT, GATEWAY_ACCOUNT);
    call->settings_version = result.outcome == KNARR_DONE ? result.version : 0;
    if (result_is(&result, CAUSE_NOT_FOUND))
        result.outcome = KNARR_DONE;
    parse(call, bytes_view(&text));
    bytes_free(&text);
    free(uri);
    return call_succeeded(call, &result);
}

/*
 * Forget the settings of another account or directory.  In ov.conf, the name of a bucket may get
 * another directory.  That directory is private.
 */
static void
drop_foreign(struct call *call)
{
    if (strcmp(settings_get(call, "owner"), call->access->account) != 0 ||
        strcmp(settings_get(call, "uri"), call->bucket.uri) != 0)
        json_object_clear(call->settings);
}

bool
settings_load_own(struct call *call)
{
    if (!bucket_exists(call, &call->bucket) || !settings_load(call, view_of(call->bucket.name)))
        return false;
    drop_foreign(call);
    return true;
}

/*
 * Write or remove the file, if it is unchanged.  Another gateway may have changed the file.  The
 * client then gets 503, and repeats its request.
 */
static bool
save(struct call *call, bool removes)
{
    struct sessions *sessions = call->service->gateway->sessions;
    struct knarr_result result;
    struct knarr *knarr = session_take(sessions, GATEWAY_ACCOUNT, GATEWAY_ACCOUNT, &result);
    char *uri = memory_print(SETTINGS_URI, VIEW(view_of(call->bucket.name)));
    char *text = json_dumps(call->settings, 0);
    struct knarr_write_options options = *call->key ? without_waiting : call->options;

    options.version = call->settings_version;
    options.how = options.version ? KNARR_REPLACE : KNARR_CREATE;
    if (knarr && removes)
        knarr_remove(knarr, uri, false, &options, &result);
    else if (knarr)
        knarr_write(knarr, uri, text, strlen(text), &options, &result);
    session_return(sessions, &knarr, GATEWAY_ACCOUNT, GATEWAY_ACCOUNT);
    free(text);
    free(uri);
    return *call->key ? call_succeeded(call, &result) : call_changed(call, &result);
}

static bool
change_loaded(struct call *call, const char *name, const char *value, json_t *more)
{
    const char *owner = settings_get(call, "owner");

    if (strcmp(owner, call->access->account) != 0 && (*owner || !value))
        return !value ||
            refuse(&call->refusal, S3_BUCKET_TAKEN,
                "Another account has settings for a bucket with this name. Use another name.");
    drop_foreign(call);
    json_object_set_new(call->settings, "owner", json_string(call->access->account));
    json_object_set_new(call->settings, "uri", json_string(call->bucket.uri));
    if (value)
        json_object_set_new(call->settings, name, json_string(value));
    else if (name)
        json_object_del(call->settings, name);
    json_object_update(call->settings, more);
    return save(call, !name);
}

bool
settings_change(struct call *call, const char *name, const char *value)
{
    return settings_change_with(call, name, value, nullptr);
}

bool
settings_change_with(struct call *call, const char *name, const char *value, json_t *more)
{
    struct key_lock held;
    bool is_done;

    key_lock(call->service, &held, view_dup(view_of(call->bucket.name)));
    is_done =
        settings_load(call, view_of(call->bucket.name)) && change_loaded(call, name, value, more);
    key_unlock(call->service, &held);
    return is_done;
}

bool
settings_claim_name(struct call *call)
{
    return settings_load_own(call) &&
        (*settings_get(call, "owner") || settings_change(call, "owner", call->access->account));
}
