#include "base/privacy.h"

#include "base/cleanup.h"
#include "base/disk.h"
#include "base/names/path.h"
#include "base/system/rights.h"

#include <stdio.h>
#include <unistd.h>

constexpr size_t OWNER_BYTES_MAX = 255;

void
privacy_append(struct bytes *marks, struct privacy_mark mark)
{
    bytes_add(marks, (struct view){ mark.path, strlen(mark.path) + 1 });
    bytes_add(marks, (struct view){ mark.owner, strlen(mark.owner) + 1 });
}

static const char *
take_text(struct view *rest)
{
    const char *text = rest->at;

    if (rest->length == 0 || !memchr(text, '\0', rest->length))
        return nullptr;
    *rest = view_after(*rest, strlen(text) + 1);
    return text;
}

bool
privacy_next(struct view *marks, struct privacy_mark *mark)
{
    mark->path = take_text(marks);
    mark->owner = take_text(marks);
    return mark->path && mark->owner;
}

const char *
privacy_top_of(struct view marks, struct view path)
{
    struct privacy_mark mark;

    while (privacy_next(&marks, &mark))
        if (view_is(path, mark.path) || path_is_under(path, view_of(mark.path)))
            return mark.path;
    return nullptr;
}

const char *
privacy_owner_at(struct view marks, const char *path)
{
    struct privacy_mark mark;

    while (privacy_next(&marks, &mark))
        if (strcmp(mark.path, path) == 0)
            return mark.owner;
    return nullptr;
}

struct bytes
privacy_moved(struct view marks, const char *from, const char *to)
{
    struct bytes moved = {};
    struct privacy_mark mark;

    while (privacy_next(&marks, &mark)) {
        if (strcmp(mark.path, from) != 0 && !path_is_under(view_of(mark.path), view_of(from)))
            continue;
        AUTO_FREE char *path = memory_print("%s%s", to, mark.path + strlen(from));

        privacy_append(&moved, (struct privacy_mark){ path, mark.owner });
    }
    return moved;
}

char *
privacy_owner_name(uid_t user)
{
    AUTO_FREE char *name = rights_user_name(user);

    return name && privacy_is_owner_name(view_of(name)) ? memory_print("%s", name)
                                                        : memory_print("%u", (unsigned) user);
}

bool
privacy_is_owner_name(struct view name)
{
    return name.length > 0 && name.length <= OWNER_BYTES_MAX &&
        !memchr(name.at, '/', name.length) && !memchr(name.at, '\0', name.length);
}

bool
privacy_reaches_all(struct visitor visitor)
{
    return visitor.kind == VISITOR_ALL ||
        (visitor.kind == VISITOR_LOCAL &&
            (visitor.local_user == 0 || visitor.local_user == geteuid()));
}

/* `name` is the visitor's. */
static bool
admits(struct privacy_mark mark, struct visitor visitor, const char *account, const char *name)
{
    char number[sizeof "4294967295"];

    snprintf(number, sizeof number, "%u", (unsigned) visitor.local_user);
    if (visitor.kind == VISITOR_LOCAL)
        return strcmp(mark.owner, name) == 0 || strcmp(mark.owner, number) == 0;
    return view_is(path_account(mark.path), account) &&
        (visitor.kind == VISITOR_ADMIN ||
            (visitor.kind == VISITOR_KEY && strcmp(mark.owner, name) == 0));
}

struct bytes
privacy_closed(struct view marks, struct visitor visitor, const char *account, const char *user)
{
    struct bytes closed = {};
    struct privacy_mark mark;

    if (marks.length == 0 || privacy_reaches_all(visitor))
        return closed;
    AUTO_FREE char *local =
        visitor.kind == VISITOR_LOCAL ? privacy_owner_name(visitor.local_user) : nullptr;

    while (privacy_next(&marks, &mark))
        if (!admits(mark, visitor, account, local ? local : user))
            privacy_append(&closed, mark);
    return closed;
}

static bool
read_list(const char *directory, const char *file, struct bytes *marks)
{
    AUTO_FREE char *path = memory_print("%s%s", directory, file);
    size_t length = 0;
    AUTO_FREE char *text = disk_read_file(path, PRIVACY_LIST_BYTES_MAX, &length);

    if (text)
        bytes_add(marks, (struct view){ text, length });
    return text;
}

bool
privacy_read(const char *workspace, struct bytes *marks)
{
    return read_list(workspace, PRIVACY_FILE, marks);
}

bool
privacy_read_primary(const char *directory, struct bytes *marks)
{
    return read_list(directory, "/" PRIVACY_PRIMARY_NAME, marks);
}
