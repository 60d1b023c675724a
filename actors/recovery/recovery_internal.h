/*
 * recovery_internal - one run of a recovery or a drill, shared by
 *
 *     recovery.c     the actor, and the order of the steps
 *     sources.c      reads markers and manifests; sources_catalog.c, the catalog and the journal
 *     unlisted.c     searches a backup for files that no manifest lists
 *     unseen.c       what a backup that does not answer means for the result
 *     segments.c     reads a manifest ahead
 *     authenticate.c checks MACs
 *     folder_alarms.c the alarms of watched folders that nobody had answered
 *     kits.c         for a drill: checks the recovery kits, and the operator's copy of the key
 *     kit_search.c   for a new machine: finds the backup with the newest settings
 *     lacking.c      for a drill: the changes that only the catalog knows of
 *     history.c      which sources belong together, and which rows count
 *     earlier.c      the rows of an earlier time
 *     inventory.c    the rows and copies of all sources, by path
 *     choice.c       chooses the version of one path
 *     databases.c    keeps a log away from a SQLite database that it does not fit
 *     fetch.c        finds and verifies content
 *     destination.c  writes the primary and its rows
 *     placeholders.c leaves the large files of a folder without a copy on their backups
 *     aside.c        keeps the files that make way
 *     unreplicated.c keeps and reports the answered writes that we pass over
 *     stages.c       finds such writes in the stages of a primary
 *     superseded.c   tells earlier versions from such writes
 *     limits.c       what the destination cannot store, and whether the files fit
 *     in_place.c     for a promotion: keeps the files that the manifest vouches for
 *     adopted.c      a primary that has survived its machine
 *     decide.c       the decisions of these parts, as pure functions
 *     summary.c      what the operator reads
 *
 * recovery.h explains the idea and its words, such as source, line and base.
 */
#ifndef ACTORS_RECOVERY_RECOVERY_INTERNAL_H
#define ACTORS_RECOVERY_RECOVERY_INTERNAL_H

#include "actors/catalog/catalog.h"
#include "actors/manifest/query.h"
#include "actors/recovery/recovery.h"
#include "actors/verifier/proxy.h"
#include "backends/place/walk.h"
#include "base/clock.h"
#include "base/names/object.h"
#include "base/names/path.h"
#include "base/system/pool.h"
#include "conf/conf.h"

#include <assert.h>
#include <jansson.h>

/*
 * Indexes into `sources`. The backups come last, beginning with the named one. The catalog's rows
 * count as those of the primary.
 */
enum { SOURCE_PRIMARY, SOURCE_JOURNAL, SOURCE_BACKUPS };

enum { EPOCH_SHIFT = 32 }; /* the bits of a seq from here on count the recoveries */

#define NO_FORK UINT64_MAX /* as `limit` or `fork_seq` */

/* A backup's recovery kit, in a search for the newest one. */
struct offered_kit {
    struct bytes sealed;
    uint64_t read_ns, stored_ns; /* the signed date of its settings; the time of its file */
    bool is_seen;                /* the backup has answered */
    bool needs_newer_key;
    struct report failure; /* or an empty text */
};

struct recovery_source {
    const char *name;
    const struct conf_backend *backup; /* or NULL */
    struct proxy_route route;
    struct blocking place;  /* without a fiber */
    struct blocking redone; /* the destination's redone_directory; or no backend */
    bool answers;           /* we can still read from it */
    bool has_rows;          /* its rows are in the inventory, and the fields below are set */
    bool has_supplied;      /* we have taken content from it */
    bool is_filling;        /* its first copy or comparison is unfinished */
    bool has_gap;           /* the manifest is missing or damaged */
    bool has_unread_log;    /* its intake log may have changes that the manifest lacks */
    bool has_kit;           /* for the server's root key */
    bool lacks_snapshot;    /* the rules keep a file of OpenViking's snapshot from the backup */
    bool lacks_ended_file;  /* a later change has ended an excluded file of the recovery point */

    struct marker marker;
    uint64_t highest;                   /* the highest seq of its rows */
    uint64_t recovery_seq, recovery_ns; /* of its recovery point; the time is 0 if it has none */
    uint64_t folder_ns;                 /* of that point */
    uint64_t excluded_seq;              /* of its newest excluded file that the named backup gets */
    uint64_t floor;                     /* the base knows the changes up to this seq */
    uint64_t limit;                     /* later changes belong to a fork */

    /* Only if MACs are required. Otherwise every row counts as verified. */
    uint64_t verified_seq; /* the highest seq with a valid MAC */
    uint64_t claimed_seq;  /* the highest one in its manifest, verified or not */
    bool has_forgery;      /* a row or the recovery point has a wrong MAC */

    struct offered_kit kit;
    struct bytes folder_file; /* empty: it has none that counts */
    struct manifest manifest; /* stays open for kept versions, and for an earlier time */
    struct manifest history;  /* the same with all old rows, once superseded.c needs them */

    /* Only for an earlier time. */
    struct report guard_refusal; /* the guard does not fit the key; or an empty text */
    bool has_forged_past;        /* a version has a wrong MAC */
    bool is_rewound;             /* reads show the bucket of that time */
    uint64_t idle_until_ns;      /* no change has followed the rewound manifest before this time */
};

/* What a source says about a row. */
enum row_role {
    ROLE_NONE,     /* not a version, but it may lead to content */
    ROLE_UNLISTED, /* made up for a file that no manifest lists */
    ROLE_LISTED,   /* a version outside the recovery point */
    ROLE_IN_POINT, /* part of the recovery point, or of the catalog */
    ROLE_STAND_IN, /* has ended, and only stands in for a successor without content */
    ROLE_EARLIER,  /* was in force at the time of --at */
    ROLE_UNDONE,   /* any other row of a path that goes back to that time */
};

/* What a source says about the row's content. */
enum presence { COPY_ABSENT, COPY_POSSIBLE, COPY_RECORDED };

/* The rows of a path are ordered by their rank first, and then by their seq. */
enum rank {
    RANK_NONE, /* does not count */
    RANK_UNLISTED,
    RANK_OLDER, /* than the base. It can replace lost content, but revives no path */
    RANK_BASE,
    RANK_LATER, /* a change after the base */
    RANK_OWN,   /* in a merged fork, the primary's own later changes win */
};

/*
 * A version of a path. If there is a root key, its hash is keyed and its attributes are encrypted,
 * no matter how the source stores them. The size may be SIZE_UNKNOWN. An `excluded` row may lack
 * its attributes, so we also set that flag on other rows whose attributes we don't know.
 */
struct candidate {
    struct message_item row;
    char *packed;    /* owns the views */
    char *completed; /* owns the attributes instead, which are then plain; or NULL */
    unsigned source;
    enum rank rank;
};

/* A file that may hold the wanted content, perhaps followed by later appends. */
struct copy_address {
    unsigned source;
    char *path;
    bool is_recorded; /* a manifest says so, which makes any other content damage */
};

/* One attempt to bring a version back. */
struct attempt {
    struct recovery_run *run;
    struct fiber *fiber;
    const char *path;
    const struct message_item *version;
    bool writes;            /* to the primary */
    const char *substitute; /* the path that gets the content instead; or NULL */

    /* Results. */
    struct catalog_row row; /* in plain form */
    struct attributes attributes;
    uint64_t etag;      /* of the right object on a primary in a bucket; or 0 */
    bool may_have_copy; /* a copy is there, though damaged or unreadable */
    bool has_archived_copy;
    char *refusal;    /* why the destination cannot store this path; or NULL */
    bool has_yielded; /* the primary keeps another file, which counts among those without a row */
};

enum note_kind {
    NOTE_BACKUP,
    NOTE_FORGED,
    NOTE_KEY,
    NOTE_KEY_COPY,
    NOTE_NO_KIT,
    NOTE_UNREACHABLE,
    NOTE_MISSING,
    NOTE_OLDER,
    NOTE_UNFILLED,
    NOTE_UNCERTAIN,
    NOTE_OCCUPIED,
    NOTE_PARTIAL,
    NOTE_UNREPLICATED,
    NOTE_FAULTS, /* the kinds above fail the command */
    NOTE_DAMAGED = NOTE_FAULTS,
    NOTE_ARCHIVED,
    NOTE_UNVERIFIED,
    NOTE_ATTRIBUTES,
    NOTE_RETURNED,
    NOTE_ADDED,
    NOTE_ADDED_REDIRECTED,
    NOTE_DISPLACED,
    NOTE_HIDDEN,
    NOTE_UNLISTED,
    NOTE_SET_ASIDE,
    NOTE_SUPERSEDED,
    NOTE_UNKNOWN,
    NOTE_PENDING,
    NOTE_EXCLUDED,
    NOTE_NARROW,
    NOTE_WITHHELD,
    NOTE_REKEYED,
    NOTE_UNSEEN,
    NOTE_AWAY,
    NOTE_NO_POINT,
    NOTE_FOLDER,
    NOTE_ALARM,
    NOTE_ALARMS_UNREAD,
    NOTE_KIT,
    NOTE_KEY_ADVICE,
    NOTE_KINDS
};

struct amount {
    uint64_t files, bytes;
};

struct summary {
    uint64_t counts[NOTE_KINDS];
    json_t *names[NOTE_KINDS];    /* only the first few of each kind */
    struct amount planned, done;  /* the progress */
    struct amount found, fetched; /* all files of the result; the files that were read for it */
    uint64_t moment_ns, recovery_ns;
    uint64_t
        next_month_ns; /* the time lay between the ends of two months, and this is the later; or 0 */
    bool has_right_key_copy;
    bool has_refusals; /* some paths are missing because the destination cannot store them */
    bool has_unreported_objects; /* damaged ones in a bucket, of which no running server learns */
    uint64_t began_ms, planned_ms, fetched_ms; /* the start, and the ends of two steps */
    int log;                                   /* RECOVERY_LOG, or -1 */
    uint64_t log_bytes, name_bytes;
};

enum { STRIDE_UNSET, STRIDE_ALL_FILES }; /* any higher stride picks a sample */

struct recovery_run {
    struct host *host;
    const struct conf *conf;
    struct recovery_destination *destination; /* NULL: a drill */
    bool is_beside_server;
    const char *worker_failure;      /* as in struct recovery_args */
    uint64_t key_copy;               /* as in DRILL */
    struct bytes disk_keys;          /* its body */
    struct catalog *stopped_catalog; /* as in struct recovery_args */
    struct kit_search *kit_search;   /* as in struct recovery_args */
    unsigned kit_count;              /* of the backups whose kit the key opens */
    bool is_widening;                /* a job is in sources_widen() */
    bool is_recheck;                 /* the second pass of a drill beside a server */
    uint64_t stride;                 /* a drill reads one in so many files */
    uint64_t turn;                   /* counts the files, from a random start */

    struct recovery_source sources[SOURCE_BACKUPS + BACKUPS_MAX];
    unsigned source_count;
    /* Each of these four may be NULL. */
    const struct recovery_source *named;         /* the backup that the operator has named */
    const struct recovery_source *line;          /* has the history that we follow */
    const struct recovery_source *base;          /* has the newest complete state */
    const struct recovery_source *snapshot_base; /* its recovery point has OpenViking's snapshot */

    uint64_t fork_seq;    /* the last change before a merged fork; else NO_FORK */
    bool adopts, rejoins; /* see adopted.c */
    struct inventory *inventory;
    struct history_point point; /* the base of an earlier time */
    uint64_t under_way;         /* missing or older files whose first transfer had not ended */
    bool has_missed_copy;       /* a backup may hold some other lacking file after all */
    uint64_t expected_count;    /* missing files that no further recovery needs to look for */
    uint64_t stored_bytes;      /* of all files that a promoted backup has */
    struct bytes stages;        /* the entries for the list of stages.h */
    bool has_right_key;         /* the key has opened a file, although a guard is foreign */

    struct fibers steps, jobs; /* one fiber takes the steps, and starts the jobs */
    struct waiter waiter;      /* of the steps */
    size_t job_count;
    struct {
        size_t count;         /* that are being read from buckets */
        struct waiter *queue; /* of the jobs that wait to begin one */
    } large_copies;
    struct {
        bool are_read;
        struct waiter *queue; /* of the jobs that need them */
    } histories;              /* of the sources */
    uint64_t number;          /* of the last change of the primary */

    struct summary summary;
    enum outcome outcome; /* of the first failure that ends the run */
    struct report report;
    bool is_over;
};

static inline struct blocking
source_place(const struct recovery_source *source, struct fiber *fiber)
{
    return (struct blocking){ source->place.kind, source->place.backend, fiber };
}

static inline struct blocking
run_primary(const struct recovery_run *self, struct fiber *fiber)
{
    return source_place(&self->sources[SOURCE_PRIMARY], fiber);
}

/* Return the index of a backup in the configuration. */
static inline unsigned
source_index(const struct recovery_run *run, const struct recovery_source *source)
{
    return (unsigned) (source->backup - run->conf->backups);
}

/*
 * Return true for a backup with only some buckets (conf/served.h). Its rows count, but it has no
 * complete state, and its last change says nothing about the changes of other paths.
 */
static inline bool
source_is_narrow(const struct recovery_source *source)
{
    return source->backup && (source->backup->is_narrow || source->marker.is_narrow);
}

/* Return true if the source has changes from a fork, which we leave out. */
static inline bool
source_has_forked(const struct recovery_source *source)
{
    return source->limit != NO_FORK;
}

/* Return true if the backup's manifest is intact, but its marker knows of later changes. */
static inline bool
source_has_short_manifest(const struct recovery_source *source)
{
    return !source->has_gap && source->marker.seq > source->highest;
}

static inline bool
run_has_merged_fork(const struct recovery_run *self)
{
    return self->fork_seq != NO_FORK;
}

static inline bool
run_drills_one_backup(const struct recovery_run *self)
{
    return !self->destination && !self->kit_search && self->named;
}

/* Return true while a drill picks its sample, and believes the manifests about all other files. */
static inline bool
run_is_sampling(const struct recovery_run *self)
{
    return self->stride > STRIDE_ALL_FILES;
}

/* Return true if a path that fails now gets a second chance; see recheck() in recovery.c. */
static inline bool
run_will_recheck(const struct recovery_run *self)
{
    return self->is_beside_server && !self->is_recheck;
}

/* Return true if some backup was not read completely. */
static inline bool
run_lacks_backup(const struct recovery_run *self)
{
    return self->summary.counts[NOTE_BACKUP] + self->summary.counts[NOTE_UNSEEN] > 0;
}

static inline bool
run_takes_unlisted(const struct recovery_run *self)
{
    return self->destination && self->destination->takes_unlisted;
}

static inline bool
run_reads_primary(const struct recovery_run *self)
{
    return self->destination && self->destination->extraction &&
        self->destination->extraction->reads_primary;
}

static inline bool
run_is_consistent(const struct recovery_run *self)
{
    return self->destination && self->destination->is_consistent;
}

/* Return false for a drill, and for the preview of a promotion. */
static inline bool
run_writes(const struct recovery_run *self)
{
    return self->destination && !self->destination->is_preview;
}

/* Return true for a promotion: the named backup is the destination. */
static inline bool
run_is_in_place(const struct recovery_run *self)
{
    return self->destination && self->destination->is_in_place;
}

/*
 * Return true if the path must come from a recovery point, without any later rows. That holds for
 * all paths with --consistent, and usually for OpenViking's snapshot, because otherwise:
 *
 *     1. OpenViking saves the pieces of a new snapshot, and then the list that names them.
 *     2. A lagging backup gets the list first, and the primary dies.
 *     3. We bring back the newest list, whose pieces exist nowhere.
 *
 * Test: the_list_of_a_snapshot_does_not_come_back_without_its_pieces, in recover_rules_story.py.
 */
static inline bool
run_wants_point(const struct recovery_run *self, struct view path)
{
    return run_is_consistent(self) || (self->snapshot_base && path_is_in_snapshot(path));
}

/* Return the attributes that the attempt's file gets on the primary. */
static inline struct view
attempt_stored_attributes(const struct attempt *self)
{
    return self->run->destination->extraction || self->substitute
        ? view_of("")
        : attributes_ordinary(self->row.attributes);
}

/* Return the path of the file or tree that the run is limited to, which is "/" if it wants all. */
static inline const char *
run_scope(const struct recovery_run *self)
{
    return self->destination && self->destination->extraction ? self->destination->extraction->path
                                                              : "/";
}

/* Return true for the paths in that tree, and for its parents. */
static inline bool
run_covers(const struct recovery_run *self, const char *path)
{
    return path_overlaps(view_of(path), view_of(run_scope(self)));
}

/* Return the time of --at, or NULL. */
static inline const struct recovery_time *
run_time(const struct recovery_run *self)
{
    return self->destination && self->destination->time.at_ns > 0 ? &self->destination->time : NULL;
}

/* Return true for a recovery that writes the newest state, and not an earlier one. */
static inline bool
run_seeks_newest(const struct recovery_run *self)
{
    return run_writes(self) && !run_is_consistent(self) && !run_time(self);
}

/*
 * Return true if we trust the backup to say which files existed at the earlier time. A primary loses
 * all other files, so a narrow backup may say that only for --to.
 */
static inline bool
source_tells_past(const struct recovery_run *run, const struct recovery_source *source)
{
    return source->has_rows && !source->has_forged_past && (!run->named || source == run->named) &&
        (!source_is_narrow(source) || run->destination->extraction);
}

/* recovery.c. Any outcome but DONE ends the run. Returns true if the run goes on. */
bool run_check(struct recovery_run *, enum outcome, const struct report *);

/* sources.c. The argument of a job is a struct recovery_source. */
enum outcome sources_open(struct recovery_run *, struct view preferred, struct report *);
void sources_close(struct recovery_run *);
/* Wait for the first answer of a backup, which is its marker. */
enum outcome source_reach(struct recovery_run *, struct recovery_source *, struct fiber *,
    struct report *);
fiber_job source_load;
/*
 * For --to with a path, we first index only the items of that tree. Add all others, because its
 * content may lie anywhere. Call before a search by hash.
 */
void sources_widen(struct recovery_run *, struct fiber *);
enum outcome source_open_manifest(const struct recovery_run *, const struct recovery_source *,
    struct fiber *, struct manifest *, struct report *);
void source_add_row(struct recovery_run *, struct recovery_source *, struct message_item,
    enum row_role, enum presence, const char *at);
void source_add_earlier(struct recovery_run *, struct recovery_source *,
    const struct message_item *);
enum outcome source_read_stored(const struct recovery_source *, struct fiber *, struct reading *,
    struct report *);
/* After a failed request, wait briefly and return true, or give up. *until_ms starts at 0. */
bool source_await_retry(struct recovery_run *, struct recovery_source *, struct fiber *,
    uint64_t *until_ms, const struct report *);

/* sources_catalog.c */
enum outcome sources_load_catalog(struct recovery_run *, struct report *);

/* unlisted.c */
fiber_job source_find_unlisted;
/* If no catalog tells us a primary's files, report the directories that may have more. */
void unlisted_note_partial(struct recovery_run *, const struct walk *);
/* Return true if the entry cannot belong to a workspace. A backup may share its directory. */
bool source_is_foreign(const struct walk *);

/* unseen.c */
/* Fail the run for each unseen backup that the settings let acknowledge a write alone. */
void unseen_warn(struct recovery_run *);
/* Refuse a promotion while any backup is unseen, unless the operator goes on without it. */
enum outcome unseen_refuse(const struct recovery_run *, struct report *);

/* lacking.c: fail a drill if the backups lack changes that no manifest lists. */
void lacking_note(struct recovery_run *);

/* segments.c: as manifest_open(). */
enum outcome segments_read(const struct recovery_source *, struct fiber *, const char *index,
    struct manifest *, struct report *);

/* authenticate.c */
/* Return true if the item's row may count. A row with a wrong MAC is reported. */
bool authenticate_item(struct recovery_run *, struct recovery_source *, const struct item *);
bool authenticate_point(struct recovery_run *, struct recovery_source *, struct fiber *);
/* Return true if the page is authentic, and report the backup if it is not. */
bool authenticate_page(struct recovery_run *, struct recovery_source *, const struct history_page *,
    const struct history_query *);

/* folder_alarms.c */
void alarms_read(struct recovery_run *, struct recovery_source *, struct fiber *);
void alarms_conclude(struct recovery_run *); /* needs the line */

/* kit_search.c */
fiber_job kit_search_read;
bool kit_search_needs_rows(const struct recovery_run *); /* to choose a kit, or for --to */
void kit_search_conclude(const struct recovery_run *);

/* kits.c */
fiber_job kits_read;
void kits_check_keys(struct recovery_run *); /* after the kits */

/* history.c */
enum outcome history_choose(struct recovery_run *, struct report *); /* sets `line` and the bases */
uint64_t history_verified_seq(const struct recovery_run *, const struct recovery_source *);
enum rank history_rank(const struct recovery_run *, unsigned source, uint64_t seq, enum row_role,
    struct view path);
/* Return true if the primary is a disk that an earlier recovery has replaced. */
bool history_has_former_primary(const struct recovery_run *);
bool history_may_lack_older_file(const struct recovery_run *);
void history_conclude(struct recovery_run *); /* sets the destination's marker */

/* earlier.c */
enum outcome earlier_load(struct recovery_run *, struct fiber *, struct report *);
struct history_span earlier_span(const struct recovery_run *, struct recovery_source *);
fiber_job earlier_renew_guard; /* replaces a source's foreign guard, so that the backup goes on */

/* inventory.c. A failure ends the run. */
/* PATHS_LATER holds a recovery's directories or a drill's sample, and yields children first. */
enum path_list { PATHS_ALL, PATHS_SUSPECT, PATHS_LATER };
enum search_scope { AT_PATH, BY_HASH, BY_TIME };
enum { COPIES_MAX = 64 };

struct inventory *inventory_new(struct recovery_run *);
void inventory_free(struct inventory **);
void inventory_forget_rows(struct inventory *);
/* The row carries the client's path, and `at` says where the copy lies. */
void inventory_add_row(struct inventory *, unsigned source, struct message_item, enum row_role,
    enum presence, const char *at);
bool inventory_lists(struct inventory *, const char *path);
/* Advance `path` to the next one of the list. Begin with an empty string. */
bool inventory_next_path(struct inventory *, enum path_list, char path[PATH_BYTES_MAX + 1]);
/* Append the path's candidates, best first. The caller frees each one's `packed`. */
void inventory_candidates(struct inventory *, const char *path, struct bytes *candidates);
/* Find the files that may hold the attempt's content, best first. The caller frees each path. */
size_t inventory_copies(struct inventory *, enum search_scope, const struct attempt *,
    struct copy_address found[COPIES_MAX]);
bool inventory_wants(struct inventory *, const char *path);
bool inventory_wants_below(struct inventory *, const char *path, uint64_t least_seq);
/* Return true if the source has a write at or below the path that the named backup lacks. */
bool inventory_is_ahead(struct inventory *, const struct recovery_source *, const char *path);
void inventory_drop(struct inventory *, const char *path);
void inventory_drop_version(struct inventory *, const char *path, uint64_t seq); /* stays listed */
void inventory_want_version(struct inventory *, const char *path, uint64_t seq); /* as the base */
void inventory_drop_below(struct inventory *, const char *path);
void inventory_add_later(struct inventory *, const char *path);
void inventory_add_suspect(struct inventory *, const char *path, uint64_t seq);
bool inventory_has_suspect(struct inventory *, const char *path, uint64_t seq);
/* What the listing of a promoted backup has shown. */
void inventory_add_entry(struct inventory *, const char *path, const struct entry *);
bool inventory_get_entry(struct inventory *, const char *path, struct entry *);
/* Count all wanted files, and the bytes that go to the primary, including any holes. */
struct amount inventory_measure(struct inventory *, uint64_t *needed_bytes);
/* Add up limits_least_bytes() for these files, until the sum exceeds the room. */
uint64_t inventory_least_bytes(struct inventory *, uint64_t room_bytes);

/* choice.c. The argument is a path, which the job frees. */
fiber_job choice_make;

/* databases.c */
struct text_set;
/* After the choice of a file, drop the versions of its logs that do not fit. `taken` may be NULL. */
void databases_review_logs(const struct attempt *, const struct candidate *all, size_t count,
    const struct candidate *taken);
/* Return true for a log of an earlier time, if its history or its database's has a gap. */
bool databases_doubt_log(struct recovery_run *, const char *path, bool has_gap,
    const struct text_set *gaps);

/* fetch.c. These return true once the content is verified, and the attempt's row is filled in. */
bool fetch_from(struct attempt *, const struct copy_address *);
bool fetch_kept(struct attempt *, unsigned source);
bool fetch_anywhere(struct attempt *);
bool attempt_has_recorded_copy(const struct attempt *);
void attempt_fill_row(struct attempt *); /* sets the row from the version */
/* Take the row's plain hash from a manifest's item, without reading the file. False: read it. */
bool attempt_learn_hash(struct attempt *, const struct item *);

/* destination.c */
enum outcome destination_begin(struct recovery_run *, uint64_t needed_bytes, struct report *);
bool destination_put_file(struct attempt *);
void destination_put_directory(struct attempt *);
void destination_put_missing(struct attempt *);
void destination_remove_row(struct recovery_run *, const char *path);
/* Return true if the primary has something at the path. A failure ends the run. */
bool destination_has(struct recovery_run *, struct fiber *, struct lookup *);
enum outcome destination_finish(struct recovery_run *, struct fiber *, struct report *);

typedef enum outcome walk_callback(struct recovery_run *, struct walk *, struct report *);
enum outcome destination_walk(struct recovery_run *, struct blocking, const char *path,
    walk_callback *, struct report *);

/* placeholders.c. `here` is the lookup of the attempt's path on the primary, with its placeholder. */
bool placeholder_is_wanted(const struct recovery_run *, const char *path, uint64_t size);
bool placeholder_is_right(const struct attempt *, const struct lookup *here);
/* Write a placeholder and return true, if one is wanted and a backup will keep the content. */
bool placeholder_put(struct attempt *, const struct lookup *here);
/* No source has the content. Return true if the primary keeps a placeholder of it. */
bool placeholder_keep_unfilled(struct attempt *, const struct lookup *here);
/* If a recovery point has passed the item without its content, add the version that the backup has. */
void placeholder_add_predecessor(struct recovery_run *, struct recovery_source *, struct fiber *,
    const struct item *);
/* Refuse an earlier time whose versions can get no placeholders, and do not fit. */
enum outcome placeholders_check_space(struct recovery_run *, uint64_t room_bytes, struct report *);

/* aside.c */
/* Set aside whatever lies at the path, except for placeholders, which have no content. */
enum outcome aside_make_way(struct recovery_run *, struct fiber *, const char *path,
    struct report *);
/* Copy the attempt's version to this name. Returns false if it is not found, or is refused. */
bool aside_fetch(struct attempt *, const char *name);
void aside_record(struct recovery_run *, const char *name, uint64_t size); /* as a finding */

/* unreplicated.c */
/* Keep a version of the attempt's path. Returns false if no source has its content. */
bool unreplicated_keep_version(const struct attempt *, const struct candidate *);
/* Record that the attempt's content is lacking. `stand_in` has come back instead; or is NULL. */
void unreplicated_note_lacking(const struct attempt *, const struct candidate *stand_in);
enum outcome unreplicated_conclude(struct recovery_run *, struct fiber *, struct report *);

/* superseded.c. Return true if a backup has the write that these bytes on the primary come from. */
bool superseded_has_file(struct recovery_run *, struct fiber *, const char *path,
    const struct entry *);
bool superseded_has_stage(void *run, struct fiber *, const char *owner, const struct fingerprint *,
    uint64_t mtime_ns);

/* limits.c */
/*
 * Return true if a change is done. A refusal of just this path goes into the attempt, and any other
 * failure ends the run.
 */
bool limits_check(struct attempt *, enum outcome, const struct report *);
/* Refuse the path if it leads to a file of another name in the directory of --to. */
bool limits_refuse_collision(struct attempt *);
void limits_note_refusal(struct attempt *);
/* Return the space that a file is known to need on the destination. */
uint64_t limits_least_bytes(struct recovery_run *, const char *path, uint64_t size);
/* Return false if the files certainly do not fit. If they may not, warn the operator. */
bool limits_may_fit(struct recovery_run *, uint64_t needed_bytes, uint64_t room_bytes);

/* in_place.c */
enum outcome in_place_check(struct recovery_run *, struct report *); /* before any change */
/* Add the backup's files to the inventory. Refuse foreign files, and a disk that is too small. */
enum outcome in_place_list(struct recovery_run *, struct fiber *, uint64_t needed_bytes,
    struct report *);
/* Return true if the manifest vouches for the path. The attempt's row is then complete. */
bool in_place_is_trusted(struct attempt *);
/* Return the name under which a promotion sets a file aside. The caller frees it. */
char *in_place_aside_name(const struct recovery_run *, const char *path);
/* Hide all rows, and take the last walk. Its callback shows each row whose file it finds. */
enum outcome in_place_renew_rows(struct recovery_run *, struct fiber *, walk_callback *,
    struct report *);
void in_place_show_row(struct recovery_run *, const struct walk *);

/* adopted.c */
void adopted_examine(struct recovery_run *); /* sets `adopts` and `rejoins` */
/* Return true if the primary was adopted, and no recovery has read this backup since. */
bool adopted_awaits(const struct recovery_run *, const struct recovery_source *);
/* Return true if, in addition, no server has used the backup since. */
bool adopted_is_after(const struct recovery_run *, const struct recovery_source *);
/* Return true if the primary has a directory or a newer, intact file. The version goes aside. */
bool adopted_keeps_file(struct attempt *, const struct entry *);
void adopted_conclude(struct recovery_run *); /* as the last step */

/* summary.c. `path` or `detail` may be NULL. */
void summary_note(struct recovery_run *, enum note_kind, const char *path, const char *detail);
void summary_warn(struct recovery_run *, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
bool summary_has_faults(const struct summary *);
void summary_open_log(struct recovery_run *);
char *summary_print(const struct recovery_run *); /* JSON; the caller frees the text */
void summary_fini(struct summary *);

#endif
