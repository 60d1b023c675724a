#ifndef CONF_PLACES_H
#define CONF_PLACES_H

/*
 * places - turns the paths in ov.conf into absolute ones, and finds out whether two directories
 * overlap or share a disk.
 *
 * A backup inside the directory of the primary or of another backup would copy itself or be
 * overwritten. A comparison of the given paths is not enough: there are symbolic links, "..",
 * relative paths and bind mounts, and a directory may not exist yet. So two properties are
 * compared:
 *
 *     the names without symbolic links
 *     the positions in the file systems, according to the mount table
 *
 * Every command reads the configuration, and must not hang if a backup is on a dead NFS server. So
 * links are followed only on the file systems of "/" and of the workspace, which the server always
 * needs. Other file systems are not accessed.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct resolved_path {
    char *name;             /* without symbolic links */
    char *mounted;          /* "/8:1/data/viking": the device, and the path in its file system */
    bool is_in_cloud_mount; /* which may confirm a file that is only in its local cache */
};

/*
 * Resolve an absolute path.  `home` is the workspace, or another directory on a file system that
 * responds.
 */
void resolved_path_init(struct resolved_path *, const char *path, const char *home);
void resolved_path_fini(struct resolved_path *);

enum relation { APART, SAME, INSIDE, AROUND }; /* INSIDE: the first is inside the second */

enum relation resolved_path_compare(const struct resolved_path *, const struct resolved_path *);

/* Return true if both paths are on the same disk, also on two of its partitions. */
bool resolved_path_shares_disk(const struct resolved_path *, const struct resolved_path *);

/*
 * Return true if other users can pass through all directories down to this one, and its mount lets
 * them in. This accesses the directory's file system.
 */
bool places_is_public(const char *directory);

/*
 * Return the absolute path for a path in a configuration, on the heap. "~" and "~user" are home
 * directories. Relative paths start at the working directory. NULL if the home directory does not
 * exist.
 */
char *places_absolute(const char *path);

bool places_exists(const char *path); /* does not follow a link; false: see errno */

#define SERVICE_CONF "/etc/openviking/ov.conf"
#define SERVICE_KEY_FILE "/etc/knarr/root/master.key"

/*
 * Like places_absolute(), for a path in the configuration `file`. In the configuration of the
 * system service, "~" and relative paths start at the directory of the service. So clients find the
 * server, whatever their user and working directory.
 */
char *places_given(const char *file, const char *path);

char *places_below(const char *directory, const char *path); /* "/data", "a/b": "/data/a/b" */

#define PRIMARY_DIR "primary_dir"                    /* in storage.agfs.knarr */
char *places_default_primary(const char *workspace); /* without that setting */

/* Return the directory of a local backup whose configuration names no directory. */
char *places_default_backup(const char *workspace, const char *name);

/* ---- the mount table ------------------------------------------------------------------------- */

struct mount {
    char *device;    /* "8:1" */
    char *root;      /* the mounted directory of the file system */
    char *point;     /* the mount point */
    char *type;      /* "ext4", "fuse.mergerfs" */
    bool is_private; /* FUSE without allow_other admits one user, whatever its modes say */
};

struct mounts {
    struct mount *at;
    size_t count;
};

void mounts_read(struct mounts *);
/*
 * Return the mount of a path without links. NULL: the path is in a chroot that is no mount point.
 */
const struct mount *mounts_find(const struct mounts *, const char *path);
void mounts_free(struct mounts *);
/*
 * Return the number of leading names in a directory's path that lead to the top of its file system; 0 for
 * that of "/". The mount table would not do, because a service's sandbox has mounts of its own.
 */
uint64_t places_disk_depth(const char *directory);

/*
 * Return a path without links, ".", ".." and empty parts, on the heap. Missing directories stay in
 * the path. Links are followed only on the file systems of "/" and `home`. `home` must not contain
 * links.
 */
char *mounts_resolve(const struct mounts *, const char *path, const char *home);

/*
 * Return true if a different user runs the server of this workspace, so this user can only be a
 * client.
 */
bool places_has_other_owner(const char *workspace);

#endif
