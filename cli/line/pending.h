#ifndef CLI_LINE_PENDING_H
#define CLI_LINE_PENDING_H

/*
 * pending - the work that a command has put off, so that many files share their waits for a disk.
 *
 * The function of a command handles one source (several.h). It may leave that source's change in the
 * batch, and return EXIT_DONE. The result is printed when the batch runs, and counts for the exit
 * status. To keep the output in the order of the sources, call pending_run() before you print anything
 * yourself, or change anything outside the batch.
 */

#include "cli/line/call.h"
#include "client/batch.h"

/* Prints how a change has ended, and clears the result. It may use the connection, but not the batch. */
typedef enum exit_code pending_ended(struct call *, const void *context, struct batch_answer *);

/* Add a change as batch_add() does. We free() the context, which may be NULL. */
void pending_add(struct call *, const struct message *, struct body *take_body, pending_ended *,
    void *take_context);
/* Likewise, as batch_add_copy() does. */
bool pending_add_copy(struct call *, const struct knarr_entry *source, const char *to,
    const struct knarr_write_options *, pending_ended *, void *take_context);
/* The usual end of a change: print its receipt and its error. */
pending_ended pending_print;

/* Let the next pending_run() call this function, for work that is no change on the server. */
void pending_call_later(enum exit_code (*)(struct call *));

/* Finish and print all that is pending. False: the server is lost, which is printed. */
bool pending_run(struct call *);
/* After a failure, ask whether the server is still there. If not, nothing more is sent. */
bool pending_check_server(struct call *);
bool pending_has_lost_server(void);
/* Run the rest, and return the worst result of all that was put off. */
enum exit_code pending_end(struct call *);

#endif
