/* releases - the linker puts this function in front of the journal's last check of a RELEASE. */
#include "actors/journal/core/op.h"
#include "tests/sim/checks/redirects.h"

enum outcome __wrap_redirected_check(struct journal *, struct op *, struct report *);
enum outcome __real_redirected_check(struct journal *, struct op *, struct report *);

enum outcome
__wrap_redirected_check(struct journal *journal, struct op *op, struct report *report)
{
    const enum outcome outcome = __real_redirected_check(journal, op, report);

    if (outcome == DONE)
        redirects_check_release(op->path, op->content_id);
    return outcome;
}
