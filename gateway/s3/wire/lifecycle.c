#include "gateway/s3/wire/lifecycle.h"

#include "base/bucket/xml.h"
#include "base/names/object.h"
#include "gateway/s3/wire/head.h"
#include "gateway/wire/text.h"

#define ROOT "LifecycleConfiguration"
#define RULE ROOT "/Rule"
#define ABORT "AbortIncompleteMultipartUpload"

constexpr size_t ID_BYTES_MAX = 255;
constexpr uint64_t DAYS_MAX = INT32_MAX;

enum meaning { GROUP, ID, STATUS, PREFIX, DAYS, UPLOAD_DAYS, LARGER_THAN, FALSE_FLAG };

/* The elements of a rule. Clients also send empty groups and default values that ask for nothing. */
static const struct {
    const char *path;
    enum meaning meaning;
} elements[] = {
    { "ID", ID },
    { "Status", STATUS },
    { "Prefix", PREFIX },
    { "Filter", GROUP },
    { "Filter/Prefix", PREFIX },
    { "Filter/ObjectSizeGreaterThan", LARGER_THAN },
    { "Filter/And", GROUP },
    { "Filter/And/Prefix", PREFIX },
    { "Filter/And/ObjectSizeGreaterThan", LARGER_THAN },
    { "Expiration", GROUP },
    { "Expiration/Days", DAYS },
    { "Expiration/ExpiredObjectDeleteMarker", FALSE_FLAG },
    { "Expiration/ExpiredObjectAllVersions", FALSE_FLAG },
    { ABORT, GROUP },
    { ABORT "/DaysAfterInitiation", UPLOAD_DAYS },
    { "Transition", GROUP },
    { "NoncurrentVersionExpiration", GROUP },
    { "NoncurrentVersionTransition", GROUP },
};
constexpr size_t ELEMENTS = sizeof elements / sizeof *elements;

struct reading {
    struct lifecycle *lifecycle;
    struct refusal *refusal;
    bool is_refused, has_rule;
    json_t *ids; /* a set */
    struct draft {
        struct lifecycle_rule rule;
        bool has_status, is_enabled;
        bool has_seen[ELEMENTS];
    } draft;
};

static bool
is_blank(const char *text)
{
    return !text[strspn(text, " \t\r\n")];
}

static bool
refuse_element(struct reading *self, const char *path)
{
    return refuse(self->refusal, S3_NOT_IMPLEMENTED,
        "knarr does not support %.200s in a lifecycle rule. A rule may have a Prefix, Expiration "
        "in "
        "Days, and " ABORT ". Nothing was changed.",
        path);
}

static bool
read_id(struct reading *self, const char *id)
{
    if (strlen(id) > ID_BYTES_MAX || (*id && json_object_get(self->ids, id)))
        return refuse(self->refusal, S3_INVALID_ARGUMENT,
            "The ID of a rule must be unique, and have at most %zu bytes.", ID_BYTES_MAX);
    json_object_set_new(self->ids, id, json_true());
    return true;
}

static bool
read_prefix(struct reading *self, const char *prefix)
{
    if (!*prefix)
        return true;
    if (self->draft.rule.prefix || strlen(prefix) > OBJECT_KEY_BYTES_MAX)
        return refuse(self->refusal, S3_INVALID_ARGUMENT,
            "A rule may have one Prefix, of at most %d bytes.", OBJECT_KEY_BYTES_MAX);
    self->draft.rule.prefix = view_dup(view_of(prefix));
    return true;
}

static bool
read_days(struct reading *self, const char *path, const char *text, uint64_t *days)
{
    return (text_to_number(text, days) && *days > 0 && *days <= DAYS_MAX) ||
        refuse(self->refusal, S3_INVALID_ARGUMENT,
            "%s must be a whole number from 1 to 2147483647, not '%.40s'.", path, text);
}

static bool
read_value(struct reading *self, enum meaning meaning, const char *path, const char *text)
{
    struct draft *draft = &self->draft;

    switch (meaning) {
    case ID: return read_id(self, text);
    case PREFIX: return read_prefix(self, text);
    case DAYS: return read_days(self, path, text, &draft->rule.days);
    case UPLOAD_DAYS: return read_days(self, path, text, &draft->rule.upload_days);
    case STATUS:
        draft->is_enabled = strcmp(text, "Enabled") == 0;
        draft->has_status = draft->is_enabled || strcmp(text, "Disabled") == 0;
        return true;
    case LARGER_THAN:
        draft->rule.spares_empty = true;
        return strcmp(text, "0") == 0 || refuse_element(self, path);
    case FALSE_FLAG: return strcmp(text, "false") == 0 || refuse_element(self, path);
    case GROUP: break;
    }
    return is_blank(text) ||
        refuse(self->refusal, S3_MALFORMED_XML, "%s takes elements, but no text.", path);
}

static bool
read_element(struct reading *self, const char *path, const char *text)
{
    for (size_t i = 0; i < ELEMENTS; i++) {
        if (strcmp(path, elements[i].path) != 0)
            continue;
        if (self->draft.has_seen[i])
            return refuse(self->refusal, S3_MALFORMED_XML, "A rule has %s twice.", path);
        self->draft.has_seen[i] = true;
        return read_value(self, elements[i].meaning, path, text);
    }
    return refuse_element(self, path);
}

static bool
end_rule(struct reading *self)
{
    struct lifecycle *all = self->lifecycle;
    struct lifecycle_rule rule = self->draft.rule;

    if (!self->draft.has_status)
        return refuse(self->refusal, S3_MALFORMED_XML,
            "Each rule needs the Status Enabled or Disabled.");
    if (rule.days == 0 && rule.upload_days == 0)
        return refuse(self->refusal, S3_INVALID_REQUEST,
            "Each rule needs Expiration with Days, or " ABORT " with DaysAfterInitiation.");
    if (self->draft.is_enabled) {
        rule.prefix = rule.prefix ? rule.prefix : view_dup(view_of(""));
        all->rules = memory_resize(all->rules, (all->count + 1) * sizeof *all->rules);
        all->rules[all->count++] = rule;
    } else {
        free(rule.prefix);
    }
    self->draft = (struct draft){};
    self->has_rule = true;
    return true;
}

static bool
refuse_document(struct refusal *refusal)
{
    return refuse(refusal, S3_MALFORMED_XML,
        "The body must be XML: a " ROOT " with at least one Rule, and nothing else.");
}

static void
on_element(void *context, const char *path, char *text) // NOLINT(readability-non-const-parameter)
{
    struct reading *self = context;

    if (self->is_refused)
        return;
    if (view_begins(view_of(path), RULE "/"))
        self->is_refused = !read_element(self, path + strlen(RULE "/"), text);
    else if (strcmp(path, RULE) == 0)
        self->is_refused = !end_rule(self);
    else if (view_begins(view_of(path), ROOT "/"))
        self->is_refused = !refuse_element(self, path + strlen(ROOT "/"));
    else if (strcmp(path, ROOT) != 0)
        self->is_refused = !refuse_document(self->refusal);
}

bool
lifecycle_read(struct lifecycle *self, const char *text, struct refusal *refusal)
{
    struct reading reading = { .lifecycle = self, .refusal = refusal, .ids = json_object() };

    *self = (struct lifecycle){};
    const bool is_xml = xml_read(view_of(text), on_element, &reading);

    free(reading.draft.rule.prefix);
    json_decref(reading.ids);
    if (is_xml && reading.has_rule && !reading.is_refused)
        return true;
    lifecycle_fini(self);
    return !reading.is_refused && refuse_document(refusal);
}

void
lifecycle_fini(struct lifecycle *self)
{
    for (size_t i = 0; i < self->count; i++)
        free(self->rules[i].prefix);
    free(self->rules);
    *self = (struct lifecycle){};
}

bool
lifecycle_covers(const struct lifecycle_rule *rule, const char *key, uint64_t size)
{
    return rule->days > 0 && view_begins(view_of(key), rule->prefix) &&
        (size > 0 || !rule->spares_empty);
}

uint64_t
lifecycle_upload_days(const struct lifecycle *self, const char *key)
{
    uint64_t least = 0;

    for (size_t i = 0; i < self->count; i++) {
        const struct lifecycle_rule *rule = &self->rules[i];

        if (rule->upload_days > 0 && view_begins(view_of(key), rule->prefix) &&
            (least == 0 || rule->upload_days < least))
            least = rule->upload_days;
    }
    return least;
}
