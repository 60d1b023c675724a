/*
 * redirects - reads storage.agfs.redirects, and compares the rules with the targets' excludes.
 *
 * Rules distinguish files only by extension, size and path, and name a finite number of each. A
 * contradiction has two rules, so it depends on at most two of the three. The sample files have
 * every pair of a named extension, a named path, and a size from a range between two limits. If a
 * target excludes a redirected file, the same happens to one of the samples.
 */
#include "base/memory.h"
#include "conf/sections/rules.h"
#include "conf/text/guess.h"

#include <inttypes.h>
#include <stdio.h>

struct comparing {
    struct conf_reader *reader;
    const struct json_path *where; /* of the redirects */
    json_t *json;
    const struct policies *redirects;
    struct conf_targets *targets; /* for each rule */
    size_t backup;                /* the current target */
    const char *directory;        /* of the current samples; NULL: outside of all named paths */
    uint64_t *sizes;
    size_t size_count;
    uint64_t reported[4]; /* a bit for each reported rule */
};

/*
 * Return "line 14, storage.agfs.backups.items[1].excludes[0]"; `index` NULL: the line of the list.
 */
static char *
line_in_backup(const struct comparing *c, size_t backup, const char *key, const size_t *index)
{
    struct json_path backups = { c->where->above, "backups", 0 }, items = { &backups, "items", 0 };
    struct json_path item = { &items, NULL, backup }, list = { &item, key, 0 };

    return describe_path(c->reader, index ? &(struct json_path){ &list, NULL, *index } : &list);
}

/* Find the position of a name in the targets of a redirect; false if the name is missing. */
static bool
find_target(json_t *redirect, const char *name, size_t *position)
{
    json_t *targets = json_object_get(redirect, "target"), *target;
    size_t index;

    json_array_foreach(targets, index, target)
    {
        *position = index;
        if (json_is_string(target) && strcmp(json_string_value(target), name) == 0)
            return true;
    }
    return false;
}

/* ---- contradictions ---------------------------------------------------------------------- */

static void
report_contradiction(struct comparing *c, const char *name, uint64_t size,
    const struct policy *redirect, const struct policy *exclude, size_t target)
{
    struct json_path rule = { c->where, NULL, redirect->index }, list = { &rule, "target", 0 };
    const char *backup = c->reader->conf->backups[c->backup].name;
    char *other = line_in_backup(c, c->backup, "excludes", &exclude->index);
    struct shown shown;

    complain(c->reader, &(struct json_path){ &list, NULL, target },
        "a file %s of %" PRIu64 " bytes would be redirected to %s, which excludes it: see %s", name,
        size, show_text(backup, &shown), other);
    free(other);
}

static void
compare_file(struct comparing *c, const char *path, uint64_t size)
{
    const struct conf_backend *backup = &c->reader->conf->backups[c->backup];
    const struct policy *redirect = policies_match(c->redirects, view_of(path), size);
    const struct policy *exclude = policies_match(backup->excludes, view_of(path), size);
    size_t target;

    if (!redirect || !exclude ||
        (c->reported[redirect->index / 64] & UINT64_C(1) << redirect->index % 64) ||
        !find_target(json_array_get(c->json, redirect->index), backup->name, &target))
        return;
    c->reported[redirect->index / 64] |= UINT64_C(1) << redirect->index % 64;
    report_contradiction(c, path + 1, size, redirect, exclude, target);
}

static void
compare_extension(void *context, const char *extension)
{
    struct comparing *c = context;
    char *path = memory_print("%s/%s%s%s", c->directory ? c->directory : "",
        c->directory ? POLICY_ANY_NAME : "x", *extension ? "." : "", extension);

    for (size_t i = 0; i < (c->directory && *extension ? 1 : c->size_count); i++)
        compare_file(c, path, c->sizes[i]);
    free(path);
}

static void
compare_directory(void *context, const char *directory)
{
    struct comparing *c = context;

    c->directory = directory;
    compare_extension(c, "");
    policies_each_extension(c->redirects, compare_extension, c);
    policies_each_extension(c->reader->conf->backups[c->backup].excludes, compare_extension, c);
}

static void
add_size(void *context, uint64_t max_bytes)
{
    struct comparing *c = context;

    c->sizes = memory_resize(c->sizes, (c->size_count + 1) * sizeof *c->sizes);
    c->sizes[c->size_count++] = max_bytes + 1;
}

static void
compare_with(struct comparing *c, size_t backup)
{
    const struct policies *excludes = c->reader->conf->backups[backup].excludes;

    c->backup = backup;
    c->size_count = 0;
    memset(c->reported, 0, sizeof c->reported);
    add_size(c, UINT64_MAX); /* adds the size 0 */
    policies_each_limit(c->redirects, add_size, c);
    policies_each_limit(excludes, add_size, c);
    compare_directory(c, NULL);
    policies_each_path(c->redirects, compare_directory, c);
    policies_each_path(excludes, compare_directory, c);
}

/* ---- targets ----------------------------------------------------------------------------- */

static bool
check_receives(struct comparing *c, const struct json_path *where, size_t backup)
{
    char *other;
    struct shown shown;

    if (c->reader->conf->backups[backup].receives)
        return true;
    other = line_in_backup(c, backup, "operations", NULL);
    complain(c->reader, where, "redirect target %s does not receive writes: see %s",
        show_text(c->reader->conf->backups[backup].name, &shown), other);
    free(other);
    return false;
}

/* Refuse a volatile target.  The primary has no copy of redirected files. */
static void
check_durable(struct comparing *c, const struct json_path *where, size_t backup)
{
    const char *kind = c->reader->conf->backups[backup].kind;
    struct shown shown;

    if (c->reader->conf->backups[backup].is_volatile)
        complain(c->reader, where,
            "redirect target %s is of kind '%s', which loses its files at a restart",
            show_text(c->reader->conf->backups[backup].name, &shown), kind);
}

/* The target has the only copy, and a narrow backup gives up its files when "serve" changes. */
static void
check_not_narrow(struct comparing *c, const struct json_path *where, size_t backup)
{
    struct shown shown;

    if (c->reader->conf->backups[backup].is_narrow)
        complain(c->reader, where,
            "redirect target %s has \"only_served\", so it cannot keep the only copy of a file",
            show_text(c->reader->conf->backups[backup].name, &shown));
}

static void
add_target(struct comparing *c, const struct json_path *where, size_t backup)
{
    struct conf_targets *targets = &c->targets[where->above->above->index];
    struct shown shown;

    if (check_receives(c, where, backup))
        check_durable(c, where, backup);
    check_not_narrow(c, where, backup);
    if (targets->set & UINT64_C(1) << backup) {
        complain(c->reader, where, "redirect target %s is there twice",
            show_text(c->reader->conf->backups[backup].name, &shown));
        return;
    }
    targets->set |= UINT64_C(1) << backup;
    targets->at[targets->count++] = (uint8_t) backup;
}

static void
check_target(struct conf_reader *self, json_t *json, const struct json_path *where, void *comparing)
{
    const struct conf *conf = self->conf;
    const char *name = json_string_value(json);
    struct guess guess = guess_begin(name ? name : "");
    struct shown shown;

    for (size_t i = 0; name && i < conf->backup_count; i++) {
        if (strcmp(conf->backups[i].name, name) == 0) {
            add_target(comparing, where, i);
            return;
        }
        guess_try(&guess, conf->backups[i].name);
    }
    if (name)
        complain(self, where, "redirect target %s not found in backup entries%s",
            show_text(name, &shown), guess_phrase(&guess));
    else
        complain(self, where, "%s is not a string in quotes", show_value(json, &shown));
}

static void
check_targets(struct conf_reader *self, json_t *rule, const struct json_path *where,
    void *comparing)
{
    struct json_path at_list = { where, "target", 0 };
    json_t *list = json_object_get(rule, "target");

    if (!json_is_object(rule) || (list && !json_is_null(list) && !json_is_array(list)))
        return; /* already reported */
    if (json_array_size(list) == 0)
        complain(self, &at_list, "redirect policy target must not be empty");
    else
        read_list(self, list, &at_list, check_target, comparing);
}

static void
check_contradictions(struct comparing *c)
{
    const struct conf *conf = c->reader->conf;

    for (size_t b = 0; b < conf->backup_count; b++)
        if (conf->backups[b].excludes)
            compare_with(c, b);
    free(c->sizes);
}

void
read_redirects(struct conf_reader *self, json_t *agfs, const struct json_path *at_agfs)
{
    struct json_path where = { at_agfs, "redirects", 0 };
    struct comparing comparing = { .reader = self, .where = &where };
    struct conf *conf = self->conf;

    comparing.json = json_object_get(agfs, "redirects");
    if (!json_is_array(comparing.json) || json_array_size(comparing.json) == 0)
        return;
    conf->redirect_count = json_array_size(comparing.json);
    conf->redirect_targets = memory_new(conf->redirect_count * sizeof *conf->redirect_targets);
    comparing.targets = conf->redirect_targets;
    read_rules(self, comparing.json, &where, "redirects", &conf->redirects);
    if (conf->backup_count == 0)
        complain(self, &where,
            "redirects requires backups; single-backend mode does not support redirects");
    else
        read_list(self, comparing.json, &where, check_targets, &comparing);
    comparing.redirects = conf->redirects;
    check_contradictions(&comparing);
}
