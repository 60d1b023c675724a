#ifndef CLI_OUTPUT_FOLDERS_H
#define CLI_OUTPUT_FOLDERS_H

/*
 * folders - prints the watched folders, for the status and for `folder list`.
 */

#include "cli/output/json.h"
#include "client/folder.h"

void folders_print(const struct folders *); /* a table; nothing without a folder */
void folders_print_json(const struct folders *, struct json *, const char *key);

#endif
