#ifndef TESTS_CONF_PARSED_H
#define TESTS_CONF_PARSED_H

/*
 * parsed - a parsed configuration and its problems.
 */

#include "base/view.h"
#include "conf/conf.h"

struct parsed {
    enum outcome outcome;
    struct conf *conf; /* NULL if refused */
    struct conf_problems problems;
};

struct parsed parse_text(const char *json);
struct parsed parse_bytes(struct view);
void parsed_free(struct parsed *);

/* Enter and leave a new working directory below /tmp. */
void enter_new_directory(void);
void leave_directory(void);

/*
 * End the test unless the problems are exactly `wanted`: "LINE: PATH: TEXT". TEXT may be a prefix.
 */
void expect_problems(const struct parsed *, const char *const *wanted);

/* Read tests/conf/data/NAME, on the heap. */
char *read_data(const char *name);

#endif
