#ifndef CLIENT_RESTORE_PLAN_H
#define CLIENT_RESTORE_PLAN_H

/*
 * plan - decides what a restore does to one path; the table is in restore.h. All functions are pure.
 * A costly fact is no input at first: the answer says when it is needed.
 */

#include <stddef.h>

enum plan_entry { PLAN_ABSENT, PLAN_FILE, PLAN_DIRECTORY }; /* a link counts as a file */
enum plan_answer { PLAN_UNASKED, PLAN_NO, PLAN_YES };

struct plan_facts {
    bool has_time, overwrites, deletes; /* the options */
    enum plan_entry then, now;
    bool is_doubted;     /* the present file may have been there then, unknown to the backups */
    bool is_in_database; /* a part of a SQLite database that existed then */
    enum plan_answer has_content, has_writer; /* that of then; a program that has it open */
};

enum plan_action {
    PLAN_COMPARE,     /* set `has_content`, and ask again */
    PLAN_FIND_WRITER, /* set `has_writer`, and ask again */
    PLAN_IGNORE,
    PLAN_KEEP,  /* it is as it was, except perhaps for its metadata */
    PLAN_NEWER, /* it came later, and may stay */

    /* It differs, but stays. */
    PLAN_DOUBTED,
    PLAN_CHANGED,
    PLAN_BLOCKED,
    PLAN_IN_USE,

    PLAN_CREATE,
    PLAN_REPLACE,
    PLAN_TAKE_AWAY,
};

enum plan_action plan_decide(struct plan_facts);

bool plan_changes(enum plan_action); /* the content or the existence of the path */

/*
 * Correct the actions for the parts of one database, so that they change together or not at all.
 * `has_writer`: a program has one of them open for writing.
 */
void plan_join(enum plan_action[], size_t count, bool has_writer);

#endif
