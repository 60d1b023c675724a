/*
 * evidence - finds out whether a path has really had a version.
 *
 * The row of a READ_PAST comes from the client, who could put the hash of somebody else's file into
 * it. So we search by that hash only after we have found the same version in the records of the
 * path. Until then, nothing that we do or answer depends on whether the content exists.
 *
 * Test: a_forged_row_gives_nothing_and_reveals_nothing, in content_by_hash_story.py.
 */
#include "actors/verifier/past/histories.h"

#include "actors/encryption/mac.h"
#include "base/cleanup.h"

#include <inttypes.h>

bool
evidence_of_primary(struct view lost_row, struct keys *keys, const struct item *wanted,
    struct sought_content *content)
{
    struct message message;
    const struct message_lost_row *m = &message.lost_row;

    if (lost_row.length == 0 || !message_next(&lost_row, &message) || message.tag != LOST_ROW ||
        m->hash.length != CONTENT_HASH_BYTES || m->size != wanted->row.size ||
        !form_recognizes(keys, wanted->path, (const uint8_t *) m->hash.at, wanted->row.hash))
        return false;
    *content = (struct sought_content){ .path = wanted->path,
        .plain = { .size = m->size, .mtime_ns = m->mtime_ns } };
    content_hash_from(content->plain.hash, m->hash);
    return true;
}

/* Fill in the hash from a backup's own row, whose MAC shows which root key has keyed it. */
static void
take_hash(const struct histories_backup *backup, const struct message_item *row,
    struct sought_content *content)
{
    unsigned root = 0;

    content_hash_from(content->plain.hash, row->hash);
    if (!backup->is_encrypted || !mac_find_root(backup->keys, row, &root) ||
        form_decrypt_hash(backup->keys, root, content->path, content->plain.hash))
        return;
    content_hash_from(content->keyed, row->hash);
    content_hash_from(content->plain.hash, view_of(""));
}

/* Append a SPAN, and the backup's changes of the path from the wanted one back. */
static void
ask_for_changes(struct histories_backup *backup, struct fiber *fiber, const struct item *wanted,
    struct bytes *answer)
{
    AUTO_FREE char *after = memory_print("%" PRIu64 "%s", row_since_ns(&wanted->row), wanted->path);
    struct bytes question = {};

    message_append(&(struct message){ .tag = LIST_PAST,
                       .list_past = { .path = wanted->row.path,
                           .after = view_of(after),
                           .scope = SCOPE_PATH,
                           .rows = ROWS_ALL } },
        &question);
    histories_ask(backup, fiber, bytes_view(&question), answer, &(struct report){});
    bytes_free(&question);
}

bool
evidence_of_backup(struct histories_backup *backup, struct fiber *fiber, const struct item *wanted,
    struct sought_content *content)
{
    struct bytes answer = {};
    struct item own = {};
    bool is_found = false;

    if (wanted->row.hash.length == 0)
        return false;
    ask_for_changes(backup, fiber, wanted, &answer);
    struct view rest = bytes_view(&answer);

    if (rest.length > 0 && message_next(&rest, &(struct message){}))
        while (!is_found && item_next(&rest, &own))
            is_found = view_equal(own.row.path, wanted->row.path) &&
                view_equal(own.row.hash, wanted->row.hash) &&
                history_is_same_change(&own.row, &wanted->row);
    if (is_found) {
        *content = (struct sought_content){ .path = wanted->path,
            .plain = { .size = own.row.size, .mtime_ns = own.row.mtime_ns } };
        row_from_answer(&own.row);
        take_hash(backup, &own.row, content);
    }
    item_fini(&own);
    bytes_free(&answer);
    return is_found;
}
