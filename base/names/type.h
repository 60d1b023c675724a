#ifndef BASE_NAMES_TYPE_H
#define BASE_NAMES_TYPE_H

/*
 * type - guesses a file's MIME type from the extension of its name. The result is a static text,
 * and "application/octet-stream" for an unknown extension.
 */
const char *name_type(const char *name);

#endif
