#ifndef TESTS_ACTORS_SUPPORT_READER_FIXTURE_H
#define TESTS_ACTORS_SUPPORT_READER_FIXTURE_H

/*
 * reader_fixture - a reader over a directory with some files, and the mailboxes for its answers.
 */

#include "actors/reader/reader.h"

#include <czmq.h>

enum { PLAIN_BACKUP, ENCRYPTED_BACKUP }; /* the plain backup excludes "md" files */

extern char reader_place[64];
extern struct conf *reader_conf;
extern struct actor *the_reader;
extern struct inbox *router_inbox, *journal_inbox;
extern zsock_t *reader_mouth; /* sends to the reader */
extern struct report reader_report;
extern struct envelope *received; /* the last received message */

void make_file(const char *path, const void *bytes, size_t length);
void make_text(const char *path, const char *text);
void make_tree(void);
/* Run a shell command. `format` gets the place and `what` as arguments. */
void run_in_place(const char *format, const char *what);

void begin_reader_with(const struct backend_kind *);
void begin_reader(void);
void end_reader(void);

void send_to_reader(const struct message *);
const struct message *receive_from(struct inbox *);
const struct message_read_response *ask_reader(struct message_read_request);

struct message_read_request list(const char *path, uint64_t depth);
struct message_read_request glob(const char *path, const char *pattern);
struct message_read_request grep(const char *path, const char *pattern);
struct message_read_request bytes(const char *path, uint64_t offset, uint64_t length);

extern char gathered[1 << 20];

/* Append every message in the body to the gathered text. Returns the number of messages. */
uint64_t gather_body(void);
/* Read all pages, with at most `limit` items per page. */
const char *all_pages(struct message_read_request, uint64_t limit);
/* The result is `expected` with any page size. */
bool gives(struct message_read_request, const char *expected);
bool is_refused(struct message_read_request, enum cause);

#endif
