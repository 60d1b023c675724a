/*
 * revision - one edit of ov.conf by a command such as `config set` or `backup add`. Either the file
 * and the running server both get the whole edit, or neither gets any of it.
 *
 *     lock, read ──▶ edit the text ──▶ check ──▶ replace the file ──▶ reload
 *                                                   the old text ◀──refused─┘
 *
 * The lock is on the file's directory, and lasts until the server has answered.  So commands take
 * turns.  The first failure is printed and kept in `code`; the later steps then do nothing.
 */

#ifndef CLI_SETUP_REVISION_H
#define CLI_SETUP_REVISION_H

#include "cli/line/call.h"
#include "conf/conf.h"

#include <jansson.h>
#include <limits.h>

#define KEY_BACKUPS "storage.agfs.backups.items"
#define KEY_KNARR "storage.agfs.knarr"

struct revision {
    enum exit_code code;
    struct conf *conf;             /* of the old text; after revision_check(), of the new text */
    struct conf_problems problems; /* of the last check */
    struct call server;            /* connected if a server runs */
    char path[PATH_MAX];           /* without links */
    int directory;                 /* open, and locked */
    char *old, *text;              /* the file's content before the edit, and after it */
    const char *lost;         /* a removed backup whose redirected files are given up; or NULL */
    bool is_forced;           /* a removal may leave files with no backup */
    bool has_changed_setting; /* the reload has changed a setting */
    bool takes_keys; /* it may have taken rights from keys; revision_end() then waits for regions */
};

/*
 * Begin and edit a revision.  Each function with a bool returns false after a failure.
 * revision_end() follows in any case.
 */
bool revision_begin(struct revision *);
bool revision_open(struct revision *); /* the same without a connection to the server */
void revision_edit(struct revision *, const char *key, const char *value); /* conf/text/edit.h */
void revision_set(struct revision *, const char *key, json_t *take_value);
/* Set a line of standard input as the value.  A terminal does not show the line. */
void revision_ask(struct revision *, const char *key, const char *question);
bool revision_check(struct revision *);
bool revision_apply(struct revision *); /* checks, too */
/* For a caller that restarts the server itself: check and replace the file, without a reload. */
bool revision_save(struct revision *);
/* Put the old text back after revision_save(). */
void revision_undo(struct revision *);
enum exit_code revision_end(struct revision *);

/* Check a backup that the revision adds or removes: see draft_check_backup(). */
void revision_check_backup(struct revision *, const char *name);

#endif
