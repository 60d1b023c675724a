#ifndef BASE_NAMES_PATH_H
#define BASE_NAMES_PATH_H

/*
 * path - checks, splits and compares the paths of files in a place.
 *
 * A path is absolute within a place ("/default/resources/a.txt"). Paths are bytes without a
 * character set. A legal path is normalised and within the limits below. Only path_flaw accepts
 * illegal paths.
 *
 * Internal names belong to knarr and to OpenViking. Clients cannot list, read, write or remove
 * internal files. Upper and lower case are equal for internal names, because the file system of a
 * place may ignore case.
 */

#include "base/view.h"

#define INTERNAL_PREFIX ".knarr"
/*
 * Followed by an id and a client's path, this names an *unreplicated* file: one that was set aside
 * because it may be a write that a lost primary passed to no backup (backends/place/aside.h).
 */
#define UNREPLICATED_PREFIX "/" INTERNAL_PREFIX "-aside/unreplicated-"

enum { PATH_BYTES_MAX = 4000, NAME_BYTES_MAX = 255 };

/* The reason why the path is illegal ("has an empty part"), or NULL. */
const char *path_flaw(struct view path);

struct view path_parent(struct view path);  /* "/a/b": "/a"; "/a" and "/": "/" */
struct view path_name(struct view path);    /* "/a/b": "b"; "/": "" */
struct view path_account(const char *path); /* "/a/b" and "/a": "a"; "/": "" */

/* Return the next part and advance *rest; false at the end. Start with the whole path in *rest. */
bool path_next(struct view *rest, struct view *part);

bool path_is_under(struct view path,
    struct view ancestor);                        /* below, not equal; also for relative paths */
bool path_overlaps(struct view a, struct view b); /* equal, or one below the other */

/* True if any part is an internal name. */
bool path_is_internal(struct view path);
bool name_is_internal(struct view name, bool is_at_root);
/* Return true for an internal name at the root that is not knarr's, such as lost+found. */
bool name_belongs_to_system(struct view name);
/* False for the names that an unused disk may have at its root, such as lost+found. */
bool name_shows_use(const char *name);

/* Return true for a name that begins with UNREPLICATED_PREFIX, and ends with a client's path. */
bool path_is_unreplicated(const char *path);
/*
 * Return that client's path, as a pointer into the argument. Any other path is returned as it is.
 */
const char *path_origin(const char *path);

#endif
