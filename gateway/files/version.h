#ifndef GATEWAY_FILES_VERSION_H
#define GATEWAY_FILES_VERSION_H

/*
 * version - reads one version of a file piece by piece, and answers with it.
 *
 * A *version* is an entry of earlier_list(), or a file of the primary: that has no `row`, and its
 * `entry` comes from knarr_describe(). If no backup delivers the content, the primary does, provided
 * that its file has the same hash.
 */

#include "client/backups/earlier.h"
#include "gateway/request/request.h"
#include "gateway/wire/text.h"

/* Print the ETag. For a file of the primary, it is that of /webdav/. */
void version_tag(const struct earlier_entry *, char tag[TEXT_BYTES]);

struct version_reader;

/*
 * `at_ns` is the time at which the version was found. With EARLIER_DRAFT, damage may show only at the
 * last piece, and all earlier ones are then void.
 */
struct version_reader *version_reader_new(const struct earlier_entry *, uint64_t at_ns,
    enum earlier_use, uint64_t offset, uint64_t length);
void version_reader_free(struct version_reader **);
/* Read the next piece, like `more` of gateway/http/stream.h. -1: the error is answered. */
ssize_t version_reader_more(struct version_reader *, struct request *, char *into, size_t capacity);

/* Answer with the version as an attachment, and obey ranges and conditions. */
void answer_version_of_file(struct request *, const struct earlier_entry *, uint64_t at_ns);

#endif
