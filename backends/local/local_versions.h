#ifndef BACKENDS_LOCAL_LOCAL_VERSIONS_H
#define BACKENDS_LOCAL_LOCAL_VERSIONS_H

/*
 * local_versions - keeps files that are replaced, removed or renamed, for `keep_days` days.
 *
 *     /.knarr-versions/2026-05-12.7/default/resources/a.txt/until-TIME_MADE_SIZE_HASH.file
 *                      └─ a day ──┘└─────── the path ─────┘ └───────── a record ─────────┘
 *
 * Before a change, the path gets a record (struct past_record). Until the time of that change,
 *
 *     .file    the path had this file
 *     .head    the path had the first SIZE bytes of the next file: the change was an append
 *     .absent  the path had no file
 *     .lost     the path had a file, whose copy had vanished before the change
 *
 * The file of a path at the time T is the first record after T, or else the present file, unless
 * the file was born after T. The birth is an extended attribute, so a new file needs no record. An
 * absence stands for the birth after a RENAME or a LINK, and where the attribute cannot be set.
 *
 * A record is complete before the change begins. After a crash between the two steps, the file is
 * at its path and in a record, and both give the same answer. The flush of the change covers the
 * record, too. If the record cannot be made, the change fails.
 *
 * The day and MADE come from this machine's clock, so no server can make a version expire. A day
 * has a serial number, which counts the dates on which the place was in use. A day expires as a
 * whole, when both the date and the serial number are more than `keep_days` behind. So a wrong
 * clock costs one day for each wrong date, however wrong the date is. No timer wakes the disk for a
 * new day: the next access adds the days on which the handle was open and idle.
 *
 * The records are complete from the horizon on: the start of the first day, or the time in the name
 * /.knarr-versions/from-NS, which the first use and each prune set.
 *
 *     local_days.c      creates, measures and removes days
 *     local_versions.c  writes records
 *     local_past.c      reads the paths of base/names/past.h
 */

#include "backends/local/local_internal.h"
#include "base/bytes.h"
#include "base/names/past.h"

#define BIRTH_XATTR "user.knarr.at" /* so short that it fits into an inode beside the sums */

struct day {
    uint64_t date; /* days since 1970 */
    uint64_t serial;
    char path[DAY_PATH_BYTES];
};

struct days {
    struct day *at; /* by date; the caller frees the array */
    size_t count;
    uint64_t from_ns; /* in the name from-NS; or 0 */
};

/*
 * List the days. This function and the next return 0, also for a missing directory; or -1 with
 * errno.
 */
int days_read(struct backend *, struct days *);
/* The names in a directory, each with a final NUL. The caller frees the bytes. */
int directory_names(struct backend *, const char *path, struct bytes *);

/* Set backend.day_path to the day of this time. Creates the day, and removes expired days. */
enum outcome days_enter(struct backend *, uint64_t now_ns, struct report *);
/* Like days_enter for the present time, also without a change. Mostly returns at once. */
void days_update(struct backend *);

enum outcome local_versions(struct backend *, struct fiber *, struct old_versions *,
    struct report *);

/*
 * Keep the files that the change will take from their paths. A PUT needs two calls: at the start,
 * and with `is_publishing` before the new file gets its name.
 */
enum outcome versions_record(struct backend *, const struct change *, bool is_publishing,
    struct report *);

/* Give the new file of a PUT its birth. */
enum outcome versions_set_birth(struct backend *, const struct change *, int fd, struct report *);
uint64_t birth_of(const struct backend *, const char *path); /* 0: unknown */
void birth_copy(const struct backend *, int from, int to);

enum outcome past_lookup(struct backend *, struct lookup *, struct report *);
enum outcome past_read(struct backend *, struct reading *, struct report *);
enum outcome past_list(struct backend *, const struct listing *, struct names *, struct report *);

#endif
