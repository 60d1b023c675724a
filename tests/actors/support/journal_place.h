#ifndef TESTS_ACTORS_SUPPORT_JOURNAL_PLACE_H
#define TESTS_ACTORS_SUPPORT_JOURNAL_PLACE_H

/*
 * journal_place - a journal in a directory, with one backup or others, and the mailboxes
 * of all whom it speaks to: the test speaks for them.
 */

#include "actors/journal/journal.h"

enum { JOURNAL_CONCURRENCY = 3 };

extern char journal_place[64];
/* Of the next to start, as in ov.conf. */
extern const char *journal_redirects, *journal_excludes;
extern struct loan journal_loan;
extern struct inbox *to_supervisor, *to_router, *to_primary, *to_backup;
extern struct envelope *journal_heard; /* the last */

void journal_begin(void);
void journal_begin_with(const struct journal_backup *, unsigned count, unsigned concurrency);
void journal_start(void); /* once more, on what is there */
void journal_start_with(const struct journal_backup *, unsigned count, unsigned concurrency);
void journal_open(void);    /* the same, but it still recovers */
void journal_succeed(void); /* another one takes over, as at a reload */
void journal_stop(void);
void journal_end(void);                /* and all that is there goes */
void journal_run(const char *command); /* in its directory */

/* But for REACH, which comes when it will. */
const struct message *journal_hear(struct inbox *);
const struct message *journal_hear_soon(struct inbox *); /* NULL: nothing comes */
void journal_say(struct message);
void journal_say_with(struct message, struct body *take_body);
void journal_flushed(uint64_t ticket);

#endif
