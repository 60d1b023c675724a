/*
 * Tests whether the TCP ports of the configuration are free, whether HTTP is served, and whether
 * the S3 API has its secrets and files.
 */

#include "cli/knarrd/doctor/doctor_checks.h"

#include "actors/server/places/child.h"
#include "base/disk.h"
#include "base/system/listener.h"

#include <czmq.h>

enum { LISTEN_MS = 10000, ANSWER_SECONDS = 3 };

static void
try_endpoint(struct checks *checks, const char *label, const char *endpoint)
{
    zsock_t *socket;

    if (!endpoint || strncmp(endpoint, "tcp://", 6) != 0)
        return;
    socket = zsock_new(ZMQ_ROUTER);
    if (zsock_bind(socket, "%s", endpoint) >= 0)
        check_pass(checks, label, "%s is free", endpoint);
    else if (errno == EADDRINUSE)
        check_fail(checks, label,
            "stop the program that has it ('ss -ltnp' names it), or "
            "configure another port",
            "%s is in use by another program", endpoint);
    else
        check_fail(checks, label, "correct the address", "cannot listen at %s: %s", endpoint,
            zmq_strerror(errno));
    zsock_destroy(&socket);
}

/* ---- HTTP -------------------------------------------------------------------------------- */

static const char http_fix[] = "stop the program that has the port ('ss -ltnp' names it), or set "
                               "server.port; then say: knarr reload";

/* Every answer of a gateway names the program. */
static bool
is_gateway(const struct conf_http *http)
{
    const char request[] = "GET /health HTTP/1.0\r\n\r\n";
    const struct timeval patience = { .tv_sec = ANSWER_SECONDS };
    char answer[4096] = "";
    size_t length = 0;
    ssize_t got = 1;
    const int fd = listener_dial(http->host, (unsigned) http->port);

    if (fd < 0)
        return false;
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    if (send(fd, request, sizeof request - 1, MSG_NOSIGNAL) > 0)
        while (got > 0 && length < sizeof answer - 1) {
            got = recv(fd, answer + length, sizeof answer - 1 - length, 0);
            length += got > 0 ? (size_t) got : 0;
        }
    close(fd);
    return strstr(answer, "Server: knarr/") != NULL;
}

static void
try_http(struct patient *patient)
{
    const struct conf_http *http = &patient->conf->http;
    struct report report;
    int fd;

    if (!http->is_on)
        return;
    fd = listener_open(http->host, (unsigned) http->port, &report);
    if (fd >= 0)
        close(fd);
    if (patient->is_running && fd < 0 && is_gateway(http))
        check_pass(patient->checks, "HTTP", "http://%s:%u answers", http->host,
            (unsigned) http->port);
    else if (patient->is_running && fd >= 0 && http->port > 0)
        check_warn(patient->checks, "HTTP", "see the server's log, at http_off and http_ended",
            "nobody serves http://%s:%u", http->host, (unsigned) http->port);
    else if (fd >= 0)
        check_pass(patient->checks, "HTTP", "http://%s:%u is free", http->host,
            (unsigned) http->port);
    else
        check_warn(patient->checks, "HTTP", http_fix, "the server serves without HTTP: %s",
            report.text);
}

/* ---- the S3 API -------------------------------------------------------------------------- */

/* A running server may have another environment and another user than this command. */
static void
report_unusable(struct patient *patient, const char *label, const char *fix, const char *reason)
{
    (patient->is_running ? check_warn : check_fail)(patient->checks, label, fix, "%s", reason);
}

static void
try_secrets(struct patient *patient)
{
    const struct conf_s3 *s3 = &patient->conf->s3;
    struct report report;
    size_t usable = 0;

    for (size_t i = 0; i < s3->key_count; i++) {
        char *secret = conf_s3_secret(&s3->keys[i], &report);

        if (!secret)
            report_unusable(patient, "S3 keys",
                "set the variable for the server, or let the server's user read the file",
                report.text);
        usable += secret != NULL;
        free(secret);
    }
    if (usable == s3->key_count)
        check_pass(patient->checks, "S3 keys", "%zu key(s), each with a secret", usable);
}

static bool
is_readable(const char *file, struct report *report)
{
    const int fd = disk->openat(AT_FDCWD, file, O_RDONLY | O_CLOEXEC | O_NONBLOCK, 0);
    char byte;
    const ssize_t got = fd < 0 ? -1 : disk_read_all(fd, &byte, 1, 0);

    if (got < 0)
        report_errno_at(report, errno, file, "cannot read %s", file);
    else if (got == 0)
        report_set(report, REFUSED, CAUSE_CONFIG, "%s is empty", file);
    if (fd >= 0)
        disk->close(fd);
    return got > 0;
}

static void
try_tls(struct patient *patient)
{
    const struct conf_s3 *s3 = &patient->conf->s3;
    struct report report;

    if (!s3->tls_key_file && !conf_s3_is_loopback(s3))
        check_warn(patient->checks, "S3 TLS",
            "set s3_api.tls_certificate_file and tls_key_file, or listen on 127.0.0.1 behind a "
            "proxy with TLS",
            "%s serves plain HTTP: the network can read objects and links", s3->listen);
    if (!s3->tls_key_file)
        return;
    if (is_readable(s3->tls_certificate_file, &report) && is_readable(s3->tls_key_file, &report))
        check_pass(patient->checks, "S3 TLS", "the certificate and the key can be read");
    else
        report_unusable(patient, "S3 TLS",
            "correct the path, or let the server's user read the file", report.text);
}

static void
try_s3_port(struct patient *patient)
{
    const struct conf_s3 *s3 = &patient->conf->s3;
    struct report report;
    int fd = listener_open(s3->host, (unsigned) s3->port, &report);
    const bool is_free = fd >= 0;

    if (!is_free && patient->is_running)
        fd = listener_dial(s3->host, (unsigned) s3->port);
    if (fd >= 0)
        close(fd);
    if (is_free && patient->is_running && s3->port > 0)
        check_warn(patient->checks, "S3 API", "run knarr reload, and see the server's log",
            "nobody serves %s", s3->listen);
    else if (fd >= 0)
        check_pass(patient->checks, "S3 API", "%s %s", s3->listen,
            is_free ? "is free" : "accepts connections");
    else
        check_fail(patient->checks, "S3 API",
            "stop the program that has the port ('ss -ltnp' names it), or set s3_api.listen", "%s",
            report.text);
}

/* ---- all ------------------------------------------------------------------------------------ */

static bool
try_endpoints(void *context)
{
    struct patient *patient = context;

    patient->checks->is_child = true;
    if (!patient->is_running) { /* otherwise the server uses the ports */
        try_endpoint(patient->checks, "Port", patient->conf->endpoint);
        try_endpoint(patient->checks, "Port for workers", patient->conf->worker_endpoint);
    }
    try_http(patient);
    if (patient->conf->s3.is_on) {
        try_s3_port(patient);
        try_secrets(patient);
        try_tls(patient);
    }
    return true;
}

void
look_at_endpoints(struct patient *self)
{
    struct child child = { .patience_ms = LISTEN_MS };

    child_start(&child, try_endpoints, self);
    children_receive(&child, 1, checks_on_line, self->checks);
}
