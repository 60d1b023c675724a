#ifndef ACTORS_BACKUP_REDIRECT_TARGET_H
#define ACTORS_BACKUP_REDIRECT_TARGET_H
/*
 * target - stores the content of redirected files on a backup that a redirect names, its *target*.
 * Once the primary has released its own copy, this may be the only one.
 * actors/journal/redirect/redirect.h explains the server's side.
 *
 *     store.c    applies a row that names this backup
 *     files.c    finds and records the content files
 *
 * versions/retire.c gives up the content that no present row needs.
 *
 * The content lies once in /.knarr-kept/ID-SUFFIX, where ID is the *content id* in the file's row,
 * and has its own item in the manifest. A disk with hard links also shows the file at its path
 * (apply/apply.c). Five invariants keep the content safe:
 *
 *     1. A rename keeps the id, and so touches no content.
 *     2. A content file never changes, and its name is never used again.
 *     3. A row keeps content by its id, not by its hash, which a new key changes.
 *     4. Content goes only when we have read the catalog to its end.
 *     5. We vouch only for bytes that we have read from that very file, and that a flush covers.
 *
 * Without invariant 2:
 *
 *     1. We free a content file. The DELETE times out, but is still on its way.
 *     2. A row needs the content again. We store it under the same name, and the primary releases
 *        its own copy.
 *     3. The DELETE arrives, and removes the only copy.
 *
 * Test: a_name_is_never_used_again, in target_test.c.
 *
 * Without invariant 4:
 *
 *     1. A client renames /a to /b, and changes the mode of /b. That puts /b behind the tombstone.
 *     2. We apply the tombstone, see no row with the id, and give the content up.
 *     3. The row of /b arrives, but the primary has no copy to send.
 *
 * Test: content_waits_for_the_end_of_the_catalog, in target_test.c.
 *
 * An object that OpenViking has redirected to a bucket stays at its path until its next change.
 */
#include "actors/backup/core/core.h"
#include "backends/place/place.h"

enum { CONTENT_ITEMS_MAX = 64 }; /* with one id; only a hostile server causes more */

/* store.c */
void target_announce(struct job *, const struct item *old); /* names the content file in the row */
/* Store or find the content of the row. Sets `content`, unless a former target lacks this form. */
enum outcome target_store(struct job *, const struct existing_entry *, struct copy *content,
    struct report *);
/* Call before any row changes a path: an object from OpenViking may have a new name. */
enum outcome target_secure_old(struct job *, struct report *);
bool target_has_old_copy(struct job *); /* the file at the path is only a second name */

/* files.c */
/* Append the present rows and the content files with this id, the newest file first. */
size_t target_items(struct backup *, uint64_t content_id, struct bytes *found);
/* Record a content file in the present series. Without a copy, its bytes are unknown. */
void target_record(struct backup *, const char *path, struct view owner, const struct copy *);
enum outcome target_open(struct backup *, struct fiber *, struct report *); /* after the manifest */
void target_close(struct backup *);
/* Replace a path of a request by the path of its redirected content, if there is such content. */
enum outcome target_resolve(struct backup *, struct fiber *, char **path, struct report *);
void target_note_id(struct backup *, uint64_t content_id); /* a row may have given the content up */
void target_note_result(struct job *, enum outcome);
bool target_has_review(const struct backup *); /* such content may need to be retired now */

#endif
