#ifndef BASE_NAMES_TYPE_H
#define BASE_NAMES_TYPE_H

/* type - the MIME type for the extension of a name; "application/octet-stream" if unknown. */
const char *name_type(const char *name);

#endif
