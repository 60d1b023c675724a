#ifndef CONF_DRAFT_H
#define CONF_DRAFT_H

/*
 * draft - makes a first ov.conf from a few answers. `knarr init` gets them from the user. A
 * recovery fills them in when it has no ov.conf, and knows only where a backup is.
 */

#include "base/outcome.h"
#include "conf/conf.h"
#include "conf/retention.h"

enum { HTTP_PORT = 1933 };

/* All texts are on the heap, or NULL. */
struct draft {
    char *directory; /* the workspace; may be relative or begin with "~" */
    char *disk;      /* the directory of the backup "disk"; NULL: no such backup */
    char *bucket;    /* "NAME" or "NAME/PREFIX" of the backup "bucket"; NULL: no such backup */
    char *endpoint, *region;
    char *access_key, *secret_key; /* NULL: the keys of the AWS tools */
    char *session_token;           /* of temporary keys */
    bool is_host_style;            /* the bucket was found at BUCKET.HOST */
    int port;                      /* of HTTP */
    char *key_file;                /* absolute; or NULL */

    /* Only for a recovery without a kit. */
    char *name;  /* of the backup, instead of "disk" or "bucket" */
    char *vault; /* the JSON of encryption.vault, instead of `key_file` */
    bool encrypts;
    bool has_retention; /* false: the defaults */
    struct keep_settings retention;
};

/* Give the text of the configuration, on the heap. */
enum outcome draft_text(const struct draft *, char **text, struct report *);
/* Parse that text. The report has the first error. */
enum outcome draft_parse(const struct draft *, struct conf **, struct report *);
void draft_fini(struct draft *);

#endif
