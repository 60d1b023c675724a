#include "base/names/object.h"

#include "base/attributes.h"
#include "base/cleanup.h"
#include "base/content_hash.h"
#include "base/memory.h"
#include "base/names/path.h"

#include <inttypes.h>
#include <stdio.h>
#include <xxhash.h>

enum { BUCKET_BYTES_MIN = 3, BUCKET_BYTES_MAX = 63, ESCAPE_BYTES = 4, PART_DIGITS = 5 };

static bool
is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static bool
is_letter_or_digit(char c)
{
    return is_digit(c) || (c >= 'a' && c <= 'z');
}

const char *
bucket_name_flaw(struct view name)
{
    size_t dots = 0, digits = 0;

    if (name.length < BUCKET_BYTES_MIN || name.length > BUCKET_BYTES_MAX)
        return "must have 3 to 63 characters";
    for (size_t i = 0; i < name.length; i++) {
        const char c = name.at[i];

        if (!is_letter_or_digit(c) && c != '.' && c != '-')
            return "may only have small letters, digits, '.' and '-'";
        if (!is_letter_or_digit(c) && (i == 0 || i == name.length - 1))
            return "must begin and end with a letter or a digit";
        if (c == '.' && !(is_letter_or_digit(name.at[i - 1]) && is_letter_or_digit(name.at[i + 1])))
            return "needs a letter or a digit on both sides of a '.'";
        dots += c == '.';
        digits += is_digit(c);
    }
    return dots == 3 && dots + digits == name.length ? "must not look like an IP address" : NULL;
}

static bool
needs_escape(struct view part)
{
    return part.at[0] == '%' || view_is(part, ".") || view_is(part, "..") ||
        name_is_internal(part, false);
}

void
object_add_name(struct bytes *name, struct view part)
{
    char escape[ESCAPE_BYTES + 1];

    if (part.length == 0) {
        bytes_add(name, view_of("%"));
    } else if (needs_escape(part)) {
        snprintf(escape, sizeof escape, "%%%%%02X", (unsigned char) part.at[0]);
        bytes_add(name, view_of(escape));
        bytes_add(name, view_after(part, 1));
    } else {
        bytes_add(name, part);
    }
}

/* Append the part for an escaped name. Only parts that begin with '%' or '.' are escaped. */
static bool
add_escaped(struct bytes *part, struct view name)
{
    const char *first = view_begins(name, "%%25") ? "%" : view_begins(name, "%%2E") ? "." : NULL;
    const size_t before = part->length;

    if (!first)
        return view_is(name, "%");
    bytes_add(part, view_of(first));
    bytes_add(part, view_after(name, ESCAPE_BYTES));
    return needs_escape((struct view){ part->at + before, part->length - before });
}

bool
object_add_part(struct bytes *part, struct view name)
{
    if (view_begins(name, OBJECT_SHADOWED))
        name = view_after(name, strlen(OBJECT_SHADOWED));
    if (name.length == 0)
        return false;
    if (name.at[0] == '%')
        return add_escaped(part, name);
    bytes_add(part, name);
    return !needs_escape(name);
}

bool
object_add_key(struct bytes *key, struct view path)
{
    struct view account, scope, bucket, name;

    if (!path_next(&path, &account) || !path_next(&path, &scope) || !path_next(&path, &bucket))
        return false;
    while (path_next(&path, &name) && object_add_part(key, name)) {
        if (path.length == 0)
            return true;
        bytes_add_text(key, "/");
    }
    return false;
}

char *
object_other_path(struct view path)
{
    const struct view name = path_name(path);
    const bool is_shadowed = view_begins(name, OBJECT_SHADOWED);
    const struct view plain = is_shadowed ? view_after(name, strlen(OBJECT_SHADOWED)) : name;
    const struct view directory = path_parent(path);

    return memory_print("%.*s/%s%.*s", VIEW(directory), is_shadowed ? "" : OBJECT_SHADOWED,
        VIEW(plain));
}

bool
object_is_escaped(struct view name)
{
    struct bytes part = { NULL, 0, 0 };
    const bool is_escaped = view_begins(name, "%") && object_add_part(&part, name);

    bytes_free(&part);
    return is_escaped;
}

bool
path_is_in_buckets(struct view path)
{
    struct view rest = path, part;

    return path_next(&rest, &part) && path_next(&rest, &part) && view_is(part, BUCKETS_SCOPE);
}

bool
path_is_in_uploads(struct view path)
{
    struct view rest = path, part;
    const bool is_in_buckets =
        path_next(&rest, &part) && path_next(&rest, &part) && view_is(part, BUCKETS_SCOPE);

    return is_in_buckets && path_next(&rest, &part) && view_is(part, UPLOADS_BUCKET);
}

unsigned
part_number_of(struct view path)
{
    const struct view name = path_name(path);
    unsigned number = 0;

    if (name.length != PART_DIGITS || !path_is_in_uploads(path))
        return 0;
    for (size_t i = 0; i < name.length; i++) {
        if (!is_digit(name.at[i]))
            return 0;
        number = 10 * number + (unsigned) (name.at[i] - '0');
    }
    return number;
}

char *
part_path(const char *directory, uint64_t number)
{
    return memory_print("%s/%0*" PRIu64, directory, PART_DIGITS, number);
}

bool
path_is_in_snapshot(struct view path)
{
    return view_is(path, SNAPSHOT_DIRECTORY) || path_is_under(path, view_of(SNAPSHOT_DIRECTORY));
}

/* The stamp is odd, and below 2^59, so that a header can carry it in 18 digits. */
uint64_t
object_stamp(uint64_t size, uint64_t mtime_ns, struct view attributes)
{
    const struct view shown = attributes_ordinary(attributes);

    return XXH3_64bits_withSeed(shown.at, shown.length, read_version(size, mtime_ns)) >> 5 | 1;
}

bool
object_is_other_path(struct view path, struct view other)
{
    if (!path_is_in_buckets(path))
        return false;
    AUTO_FREE char *twin = object_other_path(path);

    return view_is(other, twin);
}

bool
path_is_bucket(struct view path)
{
    return path_is_in_buckets(path) && path_is_in_buckets(path_parent(path)) &&
        !path_is_in_buckets(path_parent(path_parent(path)));
}

bool
bucket_has_id(struct view attributes)
{
    return view_begins(attributes, BUCKET_ID_LINE ": ") && attributes.length >= BUCKET_ID_BYTES &&
        attributes.at[BUCKET_ID_BYTES - 1] == '\n';
}
