#ifndef BACKENDS_SEALED_SEALED_H
#define BACKENDS_SEALED_SEALED_H

/*
 * sealed - wraps a place that stores encrypted ("sealed") files (base/crypto/seal.h), and presents the
 * files as plain. To "open" a file means to decrypt the file.
 *
 *     lookup, list    the size is the size of the plain content
 *     read            plain bytes, or the stored bytes if the caller accepts them
 *     PUT             encrypts plain bytes; stores encrypted bytes unchanged
 *
 * A file is thus encrypted once, by the first component that has the file, and all places get the
 * same bytes. A place without encryption (`is_plain`) is wrapped, too. There, encrypted bytes are
 * decrypted on arrival, and a file that fails authentication does not appear.
 *
 * With `allows_other`, a place may contain both encrypted and plain files. The file itself shows
 * its form, and `is_odd` is set if the file should have the other form.
 *
 * The markers of a place (actors/place/place.h) are never encrypted.
 */

#include "backends/backend.h"

/*
 * Smaller files are always encrypted as a whole, so their plain size needs no read of the header.
 */
enum { SEGMENTS_MIN = 1 << 20 };

/* The wrapper for a kind, with the same name and traits. */
const struct backend_kind *sealed_kind(const struct backend_kind *);

#endif
