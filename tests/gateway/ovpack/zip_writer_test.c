#include "gateway/ovpack/zip_writer.h"
#include "tests/check.h"

#include <stdlib.h>
#include <unistd.h>
#include <zip.h>

/* Write the buffered part of the archive to a file, at the writer's offset. */
static void
save(struct zip_writer *writer, int fd)
{
    const off_t begin = (off_t) (writer->offset - writer->out.length);

    check(pwrite(fd, writer->out.at, writer->out.length, begin) == (ssize_t) writer->out.length);
    writer->out.length = 0;
}

static void
add_file(struct zip_writer *writer, const char *name, const char *text, uint64_t size)
{
    zip_begin_file(writer, name, 0600, size);
    zip_add_bytes(writer, text, strlen(text));
    zip_end_file(writer);
}

static void
finish(struct zip_writer *writer, int fd)
{
    while (zip_finish(writer))
        save(writer, fd);
    /* The end record is not counted. */
    check(pwrite(fd, writer->out.at, writer->out.length, (off_t) writer->offset) ==
        (ssize_t) writer->out.length);
    check(!writer->has_failed);
    zip_writer_fini(writer);
}

static void
check_text(zip_t *zip, const char *name, const char *expected)
{
    zip_file_t *file = zip_fopen(zip, name, 0);
    char text[64] = "";

    check(file && zip_fread(file, text, sizeof text - 1) == (zip_int64_t) strlen(expected));
    check(strcmp(text, expected) == 0 && zip_fclose(file) == 0);
}

static zip_t *
reopen(const char *path)
{
    int error = 0;
    zip_t *zip = zip_open(path, ZIP_RDONLY, &error);

    if (!zip)
        fprintf(stderr, "libzip: error %d\n", error);
    check(zip);
    return zip;
}

/* The first 5 GiB are a hole in the file. */
static void
an_archive_may_be_longer_than_4_gib(void)
{
    char path[] = "/tmp/zip_writer.XXXXXX";
    const int fd = mkstemp(path);
    struct zip_writer writer;
    zip_t *zip;

    zip_writer_init(&writer, "/tmp");
    add_file(&writer, "first", "one", 3);
    save(&writer, fd);
    writer.offset = UINT64_C(5) << 30;
    add_file(&writer, "far", "two", 3);
    add_file(&writer, "announced as large", "three", UINT64_C(6) << 30);
    zip_add_directory(&writer, "directory/", 0755);
    save(&writer, fd);
    finish(&writer, fd);
    zip = reopen(path);
    check(zip_get_num_entries(zip, 0) == 4);
    check_text(zip, "first", "one");
    check_text(zip, "far", "two");
    check_text(zip, "announced as large", "three");
    zip_discard(zip);
    close(fd);
    unlink(path);
}

static void
there_may_be_more_than_65535_members(void)
{
    enum { COUNT = 70000 };
    char path[] = "/tmp/zip_writer.XXXXXX", name[32];
    const int fd = mkstemp(path);
    struct zip_writer writer;
    zip_t *zip;

    zip_writer_init(&writer, "/tmp");
    for (int i = 0; i < COUNT; i++) {
        snprintf(name, sizeof name, "%d/", i);
        zip_add_directory(&writer, name, 0755);
    }
    add_file(&writer, "last", "text", 4);
    save(&writer, fd);
    finish(&writer, fd);
    zip = reopen(path);
    check(zip_get_num_entries(zip, 0) == COUNT + 1);
    check_text(zip, "last", "text");
    zip_discard(zip);
    close(fd);
    unlink(path);
}

static const struct test tests[] = {
    { "an archive may be longer than 4 GiB", an_archive_may_be_longer_than_4_gib },
    { "there may be more than 65,535 members", there_may_be_more_than_65535_members },
};
TEST_MAIN(tests)
