/*
 * Encrypted attributes have the format of a small encrypted file. The form shows in the first
 * bytes: plain attributes never begin with a capital letter.
 */

#include "backends/sealed/sealed.h"

#include "base/crypto/seal.h"
#include "base/log.h"

#include <assert.h>

static_assert(ATTRIBUTES_STORED_BYTES == ATTRIBUTES_BYTES + SEAL_OVERHEAD, "room for encryption");

bool
attributes_are_sealed(struct view text)
{
    return text.length > 0 && seal_is(text);
}

void
attributes_seal(struct keys *keys, const char *owner, struct attributes *attributes)
{
    struct bytes sealed = { NULL, 0, 0 };

    if (attributes->length == 0 || attributes_are_sealed(attributes_view(attributes)))
        return;
    seal_whole(keys, owner, attributes_view(attributes), &sealed);
    attributes_fill(attributes, (struct view){ sealed.at, sealed.length });
    bytes_free(&sealed);
}

void
attributes_open(struct keys *keys, const char *owner, struct attributes *attributes)
{
    struct bytes plain = { NULL, 0, 0 };
    struct report report;

    if (!attributes_are_sealed(attributes_view(attributes)))
        return;
    if (seal_open(keys, owner, attributes_view(attributes), &plain, &report) != DONE)
        LOG(WARN, "attributes_unreadable", "path=%s reason=%s", log_quote(owner),
            log_quote(report.text));
    attributes_fill(attributes, (struct view){ plain.at, plain.length });
    bytes_free(&plain);
}
