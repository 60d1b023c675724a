#ifndef CLI_COMMANDS_RECOVER_RECOVER_H
#define CLI_COMMANDS_RECOVER_RECOVER_H

/*
 * recover - `knarr recover`: brings the files back from the backups. It has three forms:
 *
 *     with ov.conf     all backups ──▶ the primary, while no server runs
 *     --location       one backup ──key──▶ its kit ──▶ ov.conf, keys ──▶ the first form, with --fence
 *     --to DIR         one backup, found in either way ──▶ only the files; nothing else changes
 *
 * With --at, an intruder may have written the kit. The settings are then minimal, and no service
 * starts, unless the operator adds --trust-kit.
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
