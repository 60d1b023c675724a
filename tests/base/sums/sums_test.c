#include "base/sums/sums.h"

#include "base/attributes.h"
#include "base/disk.h"
#include "base/memory.h"
#include "tests/check.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

enum {
    BLOCK = SUMS_BLOCK_BYTES,
    FULL = SUMS_MAX * BLOCK, /* the largest file with a sum for each block */
    MOST = FULL + 3 * BLOCK + 7,
};

static char content[MOST], got[MOST];
static int fd = -1;
static size_t bytes_read;

static ssize_t
read_counted(int from, void *into, size_t bytes, off_t offset)
{
    bytes_read += bytes;
    return disk_read_all(from, into, bytes, offset);
}

static struct stat
state(void)
{
    struct stat found;

    check(fstat(fd, &found) == 0);
    return found;
}

static void
set_time(struct timespec time)
{
    check(futimens(fd, (struct timespec[]){ time, time }) == 0);
}

static void
write_on(struct summing *summing, size_t head, size_t size, size_t piece)
{
    static time_t seconds = 1000;

    for (size_t at = head; at < size; at += piece)
        summing_add(summing, content + at, size - at < piece ? size - at : piece);
    summing_fini(summing);
    check(disk_write_all(fd, content + head, size - head, (off_t) head) == 0);
    check(ftruncate(fd, (off_t) size) == 0);
    set_time((struct timespec){ .tv_sec = ++seconds });
    check(sums_store(&summing->sums, fd) == 0);
}

static void
begin(size_t size, size_t piece)
{
    const char *directory = getenv("TMPDIR");
    char *name = memory_print("%s/knarr-sums-XXXXXX", directory ? directory : "/tmp");
    struct summing summing;

    if (fd < 0)
        for (size_t i = 0; i < MOST; i++)
            content[i] = (char) (i % 251);
    else
        close(fd);
    fd = mkstemp(name);
    check(fd >= 0 && unlink(name) == 0);
    free(name);
    summing_init(&summing);
    write_on(&summing, 0, size, piece);
}

static void
append(size_t head, size_t size)
{
    const struct stat found = state();
    struct summing summing;

    summing_init_after(&summing, fd, &found, head);
    write_on(&summing, head, size, 5000);
}

static void
flip(size_t offset)
{
    const struct stat before = state();
    char byte;

    check(pread(fd, &byte, 1, (off_t) offset) == 1);
    byte ^= 1;
    check(pwrite(fd, &byte, 1, (off_t) offset) == 1);
    set_time(before.st_mtim);
}

static bool
load(struct sums *sums)
{
    const struct stat found = state();

    return sums_load(sums, fd, &found);
}

/* 0 for the right bytes, -1 for other bytes, or errno. */
static int
try_read(size_t offset, size_t length, bool is_bounded)
{
    const struct sums_source source = { fd, read_counted, .is_bounded = is_bounded };
    struct sums sums;
    ssize_t result;

    check(load(&sums));
    bytes_read = 0;
    result = sums_read(&sums, &source, got, length, offset);
    if (result < 0)
        return errno;
    return (size_t) result == length && memcmp(got, content + offset, length) == 0 ? 0 : -1;
}

static int
read_at(size_t offset, size_t length)
{
    return try_read(offset, length, false);
}

static void
a_flipped_bit_is_found(void)
{
    static const size_t sizes[] = { 1, 1000, BLOCK - 1, BLOCK, BLOCK + 1, FULL, FULL + 1, MOST };

    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        const size_t size = sizes[i], places[] = { 0, size / 2, size - 1 };

        begin(size, i % 2 ? 3 * BLOCK + 11 : 999);
        check(read_at(0, size) == 0 && read_at(size / 3, size - size / 2) == 0);
        for (size_t k = 0; k < 3; k++) {
            check(read_at(places[k], 1) == 0);
            flip(places[k]);
            check(read_at(places[k], 1) == EBADMSG && read_at(0, size) == EBADMSG);
            flip(places[k]);
        }
    }
}

static void
exchanged_blocks_are_found(void)
{
    struct stat before;

    begin(MOST, MOST);
    before = state();
    check(pwrite(fd, content, BLOCK, BLOCK) == BLOCK);
    check(pwrite(fd, content + BLOCK, BLOCK, 0) == BLOCK);
    set_time(before.st_mtim);
    check(read_at(0, 1) == EBADMSG && read_at(2 * BLOCK, 1) == 0);
}

static void
a_range_is_scanned_once(void)
{
    begin(MOST, MOST);
    check(try_read(10, 1, true) == EAGAIN && bytes_read == 0);
    check(read_at(10, 1) == 0 && bytes_read == 2 * BLOCK);
    check(try_read(BLOCK, 1, true) == 0 && bytes_read == BLOCK);
    check(read_at(0, MOST) == 0 && bytes_read == MOST);
}

static void
a_changed_file_has_no_record(void)
{
    struct stat before;
    struct sums sums;

    begin(1000, 1000);
    before = state();
    set_time((struct timespec){ before.st_mtim.tv_sec, 1000 });
    check(!load(&sums));
    check(ftruncate(fd, 1001) == 0);
    set_time(before.st_mtim);
    check(!load(&sums));
    check(ftruncate(fd, 999) == 0);
    set_time(before.st_mtim);
    check(load(&sums) && sums.size == 1000 && read_at(0, 1) == EBADMSG);
    before.st_size = 500; /* as if an append had ended since the fstat */
    check(!sums_load(&sums, fd, &before));
}

static void
a_wrong_record_is_ignored(void)
{
    static const struct {
        size_t offset;
        uint8_t byte;
    } flaws[] = {
        { 0, 2 },    /* a later format */
        { 1, 15 },   /* a range below a block */
        { 1, 28 },   /* a range that is too large */
        { 6, 1 },    /* too few sums for the size */
        { 11, 255 }, /* a size near 2^64 */
    };
    uint8_t record[24], flawed[24];
    struct sums sums;

    begin(1000, 1000);
    check(disk->getxattr(fd, SUMS_XATTR, record, sizeof record) == sizeof record);
    for (size_t i = 0; i < sizeof flaws / sizeof *flaws; i++) {
        memcpy(flawed, record, sizeof record);
        flawed[flaws[i].offset] = flaws[i].byte;
        check(disk->setxattr(fd, SUMS_XATTR, flawed, sizeof flawed) == 0 && !load(&sums));
    }
    check(sums_drop(fd) == 1 && sums_drop(fd) == 0);
}

static void
appends_give_the_sums_of_one_write(void)
{
    static const size_t sizes[] = { 10, 20, BLOCK, BLOCK + 1, FULL, FULL + 1, MOST };
    struct sums grown, whole;

    begin(sizes[0], 7);
    for (size_t i = 1; i < sizeof sizes / sizeof *sizes; i++) {
        append(sizes[i - 1], sizes[i]);
        check(read_at(0, sizes[i]) == 0);
    }
    check(load(&grown));
    begin(MOST, MOST);
    check(load(&whole) && whole.shift == grown.shift);
    check(memcmp(whole.of, grown.of, (MOST / (2 * BLOCK) + 1) * sizeof *whole.of) == 0);
}

static void
an_append_keeps_damage(void)
{
    static const size_t heads[] = { 100, BLOCK, BLOCK + 100, FULL + BLOCK + 100 };

    for (size_t i = 0; i < sizeof heads / sizeof *heads; i++) {
        begin(heads[i], MOST);
        flip(heads[i] - 1);
        append(heads[i], heads[i] + BLOCK);
        check(read_at(heads[i] - 1, 1) == EBADMSG);
    }
}

static void
a_repeated_append_gives_no_false_alarm(void)
{
    begin(BLOCK + 100, MOST);
    append(BLOCK + 100, MOST);
    flip(BLOCK + 200); /* a power cut has torn the tail */
    flip(5 * BLOCK);
    append(BLOCK + 100, 6 * BLOCK);
    check(read_at(0, 6 * BLOCK) == 0);
    flip(5 * BLOCK);
    check(read_at(5 * BLOCK, 1) == EBADMSG);
    begin(BLOCK + 100, MOST);
    append(BLOCK + 100, 3 * BLOCK);
    flip(10);
    append(BLOCK + 100, 3 * BLOCK);
    check(read_at(10, 1) == EBADMSG);
}

static void
a_repeated_append_keeps_all_sums_unless_it_was_torn(void)
{
    static const size_t heads[] = { 100, BLOCK, BLOCK + 100, FULL + BLOCK + 100 };
    struct sums sums;

    for (size_t i = 0; i < sizeof heads / sizeof *heads; i++) {
        begin(heads[i], MOST);
        append(heads[i], heads[i] + 10);
        append(heads[i], heads[i] + 10);
        check(load(&sums) && sums_are_complete(&sums) && read_at(0, heads[i] + 10) == 0);
        flip(heads[i] - 1);
        check(read_at(heads[i] - 1, 1) == EBADMSG);
        append(heads[i], heads[i] + 10); /* the damage must not become right */
        check(load(&sums) && (!sums_are_complete(&sums) || read_at(heads[i] - 1, 1) == EBADMSG));
    }
}

static void
an_append_to_an_edited_file_checks_the_tail(void)
{
    begin(BLOCK + 100, MOST);
    flip(10);
    set_time((struct timespec){ .tv_sec = 7 });
    append(BLOCK + 100, MOST);
    flip(MOST - 1);
    check(read_at(0, MOST - BLOCK - 7) == -1 && read_at(MOST - 1, 1) == EBADMSG);
}

static void
the_largest_file_with_a_record_has_25_gib(void)
{
    const uint64_t most = UINT64_C(25) << 30;
    struct summing summing;
    struct stat found;

    begin(1, 1);
    found = state();
    for (size_t more = 0; more < 2; more++) {
        summing_init_after(&summing, fd, &found, most - BLOCK);
        summing_add(&summing, content, BLOCK + more);
        summing_fini(&summing);
        check((summing.sums.shift > 0) == (more == 0));
    }
}

static void
the_largest_record_fits_beside_the_attributes(void)
{
    struct sums sums;

    begin(FULL, MOST);
    check(disk->setxattr(fd, ATTRIBUTES_XATTR, content, ATTRIBUTES_STORED_BYTES) == 0);
    check(load(&sums));
}

static const struct test tests[] = {
    { "a flipped bit is found", a_flipped_bit_is_found },
    { "exchanged blocks are found", exchanged_blocks_are_found },
    { "a range is scanned once", a_range_is_scanned_once },
    { "a changed file has no record", a_changed_file_has_no_record },
    { "a wrong record is ignored", a_wrong_record_is_ignored },
    { "appends give the sums of one write", appends_give_the_sums_of_one_write },
    { "an append keeps damage", an_append_keeps_damage },
    { "a repeated append gives no false alarm", a_repeated_append_gives_no_false_alarm },
    { "a repeated append keeps all sums unless it was torn",
        a_repeated_append_keeps_all_sums_unless_it_was_torn },
    { "an append to an edited file checks the tail", an_append_to_an_edited_file_checks_the_tail },
    { "the largest file with a record has 25 GiB", the_largest_file_with_a_record_has_25_gib },
    { "the largest record fits beside the attributes",
        the_largest_record_fits_beside_the_attributes },
};

TEST_MAIN(tests)
