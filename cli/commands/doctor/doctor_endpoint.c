/*
 * doctor_endpoint - tests whether the TCP ports of the configuration are free, whether HTTP is
 * served, and whether the S3 API has its secrets and files.
 */

#include "cli/commands/doctor/doctor_checks.h"

#include "actors/server/places/child.h"
#include "base/bucket/credentials.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/host.h"
#include "base/system/listener.h"
#include "transport/peer.h"

#include <curl/curl.h>
#include <czmq.h>

enum { LISTEN_MS = 10000, ANSWER_SECONDS = 3, DAY_S = 86400 };
enum { SECRET_BYTES_LEAST = 16, SECRET_DISTINCT_LEAST = 6 /* different characters */ };

/* The server waits for such an address, so it is the doctor who must point at a typing error. */
static void
report_missing(struct checks *checks, const char *label, const char *host, const char *setting)
{
    char *remedy = memory_print("bring up its network, such as a VPN, or correct %s", setting);

    checks_fail(checks, label, remedy, "%s" LISTENER_IS_MISSING, host);
    free(remedy);
}

static void
try_bind(struct checks *checks, const char *label, const char *endpoint)
{
    zsock_t *socket = zsock_new(ZMQ_ROUTER);

    peer_choose_family(zsock_resolve(socket), endpoint);
    if (zsock_bind(socket, "%s", endpoint) >= 0)
        checks_pass(checks, label, "%s is free", endpoint);
    else if (errno == EADDRINUSE)
        checks_fail(checks, label,
            "stop the program that uses it ('ss -ltnp' names it), or configure another port",
            "%s is in use by another program", endpoint);
    else
        checks_fail(checks, label, "correct the address", "cannot listen at %s: %s", endpoint,
            zmq_strerror(errno));
    zsock_destroy(&socket);
}

static void
try_endpoint(struct doctor *doctor, const char *label, const char *endpoint, const char *setting)
{
    char *missing = listener_missing_host(endpoint);

    if (missing)
        report_missing(doctor->checks, label, missing, setting);
    else if (!doctor->is_running && endpoint && strncmp(endpoint, "tcp://", 6) == 0)
        try_bind(doctor->checks, label, endpoint); /* a running server uses the port itself */
    free(missing);
}

/* ---- HTTP -------------------------------------------------------------------------------- */

static const char http_remedy[] =
    "stop the program that uses the port ('ss -ltnp' names it), or set server.port; then run: " CMD
    "knarr config reload" CMD_END;

static size_t
on_header(char *bytes, size_t size, size_t count, void *is_knarr)
{
    if (view_begins((struct view){ bytes, size * count }, "Server: knarr/"))
        *(bool *) is_knarr = true;
    return size * count;
}

/*
 * Return true if knarr's gateway answers at the address.  Skip the certificate, which is for the
 * public name.
 */
static bool
is_gateway(const struct conf_http *http)
{
    char *address = host_with_port(view_of(host_to_reach(http->host)), (unsigned) http->port);
    char *url = memory_print("%s://%s/health", conf_listener_scheme(&http->listener), address);
    CURL *curl = curl_easy_init();
    bool is_knarr = false;

    curl_easy_setopt(curl, CURLOPT_URL, url);
    curl_easy_setopt(curl, CURLOPT_NOBODY, 1L);
    curl_easy_setopt(curl, CURLOPT_PROXY, "");
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYPEER, 0L);
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYHOST, 0L);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT, (long) ANSWER_SECONDS);
    curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, on_header);
    curl_easy_setopt(curl, CURLOPT_HEADERDATA, &is_knarr);
    curl_easy_perform(curl);
    curl_easy_cleanup(curl);
    free(url);
    free(address);
    return is_knarr;
}

/* A name may have a free address beside the gateway's, so a free port proves nothing. */
static void
try_http(struct doctor *doctor)
{
    const struct conf_http *http = &doctor->conf->http;
    const char *scheme = conf_listener_scheme(&http->listener);
    struct report report;
    char *address;
    int fd;

    if (!http->is_on)
        return;
    address = host_with_port(view_of(http->host), (unsigned) http->port);
    fd = listener_open(http->host, (unsigned) http->port, &report);
    if (fd >= 0)
        close(fd);
    if (doctor->is_running && is_gateway(http))
        checks_pass(doctor->checks, "HTTP", "%s://%s answers", scheme, address);
    else if (doctor->is_running && fd >= 0 && http->port > 0)
        checks_warn(doctor->checks, "HTTP",
            "look for http_off and http_ended: see the server's log" HOW_TO_SEE_LOG,
            "nothing is listening at %s://%s", scheme, address);
    else if (fd >= 0)
        checks_pass(doctor->checks, "HTTP", "%s://%s is free", scheme, address);
    else
        (http->is_requested && !doctor->is_running ? checks_fail : checks_warn)(doctor->checks,
            "HTTP", http_remedy, "the server serves without HTTP: %s", report.text);
    free(address);
}

/* ---- the S3 API -------------------------------------------------------------------------- */

/*
 * Report a failure, or only a warning while a server runs.  A running server may have another
 * environment and another user than this command.
 */
static void
report_unusable(struct doctor *doctor, const char *label, const char *remedy, const char *reason)
{
    (doctor->is_running ? checks_warn : checks_fail)(doctor->checks, label, remedy, "%s", reason);
}

static bool
is_guessable(const char *secret, const char *name)
{
    return strcmp(secret, name) == 0 || strcasestr(secret, "example") ||
        strcasestr(secret, "password");
}

static void
warn_if_weak(struct doctor *doctor, const char *name, const char *secret)
{
    size_t distinct = 0;

    if (!secret || secret_is_unset(secret))
        return;
    for (const char *at = secret; *at; at++)
        distinct += strchr(secret, *at) == at;
    if (strlen(secret) < SECRET_BYTES_LEAST || distinct < SECRET_DISTINCT_LEAST ||
        is_guessable(secret, name))
        checks_warn(doctor->checks, "Secrets", "make a secret with: openssl rand -hex 20",
            "the secret of '%s' is weak: shorter than %d characters, or easy to guess", name,
            SECRET_BYTES_LEAST);
}

static void
try_secrets(struct doctor *doctor)
{
    const struct conf_s3 *s3 = &doctor->conf->s3;
    struct report report;
    size_t usable = 0;

    for (size_t i = 0; i < s3->key_count; i++) {
        char *secret = conf_s3_secret(&s3->keys[i], &report);

        if (!secret)
            report_unusable(doctor, "S3 keys",
                "set the variable for the server, or let the server's user read the file",
                report.text);
        warn_if_weak(doctor, s3->keys[i].access_key, secret);
        usable += secret != NULL;
        free(secret);
    }
    if (usable == s3->key_count)
        checks_pass(doctor->checks, "S3 keys", "%zu key(s), each with a secret", usable);
}

static void
report_expiry(struct doctor *doctor, const char *label, const char *file, int64_t expires_s)
{
    const char *remedy = "renew the certificate, and run " CMD "knarr config reload" CMD_END;
    const int64_t left_s = expires_s - (int64_t) (clock_wall_ns() / 1000000000);

    if (left_s <= 0)
        checks_fail(doctor->checks, label, remedy, "%s has expired", file);
    else if (left_s / DAY_S < TLS_RENEWAL_DAYS)
        checks_warn(doctor->checks, label, remedy, "%s expires within two weeks", file);
    else
        checks_pass(doctor->checks, label, "the certificate is valid for %d more days",
            (int) (left_s / DAY_S));
}

static void
try_tls(struct doctor *doctor, const char *label, const char *host,
    const struct conf_listener *listener)
{
    struct report report;
    struct tls tls;

    if (!listener->key_file && !host_is_loopback(host))
        checks_warn(doctor->checks, label,
            "set tls_certificate_file and tls_key_file, or listen on 127.0.0.1 behind a TLS proxy",
            "%s serves plain HTTP: the network can read files, keys and links", host);
    if (!listener->key_file)
        return;
    if (tls_init(&tls, listener, &report) != DONE)
        report_unusable(doctor, label, "correct the files, or let the server's user read them",
            report.text);
    else
        report_expiry(doctor, label, listener->certificate_file, tls.expires_s);
    tls_fini(&tls);
}

static bool
accepts_connections(const struct conf_s3 *s3)
{
    const int fd = listener_dial(s3->host, (unsigned) s3->port);

    if (fd >= 0)
        close(fd);
    return fd >= 0;
}

static void
try_s3_port(struct doctor *doctor)
{
    const struct conf_s3 *s3 = &doctor->conf->s3;
    struct report report;
    const int fd = listener_open(s3->host, (unsigned) s3->port, &report);

    if (fd >= 0)
        close(fd);
    if (doctor->is_running && accepts_connections(s3))
        checks_pass(doctor->checks, "S3 API", "%s accepts connections", s3->listen);
    else if (doctor->is_running && fd >= 0 && s3->port > 0)
        checks_warn(doctor->checks, "S3 API",
            "run " CMD "knarr config reload" CMD_END ", and see the server's log" HOW_TO_SEE_LOG,
            "nothing is listening at %s", s3->listen);
    else if (fd >= 0)
        checks_pass(doctor->checks, "S3 API", "%s is free", s3->listen);
    else
        checks_fail(doctor->checks, "S3 API",
            "stop the program that uses the port ('ss -ltnp' names it), or set s3_api.listen", "%s",
            report.text);
}

/* ---- all ------------------------------------------------------------------------------------ */

static bool
try_endpoints(void *context)
{
    struct doctor *doctor = context;

    doctor->checks->is_child = true;
    try_endpoint(doctor, "Port", doctor->conf->listen_endpoint, "knarr.endpoint");
    try_endpoint(doctor, "Port for workers", doctor->conf->worker_endpoint,
        "knarr.worker_endpoint");
    if (doctor->conf->http.is_requested && doctor->conf->http.is_on &&
        listener_lacks_host(doctor->conf->http.host))
        report_missing(doctor->checks, "HTTP", doctor->conf->http.host, "server.host");
    else
        try_http(doctor);
    if (doctor->conf->http.is_on)
        try_tls(doctor, "HTTP TLS", doctor->conf->http.host, &doctor->conf->http.listener);
    warn_if_weak(doctor, "server.root_api_key", doctor->conf->http.root_key);
    if (doctor->conf->s3.is_on) {
        if (listener_lacks_host(doctor->conf->s3.host))
            report_missing(doctor->checks, "S3 API", doctor->conf->s3.host, "s3_api.listen");
        else
            try_s3_port(doctor);
        try_secrets(doctor);
        try_tls(doctor, "S3 TLS", doctor->conf->s3.host, &doctor->conf->s3.listener);
    }
    return true;
}

void
doctor_check_endpoints(struct doctor *self)
{
    struct child child = { .timeout_ms = LISTEN_MS };

    child_start(&child, try_endpoints, self);
    children_receive(&child, 1, checks_on_line, self->checks);
}
