#ifndef GATEWAY_FILES_BULK_H
#define GATEWAY_FILES_BULK_H

/*
 * bulk - the changes of a request that handles many files, and ends at the first failure. They travel
 * in batches (client/batch.h), so some changes after the failed one may still have been made.
 */

#include "client/batch.h"
#include "gateway/request/request.h"

struct bulk {
    struct request *request;
    struct batch *batch;
    struct knarr_result result; /* of the first failure */
    char *failed_uri;           /* or NULL */
    uint64_t copied_files;
};

void bulk_init(struct bulk *, struct request *);
/* Run the rest, unless a change has failed. `result` gets the first failure, or success. */
enum knarr_outcome bulk_end(struct bulk *, struct knarr_result *);

/* These three return false once a change has failed. */
bool bulk_add(struct bulk *, const struct message *, struct body *take_body);
bool bulk_run(struct bulk *);
/* Take the result of a change that was made outside the batch. */
bool bulk_note(struct bulk *, const char *uri, struct knarr_result *take_result);

#endif
