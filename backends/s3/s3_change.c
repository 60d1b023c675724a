/*
 * s3_change - all changes. S3 can put, copy and delete objects. A change of several objects is
 * ordered so that a repeat after a crash at any point reaches the intended state:
 *
 *     RENAME     remove the target, copy the object, delete the source; directories: s3_move.c
 *     MKDIR      write a marker
 *     CHMOD      copy the object onto itself, with the new mode
 *
 * A directory must survive the removal of its last object. So a directory without a marker gets a
 * marker first.
 *
 * A change waits while its keys are uncertain (s3_uncertain.c). For PUT, see s3_write.c.
 */
#include "backends/s3/s3_internal.h"

#include "backends/request.h"
#include "backends/s3/directory/s3_listed.h"

static enum outcome
refuse(struct task *task, enum cause cause, const char *why)
{
    return report_set(&task->job.report, REFUSED, cause, "%s: cannot %s %s: %s",
        task->job.place->name, change_name(task->change->kind),
        path_excerpt(task->change->path).text, why);
}

/* ---- files and markers ---------------------------------------------------------------------- */

static enum outcome
mark(struct job *job, const char *marker, uint32_t mode, uint64_t id)
{
    directory_describe(job->place, s3_next_request(job), mode, id);
    return s3_send(job, HTTP_PUT, marker);
}

/* Make sure that the parent survives a removal. Internal files do not make a directory exist. */
static enum outcome
keep_parent(struct task *task)
{
    const struct backend *self = task->job.place;
    const bool needs_marker = !task->change->has_parents &&
        !path_is_internal(view_of(task->change->path)) && self->bucket->marker != MARKER_NONE;
    char *parent = view_dup(key_parent(task->key));
    struct below below = { false, false };
    enum outcome outcome = DONE;

    if (needs_marker && !dircache_has(self, parent) &&
        strlen(parent) > strlen(self->bucket->prefix) + 1)
        outcome = listed_below(&task->job, parent, &below);
    if (below.has_content && !below.is_marked)
        outcome = mark(&task->job, parent, 0, 0);
    free(parent);
    return outcome;
}

/* Return true if a request for many objects has deleted this one. Only a backup has so many tasks. */
static bool
is_deleted_with_others(struct task *task, const char *key)
{
    return task->change->kind == REMOVE && !task->job.place->is_primary &&
        gather_deletion(&task->job, key);
}

/* Delete the task's file, whatever the version. A late attempt leaves a newer version alone. */
static enum outcome
delete_file(struct task *task)
{
    struct job *job = &task->job;
    enum outcome outcome = keep_parent(task);

    if (outcome != DONE || is_deleted_with_others(task, task->key))
        return outcome;
    tag_add_delete_condition(job->place, task->key, s3_next_request(job));
    tag_remember(job->place, task->key, NULL);
    outcome = s3_send(job, HTTP_DELETE, task->key);
    if (tag_condition_failed(job->place, &job->request, outcome, &job->report))
        return s3_send_delete(job, task->key);
    return is_missing(job, outcome) ? DONE : outcome;
}

/* Return NOT_FOUND unless the task's path, which is no file, is a directory. */
static enum outcome
expect_directory(struct task *task)
{
    struct below below;
    const enum outcome outcome = listed_below(&task->job, task->key, &below);

    if (outcome == DONE && !below.has_content && !below.is_marked)
        return refuse(task, CAUSE_NOT_FOUND, "there is nothing");
    return outcome;
}

/*
 * Return the id of the version that a copy has made. Not every service names the id in its response
 * to a copy, so a HEAD asks.
 */
static struct version_id
version_of_copy(struct job *job, const struct s3_request *source, const char *key)
{
    if (!object_version_id(source).text[0] || s3_send_query(job, HTTP_HEAD, key, NULL) != DONE)
        return (struct version_id){ "" };
    return object_version_id(&job->request);
}

/*
 * Return true if the request for a copy must have all metadata. With suspended versioning, Ceph 16
 * lets a copy that inherits its metadata follow later changes of the source. A prior must not follow.
 */
static bool
needs_own_labels(const struct task *task)
{
    const struct backend *place = task->job.place;
    const struct change *change = task->change;
    const bool may_be_prior = !place->is_primary && !place->bucket->loses_metadata;

    return change->kind == CHMOD || change->sets_attributes ||
        (change->kind == LINK && (change->attributes.length > 0 || may_be_prior));
}

/* The object that a change copies. */
struct source {
    const char *key;
    const char *version_id; /* NULL: the current version */
    struct s3_request head; /* the response */
};

static enum outcome
copy_file(struct task *task, const struct source *source, const char *to)
{
    const struct change *change = task->change;
    const bool relabels = needs_own_labels(task);
    char *tag = tag_copy(s3_response_etag(&source->head));
    struct entry entry;
    enum outcome outcome;

    object_entry(&source->head, &entry);
    outcome = object_copy(&task->job,
        &(struct copy){ .from = source->key,
            .to = to,
            .version_id = source->version_id,
            .tag = tag,
            .size = entry.size,
            .change = relabels ? change : NULL,
            .source = relabels ? &source->head : NULL,
            .etag = task_reports_etag(task) ? change->etag : NULL });
    if (outcome == DONE && change->version_id)
        *change->version_id = version_of_copy(&task->job, &source->head, to);
    free(tag);
    return outcome;
}

/* ---- REMOVE, REMOVE_TREE -------------------------------------------------------------------- */

static enum outcome
forget_if_done(struct task *task, enum outcome outcome)
{
    if (outcome == DONE) {
        dircache_forget(task->job.place, task->key);
        tag_remember(task->job.place, task->key, NULL);
    }
    return outcome;
}

static enum outcome
remove_one(struct task *task)
{
    struct job *job = &task->job;
    struct below below = { false, false };
    enum outcome outcome = DONE;

    if (task_may_meet_directory(task, task->key))
        outcome = listed_below_with_hidden(job, task->key, &below);
    if (below.has_content)
        return refuse(task, CAUSE_DIRECTORY_NOT_EMPTY, "there is something in it");
    if (outcome == DONE)
        outcome = delete_file(task);
    if (outcome == DONE && task_may_meet_directory(task, task->key)) {
        char *marker = key_below(task->key);

        outcome = is_deleted_with_others(task, marker) ? DONE : s3_send_delete(job, marker);
        free(marker);
    }
    return forget_if_done(task, outcome);
}

static enum outcome
remove_tree(struct task *task)
{
    enum outcome outcome = keep_parent(task);

    if (outcome == DONE)
        outcome = s3_send_delete(&task->job, task->key);
    if (outcome == DONE)
        outcome = sweep_clear(&task->job, task->key);
    return forget_if_done(task, outcome);
}

/* ---- MKDIR, CHMOD --------------------------------------------------------------------------- */

static enum outcome
set_directory_mode(struct task *task)
{
    struct job *job = &task->job;
    enum outcome outcome;
    char *marker;
    uint64_t id;
    bool exists;

    if (job->place->bucket->marker == MARKER_NONE || !task->change->path[1])
        return DONE;
    marker = key_below(task->key);
    outcome = s3_send_find(job, HTTP_HEAD, marker, &exists);
    id = exists ? directory_id(&job->request) : 0;
    if (outcome == DONE && (!id || directory_mode(&job->request) != task->change->mode))
        outcome = mark(job, marker, task->change->mode, id);
    free(marker);
    return outcome;
}

/* Write only the marker. The directory gets a new id. */
static enum outcome
mark_directory(struct task *task)
{
    struct job *job = &task->job;
    char *marker = key_below(task->key);
    enum outcome outcome = DONE;

    dircache_suspect(job->place, marker, false);
    if (job->place->bucket->marker != MARKER_NONE && task->change->path[1])
        outcome = mark(job, marker, task->change->mode, 0);
    free(marker);
    return outcome;
}

static enum outcome
make_directory(struct task *task)
{
    char *marker = key_below(task->key);
    bool is_new;
    const enum outcome outcome = dircache_make(&task->job, marker, &is_new);

    free(marker);
    if (outcome != DONE || (is_new && task->change->mode == DIRECTORY_MODE))
        return outcome;
    return set_directory_mode(task);
}

static enum outcome
chmod_directory(struct task *task)
{
    const enum outcome outcome = expect_directory(task);

    return outcome == DONE ? set_directory_mode(task) : outcome;
}

/* ---- RENAME, LINK --------------------------------------------------------------------------- */

static enum outcome
transfer_file(struct task *task, const struct source *source)
{
    struct job *job = &task->job;
    enum outcome outcome;

    if (task->change->if_version &&
        task->change->if_version != version_of(s3_response_etag(&source->head)))
        return refuse(task, CAUSE_CONFLICT, "it was replaced");
    if (strcmp(task->key, task->to) == 0)
        return DONE;
    outcome = task_prepare_parent(task, task->to);
    if (outcome == DONE && task_may_meet_directory(task, task->to)) {
        outcome = sweep_clear(job, task->to);
        if (outcome == DONE)
            dircache_forget(job->place, task->to);
    }
    if (outcome == DONE)
        outcome = copy_file(task, source, task->to);
    return outcome == DONE && task->change->kind == RENAME ? delete_file(task) : outcome;
}

static enum outcome
transfer_directory(struct task *task)
{
    enum outcome outcome = expect_directory(task);

    if (outcome == DONE && task->change->kind == LINK)
        return refuse(task, CAUSE_IS_A_DIRECTORY, "it is a directory");
    if (outcome != DONE || strcmp(task->key, task->to) == 0)
        return outcome;
    outcome = keep_parent(task);
    return outcome == DONE ? tree_move(task) : outcome;
}

/* ---- dispatch ------------------------------------------------------------------------------- */

/* Apply a CHMOD, RENAME or LINK, which treat files and directories differently. */
static enum outcome
change_existing(struct task *task)
{
    const bool is_chmod = task->change->kind == CHMOD;
    struct source source = { .key = task->key };
    bool is_file;
    enum outcome outcome = s3_send_find(&task->job, HTTP_HEAD, task->key, &is_file);

    if (outcome != DONE)
        return outcome;
    if (!is_file)
        return is_chmod ? chmod_directory(task) : transfer_directory(task);
    source.head = s3_take_response(&task->job);
    outcome = is_chmod ? copy_file(task, &source, task->key) : transfer_file(task, &source);
    s3_request_fini(&source.head);
    return outcome;
}

/*
 * Return true if the change knows all metadata of its copy. It does not know the hashes of blocks,
 * nor whether the copy gets a version id (version_of_copy()).
 */
static bool
describes_copy(const struct task *task)
{
    const struct change *change = task->change;
    const struct backend *place = task->job.place;

    return change->sets_attributes && change->hash && change->if_version != 0 &&
        change->is_path_clear && place->is_unversioned &&
        (change->size <= S3_BLOCK_BYTES || place->is_encrypted);
}

/* Apply a LINK. If we need only the source's ETag, a shared listing can replace the HEAD. */
static enum outcome
link_current(struct task *task)
{
    struct job *job = &task->job;
    const struct change *change = task->change;

    if (!describes_copy(task))
        return change_existing(task);
    const struct sighting source = gather_lookup(job, task->key);
    const bool has_parts = strchr(source.tag, '-') || source.size > job->place->bucket->copy_bytes;

    if (source.state != SEEN_PRESENT || version_of(source.tag) != change->if_version || has_parts)
        return change_existing(task);
    char *tag = tag_copy(source.tag);
    enum outcome outcome = task_prepare_parent(task, task->to);

    if (outcome == DONE)
        outcome = object_copy(job,
            &(struct copy){ .from = task->key,
                .to = task->to,
                .tag = tag,
                .size = source.size,
                .change = change,
                .etag = task_reports_etag(task) ? change->etag : nullptr });
    if (outcome == DONE && change->version_id)
        *change->version_id = (struct version_id){ "" };
    free(tag);
    return outcome;
}

/* Apply a LINK whose source is an earlier version of an object (base/bucket/object_version.h). */
static enum outcome
link_version(struct task *task)
{
    struct job *job = &task->job;
    struct version_id id;
    const char *path = object_version_split(task->change->path, &id);
    char *key = key_of(job->place, path, false, &job->report);
    struct source source = { .key = key, .version_id = id.text };
    enum outcome outcome;

    if (!key)
        return REFUSED;
    key_decode(id.text);
    outcome = s3_send_query(job, HTTP_HEAD, key, version_query(job->place, id.text));
    if (outcome == DONE) {
        source.head = s3_take_response(job);
        outcome = transfer_file(task, &source);
        s3_request_fini(&source.head);
    }
    free(key);
    return outcome;
}

/* Delete the object under OpenViking's key for the same file. Lookups would find that object. */
static enum outcome
delete_openviking_key_if_done(struct task *task, enum outcome outcome)
{
    char *theirs = memory_copy(task->key, strlen(task->key));

    if (outcome == DONE && key_to_openviking(task->job.place, theirs))
        outcome = s3_send_delete(&task->job, theirs);
    free(theirs);
    return outcome;
}

enum outcome
change_run(struct task *task)
{
    const enum change_kind kind = task->change->kind;
    const bool is_prepared = task->change->has_parents && task->change->is_path_clear;

    if (kind != PUT && job_sleep(&task->job, task_uncertain_until_ms(task)) != DONE)
        return RETRY;
    switch (kind) {
    case PUT: return delete_openviking_key_if_done(task, object_write(task));
    case REMOVE: return delete_openviking_key_if_done(task, remove_one(task));
    case REMOVE_TREE: return remove_tree(task);
    case MKDIR: return is_prepared ? mark_directory(task) : make_directory(task);
    case CHMOD: return task->change->path[1] ? change_existing(task) : DONE;
    case RENAME: return change_existing(task);
    case LINK:
        return path_is_object_version(task->change->path) ? link_version(task) : link_current(task);
    default: return refuse(task, CAUSE_UNSUPPORTED, "the change is unknown");
    }
}
