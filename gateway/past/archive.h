#ifndef GATEWAY_PAST_ARCHIVE_H
#define GATEWAY_PAST_ARCHIVE_H

/*
 * archive - answers with a file of some time, or with a directory as a zip.
 *
 * The whole directory is listed into a spool before the first byte leaves, so a listing that cannot be
 * complete gets a status and a sentence. If a file then cannot be read, the connection breaks, and
 * the zip lacks its directory. Nothing is compressed: most large files are so already.
 */

#include "gateway/past/tree.h"

void past_answer_download(struct request *, struct past_time, const char *uri);

#endif
