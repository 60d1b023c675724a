#include "gateway/webdav/webdav.h"
#include "tests/check.h"

#define BEGIN "<D:propfind xmlns:D='DAV:' xmlns:o='http://owncloud.org/ns'>"

static struct webdav_body
parse(const char *document, const char *problem)
{
    struct webdav_body body;
    const char *found = webdav_body_parse(&body, view_of(document));

    if (!found != !problem || (problem && !strstr(found, problem)))
        fprintf(stderr, "%.100s: %s\n", document, found ? found : "accepted");
    check(!found == !problem);
    check(!problem || strstr(found, problem));
    return body;
}

static void
a_body_lists_its_properties_by_name(void)
{
    struct webdav_body body = parse(BEGIN "<D:prop><D:getetag/><o:checksums><o:in/></o:checksums>"
                                          "<plain/></D:prop></D:propfind>",
        NULL);

    check(body.count == 3 && !body.wants_names);
    check(strcmp(body.names[0], "DAV:\ngetetag") == 0);
    check(strcmp(body.names[1], "http://owncloud.org/ns\nchecksums") == 0);
    check(strcmp(body.names[2], "plain") == 0);
    webdav_body_fini(&body);
    body = parse(BEGIN "<D:propname/></D:propfind>", NULL);
    check(body.count == 0 && body.wants_names);
    webdav_body_fini(&body);
    body = parse("", NULL);
    check(body.count == 0 && !body.wants_names);
    webdav_body_fini(&body);
}

static void
the_owner_of_a_lock_is_text(void)
{
    struct webdav_body body = parse("<lockinfo xmlns='DAV:'><lockscope><exclusive/></lockscope>"
                                    "<owner><href>a&amp;b</href></owner></lockinfo>",
        NULL);

    check(strcmp(body.owner.at, "a&b") == 0);
    webdav_body_fini(&body);
}

static void
a_hostile_document_is_refused(void)
{
    static const struct {
        const char *document, *problem;
    } rows[] = {
        { "<!DOCTYPE a [<!ENTITY b 'cccccccccc'>]><a>&b;&b;</a>", "document type" },
        { "<!DOCTYPE a SYSTEM 'file:///etc/passwd'><a/>", "document type" },
        { "<a><a><a><a><a><a><a><a><a><a><a><a><a><a><a><a><a><a>", "too deep" },
        { "<a>", "no element found" },
        { "<a></b>", "mismatched" },
        { "a", "syntax" },
        { "<a>\x01</a>", "not well-formed" },
    };
    struct bytes many = { NULL, 0, 0 };
    struct webdav_body body;

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        body = parse(rows[i].document, rows[i].problem);
        webdav_body_fini(&body);
    }
    bytes_add_text(&many, BEGIN "<D:prop>");
    for (int i = 0; i < 1000; i++)
        bytes_add_text(&many, "<D:a/>");
    bytes_add(&many, (struct view){ "", 1 });
    body = parse(many.at, "more than 64");
    webdav_body_fini(&body);
    bytes_free(&many);
}

static void
text_is_escaped(void)
{
    struct bytes text = { NULL, 0, 0 };

    xml_add_text(&text, "a<b>&\"\x01\xff\xc3\xbc");
    xml_add_element(&text, "u\"<\nlocal");
    xml_add_element(&text, "plain");
    check(view_is((struct view){ text.at, text.length },
        "a&lt;b&gt;&amp;&quot;?\xef\xbf\xbd\xc3\xbc<local xmlns=\"u&quot;&lt;\"/>"
        "<plain xmlns=\"\"/>"));
    bytes_free(&text);
}

static const struct test tests[] = {
    { "a body lists its properties by name", a_body_lists_its_properties_by_name },
    { "the owner of a lock is text", the_owner_of_a_lock_is_text },
    { "a hostile document is refused", a_hostile_document_is_refused },
    { "text is escaped", text_is_escaped },
};
TEST_MAIN(tests)
