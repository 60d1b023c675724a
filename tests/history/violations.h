#ifndef TESTS_HISTORY_VIOLATIONS_H
#define TESTS_HISTORY_VIOLATIONS_H

/*
 * violations - all violations found, each with a rule and a sentence.
 */

#include <stddef.h>
#include <stdio.h>

enum rule {
    RULE_LOST,        /* I1, H1: an acknowledged change is missing */
    RULE_RESURRECTED, /* I3, H9: an older or removed file is back */
    RULE_MIXED,       /* H4: content that no operation explains */
    RULE_FOREIGN,     /* H4: a path that no operation explains */
    RULE_HALF,        /* H4, H10: an operation is applied on only some of its paths */
    RULE_IMPOSSIBLE,  /* acknowledged, but cannot have succeeded */
    RULE_SEQ_TWICE,   /* two changes have the same seq */
    RULE_SEQ_ORDER,   /* a change that ended before another began has the higher seq */
    RULE_SEQ_MISSING, /* acknowledged without a seq */
    RULE_NEVER_THERE, /* H9: a backup holds a value that the primary never had, except a begun append */
    RULE_WENT_BACK,    /* I3: a backup holds an older version than before */
    RULE_ACKS,         /* I2: fewer backups have a change than acknowledged the change */
    RULE_DIFFERS,      /* H5: an idle backup differs from the primary */
    RULE_STALE,        /* I4: a read returned an older version than allowed */
    RULE_COUNTERS,     /* the counters do not add up */
    RULE_DESTROYED,    /* I13: a backup has lost content that no client has replaced or removed */
    RULE_INCONSISTENT, /* I14: a recovery point is no state of the primary, or lacks a file */
    RULES
};

extern const char *const rule_names[RULES];

struct violations {
    size_t counts[RULES];
    size_t total;
    FILE *out; /* NULL: no output */
};

void violations_add(struct violations *, enum rule, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#endif
