#ifndef BASE_SYSTEM_RIGHTS_H
#define BASE_SYSTEM_RIGHTS_H

/*
 * rights - an explanation for "Permission denied": the user, and a command that repairs the
 * permissions.
 *
 *     cannot open /mnt/b: Permission denied for the user knarr; run: sudo chown knarr: /mnt/b
 */

#include <stdbool.h>
#include <sys/stat.h>

enum { ADVICE_BYTES = 320 };

#define RIGHTS_ADVICE " for the user " /* the start of each advice */

struct advice {
    char text[ADVICE_BYTES]; /* follows the text of strerror(); or "" */
};

/*
 * Advice after `error` at an absolute path. A path with a slash at the end is a directory, which
 * the command creates if necessary. The parent directories are checked as well. The advice is empty
 * if the permissions are sufficient, or if the command would be too long.
 */
struct advice rights_advice(int error, const char *path);

/* Return true if every user can reach the path, and has the `right` there, such as S_IROTH. */
bool rights_are_public(const char *path, mode_t right);

#endif
