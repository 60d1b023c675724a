#include "client/mirror/local_source.h"

#include "base/clock.h"
#include "base/disk.h"
#include "base/hex.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/system/nofollow.h"
#include "client/batch.h"
#include "client/put.h"
#include "client/session.h"
#include "client/tree/local.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

enum {
    BLOCK_BYTES = 1 << 16,
    SERVERS_MAX = 4, /* for one upload */
    TICK_MS = 20,    /* two writes within a tick of the kernel's clock may get the same time */
    COARSE_TICK_MS = 2000, /* of a file system with whole seconds */
    WRITEBACK_MS = 60000,  /* after this time, a write through mmap() sets the time again */
};

/* Return true if the next write changes the stamp. Only a file without a writer grants a lease. */
static bool
has_reliable_stamp(int fd, const struct stat *about)
{
    const int64_t age_ms = (int64_t) (clock_wall_ns() - mtime_of(&about->st_ctim)) / 1000000;

    if (age_ms > WRITEBACK_MS)
        return true;
    return age_ms > (about->st_ctim.tv_nsec ? TICK_MS : COARSE_TICK_MS) &&
        fcntl(fd, F_SETSIG, SIGURG) == 0 && /* the default, SIGIO, would end the program */
        fcntl(fd, F_SETLEASE, F_RDLCK) == 0 && fcntl(fd, F_SETLEASE, F_UNLCK) == 0;
}

/*
 * Return true for a file in /proc or /sys, which may give other bytes at each read.  Such file
 * systems have no blocks.
 */
static bool
is_generated(int fd, const struct stat *about)
{
    struct statfs system;

    return about->st_blocks == 0 && fstatfs(fd, &system) == 0 && system.f_blocks == 0;
}

static XXH3_state_t *
sum_new(void)
{
    XXH3_state_t *sum = XXH3_createState();

    if (!sum)
        abort();
    XXH3_64bits_reset(sum);
    return sum;
}

static bool
source_init(struct local_source *self, const char *name, int take_fd)
{
    struct stat about = { .st_mode = 0 };
    bool is_stdin = strcmp(name, "-") == 0;

    *self = (struct local_source){ .name = name, .size = KNARR_SIZE_UNKNOWN };
    self->fd = take_fd;
    if (self->fd < 0)
        return false;
    if (fstat(self->fd, &about) == 0 && S_ISDIR(about.st_mode)) {
        source_close(self);
        errno = EISDIR;
        return false;
    }
    if (S_ISREG(about.st_mode) && !is_generated(self->fd, &about)) {
        self->stamp = has_reliable_stamp(self->fd, &about) ? local_stamp(&about) : 0;
        self->start = self->offset = lseek(self->fd, 0, SEEK_CUR);
        self->sum = sum_new();
    }
    if (!is_stdin && S_ISREG(about.st_mode)) {
        if (about.st_size > BLOCK_BYTES)
            self->size = (uint64_t) about.st_size;
        self->found = about;
    }
    return true;
}

bool
source_open(struct local_source *self, const char *name)
{
    return source_init(self, name,
        strcmp(name, "-") == 0 ? STDIN_FILENO : nofollow_open_typed(name, O_RDONLY));
}

bool
source_open_in_tree(struct local_source *self, struct tree_file file)
{
    return source_init(self, file.path, nofollow_open_file(file.top_fd, file.below));
}

bool
source_open_settled(struct local_source *self, const char *name, int fd)
{
    if (!source_init(self, name, fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1)))
        return false;
    self->stamp = local_stamp(&self->found);
    self->start = self->offset = 0;
    return true;
}

void
source_close(struct local_source *self)
{
    if (self->fd != STDIN_FILENO)
        close(self->fd);
    else if (self->sum) /* the shell may share the position */
        lseek(self->fd, self->offset, SEEK_SET);
    self->fd = STDIN_FILENO;
    XXH3_freeState(self->sum);
    self->sum = NULL;
    content_hash_free(&self->hash);
}

static size_t
block_of(uint64_t left)
{
    return left < BLOCK_BYTES ? (size_t) left : BLOCK_BYTES;
}

static bool
reads_the_same(const struct local_source *self)
{
    XXH3_state_t *sum = sum_new();
    char bytes[BLOCK_BYTES];
    ssize_t got = 1;
    bool is_same;

    for (off_t at = self->start; at < self->offset && got > 0; at += got) {
        got = disk->pread(self->fd, bytes, block_of((uint64_t) (self->offset - at)), at);
        XXH3_64bits_update(sum, bytes, got > 0 ? (size_t) got : 0);
    }
    is_same = XXH3_64bits_digest(sum) == XXH3_64bits_digest(self->sum);
    XXH3_freeState(sum);
    return is_same;
}

/* Return true if a write has changed the bytes that were read.  Call after the last read. */
static bool
is_torn(const struct local_source *self)
{
    struct stat now;

    if (fstat(self->fd, &now) != 0 ||
        (self->size != KNARR_SIZE_UNKNOWN && self->size != (uint64_t) self->offset))
        return true;
    if (local_stamp(&now) == self->stamp)
        return false;
    if (!reads_the_same(self))
        return true;
    if (now.st_size > self->offset)
        frontend_notice(self->frontend, "%s grew while it was read; the copy ends after %jd bytes",
            self->name, (intmax_t) self->offset);
    return false;
}

static ssize_t
read_next(struct local_source *self, void *into, size_t capacity)
{
    ssize_t got;

    do {
        got = self->sum ? disk->pread(self->fd, into, capacity, self->offset)
                        : read(self->fd, into, capacity);
    } while (got < 0 && errno == EINTR);
    if (got < 0) {
        self->error = errno;
        return got;
    }
    self->offset += got;
    if (self->sum)
        XXH3_64bits_update(self->sum, into, (size_t) got);
    if (self->hash)
        content_hash_add(self->hash, into, (size_t) got);
    return got;
}

static ssize_t
read_checked(struct local_source *self, void *into, size_t capacity)
{
    const ssize_t got = read_next(self, into, capacity);

    if (self->sum && (got == 0 || (uint64_t) self->offset == self->size))
        self->is_torn = is_torn(self) || (self->confirm && !self->confirm(self->context));
    return self->is_torn || (self->is_cancelled && *self->is_cancelled) ? -1 : got;
}

static ssize_t
read_more(void *context, void *into, size_t capacity)
{
    struct local_source *self = context;
    const ssize_t got = read_checked(self, into, capacity);

    if (got > 0)
        frontend_count(self->frontend, 0, (uint64_t) got);
    return got;
}

void *
source_read_small(struct local_source *self, size_t *length)
{
    const bool has_size = self->size != KNARR_SIZE_UNKNOWN;
    const uint64_t capacity = has_size ? self->size - (uint64_t) self->offset : BLOCK_BYTES + 1;
    char *bytes;
    ssize_t got;

    if (capacity > BATCH_FILE_BYTES)
        return NULL;
    bytes = memory_resize(NULL, (size_t) capacity);
    *length = 0;
    do {
        got = read_checked(self, bytes + *length, (size_t) capacity - *length);
        *length += got > 0 ? (size_t) got : 0;
    } while (got > 0 && *length < capacity);
    if (got == 0 || (got > 0 && has_size))
        return memory_resize(bytes, *length + 1);
    free(bytes);
    return NULL;
}

static void
start_again(struct local_source *self)
{
    self->offset = self->start;
    self->is_torn = false;
    content_hash_free(&self->hash);
    XXH3_64bits_reset(self->sum);
}

/*
 * Return true if an interrupted upload may start again at the next server.  A cluster's lost leader
 * may have stored the file, so then only a plain replacement can be repeated.
 */
static bool
goes_to_next_server(const struct local_source *self, const struct knarr *knarr,
    const struct knarr_write_options *write_options, const struct knarr_result *result)
{
    const bool has_lost_leader =
        strcmp(result->cause, cause_name(CAUSE_NETWORK)) == 0 && knarr->nodes;
    const bool can_rewind = self->sum && self->offset > self->start && !self->hash;
    const bool is_idempotent = write_options->how == KNARR_REPLACE && write_options->version == 0;

    return can_rewind && (put_may_start_again(knarr, result) || (has_lost_leader && is_idempotent));
}

enum knarr_outcome
source_put(struct local_source *self, struct knarr *knarr, const char *uri,
    const struct knarr_write_options *write_options, struct knarr_result *result)
{
    const uint64_t left =
        self->size - (self->size == KNARR_SIZE_UNKNOWN ? 0 : (uint64_t) self->offset);
    const int whole_fd = self->offset == 0 ? self->fd : -1;

    put_file(knarr, uri, whole_fd, left, self->terms, read_more, self, write_options, result);
    for (int i = 1; i < SERVERS_MAX && goes_to_next_server(self, knarr, write_options, result);
         i++) {
        knarr_result_clear(result);
        start_again(self);
        put_file(knarr, uri, whole_fd, left, self->terms, read_more, self, write_options, result);
    }
    if (self->error)
        return local_refuse(result, self->name, "read", self->error);
    if (self->is_torn) {
        snprintf(result->code, sizeof result->code, "%s", cause_code(CAUSE_CONFLICT));
        snprintf(result->reason, sizeof result->reason,
            "%s changed while it was read, and is not sent; stop the program that writes the file, "
            "or send a snapshot",
            self->name);
    }
    return result->outcome;
}

void
source_print_hash(const struct local_source *self, char text[SOURCE_HASH_BYTES])
{
    uint8_t hash[CONTENT_HASH_BYTES];

    content_hash_result(self->hash, hash);
    hex_write(text, hash, sizeof hash);
}

static bool
has_hash(const struct local_source *self, const char *wanted)
{
    char text[SOURCE_HASH_BYTES];

    source_print_hash(self, text);
    return strcmp(text, wanted) == 0;
}

bool
source_starts_with(struct local_source *self, uint64_t size, const char *hash)
{
    char bytes[BLOCK_BYTES];

    self->hash = content_hash_new();
    while ((uint64_t) self->offset < size)
        if (!*hash || read_next(self, bytes, block_of(size - (uint64_t) self->offset)) <= 0)
            return false;
    return has_hash(self, hash);
}

/* An append would fill such a hole with zeros, in every place. */
static bool
has_hole_after(const struct local_source *self, uint64_t offset)
{
    const off_t hole = lseek(self->fd, (off_t) offset, SEEK_HOLE);

    return hole >= 0 && (uint64_t) hole < self->size;
}

static bool
copy_entry(void *into, const struct knarr_entry *entry)
{
    *(struct knarr_entry *) into = *entry;
    return true;
}

bool
source_skip_stored(struct local_source *self, struct knarr *knarr, const char *uri,
    struct knarr_write_options *write_options)
{
    struct knarr_entry head = { .size = 0 };
    struct knarr_result result;

    if (self->size == KNARR_SIZE_UNKNOWN || !self->sum)
        return false;
    knarr_describe(knarr, uri, copy_entry, &head, &result);
    knarr_result_clear(&result);
    if (head.size >= self->size || has_hole_after(self, head.size))
        return false;
    if (!source_starts_with(self, head.size, head.hash)) {
        start_again(self);
        return false;
    }
    write_options->how = KNARR_APPEND;
    write_options->version = head.version;
    return true;
}

enum knarr_outcome
source_put_grown(struct local_source *self, struct knarr *knarr, const char *uri,
    const struct knarr_write_options *write_options, struct knarr_result *result)
{
    struct knarr_write_options append = *write_options;

    if (source_skip_stored(self, knarr, uri, &append)) {
        const uint64_t skipped = (uint64_t) self->offset;

        source_put(self, knarr, uri, &append, result);
        if (result->seq > 0 && has_hash(self, result->hash)) {
            frontend_count(self->frontend, 0, skipped);
            return result->outcome;
        }
        knarr_result_clear(result);
        start_again(self);
    }
    return source_put(self, knarr, uri, write_options, result);
}
