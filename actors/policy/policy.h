#ifndef ACTORS_POLICY_POLICY_H
#define ACTORS_POLICY_POLICY_H

/*
 * policy - the actor that names the backups of each change, and the answers to wait for.
 *
 *     router ──COMMIT──▶ policy ──COMMIT with its targets──▶ encryption
 *
 * A new name may need the content on the primary, or take a copy from a backup. The policy then
 * sends a RECALL instead of the COMMIT, and the router repeats the COMMIT after the RECALLED.
 *
 * Messages that must not overtake a COMMIT pass unchanged. The rules are in rules.h.
 */

#include "actors/runtime/actor.h"

extern const struct actor_kind policy_actor; /* its argument is the struct conf */

#endif
