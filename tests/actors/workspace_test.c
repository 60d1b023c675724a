/* The server's own directory, {workspace}/.knarr. */

#include "actors/server/places/workspace.h"

#include "tests/check.h"

#include <unistd.h>

/* Otherwise the rest of a promotion could read the catalog the way that `doctor` does. */
static void
opening_sets_every_field(void)
{
    char top[] = "/tmp/knarr-workspace-XXXXXX";
    struct workspace workspace = { .is_read_only = true };
    struct report report;

    check(mkdtemp(top));
    check(workspace_open(&workspace, &(struct conf){ .workspace = top }, &report) == DONE);
    check(workspace.is_new && !workspace.is_read_only && workspace.primary == -1);
    workspace_close(&workspace);
    check(rmdir(top) == 0);
}

static const struct test tests[] = {
    { "opening a workspace sets every field", opening_sets_every_field },
};

TEST_MAIN(tests)
