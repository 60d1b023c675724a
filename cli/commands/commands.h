#ifndef CLI_COMMANDS_COMMANDS_H
#define CLI_COMMANDS_COMMANDS_H

/*
 * commands - the functions and options that cli/table.c names.
 *
 * This directory has a file or a folder for each first word of a command. `cat` is in read.c, and
 * `system` only has other names for `status` and `backup retry`.
 */

#include "cli/line/call.h"

enum exit_code run_access_add(struct call *);
enum exit_code run_access_keygen(struct call *);
enum exit_code run_access_list(struct call *);
enum exit_code run_access_revoke(struct call *);
enum exit_code run_backup_accept(struct call *);
enum exit_code run_backup_add(struct call *);
enum exit_code run_backup_allow(struct call *);
enum exit_code run_backup_check(struct call *);
enum exit_code run_backup_invite(struct call *);
enum exit_code run_backup_limit(struct call *);
enum exit_code run_backup_list(struct call *);
enum exit_code run_backup_pause(struct call *);
enum exit_code run_backup_prune(struct call *);
enum exit_code run_backup_rescue(struct call *);
enum exit_code run_backup_remove(struct call *);
enum exit_code run_backup_rename(struct call *);
enum exit_code run_backup_resume(struct call *);
enum exit_code run_backup_retry(struct call *);
enum exit_code run_backup_revoke(struct call *);
enum exit_code run_changes(struct call *);
enum exit_code run_chmod(struct call *);
enum exit_code run_cluster_init(struct call *);
enum exit_code run_cluster_invite(struct call *);
enum exit_code run_cluster_join(struct call *);
enum exit_code run_cluster_status(struct call *);
enum exit_code run_cluster_switch(struct call *);
enum exit_code run_config_apply(struct call *);
enum exit_code run_config_explain(struct call *);
enum exit_code run_config_get(struct call *);
enum exit_code run_config_hide_secrets(struct call *);
enum exit_code run_config_plan(struct call *);
enum exit_code run_config_reload(struct call *);
enum exit_code run_config_set(struct call *);
enum exit_code run_config_unset(struct call *);
enum exit_code run_cp(struct call *);
enum exit_code run_doctor(struct call *);
enum exit_code run_drill(struct call *);
enum exit_code run_du(struct call *);
enum exit_code run_folder_accept(struct call *);
enum exit_code run_folder_add(struct call *);
enum exit_code run_folder_list(struct call *);
enum exit_code run_folder_remove(struct call *);
enum exit_code run_folder_watch(struct call *);
enum exit_code run_get(struct call *);
enum exit_code run_glob(struct call *);
enum exit_code run_grep(struct call *);
enum exit_code run_health(struct call *);
enum exit_code run_init(struct call *);
enum exit_code run_key_audit(struct call *);
enum exit_code run_key_encrypt(struct call *);
enum exit_code run_key_init(struct call *);
enum exit_code run_key_rotate(struct call *);
enum exit_code run_ls(struct call *);
enum exit_code run_mkdir(struct call *);
enum exit_code run_mv(struct call *);
enum exit_code run_openviking_attach(struct call *);
enum exit_code run_openviking_detach(struct call *);
enum exit_code run_openviking_export(struct call *);
enum exit_code run_promote(struct call *);
enum exit_code run_put(struct call *);
enum exit_code run_read(struct call *);
enum exit_code run_recover(struct call *);
enum exit_code run_restore(struct call *);
enum exit_code run_rm(struct call *);
enum exit_code run_share(struct call *);
enum exit_code run_stat(struct call *);
enum exit_code run_status(struct call *);
enum exit_code run_tree(struct call *);
enum exit_code run_truncate(struct call *);
enum exit_code run_verify(struct call *);
enum exit_code run_versions(struct call *);
enum exit_code run_wait(struct call *);
enum exit_code run_write(struct call *);

extern const struct poptOption access_add_options[];
extern const struct poptOption backup_accept_options[];
extern const struct poptOption backup_add_options[];
extern const struct poptOption backup_invite_options[];
extern const struct poptOption backup_limit_options[];
extern const struct poptOption backup_list_options[];
extern const struct poptOption backup_prune_options[];
extern const struct poptOption backup_rescue_options[];
extern const struct poptOption backup_remove_options[];
extern const struct poptOption backup_retry_options[];
extern const struct poptOption cluster_init_options[];
extern const struct poptOption cluster_join_options[];
extern const struct poptOption cluster_switch_options[];
extern const struct poptOption config_apply_options[];
extern const struct poptOption config_explain_options[];
extern const struct poptOption config_set_options[];
extern const struct poptOption changes_options[];
extern const struct poptOption cp_options[];
extern const struct poptOption doctor_options[];
extern const struct poptOption drill_options[];
extern const struct poptOption du_options[];
extern const struct poptOption folder_accept_options[];
extern const struct poptOption folder_add_options[];
extern const struct poptOption folder_watch_options[];
extern const struct poptOption get_options[];
extern const struct poptOption glob_options[];
extern const struct poptOption grep_options[];
extern const struct poptOption init_options[];
extern const struct poptOption key_encrypt_options[];
extern const struct poptOption key_rotate_options[];
extern const struct poptOption ls_options[];
extern const struct poptOption mkdir_options[];
extern const struct poptOption openviking_attach_options[];
extern const struct poptOption openviking_detach_options[];
extern const struct poptOption put_options[];
extern const struct poptOption read_command_options[];
extern const struct poptOption promote_options[], recover_options[];
extern const struct poptOption restore_options[];
extern const struct poptOption rm_options[];
extern const struct poptOption share_options[];
extern const struct poptOption stat_options[];
extern const struct poptOption status_options[];
extern const struct poptOption tree_options[];
extern const struct poptOption truncate_options[];
extern const struct poptOption verify_options[];
extern const struct poptOption versions_options[];
extern const struct poptOption wait_options[];
extern const struct poptOption write_command_options[];

#endif
