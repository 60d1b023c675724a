#ifndef ACTORS_VERIFIER_COPIES_H
#define ACTORS_VERIFIER_COPIES_H
/*
 * copies - asks a backup where it has some content, under any name and under any root key. Reads of
 * versions and of placeholders both search this way.
 *
 * A backup files each copy under the hash of the form in which it was written, so the question has
 * one hash for each form. With only the present one:
 *
 *     1. While the backup is away, a client renames /a to /b, and the operator rotates the key.
 *     2. The backup returns. The row of /b has another hash than its copy, so /a becomes a prior.
 *     3. The primary has only a placeholder of /b, and nobody finds the content.
 *
 * Test: the_key_commands_lose_no_renamed_file, in placeholders_content_story.py.
 *
 * Whoever can choose the hash can read any file. So it must come from the server's own records, and
 * never from a client.
 */
#include "actors/manifest/item.h"

struct conf;

struct sought_content {
    const char *path;                  /* of the version; it selects the account's key */
    struct fingerprint plain;          /* without a hash if only the content itself could tell it */
    uint8_t keyed[CONTENT_HASH_BYTES]; /* only then: the hash under one root key */
};

/*
 * Append the body of an ACCESS_HISTORY for the backup with this index, or with `backup_count` for a
 * promoted primary. It is answered with the items of history_copies(), which are only candidates:
 * you must hash them.
 */
void copies_question(const struct conf *, unsigned backup, const struct sought_content *,
    struct bytes *question);

#endif
