/*
 * Prints docs/reference/problems.md from base/health/codes.def.
 */

#include "base/health/health.h"
#include "base/health/remedy.h"

#include <stdio.h>
#include <stdlib.h>

static const char introduction[] =
    "# Problems and notes\n\n"
    "This page is printed from `base/health/codes.def`.\n\n"
    "`knarr status`, `knarr status --check`, `knarr doctor`, the page, the metrics and the\n"
    "notifications show [one list](../users/status.md#the-health-report). A problem fails the "
    "check. "
    "A note does not.\n";

static void
print_table(const char *title, bool of_problems)
{
    printf("\n## %s\n\n| code | meaning | remedy |\n|---|---|---|\n", title);
    for (enum health_code code = 0; code < HEALTH_CODES; code++) {
        const struct health_kind *kind = &health_kinds[code];
        char *remedy = health_remedy(code, kind->scope == SCOPE_FOLDER ? "URI" : "NAME", NULL);

        if (kind->is_problem == of_problems)
            printf("| `%s` | %s | %s |\n", kind->code, kind->meaning, remedy_plain(remedy));
        free(remedy);
    }
}

int
main(void)
{
    fputs(introduction, stdout);
    print_table("Problems", true);
    print_table("Notes", false);
    return 0;
}
