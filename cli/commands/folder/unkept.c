#include "cli/commands/folder/unkept.h"

#include "cli/output/text.h"

#include <sys/stat.h>
#include <sys/xattr.h>

static const char *const warnings[UNKEPT_KINDS] = {
    [UNKEPT_HARD_LINK] = "Hard links come back from a restore as separate files",
    [UNKEPT_SET_ID] = "A restore does not make a file set-user-id or set-group-id",
    [UNKEPT_CAPABILITY] = "A restore does not give a program its capabilities",
};

static void
add(struct unkept *self, enum unkept_kind kind, const char *path)
{
    if (self->files[kind]++ == 0)
        snprintf(self->first[kind], sizeof self->first[kind], "%s", path);
}

void
unkept_examine(struct unkept *self, const char *path)
{
    struct stat found;

    if (lstat(path, &found) != 0)
        return;
    if (found.st_nlink > 1)
        add(self, UNKEPT_HARD_LINK, path);
    if (found.st_mode & (S_ISUID | S_ISGID))
        add(self, UNKEPT_SET_ID, path);
    if (found.st_mode & (S_IXUSR | S_IXGRP | S_IXOTH) &&
        lgetxattr(path, "security.capability", NULL, 0) > 0)
        add(self, UNKEPT_CAPABILITY, path);
}

void
unkept_print(const struct unkept *self)
{
    char count[TEXT_FIELD_BYTES];

    for (enum unkept_kind kind = UNKEPT_HARD_LINK; kind < UNKEPT_KINDS; kind++)
        if (self->files[kind] == 1)
            text_line(stdout, "%s. That affects %s.", warnings[kind], self->first[kind]);
        else if (self->files[kind] > 1)
            text_line(stdout, "%s. That affects %s files, such as %s.", warnings[kind],
                text_count(self->files[kind], count), self->first[kind]);
}
