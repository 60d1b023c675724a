#ifndef ACTORS_PLACE_UPLOAD_H
#define ACTORS_PLACE_UPLOAD_H
/*
 * upload - a PUT in pieces, for a job.
 *
 *     upload_start ──▶ upload_write* ──▶ upload_end
 *
 * The file appears with its last bytes. So check a hash before the last upload_write().
 */
#include "backends/blocking.h"
#include "transport/body.h"

/* Set `change` without its callbacks, and zeros. */
struct upload {
    struct change change; /* first: the backend hands back a pointer to it */
    struct blocking place;
    struct held *held;
    uint64_t written;
    bool is_running, has_news;
    enum outcome outcome;
    struct report report;
};

void upload_start(struct upload *, struct blocking);
/* Waits until the backend has consumed the earlier bytes. False: the upload has ended. */
bool upload_write(struct upload *, struct body *take);
/* Drop an upload that lacks bytes. Call this before the handle closes under a waiting job. */
void upload_cancel(struct upload *);
/* The backend's result; or `source`, with the report unchanged, if the source of the bytes failed. */
enum outcome upload_end(struct upload *, enum outcome source, struct report *);

#endif
