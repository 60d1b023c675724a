#include "gateway/s3/wire/form.h"

#include "base/names/base64.h"
#include "gateway/wire/text.h"

#include <ctype.h>
#include <inttypes.h>
#include <strings.h>

#define FILE_NAME "${filename}"

/* ---- the fields ------------------------------------------------------------------------------- */

/* End the text at the separator, and move *rest behind the separator.  NULL: no separator. */
static char *
cut(char **rest, const char *separator)
{
    char *text = *rest, *end = text ? strstr(text, separator) : NULL;

    *rest = end ? end + strlen(separator) : NULL;
    if (end)
        *end = '\0';
    return end ? text : NULL;
}

/* Change the name of a field to lower case, and return the name of the equivalent header. */
static const char *
header_name(char *field)
{
    for (char *at = field; *at; at++)
        *at = (char) tolower((unsigned char) *at);
    return strcmp(field, "acl") == 0 ? "x-amz-acl" : field;
}

/*
 * Add a field, if it is valid and new.  A field may become a line of the attributes, so a line
 * break could forge an attribute.
 */
static bool
add_field(struct head *fields, const char *name, const char *value)
{
    const bool is_valid_name =
        *name && !name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-_.")];
    const bool breaks_line = strpbrk(value, "\r\n") && !is_among(name, "key tagging");

    if (!is_valid_name || head_header(fields, name) || breaks_line)
        return false;
    head_add(fields, name, value);
    return true;
}

/*
 * Make the key, with the file's name for ${filename}.  Some browsers send the whole path of the
 * file.
 */
static void
make_key(struct form *self, char *key, struct view file)
{
    const char *variable = strstr(key, FILE_NAME);
    size_t from = file.length;

    while (from > 0 && !strchr("/\\", file.at[from - 1]))
        from--;
    if (variable) {
        bytes_add_text(&self->key, cut(&key, FILE_NAME));
        bytes_add(&self->key, view_after(file, from));
    }
    bytes_add_text(&self->key, key);
    bytes_text(&self->key);
}

/* Read the fields before the file.  Return the first byte of the file, or NULL. */
static char *
read_fields(struct form *self, struct head *fields, char *rest)
{
    char *key = NULL;

    cut(&rest, self->delimiter + strlen("\r\n"));
    for (char *headers = cut(&rest, "\r\n\r\n"); headers; headers = cut(&rest, "\r\n\r\n")) {
        const struct view found = form_parameter(headers, "name=");
        char *name = headers + (found.at - headers), *value;

        if (key && found.length == strlen("file") && strncasecmp(name, "file", found.length) == 0) {
            make_key(self, key, form_parameter(headers, "filename="));
            return rest;
        }
        name[found.length] = '\0';
        value = cut(&rest, self->delimiter);
        if (!value || !add_field(fields, header_name(name), value))
            return NULL;
        key = strcmp(name, "key") == 0 ? value : key;
    }
    return NULL;
}

static bool
read_policy(struct form *self, struct view base64, struct refusal *refusal)
{
    char *text = memory_new(base64.length + 1);

    if (base64_decode(text, base64) > 0)
        self->policy = json_loads(text, JSON_REJECT_DUPLICATES, NULL);
    free(text);
    return (text_to_time(text_in(json_object_get(self->policy, "expiration")), &self->expires_s) &&
               json_is_array(json_object_get(self->policy, "conditions"))) ||
        refuse(refusal, S3_INVALID_FORM_POLICY,
            "The policy must be JSON in base64, with 'expiration' (2030-01-31T12:00:00Z) and "
            "'conditions'.");
}

bool
form_read(struct form *self, struct head *head, struct bytes *buffer, struct refusal *refusal)
{
    const char *file = NULL;

    self->replaced = *head;
    head_init(head, "POST", head->target);
    head->host_bucket = self->replaced.host_bucket;
    if (form_delimiter(head_header(&self->replaced, "content-type"), self->delimiter))
        file = read_fields(self, head, bytes_text(buffer));
    if (!file || self->key.length == 0)
        return refuse(refusal, S3_MALFORMED_FORM,
            "The body must be multipart/form-data: 'key' and other fields, each once and of one "
            "line, "
            "at most 20 KB together, and then 'file'.");
    buffer->length -= (size_t) (file - buffer->at);
    memmove(buffer->at, file, buffer->length);
    if (!head_header(head, "policy"))
        return refuse(refusal, S3_ACCESS_DENIED, "A form needs a signed policy before its file.");
    return read_policy(self, view_of(head_header(head, "policy")), refusal);
}

/* ---- the conditions --------------------------------------------------------------------------- */

struct policy_check {
    struct form *form;
    json_t *values, *unchecked; /* both by the name of a field */
    struct refusal *refusal;
};

/* Check a field against a condition.  A browser takes the last type of "image/png,text/html". */
static bool
compare(struct policy_check *self, const char *field, const char *wanted, bool is_prefix)
{
    char *copy = view_dup(view_of(field));
    const char *name = header_name(copy);
    const struct view value = view_of(text_in(json_object_get(self->values, name)));
    const bool is_list = *wanted && strcmp(name, "content-type") == 0 && strchr(value.at, ',');
    const bool has_prefix = is_prefix && !is_list && view_begins(value, wanted);

    json_object_del(self->unchecked, name);
    free(copy);
    return view_is(value, wanted) || has_prefix ||
        refuse(self->refusal, S3_ACCESS_DENIED,
            "According to the policy, '%.80s' must %s '%.200s'.", field,
            is_prefix ? "begin with" : "be", wanted);
}

static bool
read_size(const json_t *value, uint64_t *size)
{
    *size = (uint64_t) json_integer_value(value);
    return json_is_integer(value) ? *size <= INT64_MAX : text_to_number(text_in(value), size);
}

/*
 * Check one condition: {"NAME": VALUE}, ["eq" or "starts-with", "$NAME", VALUE], or
 * ["content-length-range", FROM, TO]
 */
static bool
holds(struct policy_check *self, json_t *condition)
{
    void *member = json_object_iter(condition);
    struct form *form = self->form;
    json_t *first = NULL, *second = json_object_iter_value(member);
    const char *verb = "";
    uint64_t min, max;

    if (json_object_size(condition) == 1 && json_is_string(second))
        return compare(self, json_object_iter_key(member), text_in(second), false);
    if (json_array_size(condition) == 3)
        json_unpack(condition, "[soo]", &verb, &first, &second);
    if (*text_in(first) == '$' && json_is_string(second) &&
        (strcasecmp(verb, "eq") == 0 || strcasecmp(verb, "starts-with") == 0))
        return compare(self, text_in(first) + 1, text_in(second), strcasecmp(verb, "eq") != 0);
    if (strcasecmp(verb, "content-length-range") != 0 || !read_size(first, &min) ||
        !read_size(second, &max))
        return refuse(self->refusal, S3_INVALID_FORM_POLICY,
            "A condition must be a field with its text, or eq, starts-with or content-length-range "
            "with two arguments.");
    form->min = min > form->min ? min : form->min;
    form->max = max < form->max ? max : form->max;
    return true;
}

static bool
needs_condition(const char *name)
{
    return !is_among(name, "policy signature x-amz-signature awsaccesskeyid") &&
        !view_begins(view_of(name), "x-ignore-") && !view_begins(view_of(name), "x-amz-checksum-");
}

bool
form_obeys(struct form *self, const struct head *fields, const char *bucket,
    struct refusal *refusal)
{
    const json_t *conditions = json_object_get(self->policy, "conditions");
    struct policy_check check = { self, json_object(), NULL, refusal };
    struct parameter field = { NULL, NULL };
    bool obeys = true;

    while (head_next(fields, &field))
        json_object_set_new(check.values, field.name, json_string_nocheck(field.value));
    json_object_set_new(check.values, "key", json_string_nocheck(self->key.at));
    json_object_set_new(check.values, "bucket", json_string_nocheck(bucket));
    check.unchecked = json_copy(check.values);
    self->max = INT64_MAX;
    for (size_t i = 0; obeys && i < json_array_size(conditions); i++)
        obeys = holds(&check, json_array_get(conditions, i));
    for (void *at = json_object_iter(check.unchecked); obeys && at;
         at = json_object_iter_next(check.unchecked, at))
        obeys = !needs_condition(json_object_iter_key(at)) ||
            refuse(refusal, S3_ACCESS_DENIED, "The policy has no condition for '%.80s'.",
                json_object_iter_key(at));
    json_decref(check.values);
    json_decref(check.unchecked);
    return obeys;
}

/* ---- the file --------------------------------------------------------------------------------- */

void
form_take(struct form *self, struct bytes *buffer)
{
    const size_t length = strlen(self->delimiter), all = self->tail.length + buffer->length;
    const char *end;

    if (self->has_ended) {
        buffer->length = 0; /* as at Amazon, later fields have no effect */
        return;
    }
    bytes_more(buffer, self->tail.length + 1);
    memmove(buffer->at + self->tail.length, buffer->at, buffer->length);
    memcpy(buffer->at, bytes_view(&self->tail).at, self->tail.length);
    end = memmem(buffer->at, all, self->delimiter, length);
    self->has_ended = end;
    buffer->length = end ? (size_t) (end - buffer->at) : all > length ? all - length : 0;
    self->tail.length = 0;
    if (!end)
        bytes_add(&self->tail, (struct view){ buffer->at + buffer->length, all - buffer->length });
}

bool
form_end(const struct form *self, uint64_t size, struct refusal *refusal)
{
    if (!self->has_ended)
        return refuse(refusal, S3_MALFORMED_FORM, "The body ends inside of the file.");
    return size >= self->min ||
        refuse(refusal, S3_ENTITY_TOO_SMALL,
            "According to the policy, the file needs at least %" PRIu64 " bytes.", self->min);
}

void
form_free(struct form **self)
{
    if (!*self)
        return;
    head_fini(&(*self)->replaced);
    bytes_free(&(*self)->key);
    bytes_free(&(*self)->tail);
    json_decref((*self)->policy);
    free(*self);
    *self = NULL;
}
