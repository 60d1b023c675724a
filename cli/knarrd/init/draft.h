#ifndef CLI_KNARRD_INIT_DRAFT_H
#define CLI_KNARRD_INIT_DRAFT_H

/*
 * draft - the answers for a first configuration, their checks, and the file.
 */

#include "base/outcome.h"
#include "conf/conf.h"
#include "conf/service.h"

#define USER_WORKSPACE "~/knarr"
#define SERVICE_WORKSPACE "/var/lib/knarr"
#define SERVICE_FILES "/etc/knarr" /* the keys of the service */

enum { HTTP_PORT = 1933 };

/* All texts are on the heap, or NULL. */
struct draft {
    char *directory; /* the workspace; may be relative or begin with "~" */
    char *disk;      /* the directory of the backup "disk"; NULL: no such backup */
    char *bucket;    /* "NAME" or "NAME/PREFIX" of the backup "bucket"; NULL: no such backup */
    char *endpoint, *region;
    char *access_key, *secret_key; /* NULL: the keys of the AWS tools */
    int port;                      /* of HTTP */
    uint64_t keep_days;
    char *key_file; /* absolute; or NULL */

    /* Only for a recovery without a kit. */
    char *name;  /* of the backup, instead of "disk" or "bucket" */
    char *vault; /* the JSON of encryption.vault, instead of `key_file` */
    bool encrypts;
};

/* Return the usual key file of a configuration. The caller frees the text. */
char *draft_key_file(const char *file);

/* Return true if this user may write to the path, or to its nearest parent. Else set errno. */
bool draft_can_create(const char *path);
/* Give the text of the configuration, on the heap. */
enum outcome draft_text(const struct draft *, char **text, struct report *);
/* Parse that text. The report has the first error. */
enum outcome draft_parse(const struct draft *, struct conf **, struct report *);

/*
 * Check that the configuration is valid, and that every place answers and has no files.  Write
 * nothing.
 */
enum outcome draft_check(const struct draft *, struct report *);

/* Create `file` with mode 0600, and its directory with mode 0700.  REFUSED if the file exists. */
enum outcome draft_save(const struct draft *, const char *file, struct report *);

void draft_fini(struct draft *);

/*
 * Check the place of a new backup as the server's user, or the files of a removed backup.  For
 * `knarr backup add` and `remove`; standard input has the next configuration.  `is_forced`: files
 * may lose their last backup.  The exit status is the answer.
 */
_Noreturn void draft_check_backup(const struct conf *, const char *name, bool is_forced);

#endif
