#include "base/names/url.h"
#include "tests/check.h"

#include <string.h>

static void
only_the_login_goes(void)
{
    static const char *const rows[][2] = {
        { "https://ann:secret@host:9000/b", "https://host:9000/b" },
        { "https://token@host", "https://host" },
        { "ann:secret@host", "host" },
        { "http://ann@home:se@cr#et@[::1]:1/a@b", "http://[::1]:1/a@b" },
        { "http://ann:se/cr/et@host/a@b", "http://host/a@b" },
        { "http://host/a@b", "http://host/a@b" },
        { "http://host:1/a:b@c", "http://host:1/a:b@c" },
        { "http://[::1]/a@b", "http://[::1]/a@b" },
        { "http://ann:12#34@host", "http://host" },
        { "http://ann:/34@host", "http://host" },
        { "http://ann:se cret@host/a b", "http://host/a b" },
        { "http://host/a b@c", "http://host/a b@c" },
        { "", "" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char copy[PUBLIC_URL_BYTES];

        check(strcmp(url_public(rows[i][0]).text, rows[i][1]) == 0);
        check(strcmp(url_drop_login(strcpy(copy, rows[i][0])), rows[i][1]) == 0);
        check(!url_has_login(copy));
    }
    check(url_has_login(rows[0][0]) && !url_has_login("ann@example.com"));
}

static void
a_url_has_its_parts_or_none(void)
{
    static const char *const rows[][4] = {
        /* the text, its authority, its host, the rest */
        { "https://Host", "Host", "Host", "" },
        { "https://ann:x@my_host:9000/a?b", "my_host:9000", "my_host", "/a?b" },
        { "http://10.0.0.1:80?a", "10.0.0.1:80", "10.0.0.1", "?a" },
        { "http://[::1]/a", "[::1]", "::1", "/a" },
        { "http://[::1]:80", "[::1]:80", "::1", "" },
        { "https://host/my files/ä", "host", "host", "/my files/ä" },
        { "https://host/100%/a", "host", "host", "/100%/a" },
        { "https://host/a%", "host", "host", "/a%" },
        { "https://host:90o0", "", "", "" },
        { "https://host:", "", "", "" },
        { "https://host ", "", "", "" },
        { "https://host\\@other", "", "", "" },
        { "https://::1", "", "", "" },
        { "https://", "", "", "" },
        { "host:9000", "", "", "" },
        { "//host/a", "", "", "" },
        { "/a/http://host", "", "", "" },
        { NULL, "", "", "" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct url url;

        check(url_parse(rows[i][0], &url) == (*rows[i][1] != '\0'));
        check(view_is(url.authority, rows[i][1]) && view_is(url.host, rows[i][2]));
        check(strcmp(url.rest, rows[i][3]) == 0);
    }
}

static void
a_port_is_given_or_follows_from_the_scheme(void)
{
    check(url_port("http://a.example") == 80 && url_port("HTTPS://a.example/") == 443);
    check(url_port("https://a.example:9000/") == 9000);
    check(url_port("https://[::1]") == 443 && url_port("http://[::1]:81") == 81);
}

static const struct test tests[] = {
    { "a port is given, or follows from the scheme", a_port_is_given_or_follows_from_the_scheme },
    { "a URL has its parts, or none", a_url_has_its_parts_or_none },
    { "only the login goes", only_the_login_goes },
};

TEST_MAIN(tests)
