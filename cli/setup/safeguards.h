#ifndef CLI_SETUP_SAFEGUARDS_H
#define CLI_SETUP_SAFEGUARDS_H

/*
 * safeguards - decides whether an operator's command may remove, replace or leave out data.
 *
 * The functions are pure.  The callers collect the facts, act, and print the reasons.
 */

#include <stdbool.h>

/* ---- openviking attach ----------------------------------------------------------------------- */

/* Return true for an entry that only describes its place. Neither attach nor detach copies it. */
bool safeguard_move_skips(const char *path);

enum snapshot_presence { SNAPSHOT_PRESENT, SNAPSHOT_ABSENT, SNAPSHOT_UNKNOWN };
enum old_bucket_action { OLD_BUCKET_SET_ASIDE, OLD_BUCKET_REMOVE };

/*
 * Decide what happens to the bucket that an earlier attach has filled. That depends on whether
 * there is a snapshot of OpenViking's state (cli/commands/openviking/state.h).
 */
enum old_bucket_action safeguard_old_bucket(enum snapshot_presence);

struct snapshot_facts {
    bool is_complete;          /* every piece of the new snapshot is stored */
    bool had_index, has_index; /* the search index, in the old and in the new snapshot */
    bool is_unchanged;
};

enum snapshot_action {
    SNAPSHOT_INCOMPLETE,
    SNAPSHOT_LACKS_INDEX,
    SNAPSHOT_UNCHANGED,
    SNAPSHOT_REPLACE
};

/* Decide whether a new snapshot replaces the old snapshot, whose unused pieces are then removed. */
enum snapshot_action safeguard_snapshot(struct snapshot_facts);

/* ---- export ---------------------------------------------------------------------------------- */

struct export_facts {
    bool is_readable; /* for OpenViking, by the file's header */
    bool is_system;   /* OpenViking's own file, below /_system */
    bool has_keys;    /* the configuration has a root key */
};

enum export_action { EXPORT_KEEP, EXPORT_REWRITE, EXPORT_REFUSE };

/* Decide whether `openviking export` keeps a file as it is, rewrites it, or must refuse. */
enum export_action safeguard_export(struct export_facts);

/* ---- cluster switch -------------------------------------------------------------------------- */

struct promotion_facts {
    bool is_running, has_files, was_member, has_every_change; /* the chosen node */
    bool any_node_has_files;
    bool has_record;   /* etcd knows the cluster */
    bool accepts_loss; /* --accept-loss */
};

enum promotion_action {
    PROMOTION_NOT_RUNNING,
    PROMOTION_EMPTY,
    PROMOTION_LOSES_CHANGES,
    PROMOTION_ALLOWED
};

/* Decide whether a node may lead.  Other nodes and the backups set aside what the leader lacks. */
enum promotion_action safeguard_promotion(struct promotion_facts);

#endif
