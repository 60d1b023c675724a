#ifndef ACTORS_BACKUP_CONTENT_H
#define ACTORS_BACKUP_CONTENT_H
/*
 * content - reads, verifies and writes the bytes of the file that a backup's job works on.
 *
 * A file's bytes come with the offer, from another copy in the same place, or from the server. They
 * are checked before the file is complete, so wrong bytes never replace a copy; content.c tells
 * how. All functions run in the job's fiber, and may wait. "The row" is job->item.row.
 */
#include "actors/backup/core/core.h"

/*
 * Hash whatever bytes the file has, even damaged ones, and describe it as a plain copy. `size` is only
 * a hint. Fails as verify_copy() does, and then leaves `*found` as it is.
 */
enum outcome content_hash_file(struct job *, const char *path, uint64_t size, struct copy *found,
    struct report *);
/* As verify_copy(), for the row's version. Sets `*found` for a readable file, right or wrong. */
enum outcome content_verify(struct job *, struct verification *, const struct copy *recorded,
    struct copy *found, struct report *);
/* Ask the server whether the encrypted file at the row's path is intact, whichever version it is. */
enum outcome content_check_decrypts(struct job *, struct report *);
/* Give a wrong file a second name, durably, so that its path may change. `action` says where. */
enum outcome content_set_aside(struct job *, const struct verification *, enum file_action,
    struct report *);

struct change content_change(struct job *, uint64_t stored_size); /* the PUT for the row */
/* Wait until the old copy's prior is durable. Call before you replace it by anything but a PUT. */
enum outcome content_await_prior(struct job *, struct report *);
/* Record the file of the job's last change as the row's copy. */
void content_record(struct job *, struct fingerprint stored);
/* Give a file a second, internal name, whatever its bytes are. A refused COPY becomes an upload. */
enum outcome content_link(struct job *, const char *from, char *to, struct report *);
/* Write the file at the job's path again, with its own bytes and metadata instead of the row's. */
enum outcome content_rewrite_as_it_is(struct job *, struct report *);
/*
 * Each of the next three writes the row's file, and sets job->item.copy. The bytes come from the
 * offer, are read from a file in the place, or are copied by the place itself.
 */
enum outcome content_write_inlined(struct job *, struct report *);
enum outcome content_rewrite(struct job *, const char *path, const struct copy *, struct report *);
enum outcome content_copy(struct job *, const struct item *right, struct report *);
/* True if a hard link to the other copy, whose file has this entry, would fit the row. */
bool content_can_link(const struct message_item *row, const struct item *other,
    const struct entry *);
/* Make the row's file from another copy in the place. RETRY if there is none. */
enum outcome content_reuse(struct job *, struct report *);
/* As content_write_inlined(), but a bucket copies content that it has, and a disk links a prior. */
enum outcome content_store_inlined(struct job *, struct report *);
bool content_has_own_prior(const struct job *); /* which a disk would link */
bool content_can_extend(const struct backup *);
/* True if some copy, under any name, may have the row's content. */
bool content_may_be_here(const struct job *);
/* Append the new bytes to the copy. False: the caller must transfer the whole file. */
bool content_extend(struct job *, const struct entry *prefix, enum outcome *, struct report *);
/* Write the row's file with bytes from the server. */
enum outcome content_fetch(struct job *, struct report *);
/* Fetch an old row from another backup. The job's row gives the file its mode. `base` is as in a change. */
enum outcome content_fetch_old(struct job *, const struct item *old, const char *base,
    struct report *);
/* Fetch the row's content to another path, and describe the result in the copy. */
enum outcome content_fetch_to(struct job *, const char *target, struct copy *, struct report *);

#endif
