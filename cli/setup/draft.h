#ifndef CLI_SETUP_DRAFT_H
#define CLI_SETUP_DRAFT_H

/*
 * draft - checks a first configuration, and writes it as ov.conf. A draft is the few answers, such
 * as the workspace and a first backup, that `init` and `recover` start from (conf/draft.h).
 */

#include "base/outcome.h"
#include "conf/draft.h"
#include "conf/service.h"

#define USER_WORKSPACE "~/knarr"
#define SERVICE_WORKSPACE "/var/lib/knarr"
#define SERVICE_FILES "/etc/knarr" /* the keys of the service */

/* Return the usual key file of a configuration. The caller frees the text. */
char *draft_key_file(const char *file);

/* Return true if this user may write to the path, or to its nearest parent. Else set errno. */
bool draft_can_create(const char *path);

/*
 * Check that the configuration is valid, and that every place answers and has no files.  Write
 * nothing.
 */
enum outcome draft_check(const struct draft *, struct report *);

/* Create `file` with mode 0600, and its directory with mode 0700.  REFUSED if the file exists. */
enum outcome draft_save(const struct draft *, const char *file, struct report *);

/*
 * Check the place of a new backup as the server's user, or the files of a removed backup.  For
 * `knarr backup add` and `remove`; standard input has the next configuration.  `is_forced`: files
 * may lose their last backup.  `is_lost`: the removal goes ahead in any case, so we only warn.  The
 * exit status is the answer.
 */
_Noreturn void draft_check_backup(const struct conf *, const char *name, bool is_forced,
    bool is_lost);

#endif
