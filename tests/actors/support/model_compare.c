#include "tests/actors/support/model_compare.h"

#include "tests/actors/support/model_place.h"
#include "tests/check.h"

#include <string.h>

enum outcome
model_compare(struct backend *primary, struct backend *backup, const char *path, uint64_t seq,
    enum cause *cause)
{
    const char *difference = "missing";
    struct entry there, here;

    if (model_is_closed(view_of(path))) {
        *cause = CAUSE_PERMISSION_DENIED;
        return REFUSED;
    }
    if (!model_wants(primary, path, &there))
        return DONE;
    if (model_look(backup, path, &here))
        difference = entry_difference(&here, &there);
    if (!difference)
        return DONE;
    if (strcmp(difference, "mode") == 0)
        return model_apply(backup,
            (struct change){ .kind = CHMOD, .path = path, .seq = seq, .mode = there.mode }, NULL,
            cause);
    *cause = CAUSE_CONFLICT;
    return RETRY;
}

void
model_tear(struct backend *backup, const char *path, uint64_t seq)
{
    static const char zeros[MODEL_BYTES];
    struct entry here;

    if (!model_look(backup, path, &here) || here.is_directory)
        return;
    check(model_apply(backup,
              (struct change){ .kind = PUT,
                  .path = path,
                  .seq = seq,
                  .size = here.size,
                  .mode = here.mode,
                  .mtime_ns = here.mtime_ns },
              zeros, NULL) == DONE);
}
