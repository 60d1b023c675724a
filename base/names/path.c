#include "base/names/path.h"

#include <ctype.h>
#include <strings.h>

const char *
path_flaw(struct view path)
{
    struct view rest = path, part;

    if (path.length == 0 || path.at[0] != '/')
        return "does not begin with '/'";
    if (path.length > PATH_BYTES_MAX)
        return "is longer than 4000 bytes";
    if (memchr(path.at, '\0', path.length))
        return "has a NUL byte";
    if (path.length == 1)
        return NULL;
    if (path.at[path.length - 1] == '/')
        return "ends with '/'";
    while (path_next(&rest, &part)) {
        if (part.length == 0)
            return "has an empty part";
        if (view_is(part, ".") || view_is(part, ".."))
            return "has a part '.' or '..'";
        if (part.length > NAME_BYTES_MAX)
            return "has a part longer than 255 bytes";
    }
    return NULL;
}

struct view
path_parent(struct view path)
{
    size_t length = path.length - path_name(path).length;

    return (struct view){ path.at, length > 1 ? length - 1 : length };
}

struct view
path_name(struct view path)
{
    const char *slash = memrchr(path.at, '/', path.length);
    size_t before = slash ? (size_t) (slash - path.at) + 1 : 0;

    return (struct view){ path.at + before, path.length - before };
}

struct view
path_account(const char *path)
{
    return (struct view){ path + 1, strcspn(path + 1, "/") };
}

bool
path_next(struct view *rest, struct view *part)
{
    const char *start = rest->at + 1, *slash;
    size_t left = rest->length ? rest->length - 1 : 0;

    if (rest->length == 0 || (left == 0 && rest->at[0] == '/'))
        return false;
    slash = memchr(start, '/', left);
    *part = (struct view){ start, slash ? (size_t) (slash - start) : left };
    *rest = (struct view){ start + part->length, left - part->length };
    return true;
}

bool
path_is_under(struct view path, struct view ancestor)
{
    size_t above = view_is(ancestor, "/") ? 0 : ancestor.length; /* "/" already ends with a slash */

    return path.length > above + 1 && memcmp(path.at, ancestor.at, above) == 0 &&
        path.at[above] == '/';
}

bool
path_overlaps(struct view a, struct view b)
{
    return view_equal(a, b) || path_is_under(a, b) || path_is_under(b, a);
}

enum where { ANYWHERE, AT_ROOT };

struct reserved_name {
    const char *name;
    bool is_prefix;
    enum where where;
};

static const struct reserved_name internal[] = {
    { INTERNAL_PREFIX, true, ANYWHERE },
    { ".redirect.json", false, ANYWHERE },
    { ".sync_log.json", false, ANYWHERE },
    { ".path.ovlock", false, ANYWHERE },
    { ".exact.ovlock.", true, ANYWHERE },
    { ".encrypt_stage", false, ANYWHERE },
    { "backend_meta.json", false, AT_ROOT },
    { "_system", false, AT_ROOT },
};

/* Operating systems create these names on every disk. */
static const struct reserved_name systems[] = {
    { "lost+found", false, AT_ROOT },
    { "System Volume Information", false, AT_ROOT },
    { ".Trash-", true, AT_ROOT },
    { ".DS_Store", false, AT_ROOT },
};

static bool
is_reserved(struct view name, bool is_at_root, const struct reserved_name *table, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        size_t length;

        if (table[i].where == AT_ROOT && !is_at_root)
            continue;
        if (name.length == 0 || tolower((unsigned char) *name.at) != tolower(*table[i].name))
            continue;
        length = strlen(table[i].name);
        if (table[i].is_prefix ? name.length < length : name.length != length)
            continue;
        if (strncasecmp(name.at, table[i].name, length) == 0)
            return true;
    }
    return false;
}

bool
name_belongs_to_system(struct view name)
{
    return is_reserved(name, true, systems, sizeof systems / sizeof *systems);
}

bool
name_is_internal(struct view name, bool is_at_root)
{
    return is_reserved(name, is_at_root, internal, sizeof internal / sizeof *internal) ||
        (is_at_root && name_belongs_to_system(name));
}

bool
name_shows_use(const char *name)
{
    return view_begins(view_of(name), INTERNAL_PREFIX) || !name_is_internal(view_of(name), true);
}

bool
path_is_internal(struct view path)
{
    struct view rest = path, part;
    bool is_at_root = true;

    while (path_next(&rest, &part)) {
        if (name_is_internal(part, is_at_root))
            return true;
        is_at_root = false;
    }
    return false;
}

const char *
path_origin(const char *path)
{
    const size_t length = strlen(UNREPLICATED_PREFIX);
    const char *origin =
        strncmp(path, UNREPLICATED_PREFIX, length) == 0 ? strchr(path + length, '/') : NULL;

    return origin && !path_is_internal(view_of(origin)) ? origin : path;
}

bool
path_is_unreplicated(const char *path)
{
    return path_origin(path) != path;
}
