#ifndef CONF_CONF_H
#define CONF_CONF_H

/*
 * conf - reads and checks ov.conf, and holds the result as a struct conf. The server, the commands
 * and the workers all get their settings from here. Threads share a configuration by references;
 * see conf_hold().
 *
 * ov.conf is the configuration file of OpenViking: JSON, also with a byte-order mark. $VAR and
 * ${VAR} are expanded in the raw text. The path is the given file, else $OPENVIKING_CONFIG_FILE,
 * else ~/.openviking/ov.conf, else /etc/openviking/ov.conf. If a named file does not exist, reading
 * fails without a search in the other paths.
 *
 * After `knarr openviking attach`, ov.conf belongs to OpenViking. If you name such a file, we read
 * the knarr.conf beside it instead.
 *
 * All problems are reported together. Each problem has the line, the JSON path, the value and the
 * nearest valid value.
 */

#include "base/bucket/bucket.h"
#include "base/bytes.h"
#include "base/crypto/keys.h"
#include "base/limits.h"
#include "base/outcome.h"
#include "conf/cluster.h"
#include "conf/places.h"
#include "conf/s3_api.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct conf_problem {
    unsigned line; /* from 1; 0: the whole file */
    char *path;    /* "storage.agfs.backups.items[1].name"; "" for the file */
    char *text;    /* "'asynch' is not a sync type; did you mean 'async'?" */
};

struct conf_problems {
    struct conf_problem *at;
    size_t count;
    char *file; /* the path as found or as given, or "ov.conf" */
};

enum sync_type { SYNC_ASYNC, SYNC_SYNC };
enum notify_service { NOTIFY_AUTO, NOTIFY_NTFY, NOTIFY_HEALTHCHECKS };
enum refill { REFILL_BACKGROUND, REFILL_LAZY };

/* The settings of the primary or of one backup. */
struct conf_backend {
    struct bucket *bucket;      /* only for s3 */
    char *name;                 /* "primary", or the name of the backup */
    char *kind;                 /* the name in struct backend_kind: "local", "memory" */
    const char *parameters_key; /* the key of its parameters in ov.conf: "s3", "params" */
    /* local: absolute directory; memory: the name; s3: "http://server/bucket/prefix" */
    char *place;
    struct resolved_path resolved; /* local: for comparisons with other directories */
    /* local: OpenViking may ignore the key of the directory, and use WORKSPACE/_backups/NAME */
    bool has_former_place;
    uint64_t max_bytes; /* memory: the limit; 0: unlimited */
    enum refill refill; /* memory: when files return after a restart */
    bool receives;      /* has the operation "write", or no list of operations */
    bool serves_reads;
    bool is_volatile;   /* a backup that loses its files at a restart */
    bool is_cache;      /* in memory, and serves reads: fills on a miss */
    bool is_standby;    /* another node of the cluster: gets every row, as plain text over CURVE */
    bool has_history;   /* also receives files that are older than the backup */
    uint64_t keep_days; /* for removed and replaced files; 0: no versions are kept */
    uint64_t keep_months; /* beyond keep_days, for the state at each month's end */
    uint64_t away_days;   /* until an absent disk is a fault */
    unsigned read_priority;
    /* files that the backup does not receive, see conf/policy.h; or NULL */
    struct policies *excludes;
    char **served;     /* the buckets of a region (conf/served.h); ends with NULL. Or NULL */
    bool is_narrow;    /* the backup gets nothing but these buckets */
    bool is_encrypted; /* files are encrypted */
    bool is_read_only; /* no setting: `knarr recover --to` changes no byte of the place */
    /*
     * Identifies the actor that looks after this backup in a running server. At a start, it is the
     * backup's index. A reload keeps the number as long as that actor continues. Modulo
     * BACKUPS_MAX, it is the actor's slot, which a later actor may reuse with a higher number.
     */
    uint64_t serial;
};

/* The targets of a rule in storage.agfs.redirects: indexes of backups, in the order of the rule. */
struct conf_targets {
    uint64_t set; /* the same indexes, as bits */
    size_t count;
    uint8_t at[BACKUPS_MAX];
};

/*
 * The numbers in storage.agfs.knarr. conf/settings.def has a row for each setting, and
 * docs/reference/configuration.md has the same table.
 */
struct conf_settings {
#define SETTING(type, name, initial, least, most, unit, doc) type name;
#include "conf/settings.def"
};

/* encryption.vault: HashiCorp Vault keeps the encrypted root key, and the key to decrypt it. */
struct conf_vault {
    char *address, *token;
    char *mount_point;   /* of the transit engine */
    char *root_key_name; /* the key in the transit engine that encrypts the root key */
    char *kv_mount_point;
    uint64_t kv_version;          /* of the KV engine: 1 or 2 */
    char *encrypted_root_key_key; /* the name of the secret with the root key */
};

/* server: the HTTP API of knarr-gateway. */
enum auth { AUTH_DEV, AUTH_KEY, AUTH_TRUSTED };
struct conf_http {
    bool is_on;        /* storage.agfs.knarr.http */
    bool is_requested; /* ov.conf has that setting, or the section server */
    char *host;
    uint64_t port; /* 0: any free port */
    enum auth auth;
    char *root_key;   /* or NULL */
    char *public_url; /* the URL for clients, or NULL */
    char **origins;   /* of web pages with access, "*" for all; ends with NULL. NULL: the default */
    struct conf_listener listener;
    bool trusts_role_header;
    uint64_t package_max_ratio; /* an imported package may unpack to so many times its size */
};

/* Return the host in `public_url`, or an empty view. */
struct view conf_public_host(const struct conf_http *);
/* Return true if HTTP has a public address, but asks nobody for a key. */
bool conf_is_public_without_keys(const struct conf_http *);

/* The connection of a worker to its server; see conf_load_worker(). */
struct conf_worker {
    char *server;            /* "tcp://knarr.example.com:1935" */
    char *key, *server_key;  /* absolute paths of the worker's key and the server's key; or NULL */
    uint64_t bandwidth_mbit; /* limit for each direction; 0: unlimited */
    /* In a region, whose own address is in `s3` of the configuration; else NULL. */
    char *server_url, *server_ca_file; /* of the server's S3 API; the file is optional */
};

enum { FOLDERS_MAX = 64 };

/* An entry of storage.agfs.knarr.folders. */
struct conf_folder {
    char *path;         /* absolute */
    char *uri, *target; /* `target` is the URI's path in the places */
    bool is_external;   /* a user runs the watcher, not the server */
    bool has_alarm;     /* for a large loss */
    bool is_shared;     /* else the copy is private (base/privacy.h) */
    char *owner;        /* of a private copy; or NULL */
    bool has_copy;      /* else the primary may keep placeholders (base/placeholder.h) */
    char **excludes;    /* ends with NULL; or NULL */
    char **includes;    /* likewise: the network mounts and snapshots that are copied */
    uint64_t away_days; /* until a sleeping machine or an unplugged disk is a fault */
    char *text;         /* all settings, for comparisons */
};

struct conf {
    char *file;           /* as found */
    char *text;           /* as written, with comments and variables */
    struct json_t *json;  /* without the ignored keys; for conf/gateway/excerpt.h */
    struct bytes ignored; /* their paths, for messages: "embedding, storage.vectordb" */
    struct bytes secrets; /* likewise: the secrets that stand in the file, not in variables */
    char *workspace;      /* absolute */
    bool is_relative;     /* the workspace depends on the working directory */
    uint64_t read_ns;     /* when the file was read, since the epoch */
    char *default_account, *default_user;
    char *endpoint;        /* where clients on this machine connect */
    char *listen_endpoint; /* the ZeroMQ ROUTER: "ipc:///..." or "tcp://HOST:1934", as in ov.conf */
    char *curve_dir;       /* absolute directory with the keys for encrypted connections; or NULL */
    char *worker_endpoint, *worker_curve_dir; /* the same for workers */
    struct conf_worker worker;                /* only for a worker, and for its gateway */
    struct conf_cluster cluster;
    struct conf_http http;
    struct conf_s3 s3;
    char *openviking_workspace; /* of an OpenViking on top of this server; or NULL */
    char *openviking_config;    /* the absolute path of that OpenViking's ov.conf; or NULL */

    /* encrypt files on the primary, and on backups without an `encryption` setting */
    bool encrypts;
    enum key_provider key_provider; /* the key store of the root key */
    char *key_file;                 /* absolute; for KEY_LOCAL */
    struct conf_vault vault;        /* for KEY_VAULT */
    uint64_t key_id;                /* of the root key, or 0 */
    struct keys *keys;              /* NULL: no encryption, or no key yet, or a key in Vault */
    struct keys *unused_keys;       /* instead of `keys`: the root key, if no file is encrypted */
    bool names_key_file;            /* `key_file` is not only the default */
    bool allows_plain;      /* accept unencrypted files where encrypted files are expected */
    bool encrypts_whole;    /* use OpenViking's layout also for large files */
    uint64_t segments_from; /* otherwise, files from this size on (bytes) use LAYOUT_SEGMENTS */

    struct conf_backend primary;
    struct conf_backend *backups;
    size_t backup_count;
    struct policies *redirects; /* files that go to backups instead of the primary; or NULL */
    struct conf_targets *redirect_targets; /* for each rule */
    size_t redirect_count;
    bool has_redirects, has_excludes; /* also set in a gateway, which gets no rules */
    bool has_read_backups;            /* some backup serves reads */
    struct conf_folder *folders;
    size_t folder_count;

    enum sync_type sync_type;
    uint64_t write_ack_count;      /* UINT64_MAX: all eligible backups */
    uint64_t write_ack_timeout_ms; /* 0: unlimited */
    uint64_t write_concurrency;    /* to a backup at the same time; 0: unlimited */
    uint64_t retry_interval_ms;
    uint64_t retry_backoff_base_ms;
    uint64_t retry_max_retries_per_round;
    uint64_t retry_quarantine_after_failures;

    /* reads may use backups that lack changes up to this age; 0: none; UINT64_MAX: any */
    uint64_t read_stale_ms;
    char *notify_url; /* a secret; or NULL */
    enum notify_service notify_service;
    int log_level; /* enum log_level */
    bool log_json;
    struct conf_settings settings;

    /* The configuration that a reload has read after this one, or NULL. We hold a reference. */
    struct conf *next;
    atomic_uint other_holders; /* see conf_hold() */
};

/*
 * Find, read and check the configuration. `named` is the value of --config, or NULL. REFUSED: the
 * problems contain all errors, and *conf is NULL. After DONE, the problems may contain warnings;
 * their text begins with "warning: ".
 */
enum outcome conf_load(struct conf **, const char *named, struct conf_problems *);

#define MOVED_ACCESS_KEY "openviking-on-knarr" /* shows that an ov.conf has knarr as its storage */
#define MOVED_CONF "knarr.conf"

/* Load OpenViking's own configuration, also if that file has knarr as its storage. */
enum outcome conf_load_openviking(struct conf **, const char *named, struct conf_problems *);

/*
 * Load the configuration of a knarr-worker: `worker`, and the worker's place as the only backup.
 *
 *     { "server": "tcp://knarr.example.com:1935", "key": "far", "server_key": "home",
 *       "backup": { "name": "far", "backend": "local", "local": { "local_dir": "/srv/knarr" } } }
 */
enum outcome conf_load_worker(struct conf **, const char *named, struct conf_problems *);
/* The same for the text that a join is about to save. */
enum outcome conf_parse_worker(struct conf **, const char *text, struct conf_problems *);

/* Parse a configuration in memory: for tests, the fuzzer and doctor. */
enum outcome conf_parse(struct conf **, const char *text, size_t length, const char *file,
    struct conf_problems *);

/* The format of a refusal. Its arguments are the file, and the result of mount_obstacle(). */
#define CONF_IS_MOUNTED                                                                         \
    "this command must change %.200s, but cannot, because %s. Mount a writable directory that " \
    "holds the file instead, and repeat the command"

/* Replace the file, or the target of a link, atomically.  Owner, group, mode and ACL stay. */
enum outcome conf_replace(const char *file, const char *text, struct report *);
/*
 * Rehearse conf_replace(), and leave the file as it is. A command calls this before it changes
 * anything else, so that it cannot get stuck between its other changes and ov.conf.
 */
enum outcome conf_check_replaceable(const char *file, const char *text, struct report *);

/* Return true if the file has secrets, and every user of the machine can read it. */
bool conf_exposes_secrets(const struct conf *);

/* Take or drop a reference. Each holder calls conf_free(), in any thread. Both accept NULL. */
struct conf *conf_hold(const struct conf *);
void conf_free(struct conf **);
/* After a reload: drop the reference to a configuration, and take one to its `next` instead. */
void conf_follow(struct conf **);
/* Return the index of the backup with this serial number; backup_count: no such backup. */
unsigned conf_index_of(const struct conf *, uint64_t serial);
/* List the backups that serve reads, by priority and then by index. Return their number. */
size_t conf_read_order(const struct conf *, unsigned backups[BACKUPS_MAX]);
uint64_t conf_generation(const struct conf_backend *); /* as in struct backend_args */
/*
 * Return how long a change waits for backups, given these two fields of the client's WRITE. 0: no
 * limit.
 */
uint64_t conf_wait_timeout_ms(const struct conf *, uint64_t timeout_ms, bool waits);
/* Return the backups that receive changes, without standbys, with a bit for each index. */
uint64_t conf_receivers(const struct conf *);
/* Return the receivers that survive a restart. Only these backups acknowledge a change. */
uint64_t conf_durable_receivers(const struct conf *);
size_t conf_all_backups(const struct conf *); /* the number, with the idle backups of a standby */
/* Return true if a backup is meant to have a manifest, whether or not it can be reached now. */
bool conf_keeps_manifests(const struct conf *);
/* Return true if the holes of a sparse file take no space on the primary. Looks at its disk. */
bool conf_keeps_holes(const struct conf_backend *primary);
/* Return the watched folder whose copy has this path, or NULL. */
const struct conf_folder *conf_folder_of(const struct conf *, const char *path);
/* Return false for a cluster and for a primary in a bucket, which keep the copy of every folder. */
bool conf_allows_placeholders(const struct conf *);
/* Return true if new large files of the folder, which may be NULL, can get placeholders. */
bool conf_takes_placeholders(const struct conf *, const struct conf_folder *);
bool backup_has_worker(const struct conf_backend *);
/*
 * Return true if "sync" reaches its count only with volatile backups.  Writes then wait for fewer
 * copies.
 */
bool conf_quorum_needs_memory(const struct conf *);

void conf_problems_free(struct conf_problems *);

/* Format a problem as a line for users: "ov.conf:12: storage.agfs.backend: ...". */
char *conf_problem_line(const struct conf_problem *, const char *file);
void conf_problems_print(const struct conf_problems *); /* all lines, on standard error */

#endif
