#ifndef BASE_HEALTH_HEALTH_H
#define BASE_HEALTH_HEALTH_H

/*
 * health - the health report of an installation, which the code calls the *verdict*. It is a list
 * of problems, which make the installation unhealthy, and of notes, which do not. Each comes with a
 * *remedy*, which tells the operator what to do.
 *
 *     facts ──health_assess()──▶ struct health ──▶ status, --check, doctor, the page,
 *             (assess.h)                           metrics, alert rules, notifications
 *
 * The verdict is OK if the list has no problem. A program that shows the verdict decides nothing
 * itself. codes.def has every code, with its meaning and its remedy. The commands in a text are
 * enclosed in *marks*, which remedy.h explains.
 */

#include "base/health/remedy.h"
#include "base/view.h"

#include <stdbool.h>
#include <stdint.h>

/* Ends the reason why a place with plain files is refused. `key encrypt` looks for these words. */
#define PLAIN_FILES_COMMAND "knarr key encrypt"
#define PLAIN_FILES_REMEDY "run " CMD PLAIN_FILES_COMMAND CMD_END

/* What `key rotate` and `key audit` say about the recovery kits of earlier root keys. */
#define OLD_KIT_WARNING                                                                           \
    "An earlier root key still opens its recovery kit on the backups, with ov.conf and its "      \
    "secrets.\n"                                                                                  \
    "If that key has leaked, also replace these secrets: root_api_key, notify_url, the keys of\n" \
    "buckets and of the S3 API, and the keys for TLS, workers, clients and the cluster."

/* The subject of this server's own `notify_failing`. */
#define NOTIFIER_SUBJECT "notifier"

enum health_code {
#define PROBLEM(NAME, ...) HEALTH_##NAME,
#define NOTE PROBLEM
#include "base/health/codes.def"
    HEALTH_CODES
};

/* The kind of an item's subject. */
enum health_scope {
    SCOPE_SERVER,  /* an API or another part of the server, or no subject */
    SCOPE_BACKUPS, /* no subject: all backups together */
    SCOPE_CLUSTER, /* a node, the URL of a member of etcd, or no subject */
    SCOPE_PRIMARY, /* "primary" */
    SCOPE_BACKUP,  /* the name of a backup */
    SCOPE_PLACE,   /* either of the last two */
    SCOPE_FOLDER,  /* the URI of a watched folder */
};

/* A row of codes.def. */
struct health_kind {
    bool is_problem;
    const char *code;
    enum health_scope scope;
    const char *meaning, *remedy;
};

extern const struct health_kind health_kinds[HEALTH_CODES];

/* HEALTH_CODES: the code is unknown, for example from a newer server. */
enum health_code health_code_find(struct view code);
/*
 * Return a code's remedy, with `subject` in place of '@', and `example`, if any, in place of URI.
 * The caller frees it.
 */
char *health_remedy(enum health_code, const char *subject, const char *example);
/* The same for a folder: also fills in DIRECTORY, and quotes the words for a shell. */
char *health_folder_remedy(enum health_code, const char *uri, const char *directory);

/* A problem or a note. In a list, each text is a single line of valid UTF-8, apart from marks. */
struct health_item {
    bool is_problem;
    const char *code, *subject;
    const char *text;    /* a sentence that names the subject, without a full stop */
    const char *example; /* the URI of an affected file, of any account; or "" */
    const char *remedy;
    const char *commands; /* those of the remedy, one per line; only after adapting or redacting */
};

/* A zeroed struct is an empty list. */
struct health {
    struct health_item *items; /* in the order of codes.def, so problems come first */
    size_t count;
    uint64_t backups, pending; /* backups, without memory and standbys; their pending changes */
};

void health_add(struct health *, const struct health_item *); /* copies the texts */
void health_fini(struct health *);

/*
 * Copy the list for a user who may not see the names of other users' files. The copy has the
 * meanings instead of the sentences, and no folder's URI or marks. The caller calls health_fini().
 */
struct health health_redact(const struct health *);
/* Copy the list, with the commands as this process's reader must type them (remedy.h). */
struct health health_adapt(const struct health *);

bool health_is_ok(const struct health *);
bool health_has(const struct health *, enum health_code);
bool health_is_ok_for(const struct health *, const char *subject); /* no problem has this subject */

/* "OK", "UNHEALTHY" or "NO ANSWER". */
const char *health_word(const struct health *);

/* The caller frees the following texts. */
char *health_sentence(const struct health_item *); /* the text, with the example */
char *health_problems_text(const struct health *); /* "TEXT; remedy: ..."; "" if OK */
/*
 * Return the text that follows health_word() on one line: the problems or the counts, and then the
 * notes. Its commands are adapted as by health_adapt().
 */
char *health_summary(const struct health *);

#endif
