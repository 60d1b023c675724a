#include "conf/draft.h"

#include "base/bucket/credentials.h"
#include "base/memory.h"
#include "conf/places.h"
#include "conf/text/edit.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

/*
 * Return the absolute path as JSON.  NULL if a text is missing or is not UTF-8; json_pack() then
 * fails, too.
 */
static json_t *
path_json(const char *given)
{
    char *path = places_absolute(given);
    json_t *json = path ? json_string(path) : NULL;

    free(path);
    return json;
}

static json_t *
bucket_json(const struct draft *self)
{
    const char *slash = strchr(self->bucket, '/');

    return json_pack("{s:s, s:s, s:{s:s%, s:s*, s:s*, s:s*, s:s*, s:s*, s:s*, s:o*}}", "name",
        self->name ? self->name : "bucket", "backend", "s3", "s3", "bucket", self->bucket,
        strcspn(self->bucket, "/"), "prefix", slash ? slash + 1 : NULL, "endpoint", self->endpoint,
        "region", self->region, "access_key", self->access_key, "secret_key", self->secret_key,
        "session_token", self->session_token, "use_path_style",
        self->is_host_style ? json_false() : NULL);
}

/* Return the section `encryption`, or NULL for the defaults. */
static json_t *
encryption_json(const struct draft *self)
{
    if (self->vault)
        return json_pack("{s:b, s:s, s:o}", "enabled", true, "provider", "vault", "vault",
            json_loads(self->vault, 0, NULL));
    return self->key_file ? json_pack("{s:b, s:{s:s}}", "enabled", self->encrypts, "local",
                                "key_file", self->key_file)
                          : NULL;
}

static json_t *
draft_json(const struct draft *self)
{
    json_t *items = json_array(), *agfs = json_pack("{s:s}", "backend", "local");
    int failed = 0;

    if (self->disk)
        failed |= json_array_append_new(items,
            json_pack("{s:s, s:s, s:{s:o}}", "name", self->name ? self->name : "disk", "backend",
                "local", "local", "local_dir", path_json(self->disk)));
    if (self->bucket)
        failed |= json_array_append_new(items, bucket_json(self));
    if (self->has_retention)
        json_object_update_new(json_array_get(items, 0), retention_json(self->retention));
    if (json_array_size(items) > 0)
        json_object_set_new(agfs, "backups",
            json_pack("{s:s, s:O}", "sync_type", "async", "items", items));
    json_decref(items);
    return json_pack("{s:{s:i}, s:o*, s:{s:o, s:o}}", "server", "port", self->port, "encryption",
        encryption_json(self), "storage", "workspace", failed ? NULL : path_json(self->directory),
        "agfs", agfs);
}

/* Write the configuration as plain JSON, which OpenViking can read, too. */
enum outcome
draft_text(const struct draft *self, char **text, struct report *report)
{
    *text = edit_literal(draft_json(self), JSON_INDENT(2));
    return *text ? DONE
                 : report_set(report, REFUSED, CAUSE_CONFIG,
                       "an answer is not UTF-8, or names the home directory of an unknown user");
}

enum outcome
draft_parse(const struct draft *self, struct conf **conf, struct report *report)
{
    struct conf_problems problems = { 0 };
    char *text = NULL;
    enum outcome outcome = draft_text(self, &text, report);
    size_t first = 0;

    if (outcome == DONE && conf_parse(conf, text, strlen(text), "ov.conf", &problems) != DONE) {
        while (first + 1 < problems.count && strstr(problems.at[first].text, "warning: "))
            first++;
        outcome = report_set(report, REFUSED, CAUSE_CONFIG, "%s", problems.at[first].text);
    }
    conf_problems_free(&problems);
    free(text);
    return outcome;
}

void
draft_fini(struct draft *self)
{
    free(self->directory);
    free(self->disk);
    free(self->bucket);
    free(self->endpoint);
    free(self->region);
    free(self->access_key);
    secret_free(self->secret_key);
    secret_free(self->session_token);
    free(self->key_file);
    free(self->name);
    free(self->vault);
}
