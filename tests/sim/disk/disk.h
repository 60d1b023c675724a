#ifndef TESTS_SIM_DISK_DISK_H
#define TESTS_SIM_DISK_DISK_H

/*
 * disk - simulated disks with page caches. A disk can lose unsynced changes.
 *
 * The first part of a path names the device: /d0, /d1, ... Programs see the cache. Changes become
 * durable as follows:
 *
 *     bytes    in sectors of 512; with a datasync or a sync of the file
 *     size     like bytes
 *     mode     and times: with a sync
 *     names    created, linked, removed, renamed: with a sync of an affected directory,
 *              together with the earlier changes that the change depends on
 *
 * A power cut keeps any subset of the other changes: each sector separately, and each change of
 * names with its dependencies. Pages are also written back at random times, so a sector may keep an
 * intermediate content. On an `ordered` device, changes of names become durable in order, and any
 * sync includes all these changes, as on ext4 and XFS.
 */

#include "base/disk.h"
#include "base/view.h"
#include "tests/sim/runtime/random.h"

#include <stdint.h>

enum { DEVICES_MAX = 8 };

struct device {
    bool is_ordered;
    uint64_t used_bytes;
    uint64_t bad_until_ns;           /* the end of the faults below */
    const char *bad_part;            /* only paths with this substring have faults; or NULL */
    uint64_t capacity_bytes;         /* 0 is unlimited */
    unsigned errors_per_mille;       /* changes that fail with EIO */
    const char *failing_name;        /* all changes of files with this name do; or NULL */
    unsigned denied_per_mille;       /* changes that fail with EACCES */
    unsigned failed_syncs_per_mille; /* syncs that fail and drop the pages */
    unsigned losses;                 /* the number of failed syncs that dropped pages */
    unsigned short_per_mille;        /* partial writes */
    uint64_t slow_ns;                /* the extra time of each call */
    uint64_t slow_removal_ns;        /* the extra time of each DELETE in a bucket */
    bool has_late_uploads;           /* a bucket gets each copy only after the sender gave up */
    uint64_t hangs_until_ns;         /* calls block until this time */
};

extern const struct disk sim_disk;

void sim_disk_new(struct random *);
struct device *sim_device(unsigned number);

/* Cut and restore the power of a device. DEVICES_MAX means every device. */
void sim_disk_cut(unsigned device);
/* Just before a cut: of all pending changes to names, the device keeps only the last one. */
void sim_disk_keep_last_name(unsigned device);
/* Close the descriptors of a machine whose program has ended. */
void sim_disk_release(unsigned machine);
void sim_disk_sync_all(void); /* makes every change durable */

/* Append the file's bytes to `content`. False if the file does not exist. */
struct bytes;
bool sim_disk_read(const char *path, struct bytes *content);
struct view sim_disk_xattr(const char *path); /* empty if the file has none */

/* Take a snapshot of a directory, as tests/history/snapshot.h does for real directories. */
struct snapshot;
void sim_disk_snapshot(struct snapshot *, const char *directory);

/* An optional hook for tests, called for every attempted change. */
extern void (*sim_disk_at_change)(const char *call, const char *path);
/* A hook that receives the duration of a call. */
extern void (*sim_disk_took)(uint64_t ns);

#endif
