#ifndef ACTORS_POLICY_POLICY_H
#define ACTORS_POLICY_POLICY_H

/*
 * policy - the actor that decides which backups get each change, and how many of them must
 * acknowledge it before the client gets its answer.
 *
 *     router ──COMMIT──▶ policy ──COMMIT with its targets──▶ encryption
 *
 * A rename may bring a file under another rule, so that the primary needs its content back, or a
 * backup loses its copy. The policy then sends a RECALL instead of the COMMIT, and the router
 * repeats the COMMIT after the RECALLED.
 *
 * Messages that must not overtake a COMMIT pass unchanged. The rules are in rules.h.
 */

#include "actors/runtime/actor.h"

extern const struct actor_kind policy_actor; /* its argument is the struct conf */

#endif
