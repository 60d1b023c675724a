#ifndef ACTORS_JOURNAL_FEED_STATE_H
#define ACTORS_JOURNAL_FEED_STATE_H

/*
 * state - what the journal knows of one backup; feed.h explains how it learns that.
 *
 * Other parts read this state through feed_of(). Only the files in feed/ change the state.
 */

#include "actors/backup/backup.h"
#include "actors/journal/core/context.h"
#include "base/names/uri.h"
#include "transport/cursor.h"

enum { SUSPECTS_MAX = 1024 }; /* further findings wait */

/* A path whose copy must be read, because the copy may be damaged. */
struct suspect {
    UT_hash_handle hh;
    uint64_t position; /* of its row */
    bool is_offered;
    char path[];
};

/* The catalog keeps these numbers for each place. */
struct place_record {
    uint64_t series;                                /* of the following numbers */
    uint64_t since;                                 /* as in SEGMENT */
    uint64_t cursor, saved, complete, complete_seq; /* as in PROGRESS */
    uint64_t recovery_seq, recovery_ns; /* of its point; the time goes on until a change */
    uint64_t listed;                    /* the series in which the extra files were reported */
    uint64_t seen_s;                    /* the last time with an open place */
    uint64_t older_seq, older_files;    /* "history": false leaves out rows before this change */
    uint64_t failed;     /* paths at the last checkpoint; a standby gets only this number */
    uint64_t promoted_s; /* the marker of the place has at least this number */
    uint64_t excludes;   /* policies_digest() of the rules under which the place got its rows */
    uint64_t kit_key;    /* as in PROGRESS, when the place last said so */
    uint64_t withheld;   /* like `excludes`, from rules_withheld_digest(); 0: recorded by 1.0 */
    uint64_t inherited;  /* in its first pass, a former primary has the rows up to this position */
};

struct file_count {
    uint64_t count;
    char example[URI_BYTES_MAX + 1];
};

enum {
    COUNTED_ROWS = 20000, /* a longer count is used again */
    COUNT_SHARE = 100,    /* so counts take at most this part of the journal's time */
};

/* A summary of the backup's pending paths, for the status. */
struct backlog {
    uint64_t rows, bytes, faults, quarantined, refused;
    struct file_count unprotected, moved; /* as in struct backup_facts */
    bool blocks_writes;                   /* as in struct backup_facts */
    bool refuses_name;                    /* as in struct backup_facts */
    bool hides_change; /* the oldest row has replaced a change that the backup never got */
    uint64_t oldest_ns;
    uint64_t excused;      /* rows that wait, or have waited, for an absent folder */
    uint64_t unexcused_ns; /* like `oldest_ns`, but without that wait; 0: no other row */
    char oldest[PATH_BYTES_MAX + 1], reason[REPORT_TEXT_BYTES];
    uint64_t valid_ms; /* a long count is used again until then */
    uint64_t balance;  /* changes minus applied rows, when `rows` was right */
};

/* One opening of the place. */
struct feed_session {
    uint64_t number;                   /* 0: the place is closed */
    uint64_t explained_until;          /* for the FEED */
    bool is_open;                      /* the first cursor has come */
    bool has_newer;                    /* as in PROGRESS */
    bool shares_disk;                  /* with the primary */
    bool is_in_cloud_mount;            /* as in struct resolved_path */
    bool is_public;                    /* as in FOLLOW */
    bool has_batch;                    /* an OFFERED must follow */
    uint64_t offered, offered_seq;     /* as in the last OFFERED */
    uint64_t folder_ns, first_copy_ns; /* as in the last OFFERED */
    struct offer *offers;
    uint64_t in_turn, out_of_turn, bytes; /* without a result */
    uint64_t checks;                      /* offered suspects */
    uint64_t pinned;                      /* the rows up to this position; 0: none */
    struct bytes pins;                    /* their paths, each with a NUL */
};

/* The operator's pause and rates, as indexes into `limits`; see limits.c. */
enum {
    LIMIT_IS_PAUSED,
    LIMIT_DISK_STATE, /* during a pause; see actors/backup/core/presence.h */
    LIMIT_BYTES,
    LIMIT_TIMED_BYTES,
    LIMIT_FROM,
    LIMIT_TO,
    LIMIT_NUMBERS
};

/* The space that the backup's versions take. */
struct version_usage {
    bool is_known; /* the backup has reported since the start */
    uint64_t keep_days, set_keep_days, keep_months, set_keep_months, bytes;
    uint64_t shortened_ns; /* as in PROGRESS */
    struct {
        char path[PATH_BYTES_MAX + 1];
        uint64_t bytes; /* 0: no such path */
    } largest[LARGEST_PATHS];
};

/* What a region has asked for in the present assignment; see regions.h. */
struct subscription {
    uint64_t ticket; /* 0: nothing */
    struct cursor cursor;
    bool is_first, has_question; /* for the next NEW_ROWS */
    uint64_t question, seq, sent_bytes, received_bytes;
    /* The last GRANT: `read_ns` of its configuration, and the end of the catalog before it. */
    uint64_t grant_ns, grant_position;
    uint64_t grant_bytes;    /* `sent_bytes` before it */
    uint64_t grant_until_ms; /* 0: the keys have changed since */
    uint64_t request;        /* to the reader, for the list of keys; or 0 */
};

struct region_feed {
    struct subscription follows;
    uint64_t answered_s, noted_s; /* of the last answer in this run; as the catalog has it */
    uint64_t obeyed_seq, local_reads, passed_reads; /* as in the last QUESTION */
    struct report trouble;                          /* likewise */
    uint64_t
        obeyed_ns; /* `read_ns` of the last configuration whose grant the region has confirmed */
    uint64_t assigned_ms; /* when its worker connected; 0 from the first QUESTION on */
};

struct feed {
    uint64_t assignment; /* the first session of the last ASSIGN */
    struct feed_session session;
    struct place_record record;
    bool is_place_unsaved;        /* the catalog has not committed the id of this place yet */
    uint64_t failed;              /* paths in the catalog */
    bool has_failed_placeholders; /* may be among them */
    struct suspect *suspects;
    uint64_t behind_ms;   /* the backup had all rows until this clock_ms(); 0: unknown */
    uint64_t received_ms; /* by journal_listening_ms() */
    uint64_t probe_ms;
    char address[48];                     /* as in LAG */
    struct version_usage versions;        /* as in PROGRESS */
    struct lifecycle lifecycle;           /* as in PROGRESS */
    struct report refusal;                /* as in PROGRESS */
    bool is_lost_primary;                 /* as in PROGRESS */
    bool awaits_report;                   /* after an ASSIGN; the cursor may differ */
    struct report down;                   /* an empty text: the backup has reported no fault */
    uint64_t limits[LIMIT_NUMBERS], rate; /* limits.c; the rate of the last TUNE */
    uint64_t record_ns;                   /* `made_ns` of its record of the folders */
    struct backlog backlog;
    struct region_feed region;
    struct {
        uint64_t changes, applied, bytes, superseded, excluded, failures, older;
    } counts;
    struct {
        uint64_t unlogged, quiet_ms, quiet_until_ms, down_ms, up_position, applied;
    } log;
};

#endif
