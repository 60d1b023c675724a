#ifndef GATEWAY_OVPACK_KEPT_H
#define GATEWAY_OVPACK_KEPT_H

/*
 * kept - uploaded files that a later request names.
 *
 * The files have no names on the disk, so they disappear with the process.
 */

#include "gateway/request.h"
#include "gateway/upload.h"

enum { KEPT_ID = 33 };

struct kept;

struct kept *kept_new(void);

/*
 * Keeps a part of an upload, and takes over its file.  upload_store() must have moved the whole
 * upload to the file.
 */
void kept_add(struct kept *, struct upload *take_upload, uint64_t offset, uint64_t length,
    const struct identity *who, char id[KEPT_ID]);
/* False: no such file, or not any more.  The caller must upload_fini() the upload. */
bool kept_find(struct kept *, const char *id, const char *account, struct upload *,
    uint64_t *offset, uint64_t *length);
void kept_drop(struct kept *, const char *id);

#endif
