#ifndef GATEWAY_S3_WIRE_DOCUMENT_H
#define GATEWAY_S3_WIRE_DOCUMENT_H

/*
 * document - writes the XML of S3's answers and errors.
 */

#include "base/bytes.h"
#include "base/outcome.h"

#include <stdint.h>

#define XML_DECLARATION "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"

void document_begin(struct bytes *, const char *root); /* opens the root, with S3's namespace */
void document_open(struct bytes *, const char *name);
void document_close(struct bytes *, const char *name);

/* Add whole elements.  Bytes that are not UTF-8 become '?'. */
void document_text(struct bytes *, const char *name, const char *text);
void document_number(struct bytes *, const char *name, uint64_t);
void document_flag(struct bytes *, const char *name, bool);
void document_time(struct bytes *, const char *name, uint64_t time_ns); /* since the epoch */
void document_etag(struct bytes *, const char *etag);                   /* adds the quotes */
void document_owner(struct bytes *, const char *name, const char *account);

/* ---- errors ------------------------------------------------------------------------------ */

enum s3_error {
    S3_NO_ERROR,
#define ERROR(NAME, code, status) S3_##NAME,
#include "gateway/s3/wire/errors.def"
};

/* An S3 error that a request will be answered with. */
struct refusal {
    enum s3_error error;
    char message[2 * REPORT_TEXT_BYTES];
    struct bytes details; /* more elements for the document */
};

/* Set the error and return false, so that a failure needs only one statement. */
bool refuse(struct refusal *, enum s3_error, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

const char *s3_error_code(enum s3_error); /* "NoSuchKey" */
int s3_error_status(enum s3_error);
enum s3_error s3_error_of(enum cause); /* for a failure of the server */

#endif
