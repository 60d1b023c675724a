#ifndef CLI_KNARR_COMMANDS_VERIFY_H
#define CLI_KNARR_COMMANDS_VERIFY_H

/*
 * verify - the commands that let the server scan all places: verify, adopt and key audit.
 *
 * The server scans, classifies and repairs (actors/journal/scans/scans.h).  The commands only
 * print.
 */
#include "base/bytes.h"
#include "cli/knarr/call.h"
#include "transport/verify.h"

extern const struct poptOption verify_options[];

enum exit_code run_verify(struct call *);
enum exit_code run_adopt(struct call *);
enum exit_code run_key_audit(struct call *);

/* Scan, print the faults, and wait for the remedy.  VERIFY_REPORT: no remedy.  `uri` may be "". */
enum exit_code verify_places(struct call *, enum verify_work scan, enum verify_work remedy,
    const char *uri);

/* Count the keys silently. `answer` gets the VERIFIEDs and their COUNTERs. False: the failure is printed. */
bool verify_keys(struct call *, struct bytes *answer);

/* Scan without content, and only leave the findings in the server. */
void verify_silently(struct call *);

#endif
