/*
 * Tests whether the TCP ports of the configuration are free, and whether HTTP is served.
 */

#include "cli/knarrd/doctor/doctor_checks.h"

#include "base/system/listener.h"
#include "cli/knarrd/places/child.h"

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
    return true;
}

void
look_at_endpoints(struct patient *self)
{
    struct child child = { .patience_ms = LISTEN_MS };

    child_start(&child, try_endpoints, self);
    children_hear(&child, 1, checks_hear, self->checks);
}
