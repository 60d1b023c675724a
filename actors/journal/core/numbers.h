#ifndef ACTORS_JOURNAL_CORE_NUMBERS_H
#define ACTORS_JOURNAL_CORE_NUMBERS_H

/*
 * numbers - the names of those numbers in the catalog that several parts of the journal use.
 *
 * Through these numbers, a recovery or a stop leaves work for the next start. notes.h declares the
 * functions for other actors.
 */

#include "actors/journal/core/context.h"
#include "actors/journal/notes.h"

#define EPOCH "epoch"             /* as in struct journal */
#define LINEAGE "lineage"         /* part of every series; changing it makes all backups compare */
#define NEXT_SCAN "scan"          /* the enum scan for the next start */
#define RECOVERED "recovered"     /* not 0 from a recovery until the end of the next start */
#define STOPPED "stopped"         /* the epoch of the last clean stop */
#define LACKING_FROM "lacking:"   /* with a path: see journal_note_lacking() */
#define LOST "lost"               /* the last position before the last scan that replaces rows */
#define IMPORTED "adopted"        /* 1: the last import was complete */
#define PLAIN_UNTIL "plain_until" /* the time since which rows need MACs; 0: always */
#define UNVERIFIED "unverified"   /* 1: see rows/unverified.h */
#define REFUSED_FILES "refused" /* 1: the primary could not store some files of the last recovery */
#define NEXT_PAUSES "pause:"    /* and the name of a backup that the next start pauses */
#define FOLDER_LOSSES \
    "folder:lost:" /* and a folder's path: the files of a loss that is not accepted */
#define OPENED_COPIES \
    "folder:opened" /* how often a private copy was shared, or got another owner */
#define HAD_REDIRECTS \
    "redirects/earlier"  /* 1: other rules have been in force since the last `config apply` */
#define USE_CLOCK "use/" /* begins the numbers of the time of use; see rows/ages.h */
#define LADDER "ladder"  /* not a number, but packed RUNGs */

/* In a cluster; see cluster/node.h, and the message NODE. */
#define CLUSTER_ID "cluster"
#define NODE_BASE "node/base"
#define NODE_COMPLETE_SEQ "node/complete_seq" /* see journal_complete_seq() */
#define NODE_ALONE "node/alone"               /* 1: the present term is that of a single server */
#define NODE_COMMON_SEQ "node/common_seq"     /* the node's changes after this seq are given up, */
#define NODE_GIVEN_UP_SEQ "node/given_up_seq" /* up to this seq; 0 once the node has caught up */
#define NODE_TOKEN "node/token"
#define NODE_VERSION "node/version"
#define NODE_WAS_MEMBER "node/was_member"
#define PROMOTION "promotion" /* as in FOLLOW */

/* Read or write the number whose name is a prefix and the path of a watched folder's copy. */
uint64_t journal_folder_number(struct journal *, const char *prefix, const char *path);
void journal_note_folder_number(struct journal *, const char *prefix, const char *path, uint64_t);

/* Have the next start scan the primary (replay/rebuild.c). The caller commits. */
enum scan { SCAN_NONE, SCAN_ADDS, SCAN_REPLACES };
enum outcome journal_expect_scan(struct catalog *, enum scan, struct report *);

/* Let the ages of all files begin anew with the next start. */
void journal_forget_ages(struct catalog *);
uint64_t journal_count_recoveries(struct catalog *);
uint64_t journal_last_recovery_ns(struct catalog *); /* 0: none is known */
/* Return true if a watched folder has a large loss that nobody has accepted. */
bool journal_has_folder_loss(struct catalog *);
/* Return true if there was no recovery, or none since the operator has accepted the backup's place. */
bool journal_is_accepted(struct journal *, unsigned backup);
/* Return true if the last recovery has called journal_note_seen() for the backup's place. */
bool journal_was_seen(struct journal *, unsigned backup);
/* Return true if the last start could not list some directories of the primary. */
bool journal_has_unlisted_directories(struct catalog *);
/* Note that this place, as the primary, has a right file for every row. */
void journal_note_inherited(struct catalog *, uint32_t place);
/* Return the catalog's head at the time of that note, but only once; otherwise 0. */
uint64_t journal_take_inherited(struct catalog *, uint32_t place);

#endif
