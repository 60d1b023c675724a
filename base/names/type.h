#ifndef BASE_NAMES_TYPE_H
#define BASE_NAMES_TYPE_H

/* The MIME type for the extension of a name; "application/octet-stream" if it is unknown. */
const char *name_type(const char *name);

#endif
