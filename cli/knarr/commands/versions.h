#ifndef CLI_KNARR_COMMANDS_VERSIONS_H
#define CLI_KNARR_COMMANDS_VERSIONS_H

/* versions - the commands that help you find a time for --at: `versions` and `ls --deleted`. */

#include "cli/knarr/call.h"

extern const struct poptOption versions_options[];

enum exit_code run_versions(struct call *);
enum exit_code versions_list_deleted(struct call *, const char *uri);

#endif
