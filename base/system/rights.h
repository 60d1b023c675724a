#ifndef BASE_SYSTEM_RIGHTS_H
#define BASE_SYSTEM_RIGHTS_H

/*
 * rights - checks file permissions, and explains a "Permission denied" by naming the user and a
 * command that repairs it:
 *
 *     cannot open /mnt/b: Permission denied for the user knarr; run: sudo chown knarr: /mnt/b
 */

#include "base/health/remedy.h"
#include "base/outcome.h"

#include <stdbool.h>
#include <sys/stat.h>

enum { ADVICE_BYTES = 320 };

#define SERVICE_USER "knarr" /* runs the package's server and workers */

#define RIGHTS_ADVICE \
    REMEDY_MARK "^ for the user " /* the start of each advice; no name can imitate it */

#define RIGHTS_AT_SOURCE                                                                         \
    "change its permissions at the source of the read-only mount. For a Kubernetes secret, set " \
    "defaultMode to 0440, and give the pod an fsGroup"

/* Ask the system for a user's name, which the caller frees. NULL: she has none. */
char *rights_user_name(uid_t);

struct advice {
    char text[ADVICE_BYTES]; /* follows the text of strerror(); or "" */
};

/*
 * Advice after `error` at an absolute path. A path with a slash at the end is a directory, which
 * the command creates if necessary. The parent directories are checked as well. The advice is empty
 * if the permissions are sufficient, or if the command would be too long.
 */
struct advice rights_advice(int error, const char *path);

/*
 * A directory that we fill: a backup, a primary or a workspace. If it comes from another machine, all
 * its files have the wrong owner, and a command for the first of them would only lead to the next.
 */
struct rights_tree {
    const char *top;
    const char *sample; /* an entry that such a tree always has, with a slash at its start */
};

/* Like report_errno_at(), but if another owner is the cause, the advice mends the whole tree. */
enum outcome rights_report_in_tree(struct report *, int error, struct rights_tree, const char *path,
    const char *format, ...) __attribute__((format(printf, 5, 6)));
/* Refuse a tree of another owner in advance, with the same advice. */
enum outcome rights_check_tree(struct rights_tree, bool writes, struct report *);

/*
 * Return true if the mode of a secret file, which we have opened, lets strangers use it. Its group
 * may have access, because Kubernetes hands a secret to a pod in that way: as root's file for the
 * pod's group, or by adding that group to each file of a volume. Only our own file must not be open
 * to a group that we are not in.
 */
bool rights_expose_secret(const struct stat *);
/* Say how to protect such a file, so that the server can still read it: "run: chmod 600 FILE". */
struct advice rights_advice_for_secret(const char *path, const struct stat *);

/* Return true if every user can reach the path, and has the `right` there, such as S_IROTH. */
bool rights_are_public(const char *path, mode_t right);

/*
 * Return the mode that closes a directory to other users. As at the server's socket, the group
 * keeps its access only if it may write, and the others may not.
 */
mode_t rights_private_mode(mode_t);
/* Close a place with private files to others, and to our own group. Another group was chosen on purpose. */
void rights_close_directory(int fd);

#endif
