#ifndef BASE_NAMES_PAST_H
#define BASE_NAMES_PAST_H

/*
 * past - the path of a file as it was at an earlier time.
 *
 *     /.knarr-at/1778580123000000000/default/resources/a.txt
 *                └─ ns since 1970 ─┘└──── the plain path ───┘
 *
 * No such directory exists. A backend that keeps versions answers lookups, reads and listings of
 * these paths from its versions. The time is part of the path, so wrappers, workers and messages
 * need no field for the time.
 *
 * A version counts from the time of its change. A lookup tells that time in entry.since_ns, and
 * finds a directory wherever no file was. So lookups at PAST_NEWEST, and then at each since_ns - 1,
 * find all versions of a path. A listing may have directories without a file. In a bucket, only
 * the lookup of a listed file shows whether the file existed.  A listing at PAST_NEWEST also has
 * the removed files, as such directories.
 */

#include "base/content_hash.h"
#include "base/names/path.h"

#include <stdint.h>

#define PAST_NEWEST ((uint64_t) INT64_MAX)
#define NS_PER_DAY (86400 * UINT64_C(1000000000))

/* Return the path of the past for a time greater than 0. The caller frees the result. */
char *past_path(uint64_t at_ns, const char *path);

/* The time in a path of the past; 0 for any other path. */
uint64_t past_time(struct view path);

/* The plain path: a part of `path`, or "/". Any other path is returned unchanged. */
struct view past_plain(struct view path);

/* ---- the name of a version on a disk; see backends/local/local_versions.h ---- */

#define VERSIONS "/" INTERNAL_PREFIX "-versions"

enum record_kind { RECORD_FILE, RECORD_HEAD, RECORD_ABSENT, RECORD_LOST, RECORD_KINDS };
enum { RECORD_NAME_BYTES = 192 };

struct past_record {
    enum record_kind kind;
    uint64_t until_ns;         /* the time of the change that has ended the version */
    uint64_t made_ns;          /* when the backup applied that change, by its own clock */
    bool has_gap;              /* the backup has missed a change before that change */
    struct fingerprint stored; /* size and hash */
};

void past_record_name(const struct past_record *, char name[RECORD_NAME_BYTES]);
bool past_record_parse(const char *name, struct past_record *);

#endif
