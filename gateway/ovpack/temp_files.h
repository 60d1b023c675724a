#ifndef GATEWAY_OVPACK_TEMP_FILES_H
#define GATEWAY_OVPACK_TEMP_FILES_H

/*
 * temp_files - keeps an uploaded package between two requests. OpenViking's clients first upload it
 * and get an id, and then name that id in the import.
 *
 * The files have no names on the disk, so they disappear with the process.
 */

#include "gateway/core/upload.h"
#include "gateway/request/request.h"

enum { TEMP_FILE_ID_BYTES = 33 };

struct temp_files;

struct temp_files *temp_files_new(void);

/*
 * Keep a part of an upload, and take over its file. upload_store() must have moved the whole upload
 * to the file.
 */
void temp_files_add(struct temp_files *, struct upload *take_upload, uint64_t offset,
    uint64_t length, const struct identity *who, char id[TEMP_FILE_ID_BYTES]);
/*
 * Open a file of the account.  False: no such file, or not any more.  The caller must upload_fini()
 * the upload.
 */
bool temp_files_find(struct temp_files *, const char *id, const char *account, struct upload *,
    uint64_t *offset, uint64_t *length);
void temp_files_drop(struct temp_files *, const char *id);

#endif
