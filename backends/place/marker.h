#ifndef BACKENDS_PLACE_MARKER_H
#define BACKENDS_PLACE_MARKER_H

/*
 * marker - reads, writes and compares the text file /.knarr-place, which users know as the ID file.
 * It says which server owns a place, and which changes the place has had. ownership.h decides from
 * it whether a server may use the place.
 *
 *     6d0d3c1e-8f5a-4c1e-9a55-0d6a1f6a2b10          the place's own id
 *     format 2                                      of the marker, and of knarr's other files here
 *     workspace 2b7e1516-28ae-4d2a-abf7-158809cf4f3c
 *     role backup cold                              or: role primary
 *     only-served                                   in a narrow backup; see below
 *     escaped #%+?@                                 in a backup: how its names are spelled
 *     seq 4711                                      the highest change that the place has
 *     used 1766440000 db1:/srv/knarr                when, and by which workspace
 *     promoted 1766430000                     a server with a lower number has been replaced
 *     demoted 4690                            in a former primary; see below
 *     lost 4294967297                         in a lost primary; see below
 *     encrypted 1766420000000000000 9f3c5a7e1b2d4c61  in a backup: when `key encrypt` ended; a MAC
 *     life 8a1f0c2299d3b5e7 120                     oldest first
 *     life 51c07be2d4a9f301 4700 4712 4709          the same, after a recovery
 *
 * A `life` line records one *run* of the server, from its start to its end: a random id, and the
 * seq of the last change before that run. The run is added to the primary's marker before its first
 * change. Once that marker is durable, a backup's marker gets a copy of the list when the place is
 * opened. So two markers show which place is *ahead*, that is, has changes that the other lacks. A
 * recovery cuts each run off at the first change that did not come back, which is the line's second
 * seq. So a backup that the recovery could not read is ahead if it has later changes.
 *
 * The third seq stands in for the rows of removed paths (tombstones) that were lost with the
 * catalog. A recovery starts from a complete state of the primary, here the one after change 4708.
 * If an older file is not part of that state, a client has removed it. Its absence is then
 * *explained*, and a backup that still has the file need not raise an alarm. The markers carry this
 * number from one recovery to the next. It exceeds the second seq only if the catalog has survived;
 * see marker_lacks_tombstones().
 *
 * `demoted` is the first change that a former primary has not made as the primary. It warns that no
 * manifest describes the files yet, although the place may have one from an earlier time as a
 * backup. The line goes once the place has been compared with all rows.
 *
 * `lost` says that the place was a primary which another one has replaced after a loss, so it may
 * have acknowledged writes that no backup got. The number is the first change after that loss. The
 * line stays until those files are rescued. We keep it here, because the catalog might not survive
 * a second loss.
 *
 * `only-served` says that the place is a narrow backup (conf/served.h), so the absence of a file
 * means nothing. The line never comes or goes, because it also holds for the place's history.
 *
 * A bucket escapes some characters of its names (base/bucket/escaping.h), and a disk escapes none.
 * People copy one into the other, so the marker says which spelling the files have.
 *
 * A backup in a bucket raises `seq` without rewriting the marker; see seq_name.h.
 *
 * A place in memory has only the id. A reader never touches a place in a format that it does not
 * know. It ignores unknown lines, and drops them with its next write, so a new line that must
 * survive needs a new format.
 */

#include "backends/place/seq_name.h"

#define PLACE_MARKER_NAME INTERNAL_PREFIX "-place"
#define PLACE_MARKER "/" PLACE_MARKER_NAME

enum {
    MARKER_FORMAT = 2,   /* a program that knows only 1 would let the months expire */
    PLACE_ID_BYTES = 37, /* a uuid and the NUL */
    MARKER_NAME_BYTES = 129,
    MARKER_USER_BYTES = 256,
    MARKER_ESCAPED_BYTES = 96, /* all printable ASCII characters */
    MARKER_TEXT_BYTES = 45056,
    MARKER_RUNS_MAX = 512,
};

/* A `life` line. */
struct server_run {
    uint64_t id;
    uint64_t since; /* the last change before this run */
    uint64_t until; /* the first change that a recovery did not bring back; 0: no recovery */
    /*
     * The catalog after this run explains only the absence of files that are older than this seq.
     * 0: it has lost no tombstones.
     */
    uint64_t explained_until;
};

/* As `demoted_seq`: the place was the primary of a lost server, and may have any changes. */
#define DEMOTED_UNKNOWN ((uint64_t) INT64_MAX)

struct marker {
    uint64_t format;                /* as parsed; marker_print() always writes MARKER_FORMAT */
    char id[PLACE_ID_BYTES];        /* "": the place has no marker */
    char workspace[PLACE_ID_BYTES]; /* "": the place or its primary is in memory */
    char name[MARKER_NAME_BYTES];   /* of the backup; "": the primary */
    bool is_narrow, has_escaped;
    char escaped[MARKER_ESCAPED_BYTES];
    uint64_t seq;
    struct seq_name name_of_seq;        /* if that has raised `seq` */
    uint64_t promoted_s;                /* a server with a lower number is replaced */
    uint64_t demoted_seq, lost_seq;     /* or 0 */
    uint64_t plain_until_ns, plain_mac; /* the `encrypted` line, see mac_of_plain_time(); or 0 */
    uint64_t used_s;                    /* seconds since 1970 */
    char used_by[MARKER_USER_BYTES];    /* HOST:PATH of the workspace */
    size_t run_count;
    struct server_run runs[MARKER_RUNS_MAX];
};

/* Parse any bytes, and ignore invalid parts. An unknown format leaves the other fields empty. */
void marker_parse(struct marker *, struct view text);
/* Fail if the marker has a format that this version does not know. `place` is for the report. */
enum outcome marker_check_format(const struct marker *, const char *place, struct report *);
/* Returns the length of the text. */
size_t marker_print(const struct marker *, char text[MARKER_TEXT_BYTES]);

uint64_t marker_tag(struct view text); /* for the names that add to this text */
/* Raise the `seq` of a marker that was parsed from this text, if the place has a name for it. */
enum outcome marker_add_seq(struct blocking, struct marker *, struct view text, struct report *);
/* Read the marker and its seq, without a fiber. Without a marker: DONE, and the id is empty. */
enum outcome marker_read(const struct backend_kind *, struct backend *, const char *place,
    struct marker *, struct report *);
/* Write the marker. The marker is durable after the next flush. */
enum outcome marker_write(const struct backend_kind *, struct backend *, const struct marker *,
    struct report *);

/* Let the bucket spell names as its marker says. `bucket` may be NULL. */
void marker_apply_escaping(const struct marker *, struct bucket *);
void marker_set_escaped(struct marker *, const char *escaped);

enum outcome marker_make_id(char id[PLACE_ID_BYTES], struct report *);
/* Append a run. A full list drops its oldest run. */
void marker_add_run(struct marker *, struct server_run);
/* NULL: the id is not in the list. */
const struct server_run *marker_find_run(const struct marker *, uint64_t id);
const struct server_run *marker_last_run(const struct marker *); /* or NULL */
/* True if the history in the first marker has every change that the other place may have. */
bool marker_includes(const struct marker *, const struct marker *other);
/* Return the first change of this history after the last run that both have, or DEMOTED_UNKNOWN. */
uint64_t marker_first_seq_after(const struct marker *, const struct marker *other);
/*
 * True if the place has gone on as the primary after this change, and has not been compared since.
 */
bool marker_was_primary_after(const struct marker *, uint64_t seq);

enum { NOTHING_EXPLAINED = 1 }; /* the lowest `explained_until` */

/* Lower the run's `explained_until` to this value, unless the value is 0. */
void run_limit_explained(struct server_run *, uint64_t until);
/*
 * Return the lowest `explained_until` of the catalogs that began after the change `seq`, or
 * UINT64_MAX. `skips_last`: apart from the newest of them.
 */
uint64_t marker_explained_until(const struct marker *, uint64_t seq, bool skips_last);
/*
 * Return true if a recovery without the catalog lies between these two changes, and has brought
 * back changes after the first one. A backup that had only reached the first never gets their
 * tombstones.
 */
bool marker_lacks_tombstones(const struct marker *, uint64_t after_seq, uint64_t until_seq);

#endif
