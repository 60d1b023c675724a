#ifndef TESTS_ACTORS_SUPPORT_COPIES_SCENE_H
#define TESTS_ACTORS_SUPPORT_COPIES_SCENE_H

/*
 * copies_scene - a router with one client, where the test is the journal and
 * the replicas of three backups that serve reads.
 *
 *     scene_begin();
 *     read_from_all();
 *     has_none(FIRST);
 *     reply(asked(LAST), LAST, DONE, CAUSE_NONE, "text");
 *     check(client_gets("text", "last"));
 *     scene_end();
 */

#include "actors/runtime/actor.h"

/* By index; asked in the order of their priorities: first, last, own. */
enum { LAST, FIRST, OWN, COPIES };

enum { HOUR_MS = 3600000 }; /* as the configuration's max_staleness_ms */

#define FILE_URI "viking://resources/a"

extern char scene_place[64]; /* the workspace; the primary has the file, with "primary" in it */
extern struct inbox *scene_journal, *scene_replicas[COPIES];
extern struct envelope *scene_heard, *scene_answer; /* the last ones: by us, and by the client */

void scene_begin(void);
void scene_end(void);
struct envelope *scene_next(struct inbox *);
void scene_say(struct message, struct view body); /* to the router */

/* The client reads the file, and the journal says who may not answer; what it was asked. */
struct message_route read_with(struct message_read, struct message_routed);
void read_from_all(void);

/* The request by which a copy is asked now. */
uint64_t asked(unsigned copy);
void reply(uint64_t request, unsigned copy, enum outcome, enum cause, const char *text);
void has_none(unsigned copy);
void fails(unsigned copy);

void client_wants(struct message);
const struct message *client_hears(void);
bool client_gets(const char *text, const char *source);
bool client_is_told(enum outcome, enum cause);

/* What was counted of a copy, and in all. */
struct message_reads counted(unsigned copy, struct message_tally *);

#endif
