#ifndef TESTS_ACTORS_SUPPORT_STORE_PLACE_H
#define TESTS_ACTORS_SUPPORT_STORE_PLACE_H

/*
 * store_place - a store over a directory, and the mailboxes of the journal and the reader. The test
 * acts as these two actors.
 */

#include "actors/store/store.h"

enum { PATIENCE_MS = 60000 };

extern char place[96]; /* the directory */
extern struct actor *the_store;
extern struct envelope *last_heard;
extern struct report store_report; /* the reason for a failed start */

void order(const char *lines); /* commands for the flaky backend from now on */
void set_up(void);
void start(const char *kind);
void stop(void);

void say(const struct message *, const char *content);
void say_with(const struct message *, struct body *take_body);
void apply(struct message_apply, const char *content);
void put(uint64_t attempt, const char *path, const char *content);
void recall(uint64_t attempt, const char *path);

/* The store's answer, which must come next. */
const struct message_applied *applied(uint64_t attempt);
const struct message_flushed *flushed(uint64_t ticket);

/* The store's request to the primary for `path`, which must come next. The caller answers. */
const struct message_fetch *fetched(uint64_t attempt, const char *path);
/* The request for any path. Valid until the next message is received. */
const struct message_fetch *fetched_any(void);
void chunk(uint64_t attempt, uint64_t version, uint64_t offset, uint64_t size, const char *bytes);
void no_chunk(uint64_t attempt, enum outcome, enum cause);

bool holds(const char *path, const char *text);
bool stands(const char *path);

#endif
