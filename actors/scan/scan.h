#ifndef ACTORS_SCAN_SCAN_H
#define ACTORS_SCAN_SCAN_H

/*
 * scan - compares one place with its rows, to find missing, damaged and unknown files. Other
 * systems call this a scrub. It runs in the actor that reads the place: a backup, or the reader for
 * the primary.
 *
 *     the rows, by path ─────┐
 *                            ├──▶ each path: expect, compare, expect again ──▶ SCANNED
 *     the listing, by path ──┘
 *
 * A scan changes no file, needs no lock, and can begin after any path.  A difference counts only if
 * the row is the same before and after the comparison.  The journal turns differences into findings
 * (actors/journal/scans/scans.h).  The scan works in short turns, so its actor goes on.
 *
 * A *partial* scan has a `top`. It looks up that path and its parents, and lists only what is below.
 * It also compares the redirected content of these files, and reports that even if it is right,
 * because only the place knows which content belongs to the tree.
 *
 * The listing of a disk also removes the temporary files that a crash has left.  Links and special
 * files are reported, but never followed or opened.  A client's link is stored as an ordinary file.
 *
 * In a bucket, all directories come from one flat listing.  An object with the expected ETag and
 * size needs no request of its own, unless it was uploaded after its last check.
 */
#include "actors/catalog/catalog.h"
#include "actors/runtime/actor.h"
#include "backends/backend.h"
#include "backends/place/place.h"
#include "transport/verify.h"

enum scan_depth {
    SCAN_EXTRAS, /* only paths without a row */
    SCAN_ENTRIES = VERIFY_ENTRIES,
    SCAN_KEYS = VERIFY_KEYS,
    SCAN_CONTENT = VERIFY_CONTENT,
};

/* What should lie at a path. */
struct expected {
    enum {
        EXPECT_ANYTHING, /* a change is under way, or a copy is optional */
        EXPECT_SKIPPED,  /* like EXPECT_ANYTHING, also for all paths below */
        EXPECT_NOTHING,
        EXPECT_DIRECTORY,
        EXPECT_FILE,
        EXPECT_VERSION, /* the content of a kept version */
    } kind;
    uint64_t position;
    struct fingerprint content;   /* without a hash, any readable file is right; time 0: any time */
    struct checked_object object; /* with that content */
    uint32_t mode;                /* 0: any mode */
    enum { ANY_ATTRIBUTES, SAME_LENGTH, SAME_ATTRIBUTES } compares;
    struct attributes attributes;
    bool is_encrypted;   /* `content` may describe encrypted bytes */
    bool is_uncounted;   /* redirected content that no file needs, or that its own path has, too */
    bool may_be_longer;  /* after a torn append */
    bool is_placeholder; /* the primary needs no more than that */
    bool is_explained;   /* as in SEEN */
    char origin[PATH_BYTES_MAX + 1]; /* of a version; or "" */
    /* Of the row's redirected content; or "". */
    char content_path[sizeof REDIRECTED_DIRECTORY + NAME_BYTES_MAX + 1];
};

/* The actor's part. */
struct scan_source {
    struct host *host;
    struct blocking place; /* without a fiber */
    bool has_directories;  /* a missing directory is a difference */
    bool learns_etags; /* another ETag is no difference; the report has those of right objects */
    size_t width;      /* files at once, in a bucket */
    void *owner;
    /* Append some paths that have rows, each with a NUL.  No path: the end. */
    enum outcome (
        *paths)(void *owner, struct fiber *, const char *after, struct bytes *, struct report *);
    enum outcome (
        *expect)(void *owner, struct fiber *, const char *path, struct expected *, struct report *);
    void (*post)(void *owner, const struct message *, struct body *take);
    /* A version is missing. The actor may drop it before the scan asks again. Only a backup. */
    void (*miss_version)(void *owner, struct fiber *, const char *path);
};

struct scanner;

/* Begin, continue or end a scan.  Start with NULL. */
void scanner_control(struct scanner **, const struct scan_source *, const struct message_scan *);
void scanner_work(struct scanner *);  /* at the end of each turn; accepts NULL */
void scanner_stop(struct scanner **); /* before the handle closes */

#endif
