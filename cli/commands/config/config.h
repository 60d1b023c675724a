#ifndef CLI_COMMANDS_CONFIG_CONFIG_H
#define CLI_COMMANDS_CONFIG_CONFIG_H

/* config - the advice that follows a change of ov.conf. */

#include <stdbool.h>

/*
 * Warn of a backup on the primary's disk, in this machine's configuration.  NULL: of all backups.
 */
void config_warn_of_disks(const char *name);

/*
 * Return true for a setting of excludes or redirects.  Such a change moves no file, and the status
 * does not show that, so the command prints advice.
 */
bool config_is_rule(const char *key);
void config_advise_apply(void);

#endif
