#ifndef CLI_COMMANDS_VERIFY_H
#define CLI_COMMANDS_VERIFY_H

/*
 * verify - the commands that let the server scan all places: verify and key audit.
 *
 * The server scans, classifies and repairs (actors/journal/scans/scans.h).  The commands only
 * print.
 */
#include "base/bytes.h"
#include "base/health/remedy.h"
#include "cli/line/call.h"
#include "transport/verify.h"

/* Count the keys silently. `answer` gets the VERIFIEDs and their COUNTERs. False: the failure is printed. */
bool verify_keys(struct call *, struct bytes *answer);

/* Scan without content, and only leave the findings in the server. */
void verify_silently(struct call *);

/*
 * Read every byte of the primary and of one backup, and repair what can be repaired. The findings
 * that remain are not printed. False: the scan has failed, and the reason is printed.
 */
bool verify_and_repair(struct call *, const char *backup);

/* Takes `old_history` of a VERIFIED, and the ending of "file". */
#define OLD_HISTORY_ADVICE                                                                    \
    "its history from the time as a backup has %" PRIu64                                      \
    " file%s without the current key, and knarr does not convert them. To give that history " \
    "up: " CMD "knarr backup prune primary" CMD_END

#endif
