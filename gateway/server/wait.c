#include "gateway/server/wait.h"

#include "base/clock.h"
#include "gateway/request/answer.h"
#include "gateway/request/exchange.h"

#include <assert.h>
#include <math.h>
#include <poll.h>
#include <string.h>

enum {
    PAUSE_MS = 50, /* between two polls, because the server answers at once if a backup is paused */
    TIMEOUT_SECONDS_MAX = 1000000000,
};

bool
wait_options_read(struct request *request, struct wait_options *self)
{
    double seconds = INFINITY;

    *self = (struct wait_options){ .timeout_ms = UINT64_MAX };
    if (!request_flag(request, "wait", &self->waits) ||
        !request_seconds(request, "timeout", &seconds))
        return false;
    if (seconds < (double) TIMEOUT_SECONDS_MAX)
        self->timeout_ms = (uint64_t) (seconds * 1000);
    return true;
}

/* libmicrohttpd does not watch the connection during a request. */
bool
wait_has_hung_up(const struct request *request, int pause_ms)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(request->exchange->connection, MHD_CONNECTION_INFO_CONNECTION_FD);
    struct pollfd connection = { .events = POLLRDHUP };

    if (!info)
        return false;
    connection.fd = info->connect_fd;
    return poll(&connection, 1, pause_ms) > 0;
}

static atomic_size_t *
waits_of(const struct request *request)
{
    struct budget *budget = exchange_share(request->exchange);

    return budget ? &budget->waits : &request->gateway->waits;
}

size_t
wait_limit(const struct request *request)
{
    const struct budget *budget = exchange_share(request->exchange);

    return budget ? budget->waits_max : WAITS_MAX;
}

bool
wait_begin(struct request *request)
{
    if (atomic_fetch_add(waits_of(request), 1) < wait_limit(request))
        return true;
    wait_end(request);
    return false;
}

void
wait_end(struct request *request)
{
    const size_t waits = atomic_fetch_sub(waits_of(request), 1);

    assert(waits > 0);
}

static bool
is_late(const struct knarr_result *result)
{
    return result->outcome != KNARR_DONE && strcmp(result->cause, cause_name(CAUSE_QUORUM)) == 0;
}

static bool
poll_backups(struct request *request, const struct wait_options *self, uint64_t seq,
    const char *uri)
{
    const uint64_t began_ms = clock_ms();
    struct knarr_result result;
    uint64_t waited_ms = 0;

    do {
        const uint64_t left_ms = self->timeout_ms - waited_ms;

        knarr_sync_wait(request->knarr, seq, uri, NULL,
            left_ms == 0                  ? 1
                : left_ms < WAIT_SLICE_MS ? left_ms
                                          : WAIT_SLICE_MS,
            &result);
        waited_ms = clock_ms() - began_ms;
        if (!is_late(&result))
            break;
        if (waited_ms >= self->timeout_ms || wait_has_hung_up(request, PAUSE_MS)) {
            answer_late(request, &result, uri ? uri : "viking://", waited_ms);
            return false;
        }
        knarr_result_clear(&result);
    } while (true);
    if (result.outcome != KNARR_DONE) {
        answer_failure(request, &result, uri ? uri : "viking://");
        return false;
    }
    knarr_result_clear(&result);
    return true;
}

bool
wait_for_backups(struct request *request, const struct wait_options *self, uint64_t seq,
    const char *uri)
{
    bool has_arrived;

    if (!wait_begin(request)) {
        answer_error(request, CAUSE_BUSY, NULL,
            "%zu requests wait for backups or changes already; what was written is safe on the "
            "primary",
            wait_limit(request));
        return false;
    }
    has_arrived = poll_backups(request, self, seq, uri);
    wait_end(request);
    return has_arrived;
}
