/*
 * Valid and invalid responses of a service.
 */
#include "base/bucket/xml.h"
#include "base/bytes.h"
#include "tests/check.h"

#define NAME_64 "aaaaaaaaaaaaaaaabbbbbbbbbbbbbbbbccccccccccccccccdddddddddddddddd"
#define NAME_256 NAME_64 NAME_64 NAME_64 NAME_64

static void
note(void *context, const char *path, char *text)
{
    struct bytes *elements = context;

    bytes_add(elements, view_of(path));
    bytes_add(elements, view_of("="));
    bytes_add(elements, view_of(text));
    bytes_add(elements, view_of(" "));
}

static void
elements_are_reported_at_their_end_and_invalid_documents_are_refused(void)
{
    static const struct {
        const char *document, *elements;
        bool is_right;
    } rows[] = {
        { "<a><b>1</b><b/>2</a>", "a/b=1 a/b= a=2 ", true },
        { " \r\n<a/>", "a= ", true },       /* blanks keep a connection alive */
        { "<a><b>1</b>", "a/b=1 ", false }, /* truncated */
        { "<!DOCTYPE a><a/>", "", false },  /* a DOCTYPE may define entities */
        { "<" NAME_256 "/>", "", false },   /* names that are too long */
        { "<a><" NAME_256 "/></a>", "", false },
        { "<a><a><a><a><a><a><a><a><a/></a></a></a></a></a></a></a></a>", "",
            false }, /* too deep */
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct bytes elements = { NULL, 0, 0 };

        check(xml_read(view_of(rows[i].document), note, &elements) == rows[i].is_right);
        check(view_is((struct view){ elements.at, elements.length }, rows[i].elements));
        bytes_free(&elements);
    }
}

static const struct test tests[] = {
    { "elements are reported at their end, and invalid documents are refused",
        elements_are_reported_at_their_end_and_invalid_documents_are_refused },
};

TEST_MAIN(tests)
