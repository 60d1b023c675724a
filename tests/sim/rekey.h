#ifndef TESTS_SIM_REKEY_H
#define TESTS_SIM_REKEY_H

/*
 * rekey - operators replace the root key, as docs/users/encryption.md describes.
 *
 *     key rotate ──▶ a start ──▶ config apply ──▶ key audit ──▶ delete the old key ──▶ a start
 */

#include <stdbool.h>

/* Rotate while the server runs. The server uses the new key after the next start, now or later. */
void rekey_begin(bool restarts);

/* Delete the old key. */
void rekey_end(void);

#endif
