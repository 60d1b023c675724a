#ifndef ACTORS_POLICY_EXPLAIN_H
#define ACTORS_POLICY_EXPLAIN_H

/*
 * explain - how the rules would treat a write of a given size to a path now.
 */

#include "base/bytes.h"
#include "conf/conf.h"
#include "transport/message.h"

/*
 * Append an EXPLAINED, and an EXPLAINED_BACKUP for each backup. A directory stands for its files.
 */
void explain_path(const struct conf *, const struct message_evaluate *, struct bytes *page);

#endif
