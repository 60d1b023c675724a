#ifndef CLI_COMMANDS_RECOVER_RECOVER_H
#define CLI_COMMANDS_RECOVER_RECOVER_H

/*
 * recover - `knarr recover --location PLACE`: a server on a new machine, from one backup and the key.
 *
 *     the backup ──key──▶ its kit ──▶ settings for this machine ──▶ ov.conf, keys ──▶ knarr recover
 *                            └──────▶ --to DIR: only the files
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
