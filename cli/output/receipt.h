#ifndef CLI_OUTPUT_RECEIPT_H
#define CLI_OUTPUT_RECEIPT_H

/*
 * receipt - prints how a change or a read ended: results on stdout, errors on stderr.
 *
 * A receipt says which seq a change got and which backups have it, or where a read came from.
 */

#include "cli/line/call.h"
#include "cli/output/json.h"

/* Print the receipt of a change, if --receipt or --json asks for a receipt. */
void receipt_print(const char *uri, const struct knarr_result *, bool is_one_of_many);

/* Print the receipt and any error, and clear the result.  The last step of every change. */
enum exit_code receipt_end(const char *uri, struct knarr_result *);

/*
 * End a read in the same way.  `is_printed`: the file goes to stdout, so the receipt goes to
 * stderr.
 */
enum exit_code receipt_end_read(const char *uri, bool is_printed, struct knarr_result *);

/* Add the receipt of a change to an array. */
void receipt_json(struct json *, const char *uri, const struct knarr_result *);

#endif
