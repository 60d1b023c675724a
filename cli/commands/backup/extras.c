#include "cli/commands/backup/extras.h"

#include "base/clock.h"
#include "base/names/path.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

enum { POLL_MS = 50, STUCK_MS = 15000 };

bool
extra_is_unreplicated(const struct knarr_finding *file)
{
    return strcmp(file->kind, "unreplicated") == 0;
}

/* The server gives no client a file with an internal name, unless it is unreplicated. */
bool
extra_can_be_rescued(const struct knarr_finding *file)
{
    const bool is_extra = extra_is_unreplicated(file) || strcmp(file->kind, "unknown") == 0 ||
        strcmp(file->kind, "aside") == 0 || strcmp(file->kind, "lost") == 0;

    return is_extra && !path_flaw(view_of(file->path)) &&
        !path_is_internal(view_of(path_origin(file->path)));
}

struct remaining {
    extra_test *test;
    uint64_t count;
};

static bool
count_remaining(void *context, const struct knarr_finding *file)
{
    struct remaining *left = context;

    left->count += left->test(file);
    return true;
}

enum exit_code
extras_await(struct call *call, const char *place, extra_test *test, uint64_t count)
{
    struct remaining left = { test, count };
    uint64_t moved_ms = clock_ms();

    while (left.count > 0 && clock_ms() < moved_ms + STUCK_MS) {
        const uint64_t before = left.count;
        struct knarr_result result;

        nanosleep(&(struct timespec){ .tv_nsec = POLL_MS * 1000000 }, NULL);
        left.count = 0;
        knarr_findings(call->knarr, place, count_remaining, &left, &result);
        if (call_end(&result) != EXIT_DONE)
            return EXIT_FAILED;
        moved_ms = left.count < before ? clock_ms() : moved_ms;
    }
    if (left.count == 0)
        return EXIT_DONE;
    return call_failed("%" PRIu64 " of %" PRIu64
                       " files are still on '%s'. The server's log has the reason",
        left.count, count, place);
}
