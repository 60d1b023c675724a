#ifndef TESTS_ACTORS_SUPPORT_JOURNAL_FIXTURE_H
#define TESTS_ACTORS_SUPPORT_JOURNAL_FIXTURE_H

/*
 * journal_fixture - a journal in a directory, with one or more backups, and the mailboxes of its
 * peers. The test acts as these peers.
 */

#include "actors/backup/backup.h"
#include "actors/journal/journal.h"
#include "tests/actors/support/gate.h"

enum { JOURNAL_CONCURRENCY = 3 };

extern char journal_directory[64];
/* Policies for the next journal, as in ov.conf. */
extern const char *journal_redirects, *journal_excludes;
extern const struct backend_kind *journal_primary; /* of the next journal; NULL: the gate */
extern struct inbox *to_supervisor, *to_router, *to_reader, *to_backup;
extern struct envelope *journal_received; /* the last received message */

void journal_begin(void);
void journal_begin_with(const struct journal_backup *, unsigned count, unsigned concurrency);
void journal_start(void); /* start again on the existing files */
void journal_start_with(const struct journal_backup *, unsigned count, unsigned concurrency);
void journal_open(void); /* likewise, but return during the replay */
/* A reload, until the router is told.  Returns the serial number of the first backup. */
uint64_t journal_reload(const struct journal_backup *, unsigned count);
/* The same in two steps, before and after the flush of its checkpoint. */
struct gate_call *journal_begin_reload(const struct journal_backup *, unsigned count);
uint64_t journal_end_reload(struct gate_call *flush);
void journal_reloaded(void); /* the router answers */
void journal_stop(void);
void journal_end(void);                /* also removes the directory */
void journal_run(const char *command); /* in the journal's directory */

/* Skips INSPECT, which can arrive at any time. */
const struct message *journal_receive(struct inbox *);
const struct message *journal_receive_soon(struct inbox *); /* NULL: no message */
void journal_send(struct message);
void journal_send_with(struct message, struct body *take_body);
/* A PUT gets one byte of content. */
void journal_commit(struct message_commit);

/* The test as a backup. These functions also open a session when the journal asks. */
struct backup_work {
    uint64_t backup, session, position, content_id;
    bool is_task;
    char path[64];
};

/* Skip other work until the OFFER of this path. */
struct backup_work backup_await_offer(struct inbox *, const char *path);
void backup_answer(struct backup_work, enum outcome, enum cause);
/* Do all work until a row names the backup as a target, and return that row. */
struct backup_work backup_await_redirected(struct inbox *);
void backup_catch_up(struct inbox *); /* do all work until the end of the catalog */

#endif
