#ifndef TESTS_STORIES_WORKLOAD_DIARY_H
#define TESTS_STORIES_WORKLOAD_DIARY_H

/*
 * diary - writes the history. Each line is one system call on a file in append mode, so many
 * threads and programs can share the file.
 */

#include "client/knarr.h"
#include "tests/stories/workload/plan.h"

struct diary {
    int fd;
    const char *prefix; /* of paths in the backends: "/default/resources" */
};

void diary_begin(const struct diary *, uint64_t id, unsigned client, const struct step *);
void diary_end(const struct diary *, uint64_t id, const struct knarr_result *);
void diary_glance(const struct diary *, const struct glance *);

#endif
