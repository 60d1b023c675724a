/*
 * protocol - the steps of an exchange for S3.  The order of the checks is: form, key, clock,
 * signature, right, and only then bucket and object.  So a client without a key learns no names.
 */

#include "base/clock.h"
#include "base/hex.h"
#include "base/names/key_filter.h"
#include "base/names/object.h"
#include "base/names/url.h"
#include "client/list.h"
#include "gateway/http/steps.h"
#include "gateway/metrics/s3_requests.h"
#include "gateway/observer/observer.h"
#include "gateway/s3/dispatch.h"
#include "gateway/s3/objects/settings.h"
#include "gateway/s3/operations/uploads.h"
#include "gateway/s3/public.h"
#include "gateway/s3/s3.h"
#include "gateway/s3/wire/form.h"
#include "gateway/s3/wire/rules.h"
#include "gateway/server/wait.h"
#include "gateway/users/credential.h"
#include "gateway/wire/framing.h"
#include "gateway/wire/text.h"

#include <assert.h>
#include <inttypes.h>
#include <strings.h>

enum {
    DRAINED_BYTES_MAX = 16 << 20,
    WAIT_MS_MAX = 3600000,
};

/* ---- the call ------------------------------------------------------------------------------ */

static struct call *
call_of(struct request *request)
{
    struct call *self = request->state;

    if (self)
        return self;
    self = request->state = memory_new(sizeof *self);
    self->request = request;
    self->service = request->gateway->s3;
    self->key = "";
    self->body = &request->upload;
    self->reply = (struct reply){ .status = 200, .fd = -1 };
    return self;
}

static void
end(struct request *request)
{
    struct call *self = request->state;

    if (!self)
        return;
    if (self->is_waiting)
        wait_end(request);
    head_fini(&self->head);
    payload_fini(&self->payload);
    bucket_root_fini(&self->bucket);
    free(self->source);
    form_free(&self->form);
    json_decref(self->settings);
    free(self->anyone.account);
    bytes_free(&self->cors);
    reply_clear(&self->reply);
    bytes_free(&self->refusal.details);
    free(self);
}

static enum MHD_Result
add_header(void *head, enum MHD_ValueKind kind, const char *name, const char *value)
{
    (void) kind;
    head_add(head, name, value ? value : "");
    return MHD_YES;
}

/* ---- the address and the key ---------------------------------------------------------------- */

/* Return BUCKET of "BUCKET.DOMAIN:PORT", with the longest domain; or an empty view. */
static struct view
bucket_in_host(const struct call *self)
{
    const char *host = call_header(self, "host");
    const size_t length = host ? strcspn(host, ":") : 0;
    size_t before = SIZE_MAX; /* bytes before the domain */

    for (char *const *at = self->service->gateway->conf->s3.domains; host && at && *at; at++) {
        const size_t domain = strlen(*at), from = length - domain;
        const bool is_suffix = domain <= length && (from == 0 || host[from - 1] == '.') &&
            strncasecmp(host + from, *at, domain) == 0;

        if (is_suffix && from < before)
            before = from;
    }
    return (struct view){ host, before == SIZE_MAX || before == 0 ? 0 : before - 1 };
}

/* Verify the signature with a key of ov.conf, or else a key of the list. */
static bool
verify_key(struct call *self)
{
    const struct conf_s3 *conf = &self->service->gateway->conf->s3;
    const struct conf_s3_key *own = conf_s3_key_find(conf, self->signature.access_key);
    const struct listed_key *listed =
        own ? NULL : credential_take(self->request, self->signature.access_key);
    const struct conf_s3_key *parent = listed ? listed_key_parent(listed, conf) : own;
    const char *secret = parent ? self->service->secrets[parent - conf->keys] : NULL;
    const struct conf_s3_key *key = listed ? &listed->s3 : own;
    char derived[KEY_SECRET_DIGITS + 1];
    bool is_valid;

    if (listed && self->request->gateway->board) { /* a region has no parents */
        secret = listed->secret;
    } else if (listed && secret) {
        listed_key_secret(listed, secret, derived);
        secret = derived;
    }
    if (!secret)
        return refuse(&self->refusal, S3_UNKNOWN_ACCESS_KEY,
            "The access key is unknown, revoked or expired, or the server cannot read its secret.");
    is_valid = signature_verify(&self->signature, &self->head, secret,
        (int64_t) (self->began_ns / 1000000000), &self->refusal);
    if (is_valid || self->signature.has_changed_header) /* or fail2ban would ban a right key */
        self->request->exchange->access_key = key->access_key;
    if (is_valid)
        self->access = key;
    return is_valid;
}

/*
 * Act as root in the key's account.  The rights of a key are its buckets, so the limits of users do
 * not apply.  A link allows only the method that it was signed for.
 */
static void
take_identity(struct call *self)
{
    struct exchange *exchange = self->request->exchange;

    exchange->is_guest = call_is_guest(self);
    exchange->is_read_only = self->access->is_read_only ||
        (exchange->is_guest && is_among(self->head.method, "GET HEAD"));
    self->request->identity =
        (struct identity){ .account = view_dup(view_of(self->access->account)),
            .user = view_dup(view_of(self->service->gateway->conf->default_user)),
            .role = ROLE_ROOT };
}

/* Set the key, and return the name of the bucket. .at is NULL for the service. */
static struct view
split_address(struct call *self)
{
    const char *path = self->request->path + 1;
    const struct view name = { *path ? path : NULL, strcspn(path, "/") };
    const bool is_in_host = self->head.host_bucket.length > 0;

    self->key = is_in_host ? path : path + name.length + (path[name.length] == '/');
    self->address = is_in_host ? self->head.host_bucket : name;
    return self->address;
}

/* ---- the operation --------------------------------------------------------------------------- */

static bool
has_right(struct call *self, struct view bucket)
{
    if ((bucket.at && !bucket_root_init(self, &self->bucket, bucket)) || !dispatch(self, bucket.at))
        return false;
    if (self->operation->flags & WRITES && self->access->is_read_only)
        return refuse(&self->refusal, S3_ACCESS_DENIED, "The key '%s' is read-only.",
            self->access->access_key);
    if ((self->operation->flags & (WRITES | ADDS)) == WRITES && self->access->is_add_only)
        return call_refuse_add_only(self);
    return true;
}

static bool
read_write_options(struct call *self)
{
    const char *acks = call_header(self, "x-knarr-acks");
    const char *timeout = call_header(self, "x-knarr-timeout-ms");
    struct knarr_write_options *options = &self->options;

    *options = (struct knarr_write_options){ .wait = acks && strcmp(acks, "all") == 0,
        .timeout_ms = S3_DEFAULT_TIMEOUT };
    if (acks && !options->wait && !text_to_number(acks, &options->acks))
        return refuse(&self->refusal, S3_INVALID_ARGUMENT,
            "x-knarr-acks must be a number of backups, or 'all'.");
    if (acks && options->acks == 0)
        options->acks = KNARR_ACKS_NONE;
    if (timeout &&
        (!text_to_number(timeout, &options->timeout_ms) || options->timeout_ms == 0 ||
            options->timeout_ms > WAIT_MS_MAX))
        return refuse(&self->refusal, S3_INVALID_ARGUMENT,
            "x-knarr-timeout-ms must be between 1 and %d.", WAIT_MS_MAX);
    if (!acks && !timeout)
        return true;
    self->is_waiting = wait_begin(self->request);
    return self->is_waiting ||
        refuse(&self->refusal, S3_SLOW_DOWN, "%zu requests wait for backups already.",
            wait_limit(self->request));
}

/* ---- the steps ------------------------------------------------------------------------------- */

static bool
take_buffer(struct call *self)
{
    if (self->form)
        form_take(self->form, &self->body->buffer);
    return payload_take(&self->payload, &self->body->buffer, &self->refusal);
}

/* Run the checks of PutObject or UploadPart that need no body. */
static bool
find_destination(struct call *call, struct destination *to)
{
    return call->operation->resource ? part_destination(call, to) : object_destination(call, to);
}

static bool
choose_file(struct request *request, struct destination *to)
{
    struct call *self = request->state;

    self->knarr = request->knarr;
    return find_destination(self, to);
}

static void
take(struct request *request)
{
    struct call *self = request->state;
    struct knarr_result result;

    if (!take_buffer(self)) {
        call_answer(self);
    } else if (self->operation->flags & HAS_CONTENT &&
        !relay_take(request, self->payload.expected, choose_file, &result)) {
        call_succeeded(self, &result);
        call_answer(self);
    }
}

struct changed_keys {
    const struct call *call;
    struct key_filter filter;
};

/* Anybody can ask for the filter and test names against it, so it has only what a listing shows. */
static bool
add_change(void *context, const struct knarr_change *change)
{
    struct changed_keys *changed = context;

    if (public_may_show(changed->call, change->name))
        key_filter_add(&changed->filter, view_of(change->name));
    return true;
}

static bool
read_changes(struct call *self, struct knarr_cursor *cursor, struct changed_keys *changed)
{
    [[gnu::cleanup(knarr_result_clear)]] struct knarr_result result;

    return knarr_changes(self->knarr, self->bucket.uri, cursor, 0, add_change, changed, &result) ==
        KNARR_DONE;
}

/* Tell a region how far its rows must be before they are as new as this listing, and what they lack. */
static void
reply_cursor(struct call *self)
{
    struct knarr_cursor cursor = { .text = "now" };
    struct changed_keys changed = { .call = self };
    char text[2 * sizeof changed.filter + 1];
    uint64_t position;

    if (!read_changes(self, &cursor, &changed))
        return;
    reply_header(self, CURSOR_HEADER, view_of(cursor.text));
    if (text_to_number(call_header(self, REGION_HEADER), &position) &&
        session_rewind_cursor(&cursor, position) && read_changes(self, &cursor, &changed) &&
        !cursor.has_more) {
        hex_write(text, changed.filter.bits, sizeof changed.filter);
        reply_header(self, CHANGED_HEADER, view_of(text));
    }
}

/*
 * Check the end of the body, and run the operation.  With IS_QUICK, the first call has no session
 * and may give no answer.
 */
void
s3_handle(struct request *request)
{
    struct call *self = request->state;

    assert(self->access && !(self->operation->flags & WRITES && self->access->is_read_only));
    if (!self->is_received && !(take_buffer(self) && payload_end(&self->payload, &self->refusal))) {
        call_answer(self);
        return;
    }
    self->is_received = true;
    if (self->operation->flags & TAKES_LONG) {
        call_run_long(self);
        return;
    }
    reply_clear(&self->reply);
    self->knarr = request->knarr;
    const bool is_done = service_run(self);

    if (is_done && self->operation->level == BUCKET && self->operation->flags & IN_REGIONS &&
        call_header(self, REGION_HEADER))
        reply_cursor(self);
    if (is_done || self->refusal.error)
        call_answer(self);
}

static void
answer_live(struct request *request)
{
    answer_empty(request, 200);
}

static void
answer_ready(struct request *request)
{
    const struct call *self = request->state;
    const char *host = call_header(self, "host");

    ready(request);
    if (host && call_header(self, REGION_HEADER))
        answer_header(request, REGION_HEADER, "%s", host);
}

/*
 * Return the route of a health check, or NULL. `mc ready` and the probes that were written for MinIO
 * have no key, and neither has a cluster's load balancer. With a signature, or with a bucket in the
 * host name, these paths have their usual meaning.
 */
static const struct route *
find_probe(const struct call *self)
{
    static const struct route live = { .handle = answer_live, .flags = NO_SESSION };
    static const struct route serves = { .handle = answer_ready, .flags = NO_SESSION };
    const char *path = self->request->path;

    if (!is_among(self->head.method, "GET HEAD") || !signature_is_absent(&self->head) ||
        self->head.host_bucket.length > 0)
        return NULL;
    if (strcmp(path, "/ready") == 0)
        return self->service->gateway->conf->cluster.name && self->head.target->count == 0 ? &serves
                                                                                           : NULL;
    if (strcmp(path, "/minio/health/live") == 0)
        return &live;
    return is_among(path, "/minio/health/ready /minio/health/cluster /minio/health/cluster/read")
        ? &serves
        : NULL;
}

static void
read_head(struct call *self)
{
    struct exchange *exchange = self->request->exchange;

    self->began_ns = clock_wall_ns();
    head_init(&self->head, self->request->method, &exchange->target);
    MHD_get_connection_values(exchange->connection, MHD_HEADER_KIND, add_header, &self->head);
    head_add_linked(&self->head);
    self->head.host_bucket = bucket_in_host(self);
    self->head.public_host = url_authority(self->service->gateway->conf->s3.public_url);
}

/*
 * Load the bucket's settings, which only browsers and readers without a key need.  False: a job
 * must load the settings.
 */
static bool
find_settings(struct call *self)
{
    const struct view bucket = split_address(self);
    const bool are_needed = call_header(self, "origin") ||
        (signature_is_absent(&self->head) && is_among(self->head.method, "GET HEAD"));

    if (!are_needed || self->settings)
        return true;
    return find_probe(self) || bucket_name_flaw(bucket) || settings_load_quickly(self, bucket);
}

/* Accept or refuse a CORS preflight.  Return false, because the answer needs no operation. */
static bool
answer_preflight(struct call *self)
{
    if (!call_header(self, "origin") || !call_header(self, "access-control-request-method"))
        return refuse(&self->refusal, S3_INVALID_REQUEST,
            "OPTIONS needs the headers Origin and Access-Control-Request-Method.");
    return self->cors.length == 0 &&
        refuse(&self->refusal, S3_CORS_FORBIDDEN,
            "No CORS rule of the bucket allows this origin, this method and these headers.");
}

static bool
authorize(struct call *self, struct view bucket)
{
    /* `mc watch` signs the values of this parameter unsorted, so a good key would look wrong. */
    if (!*self->key && head_query(&self->head, "events"))
        return refuse(&self->refusal, S3_NOT_IMPLEMENTED, "knarr sends no bucket notifications.");
    if (signature_is_absent(&self->head)) {
        dispatch(self, bucket.at);
        if (!public_admit(self, bucket))
            return false;
    } else if (!signature_parse(&self->signature, &self->head, &self->refusal) ||
        !verify_key(self)) {
        return false;
    }
    take_identity(self);
    return self->access == &self->anyone || has_right(self, bucket);
}

/* Verify the key of a form, if necessary with a newer list of keys.  May block. */
static bool
verify_form_key(struct call *self)
{
    struct report report;

    if (verify_key(self) || !self->request->credential.name)
        return self->access;
    self->refusal.error = S3_NO_ERROR;
    return credential_check(self->request, &report) != RETRY
        ? verify_key(self)
        : refuse(&self->refusal, S3_UNAVAILABLE, "%s", report.text);
}

static bool
admit_form(struct call *self)
{
    struct form *form = self->form = memory_new(sizeof *form);
    struct refusal *refusal = &self->refusal;
    const bool is_signed = form_read(form, &self->head, &self->body->buffer, refusal) &&
        signature_parse_form(&self->signature, &self->head, form->expires_s, refusal) &&
        verify_form_key(self);

    if (!is_signed || !has_right(self, split_address(self)) ||
        !form_obeys(form, &self->head, self->bucket.name, refusal))
        return false;
    head_add(&self->head, "transfer-encoding", "form"); /* the size is unknown */
    self->request->exchange->is_guest = true; /* so its wait counts among those of the guests */
    if (!read_write_options(self) ||
        !payload_init(&self->payload, &self->head, &self->signature, FOR_OBJECT, refusal))
        return false;
    self->key = form->key.at;
    self->payload.expected = KNARR_SIZE_UNKNOWN;
    self->payload.max = form->max;
    take_identity(self);
    return true;
}

static bool
route_call(struct call *self)
{
    static const struct route with_session = { .handle = s3_handle, .flags = FILE_BODY };
    static const struct route quick = { .handle = s3_handle, .flags = FILE_BODY | QUICK };
    static const struct route own_session = { .handle = s3_handle,
        .flags = FILE_BODY | NO_SESSION };
    struct exchange *exchange = self->request->exchange;
    const struct view bucket = split_address(self);
    int flags;

    self->requested = dispatch_find(self, bucket.at);
    if (*settings_get(self, "cors") && call_header(self, "origin"))
        cors_read(settings_get(self, "cors"), &self->head, &self->cors, &(struct refusal){});
    if (strcmp(self->head.method, "OPTIONS") == 0)
        return answer_preflight(self);
    if (bucket.at && dispatch_is_form(self)) {
        exchange->route = &with_session;
        exchange->has_key_in_body = true;
        return true;
    }
    exchange->route = find_probe(self);
    self->is_probe = exchange->route;
    if (self->is_probe)
        return true;
    if (!authorize(self, bucket))
        return false;
    flags = self->operation->flags;
    exchange->route = flags & IS_QUICK ? &quick : flags & TAKES_LONG ? &own_session : &with_session;
    return (!(flags & WRITES) || read_write_options(self)) &&
        payload_init(&self->payload, &self->head, &self->signature,
            flags & HAS_CONTENT  ? FOR_OBJECT
                : flags & JOINS  ? FOR_PARTS
                : flags & WRITES ? FOR_DOCUMENT
                                 : FOR_NOTHING,
            &self->refusal);
}

/*
 * Route and authorize the call, and choose when to answer a refusal.  A client that does not wait
 * for "100 Continue" sends its body before it reads the answer.  An early end of the connection
 * would hide a refusal from that client.
 */
static bool
admit(struct request *request)
{
    struct call *self = call_of(request);
    struct exchange *exchange = request->exchange;
    bool sends_at_once;

    if (self->is_checked)
        return true;
    if (self->began_ns == 0)
        read_head(self);
    if (!find_settings(self))
        return false;
    if (!route_call(self)) {
        if (!self->access && request->credential.name && credential_asks_for_list(request)) {
            end(request);
            request->state = NULL;
            return false;
        }
        call_answer(self);
    }
    sends_at_once = !call_header(self, "expect") && !call_header(self, "transfer-encoding") &&
        framing_length(exchange->connection) <= DRAINED_BYTES_MAX;
    exchange->drains = sends_at_once;
    self->is_checked = true;
    return self->refusal.error || sends_at_once || !self->operation ||
        !(self->operation->flags & HAS_CONTENT);
}

static void
check_early(void *context)
{
    struct call *self = context;
    struct destination to;

    self->knarr = self->request->knarr;
    if (!find_destination(self, &to))
        call_answer(self);
    free(to.uri);
}

static void
lookup(struct request *request)
{
    struct call *self = request->state;

    if (self->operation)
        exchange_with_session(request->exchange, check_early, self);
    else if (self->is_checked ? !admit_form(self) : !settings_load(self, split_address(self)))
        call_answer(self);
}

static void
fail(struct request *request, enum cause cause, const char *message)
{
    struct call *self = call_of(request);

    call_fail(self, cause, message);
    call_answer(self);
}

static void
finish(struct request *request)
{
    const struct call *self = call_of(request);

    answer_headers(request, bytes_view(&self->cors));
    if (call_is_guest(self) || call_header(self, "origin"))
        answer_header(request, "Vary", "Origin");
    answer_header(request, "x-amz-request-id", "%" PRIX64, request->exchange->began_ns);
}

static void
count_end(struct request *request)
{
    const struct call *self = call_of(request);

    if (!self->is_probe)
        s3_requests_count(self->requested ? (size_t) (self->requested - operations) : OPERATIONS,
            request->exchange->status);
}

const struct protocol s3_protocol = {
    .parse = target_parse_literal,
    .admit = admit,
    .lookup = lookup,
    .take = take,
    .fail = fail,
    .finish = finish,
    .end = end,
    .count_end = count_end,
};
