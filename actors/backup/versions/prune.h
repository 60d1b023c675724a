#ifndef ACTORS_BACKUP_VERSIONS_PRUNE_H
#define ACTORS_BACKUP_VERSIONS_PRUNE_H
/*
 * prune - frees versions before the end of their retention period, at the operator's command.
 *
 * Content goes if the prune covers every old row that needs it. Rows go only in a prune of all
 * paths, and only up to a kept point, so that a reader never takes a freed version for a file that
 * did not exist. A full place prunes its oldest month by itself (months.c).
 *
 * A worker accepts no prune from its server, which may be hostile. Instead, its operator leaves the
 * file PRUNE_ORDER in the place. The file's modification time is `before_ns`, and its content is
 * the path. An empty file means all paths, and fits even on a full disk.
 *
 * The alarm of a watched folder holds some versions (core/alarms.h). A worker then answers with the
 * empty file PRUNE_REFUSAL. Since the server could raise alarms for ever, the operator can
 * overrule them by naming the order PRUNE_OVERRULING_ORDER.
 *
 * On any disk, PRUNE_BEGUN describes a prune in the same way as an order, until a segment has
 * recorded what it has removed (freed.c).
 *
 * Another layout of these files must raise the format in the place's marker.
 */
#include "actors/manifest/prune_scope.h"

#define PRUNE_ORDER INTERNAL_PREFIX "-prune"
#define PRUNE_OVERRULING_ORDER PRUNE_ORDER "-held"
#define PRUNE_REFUSAL PRUNE_ORDER "-refused"
#define PRUNE_BEGUN PRUNE_ORDER "-begun"

/*
 * Return true if lower settings take effect with this prune, because it removes all versions that
 * are older than they allow. Pure.
 */
bool prune_applies_settings(const struct prune_scope *, uint64_t keep_days, uint64_t keep_months,
    uint64_t now_ns);

#endif
