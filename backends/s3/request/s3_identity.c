/*
 * s3_identity - finds the credentials. The first source is the bucket's configuration. The second
 * is a credentials file, which is read every few seconds because other programs renew the keys. The
 * third is a role, whose keys are valid for some hours. If the environment gives the container a role
 * (base/bucket/container_role.h), we never fall back on that of the machine, which may have other
 * rights. For the machine's role, we ask its metadata service:
 *
 *     PUT  /latest/api/token                                     ──▶ a token for the next requests
 *     GET  /latest/meta-data/iam/security-credentials/           ──▶ the role
 *     GET  /latest/meta-data/iam/security-credentials/ROLE       ──▶ the keys and their expiry
 *
 * New keys are requested some minutes before the expiry. The old keys stay in use until they expire
 * or the service refuses them, because the role's endpoint may be down for a while.
 *
 * We never ask for a role through a proxy. It would see the keys, or answer with those of its own
 * machine.
 *
 * Source: "Use IMDSv2", Amazon EC2 User Guide. $AWS_EC2_METADATA_SERVICE_ENDPOINT is respected.
 */
#include "backends/s3/s3_internal.h"

#include "base/bucket/container_role.h"
#include "base/bucket/credentials.h"
#include "base/clock.h"

#include <jansson.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <time.h>

#define ROLES "/latest/meta-data/iam/security-credentials/"

enum { METADATA_TIMEOUT_MS = 1000, ANSWER_MAX = 64 << 10, EARLY_S = 300, RETRY_MS = 2000 };
enum { CONTAINER_TIMEOUT_MS = 10000 }; /* the agent may first have to fetch the keys itself */

static void
forget(struct identity *identity)
{
    free(identity->access_key);
    secret_free(identity->secret_key);
    secret_free(identity->session_token);
    *identity = (struct identity){};
}

void
identity_free(struct backend *self)
{
    forget(&self->identity);
}

static uint64_t
wall_s(void)
{
    return clock_wall_ns() / 1000000000;
}

/* ---- a role --------------------------------------------------------------------------------- */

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

/* Use the keys that a search has found. Without new keys, the current keys are tried again. */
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

static struct http *
connect_directly(uint64_t timeout_ms)
{
    return http_new(&(struct http_settings){ .is_direct = true,
        .connect_ms = timeout_ms,
        .stall_ms = timeout_ms });
}

/* Return the body, which the caller frees with secret_free(); or NULL, with the job's report set. */
static char *
fetch(struct job *job, struct http *http, enum http_method method, const char *url,
    const char *header)
{
    const char *const headers[] = { header, NULL };
    struct http_call call = { .method = method,
        .url = url,
        .headers = headers,
        .answer_max = ANSWER_MAX };
    const enum outcome outcome = job_call(job, http, &call);
    char *text = NULL;

    if (outcome == DONE && call.status == 200)
        text = memory_copy(call.answer.at ? call.answer.at : "", call.answer.length);
    else if (outcome == DONE)
        report_set(&job->report, RETRY, CAUSE_PERMISSION_DENIED,
            "its endpoint answers with the status %d", call.status);
    if (call.answer.at)
        OPENSSL_cleanse(call.answer.at, call.answer.capacity);
    http_call_fini(&call);
    return text;
}

static struct identity
fetch_container_keys(struct job *job)
{
    struct http *http = connect_directly(CONTAINER_TIMEOUT_MS);
    struct container_role role;
    char *keys = container_role_init(&role, &job->report) == DONE
        ? fetch(job, http, HTTP_GET, role.url, role.header)
        : NULL;
    const struct identity found = keys ? read_keys(keys) : (struct identity){};

    if (keys) /* in case they turn out to be of no use */
        report_set(&job->place->role_failure, RETRY, CAUSE_PERMISSION_DENIED,
            "its endpoint gives none that are valid now");
    else
        job->place->role_failure = job->report;
    secret_free(keys);
    container_role_fini(&role);
    http_free(&http);
    return found;
}

static char *
fetch_metadata(struct job *job, struct http *http, enum http_method method, const char *path,
    const char *header)
{
    const char *server = getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT");
    char *url = memory_print("%s%s", server ? server : "http://169.254.169.254", path);
    char *text = fetch(job, http, method, url, header);

    free(url);
    return text;
}

static struct identity
fetch_machine_keys(struct job *job)
{
    struct http *http = connect_directly(METADATA_TIMEOUT_MS);
    char *token = fetch_metadata(job, http, HTTP_PUT, "/latest/api/token",
        "X-aws-ec2-metadata-token-ttl-seconds: 300");
    char *header = token ? memory_print("X-aws-ec2-metadata-token: %s", token) : NULL;
    char *role = header ? fetch_metadata(job, http, HTTP_GET, ROLES, header) : NULL;
    char *path = role ? memory_print("%s%.*s", ROLES, (int) strcspn(role, "\r\n"), role) : NULL;
    char *keys = path ? fetch_metadata(job, http, HTTP_GET, path, header) : NULL;
    const struct identity found = keys ? read_keys(keys) : (struct identity){};

    secret_free(keys);
    free(path);
    secret_free(role);
    secret_free(header);
    secret_free(token);
    http_free(&http);
    return found;
}

/* ---- a credentials file --------------------------------------------------------------------- */

/* Return false if the search goes on. A flawed file ends it, since a role may have other rights. */
static bool
read_file(struct backend *self)
{
    struct credentials found;

    self->file_failure = (struct report){};
    if (!self->bucket->keys_profile ||
        (credentials_read(self->bucket, &found, &self->file_failure) == DONE && !found.access_key))
        return false;
    end_search(self,
        (struct identity){ found.access_key, found.secret_key, found.session_token, 0 });
    return true;
}

/* ---- for each request ----------------------------------------------------------------------- */

static bool
identity_is_known(const struct backend *self)
{
    const struct identity *identity = &self->identity;
    const bool has_expired = identity->until_s > 0 && wall_s() >= identity->until_s;

    return self->bucket->access_key ||
        (identity->access_key && !self->is_identity_refused && !has_expired);
}

static bool
is_due(const struct backend *self)
{
    const uint64_t until_s = self->identity.until_s;
    const bool may_search = !self->bucket->access_key && !self->is_identity_sought &&
        clock_ms() >= self->identity_next_ms;
    const bool may_end_soon = until_s == 0 || wall_s() + EARLY_S >= until_s;

    return may_search && (!identity_is_known(self) || may_end_soon);
}

static enum outcome
search_if_due(struct job *job)
{
    struct backend *self = job->place;

    if (!is_due(self))
        return DONE;
    self->identity_next_ms = clock_ms() + RETRY_MS;
    self->is_identity_sought = true;
    if (!read_file(self))
        end_search(self,
            container_role_is_configured() ? fetch_container_keys(job) : fetch_machine_keys(job));
    self->is_identity_sought = false;
    if (job_is_cancelled(job))
        self->identity_next_ms = 0;
    jobs_wake_all(self);
    return DONE;
}

static enum outcome
identity_missing(const struct backend *self, struct report *report)
{
    if (*self->file_failure.text)
        return report_set(report, RETRY, CAUSE_PERMISSION_DENIED, "%s: %.400s", self->name,
            self->file_failure.text);
    if (container_role_is_configured())
        return report_set(report, RETRY, CAUSE_PERMISSION_DENIED,
            "%s: cannot get keys for this container's role: %.300s", self->name,
            self->role_failure.text);
    if (self->identity.access_key)
        return report_set(report, RETRY, CAUSE_PERMISSION_DENIED,
            "%s: the credentials of this machine's role have expired, and could not be renewed",
            self->name);
    return report_set(report, RETRY, CAUSE_PERMISSION_DENIED,
        "%s: there is no access_key, neither the environment nor a credentials file has one, and "
        "this machine has no role that gives one",
        self->name);
}

/* Return the name of a setting whose variable is not set, or NULL. A header may have a key. */
static const char *
unset_secret(const struct bucket *bucket)
{
    for (char *const *header = bucket->headers; header && *header; header += 2)
        if (secret_is_unset(header[1]))
            return header[0];
    return secret_is_unset(bucket->access_key)   ? "access_key"
        : secret_is_unset(bucket->secret_key)    ? "secret_key"
        : secret_is_unset(bucket->session_token) ? "session_token"
                                                 : NULL;
}

/*
 * Wait for credentials. Keys are renewed only while requests are sent. No request waits while the
 * old keys are valid.
 */
enum outcome
identity_await(struct job *job)
{
    struct backend *self = job->place;
    const char *unset = unset_secret(self->bucket);

    if (unset)
        return report_set(&job->report, RETRY, CAUSE_PERMISSION_DENIED,
            "%s: %s names a variable that is not set", self->name, unset);
    if (identity_is_known(self) && is_due(self) && !self->renewal.is_running)
        job_start(self, &self->renewal, search_if_due, NULL);
    if (!identity_is_known(self))
        search_if_due(job);
    while (!identity_is_known(self) && self->is_identity_sought)
        if (job_wait(job, NO_DEADLINE) != DONE)
            return RETRY;
    return identity_is_known(self) ? DONE : identity_missing(self, &job->report);
}

static bool
is_about_keys(const struct s3_request *request, const struct refusal *refusal)
{
    static const char *const codes[] = { "InvalidAccessKeyId", "SignatureDoesNotMatch",
        "InvalidToken" };
    const int status = request->http.status;

    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++)
        if (strcmp(refusal->code, codes[i]) == 0)
            return true;
    /* A refused HEAD has no error code. */
    return (refusal->how & EXPIRED) || (!*refusal->code && (status == 400 || status == 403));
}

bool
identity_refused(struct backend *self, const struct s3_request *request,
    const struct refusal *refusal)
{
    if (self->bucket->access_key || !is_about_keys(request, refusal))
        return false;
    if (request->identity_number != self->identity_number || self->is_identity_refused)
        return true;
    self->is_identity_refused = self->is_identity_sought || clock_ms() >= self->identity_next_ms;
    return self->is_identity_refused;
}
