#ifndef ACTORS_MARKER_H
#define ACTORS_MARKER_H

/*
 * marker - the text file /.knarr-place, which says whose place this is.
 *
 *     6d0d3c1e-8f5a-4c1e-9a55-0d6a1f6a2b10          the place's own id
 *     workspace 2b7e1516-28ae-4d2a-abf7-158809cf4f3c
 *     role backup cold                              or: role primary
 *     seq 4711                                      the highest change that the place has
 *     used 1766440000 db1:/srv/knarr                when, and by which workspace
 *     life 8a1f0c2299d3b5e7 120                     oldest first
 *
 * A life is a random number for one run of the server, with the last change before that run.
 * The primary's marker gets it before the first change of the run.  When that is durable, a backup's
 * marker gets a copy of the list as the place is opened.  Two markers tell which of the two places is
 * ahead.
 *
 * An earlier release wrote the id only.  A reader ignores lines that it does not know.
 */

#include "backends/backend.h"

#define PLACE_MARKER "/" INTERNAL_PREFIX "-place"

enum {
    PLACE_ID_BYTES = 37, /* a uuid and its end */
    MARKER_NAME_BYTES = 129,
    MARKER_USER_BYTES = 256,
    MARKER_TEXT_BYTES = 32768,
    LIVES_MAX = 512,
};

struct life {
    uint64_t id;
    uint64_t since; /* the last change before it */
};

struct marker {
    char id[PLACE_ID_BYTES];        /* "": the place has no marker */
    char workspace[PLACE_ID_BYTES]; /* "": an earlier release wrote it */
    char name[MARKER_NAME_BYTES];   /* of the backup; "": the primary */
    uint64_t seq;
    uint64_t used_s;                 /* seconds since 1970 */
    char used_by[MARKER_USER_BYTES]; /* HOST:PATH of the workspace */
    size_t life_count;
    struct life lives[LIVES_MAX];
};

/* Any bytes are accepted; what makes no sense is left out. */
void marker_parse(struct marker *, struct view text);
/* The length of the text. */
size_t marker_print(const struct marker *, char text[MARKER_TEXT_BYTES]);

/* The kind ends its requests at once.  DONE, and no id, if there is no marker. */
enum outcome marker_read(const struct backend_kind *, struct backend *, struct marker *,
    struct report *);
/* It is durable after the next flush. */
enum outcome marker_write(const struct backend_kind *, struct backend *, const struct marker *,
    struct report *);

enum outcome marker_make_id(char id[PLACE_ID_BYTES], struct report *);
/* The oldest life goes where there are too many. */
void marker_add_life(struct marker *, struct life);
/* NULL: the list does not have it. */
const struct life *marker_find_life(const struct marker *, uint64_t id);
const struct life *marker_last_life(const struct marker *); /* or NULL */

#endif
