#ifndef TESTS_ACTORS_SUPPORT_READS_FIXTURE_H
#define TESTS_ACTORS_SUPPORT_READS_FIXTURE_H

/*
 * reads_fixture - a router, a reader and one client. The test acts as the journal and as the verifier for
 * three backups that serve reads. The clock stands still (still_clock.h).
 *
 *     fixture_begin();
 *     read_from_all();
 *     has_none(FIRST);
 *     reply(asked(LAST), LAST, DONE, CAUSE_NONE, "text");
 *     check(client_gets("text", "last"));
 *     fixture_end();
 */

#include "actors/runtime/actor.h"

/* Indexes of the copies. The reader asks in the order of priority: first, last, own. */
enum { LAST, FIRST, OWN, COPIES, ALL = (1 << COPIES) - 1 };

enum { HOUR_MS = 3600000 }; /* max_staleness_ms in the configuration */

#define FILE_URI "viking://resources/a"

extern char fixture_place[64]; /* the workspace; the primary's file contains "primary" */
extern struct inbox *fixture_journal, *fixture_verifier;
extern struct envelope *fixture_received,
    *fixture_answer; /* last received by the test; by the client */

void fixture_begin(void);
void fixture_end(void);
void fixture_scan(void); /* the rows follow the primary's files */
struct envelope *fixture_next(struct inbox *);
void fixture_send(struct message, struct view body); /* as the journal or the verifier */

/*
 * The client reads the file, and the journal names the copies that may answer. Returns the
 * query to the journal.
 */
struct message_route read_with(struct message_read, struct message_routed);
void read_from_all(void);

/* The id of the request that the copy receives now. */
uint64_t asked(unsigned copy);
void reply(uint64_t request, unsigned copy, enum outcome, enum cause, const char *text);
void has_none(unsigned copy);
void fails(unsigned copy);

void client_request(struct message);
const struct message *client_next(void);
bool client_gets(const char *text, const char *source);
bool client_gets_error(enum outcome, enum cause);

/* The counters of a copy, and the totals. */
struct message_reads counted(unsigned copy, struct message_primary_status *);

#endif
