/*
 * Parsing of the dates that a server sends.
 */
#include "backends/s3/request/http.h"
#include "tests/check.h"

static void
a_date_that_does_not_fit_a_signature_is_invalid(void)
{
    static const struct {
        const char *text;
        int64_t time_s;
    } rows[] = {
        { "Fri, 24 May 2013 00:00:00 GMT", 1369353600 },
        { "Thu, 01 Jan 1970 00:00:00 GMT", 0 },
        { "Fri, 31 Dec 9999 23:59:59 GMT", 253402300799 },
        { "Sat, 01 Jan 10000 00:00:00 GMT", -1 }, /* signatures have four digits for the year */
        { "Mon, 24 May 123456789 00:00:00 GMT", -1 },
        { "Wed, 31 Dec 1969 00:00:00 GMT", -1 },
        { "soon", -1 },
        { "", -1 },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(http_date(rows[i].text) == rows[i].time_s);
}

static const struct test tests[] = {
    { "a date that does not fit a signature is invalid",
        a_date_that_does_not_fit_a_signature_is_invalid },
};

TEST_MAIN(tests)
