#include "conf/sections/rules.h"

#include "base/memory.h"
#include "base/names/uri.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    RULES_MAX = 256,            /* in a list */
    LIST_EXTENSIONS_MAX = 4096, /* in all rules of a list */
    LIST_PATHS_MAX = 256,       /* likewise */
    MIB = 1 << 20,
};

enum rule_kind { BY_EXTENSION, BY_SIZE, BY_PATH, NO_KIND };

struct rule {
    enum rule_kind kind;
    uint64_t max_size_mb;
    char *account;
};

static const char *const kind_words[] = { "FileExtensionPolicy", "FileOverSizePolicy",
    "FilePathPolicy", NULL };

static const struct key rule_keys[] = {
    { ROW_WORD("type", rule, kind, kind_words), .initial = NO_KIND },
    { ROW_ALLOWED("extensions", KEY_LIST) },
    { ROW_NUMBER("max_size_mb", rule, max_size_mb, 0, 0, UINT64_MAX / MIB / 2, "MiB") },
    { ROW_ALLOWED("paths", KEY_LIST) },
    { ROW_TEXT("account", rule, account, NULL) },
    { ROW_ALLOWED("target", KEY_LIST), .may_be_null = true },
};
static const struct object rule_object = OBJECT("a policy", rule_keys);

struct rule_list {
    struct policies **into;
    const char *list;    /* "excludes" */
    const char *account; /* of the current rule; or NULL */
};

/* ---- by extension ---------------------------------------------------------------------- */

static void
read_pattern(struct conf_reader *self, json_t *json, const struct json_path *where, void *target)
{
    const char *pattern = json_string_value(json);
    struct rule_list *rules = target;
    struct extensions extensions;
    struct pattern_flaw flaw;
    struct shown shown;

    if (!pattern) {
        complain(self, where, "%s is not a string in quotes", show_value(json, &shown));
        return;
    }
    if (!extensions_parse(pattern, &extensions, &flaw)) {
        complain(self, where, "the pattern %s at byte %zu: %s", show_text(pattern, &shown),
            flaw.position, flaw.why);
        return;
    }
    policies_add_extensions(*rules->into, &extensions);
    extensions_free(&extensions);
    if (policies_extension_count(*rules->into) > LIST_EXTENSIONS_MAX)
        complain(self, where, "more than %d extensions in one list of policies",
            (int) LIST_EXTENSIONS_MAX);
}

static char *
join_patterns(json_t *list)
{
    char *joined = memory_copy("", 0);
    json_t *pattern;
    size_t index;

    json_array_foreach(list, index, pattern)
    {
        const char *text = json_string_value(pattern);
        char *longer = memory_print("%s%s%s", joined, index ? " " : "", text ? text : "");

        free(joined);
        joined = longer;
    }
    return joined;
}

static void
begin_list_rule(struct rule_list *rules, const struct json_path *where, enum rule_kind kind,
    json_t *list)
{
    char *joined = join_patterns(list);
    struct shown shown;

    policies_begin(rules->into, where->index,
        memory_print("%s[%zu]: %s %s", rules->list, where->index, kind_words[kind],
            show_text(joined, &shown)));
    free(joined);
}

static void
read_extension_rule(struct conf_reader *self, json_t *json, const struct json_path *where,
    struct rule_list *rules)
{
    struct json_path at_list = { where, "extensions", 0 };
    json_t *list = json_object_get(json, "extensions");

    begin_list_rule(rules, where, BY_EXTENSION, list);
    if (!list || (json_is_array(list) && json_array_size(list) == 0))
        complain(self, &at_list, "missing: the extensions, such as [\"(pdf|zip)\"]");
    else if (json_is_array(list))
        read_list(self, list, &at_list, read_pattern, rules);
    if (json_object_get(json, "max_size_mb"))
        complain(self, &(struct json_path){ where, "max_size_mb", 0 },
            "a FileExtensionPolicy has none; sizes are for a FileOverSizePolicy");
}

/* ---- by size --------------------------------------------------------------------------- */

static void
read_size_rule(struct conf_reader *self, json_t *json, const struct json_path *where,
    uint64_t max_size_mb, struct rule_list *rules)
{
    policies_begin(rules->into, where->index,
        memory_print("%s[%zu]: FileOverSizePolicy %" PRIu64 " MiB", rules->list, where->index,
            max_size_mb));
    policies_add_limit(*rules->into, max_size_mb * MIB);
    if (!json_object_get(json, "max_size_mb"))
        complain(self, &(struct json_path){ where, "max_size_mb", 0 },
            "missing: the rule matches files above this size in MiB");
    if (json_object_get(json, "extensions"))
        complain(self, &(struct json_path){ where, "extensions", 0 },
            "a FileOverSizePolicy has none; they are for a FileExtensionPolicy");
}

/* ---- by path --------------------------------------------------------------------------- */

static void
read_path(struct conf_reader *self, json_t *json, const struct json_path *where, void *target)
{
    const struct rule_list *rules = target;
    const char *account = rules->account ? rules->account : self->conf->default_account;
    const char *uri = json_string_value(json);
    char path[PATH_BYTES_MAX + 1];
    struct report report;
    struct shown shown;

    if (!uri || !strstr(uri, "://") || strstr(uri, POLICY_ANY_NAME) || strstr(uri, "{calendar:"))
        complain(self, where,
            "%s is not a URI without wildcards and variables, such as 'viking://resources/photos'",
            show_value(json, &shown));
    else if (uri_to_path(view_of(uri), view_of(account), view_of(self->conf->default_user), path,
                 &report) != DONE)
        complain(self, where, "%s", report.text);
    else if (policies_path_count(*rules->into) == LIST_PATHS_MAX)
        complain(self, where, "more than %d paths in one list of policies", (int) LIST_PATHS_MAX);
    else
        policies_add_path(*rules->into, path);
}

static void
read_path_rule(struct conf_reader *self, json_t *json, const struct json_path *where,
    struct rule_list *rules)
{
    struct json_path at_list = { where, "paths", 0 };
    json_t *list = json_object_get(json, "paths");

    begin_list_rule(rules, where, BY_PATH, list);
    if (json_array_size(list) > 0)
        read_list(self, list, &at_list, read_path, rules);
    else if (!list || json_is_array(list))
        complain(self, &at_list, "missing: the URIs, such as [\"viking://resources/photos\"]");
    if (json_object_get(json, "extensions") || json_object_get(json, "max_size_mb"))
        complain(self, where,
            "a FilePathPolicy has no extensions and no size; add a second policy");
}

/* ---- lists of rules ---------------------------------------------------------------------- */

static void
read_rule(struct conf_reader *self, json_t *json, const struct json_path *where, void *target)
{
    struct rule_list *rules = target;
    struct rule rule = { .account = NULL };

    set_defaults(&rule_object, &rule);
    read_object(self, json, where, &rule_object, &rule);
    rules->account = rule.account;
    if (rule.kind < BY_PATH && (rule.account || json_object_get(json, "paths")))
        complain(self, where,
            "only a FilePathPolicy has paths and an account; add a second policy");
    if (rule.kind == BY_PATH)
        read_path_rule(self, json, where, rules);
    else if (rule.kind == BY_EXTENSION)
        read_extension_rule(self, json, where, rules);
    else if (rule.kind == BY_SIZE)
        read_size_rule(self, json, where, rule.max_size_mb, rules);
    else if (json_is_object(json) && !json_object_get(json, "type"))
        complain(self, &(struct json_path){ where, "type", 0 },
            "missing: 'FileExtensionPolicy', 'FileOverSizePolicy' or 'FilePathPolicy'");
    free(rule.account);
}

void
read_rules(struct conf_reader *self, json_t *json, const struct json_path *where, const char *list,
    struct policies **into)
{
    struct rule_list rules = { into, list, NULL };

    if (json_array_size(json) > RULES_MAX)
        complain(self, where, "%zu policies are more than %d", json_array_size(json),
            (int) RULES_MAX);
    else
        read_list(self, json, where, read_rule, &rules);
}

void
read_excludes(struct conf_reader *self, json_t *item, const struct json_path *at_item,
    struct conf_backend *backup)
{
    struct json_path where = { at_item, "excludes", 0 };
    json_t *list = json_object_get(item, "excludes"), *rule;
    struct shown shown;
    size_t index;

    if (!json_is_array(list))
        return; /* no list, or already reported */
    read_rules(self, list, &where, "excludes", &backup->excludes);
    json_array_foreach(list, index, rule)
    {
        struct json_path at_rule = { &where, NULL, index };

        if (json_array_size(json_object_get(rule, "target")) > 0)
            complain(self, &(struct json_path){ &at_rule, "target", 0 },
                "exclude policy for backup %s must not contain target; to send files to a target, "
                "use storage.agfs.redirects",
                show_text(backup->name, &shown));
    }
    if (json_array_size(list) > 0 && !backup->receives && !backup->is_cache)
        warn_about(self, &where, "has no effect: this backup does not receive writes anyway");
}
