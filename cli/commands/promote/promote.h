#ifndef CLI_COMMANDS_PROMOTE_PROMOTE_H
#define CLI_COMMANDS_PROMOTE_PROMOTE_H

/*
 * promote - `knarr promote`: a backup becomes the primary (actors/server/promotion.h).
 *
 *     promote.c   the options, the next ov.conf, and the choice between the two ways
 *     planned.c   beside a running server
 *     loss.c      after the loss of the primary or its catalog
 *     suited.c    checks the backup's disk or bucket
 *     preview.c   says what will change
 *
 * Only root may be able to write ov.conf, and the server's files must belong to the server's user.
 * So this process keeps its rights, and leaves the other work to the server or to a child.
 */

#include "actors/server/promotion.h"
#include "cli/setup/revision.h"

struct promote {
    struct call *call;
    const char *name, *old_name; /* `old_name` NULL: after a loss */
    const char *directory;       /* of a new workspace; or NULL */
    const char **without;        /* ends with NULL; or NULL */
    bool is_consistent;

    struct conf *conf;        /* before the promotion */
    struct revision revision; /* has the configuration after the promotion, and is not saved yet */
};

/* promote.c. False: the reason is printed. promote_drop_draft() follows in any case. */
bool promote_draft(struct promote *);
void promote_drop_draft(struct promote *);
/* Do the work in a child process, which may give up root. Returns its exit status. */
enum exit_code promote_in_child(struct promote *, enum exit_code (*work)(struct promote *));
bool promote_goes_without(const struct promote *, const char *name);
/* Return true if the marker at the primary of this configuration says that it is a primary. */
bool promote_has_happened(const struct conf *, struct report *);
/* Start the package's service, or ask the operator to start the server. */
void promote_start_server(const struct conf *);

/* planned.c and loss.c. The second of each goes on after an interruption. */
enum exit_code planned_run(struct promote *);
enum exit_code planned_resume(struct promote *, const struct promotion *);
enum exit_code loss_run(struct promote *);
enum exit_code loss_resume(struct promote *, const struct promotion *);

/* suited.c: for a child process. */
enum exit_code suited_check(struct promote *);

/* preview.c. False: the operator has not said --yes, and was told so. */
bool preview_confirm(const struct promote *, uint64_t uploads);
void preview_print_result(const struct conf *, const char *old_name);

#endif
