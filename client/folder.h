#ifndef CLIENT_FOLDER_H
#define CLIENT_FOLDER_H
/*
 * folder - the watched folders of a server, for operators and for watchers. Not part of the installed
 * library.
 */
#include "base/health/health.h"
#include "client/knarr.h"
#include "transport/folder.h"
#include "transport/message.h"

/* A FOLDER with its own texts. */
struct folder {
    struct message_folder state; /* only numbers and flags */
    char *uri, *directory, *trouble, *held_paths, *lost_in, *baseline;
    char **missing;        /* ends with NULL */
    char **excludes;       /* ends with NULL */
    enum health_code code; /* of the trouble */
};

/* A zeroed struct is an empty list. */
struct folders {
    struct folder *at;
    size_t count;
};

void folders_fini(struct folders *);

/* Give the order to the folders that overlap the URI, and replace the list. NULL: all folders. */
enum knarr_outcome folders_ask(struct knarr *, const char *uri, enum folder_order, struct folders *,
    struct knarr_result *);

/* One word: "watching", "comparing", "alarm", "waiting", "failing", "starting" or "stopped". */
const char *folder_state_name(const struct folder *);

/*
 * Return where a path of the server is in the folder. `top` is the path of the folder's copy, and any
 * path that is not below it gives the folder itself. The caller frees the result.
 */
char *folder_local_path(const struct folder *, const char *top, const char *path);

/* Return the digest of this machine's id and name for GREET. Never 0. */
uint64_t folder_this_machine(void);

/* From now on, the connection may change the copies of watched folders. */
void folder_become_watcher(struct knarr *);
/* Replace the list by the one folder of the report. */
enum knarr_outcome folder_send_report(struct knarr *, struct message_folder_report,
    struct folders *, struct knarr_result *);

#endif
