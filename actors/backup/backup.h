#ifndef ACTORS_BACKUP_BACKUP_H
#define ACTORS_BACKUP_BACKUP_H
/*
 * backup - the actor that makes one place equal to the catalog. docs/reference/glossary.md explains
 * the terms, such as row, item, copy and series. Besides rows, the actor takes *tasks* from the
 * journal, such as removing a file that has no row, and *accesses* from other actors, which read or
 * list its place.
 *
 *     receives  ASSIGN KIT TUNE FEED OFFER OFFERED RETRY_NOW TASK   from the journal
 *               PIECE                                               from the reader and the verifier
 *               ACCESS                                              from a proxy
 *     sends     FOLLOW PROGRESS RESEND                              to the journal
 *               PULL                                                to the reader
 *               VERIFY_COPY ACCESSED                                to the verifier
 *
 *     OFFER ──▶ announced in the manifest ──▶ applied ──▶ flushed ──▶ PROGRESS: the cursor moves
 *                                                └─ failed: the path is asked for again later
 *
 * There is no queue. Each place remembers a cursor, and the journal offers it the rows after that
 * cursor. Four rules keep this correct, and the files on the right explain them:
 *
 *     1. Rows with overlapping paths are applied in order. Others may overtake.    rounds/jobs.c
 *     2. The cursor passes a failed row only when the manifest has its path.       rounds/rounds.c
 *     3. A copy in the place replaces a transfer only if it has the row's hash.    content.c
 *     4. Content stays in the place while a pending row needs it.                  apply/moved.c
 *
 * The catalog keeps only the newest row of each path, so the files up to a cursor are not a state
 * that the primary ever had. That is why the place also keeps its last recovery point
 * (progress/recovery_point.c), together with the old content of the files that have changed since
 * (versions/versions.h).
 *
 * The actor knows neither keys nor rules, because rows and content arrive in the form in which the
 * place stores them. So the same actor can run in the server and in knarr-worker.
 *
 * Each part of the folder has a header, and calls only the parts below it. The last one needs no
 * actor, so a standby uses it, too. Below them all lies actors/manifest/, with the items, their
 * segments and the intake log.
 *
 *     backup.c    the table of messages; a session begins and ends
 *     requests/   reads, listings, scans, and questions about the history
 *     rounds/     orders and starts the jobs, and makes their work durable
 *     apply/      makes one path equal to its row
 *     versions/   keeps old rows and priors, and removes them when their time is up
 *     redirect/   stores the content of redirected files
 *     content.c   verifies, reuses and writes files
 *     progress/   the recovery point, the failed paths, and the reports to the journal
 *     claim/      opens the place, and makes sure that it is ours
 *     core/       the shared state; the means of a running job; the decisions about data
 *     transfer/   brings content from the server
 */
#include "actors/runtime/actor.h"
#include "actors/runtime/mailbox.h"
#include "backends/backend.h"
#include "base/content_hash.h"
#include "base/names/path.h"

struct conf_backend;
struct marker;

struct backup_args {
    const struct backend_kind *kind; /* the plain kind, without the layer that encrypts */
    struct backend_args backend;
    const char *indexes;   /* a directory for the index of the manifest; "": memory */
    const char *notes;     /* one for the notes that a full place refuses; or NULL */
    const char *relay;     /* at a worker: the mailbox that forwards to the server; else NULL */
    const char *config;    /* the worker's configuration file, to name in advice; or NULL */
    uint64_t window_bytes; /* a lower limit than in TUNE; 0: none */
    size_t piece_bytes;    /* the most content in one answer */
    size_t small_pulls;    /* a disk pulls this many small files at once; 0: no limit */
    bool is_read_only;     /* for a recovery that must not even apply the intake log */
    const struct marker *frozen; /* of a promoted primary, and outlives the actor; else NULL */
};

/* The actor that only reads the history of a promoted primary (requests/frozen.c). */
#define FROZEN_MAILBOX "backup/primary"
constexpr uint64_t FROZEN_SERIAL = INT64_MAX;

enum { NEAR_PULLS = 32 }; /* small_pulls, if the content comes from the same process */

extern const struct actor_kind backup_actor;

/* The mailbox for the messages to a backup: "backup/2", or the hub for a worker. */
const char *backup_mailbox(const struct conf_backend *, char name[MAILBOX_NAME_BYTES]);

/* The second name on the primary of a row's content; see actors/journal/feed/pins.c. */
enum { PIN_PATH_BYTES = sizeof STAGE_DIRECTORY + 40 + 2 * CONTENT_HASH_BYTES };
const char *pin_path(uint64_t backup, const char *path, uint64_t position,
    char pin[PIN_PATH_BYTES]);

/* Report that the file at the path lacks the hash of its row. Returns REFUSED. */
enum outcome report_wrong_content(struct report *, const char *place, const char *path);

/* ---- values in the messages ---- */

enum { REPORT_MS = 5000 };  /* the longest time between two PROGRESSes */
enum { LARGEST_PATHS = 3 }; /* a PROGRESS names the paths with the largest versions */
enum { SESSION_BITS = 32 }; /* the higher bits of a session come from the ASSIGN */

enum known_kind { KNOWN_BACKUP, KNOWN_OLDER_BACKUP, KNOWN_ACCOUNT };

enum place_state {
    PLACE_CLOSED,  /* paused, or down with a reason */
    PLACE_OPENING, /* the failed paths are being reported; the cursor is not valid yet */
    PLACE_OPEN,
    PLACE_ABSENT, /* closed, because the disk is not mounted or the worker is not connected */
};

enum result_kind {
    RESULT_ROW,        /* of an OFFER */
    RESULT_SUPERSEDED, /* of an OFFER: a later row of the path stands for this row */
    RESULT_FAILED,     /* a failed path of an earlier session */
    RESULT_TASK,
    RESULT_EXTRA_FILE, /* a file that is set aside */
    RESULT_NEWER_FILE, /* a file that was set aside just now, because it was newer than its row */
    RESULT_STAGE,      /* of a COPY_STAGE */
};

enum task_kind {
    TASK_REMOVE,          /* a file without a row, and its empty parents without a row */
    TASK_REMOVE_EMPTY,    /* like TASK_REMOVE, for an empty directory */
    TASK_REPAIR_VERSION,  /* verify a prior, and replace wrong content */
    TASK_GIVE_UP_VERSION, /* like the repair, but remove wrong content that has no other copy */
    TASK_REMOVE_SPECIAL,  /* a link or a special file, and its empty parents without a row */
    TASK_SET_ASIDE,       /* like TASK_REMOVE, but the file is set aside */
    TASK_END_RESCUE, /* a lost primary has no unreplicated files left; the path does not matter */
};

enum pull_kind {
    PULL_CONTENT,
    PULL_PRESENCE,     /* no bytes: the primary has a readable file at the path */
    PULL_VERIFICATION, /* no bytes: the primary's file has the hash */
    PULL_SAME_CONTENT, /* also check that the item's copy has that content in another form */
    PULL_MORE,         /* further credit for a running transfer */
    PULL_CANCEL,       /* the ticket 0 means all transfers */
};

/* The values below ACCESS_LOOKUP are those of enum change_kind. */
enum access_kind {
    ACCESS_LOOKUP = CHANGE_KINDS,
    ACCESS_READ,
    ACCESS_LIST,
    ACCESS_SPACE,
    ACCESS_PRUNE, /* measure the versions up to `before_ns`; with `removes`, remove them */
    /*
     * The body is a LIST_PAST, for a SPAN; an ITEM without a hash, for its history_sources(); or
     * ITEMs with hashes, for their history_copies().
     */
    ACCESS_HISTORY,
};

enum { ACCESS_READ_MAX = 4 << 20 }; /* bytes of one ACCESS_READ */

#endif
