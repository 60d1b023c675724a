#include "transport/revision.h"

enum outcome
revision_require(const char *program, uint64_t revision, uint64_t server_revision,
    struct report *report)
{
    const char *older = revision < server_revision ? program : "the server";
    const char *newer = revision < server_revision ? "the server" : program;

    if (revision == server_revision)
        return DONE;
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "%s has an older version of knarr than %s, so upgrade %s and start it again", older, newer,
        older);
}
