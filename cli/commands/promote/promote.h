#ifndef CLI_COMMANDS_PROMOTE_PROMOTE_H
#define CLI_COMMANDS_PROMOTE_PROMOTE_H

/*
 * promote - `knarr promote`: a backup becomes the primary (actors/server/promotion.h).
 *
 *     promote.c   the options, the next ov.conf, and the choice between the two ways
 *     planned.c   beside a running server
 *     loss.c      after the loss of the primary or its catalog
 *     location.c  the same on a new machine, where the settings come from the backup's kit
 *     suited.c    checks the backup's disk or bucket
 *     preview.c   says what will change
 *
 * Only root may be able to write ov.conf, and the server's files must belong to the server's user.
 * So this process keeps its rights, and leaves the other work to the server or to a child. It never
 * changes the catalog or a marker itself. A planned promotion takes these steps:
 *
 *     1. command   checks the backup's disk or bucket, and prints the preview
 *     2. server    says whether the backup has all files (actors/journal/promotion.h), and verifies
 *                  them on the command's request
 *     3. server    stops its clients, lets the backup catch up, and records the promotion
 *     4. command   sees that record, and saves the new ov.conf
 *     5. server    sees that ov.conf, fences the old primary, commits the catalog, marks the new
 *                  primary, closes the record, and restarts
 *     6. command   prints the result
 *
 * If the server dies after step 3, a child of the command takes step 5 with the server's code,
 * promotion_finish(), and the command starts the service.
 *
 * After a loss no server runs, so a child always stands in for it, through serve_recovery():
 *
 *     1. command   checks that the primary or its catalog is lost, and that the backup is suited;
 *                  prints the preview, and stops the service
 *     2. child     reads all backups, records the promotion, and fences the old server; then
 *                  recovers in place (actors/recovery/in_place.c), and commits catalog and marker
 *     3. command   saves the new ov.conf, closes the record, and starts the service unless a file
 *                  is missing
 */

#include "actors/server/promotion.h"
#include "cli/setup/revision.h"

struct promote {
    struct call *call;
    const char *name, *old_name; /* `old_name` NULL: after a loss */
    const char *directory;       /* of a new workspace; or NULL */
    const char **without;        /* ends with NULL; or NULL */
    bool is_consistent;
    uint64_t lacking_bytes;       /* if not 0, the old primary is too small to become a backup */
    struct recovery *new_machine; /* with --location; else NULL */
    bool is_confirmed;            /* the checks and the preview are done */

    struct conf *conf;        /* before the promotion */
    struct revision revision; /* has the configuration after the promotion, and is not saved yet */
};

/* promote.c. False: the reason is printed. promote_drop_draft() follows in any case. */
bool promote_draft(struct promote *);
void promote_drop_draft(struct promote *);
/* Print why the backup can never be the primary, and what to do instead. */
enum exit_code promote_refuse(const struct promote *, const char *problem);
/* Find out whether a server answers. False: one runs but does not answer, as is printed. */
bool promote_find_server(struct promote *, const struct conf *, bool *is_served);
enum exit_code promote_resume(struct promote *, const struct conf *, const struct promotion *);
/* Do the work in a child process, which may give up root. Returns its exit status. */
enum exit_code promote_in_child(struct promote *, enum exit_code (*work)(struct promote *));
bool promote_goes_without(const struct promote *, const char *name);
uint64_t promote_left_out(const struct promote *); /* all such backups, as a set of indexes */
/* Return true if the marker at the primary of this configuration says that it is a primary. */
bool promote_has_happened(const struct conf *, struct report *);

/* planned.c and loss.c. The second of each goes on after an interruption. */
enum exit_code planned_run(struct promote *);
enum exit_code planned_resume(struct promote *, const struct promotion *);
enum exit_code loss_run(struct promote *);
enum exit_code loss_resume(struct promote *, const struct promotion *);
/* Check the backups and print the preview, without a change. False: the refusal is printed. */
bool loss_check_and_preview(struct promote *);
/* Take the last steps, once ov.conf is changed. `code` says whether all files are there. */
enum exit_code loss_conclude(struct promote *, const struct conf *next, enum exit_code code);
/* Return true if a server could start with these settings. Gives up root. */
bool loss_is_intact(const struct conf *);

/* location.c */
enum exit_code location_run(struct promote *);

/* suited.c */
enum exit_code suited_check(struct promote *);     /* for a child; `revision.conf` may be NULL */
bool suited_has_versions(const struct conf *next); /* on the new primary */

/* preview.c */
void preview_print(const struct promote *, uint64_t uploads);
bool preview_confirm(void); /* false: the operator has not said --yes, and was told so */
void preview_print_result(const struct promote *, const struct conf *next);
void preview_note_reported(const struct conf *next); /* from now on, a repetition is refused */

#endif
