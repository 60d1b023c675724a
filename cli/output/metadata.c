#include "cli/output/metadata.h"

#include "base/names/base64.h"
#include "cli/output/text.h"

#include <inttypes.h>
#include <stdlib.h>

static const char *const principal_names[] = { "owner", "group" };

/* These two print to `json`, or with NULL as lines of a sheet. */
static void
print_acl(struct json *json, const char *name, const struct acl *acl)
{
    struct bytes text = { NULL, 0, 0 };

    if (acl->count == 0)
        return;
    acl_print(acl, &text);
    if (json)
        json_text(json, name, bytes_text(&text));
    else
        text_listing("%-9s %s", name, bytes_text(&text));
    bytes_free(&text);
}

static bool
is_text(struct view value)
{
    for (size_t i = 0; i < value.length; i++)
        if ((unsigned char) value.at[i] < ' ')
            return false;
    return true;
}

/* A sheet shows a value as getfattr does: as a text in quotes, or in base64 after "0s". */
static void
print_xattrs(struct json *json, const struct metadata *self)
{
    struct bytes name = { NULL, 0, 0 }, value = { NULL, 0, 0 };

    for (size_t at = 0; metadata_next_xattr(self, &at, &name, &value);) {
        char *encoded = base64_text(bytes_view(&value));

        if (json)
            json_text(json, name.at, encoded);
        else if (is_text(bytes_view(&value)))
            text_listing("xattr     %s=\"%s\"", name.at, bytes_text(&value));
        else
            text_listing("xattr     %s=0s%s", name.at, encoded);
        free(encoded);
    }
    bytes_free(&name);
    bytes_free(&value);
}

void
metadata_details(const struct metadata *self)
{
    for (enum principal_kind kind = PRINCIPAL_USER; kind < PRINCIPAL_KINDS; kind++) {
        const struct principal *principal = &self->owners[kind];

        if (!self->is_known)
            printf("%-9s unknown\n", principal_names[kind]);
        else if (*principal->name)
            text_listing("%-9s %" PRIu32 " (%s)", principal_names[kind], principal->id,
                principal->name);
        else
            printf("%-9s %" PRIu32 "\n", principal_names[kind], principal->id);
    }
    print_acl(NULL, "acl", &self->access);
    print_acl(NULL, "default", &self->defaults);
    print_xattrs(NULL, self);
    if (self->omitted & METADATA_ACL)
        puts("omitted   an ACL that was too large, or could not be read");
    if (self->omitted & METADATA_XATTR)
        puts("omitted   an extended attribute that was too large, or could not be read");
}

static void
principal_json(struct json *json, const char *key, const struct principal *principal)
{
    json_open(json, key, '{');
    json_number(json, "id", principal->id);
    if (*principal->name)
        json_text(json, "name", principal->name);
    json_close(json, '}');
}

void
metadata_json(struct json *json, const char *key, const struct metadata *self)
{
    json_open(json, key, '{');
    json_number(json, "mode", self->mode & ALLPERMS);
    for (enum principal_kind kind = PRINCIPAL_USER; kind < PRINCIPAL_KINDS; kind++)
        if (self->is_known)
            principal_json(json, principal_names[kind], &self->owners[kind]);
        else
            json_nothing(json, principal_names[kind]);
    print_acl(json, "acl", &self->access);
    print_acl(json, "default_acl", &self->defaults);
    json_open(json, "xattrs", '{');
    print_xattrs(json, self);
    json_close(json, '}');
    json_flag(json, "is_complete", self->is_known && !self->omitted);
    json_close(json, '}');
}
