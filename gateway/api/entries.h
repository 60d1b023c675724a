#ifndef GATEWAY_API_ENTRIES_H
#define GATEWAY_API_ENTRIES_H

/*
 * entries - sorts the files and directories of a listing, and turns them into JSON for OpenViking's
 * clients. The default order is:
 *
 *     directories first, then by name, ignoring case; a directory comes before its content
 *
 * Only the requested entries stay in memory, however many entries the server lists.
 */

#include "gateway/request/request.h"

struct entry {
    char *uri;
    bool is_directory;
    uint32_t mode;
    uint64_t size, mtime_ns;
};

struct entry entry_copy(const struct knarr_entry *); /* free() the URI */

struct entries {
    struct request *request; /* whose tags select the entries; or NULL */
    size_t base; /* length of the listed directory's URI, with which each entry begins */
    bool by_mtime, is_descending;
    bool directories_only;
    size_t offset, limit; /* the requested part of the sorted entries */
    bool has_more;        /* more entries follow */
    bool has_failed;      /* the request cannot hold so many; the error is answered */
    struct entry *at;
    size_t count;
};

bool entries_add(void *entries, const struct knarr_entry *); /* a callback of type knarr_found */
/*
 * Sort the entries, and cut out the page.  Afterwards, `at` and `count` are the requested entries.
 */
void entries_finish(struct entries *);
void entries_fini(struct entries *);

/* The form of an entry in the answer. */
struct entry_form {
    bool is_original; /* output=original: numbers for programs; else for agents */
    bool has_count;   /* of a directory: the number of entries */
    bool has_tags;
    bool has_path;                      /* tree: rel_path */
    bool is_full;                       /* all members, whatever `output` says */
    bool has_abstract, has_overview;    /* of directories */
    int64_t abstract_max, overview_max; /* length limits, in characters */
};

/*
 * Read the parameters `output`, `abs_limit`, `extra_fields`, `include_...`.  False: the error is
 * answered.
 */
bool entry_form_read(struct request *, struct entry_form *);
json_t *entry_json(struct request *, const struct entry *, size_t base, const struct entry_form *);
/* Return a time in the form of `modTime`. */
json_t *entry_time_json(uint64_t time_ns, bool has_ms);

#endif
