#ifndef CLI_COMMANDS_VERIFY_H
#define CLI_COMMANDS_VERIFY_H

/*
 * verify - has the server scan all places. This is the work of `knarr verify` and `key audit`,
 * which `drill`, `promote` and `key encrypt` borrow through the functions below.
 *
 * The server scans, classifies and repairs (actors/journal/scans/scans.h).  The commands only
 * print.
 */
#include "base/bytes.h"
#include "base/health/remedy.h"
#include "cli/line/call.h"
#include "transport/verify.h"

/*
 * Count the files of each root key, without printing. `answer` gets the server's packed messages: a
 * VERIFIED for each place, and its COUNTERs (docs/reference/protocol.md). False: the failure is
 * printed.
 */
bool verify_keys(struct call *, struct bytes *answer);

/* Scan without reading content, and print nothing. The server remembers what it finds. */
void verify_silently(struct call *);

/*
 * Read every byte of the primary and of one backup, and repair what can be repaired. The findings
 * that remain are not printed. False: the scan has failed, and the reason is printed.
 */
bool verify_and_repair(struct call *, const char *backup);

/* A format for printf: takes the number of such files, and then "s" or "". */
#define OLD_HISTORY_ADVICE                                                                    \
    "its history from the time as a backup has %" PRIu64                                      \
    " file%s without the current key, and knarr does not convert them. To give that history " \
    "up: " CMD "knarr backup prune primary" CMD_END

#endif
