/*
 * Finds the credentials. The first source is the bucket's configuration. The second is a
 * credentials file, which is read every few seconds because other programs renew the keys. The
 * third is the role of this machine, whose keys are valid for some hours.
 *
 *     PUT  /latest/api/token                                     ──▶ a token for the next requests
 *     GET  /latest/meta-data/iam/security-credentials/           ──▶ the role
 *     GET  /latest/meta-data/iam/security-credentials/ROLE       ──▶ the keys and their expiry
 *
 * New keys are requested some minutes before the expiry. The old keys stay in use until they expire
 * or the service refuses them, because the metadata service may be down for a while.
 *
 * Source: "Use IMDSv2", Amazon EC2 User Guide. $AWS_EC2_METADATA_SERVICE_ENDPOINT is respected.
 */
#include "backends/s3/s3_internal.h"

#include "base/bucket/credentials.h"
#include "base/clock.h"

#include <jansson.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <time.h>

#define ROLES "/latest/meta-data/iam/security-credentials/"

enum { PATIENCE_MS = 1000, ANSWER_MAX = 64 << 10, EARLY_S = 300, AGAIN_MS = 2000 };

/* A request to the machine's metadata service. Meanwhile, S3 requests use the current keys. */
struct machine {
    struct http_call call; /* must be first */
    struct backend *place;
    struct http *http;
    char *url, *token;      /* the token as a header */
    const char *headers[2]; /* of the call */
    bool is_asked;
};

static void
forget(struct identity *identity)
{
    free(identity->access_key);
    secret_free(identity->secret_key);
    secret_free(identity->session_token);
    *identity = (struct identity){ NULL };
}

void
identity_free(struct backend *self)
{
    struct machine *machine = self->machine;

    forget(&self->identity);
    if (!machine)
        return;
    if (machine->is_asked)
        http_cancel(machine->http, &machine->call);
    bytes_free(&machine->call.answer);
    http_free(&machine->http);
    free(machine->url);
    free(machine->token);
    free(machine);
    self->machine = NULL;
}

static uint64_t
wall_s(void)
{
    return clock_wall_ns() / 1000000000;
}

/* ---- the machine's role --------------------------------------------------------------------- */

static char *
copy_of(const json_t *keys, const char *name)
{
    const char *text = json_string_value(json_object_get(keys, name));

    return text ? memory_copy(text, strlen(text)) : NULL;
}

static struct identity
read_keys(const char *answer)
{
    json_t *keys = json_loads(answer, 0, NULL);
    const char *until = json_string_value(json_object_get(keys, "Expiration"));
    struct identity found = { copy_of(keys, "AccessKeyId"), copy_of(keys, "SecretAccessKey"),
        copy_of(keys, "Token"), 0 };
    struct tm parts = { 0 };

    if (until && strptime(until, "%Y-%m-%dT%H:%M:%S", &parts))
        found.until_s = (uint64_t) timegm(&parts);
    json_decref(keys);
    return found;
}

/* If no new keys were found, the current keys are tried again. */
static void
end_search(struct backend *self, struct identity found)
{
    const char *secret = self->identity.secret_key;

    if (found.access_key && found.secret_key) {
        self->identity_number += !secret || strcmp(secret, found.secret_key) != 0;
        forget(&self->identity);
        self->identity = found;
    } else {
        forget(&found);
    }
    self->is_identity_refused = false;
}

/* The response body, which the caller frees. NULL: the request failed, and the search has ended. */
static char *
take_answer(struct machine *machine, enum outcome outcome)
{
    struct bytes *answer = &machine->call.answer;
    char *text = outcome == DONE && machine->call.status == 200
        ? memory_copy(answer->at ? answer->at : "", answer->length)
        : NULL;

    if (answer->at)
        OPENSSL_cleanse(answer->at, answer->room);
    bytes_free(answer);
    machine->is_asked = false;
    if (!text)
        end_search(machine->place, (struct identity){ NULL });
    return text;
}

static void
ask(struct machine *machine, enum http_method method, char *take_path, const char *header,
    void (*ended)(struct http_call *, enum outcome, const struct report *))
{
    const char *server = getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT");

    free(machine->url);
    machine->url = memory_print("%s%s", server ? server : "http://169.254.169.254", take_path);
    free(take_path);
    machine->headers[0] = header;
    machine->call = (struct http_call){ .method = method,
        .url = machine->url,
        .headers = machine->headers,
        .answer_max = ANSWER_MAX,
        .ended = ended };
    machine->is_asked = true;
    http_begin(machine->http, &machine->call);
}

static void
on_keys(struct http_call *call, enum outcome outcome, const struct report *report)
{
    struct machine *machine = (struct machine *) call;
    char *keys = take_answer(machine, outcome);

    (void) report;
    if (!keys)
        return;
    end_search(machine->place, read_keys(keys));
    OPENSSL_cleanse(keys, strlen(keys));
    free(keys);
}

static void
on_role(struct http_call *call, enum outcome outcome, const struct report *report)
{
    struct machine *machine = (struct machine *) call;
    char *role = take_answer(machine, outcome);

    (void) report;
    if (role)
        ask(machine, HTTP_GET, memory_print("%s%.*s", ROLES, (int) strcspn(role, "\r\n"), role),
            machine->token, on_keys);
    free(role);
}

static void
on_token(struct http_call *call, enum outcome outcome, const struct report *report)
{
    struct machine *machine = (struct machine *) call;
    char *token = take_answer(machine, outcome);

    (void) report;
    free(machine->token);
    machine->token = token ? memory_print("X-aws-ec2-metadata-token: %s", token) : NULL;
    if (token)
        ask(machine, HTTP_GET, memory_print("%s", ROLES), machine->token, on_role);
    free(token);
}

static void
ask_machine(struct backend *self)
{
    if (!self->machine) {
        self->machine = memory_new(sizeof *self->machine);
        self->machine->place = self;
        self->machine->http =
            http_new(&(struct http_settings){ .connect_ms = PATIENCE_MS, .stall_ms = PATIENCE_MS });
    }
    ask(self->machine, HTTP_PUT, memory_print("%s", "/latest/api/token"),
        "X-aws-ec2-metadata-token-ttl-seconds: 300", on_token);
}

/* ---- a credentials file --------------------------------------------------------------------- */

static bool
read_file(struct backend *self)
{
    const struct bucket *bucket = self->bucket;
    struct credentials found;

    if (!bucket->keys_file || !credentials_read(bucket->keys_file, bucket->keys_profile, &found))
        return false;
    end_search(self,
        (struct identity){ found.access_key, found.secret_key, found.session_token, 0 });
    return true;
}

/* ---- for each request ----------------------------------------------------------------------- */

bool
identity_is_known(const struct backend *self)
{
    const struct identity *identity = &self->identity;

    return self->bucket->access_key ||
        (identity->access_key && !self->is_identity_refused &&
            (identity->until_s == 0 || wall_s() < identity->until_s));
}

bool
identity_is_sought(const struct backend *self)
{
    return self->machine && self->machine->is_asked;
}

/* Keys are renewed only while S3 requests are waiting or running. */
static bool
is_due(const struct backend *self)
{
    const uint64_t until_s = self->identity.until_s;

    return (self->waiting || self->running) && !self->bucket->access_key &&
        !identity_is_sought(self) && clock_ms() >= self->identity_next_ms &&
        (!identity_is_known(self) || until_s == 0 || wall_s() + EARLY_S >= until_s);
}

int
identity_watch(const struct backend *self, struct pollfd *fds, int limit, int *timeout_ms)
{
    return identity_is_sought(self) ? http_watch(self->machine->http, fds, limit, timeout_ms) : 0;
}

void
identity_turn(struct backend *self)
{
    if (is_due(self)) {
        self->identity_next_ms = clock_ms() + AGAIN_MS;
        if (!read_file(self))
            ask_machine(self);
    }
    if (identity_is_sought(self))
        http_turn(self->machine->http);
}

enum outcome
identity_missing(const struct backend *self, struct report *report)
{
    if (self->identity.access_key)
        return report_set(report, RETRY, CAUSE_PERMISSION_DENIED,
            "%s: the keys of this machine's role have ended, and it gives no others", self->name);
    return report_set(report, RETRY, CAUSE_PERMISSION_DENIED,
        "%s: there is no access_key, neither the environment nor a credentials file has one, and "
        "this machine has no role that gives one",
        self->name);
}

static bool
is_about_keys(const struct ask *ask, const struct refusal *refusal)
{
    static const char *const codes[] = { "InvalidAccessKeyId", "SignatureDoesNotMatch",
        "InvalidToken" };
    const int status = ask->http.status;

    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++)
        if (strcmp(refusal->code, codes[i]) == 0)
            return true;
    /* A refused HEAD has no error code. */
    return (refusal->how & EXPIRED) || (!*refusal->code && (status == 400 || status == 403));
}

bool
identity_refused(struct backend *self, const struct ask *ask, const struct refusal *refusal)
{
    if (self->bucket->access_key || !is_about_keys(ask, refusal))
        return false;
    if (ask->identity_number != self->identity_number || self->is_identity_refused)
        return true;
    self->is_identity_refused = identity_is_sought(self) || clock_ms() >= self->identity_next_ms;
    return self->is_identity_refused;
}
