#ifndef TESTS_SIM_DISK_DISK_INTERNAL_H
#define TESTS_SIM_DISK_DISK_INTERNAL_H

/*
 * disk_internal - shared definitions of the simulated disk.
 *
 *     disk_nodes.c    bytes and names: the visible state and the durable state
 *     disk_paths.c    descriptors, paths, and the faults of every call
 *     disk_bytes.c    calls on the bytes of a file, and syncs
 *     disk_names.c    calls on names
 *     disk.c          the table of calls
 */

#include "tests/sim/disk/disk.h"

#include <stddef.h>

enum { FD_FIRST = 1000, FDS = 2048 };
enum { CALL_NS = 2000, NAME_BYTES = 256 };
enum { PAGE_BYTES = 4096, SECTOR_BYTES = 512, NODES_MAX = 1 << 16, CHANGES_MAX = 1 << 16 };

/* NULL means zeros.  The durable bytes (`durable`) are read-only: the next write makes a copy. */
struct page {
    const unsigned char *durable;
    unsigned char *visible;
    bool is_own;  /* `visible` is not durable, and has its own memory */
    bool is_lost; /* dropped by a failed sync: no sync writes the page until the next write */
};

struct inode {
    uint64_t size;
    mode_t mode;
    struct timespec mtime, ctime;
    struct view attributes,
        sums; /* extended attributes; `at` may be NULL; never changed in place */
};

struct name {
    struct name *prev, *next;
    struct node *node;
    char *text;
};

struct node {
    unsigned number, device;
    unsigned links;
    bool has_unseen_loss; /* by a failed syncfs: the next sync of the node reports the loss */
    struct inode visible, durable;
    struct page *pages;
    size_t page_capacity;
    struct name *names, *durable_names; /* of a directory */
    char *path;                         /* the path at creation, for messages */
};

/* A name in a directory; NULL: nowhere. */
struct slot {
    struct node *directory;
    char *text;
};

struct name_change {
    struct node *node;
    struct slot from, to;
    bool is_chosen;
};

struct disks {
    struct device devices[DEVICES_MAX];
    struct node *nodes[NODES_MAX];
    unsigned node_count;
    struct name_change changes[CHANGES_MAX]; /* of names, not yet durable, in order */
    size_t change_count;
    struct random *random;
    struct node *root;
    unsigned char *free_pages; /* a free page starts with a pointer to the next page */
    uint64_t tick;             /* makes file times differ */
};

extern struct disks *disks;

/* Create a file or a directory.  A file with the name "" is in no directory yet. */
struct node *disk_node_new(struct node *parent, const char *name, mode_t mode);
bool node_is_directory(const struct node *);
struct name *names_find(struct name *first, const char *text);

/* Create, move or remove a name.  The change is visible, but not durable. */
void names_change(struct node *, struct slot from, struct slot to);

void node_read(const struct node *, void *into, size_t bytes, uint64_t offset);
void node_write(struct node *, const void *from, size_t bytes, uint64_t offset);
void node_touch(struct node *);
void node_resize(struct node *, uint64_t size);

void node_sync(struct node *, bool has_attributes);
void node_evict_lost(struct node *); /* reads then show what a failed sync has lost */
bool node_drop(struct node *);       /* after a failed sync of the node; true: pages are lost */
void names_sync(const struct node *directory);
void device_sync(unsigned device);
void device_drop(unsigned device);

/* Return the descriptor's node.  End the program if the descriptor is not open. */
struct node *disk_node(int fd);
/* Find the node at a path, the directory of the last part, and the last part ("." if none). */
struct node *disk_lookup(int fd, const char *path, struct node **directory, char last[NAME_BYTES]);
int disk_fail(int error); /* sets errno and returns -1 */
/*
 * Return true if a sync has dropped data on the file's device.  Each descriptor reports the loss
 * once.
 */
bool disk_reports_loss(int fd);

void disk_take_time(const struct node *, uint64_t ns);
/*
 * Return true if a fault strikes a change.  Call before any change.  The machine may crash here, or
 * the call may fail.
 */
bool disk_refuses(const struct node *, const char *call, const char *name);
bool disk_has_space(const struct node *, uint64_t bytes);
/* Return the node's device during a fault; otherwise a healthy device. */
const struct device *disk_device(const struct node *);

int sim_openat(int fd, const char *path, int flags, mode_t mode);
int sim_close(int fd);
int sim_lock(int fd, int how);
ssize_t sim_pread(int fd, void *into, size_t bytes, off_t offset);
ssize_t sim_pwrite(int fd, const void *from, size_t bytes, off_t offset);
ssize_t sim_pwritev(int fd, const struct iovec *from, int count, off_t offset);
int sim_clone_range(int from, int to, off_t offset, size_t bytes);
ssize_t sim_copy(int from, off_t *from_offset, int to, off_t *to_offset, size_t bytes);
int sim_truncate(int fd, off_t bytes);
int sim_allocate(int fd, off_t offset, off_t bytes);
int sim_writeout(int fd, off_t offset, off_t bytes, enum writeout how);
int sim_datasync(int fd);
int sim_sync(int fd);
int sim_syncfs(int fd);
int sim_stat(int fd, struct stat *found);
int sim_statat(int fd, const char *path, struct stat *found);
int sim_mkdirat(int fd, const char *path, mode_t mode);
int sim_renameat(int from_fd, const char *from, int to_fd, const char *to);
int sim_linkat(int from_fd, const char *from, int to_fd, const char *to);
int sim_unlinkat(int fd, const char *path, int flags);
int sim_chmod(int fd, mode_t mode);
int sim_utimens(int fd, const struct timespec times[2]);
ssize_t sim_getxattr(int fd, const char *name, void *into, size_t capacity);
int sim_setxattr(int fd, const char *name, const void *from, size_t bytes);
int sim_space(int fd, struct statvfs *found);
void sim_list_end(void **stream);
int sim_list(int fd, void **opened, const char **name, unsigned char *type);

#endif
