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

static const struct test tests[] = {
    { "only the login goes", only_the_login_goes },
};

TEST_MAIN(tests)
