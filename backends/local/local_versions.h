#ifndef BACKENDS_LOCAL_LOCAL_VERSIONS_H
#define BACKENDS_LOCAL_LOCAL_VERSIONS_H

/*
 * local_versions - keeps files that are replaced, removed or renamed, for `keep_days` days.
 *
 *     /.knarr-versions/2026-05-12.7/default/resources/a.txt/until-10.02.03.000000000
 *                      └─ a day ──┘└─────── the path ─────┘ └────── a record ──────┘
 *
 * Before a change takes a file from its path, the file gets a second name: a record. The name says
 * until when (UTC) the file was at the path. An empty record that ends in ".absent" says that the
 * path had no file until then; RENAME and LINK write such records for their targets.
 *
 * The file of a path at the time T is the first record after T, or else the present file. A file
 * with a modification time after T did not exist yet. So a new file needs no record.
 *
 * A record is complete before the change begins. After a crash between the two steps, the file is
 * at its path and in a record, and both give the same answer. The flush of the change covers the
 * record, too. If the record cannot be made, the change fails.
 *
 * A day has a serial number, which counts the dates on which the place was in use. A day expires as
 * a whole, when both the date and the serial number are more than `keep_days` behind. So a wrong
 * clock costs one day for each wrong date, however wrong the date is.
 *
 *     local_days.c      creates and removes days
 *     local_versions.c  writes records
 *     local_past.c      reads the paths of base/names/past.h
 */

#include "backends/local/local_internal.h"
#include "base/bytes.h"

#define VERSIONS "/" INTERNAL_PREFIX "-versions"
#define ABSENT ".absent"
#define NS_PER_DAY (86400 * UINT64_C(1000000000))

enum { RECORD_NAME_BYTES = 32 };

struct day {
    uint64_t date; /* days since 1970 */
    uint64_t serial;
    char path[DAY_PATH_BYTES];
};

struct days {
    struct day *at; /* by date; the caller frees the array */
    size_t count;
};

/* These functions return 0, or -1 with errno. A missing directory counts as empty. */
int days_read(struct backend *, struct days *);
/* The names in a directory, each with a final NUL. The caller frees the bytes. */
int directory_names(struct backend *, const char *path, struct bytes *);

/* Set backend.day_path to the day of this time. Creates the day, and removes expired days. */
enum outcome days_enter(struct backend *, uint64_t now_ns, struct report *);
/* Like days_enter for the present time, also without a change. Mostly returns at once. */
void days_tend(struct backend *);

/* The time in the name of a record, in ns since the start of the day. False: no record. */
bool record_time(const char *name, uint64_t *ns);

/*
 * Keep the files that the change will take from their paths. A PUT needs two calls: at the start,
 * and with `is_placing` before the new file gets its name.
 */
enum outcome versions_keep(struct backend *, const struct change *, bool is_placing,
    struct report *);

/* Open the file of a path of the past, or a directory. `flags` are as in openat(). */
enum outcome past_open(struct backend *, const char *path, int flags, int *fd, struct report *);
/* The record for a path of the past, or NULL; the caller frees it. Returns 0, or -1 with errno. */
int past_record(struct backend *, const char *path, char **record);
enum outcome past_list(struct backend *, const struct listing *, struct names *, struct report *);

#endif
