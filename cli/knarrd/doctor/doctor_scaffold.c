/*
 * Creates a missing place for the checks, and removes the place again.
 */

#include "cli/knarrd/doctor/doctor_checks.h"

#include "base/disk.h"
#include "base/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

enum { PLACE_MODE = 0755 };

/* Like mkdir -p; remembers the first created directory. */
enum outcome
scaffold_build(struct scaffold *self, const char *place, struct report *report)
{
    char *path = memory_copy(place, strlen(place)), *whole = memory_print("%s/", place);
    enum outcome outcome = DONE;

    self->missing[0] = '\0';
    for (char *at = path + 1; outcome == DONE; at++) {
        const char kept = *at;

        if (kept != '/' && kept != '\0')
            continue;
        *at = '\0';
        if (disk->mkdirat(AT_FDCWD, path, PLACE_MODE) == 0) {
            if (!self->missing[0])
                snprintf(self->missing, sizeof self->missing, "%s", path);
        } else if (errno != EEXIST) {
            outcome =
                report_errno_at(report, errno, whole, "cannot make the directory %.200s", path);
        }
        *at = kept;
        if (kept == '\0')
            break;
    }
    free(whole);
    free(path);
    return outcome;
}

/* Removes the created directories, the innermost first. */
void
scaffold_remove(const struct scaffold *self, const char *place)
{
    char *path = memory_copy(place, strlen(place));

    while (self->missing[0] && strlen(path) >= strlen(self->missing)) {
        char *slash = strrchr(path, '/');

        /* Skip a directory that could not be created.  Stop at a directory with content. */
        if (disk->unlinkat(AT_FDCWD, path, AT_REMOVEDIR) != 0 && errno != ENOENT)
            break;
        if (!slash || slash == path)
            break;
        *slash = '\0';
    }
    free(path);
}
