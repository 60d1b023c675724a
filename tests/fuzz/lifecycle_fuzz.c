/* The lifecycle rules of a hostile service. No input crashes, and all sentences are printable. */

#include "base/bucket/lifecycle.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
expect_printable(const char *text)
{
    for (; *text; text++)
        if (*text < ' ' || *text > '~')
            abort();
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char prefix[] = "a/b", name[] = "x-amz-tagging", tags[] = "k=v";
    const struct bucket bucket = { .prefix = prefix, .headers = (char *[]){ name, tags, NULL } };
    struct lifecycle rules;

    lifecycle_parse((struct view){ (const char *) data, size }, &bucket, &rules);
    expect_printable(rules.expiry);
    expect_printable(rules.archiving);
    return 0;
}
