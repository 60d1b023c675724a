#ifndef CLIENT_FOLDER_H
#define CLIENT_FOLDER_H
/*
 * folder - the requests about watched folders. Not part of the installed library.
 *
 * Each folder has a watcher, the process that keeps its copy on the primary up to date
 * (client/mirror/watch/watcher.h). The server stands between the watchers and the operator.
 * Commands and the gateway use folders_ask() to list the folders or to leave an order, such as
 * "send all changes now". A watcher sends regular reports, and finds its settings and orders in the
 * answers.
 */
#include "base/health/health.h"
#include "client/knarr.h"
#include "transport/folder.h"
#include "transport/message.h"

/*
 * The settings and the state of one folder, with texts that it owns. The message FOLDER in
 * docs/reference/protocol.md explains each field.
 */
struct folder {
    struct message_folder state; /* use only its numbers and flags: its texts are not valid */
    /*
     * `uri` names the copy, and `directory` the original. `trouble` describes a problem, or is "".
     */
    char *uri, *directory, *trouble, *held_paths, *lost_in, *baseline, *left_out_paths;
    char **missing;        /* files whose content the server has lost; ends with NULL */
    char **released;       /* held paths that an undo explains; likewise */
    char **excludes;       /* patterns; ends with NULL */
    char **includes;       /* likewise */
    enum health_code code; /* of the trouble */
    struct bytes checkpoints;
};

/* A zeroed struct is an empty list. */
struct folders {
    struct folder *at;
    size_t count;
};

void folders_fini(struct folders *);

/*
 * Give the order to the folders at, above or below the URI, or with NULL to all. FOLDER_LIST orders
 * nothing. These folders replace the content of the list, which you free with folders_fini().
 */
enum knarr_outcome folders_ask(struct knarr *, const char *uri, enum folder_order, struct folders *,
    struct knarr_result *);

/* "watching", "comparing", "away", "alarm", "waiting", "failing", "starting" or "stopped". */
const char *folder_state_name(const struct folder *);

/*
 * Return where a path of the server is in the folder. `top` is the path of the folder's copy, and
 * any path that is not below it gives the folder itself. The caller frees the result.
 */
char *folder_local_path(const struct folder *, const char *top, const char *path);

/* Return true if a path below the top lies in a mount or a snapshot that the watcher leaves out. */
bool folder_leaves_out(const struct folder *, const char *below);

/* Let the connections that this process opens from now on change the copies of watched folders. */
void folder_become_watcher(void);
/*
 * Send a watcher's report. The server's answer, a single folder, replaces the content of the list.
 */
enum knarr_outcome folder_send_report(struct knarr *, struct message_folder_report,
    struct folders *, struct knarr_result *);

#endif
