#include "gateway/metrics/exposition.h"
#include "tests/check.h"

#include <string.h>

static void
a_label_may_have_any_bytes(void)
{
    struct bytes out = { NULL, 0, 0 };
    const char *expected = "# HELP a_total Things.\n"
                           "# TYPE a_total counter\n"
                           "a_total 3\n"
                           "a_total{x=\"\\\"\\\\\\n\",y=\"\xef\xbf\xbd\\\\u009b\\\\u2028\"} 0.25\n";

    exposition_metric(&out, "a_total", "counter", "Things.");
    exposition_sample(&out, "a_total", 3, NULL);
    exposition_sample(&out, "a_total", 0.25, "x", "\"\\\n", "y", "\xff\xc2\x9b\xe2\x80\xa8", NULL);
    check(out.length == strlen(expected) && memcmp(out.at, expected, out.length) == 0);
    bytes_free(&out);
}

static const struct test tests[] = {
    { "a label may have any bytes", a_label_may_have_any_bytes },
};

TEST_MAIN(tests)
