#include "gateway/files/listing_spool.h"

#include "gateway/core/context.h"
#include "gateway/request/answer.h"

/* A directory of any size can be listed, unless the request inflates its entries. */
constexpr size_t USUAL_ENTRY_BYTES_MAX = 4096;

bool
listing_spool_store(struct request *request, struct upload *spool, size_t bytes)
{
    const bool is_free = spool->stored > READERS_BYTES / 2 && bytes <= USUAL_ENTRY_BYTES_MAX;
    struct report report;

    if (!is_free && !request_hold(request, bytes))
        return false;
    if (upload_spool(spool, request->gateway->uploads, &report) == DONE)
        return true;
    answer_error(request, report.cause, nullptr, "%s", report.text);
    return false;
}
