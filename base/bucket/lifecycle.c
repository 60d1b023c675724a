#include "base/bucket/lifecycle.h"

#include "base/bucket/xml.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define ROOT "LifecycleConfiguration"
#define RULE ROOT "/Rule"

enum { WORD_BYTES = 64, TAG_BYTES = 1024 };

/* The elements of a rule come in any order, so the end of the rule decides. */
struct rule {
    char id[WORD_BYTES];
    bool is_enabled;
    bool is_excused;         /* by a prefix or a tag */
    char expiry[WORD_BYTES]; /* "after 30 days"; or "" */
    char archive[WORD_BYTES];
    const char *archived; /* "objects", "old versions"; or NULL */
    uint64_t version_days;
    char tag_key[TAG_BYTES], tag_value[TAG_BYTES];
};

struct parser {
    const struct bucket *bucket;
    struct lifecycle *result;
    struct rule rule;
    bool has_root;
};

bool
storage_class_may_archive(const char *name)
{
    static const char *const instant[] = { "", "STANDARD", "STANDARD_IA", "ONEZONE_IA",
        "GLACIER_IR", "INTELLIGENT_TIERING", "REDUCED_REDUNDANCY", "EXPRESS_ONEZONE", "IA",
        "NEARLINE", "COLDLINE" };

    for (size_t i = 0; i < sizeof instant / sizeof *instant; i++)
        if (strcasecmp(name, instant[i]) == 0)
            return false;
    return true;
}

/* ---- filters -------------------------------------------------------------------------------- */

/* Return true if a key of the place may begin with the rule's prefix. */
static bool
overlaps(const char *rule, const char *place)
{
    const size_t length = strlen(place);

    if (strlen(rule) <= length)
        return strncmp(rule, place, strlen(rule)) == 0;
    return length == 0 || (strncmp(rule, place, length) == 0 && rule[length] == '/');
}

/* Return true if the uploads may carry the rule's tag. An encoded header may hide any tag. */
static bool
may_have_tag(const struct bucket *bucket, const struct rule *rule)
{
    const char *tags = bucket_header(bucket, "x-amz-tagging");

    return tags &&
        (strpbrk(tags, "%+") || (strstr(tags, rule->tag_key) && strstr(tags, rule->tag_value)));
}

static void
read_condition(struct parser *self, const char *name, const char *text)
{
    struct rule *rule = &self->rule;

    if (strcmp(name, "Prefix") == 0) {
        rule->is_excused |= !overlaps(text, self->bucket->prefix);
    } else if (strcmp(name, "Tag/Key") == 0) {
        snprintf(rule->tag_key, TAG_BYTES, "%s", text);
    } else if (strcmp(name, "Tag/Value") == 0) {
        snprintf(rule->tag_value, TAG_BYTES, "%s", text);
    } else if (strcmp(name, "Tag") == 0) {
        rule->is_excused |= rule->tag_key[0] && !may_have_tag(self->bucket, rule);
        rule->tag_key[0] = rule->tag_value[0] = '\0';
    }
}

/* ---- actions -------------------------------------------------------------------------------- */

/* Copy the text without outer white space, as printable ASCII. The text goes to a terminal. */
static void
copy_word(char word[WORD_BYTES], const char *text)
{
    size_t length;

    snprintf(word, WORD_BYTES, "%s", text + strspn(text, " \t\r\n"));
    for (length = strlen(word); length > 0 && isspace((unsigned char) word[length - 1]);)
        word[--length] = '\0';
    for (size_t i = 0; i < length; i++)
        if (word[i] < ' ' || word[i] > '~')
            word[i] = '?';
}

static void
read_transition(struct rule *rule, const char *storage_class, const char *archived)
{
    if (!storage_class_may_archive(storage_class))
        return;
    strcpy(rule->archive, storage_class);
    rule->archived = archived;
}

/* Read any element but a condition. A rule for delete markers may have 0 days, or an empty date. */
static void
read_setting(struct rule *rule, const char *name, const char *text)
{
    const uint64_t days = strtoull(text, NULL, 10);
    char word[WORD_BYTES];

    copy_word(word, text);
    if (strcmp(name, "ID") == 0)
        strcpy(rule->id, word);
    else if (strcmp(name, "Status") == 0)
        rule->is_enabled = strcasecmp(word, "Enabled") == 0;
    else if (strcmp(name, "Expiration/Days") == 0 && days > 0)
        snprintf(rule->expiry, WORD_BYTES, "after %" PRIu64 " day%s", days, days == 1 ? "" : "s");
    else if (strcmp(name, "Expiration/Date") == 0 && word[0])
        snprintf(rule->expiry, WORD_BYTES, "from %.10s on", word);
    else if (strcmp(name, "NoncurrentVersionExpiration/NoncurrentDays") == 0)
        rule->version_days = days;
    else if (strcmp(name, "Transition/StorageClass") == 0)
        read_transition(rule, word, "objects");
    else if (strcmp(name, "NoncurrentVersionTransition/StorageClass") == 0 && !rule->archived)
        read_transition(rule, word, "old versions");
}

static void
add_rule(struct lifecycle *result, const struct rule *rule)
{
    if (rule->expiry[0] && !result->expiry[0])
        snprintf(result->expiry, sizeof result->expiry,
            "the bucket's lifecycle rule '%s' expires current objects %s", rule->id, rule->expiry);
    if (rule->archived && !result->archiving[0])
        snprintf(result->archiving, sizeof result->archiving,
            "the bucket's lifecycle rule '%s' archives %s in the class %s", rule->id,
            rule->archived, rule->archive);
    if (rule->version_days > 0 &&
        (result->version_days == 0 || rule->version_days < result->version_days))
        result->version_days = rule->version_days;
}

/* ---- the document --------------------------------------------------------------------------- */

static const char *
without(const char *prefix, const char *path)
{
    return view_begins(view_of(path), prefix) ? path + strlen(prefix) : path;
}

/* Take one element. A condition stands in Filter/And, in Filter, or in an old rule itself. */
static void
on_element(void *context, const char *path, char *text)
{
    struct parser *self = context;
    const char *name = without(RULE "/", path);

    self->has_root = strcmp(path, ROOT) == 0 || strcmp(path, "ListBucketResult") == 0;
    if (name != path) {
        read_condition(self, without("And/", without("Filter/", name)), text);
        read_setting(&self->rule, name, text);
    } else if (strcmp(path, RULE) == 0) {
        if (self->rule.is_enabled && !self->rule.is_excused)
            add_rule(self->result, &self->rule);
        self->rule = (struct rule){ .is_enabled = false };
    }
}

bool
lifecycle_parse(struct view document, const struct bucket *bucket, struct lifecycle *result)
{
    struct parser self = { .bucket = bucket, .result = result };

    *result = (struct lifecycle){ .version_days = 0 };
    return xml_read(document, on_element, &self) && self.has_root;
}
