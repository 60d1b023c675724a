/* parameters - the place and the parameters of a backup. */

#include "base/memory.h"
#include "base/names/path.h"
#include "conf/places.h"
#include "conf/sections/kinds.h"
#include "conf/sections/sections.h"

/* ---- place ---------------------------------------------------------------------- */

static const char *const relations[] = {
    [SAME] = "is the same directory as",
    [INSIDE] = "is inside",
    [AROUND] = "contains",
};

static bool
is_apart(struct conf_reader *self, const struct json_path *where, const struct conf_backend *backup,
    const char *other, const struct resolved_path *resolved, const char *whose)
{
    enum relation relation = resolved_path_compare(&backup->resolved, resolved);

    if (relation != APART)
        complain(self, where, "%s %s %s, which belongs to %s", backup->place, relations[relation],
            other, whose);
    return relation == APART;
}

static bool
is_apart_from_backup(struct conf_reader *self, const struct json_path *where,
    const struct conf_backend *one, const struct conf_backend *backup)
{
    struct shown shown;
    char *whose;
    bool are_apart;

    if (!backup->resolved.name)
        return true;
    whose = memory_print("backup %s", show_text(backup->name, &shown));
    are_apart = is_apart(self, where, one, backup->place, &backup->resolved, whose);
    free(whose);
    return are_apart;
}

/*
 * Refuse a directory that overlaps with the primary, the journal or an earlier backup.  Report only
 * the first overlap: a directory around the primary often contains the journal, too.
 */
static void
check_place(struct conf_reader *self, const struct json_path *where, struct conf_backend *backup)
{
    const struct conf *conf = self->conf;
    char *own = places_below(conf->workspace, ".knarr");
    struct resolved_path journal;
    bool go_on;

    resolved_path_init(&journal, own, conf->workspace);
    resolved_path_init(&backup->resolved, backup->place, conf->workspace);
    go_on = strcmp(conf->primary.kind, "local") != 0 ||
        is_apart(self, where, backup, conf->primary.place, &conf->primary.resolved, "the primary");
    go_on = go_on && is_apart(self, where, backup, own, &journal, "the journal");
    for (size_t i = 0; go_on && i + 1 < conf->backup_count; i++)
        go_on = is_apart_from_backup(self, where, backup, &conf->backups[i]);
    resolved_path_fini(&journal);
    free(own);
}

/*
 * Return the configured directory, or NULL.  local_dir and workspace are names of the same setting,
 * so their values must be equal.
 */
static const char *
given_directory(struct conf_reader *self, const struct json_path *where,
    const struct parameters *parameters)
{
    struct shown one, two;

    if (parameters->local_dir && parameters->workspace &&
        strcmp(parameters->local_dir, parameters->workspace) != 0)
        complain(self, where,
            "local_dir and workspace are two names for one setting, and %s is not %s",
            show_text(parameters->local_dir, &one), show_text(parameters->workspace, &two));
    return parameters->local_dir ? parameters->local_dir : parameters->workspace;
}

static void
resolve_local(struct conf_reader *self, const struct json_path *at_item,
    const struct json_path *where, const struct parameters *parameters, struct conf_backend *backup)
{
    const char *given = given_directory(self, where, parameters);
    struct json_path key = { where, parameters->local_dir ? "local_dir" : "workspace", 0 };
    struct shown shown;

    refuse_address(self, &key, given);
    if (!given)
        backup->place = places_default_backup(self->conf->workspace, backup->name);
    else if (*given)
        backup->place = places_given(self->conf->file, given);
    if (given && !*given)
        complain(self, &key, "the directory is empty");
    else if (!backup->place)
        complain(self, &key, "%s: that user has no home directory", show_text(given, &shown));
    else if (!is_printable(backup->place))
        complain(self, &key, "%s has bytes that cannot be printed",
            show_text(backup->place, &shown));
    else if (strlen(backup->place) >= PATH_BYTES_MAX)
        complain(self, &key, "the directory's path is too long");
    else
        check_place(self, given ? &key : at_item, backup);
}

/* ---- parameters ------------------------------------------------------------------- */

static const struct kind *
kind_named(const char *name)
{
    for (size_t i = 0; i < kind_count; i++)
        if (strcmp(kinds[i].name, name) == 0)
            return &kinds[i];
    return NULL;
}

/* The default limit of a cache. Only an eviction frees the blocks of a replaced file. */
enum { CACHE_BYTES = 256 << 20 };

/* The keys that may have the parameters of every kind.  The first key wins, as in OpenViking. */
static const char *const general_keys[] = { "params", "backend_params" };

static const char *
key_of_parameters(json_t *json, const struct kind *kind)
{
    const char *synonym = strcmp(kind->name, "memfs") == 0 ? "memory" : "memfs";

    for (size_t i = 0; i < sizeof general_keys / sizeof *general_keys; i++)
        if (json_is_object(json_object_get(json, general_keys[i])))
            return general_keys[i];
    if (json_is_object(json_object_get(json, kind->name)))
        return kind->name;
    if (strcmp(kind->kind, "memory") != 0)
        return NULL;
    return json_is_object(json_object_get(json, synonym)) ? synonym : NULL;
}

/*
 * Report parameters that have no effect.  `has_default_place`: the backup would then be on the
 * primary's disk, although these parameters may name another place.
 */
static void
check_unused_parameters(struct conf_reader *self, json_t *json, const struct json_path *at_item,
    const struct kind *kind, const char *used, bool has_default_place)
{
    const char *name;
    json_t *value;

    json_object_foreach(json, name, value)
    {
        const struct kind *other = kind_named(name);
        struct json_path where = { at_item, name, 0 };
        const bool has_parameters =
            (other || strcmp(name, "backend_params") == 0) && !json_is_null(value);
        const bool is_used = used && strcmp(name, used) == 0;

        if (!has_parameters || is_used)
            continue;
        if (other && other->kind && strcmp(other->kind, kind->kind) == 0 && !used)
            complain(self, &where,
                "belongs to backend '%s', but the backend is '%s': use the same name for both",
                name, kind->name);
        else if (has_default_place && json_object_size(value) > 0)
            complain(self, &where,
                "has no effect, and the backup would be in the workspace: name the directory in "
                "'%s', or change the backend",
                used ? used : kind->name);
        else
            warn_about(self, &where, "has no effect: %s",
                used ? "other parameters are used" : "it belongs to another backend");
    }
}

static void *
into_of(struct parameters *self, const struct kind *kind)
{
    return kind->parameters == &store_object ? (void *) &self->s3 : self;
}

static void
parameters_init(struct parameters *self, const struct kind *kind)
{
    *self = (struct parameters){ 0 };
    set_defaults(kind->parameters, into_of(self, kind));
}

static void
parameters_fini(struct parameters *self)
{
    free(self->local_dir);
    free(self->workspace);
    free(self->place);
}

/*
 * Return true if OpenViking may ignore the directory in the key `used`.  No version reads
 * `local_dir` of "local" or "local_to_nas".  Only 0.5.1 and later read `params`.
 */
static bool
openviking_may_ignore(const struct kind *kind, const char *used, const struct parameters *given)
{
    const bool has_only_local_dir = given->local_dir && !given->workspace;

    return strcmp(used, "params") == 0 ||
        (strcmp(kind->name, "localfs") != 0 && has_only_local_dir);
}

void
parameters_resolve(struct conf_reader *self, json_t *json, const struct json_path *at_item,
    const struct kind *kind, struct conf_backend *backup)
{
    const char *used = key_of_parameters(json, kind);
    const bool is_local = strcmp(kind->kind, "local") == 0;
    struct json_path where = { at_item, used ? used : kind->name, 0 };
    struct parameters parameters;

    parameters_init(&parameters, kind);
    if (used)
        read_object(self, json_object_get(json, used), &where, kind->parameters,
            into_of(&parameters, kind));
    check_unused_parameters(self, json, at_item, kind, used,
        is_local && !parameters.local_dir && !parameters.workspace);
    backup->has_former_place = is_local && used && openviking_may_ignore(kind, used, &parameters);
    backup->kind = memory_print("%s", kind->kind);
    backup->parameters_key = where.key;
    backup->is_volatile = strcmp(kind->kind, "memory") == 0 || strcmp(kind->kind, "null") == 0;
    backup->is_cache = backup->serves_reads && strcmp(kind->kind, "memory") == 0;
    backup->max_bytes =
        backup->is_cache && parameters.max_bytes == 0 ? CACHE_BYTES : parameters.max_bytes;
    backup->refill = parameters.refill;
    if (is_local)
        resolve_local(self, at_item, &where, &parameters, backup);
    else if (strcmp(kind->kind, "s3") == 0)
        resolve_store(self, &where, &parameters.s3, backup);
    else
        backup->place = memory_print("%s", parameters.place ? parameters.place : backup->name);
    parameters_fini(&parameters);
}
