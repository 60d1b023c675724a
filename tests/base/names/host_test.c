/*
 * host_test - the forms of a host.
 */

#include "base/names/host.h"
#include "tests/check.h"

static void
only_loopback_counts_as_loopback(void)
{
    static const char *const inside[] = { "localhost", "127.0.0.1", "127.9.9.9", "127.1", "::1",
        "[::1]", "0:0:0:0:0:0:0:1" };
    static const char *const outside[] = { "*", "0.0.0.0", "::", "[::]", "::2", "128.0.0.1",
        "127.example.com", "127.0.0.1.example.com", "localhost.example.com", "" };

    for (size_t i = 0; i < sizeof inside / sizeof *inside; i++)
        check(host_is_loopback(inside[i]));
    for (size_t i = 0; i < sizeof outside / sizeof *outside; i++)
        check(!host_is_loopback(outside[i]));
}

static void
an_ipv6_address_gets_one_pair_of_brackets(void)
{
    static const char *const rows[][2] = { { "name", "name:7" }, { "192.0.2.1", "192.0.2.1:7" },
        { "2001:db8::1", "[2001:db8::1]:7" }, { "[2001:db8::1]", "[2001:db8::1]:7" } };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char *text = host_with_port(view_of(rows[i][0]), 7);

        check(strcmp(text, rows[i][1]) == 0);
        free(text);
    }
}

static const struct test tests[] = {
    { "only loopback counts as loopback", only_loopback_counts_as_loopback },
    { "an IPv6 address gets one pair of brackets", an_ipv6_address_gets_one_pair_of_brackets },
};

TEST_MAIN(tests)
