#include "actors/verifier/copies.h"

#include "actors/encryption/form.h"
#include "conf/conf.h"

static void
add_hash(const struct sought_content *content, const uint8_t hash[CONTENT_HASH_BYTES],
    struct bytes *question)
{
    item_pack(&(struct item){ .row = { .path = view_of(content->path),
                                  .kind = PUT,
                                  .size = content->plain.size,
                                  .mtime_ns = content->plain.mtime_ns,
                                  .hash = content_hash_view(hash) } },
        question);
}

void
copies_question(const struct conf *conf, unsigned backup, const struct sought_content *content,
    struct bytes *question)
{
    const struct form form = form_of(conf, backup);
    uint8_t keyed[CONTENT_HASH_BYTES];

    if (!fingerprint_is_known(&content->plain)) {
        add_hash(content, content->keyed, question);
        return;
    }
    /* An encrypted backup could confirm a guess of the content with the plain hash. */
    if (!form.encrypts || conf->allows_plain)
        add_hash(content, content->plain.hash, question);
    for (unsigned n = 0;
         form_nth_keyed_hash(form.keys, n, content->path, content->plain.hash, keyed); n++)
        add_hash(content, keyed, question);
}
