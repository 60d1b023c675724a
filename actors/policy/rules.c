#include "actors/policy/rules.h"

#include "base/bytes.h"
#include "base/memory.h"
#include "base/names/object.h"
#include "base/names/path.h"
#include "base/placeholder.h"
#include "conf/policy.h"
#include "conf/served.h"

#include <stdlib.h>

enum { DAY_MS = 86400000 };

/* The most that encryption and the store add to a file in memory: some bytes, and a small part. */
enum { OVERHEAD_BYTES = 512, OVERHEAD_PARTS = 1024 };

static const char limit_rule[] = "built-in rule: the file does not fit into max_bytes";
static const char narrow_rule[] = "only_served: the backup gets only the buckets that it serves";
static const char uploads_rule[] = "built-in rule: unfinished S3 uploads stay on the primary";

static bool
is_upload(const char *path)
{
    return path && path_is_in_uploads(view_of(path));
}

/* Return true if the file alone would overfill a memory backup. */
static bool
is_above_limit(const struct conf_backend *backup, uint64_t size)
{
    const uint64_t overhead = OVERHEAD_BYTES + size / OVERHEAD_PARTS;

    return backup->max_bytes > 0 && size != SIZE_UNKNOWN &&
        (size > backup->max_bytes || overhead > backup->max_bytes - size);
}

const char *
rules_cache_exclusion(const struct conf *conf, unsigned backup, const char *path, uint64_t size)
{
    const struct policy *exclude =
        policies_match(conf->backups[backup].excludes, view_of(path), size);

    if (is_upload(path) && !conf->backups[backup].is_standby)
        return uploads_rule;
    if (narrow_leaves_out(conf, &conf->backups[backup], view_of(path)))
        return narrow_rule;
    if (exclude)
        return exclude->text;
    return is_above_limit(&conf->backups[backup], size) ? limit_rule : NULL;
}

const char *
rules_exclusion(const struct conf *conf, unsigned backup, const char *path, uint64_t size)
{
    const char *rule = rules_cache_exclusion(conf, backup, path, size);
    const struct conf_targets *targets;
    const struct policy *redirect = rules_redirect(conf, path, size, &targets);

    if (rule ||
        conf->backups[backup].is_standby) /* which keeps the content as long as the leader */
        return rule;
    return redirect && !(targets->set >> backup & 1) ? redirect->text : NULL;
}

const struct policy *
rules_redirect(const struct conf *conf, const char *path, uint64_t size,
    const struct conf_targets **targets)
{
    const struct policy *rule =
        is_upload(path) ? NULL : policies_match(conf->redirects, view_of(path), size);

    *targets = rule ? &conf->redirect_targets[rule->index] : NULL;
    return rule;
}

uint64_t
rules_targets(const struct conf *conf, uint64_t receivers, const struct subject *s)
{
    const bool is_directory = s->is_directory || s->kind == MKDIR || s->kind == REMOVE_TREE;
    const char *path = s->kind == RENAME ? s->to : s->path;

    for (unsigned b = 0; b < conf->backup_count; b++)
        if ((receivers >> b & 1) &&
            (is_directory ? narrow_leaves_out(conf, &conf->backups[b], view_of(path))
                          : rules_exclusion(conf, b, path, s->size) != NULL))
            receivers &= ~(UINT64_C(1) << b);
    return receivers;
}

uint64_t
rules_quorum(const struct conf *conf, uint64_t targets)
{
    const uint64_t eligible =
        (uint64_t) __builtin_popcountll(targets & conf_durable_receivers(conf));

    if (conf->sync_type != SYNC_SYNC)
        return 0;
    return conf->write_ack_count < eligible ? conf->write_ack_count : eligible;
}

uint64_t
rules_backups(const struct conf *conf, const char *path, uint64_t size)
{
    return rules_targets(conf, conf_durable_receivers(conf),
        &(struct subject){ .kind = PUT, .path = path, .size = size });
}

bool
rules_allow_placeholder(const struct conf *conf, const char *path, uint64_t size)
{
    return size > PLACEHOLDER_ABOVE_BYTES && rules_backups(conf, path, size) != 0 &&
        rules_redirect_targets(conf, path, size) == 0;
}

uint64_t
rules_redirect_targets(const struct conf *conf, const char *path, uint64_t size)
{
    const struct conf_targets *targets;

    return rules_redirect(conf, path, size, &targets) ? targets->set : 0;
}

/* Return false if a renamed directory certainly takes no file into or out of a narrow backup. */
static bool
may_cross_served(const struct conf *conf, const struct conf_backend *backup, struct view directory,
    struct view to)
{
    return (narrow_leaves_out(conf, backup, directory) || narrow_leaves_out(conf, backup, to)) &&
        !(narrow_hides(conf, backup, directory) && narrow_hides(conf, backup, to));
}

bool
rules_differ_after_rename(const struct conf *conf, const char *directory, const char *to)
{
    for (unsigned b = 0; b < conf->backup_count; b++)
        if (policies_distinguish(conf->backups[b].excludes, directory, to) ||
            may_cross_served(conf, &conf->backups[b], view_of(directory), view_of(to)))
            return true;
    return policies_distinguish(conf->redirects, directory, to);
}

static bool
keeps_its_targets(const struct conf *conf, const struct renamed_file *file)
{
    const uint64_t targets = rules_redirect_targets(conf, file->to, file->size);

    return targets != 0 && targets == rules_redirect_targets(conf, file->path, file->size);
}

static bool
loses_a_copy(const struct conf *conf, const struct renamed_file *file)
{
    for (unsigned b = 0; b < conf->backup_count; b++)
        if (rules_exclusion(conf, b, file->to, file->size) &&
            !rules_exclusion(conf, b, file->path, file->size))
            return true;
    return false;
}

bool
rules_rename_needs_recall(const struct conf *conf, const struct renamed_file *file)
{
    return (file->is_released && !keeps_its_targets(conf, file)) ||
        (file->is_unverified && loses_a_copy(conf, file));
}

bool
rules_has_excludes(const struct conf *conf, unsigned backup)
{
    for (size_t i = 0; i < conf->redirect_count; i++)
        if (!(conf->redirect_targets[i].set >> backup & 1))
            return true;
    return conf->backups[backup].excludes || conf->backups[backup].is_narrow;
}

uint64_t
rules_excludes_digest(const struct conf *conf, const struct conf_backend *backup)
{
    return policies_digest(backup->excludes) + narrow_digest(conf, backup);
}

/* The first rule that matches decides, so each rule counts together with those before it. */
uint64_t
rules_withheld_digest(const struct conf *conf, unsigned backup)
{
    uint64_t digest = NOTHING_WITHHELD;

    for (size_t i = 0; i < conf->redirect_count && !conf->backups[backup].is_standby; i++)
        if (!(conf->redirect_targets[i].set >> backup & 1))
            digest += policies_ordered_digest(conf->redirects, i + 1);
    return digest;
}

bool
rules_may_exclude_everywhere(const struct conf *conf)
{
    const uint64_t backups = conf_durable_receivers(conf);

    for (unsigned b = 0; b < conf->backup_count; b++)
        if ((backups >> b & 1) && !rules_has_excludes(conf, b))
            return false;
    return backups != 0;
}

/* ---- samples --------------------------------------------------------------------------------- */

struct sampling {
    const struct conf *conf;
    const char *top;
    sample_visitor *visit;
    void *context;
    const char *directory, *path; /* of the present samples */
};

/* Return the redirects for index 0, and then the excludes of each backup. */
static const struct policies *
policies_at(const struct conf *conf, size_t index)
{
    return index == 0 ? conf->redirects : conf->backups[index - 1].excludes;
}

static void
sample_above_limit(void *sampling, uint64_t max_bytes)
{
    const struct sampling *self = sampling;

    self->visit(self->context, self->path, max_bytes + 1);
}

static void
sample_extension(void *sampling, const char *extension)
{
    struct sampling *self = sampling;
    char *path = memory_print("%s/" POLICY_ANY_NAME "%s%s", self->directory, *extension ? "." : "",
        extension);

    self->path = path;
    self->visit(self->context, path, 0);
    for (size_t i = 0; i <= self->conf->backup_count; i++)
        policies_each_limit(policies_at(self->conf, i), sample_above_limit, self);
    free(path);
}

static void
sample_directory(void *sampling, const char *directory)
{
    struct sampling *self = sampling;

    if (directory != self->top && *self->top &&
        !path_is_under(view_of(directory), view_of(self->top)))
        return;
    self->directory = directory;
    sample_extension(self, "");
    for (size_t i = 0; i <= self->conf->backup_count; i++)
        policies_each_extension(policies_at(self->conf, i), sample_extension, self);
}

static void
sample_served(struct sampling *self, const struct conf_backend *backup)
{
    for (char *const *bucket = backup->served; backup->is_narrow && *bucket; bucket++) {
        char *directory =
            memory_print("/%s/" BUCKETS_SCOPE "/%s", self->conf->default_account, *bucket);

        sample_directory(self, directory);
        free(directory);
    }
}

void
rules_each_sample(const struct conf *conf, const char *top, sample_visitor *visit, void *context)
{
    struct sampling self = { conf, top, visit, .context = context };

    sample_directory(&self, top);
    for (size_t i = 0; i <= conf->backup_count; i++)
        policies_each_path(policies_at(conf, i), sample_directory, &self);
    for (size_t b = 0; b < conf->backup_count; b++)
        sample_served(&self, &conf->backups[b]);
}

/* ---- who may acknowledge alone --------------------------------------------------------------- */

struct acknowledgers {
    const struct conf *conf;
    uint64_t asked, found; /* sets of backups */
};

static void
try_targets(struct acknowledgers *self, uint64_t targets)
{
    const uint64_t quorum = rules_quorum(self->conf, targets);

    if (quorum > 0 && (uint64_t) __builtin_popcountll(targets & self->asked) >= quorum)
        self->found |= targets & self->asked;
}

static void
try_file(void *acknowledgers, const char *path, uint64_t size)
{
    struct acknowledgers *self = acknowledgers;

    if (self->found != self->asked)
        try_targets(self, rules_backups(self->conf, path, size));
}

uint64_t
rules_sole_acknowledgers(const struct conf *conf, uint64_t backups)
{
    struct acknowledgers self = { conf, .asked = backups & conf_durable_receivers(conf) };

    if (conf->sync_type != SYNC_SYNC)
        return 0;
    try_targets(&self, conf_durable_receivers(conf)); /* of a directory */
    rules_each_sample(conf, "", try_file, &self);
    return self.found;
}

/* ---- health ---------------------------------------------------------------------------------- */

static enum backup_purpose
purpose_of(const struct conf_backend *backup)
{
    if (backup->is_standby)
        return PURPOSE_STANDBY;
    if (backup->is_volatile)
        return PURPOSE_CACHE;
    return backup->receives ? PURPOSE_BACKUP : PURPOSE_READ_ONLY;
}

struct health_facts
rules_health_facts(const struct conf *conf, struct backup_facts backups[BACKUPS_MAX])
{
    for (size_t b = 0; b < conf->backup_count; b++)
        backups[b] = (struct backup_facts){ .name = conf->backups[b].name,
            .purpose = purpose_of(&conf->backups[b]),
            .away_ms = conf->backups[b].away_days * DAY_MS,
            .is_at_worker = backup_has_worker(&conf->backups[b]),
            .is_narrow = conf->backups[b].is_narrow };
    return (struct health_facts){ .knows_all_backups = true,
        .backups = backups,
        .backup_count = conf->backup_count,
        .required_acks = rules_quorum(conf, conf_receivers(conf)),
        .is_public_without_keys = conf_is_public_without_keys(&conf->http),
        .is_quorum_reduced = conf_quorum_needs_memory(conf),
        .max_lag_ms = conf->settings.max_lag_s * 1000 };
}

struct view
rules_unknown_metadata(const struct conf *conf, const char *path)
{
    for (size_t i = 0; i < conf->folder_count; i++)
        if (path_is_under(view_of(path), view_of(conf->folders[i].target)))
            return view_of(METADATA_UNKNOWN);
    return view_of("");
}
