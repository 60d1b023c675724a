#include "base/bucket/lifecycle.h"

#include "base/bucket/xml.h"

#include <ctype.h>
#include <fnmatch.h>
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
    bool is_disabled;
    bool is_excused;         /* by a prefix or a tag */
    char expiry[WORD_BYTES]; /* "after 30 days"; or "" */
    char archive[WORD_BYTES];
    const char *archived; /* "objects", "old versions"; or NULL */
    uint64_t version_days;
    bool limits_versions;     /* in some way, if not by their days as old versions */
    char unknown[WORD_BYTES]; /* the first element that we do not know; or "" */
    char tag_key[TAG_BYTES], tag_value[TAG_BYTES];

    /* Google's form. */
    bool deletes, spares_current;
    bool has_prefixes, has_our_prefix;
    char when[WORD_BYTES]; /* as `expiry` */
};

struct parser {
    const struct bucket *bucket;
    struct lifecycle *result;
    struct rule rule;
    unsigned rule_count;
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

static bool
is_number(const char *word)
{
    return !word[strspn(word, "0123456789")];
}

static void
print_days(char text[WORD_BYTES], uint64_t days)
{
    snprintf(text, WORD_BYTES, "after %" PRIu64 " day%s", days, days == 1 ? "" : "s");
}

/* Return true for an element that needs no reading, because it is harmless or has been read. */
static bool
is_known(const char *name)
{
    static const char *const patterns[] = { "Prefix", "Tag", "Tag/*", "Filter", "Filter/*",
        "Expiration", "Expiration/Date", "Expiration/ExpiredObjectDeleteMarker", "Transition",
        "Transition/D*", "NoncurrentVersionExpiration", "NoncurrentVersionTransition",
        "NoncurrentVersionTransition/*", "AbortIncompleteMultipartUpload*",
        /* Alibaba */ "AbortMultipartUpload*",
        /* MinIO */ "Expiration/ExpiredObjectAllVersions", "DelMarkerExpiration",
        /* Google, whose classes all serve reads at once */ "Action", "Action/SetStorageClass*",
        "Action/AbortIncompleteMultipartUpload", "Condition", "Condition/*" };

    for (size_t i = 0; i < sizeof patterns / sizeof *patterns; i++)
        if (fnmatch(patterns[i], name, 0) == 0)
            return true;
    return false;
}

static uint64_t
shorter(uint64_t days, uint64_t other_days)
{
    return days == 0 || (other_days > 0 && other_days < days) ? other_days : days;
}

/* Read any element but a condition. A rule for delete markers may have 0 days, or an empty date. */
static void
read_setting(struct rule *rule, const char *name, const char *word)
{
    const uint64_t days = strtoull(word, NULL, 10);

    if (strcmp(name, "ID") == 0)
        strcpy(rule->id, word);
    else if (strcmp(name, "Status") == 0)
        rule->is_disabled = strcasecmp(word, "Disabled") == 0;
    else if (strcmp(name, "Expiration/Days") == 0 && is_number(word)) {
        if (days > 0)
            print_days(rule->expiry, days);
    } else if (strcmp(name, "Expiration/Date") == 0 && word[0])
        snprintf(rule->expiry, WORD_BYTES, "from %.10s on", word);
    else if (is_number(word) &&
        (strcmp(name, "NoncurrentVersionExpiration/NoncurrentDays") == 0 ||
            strcmp(name, "DelMarkerExpiration/Days") == 0))
        rule->version_days = shorter(rule->version_days, days);
    else if (fnmatch("NoncurrentVersionExpiration/*NoncurrentVersions", name, 0) == 0)
        rule->limits_versions |= days > 0;
    else if (strcmp(name, "Transition/StorageClass") == 0)
        read_transition(rule, word, "objects");
    else if (strcmp(name, "NoncurrentVersionTransition/StorageClass") == 0 && !rule->archived)
        read_transition(rule, word, "old versions");
    else if (strcmp(name, "Action/Delete") == 0)
        rule->deletes = true;
    else if (!is_known(name) && !rule->unknown[0])
        copy_word(rule->unknown, name);
}

/* ---- Google's form -------------------------------------------------------------------------- */

/* An object must meet all conditions of a rule, but only one of its prefixes. */
static void
read_google_condition(struct parser *self, const char *name, const char *text, const char *word)
{
    struct rule *rule = &self->rule;
    const uint64_t number = strtoull(word, NULL, 10);

    if (view_begins(view_of(name), "MatchesPrefix") && word[0]) {
        rule->has_prefixes = true;
        rule->has_our_prefix |= overlaps(text, self->bucket->prefix);
    } else if (strcmp(name, "Age") == 0) {
        print_days(rule->when, number);
    } else if (strcmp(name, "DaysSinceNoncurrentTime") == 0) {
        rule->spares_current = true;
        rule->version_days = number;
    } else if (strstr(name, "CustomTime")) { /* which an object has only by that header */
        rule->is_excused |= !bucket_header(self->bucket, "x-goog-custom-time");
    } else {
        rule->spares_current |= strcmp(name, "NoncurrentTimeBefore") == 0 ||
            (strcmp(name, "IsLive") == 0 && strcasecmp(word, "false") == 0) ||
            (strcmp(name, "NumberOfNewerVersions") == 0 && number > 0);
    }
}

/* Put the rule into Amazon's terms. */
static void
end_google_rule(struct rule *rule)
{
    rule->is_excused |= rule->has_prefixes && !rule->has_our_prefix;
    if (!rule->spares_current && rule->deletes)
        strcpy(rule->expiry, rule->when[0] ? rule->when : "that meet its conditions");
    else if (rule->spares_current && rule->deletes)
        rule->limits_versions = true;
    else if (rule->spares_current)
        rule->version_days = 0;
}

/* ---- the result ----------------------------------------------------------------------------- */

/* A rule that counts versions, or their days since the upload, may remove one at its next run. */
static void
add_rule(struct lifecycle *result, const struct rule *rule, unsigned number)
{
    char name[2 * WORD_BYTES];

    if (rule->id[0])
        snprintf(name, sizeof name, "the bucket's lifecycle rule '%s'", rule->id);
    else
        snprintf(name, sizeof name, "the bucket's lifecycle rule number %u", number);
    if (rule->expiry[0] && !result->expiry[0])
        snprintf(result->expiry, sizeof result->expiry, "%s expires current objects %s", name,
            rule->expiry);
    if (rule->archived && !result->archiving[0])
        snprintf(result->archiving, sizeof result->archiving, "%s archives %s in the class %s",
            name, rule->archived, rule->archive);
    if (rule->unknown[0] && !result->unknown[0])
        snprintf(result->unknown, sizeof result->unknown,
            "%s has the unknown element %s, so it may delete files", name, rule->unknown);
    result->version_days = shorter(result->version_days,
        rule->version_days == 0 && rule->limits_versions ? 1 : rule->version_days);
}

/* Report an element beside the rules, unless it is one of the harmless ones of Amazon and MinIO. */
static void
add_other(struct lifecycle *result, const char *name)
{
    char word[WORD_BYTES];

    if (result->unknown[0] || strcmp(name, "TransitionDefaultMinimumObjectSize") == 0 ||
        strcmp(name, "ExpiryUpdatedAt") == 0)
        return;
    copy_word(word, name);
    snprintf(result->unknown, sizeof result->unknown,
        "the bucket's lifecycle rules have the unknown element %s, so they may delete files", word);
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
    char word[WORD_BYTES];

    self->has_root = strcmp(path, ROOT) == 0 || strcmp(path, "ListBucketResult") == 0;
    copy_word(word, text);
    if (name != path) {
        read_condition(self, without("And/", without("Filter/", name)), text);
        if (view_begins(view_of(name), "Condition/"))
            read_google_condition(self, without("Condition/", name), text, word);
        read_setting(&self->rule, name, word);
    } else if (strcmp(path, RULE) == 0) {
        self->rule_count++;
        end_google_rule(&self->rule);
        if (!self->rule.is_disabled && !self->rule.is_excused)
            add_rule(self->result, &self->rule, self->rule_count);
        self->rule = (struct rule){};
    } else if (view_begins(view_of(path), ROOT "/")) {
        add_other(self->result, without(ROOT "/", path));
    }
}

bool
lifecycle_parse(struct view document, const struct bucket *bucket, struct lifecycle *result)
{
    struct parser self = { .bucket = bucket, .result = result };

    *result = (struct lifecycle){ .version_days = 0 };
    return xml_read(document, on_element, &self) && self.has_root;
}
