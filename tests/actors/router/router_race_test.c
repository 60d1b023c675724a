/*
 * router_race_test - requests of other clients during a write.
 */

#include "base/disk.h"
#include "tests/actors/support/server.h"
#include "tests/check.h"

#include <stdatomic.h>
#include <unistd.h>

#define FILE_URI "viking://resources/a.txt"
#define COPY_URI "viking://resources/copy.txt"

enum { PIECE_BYTES = 1 << 20 /* chunk_bytes */, WRITE_ID = 1 };

static char bytes[PIECE_BYTES];

static void
ping(void *client)
{
    check(client_asks(client, (struct message){ .tag = PING, .ping = { 9 } })->outcome == DONE);
}

/* Send the first piece. The server looks up the file's mode and begins the stage. */
static void
begin_write(void *client, uint64_t mode)
{
    client_send_with(client,
        (struct message){ .tag = WRITE,
            .write = { .id = WRITE_ID,
                .uri = view_of(FILE_URI),
                .size = 2 * PIECE_BYTES,
                .mode = mode,
                .acks = UINT64_MAX } },
        bytes, PIECE_BYTES);
    ping(client);
}

static const struct message_answer *
end_write(void *client)
{
    client_send_with(client,
        (struct message){ .tag = DATA,
            .data = { .id = WRITE_ID, .offset = PIECE_BYTES, .last = true } },
        bytes, PIECE_BYTES);
    return client_answer(client);
}

static void
set_mode(void *client, uint64_t mode)
{
    check(client_asks(client,
              (struct message){ .tag = MODE,
                  .mode = { .id = 2, .uri = view_of(FILE_URI), .mode = mode, .acks = UINT64_MAX } })
              ->outcome == DONE);
}

static struct message_entry
stat_file(void *client)
{
    struct message entry;
    struct view page;

    client_send(client,
        (struct message){ .tag = STAT,
            .stat = { .id = 3, .uri = view_of(FILE_URI), .detailed = true } });
    check(client_receive(client)->tag == PAGE);
    page = client_body();
    check(message_next(&page, &entry) && entry.tag == ENTRY);
    return entry.entry;
}

static bool
has_mode(void *client, uint64_t mode)
{
    return stat_file(client).mode == mode;
}

static void
an_upload_does_not_undo_a_concurrent_chmod(void)
{
    const struct message_answer *answer;
    void *client, *other;

    server_begin("");
    client = client_greeted();
    other = client_greeted();
    client_writes(client, FILE_URI, "old");
    begin_write(client, 0);
    set_mode(other, 0600);
    answer = end_write(client);
    check(answer->outcome == RETRY && answer->cause == CAUSE_CONFLICT);
    check(has_mode(other, 0600));
    begin_write(client, 0);
    check(end_write(client)->outcome == DONE);
    check(has_mode(other, 0600));
    begin_write(client, 0640); /* a write with an explicit mode counts as the later change */
    set_mode(other, 0644);
    check(end_write(client)->outcome == DONE);
    check(has_mode(other, 0640));
    server_end();
}

static atomic_bool may_hang, hangs;

static void
hang(void)
{
    while (may_hang) {
        hangs = true;
        usleep(1000);
    }
}

static int
hanging_datasync(int fd)
{
    hang();
    return disk_real.datasync(fd);
}

/* The thread that took the write from the socket is the thread that hangs. */
static void
a_hanging_sync_blocks_no_other_client(void)
{
    struct disk hanging = disk_real;
    void *client, *other;

    hanging.datasync = hanging_datasync;
    disk = &hanging;
    server_begin("");
    client = client_greeted();
    other = client_greeted();
    client_writes(client, FILE_URI, "old");
    hangs = false;
    may_hang = true;
    client_send_with(client,
        (struct message){ .tag = WRITE,
            .write = { .id = WRITE_ID, .uri = view_of(FILE_URI), .size = 3, .acks = UINT64_MAX } },
        "new", 3);
    while (!hangs)
        check(client_gets_nothing(client, 1));
    check(has_mode(other, 0644) && client_reads(other, FILE_URI, "old"));
    may_hang = false;
    check(client_answer(client)->outcome == DONE && client_reads(other, FILE_URI, "new"));
    server_end();
    disk = &disk_real;
}

static ssize_t
hanging_pwrite(int fd, const void *from, size_t length, off_t offset)
{
    hang();
    return disk_real.pwrite(fd, from, length, offset);
}

static void
begin_hanging_copy(void *client)
{
    struct bytes parts = { NULL, 0, 0 };

    message_append(&(struct message){ PART, .part = { .version = stat_file(client).version } },
        &parts);
    hangs = false;
    may_hang = true;
    client_send_with(client,
        (struct message){ .tag = ASSEMBLE,
            .assemble = { .id = WRITE_ID,
                .uri = view_of(COPY_URI),
                .from = view_of(FILE_URI),
                .acks = UINT64_MAX } },
        parts.at, parts.length);
    bytes_free(&parts);
    while (!hangs)
        check(client_gets_nothing(client, 1));
}

/* The copy is ready long before the router would probe the silent client. */
static void
a_copy_is_dropped_if_its_client_has_gone(void)
{
    struct disk hanging = disk_real;
    void *other;

    hanging.pwrite = hanging_pwrite;
    hanging.clone = NULL; /* so that the copy is written on XFS and btrfs, too */
    disk = &hanging;
    server_begin("");
    other = client_greeted();
    client_writes(other, FILE_URI, "source");
    client_writes(other, COPY_URI, "kept");
    client_visits(begin_hanging_copy);
    /* ZeroMQ may read the first ping before it sees the closed connection, but not the second. */
    ping(other);
    ping(other);
    may_hang = false;
    check(server_leaves_no_stage());
    check(client_reads(other, COPY_URI, "kept"));
    server_end();
    disk = &disk_real;
}

static const struct test tests[] = {
    { "a copy is dropped if its client has gone", a_copy_is_dropped_if_its_client_has_gone },
    { "a hanging sync blocks no other client", a_hanging_sync_blocks_no_other_client },
    { "an upload does not undo a concurrent chmod", an_upload_does_not_undo_a_concurrent_chmod },
};

TEST_MAIN(tests)
