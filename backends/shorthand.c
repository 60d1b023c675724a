#include "backends/shorthand.h"

enum { PAGE_NAMES = 1000 };

enum outcome
backend_describe(const struct backend_kind *kind, struct backend *backend, const char *path,
    struct entry *entry, struct attributes *attributes, struct report *report)
{
    struct lookup lookup = { .path = path, .attributes = attributes };
    const enum outcome outcome =
        blocking_lookup((struct blocking){ kind, backend, NULL }, &lookup, report);

    *entry = lookup.entry;
    return outcome;
}

enum outcome
backend_lookup(const struct backend_kind *kind, struct backend *backend, const char *path,
    struct entry *entry, struct report *report)
{
    return backend_describe(kind, backend, path, entry, NULL, report);
}

enum outcome
backend_change(const struct backend_kind *kind, struct backend *backend,
    const struct change *change, const void *content, struct report *report)
{
    return blocking_change((struct blocking){ kind, backend, NULL }, change, content, report);
}

enum outcome
backend_flush(const struct backend_kind *kind, struct backend *backend, struct report *report)
{
    return blocking_flush((struct blocking){ kind, backend, NULL }, report);
}

enum outcome
backend_read(const struct backend_kind *kind, struct backend *backend, struct reading *reading,
    struct report *report)
{
    return blocking_read((struct blocking){ kind, backend, NULL }, reading, report);
}

enum outcome
backend_each(const struct backend_kind *kind, struct backend *backend, const char *path,
    bool (*found)(void *context, const char *name, const struct entry *), void *context,
    struct report *report)
{
    struct names names = { 0 };
    bool wants_more = true;
    enum outcome outcome;

    do {
        outcome = blocking_list((struct blocking){ kind, backend, NULL },
            &(struct listing){ .path = path, .limit = PAGE_NAMES }, &names, report);
        for (size_t i = 0; i < names.count && wants_more; i++)
            wants_more = found(context, names.at[i].name, &names.at[i].entry);
    } while (names.has_more && wants_more);
    names_free(&names);
    return outcome;
}
