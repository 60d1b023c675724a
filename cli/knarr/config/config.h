/*
 * config - the commands for ov.conf: backup add, backup list, backup remove, config set and config unset.
 */

#ifndef KNARR_CLI_KNARR_CONFIG_CONFIG_H
#define KNARR_CLI_KNARR_CONFIG_CONFIG_H

#include "cli/knarr/call.h"

extern const struct poptOption add_disk_options[], add_s3_options[], add_region_options[],
    remove_backup_options[], config_set_options[];

enum exit_code run_add_disk(struct call *);
enum exit_code run_add_s3(struct call *);
enum exit_code run_add_region(struct call *);
enum exit_code run_list_backups(struct call *);
enum exit_code run_remove_backup(struct call *);
enum exit_code run_config_set(struct call *);
enum exit_code run_config_unset(struct call *);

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
