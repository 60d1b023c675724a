#include "gateway/webdav/lock_files.h"

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/param.h>

#define PREFIX "lock-"

enum { TOKEN, END, FLAGS, PATH, USER, OWNER, TEXTS };
enum { FILE_BYTES_MAX = 64 << 10 };

static char *
path_of(const char *directory, const char *token)
{
    return memory_print("%s/" PREFIX "%s", directory, token + strlen(LOCK_SCHEME));
}

static uint64_t
wall_ms(void)
{
    return clock_wall_ns() / 1000000;
}

static void
add_text(struct bytes *list, const char *text)
{
    bytes_add(list, (struct view){ text, strlen(text) + 1 });
}

void
lock_file_pack(const struct lock *lock, struct bytes *content)
{
    AUTO_FREE char *end = memory_print("%" PRIu64, wall_ms() + lock->until_ms - clock_ms());
    const char flags[] = { lock->is_deep ? 'i' : '-', lock->is_shared ? 's' : '-',
        lock->is_directory ? 'd' : '-', '\0' };
    const char *const texts[TEXTS] = { lock->token, end, flags, lock->path, lock->user,
        lock->owner };

    for (size_t i = 0; i < TEXTS; i++)
        add_text(content, texts[i]);
}

void
lock_file_save(const char *directory, struct view content)
{
    AUTO_FREE char *path = path_of(directory, content.at);
    const int fd = disk->openat(AT_FDCWD, path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);

    if (fd < 0 || disk_write_all(fd, content.at, content.length, 0) != 0)
        LOG(WARN, "http_lock_not_saved", "reason=%s", log_quote(strerror(errno)));
    if (fd >= 0)
        disk->close(fd);
}

static void
add_token(void *tokens, const struct lock *lock)
{
    add_text(tokens, lock->token);
}

void
lock_files_sweep(const char *directory, struct lock_table *table)
{
    [[gnu::cleanup(bytes_free)]] struct bytes tokens = {};

    lock_table_sweep(table, add_token, &tokens);
    for (size_t at = 0; at < tokens.length; at += strlen(tokens.at + at) + 1) {
        AUTO_FREE char *path = path_of(directory, tokens.at + at);

        disk->unlinkat(AT_FDCWD, path, 0);
    }
}

/* Parse a file with a NUL after it. False: it is incomplete, or its lock has ended. */
static bool
parse(struct view content, struct lock *lock)
{
    const uint64_t now_ms = wall_ms();
    const char *texts[TEXTS];
    uint64_t end_ms;

    for (size_t i = 0; i < TEXTS; i++) {
        if (strlen(content.at) >= content.length)
            return false;
        texts[i] = content.at;
        content = view_after(content, strlen(content.at) + 1);
    }
    end_ms = strtoull(texts[END], nullptr, 10);
    *lock = (struct lock){ .path = texts[PATH],
        .user = texts[USER],
        .owner = texts[OWNER],
        .is_deep = strchr(texts[FLAGS], 'i'),
        .is_shared = strchr(texts[FLAGS], 's'),
        .is_directory = strchr(texts[FLAGS], 'd'),
        .until_ms = clock_ms() + MIN(end_ms - now_ms, LOCK_SECONDS_MAX * UINT64_C(1000)) };
    return end_ms > now_ms && view_begins(view_of(texts[TOKEN]), LOCK_SCHEME) &&
        memccpy(lock->token, texts[TOKEN], 0, sizeof lock->token);
}

static void
load(const char *directory, const char *name, struct lock_table *table)
{
    AUTO_FREE char *path = memory_print("%s/%s", directory, name);
    size_t length = 0;
    AUTO_FREE char *content = disk_read_file(path, FILE_BYTES_MAX, &length);
    struct report report;
    struct lock lock;

    if (!content || !parse((struct view){ content, length }, &lock) ||
        !strstr(lock.path, "/viking://") || lock_table_grant(table, &lock, &report) != DONE)
        disk->unlinkat(AT_FDCWD, path, 0);
}

void
lock_files_load(const char *directory, struct lock_table *table)
{
    const int fd = disk->openat(AT_FDCWD, directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    const char *name;
    unsigned char type;
    void *stream = nullptr;

    if (fd < 0)
        return;
    while (disk->list(fd, &stream, &name, &type) > 0)
        if (view_begins(view_of(name), PREFIX))
            load(directory, name, table);
    disk->list_end(&stream);
    disk->close(fd);
}
