#include "gateway/s3/wire/head.h"

#include <ctype.h>
#include <time.h>

enum { USUAL_BYTES = 1024, DIGITS_MAX = 18 };

static uint64_t
length_bit(size_t length)
{
    return UINT64_C(1) << length % 64;
}

void
head_init(struct head *self, const char *method, const struct target *target)
{
    *self = (struct head){ .target = target };
    if (strlen(method) < sizeof self->method)
        strcpy(self->method, method);
    bytes_more(&self->headers, USUAL_BYTES);
}

void
head_add(struct head *self, const char *name, const char *value)
{
    const size_t name_bytes = strlen(name) + 1;
    struct view trimmed = view_of(value + strspn(value, " \t"));
    char *lower = bytes_more(&self->headers, name_bytes);

    for (size_t i = 0; i < name_bytes; i++)
        lower[i] = name[i] >= 'A' && name[i] <= 'Z' ? (char) (name[i] | 32) : name[i];
    self->headers.length += name_bytes;
    self->name_lengths |= length_bit(name_bytes - 1);
    while (trimmed.length > 0 && isblank((unsigned char) trimmed.at[trimmed.length - 1]))
        trimmed.length--;
    bytes_add(&self->headers, trimmed);
    bytes_add(&self->headers, (struct view){ "", 1 });
}

void
head_add_linked(struct head *self)
{
    if (head_header(self, "authorization"))
        return;
    for (size_t i = 0; i < self->target->count; i++) {
        const struct parameter *parameter = &self->target->parameters[i];
        const struct view name = view_of(parameter->name);
        const bool is_header = view_begins(name, "x-amz-") && !view_begins(name, "x-amz-checksum-");
        const bool is_well_formed =
            !name.at[strspn(name.at, "abcdefghijklmnopqrstuvwxyz0123456789-_.")] &&
            !strpbrk(parameter->value, "\r\n");

        if (is_header && is_well_formed && !head_header(self, parameter->name))
            head_add(self, parameter->name, parameter->value);
    }
}

void
head_fini(struct head *self)
{
    bytes_free(&self->headers);
}

bool
head_next(const struct head *self, struct parameter *header)
{
    const char *at = header->name ? header->value + strlen(header->value) + 1 : self->headers.at;

    if (at == self->headers.at + self->headers.length)
        return false;
    *header = (struct parameter){ at, at + strlen(at) + 1 };
    return true;
}

const char *
head_header(const struct head *self, const char *name)
{
    struct parameter header = { NULL, NULL };

    if (!(self->name_lengths & length_bit(strlen(name))))
        return NULL;
    while (head_next(self, &header))
        if (strcmp(header.name, name) == 0)
            return header.value;
    return NULL;
}

const char *
head_query(const struct head *self, const char *name)
{
    for (size_t i = 0; i < self->target->count; i++)
        if (strcmp(self->target->parameters[i].name, name) == 0)
            return self->target->parameters[i].value;
    return NULL;
}

bool
text_to_number(const char *text, uint64_t *number)
{
    const size_t digits = strspn(text, "0123456789");

    if (digits == 0 || digits > DIGITS_MAX || text[digits])
        return false;
    *number = strtoull(text, NULL, 10);
    return true;
}

bool
text_to_time(const char *text, int64_t *time_s)
{
    static const char *const forms[] = { "%4Y%2m%2dT%2H%2M%2SZ", "%a, %d %b %Y %H:%M:%S",
        "%Y-%m-%dT%H:%M:%S" };

    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
        struct tm parts = { 0 };

        if (strptime(text, forms[i], &parts)) {
            *time_s = timegm(&parts);
            return true;
        }
    }
    return false;
}
