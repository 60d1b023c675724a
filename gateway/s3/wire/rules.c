#include "gateway/s3/wire/rules.h"

#include "base/bucket/xml.h"
#include "gateway/wire/text.h"

#include <strings.h>

#define ARN "arn:aws:s3:::"
#define RULE "CORSConfiguration/CORSRule"

enum { ASKED_HEADERS_MAX = 63 };

static bool
has_many_stars(const char *pattern)
{
    return strchr(pattern, '*') != strrchr(pattern, '*');
}

static bool
matches(const char *pattern, struct view text, int (*compare)(const char *, const char *, size_t))
{
    const size_t before = strcspn(pattern, "*");
    const struct view end = view_of(pattern + before + (pattern[before] == '*'));

    return (pattern[before] ? text.length >= before + end.length : text.length == before) &&
        compare(pattern, text.at, before) == 0 &&
        compare(end.at, text.at + text.length - end.length, end.length) == 0;
}

/* ---- policies --------------------------------------------------------------------------------- */

/* Return an item, or NULL.  A single value counts as a list. */
static json_t *
item_of(json_t *list, size_t index)
{
    return json_is_array(list) ? json_array_get(list, index) : index == 0 ? list : NULL;
}

static bool
is_anyone(json_t *principal)
{
    json_t *names =
        json_object_size(principal) == 1 ? json_object_get(principal, "AWS") : principal;

    return strcmp(text_in(item_of(names, 0)), "*") == 0 && !item_of(names, 1);
}

/*
 * Return the rights that the actions grant.  Negative: an action is unknown.  Every object has one
 * version, which s3:GetObject covers.
 */
static int
rights_of(json_t *actions)
{
    int rights = 0;

    for (size_t i = 0; item_of(actions, i); i++) {
        const char *name = text_in(item_of(actions, i));

        rights |= strcasecmp(name, "s3:GetObject") == 0     ? MAY_READ
            : strcasecmp(name, "s3:ListBucket") == 0        ? MAY_LIST
            : strcasecmp(name, "s3:GetBucketLocation") == 0 ? MAY_LOCATE
            : strcasecmp(name, "s3:GetObjectVersion") == 0  ? 0
                                                            : -1;
    }
    return rights;
}

/*
 * Return the text with which all names begin that a value of s3:prefix opens, or a null view if we
 * cannot enforce the value.
 *
 * Whoever may list the prefix "a" sees every name that begins with "a". So we also allow "a/" and
 * "a/b/", which show no other name. Amazon compares the whole prefix instead, and so nobody could
 * browse the directory that `mc anonymous set download BUCKET/a` has opened.
 */
static struct view
opened_prefix(const char *comparison, json_t *value)
{
    const bool is_pattern = strcmp(comparison, "StringLike") == 0;
    const char *text = json_string_value(value);

    if (!text || strstr(text, "${") || !(is_pattern || strcmp(comparison, "StringEquals") == 0))
        return (struct view){};
    const size_t length = strcspn(text, is_pattern ? "*?" : "");

    return (
        struct view){ text[length] && strcmp(text + length, "*") != 0 ? nullptr : text, length };
}

/* Find out whether a condition opens the name.  False: it is more than one test of s3:prefix. */
static bool
read_condition(json_t *condition, const char *name, bool *is_open)
{
    void *only = json_object_iter(condition);
    json_t *keys = json_object_iter_value(only), *values = json_object_get(keys, "s3:prefix");

    *is_open = false;
    if (json_object_size(condition) != 1 || json_object_size(keys) != 1 || !item_of(values, 0))
        return false;
    for (size_t i = 0; item_of(values, i); i++) {
        const struct view prefix = opened_prefix(json_object_iter_key(only), item_of(values, i));

        if (!prefix.at)
            return false;
        *is_open |= strncmp(name, prefix.at, prefix.length) == 0;
    }
    return true;
}

/* Apply a statement.  Return the part that knarr cannot enforce, or NULL. */
static const char *
read_statement(struct policy *self, json_t *statement, const char *arn)
{
    const char *unknown =
        unknown_member(statement, "Sid Effect Principal Action Resource Condition");
    const int rights = rights_of(json_object_get(statement, "Action"));
    json_t *resources = json_object_get(statement, "Resource");
    json_t *condition = json_object_get(statement, "Condition");
    bool is_open = true;
    int applied = 0;

    if (unknown || strcmp(text_in(json_object_get(statement, "Effect")), "Allow") != 0)
        return unknown ? unknown : "Effect";
    if (rights <= 0 || !is_anyone(json_object_get(statement, "Principal")))
        return rights <= 0 ? "Action" : "Principal";
    if (condition && (rights != MAY_LIST || !read_condition(condition, self->key, &is_open)))
        return "Condition";
    for (size_t i = 0; item_of(resources, i); i++) {
        const char *name = text_in(item_of(resources, i)), *slash = strchrnul(name, '/');
        const int fitting = rights & (*slash ? MAY_READ : MAY_LIST | MAY_LOCATE);

        if (!view_is((struct view){ name, (size_t) (slash - name) }, arn) || has_many_stars(name) ||
            strchr(name, '?') || strstr(name, "${"))
            return "Resource";
        applied |= fitting;
        if (*slash ? matches(slash + 1, view_of(self->key), strncmp) : is_open)
            self->rights |= fitting;
    }
    return applied ? NULL : "Resource";
}

bool
policy_read(struct policy *self, const char *text, struct refusal *refusal)
{
    json_t *policy = json_loads(text, JSON_REJECT_DUPLICATES, NULL);
    json_t *all = json_object_get(policy, "Statement");
    const char *flaw = item_of(all, 0) ? unknown_member(policy, "Version Id Statement") : "JSON";
    char *arn = memory_print(ARN "%.*s", VIEW(self->bucket));

    for (size_t i = 0; !flaw && item_of(all, i); i++)
        flaw = read_statement(self, item_of(all, i), arn);
    if (flaw) {
        self->rights = 0;
        refuse(refusal, S3_MALFORMED_POLICY,
            "knarr cannot enforce this %.40s. A statement may only Allow the Principal \"*\" "
            "s3:GetObject on %s/KEY, with at most one *, or s3:ListBucket and s3:GetBucketLocation "
            "on the bucket. s3:ListBucket alone may have one Condition on s3:prefix: StringEquals, "
            "or StringLike with * at the end.",
            flaw, arn);
    }
    json_decref(policy);
    free(arn);
    return !flaw;
}

/* ---- CORS ------------------------------------------------------------------------------------- */

struct cors {
    const char *origin, *method, *names; /* of the request; may be NULL */
    struct bytes *headers;
    bool has_rule, is_wrong;
    struct rule { /* the rule that is being read */
        struct bytes methods, exposed, age;
        const char *origin; /* for the answer; NULL: no origin has matched */
        bool has_origins, has_method;
        uint64_t allowed; /* a bit for each of `names` */
    } rule;
};

/*
 * Return a bit for each matching name of a list.  All bits are set for NULL and a list that is too
 * long.
 */
static uint64_t
matching_names(const char *pattern, const char *list)
{
    uint64_t bits = 0;

    for (int i = 0; list && list[strspn(list, ", ")]; i++, list += strcspn(list, ", ")) {
        if (i == ASKED_HEADERS_MAX)
            return pattern ? 0 : UINT64_MAX;
        list += strspn(list, ", ");
        if (!pattern || matches(pattern, (struct view){ list, strcspn(list, ", ") }, strncasecmp))
            bits |= UINT64_C(1) << i;
    }
    return bits;
}

static void
add_header(struct cors *self, const char *name, const char *value)
{
    if (!value || !*value)
        return;
    bytes_add_text(self->headers, "Access-Control-");
    bytes_add(self->headers, (struct view){ name, strlen(name) + 1 });
    bytes_add(self->headers, (struct view){ value, strlen(value) + 1 });
}

static void
end_rule(struct cors *self)
{
    struct rule *rule = &self->rule;

    if (rule->origin && rule->has_method && self->headers->length == 0 &&
        rule->allowed == matching_names(NULL, self->names)) {
        add_header(self, "Allow-Origin", rule->origin);
        add_header(self, "Allow-Credentials", rule->origin == self->origin ? "true" : NULL);
        add_header(self, "Allow-Methods", bytes_text(&rule->methods));
        add_header(self, "Allow-Headers", self->names);
        add_header(self, "Expose-Headers", bytes_text(&rule->exposed));
        add_header(self, "Max-Age", bytes_text(&rule->age));
    }
    bytes_free(&rule->methods);
    bytes_free(&rule->exposed);
    bytes_free(&rule->age);
    *rule = (struct rule){ .origin = NULL };
}

static void
add_item(struct bytes *list, const char *item)
{
    bytes_add_text(list, list->length > 0 ? ", " : "");
    bytes_add_text(list, item);
}

/* Apply one element of a rule.  False: the element is wrong. */
static bool
read_element(struct cors *self, struct view name, const char *text)
{
    struct rule *rule = &self->rule;

    if (view_is(name, "AllowedOrigin")) {
        rule->has_origins = true;
        if (self->origin && matches(text, view_of(self->origin), strncmp))
            rule->origin = strcmp(text, "*") == 0 ? "*" : self->origin;
    } else if (view_is(name, "AllowedMethod") && is_among(text, "GET HEAD PUT POST DELETE")) {
        rule->has_method |= self->method && strcmp(text, self->method) == 0;
        add_item(&rule->methods, text);
    } else if (view_is(name, "AllowedHeader")) {
        rule->allowed |= matching_names(text, self->names);
    } else if (view_is(name, "ExposeHeader")) {
        add_item(&rule->exposed, text);
    } else if (view_is(name, "MaxAgeSeconds") && text_to_number(text, &(uint64_t){ 0 })) {
        add_item(&rule->age, text);
    } else {
        return view_is(name, "ID");
    }
    return !has_many_stars(text) && !strpbrk(text, "\t\r\n");
}

static void
on_element(void *context, const char *path, char *text)
{
    struct cors *self = context;

    if (strcmp(path, RULE) == 0) {
        self->has_rule = true;
        self->is_wrong |= !self->rule.has_origins || self->rule.methods.length == 0;
        end_rule(self);
    } else if (strchr(path, '/')) {
        self->is_wrong |= !view_begins(view_of(path), RULE "/") ||
            !read_element(self, view_of(path + strlen(RULE "/")), text);
    }
}

bool
cors_read(const char *text, const struct head *request, struct bytes *headers,
    struct refusal *refusal)
{
    struct cors self = { .headers = headers };
    bool is_xml;

    if (request) {
        self.origin = head_header(request, "origin");
        self.names = head_header(request, "access-control-request-headers");
        self.method = head_header(request, "access-control-request-method");
        self.method = self.method ? self.method : request->method;
    }
    is_xml = xml_read(view_of(text), on_element, &self);
    end_rule(&self);
    return (is_xml && self.has_rule && !self.is_wrong) ||
        refuse(refusal, S3_MALFORMED_XML,
            "Each CORSRule needs AllowedOrigin and AllowedMethod (GET, HEAD, PUT, POST or DELETE), "
            "and may have "
            "ID, AllowedHeader, ExposeHeader and MaxAgeSeconds. A value may have one *.");
}
