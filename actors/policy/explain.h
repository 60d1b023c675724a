#ifndef ACTORS_POLICY_EXPLAIN_H
#define ACTORS_POLICY_EXPLAIN_H

/*
 * explain - answers `knarr config explain`: which backups would get a write of a given size to a
 * path, and why the others would not (rules.h).
 */

#include "base/bytes.h"
#include "conf/conf.h"
#include "transport/message.h"

/*
 * Append an EXPLAINED, and an EXPLAINED_BACKUP for each backup. A directory stands for its files.
 */
void explain_path(const struct conf *, const struct message_evaluate *, struct bytes *page);

#endif
