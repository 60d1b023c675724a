#ifndef CLI_OUTPUT_METADATA_H
#define CLI_OUTPUT_METADATA_H

/*
 * metadata - prints the owner, the group, the ACLs and the user.* attributes of an entry in a watched
 * folder, for `knarr stat`.
 */

#include "cli/output/json.h"
#include "client/tree/metadata/metadata.h"

void metadata_details(const struct metadata *); /* as lines of entry_details() */
void metadata_json(struct json *, const char *key, const struct metadata *);

#endif
