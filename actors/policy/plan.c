#include "actors/policy/plan.h"

#include "base/names/object.h"
#include "conf/policy.h"

static const char uploads_rule[] = "built-in rule: unfinished S3 uploads stay on the primary";

static bool
is_upload(const char *path)
{
    return path && path_is_in_uploads(view_of(path));
}

const char *
plan_rule(const struct conf *conf, unsigned backup, const char *path, uint64_t size)
{
    const struct policy *exclude =
        policies_match(conf->backups[backup].excludes, view_of(path), size);
    const struct conf_targets *targets;
    const struct policy *redirect = plan_redirect(conf, path, size, &targets);

    if (is_upload(path))
        return uploads_rule;
    if (exclude)
        return exclude->text;
    return redirect && !(targets->set >> backup & 1) ? redirect->text : NULL;
}

const struct policy *
plan_redirect(const struct conf *conf, const char *path, uint64_t size,
    const struct conf_targets **targets)
{
    const struct policy *rule =
        is_upload(path) ? NULL : policies_match(conf->redirects, view_of(path), size);

    *targets = rule ? &conf->redirect_targets[rule->index] : NULL;
    return rule;
}

struct plan
plan_change(const struct conf *conf, uint64_t receivers, const struct subject *s)
{
    const bool has_upload = is_upload(s->path) || is_upload(s->to);
    struct plan plan = { .targets = receivers };

    if (s->is_directory || s->kind == MKDIR || s->kind == REMOVE_TREE)
        return plan;
    if (has_upload && s->kind == REMOVE)
        return (struct plan){ 0 }; /* no backup ever had the file */
    for (unsigned b = 0; b < conf->backup_count; b++) {
        uint64_t backup = UINT64_C(1) << b;
        const char *path = s->kind == RENAME ? s->to : s->path;

        if (!(receivers & backup) || !(conf->backups[b].excludes || conf->redirects || has_upload))
            continue;
        if (plan_rule(conf, b, path, s->size)) {
            plan.targets &= ~backup;
            plan.compared |= backup;
        } else if (s->kind == RENAME && plan_rule(conf, b, s->path, s->size)) {
            plan.compared |= backup;
        }
    }
    return plan;
}
