#include "client/tree/metadata/metadata.h"

#include "base/attributes.h"
#include "base/names/base64.h"
#include "base/names/percent.h"
#include "client/tree/metadata/xattr.h"
#include "client/tree/symlink.h"

#include <errno.h>
#include <stdio.h>
#include <sys/xattr.h>
#include <xxhash.h>

#define PREFIX "knarr."
#define MODE_LINE PREFIX "mode"
#define ACL_LINE PREFIX "acl"
#define DEFAULT_ACL_LINE PREFIX "default-acl"
#define XATTR_LINE PREFIX "xattr"
#define OMITTED_LINE PREFIX "omitted"

static const char *const owner_lines[] = { PREFIX "owner", PREFIX "group" };
static const char *const usual_lines[] = { PREFIX "usual-owner", PREFIX "usual-group" };
static const char *const omissions[] = {
    [METADATA_ACL] = "acl",
    [METADATA_XATTR] = "xattr",
    [METADATA_ACL | METADATA_XATTR] = "acl,xattr",
};

enum {
    FIRST_PERSON = 1000,
    DIRECTORY_BITS = S_ISGID | S_ISVTX,
    /* The line of omissions and the mark of a link must fit, too. */
    LINES_BYTES = ATTRIBUTES_BYTES - 64,
};

/* ---- the usual owner and group --------------------------------------------------------------- */

struct usual_owners
usual_owners_parse(const char *attributes)
{
    struct usual_owners self = { .are_known = true };

    for (enum principal_kind kind = PRINCIPAL_USER; kind < PRINCIPAL_KINDS; kind++) {
        struct principal *stored = &self.stored[kind];

        if (!principal_parse(stored, attributes_get(attributes, usual_lines[kind])))
            return (struct usual_owners){ .are_known = false };
        self.here[kind] = stored->id;
        self.is_missing_here[kind] = stored->id >= FIRST_PERSON && *stored->name &&
            !principal_find(kind, stored->name, &self.here[kind]);
    }
    return self;
}

struct usual_owners
usual_owners_of(const struct stat *top)
{
    return (struct usual_owners){ true,
        { principal_of(PRINCIPAL_USER, top->st_uid), principal_of(PRINCIPAL_GROUP, top->st_gid) },
        .here = { top->st_uid, top->st_gid } };
}

/* ---- a local entry --------------------------------------------------------------------------- */

static bool
is_kept_xattr(const char *name)
{
    const struct view text = view_of(name);

    return view_begins(text, "user.") && !view_is(text, ATTRIBUTES_XATTR) &&
        !view_begins(text, ATTRIBUTES_XATTR ".");
}

bool
metadata_may_have_more(const char *path)
{
    char names[256];
    const ssize_t length = llistxattr(path, names, sizeof names);

    for (const char *name = names; name - names < length; name += strlen(name) + 1)
        if (is_kept_xattr(name) || strcmp(name, ACL_ACCESS_XATTR) == 0 ||
            strcmp(name, ACL_DEFAULT_XATTR) == 0)
            return true;
    return length < 0 && errno != ENOTSUP && errno != ENOSYS;
}

struct metadata
metadata_of_stat(const struct stat *found)
{
    const mode_t kept = S_IFMT | ACCESSPERMS | (S_ISDIR(found->st_mode) ? DIRECTORY_BITS : 0);

    return (struct metadata){ true,
        { principal_of(PRINCIPAL_USER, found->st_uid),
            principal_of(PRINCIPAL_GROUP, found->st_gid) },
        .mode = found->st_mode & kept };
}

static void
add_xattr(struct metadata *self, int fd, const char *name)
{
    struct bytes value = { NULL, 0, 0 };
    const int error = xattr_get(fd, name, &value);

    if (!error) {
        char *encoded = base64_text(bytes_view(&value));

        bytes_add_text(&self->xattrs, XATTR_LINE ": ");
        percent_encode(&self->xattrs, view_of(name), "");
        bytes_add_text(&self->xattrs, "=");
        bytes_add_text(&self->xattrs, encoded);
        bytes_add_text(&self->xattrs, "\n");
        free(encoded);
    } else if (error != ENODATA) {
        self->omitted |= METADATA_XATTR;
    }
    bytes_free(&value);
}

static int
by_name(const void *a, const void *b)
{
    return strcmp(*(const char *const *) a, *(const char *const *) b);
}

/* Each file system lists the names in an order of its own. */
static void
read_xattrs(struct metadata *self, int fd, const struct bytes *names)
{
    const char **kept = memory_new((names->length + 1) * sizeof *kept);
    size_t count = 0;

    for (size_t at = 0; at < names->length; at += strlen(names->at + at) + 1)
        if (is_kept_xattr(names->at + at))
            kept[count++] = names->at + at;
    qsort(kept, count, sizeof *kept, by_name);
    for (size_t i = 0; i < count; i++)
        add_xattr(self, fd, kept[i]);
    free(kept);
}

int
metadata_read(struct metadata *self, int fd, const struct stat *found)
{
    struct bytes names = { NULL, 0, 0 };
    int error = S_ISLNK(found->st_mode) ? 0 : xattr_list(fd, &names);
    const bool has_too_many = error == E2BIG;

    *self = metadata_of_stat(found);
    if (has_too_many) {
        self->omitted = METADATA_XATTR;
        error = 0;
    }
    if (has_too_many || bytes_has_text(&names, ACL_ACCESS_XATTR))
        error = acl_read(&self->access, fd, ACL_ACCESS_XATTR);
    if (!error && (has_too_many || bytes_has_text(&names, ACL_DEFAULT_XATTR)))
        error = acl_read(&self->defaults, fd, ACL_DEFAULT_XATTR);
    if (self->access.count > 0) /* a chmod may have come since the fstat() */
        self->mode = (self->mode & ~(mode_t) ACCESSPERMS) | acl_mode(&self->access);
    read_xattrs(self, fd, &names);
    bytes_free(&names);
    return error;
}

void
metadata_fini(struct metadata *self)
{
    acl_fini(&self->access);
    acl_fini(&self->defaults);
    bytes_free(&self->xattrs);
}

/* ---- to a row -------------------------------------------------------------------------------- */

uint32_t
metadata_narrow_mode(const struct metadata *self)
{
    mode_t mode = acl_narrow(&self->access, self->mode) & ACCESSPERMS;

    if (self->mode & S_ISVTX)
        mode &= ~(mode_t) (S_IWGRP | S_IWOTH);
    return mode | (S_ISDIR(self->mode) ? S_IRUSR | S_IXUSR : S_IRUSR);
}

static void
print_principal(struct bytes *lines, const char *name, const struct principal *principal)
{
    bytes_add_text(lines, name);
    bytes_add_text(lines, ": ");
    principal_print(principal, lines);
    bytes_add_text(lines, "\n");
}

/* Take the lines back to their former length if they have become too long. */
static void
keep_if_fitting(struct metadata *self, enum metadata_part part, struct bytes *lines, size_t former)
{
    if (lines->length <= LINES_BYTES)
        return;
    lines->length = former;
    self->omitted |= part;
}

/* An ACL names the usual owners by their stored numbers, so that a new number changes no row. */
static void
use_stored_numbers(struct acl *acl, const struct usual_owners *usual)
{
    enum principal_kind kind;

    for (size_t i = 0; i < acl->count; i++)
        if (acl_entry_is_named(&acl->at[i], &kind) && acl->at[i].named.id == usual->here[kind])
            acl->at[i].named = usual->stored[kind];
}

static void
print_acl(struct metadata *self, struct bytes *lines, const char *name, const struct acl *acl)
{
    const size_t former = lines->length;

    if (acl->count == 0)
        return;
    bytes_add_text(lines, name);
    bytes_add_text(lines, ": ");
    acl_print(acl, lines);
    bytes_add_text(lines, "\n");
    keep_if_fitting(self, METADATA_ACL, lines, former);
}

/* The permission bits are narrowed here, too, in case the ACL does not fit. */
static void
print_mode(const struct metadata *self, struct bytes *lines)
{
    const mode_t mode = acl_narrow(&self->access, self->mode) & ALLPERMS;
    char line[sizeof MODE_LINE ": 3777\n"];

    if (mode == metadata_narrow_mode(self))
        return;
    snprintf(line, sizeof line, MODE_LINE ": %04o\n", mode);
    bytes_add_text(lines, line);
}

/* One large attribute does not keep the others out. */
static void
print_xattrs(struct metadata *self, struct bytes *lines)
{
    for (struct view rest = bytes_view(&self->xattrs); rest.length > 0;) {
        const char *newline = memchr(rest.at, '\n', rest.length);
        const size_t former = lines->length, length = (size_t) (newline - rest.at) + 1;

        bytes_add(lines, (struct view){ rest.at, length });
        keep_if_fitting(self, METADATA_XATTR, lines, former);
        rest = view_after(rest, length);
    }
}

char *
metadata_print(struct metadata *self, const struct usual_owners *usual, bool is_top)
{
    struct bytes lines = { NULL, 0, 0 };

    for (enum principal_kind kind = PRINCIPAL_USER; kind < PRINCIPAL_KINDS && is_top; kind++)
        print_principal(&lines, usual_lines[kind], &usual->stored[kind]);
    for (enum principal_kind kind = PRINCIPAL_USER; kind < PRINCIPAL_KINDS; kind++)
        if (self->owners[kind].id != usual->here[kind])
            print_principal(&lines, owner_lines[kind], &self->owners[kind]);
    print_mode(self, &lines);
    use_stored_numbers(&self->access, usual);
    use_stored_numbers(&self->defaults, usual);
    print_acl(self, &lines, ACL_LINE, &self->access);
    print_acl(self, &lines, DEFAULT_ACL_LINE, &self->defaults);
    print_xattrs(self, &lines);
    if (self->omitted) {
        bytes_add_text(&lines, OMITTED_LINE ": ");
        bytes_add_text(&lines, omissions[self->omitted]);
        bytes_add_text(&lines, "\n");
    }
    return bytes_text(&lines);
}

bool
metadata_fits(const struct metadata *self)
{
    struct metadata copy = *self;

    free(
        metadata_print(&copy, &(struct usual_owners){ .here = { UINT32_MAX, UINT32_MAX } }, false));
    return !copy.omitted;
}

/* Compare the start of `*lines` with one line of a row, and advance past it. */
static bool
skip_line(const char **lines, const char *stored)
{
    do {
        if (*stored == '(' && **lines != '(') {
            stored += strcspn(stored, ")\n");
            stored += *stored == ')';
        }
        if (**lines != *stored)
            return false;
        ++*lines;
    } while (*stored++ != '\n');
    return true;
}

bool
metadata_lines_match(const char *lines, const char *attributes)
{
    struct view name, value;

    while (attributes_next(&attributes, &name, &value))
        if (view_begins(name, PREFIX) && !skip_line(&lines, name.at))
            return false;
    return !*lines;
}

uint64_t
metadata_hash(uint32_t mode, const char *attributes)
{
    struct view name, value;
    uint64_t hash = mode;

    while (attributes_next(&attributes, &name, &value))
        for (const char *at = name.at; view_begins(name, PREFIX) && *at && *at != '\n';) {
            const size_t length = strcspn(at, "(\n");

            hash = length > 0 ? XXH3_64bits_withSeed(at, length, hash) : hash;
            at += length;
            at += *at == '(' ? strcspn(at, ")\n") : 0;
            at += *at == ')';
        }
    return hash;
}

/* ---- from a row ------------------------------------------------------------------------------ */

bool
metadata_has_lines(const char *attributes)
{
    struct view name, value;

    while (attributes_next(&attributes, &name, &value))
        if (view_begins(name, PREFIX))
            return true;
    return false;
}

bool
metadata_relies_on_usual(const char *attributes)
{
    const struct view owner = attributes_get(attributes, owner_lines[PRINCIPAL_USER]);

    return !owner.at ||
        (!view_is(owner, "unknown") &&
            !attributes_get(attributes, owner_lines[PRINCIPAL_GROUP]).at);
}

static struct principal
usual_here(const struct usual_owners *usual, enum principal_kind kind)
{
    const bool is_renumbered = usual->here[kind] != usual->stored[kind].id;

    return is_renumbered ? principal_of(kind, usual->here[kind]) : usual->stored[kind];
}

static bool
parse_owners(struct metadata *self, const char *attributes, const struct usual_owners *usual)
{
    for (enum principal_kind kind = PRINCIPAL_USER; kind < PRINCIPAL_KINDS; kind++) {
        const struct view line = attributes_get(attributes, owner_lines[kind]);

        if (!line.at)
            self->owners[kind] = usual_here(usual, kind);
        else if (!principal_parse(&self->owners[kind], line))
            return false;
    }
    return true;
}

/* Return the mode in the line, or else the row's. */
static mode_t
parse_mode(struct view line, mode_t otherwise)
{
    if (line.length != strlen("3777") || strspn(line.at, "01234567") != line.length)
        return otherwise;
    return (mode_t) strtoul(line.at, NULL, 8) & (DIRECTORY_BITS | ACCESSPERMS);
}

static void
parse_acl(struct metadata *self, struct acl *acl, struct view line,
    const struct usual_owners *usual)
{
    if (line.at && !acl_parse(acl, line))
        self->omitted |= METADATA_ACL;
    for (size_t i = 0; i < acl->count; i++) {
        struct principal *named = &acl->at[i].named;
        enum principal_kind kind;

        if (acl_entry_is_named(&acl->at[i], &kind) && named->id == usual->stored[kind].id &&
            strcmp(named->name, usual->stored[kind].name) == 0)
            *named = usual_here(usual, kind);
    }
}

/* Decode the value of a line. False: it is malformed, or names an attribute that we never set (M4). */
static bool
decode_xattr(struct view line, struct bytes *name, struct bytes *value)
{
    const char *equals = memchr(line.at, '=', line.length);
    ssize_t length;

    if (!equals)
        return false;
    name->length = value->length = 0;
    bytes_add(name, (struct view){ line.at, (size_t) (equals - line.at) });
    length = base64_decode(bytes_more(value, line.length),
        view_after(line, (size_t) (equals - line.at) + 1));
    value->length = length > 0 ? (size_t) length : 0;
    return percent_decode(bytes_text(name)) && is_kept_xattr(name->at) && length >= 0;
}

static void
parse_xattrs(struct metadata *self, const char *attributes)
{
    struct bytes decoded_name = { NULL, 0, 0 }, decoded_value = { NULL, 0, 0 };
    struct view name, value;

    while (attributes_next(&attributes, &name, &value)) {
        if (!view_is(name, XATTR_LINE))
            continue;
        if (decode_xattr(value, &decoded_name, &decoded_value))
            bytes_add(&self->xattrs, (struct view){ name.at, (size_t) (attributes - name.at) });
        else
            self->omitted |= METADATA_XATTR;
    }
    bytes_free(&decoded_name);
    bytes_free(&decoded_value);
}

static unsigned
parse_omissions(struct view line)
{
    for (unsigned parts = METADATA_ACL; parts < sizeof omissions / sizeof *omissions; parts++)
        if (view_is(line, omissions[parts]))
            return parts;
    return 0;
}

struct metadata
metadata_parse(const struct knarr_entry *entry, const struct usual_owners *usual)
{
    const char *attributes = entry->attributes;
    const mode_t type = entry->is_directory ? S_IFDIR
        : symlink_is_marked(entry)          ? S_IFLNK
                                            : S_IFREG;
    struct metadata self = { .mode = type | (entry->mode & ACCESSPERMS) };

    self.is_known = usual->are_known && parse_owners(&self, attributes, usual);
    if (!self.is_known || S_ISLNK(type))
        return self;
    self.omitted = parse_omissions(attributes_get(attributes, OMITTED_LINE));
    parse_acl(&self, &self.access, attributes_get(attributes, ACL_LINE), usual);
    self.mode = type | parse_mode(attributes_get(attributes, MODE_LINE), self.mode & ACCESSPERMS);
    if (S_ISDIR(type))
        parse_acl(&self, &self.defaults, attributes_get(attributes, DEFAULT_ACL_LINE), usual);
    else
        self.mode &= ~(mode_t) DIRECTORY_BITS; /* M4 */
    if (self.access.count > 0)
        self.mode = (self.mode & ~(mode_t) ACCESSPERMS) | acl_mode(&self.access);
    parse_xattrs(&self, attributes);
    return self;
}

void
metadata_visit_principals(struct metadata *self,
    void (*each)(void *context, enum principal_kind, struct principal *), void *context)
{
    const struct acl *const acls[] = { &self->access, &self->defaults, NULL };
    enum principal_kind kind;

    for (kind = PRINCIPAL_USER; kind < PRINCIPAL_KINDS && self->is_known; kind++)
        each(context, kind, &self->owners[kind]);
    for (const struct acl *const *acl = acls; *acl; acl++)
        for (size_t i = 0; i < (*acl)->count; i++)
            if (acl_entry_is_named(&(*acl)->at[i], &kind))
                each(context, kind, &(*acl)->at[i].named);
}

bool
metadata_next_xattr(const struct metadata *self, size_t *at, struct bytes *name,
    struct bytes *value)
{
    struct view line = view_after(bytes_view(&self->xattrs), *at);

    if (line.length == 0)
        return false;
    line.length = (size_t) ((const char *) memchr(line.at, '\n', line.length) - line.at);
    *at += line.length + 1;
    return decode_xattr(view_after(line, strlen(XATTR_LINE ": ")), name, value);
}
