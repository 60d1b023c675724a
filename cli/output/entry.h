#ifndef CLI_OUTPUT_ENTRY_H
#define CLI_OUTPUT_ENTRY_H

/*
 * entry - prints a file or a directory for commands such as ls, stat and tree: as a name, as a line
 * of a long listing, with all details, or as JSON.
 *
 * With `base`, the name is the part of the URI after the base.  With NULL, the name is the last
 * part.
 */

#include "cli/output/json.h"
#include "client/knarr.h"

void entry_name(const struct knarr_entry *, const char *base);
/* `has_units` prints a size as "1.5 GiB". `time` is the text for the column of the time. */
void entry_line(const struct knarr_entry *, const char *base, bool has_units, const char *time);
void entry_details(const struct knarr_entry *, uint32_t true_mode);
void entry_json(struct json *, const char *key, const struct knarr_entry *);
void entry_json_members(struct json *, const struct knarr_entry *); /* into an open object */

/*
 * Return the part of the URI after `base`, without the leading slash: "" for the base itself, and
 * the whole URI for an entry outside the base.
 */
const char *entry_below(const char *uri, const char *base);

/* Collects the entries below a directory, in any order, and prints them as a sorted tree. */
enum { BRANCHES_MAX = 1 << 20 };

struct branches {
    const char *base;
    struct branch *at;
    size_t count, capacity;
    bool is_cut; /* more than BRANCHES_MAX entries were found */
};

bool branches_add(void *branches, const struct knarr_entry *); /* a callback of type knarr_found */
void branches_print(struct branches *, bool is_json);
void branches_free(struct branches *);

#endif
