/* kinds - the kinds of backend, the names of changes, and copies of a backend's arguments. */

#include "backends/backend.h"

#include "base/memory.h"
#include "base/names/path.h"

#include <stdio.h>

#define KIND(kind, ...) extern const struct backend_kind backend_##kind;
#include "backends/kinds.def"

enum { ALIASES_MAX = 4 };

static const struct {
    const struct backend_kind *kind;
    const char *aliases[ALIASES_MAX];
} kinds[] = {
#define KIND(kind, ...) { &backend_##kind, { __VA_ARGS__ } },
#include "backends/kinds.def"
};

const struct backend_kind *
backend_kind_find(const char *name)
{
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++)
        for (size_t k = 0; k < ALIASES_MAX && kinds[i].aliases[k]; k++)
            if (strcmp(kinds[i].aliases[k], name) == 0)
                return kinds[i].kind;
    return NULL;
}

static const char *const change_names[CHANGE_KINDS] = {
    [PUT] = "put",
    [MKDIR] = "mkdir",
    [REMOVE] = "remove",
    [REMOVE_TREE] = "remove_tree",
    [RENAME] = "rename",
    [LINK] = "link",
    [CHMOD] = "chmod",
};

const char *
change_name(enum change_kind kind)
{
    return (unsigned) kind < CHANGE_KINDS ? change_names[kind] : "?";
}

void
backend_args_copy(struct backend_args *copy, const struct backend_args *given)
{
    const char *place = given->place ? given->place : "";

    *copy = *given;
    copy->name = memory_copy(given->name, strlen(given->name));
    copy->place = memory_copy(place, strlen(place));
    bucket_hold(copy->bucket);
    keys_hold(copy->encrypted.keys);
}

void
backend_args_fini(struct backend_args *copy)
{
    free((char *) (uintptr_t) copy->name);
    free((char *) (uintptr_t) copy->place);
    bucket_free(&copy->bucket);
    keys_free(&copy->encrypted.keys);
}
