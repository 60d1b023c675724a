#ifndef TESTS_SIM_CHECKS_INSPECT_H
#define TESTS_SIM_CHECKS_INSPECT_H

/*
 * inspect - the decrypted content of a place. Place 0 is the primary.
 */

#include "base/attributes.h"
#include "base/bytes.h"
#include "base/crypto/keys.h"
#include "tests/history/recovery_point.h"
#include "tests/history/snapshot.h"

/*
 * Take a snapshot.  In an encrypted place, a file that cannot be decrypted has the hash "closed".
 */
void inspect_snapshot(unsigned place, struct snapshot *);
void inspect_recovery_point(unsigned place, struct snapshot *); /* adds as point_add() */
void inspect_drop(struct snapshot *, bool (*is_unwanted)(const char *path));
struct marker;
void inspect_marker(unsigned place, struct marker *);
/* Return true if the place has the file with exactly these bytes. */
bool inspect_has(unsigned place, const char *path, const void *bytes, size_t length);

/* Read the plain attributes of a file on a disk or in a bucket. */
void inspect_attributes(unsigned place, const char *path, struct attributes *);

/* Read the root keys, in no simulated time.  NULL if the first start has not created keys. */
struct keys *inspect_keys(void);
/*
 * Read a file.  Return false if the file is missing or cannot be decrypted.  Without keys, read the
 * stored bytes.
 */
bool inspect_read(struct keys *, unsigned place, const char *path, struct bytes *content);

void inspect_redirected_rows(unsigned place, row_visit *, void *context);

/* Return true if the files may be ahead of the manifest: see struct point_source. */
bool inspect_is_ahead(unsigned place);
/* Open a manifest as a reader without a server does. Call only between two runs. */
struct manifest;
void inspect_manifest(unsigned place, struct manifest *);

#endif
