#include "gateway/wire/multipart.h"
#include "tests/check.h"

#include <fcntl.h>

#define TYPE "multipart/form-data; boundary=xx"
#define HEAD "Content-Disposition: form-data; name="

static struct view
find(struct upload *upload, const char *type, const char *body, size_t length)
{
    uint64_t offset = 0, found = 0;
    struct report report;

    upload_init(upload);
    bytes_add(&upload->buffer, (struct view){ body, length });
    if (form_find_part(upload, type, "file", &offset, &found, &report) != DONE)
        return (struct view){ NULL, 0 };
    check(offset + found <= length);
    return (struct view){ upload->buffer.at + offset, (size_t) found };
}

static void
the_part_is_found_in_any_order(void)
{
    static const struct {
        const char *type, *body, *part;
    } rows[] = {
        { TYPE, "--xx\r\n" HEAD "\"file\"; filename=\"a\"\r\n\r\nabc\r\n--xx--\r\n", "abc" },
        { TYPE,
            "--xx\r\n" HEAD "\"upload_mode\"\r\n\r\nlocal\r\n--xx\r\n" HEAD
            "file\r\n\r\nabc\r\n--xx--",
            "abc" },
        { TYPE, "--xx\r\n" HEAD "\"file\"\r\n\r\n\r\n--xx--", "" },
        { TYPE, "--xx\r\n" HEAD "\"file\"\r\n\r\n\r\n--x\r\n--xx--", "\r\n--x" },
        { "Multipart/Form-Data; boundary=\"a b\"",
            "preamble\r\n--a b\r\n" HEAD "\"file\"\r\n\r\n1\r\n--a b--", "1" },
        { "multipart/form-data; BOUNDARY=xx; charset=x",
            "preamble\r\n--xx\r\n" HEAD "\"file\"\r\n\r\n1\r\n--xx--", "1" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct upload upload;
        const struct view part = find(&upload, rows[i].type, rows[i].body, strlen(rows[i].body));

        if (rows[i].part ? !part.at || !view_is(part, rows[i].part) : part.at != NULL)
            fprintf(stderr, "row %zu\n", i);
        check(rows[i].part ? part.at && view_is(part, rows[i].part) : !part.at);
        upload_fini(&upload);
    }
}

static void
a_form_without_the_part_is_refused(void)
{
    static const char *const bodies[] = { "", "--xx", "--xx--", "--xx\r\n", "xx\r\n\r\n",
        "--xx\r\n" HEAD "\"file\"\r\n\r\nabc", "--xx\r\n" HEAD "\"file\"\r\n",
        "--xx\r\n" HEAD "\"x\"; filename=\"file\"\r\n\r\nabc\r\n--xx--",
        "--xx\r\n" HEAD "\"files\"\r\n\r\nabc\r\n--xx--" };
    struct upload upload;

    for (size_t i = 0; i < sizeof bodies / sizeof *bodies; i++) {
        check(!find(&upload, TYPE, bodies[i], strlen(bodies[i])).at);
        upload_fini(&upload);
    }
    check(!find(&upload, NULL, "", 0).at);
    check(!find(&upload, "text/plain; boundary=xx", "--xx\r\n\r\n--xx--", 15).at);
    upload_fini(&upload);
}

/* The part ends at the end of a window, and at the border between the file and memory. */
static void
a_long_part_is_found_whole(void)
{
    static const char head[] = "--xx\r\n" HEAD "\"file\"\r\n\r\n", tail[] = "\r\n--xx--";
    struct report report;
    uint64_t offset, length;

    for (size_t size = (1 << 20) - 60; size < (1 << 20) + 10; size++) {
        struct upload upload;

        upload_init(&upload);
        bytes_add(&upload.buffer, view_of(head));
        memset(bytes_more(&upload.buffer, size), 'a', size);
        upload.buffer.length += size;
        bytes_add(&upload.buffer, (struct view){ tail, 4 });
        check(upload_store(&upload, "/tmp", &report) == DONE);
        bytes_add(&upload.buffer, view_of(tail + 4));
        check(form_find_part(&upload, TYPE, "file", &offset, &length, &report) == DONE);
        check(offset == strlen(head) && length == size);
        upload_fini(&upload);
    }
}

static const struct test tests[] = {
    { "the part is found, in any order", the_part_is_found_in_any_order },
    { "a form without the part is refused", a_form_without_the_part_is_refused },
    { "a long part is found whole", a_long_part_is_found_whole },
};
TEST_MAIN(tests)
