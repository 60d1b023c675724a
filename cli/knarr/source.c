#include "cli/knarr/source.h"

#include "base/hex.h"
#include "base/memory.h"
#include "cli/knarr/call.h"
#include "cli/knarr/local.h"
#include "cli/knarr/repair/checked.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

bool
source_open(struct source *self, const char *name)
{
    struct stat about;
    bool is_stdin = strcmp(name, "-") == 0;

    *self = (struct source){ .name = name, .size = KNARR_SIZE_UNKNOWN };
    self->fd = is_stdin ? STDIN_FILENO : open(name, O_RDONLY | O_CLOEXEC);
    if (self->fd < 0)
        return false;
    if (fstat(self->fd, &about) == 0 && S_ISDIR(about.st_mode)) {
        source_close(self);
        errno = EISDIR;
        return false;
    }
    if (!is_stdin && S_ISREG(about.st_mode)) {
        if (about.st_size > KNARR_BATCH_FILE_BYTES)
            self->size = (uint64_t) about.st_size;
        self->mtime_ns = local_mtime_ns(&about);
        self->mode = about.st_mode & 0777;
    }
    return true;
}

void
source_close(struct source *self)
{
    if (self->fd != STDIN_FILENO)
        close(self->fd);
    self->fd = STDIN_FILENO;
}

static ssize_t
more(void *context, void *into, size_t room)
{
    struct source *self = context;
    ssize_t got;

    do {
        got = read(self->fd, into, room);
    } while (got < 0 && errno == EINTR);
    if (got < 0)
        self->error = errno;
    else
        progress_add(&self->progress, (uint64_t) got);
    if (got > 0 && self->hash)
        content_hash_add(self->hash, into, (size_t) got);
    return got;
}

void *
source_read_small(struct source *self, size_t *length)
{
    char bytes[KNARR_BATCH_FILE_BYTES + 1];
    ssize_t got = 1;

    for (*length = 0; got > 0 && *length<sizeof bytes; *length += got> 0 ? (size_t) got : 0)
        got = more(self, bytes + *length, sizeof bytes - *length);
    return got == 0 ? memory_copy(bytes, *length) : NULL;
}

enum knarr_outcome
source_put(struct source *self, struct knarr *knarr, const char *uri, const struct knarr_wish *wish,
    struct knarr_result *result)
{
    enum knarr_outcome outcome;

    progress_begin(&self->progress, local_name(self->name), self->size);
    self->progress.whole = self->whole;
    outcome = knarr_put(knarr, uri, self->size, more, self, wish, result);
    progress_end(&self->progress);
    if (self->error)
        return local_failed(result, self->name, "read", self->error);
    return outcome;
}

/* Reads the first `size` bytes. */
static bool
starts_with(struct source *self, uint64_t size, const uint8_t *hash)
{
    char bytes[1 << 16];

    for (ssize_t got; size > 0; size -= (uint64_t) got) {
        got = read(self->fd, bytes, size < sizeof bytes ? (size_t) size : sizeof bytes);
        if (got <= 0)
            return false;
        content_hash_add(self->hash, bytes, (size_t) got);
    }
    return content_hash_is(self->hash, hash);
}

/* The version comes first: a change between the two requests makes the server refuse the tail. */
static bool
find_head(struct knarr *knarr, const char *uri, struct knarr_entry *head, uint8_t *hash)
{
    struct knarr_result result;
    const bool is_there = knarr_describe(knarr, uri, call_keep_entry, head, &result) == KNARR_DONE;
    uint64_t size;

    knarr_result_clear(&result);
    return is_there && checked_hash(knarr, uri, &size, hash) && size == head->size;
}

/* The server's file may differ from its record, so the receipt must have our hash. */
static bool
put_tail(struct source *self, const struct knarr_entry *head, struct knarr *knarr, const char *uri,
    const struct knarr_wish *wish, struct knarr_result *result)
{
    struct knarr_wish append = *wish;
    uint8_t hash[CONTENT_HASH_BYTES];
    char text[sizeof result->hash];

    append.how = KNARR_APPEND;
    append.version = head->version;
    self->size -= head->size;
    source_put(self, knarr, uri, &append, result);
    self->size += head->size;
    content_hash_result(self->hash, hash);
    hex_write(text, hash, sizeof hash);
    if (result->seq > 0 && strcmp(text, result->hash) == 0)
        return true;
    knarr_result_clear(result);
    return false;
}

enum knarr_outcome
source_put_grown(struct source *self, struct knarr *knarr, const char *uri,
    const struct knarr_wish *wish, struct knarr_result *result)
{
    uint8_t hash[CONTENT_HASH_BYTES];
    struct knarr_entry head = { .size = 0 };
    bool is_sent;

    if (self->size == KNARR_SIZE_UNKNOWN || !find_head(knarr, uri, &head, hash) ||
        head.size >= self->size)
        return source_put(self, knarr, uri, wish, result);
    self->hash = content_hash_new();
    is_sent = starts_with(self, head.size, hash) && put_tail(self, &head, knarr, uri, wish, result);
    content_hash_free(&self->hash);
    if (is_sent && self->whole)
        progress_add(self->whole, head.size);
    if (is_sent)
        return result->outcome;
    lseek(self->fd, 0, SEEK_SET); /* a regular file */
    return source_put(self, knarr, uri, wish, result);
}
