#ifndef BASE_HEALTH_ASSESS_H
#define BASE_HEALTH_ASSESS_H

/*
 * assess - decides whether an installation is healthy. health_assess() takes the facts about the
 * server, its backups and its folders, and returns the problems and notes (health.h) that `knarr
 * status` shows. codes.def describes each of them.
 *
 * OK means: the primary takes writes; every configured API serves, and notifications arrive; every
 * backup, folder, node and member of etcd is healthy; and a backup has every file, within the
 * allowed lag or away_days.
 *
 * The function is pure. The journal collects the facts of a running server
 * (actors/journal/health/). A start, doctor and a client without a server pass only a few facts. A
 * fact that is zero or NULL causes no item.
 */

#include "base/health/health.h"

enum { DEFAULT_MAX_LAG_MS = 300000 };

/* Follows a command that reads all the content of a bucket, because downloads cost money. */
#define DOWNLOADS_BUCKET ". That downloads every file in the bucket"

/* docs/users/status.md explains the states. */
enum backup_state {
    STATE_IDLE,
    STATE_FILLING,
    STATE_SYNCING,
    STATE_BEHIND,
    STATE_STALLED,
    STATE_DOWN,
    STATE_PAUSED,
    STATE_AWAY,
    BACKUP_STATES
};

const char *backup_state_name(enum backup_state);

/* The purpose of an entry in the list of backups. Only PURPOSE_BACKUP protects files. */
enum backup_purpose { PURPOSE_BACKUP, PURPOSE_CACHE, PURPOSE_READ_ONLY, PURPOSE_STANDBY };

#define CLOUD_MOUNT_TROUBLE "is in a cloud mount, which may confirm files that the cloud never gets"

struct file_facts {
    uint64_t count;
    const char *example; /* a URI */
};

struct backup_facts {
    const char *name;
    enum backup_purpose purpose;
    enum backup_state state;
    const char *reason;  /* of the state */
    const char *absence; /* for STATE_AWAY: "away since DATE, due back by DATE" */
    uint64_t pending, lag_ms;
    uint64_t stuck;   /* pending paths that keep failing, or that the place refuses */
    uint64_t away_ms; /* the setting away_days */
    /* Pending files that no other backup has. */
    struct file_facts unprotected;
    /* The same, for files that had a backup before a rename. */
    struct file_facts moved;
    const char *left_out; /* the URI of a file that has no backup because of "history": false */
    bool blocks_writes;   /* without this backup, a pending file has too few acknowledgements */
    bool refuses_name;    /* the reason is a name that the place can never take */
    bool is_paused;       /* also in the states down and away */
    bool is_of_cluster;   /* paused, because the server has left its cluster */
    /* Paused, because its disk has returned while a watched folder reports a large loss. */
    bool awaits_end_of_alarm;
    bool is_promoted;   /* the backup has become the primary of a new server */
    bool is_incomplete; /* a backup that is not filled yet; a standby that cannot lead */
    bool is_ahead;      /* a standby with acknowledged changes that the leader lacks */
    bool shares_disk;   /* with the primary */
    bool is_exposed;    /* its files are plain, and every user can enter its directory */
    bool is_in_cloud_mount, is_at_worker;
    bool is_narrow;        /* it gets only the buckets that it serves */
    uint64_t shortened_ns; /* as in PROGRESS */
    /* After a recovery, every file is pending until it is compared, although the backup may have it. */
    bool awaits_comparison;
    /* Only of a connected worker with "serve". */
    const char *region_trouble; /* in the worker's words; or NULL or "" */
    bool lacks_s3_api;
};

/* The results of scans and reads at the primary or at a backup. */
struct place_facts {
    const char *name;
    uint64_t findings[HEALTH_CODES]; /* missing, damaged or unknown files, by health code */
    bool is_bucket;
    enum scan_delay { SCAN_ON_TIME, SCAN_CATCHES_UP, SCAN_OVERDUE } scan;
    /* Some files that only this backup has cannot be stored on the primary. */
    bool has_refused_files;
    const char *expiry, *archiving, *unknown_rule; /* as in struct lifecycle */
    const char *manifest_refusal; /* why the manifest or the kit is unusable; or "" */
};

struct folder_facts {
    const char *uri, *directory;
    char *const *excludes; /* as in base/names/patterns.h */
    bool is_external;
    bool is_packaged;          /* the watcher is silent, and the server is the package's service */
    const char *unit;          /* of systemd, for an external watcher; or "" */
    bool is_silent;            /* the watcher does not report */
    const char *refusal;       /* the watcher is of another version; or NULL */
    const char *trouble;       /* the last report; "": the folder is healthy */
    enum health_code code;     /* of that report */
    bool has_outgrown_primary; /* and could do without its second copy */
    const char *absence;       /* what away_days say about an absent folder; or NULL */
    bool is_away;              /* they excuse it */
    uint64_t left_out;         /* network mounts and snapshots that are not copied */
    const char *left_out_in;   /* the first of them, below the folder, a line each */
    uint64_t incomplete;       /* entries whose rows lack an ACL or an extended attribute */
    const char *incomplete_path; /* one of them, below the folder */
    uint64_t locked;             /* directories that fscrypt has locked, with nothing unsent */
    const char *locked_path;     /* one of them, below the folder; "" is the top */
    const char *busy_path;       /* a backup cannot read it before it changes again; or NULL */
    uint64_t lost; /* files that were removed or overwritten in one large loss; or 0 */
    const struct loss_plan *loss; /* what is left to do about that; see loss.h */
    bool lacks_files;    /* with that loss: the folder is missing, or may lack files of its copy */
    bool has_later_work; /* with `lacks_files`: the copy has files from after the loss */
    struct file_facts only_copies; /* that neither the primary nor a backup has */
    /* A name or pattern of files whose versions no backup keeps; or NULL. */
    const char *without_versions;
    const char *backup; /* that gets these files; or NULL */
    bool is_at_worker;  /* that backup is at a worker */
    bool shares_disk;   /* with all its backups, and has no second copy */
};

/* What is wrong with the programs that one server runs, as in the message SERVICE_STATE. */
struct service_facts {
    struct view http, s3, notifier, certificate;
};

struct node_health {
    const char *name;
    const char *differences;            /* from the leader's settings, with commas; or "" */
    const char *keys_failure;           /* about worker_curve_dir; or "" */
    bool has_other_key;                 /* for the cluster */
    struct service_facts services;      /* of a standby */
    struct view bucket, bucket_failure; /* a backup that only this standby cannot use; or empty */
};

struct health_facts {
    /* If no server could be asked: why not. Each of these is NULL or a sentence. */
    const char *no_answer, *no_leader, *other_version, *start_refusal;

    struct service_facts services;
    bool is_public_without_keys;

    const char *detached_primary; /* the path, which no longer leads to the open directory */
    bool is_full;
    struct {
        char *account;  /* whose uploads take the most space */
        uint64_t bytes; /* 0 unless the primary needs this space */
    } uploads;          /* unfinished multipart uploads to the S3 API */
    const char *write_error;
    /*
     * The first: knarr has no permission to list some directories of the primary. The second: a
     * backup with redirected files did not answer at the start.
     */
    bool has_unlisted_directories, has_unknown_redirects;
    bool is_unverified; /* no scan has read the content since a promotion */
    struct {
        const char *example, *backups; /* the URI of a file, and the backups with its content */
    } unreachable; /* redirected files whose only copy is on a backup that is no longer in use */

    bool knows_all_backups; /* false: `backups` may be a part of the configured backups */
    const struct backup_facts *backups;
    size_t backup_count;
    const char *only_key;   /* the file of a root key without a tested copy */
    bool has_encryption;    /* files need that key */
    const char *secrets;    /* the settings with secrets that open a private folder to the group */
    const char *excluded;   /* the URI of a file that every backup excludes */
    const char *unguarded;  /* of such a file that has a placeholder, but no folder any more */
    uint64_t required_acks; /* from backups, for each write */
    bool is_quorum_reduced; /* write_ack_count needs a backup in memory */
    /*
     * The lag that the operator allows. 0: DEFAULT_MAX_LAG_MS, but a file that has no backup
     * because of a pause or a rename is then a problem at once.
     */
    uint64_t max_lag_ms;

    const struct place_facts *places;
    size_t place_count;
    const struct folder_facts *folders;
    size_t folder_count;
    const char *unwatched_alarm;  /* the URI of a copy whose folder the settings lack; or NULL */
    const char *unwatched_copies; /* the URIs of such copies without an alarm, a line each */
    /* The program that takes snapshots of OpenViking's index does not report. */
    bool are_snapshots_silent;
    const char *snapshot_failure; /* or "" */

    const char *leader;
    const struct node_health *nodes;
    size_t node_count;
    bool is_leader_alone;           /* it refuses writes, because no other node has all changes */
    bool is_first_leader;           /* no standby has all files yet, so it acknowledges alone */
    const char *const *silent_etcd; /* the URLs of etcd members that do not answer */
    size_t silent_etcd_count;
};

/* The caller ends the result with health_fini(). */
struct health health_assess(const struct health_facts *);

#endif
