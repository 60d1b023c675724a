#ifndef GATEWAY_FILES_LISTING_SPOOL_H
#define GATEWAY_FILES_LISTING_SPOOL_H

/*
 * listing_spool - collects a listing of any length in a spool (gateway/core/upload.h), and charges
 * it to the budget of readers. They get only one huge listing at a time.
 */

#include "gateway/request/request.h"

/* Call this after an entry of so many bytes has gone into the buffer. False: the error is answered. */
bool listing_spool_store(struct request *, struct upload *spool, size_t bytes);

#endif
