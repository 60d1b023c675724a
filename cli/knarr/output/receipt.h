#ifndef CLI_KNARR_OUTPUT_RECEIPT_H
#define CLI_KNARR_OUTPUT_RECEIPT_H

/*
 * receipt - prints how a change or a read ended: results on stdout, errors on stderr.
 */

#include "cli/knarr/call.h"

/* Prints nothing without --receipt or --json. */
void receipt_print(const char *uri, const struct knarr_result *, bool is_one_of_many);

/* The last statement of every command that changes files; clears the result. */
enum exit_code receipt_end(const char *uri, struct knarr_result *);

/*
 * The last statement of a read.  `is_printed`: the file goes to stdout, so the receipt goes to
 * stderr.
 */
enum exit_code receipt_end_read(const char *uri, bool is_printed, struct knarr_result *);

#endif
