#include "gateway/users/credential.h"

#include "base/clock.h"
#include "conf/gateway/board.h"
#include "gateway/core/context.h"
#include "gateway/request/answer.h"
#include "gateway/server/sessions.h"

#include <pthread.h>

/* ---- the copy of the list ------------------------------------------------------------------ */

static pthread_mutex_t fetch_mutex =
    PTHREAD_MUTEX_INITIALIZER;                            /* one job at a time asks the server */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* for `list` */
static json_t *list;
static uint64_t version; /* of the file; 0: no file */
static _Atomic uint64_t trusted_until_ms;
static _Atomic uint64_t announced; /* `keys` on a region's board, before the copy was fetched */

static bool
was_trusted_at(const struct gateway *gateway, uint64_t at_ms)
{
    return gateway->board ? announced == gateway->board->keys : at_ms < trusted_until_ms;
}

bool
credential_list_is_current(const struct gateway *gateway)
{
    return was_trusted_at(gateway, clock_ms());
}

static json_t *
copy_entry(const char *name)
{
    json_t *entry;

    pthread_mutex_lock(&mutex);
    entry = json_deep_copy(json_object_get(list, name));
    pthread_mutex_unlock(&mutex);
    return entry;
}

static enum outcome
replace_list(json_t *take_list, uint64_t new_version)
{
    if (!take_list)
        return RETRY;
    pthread_mutex_lock(&mutex);
    json_decref(list);
    list = take_list;
    pthread_mutex_unlock(&mutex);
    version = new_version;
    return DONE;
}

static bool
on_entry(void *context, const struct knarr_entry *entry)
{
    *(uint64_t *) context = entry->version;
    return true;
}

/*
 * Fetch the list if it has changed.  Unauthenticated clients may see the report, so the report has
 * only the cause of a failure.
 */
static enum outcome
fetch_list(struct sessions *sessions, struct report *report)
{
    struct knarr_result result;
    struct knarr *knarr = session_take(sessions, GATEWAY_ACCOUNT, GATEWAY_ACCOUNT, &result);
    struct bytes text = { NULL, 0, 0 };
    enum outcome outcome = DONE;
    uint64_t found = 0;

    if (knarr && knarr_describe(knarr, KEY_LIST_URI, on_entry, &found, &result) == KNARR_DONE &&
        found != version)
        knarr_get(knarr, KEY_LIST_URI, 0, KEY_LIST_BYTES_MAX, key_list_collect, &text,
            &(struct knarr_read_options){ .consistency = KNARR_PRIMARY }, &result);
    if (found == 0 && strcmp(result.cause, cause_name(CAUSE_NOT_FOUND)) == 0)
        replace_list(json_object(), 0);
    else if (result.outcome != KNARR_DONE)
        outcome = report_set(report, RETRY, CAUSE_IO,
            "the server does not give the list of keys (%s)", result.cause);
    else if (found != version)
        outcome = replace_list(key_list_parse(bytes_view(&text), report), found);
    session_return(sessions, &knarr, GATEWAY_ACCOUNT, GATEWAY_ACCOUNT);
    knarr_result_clear(&result);
    bytes_free(&text);
    return outcome;
}

/*
 * Renew an expired lease, which counts from the start of the request.  The jobs that have waited
 * for a failure share that failure.
 */
static enum outcome
renew_lease(const struct gateway *gateway, struct report *report)
{
    static struct report failure;
    static uint64_t failed_ms;
    const uint64_t needed_ms = clock_ms();

    pthread_mutex_lock(&fetch_mutex);
    bool is_trusted = was_trusted_at(gateway, needed_ms);

    if (!is_trusted && needed_ms >= failed_ms) {
        const uint64_t asked_ms = clock_ms(), keys = gateway->board ? gateway->board->keys : 0;

        is_trusted = fetch_list(gateway->sessions, &failure) == DONE;
        if (is_trusted) {
            trusted_until_ms = asked_ms + KEY_LIST_LEASE_MS;
            announced = keys;
        } else {
            failed_ms = clock_ms();
        }
    }
    *report = failure;
    pthread_mutex_unlock(&fetch_mutex);
    return is_trusted ? DONE : RETRY;
}

/* ---- credentials --------------------------------------------------------------------------- */

static bool
matches_list(const struct credential *self)
{
    const json_t *entry;
    bool is_same;

    pthread_mutex_lock(&mutex);
    entry = json_object_get(list, self->name);
    is_same = entry ? json_equal(entry, self->key.record) : !self->key.record;
    pthread_mutex_unlock(&mutex);
    return is_same && !listed_key_has_ended(&self->key);
}

void
credential_drop(struct credential *self)
{
    free(self->name);
    json_decref(self->key.record);
    *self = (struct credential){ .has_asked = self->has_asked };
}

const struct listed_key *
credential_take(struct request *request, struct view name)
{
    struct credential *self = &request->credential;

    credential_drop(self);
    self->name = view_dup(name);
    return listed_key_read(&self->key, self->name, copy_entry(self->name)) &&
            listed_key_is_known(&self->key) && matches_list(self)
        ? &self->key
        : NULL;
}

bool
credential_take_for_user(struct request *request, const char *account, const char *user)
{
    credential_drop(&request->credential);
    request->credential.name = memory_print("%s/%s", account, user);
    return matches_list(&request->credential);
}

bool
credential_asks_for_list(struct request *request)
{
    struct credential *self = &request->credential;

    credential_drop(self);
    self->wants_list = !self->has_asked;
    self->has_asked = true;
    return self->wants_list;
}

bool
credential_is_current(const struct request *request)
{
    return !request->credential.name ||
        (credential_list_is_current(request->gateway) && matches_list(&request->credential));
}

enum outcome
credential_check(const struct request *request, struct report *report)
{
    const struct credential *self = &request->credential;

    if ((self->name || self->wants_list) && renew_lease(request->gateway, report) != DONE)
        return RETRY;
    if (self->name && !matches_list(self))
        return report_set(report, REFUSED, CAUSE_PERMISSION_DENIED,
            "The key is revoked, or has expired.");
    return DONE;
}

bool
credential_admits(struct request *request)
{
    struct report report;
    const enum outcome outcome = credential_check(request, &report);

    request->credential.wants_list = false;
    if (outcome == REFUSED && !request->gateway->s3)
        answer_unauthenticated(request, report.text);
    else if (outcome != DONE)
        answer_error(request, report.cause, NULL, "%s", report.text);
    return outcome == DONE;
}
