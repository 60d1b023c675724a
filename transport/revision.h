#ifndef TRANSPORT_REVISION_H
#define TRANSPORT_REVISION_H

/*
 * revision - the number that knarr's own programs must share: the command, watchers, gateways,
 * workers and the nodes of a cluster. They send it in their GREET or HELLO, and get the server's in
 * the WELCOME or ADMIT. Both sides refuse another number before any file travels, so
 * nothing else in the code asks which version its peer is.
 *
 * Other clients, including programs that use libknarr, need only agree on the `protocol` of GREET.
 */

#include "base/outcome.h"

#include <stdint.h>

/* Raise it when a message between these programs changes, unless it was raised since the last release. */
constexpr uint64_t REVISION = 3;

/*
 * Refuse two different revisions with the cause CONFIG, and say which side to upgrade. `program`
 * names the server's peer, such as "the worker".
 */
[[nodiscard]] enum outcome revision_require(const char *program, uint64_t revision,
    uint64_t server_revision, struct report *);

#endif
