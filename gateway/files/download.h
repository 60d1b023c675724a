#ifndef GATEWAY_FILES_DOWNLOAD_H
#define GATEWAY_FILES_DOWNLOAD_H

/*
 * download - answers a request with the content of a file, for OpenViking's API, WebDAV and S3. The
 * bytes come straight from the primary's disk if possible (gateway/server/direct.h), or else from
 * the server.
 */

#include "gateway/request/answer.h"
#include "gateway/server/reader.h"

/*
 * Answer with the file at `uri`, or the requested ranges of the file, with ETag, Last-Modified and
 * the conditions for them.  The gateway reads plain files of a local primary itself.  Other files
 * come from the server in pieces.  `type` NULL: application/octet-stream.
 */
void answer_file(struct request *, const char *uri, const char *type);

/*
 * Answer with the bytes that `reader` names: from `take_fd` of direct_open(), or from the server if
 * that is -1.  In an HTTP thread, which has no connection to the server, this may give no answer. A
 * job must then try again.
 */
void answer_content(struct request *, int status, const char *type, int take_fd,
    const struct reader *);

struct download_part {
    uint64_t size, mtime_ns; /* of the file */
    uint64_t offset, length; /* the requested bytes */
};

/*
 * Apply the conditions and the range to a file with this ETag, and add their headers.  Return 200 or
 * 206; or 304, 412 or 416, which have no content.
 */
int download_choose_part(struct request *, const char *tag, struct download_part *);

#endif
