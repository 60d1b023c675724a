#ifndef CLI_COMMANDS_RECOVER_RECOVER_H
#define CLI_COMMANDS_RECOVER_RECOVER_H

/*
 * recover - `knarr recover`: brings the files back from the backups. It has three forms:
 *
 *     with ov.conf     all backups ──▶ the primary, while no server runs
 *     --location       one backup ──key──▶ its kit ──▶ ov.conf, keys ──▶ the first form, with --fence
 *     --to DIR         one backup, found in either way ──▶ only the files; nothing else changes
 *
 * No form needs a running server. Instead, the command runs the server's code in its own process.
 * This folder decides where the settings come from and where the files go, but never which version
 * of a file comes back:
 *
 *     whose            step                                                where
 *     --------------   -------------------------------------------------   ------------------------
 *     the command's    --location, --to: open the backup and its kit       origin.c, newest_kit.c
 *                      --location: write the keys and ov.conf              files.c, settings.c
 *                      become the server's user                            run.c
 *     the server's     lock the workspace, and fence the old server        actors/server/recovery.c
 *                      choose, verify and write the files and their rows   actors/recovery/
 *                      commit the catalog and the primary's marker         actors/server/recovery.c
 *     the command's    print the summary                                   cli/output/recovered.c
 *                      --location: start the service, or say how           recover.c
 *                      name the watched folders                            folders.c
 *                      --to: move the files out of a hidden workspace      extract.c, tree.c
 *
 * The server's steps are one call, serve_recovery(). With --location, a child makes that call, so
 * that the command stays root and can start the service. The server's next start then scans the
 * primary, and compares the backups with it.
 *
 * With --at, an intruder may have written the kit. The settings are then minimal, and no service
 * starts, unless the operator adds --trust-kit. See suspect.c.
 *
 * The machine changes only after all checks. Each later step may be repeated, so the same command
 * goes on after an interruption.
 */

#include "conf/invitation.h"

#include <stdbool.h>

/*
 * Make this machine a node of a cluster, with a line of `knarr cluster invite`. `config` and
 * `directory` are NULL, and `port` is negative, for the defaults.
 */
enum outcome recover_as_node(const struct invitation *, const char *config, const char *directory,
    int port, struct report *);

#endif
