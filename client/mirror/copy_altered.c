/*
 * copy_altered - the files of a plan that have other bytes under the same stamp. The hash cache still
 * has the old hash for such a file, so without a mark there, the next comparison would find it equal.
 */
#include "client/mirror/copy_plan.h"

#define ALTERED "altered" /* in the hash cache, in place of a hash */

void
copy_fail_as_altered(struct copy_plan *self, const struct copy_item *item)
{
    copy_fail(self,
        "'%.150s' has other bytes than knarr has recorded, but no program seems to have written it",
        item->path);
    if (!hash_cache_knows(&self->hashes, item->stamp, ALTERED))
        hash_cache_add(&self->hashes, item->stamp, ALTERED);
    self->altered_stamp = item->stamp;
}

bool
copy_was_altered(struct copy_plan *self, const struct copy_item *item)
{
    return hash_cache_has(&self->hashes, item->stamp, ALTERED);
}
