#ifndef TESTS_ACTORS_SUPPORT_SERVER_H
#define TESTS_ACTORS_SUPPORT_SERVER_H

/*
 * server - the actors of a server in this process, with their own directory, and clients that use
 * the wire protocol directly.
 *
 *     server_begin("\"clients_max\": 4");
 *     void *client = client_greeted();
 *     client_send(client, (struct message){ .tag = PING, .ping = { 7 } });
 *     check(client_receive(client)->tag == ANSWER);
 *     server_end();
 *
 * The primary is local and has no backups. Only one server can run at a time, because mailboxes
 * have fixed names.
 */

#include "actors/runtime/actor.h"

extern char server_place[64]; /* the directory; the primary is viking/ inside */

void server_begin(const char *settings); /* keys of storage.agfs.knarr, or "" */
void server_begin_stop(void);            /* ask the router to stop */
void server_begin_restart(void);         /* the same, for a restart */
void server_stop_journal(void);          /* so that no change is applied any more */
void server_end(void);                   /* also closes the clients */

/* Wait until no stage and no temporary file is left. False after a minute. */
bool server_leaves_no_stage(void);

/* Connect a DEALER, which server_end() closes. */
void *client_connect(void);
/* Connect a client, send GREET, and receive the WELCOME. */
void *client_greeted(void);

void client_send(void *client, struct message);
void client_send_with(void *client, struct message, const void *bytes, size_t length);
/* Send `count` frames unchanged. A NULL frame is empty. */
void client_send_raw(void *client, const struct view *frames, size_t count);

/* A client greets, does `work` unless that is NULL, and has disconnected when the call returns. */
void client_visits(void (*work)(void *client));

/* Return the next message, which must arrive. Valid until the next call. */
const struct message *client_receive(void *client);
struct view client_body(void);
/* True if no message arrives within `ms`. */
bool client_gets_nothing(void *client, int ms);

/* Return the next ANSWER. Skips the GOs of other requests. */
const struct message_answer *client_answer(void *client);
const struct message_answer *client_asks(void *client, struct message);
/* True if the answer has this cause. Otherwise, prints the answer. */
bool client_is_refused(void *client, struct message, enum cause);

/* Write a small file. The write must succeed. */
void client_writes(void *client, const char *uri, const char *text);
/* True if the whole content of a small file is `text`. */
bool client_reads(void *client, const char *uri, const char *text);

#endif
