#ifndef CLI_COMMANDS_CONFIG_CONFIG_H
#define CLI_COMMANDS_CONFIG_CONFIG_H

/*
 * config - warnings and advice that commands print after they have changed ov.conf.
 */

#include "base/health/remedy.h"

#include <stdbool.h>

#define PLAIN_BUCKET_NOTICE "The bucket gets plain files, so its provider can read them."
#define PLAIN_BUCKET_REMEDY " To encrypt all files: " CMD "knarr key encrypt" CMD_END

/* Warn if ov.conf puts the named backup, or with NULL any backup, on the primary's disk. */
void config_warn_of_disks(const char *name);

/*
 * Return true for a setting of excludes or redirects.  Such a change moves no file, and the status
 * does not show that, so the command prints advice.
 */
bool config_is_rule(const char *key);
/* Say that existing files stay where they are until `knarr config apply`. */
void config_advise_apply(void);

#endif
