#ifndef CLI_KNARRD_RESTORE_FOREIGN_H
#define CLI_KNARRD_RESTORE_FOREIGN_H

/*
 * foreign - entries at the top of a backup's place that are no accounts, such as photos.
 *
 * The catalog may be lost, so the content decides: an account is a directory with a scope, such as
 * `resources`.  A directory that fails to list counts as an account.
 */

#include "backends/place/walk.h"

/* For the current entry of a walk.  The kind must end requests at once. */
bool foreign_is(const struct backend_kind *, struct backend *, const struct walk *);

#endif
