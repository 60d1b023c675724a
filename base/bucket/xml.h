#ifndef BASE_BUCKET_XML_H
#define BASE_BUCKET_XML_H

/*
 * xml - parses a request or a response of S3, element by element.
 *
 *     <List><Item><Key>a</Key></Item></List>
 *         ──▶ "List/Item/Key" "a"    "List/Item" ""    "List" ""
 *
 * The callback runs at the end of an element and gets the element's own text. Leading white space
 * is allowed: a busy service sends blanks to keep the connection alive. A document type is refused,
 * because it may define entities. Unreasonably deep or long elements are refused, too.
 */

#include "base/view.h"

/* False if the document is invalid. Elements before the error have already been reported. */
bool xml_read(struct view document, void (*element)(void *context, const char *path, char *text),
    void *context);

#endif
