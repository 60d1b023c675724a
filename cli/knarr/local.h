#ifndef CLI_KNARR_LOCAL_H
#define CLI_KNARR_LOCAL_H

/*
 * local - errors of the user's own files, reported like errors of the server.
 */

#include "client/knarr.h"

/* "FILE cannot be ACT: No such file or directory" */
enum knarr_outcome local_failed(struct knarr_result *, const char *file, const char *act,
    int error);

/* The part of a path or URI after the last slash; the whole text if that part is empty. */
const char *local_name(const char *path);

#endif
