#include "gateway/s3/objects/objects.h"

#include "base/attributes.h"
#include "base/cleanup.h"
#include "base/mtime.h"
#include "base/names/object.h"
#include "base/names/uri.h"
#include "base/names/utf8.h"
#include "base/text_set.h"
#include "client/ages.h"
#include "client/batch.h"
#include "client/change.h"
#include "gateway/s3/objects/metadata.h"
#include "gateway/wire/text.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define EMPTY_ETAG "d41d8cd98f00b204e9800998ecf8427e"

enum { ATTEMPTS = 16 }; /* of a change, while other writers change the same names */

/* ---- names ---------------------------------------------------------------------------------- */

static bool
is_key(struct view key, struct refusal *refusal)
{
    if (key.length > OBJECT_KEY_BYTES_MAX)
        return refuse(refusal, S3_KEY_TOO_LONG, "A key may have at most %d bytes.",
            OBJECT_KEY_BYTES_MAX);
    return utf8_is_valid(key) || refuse(refusal, S3_INVALID_ARGUMENT, "A key must be UTF-8.");
}

static bool
add_names(struct bytes *names, const struct bucket_root *bucket, struct view rest, bool is_shadowed,
    struct refusal *refusal)
{
    for (bool is_last = false; !is_last;) {
        const char *slash = memchr(rest.at, '/', rest.length);
        const struct view part = { rest.at, slash ? (size_t) (slash - rest.at) : rest.length };
        const size_t before = names->length + 1;

        is_last = !slash;
        bytes_add_text(names, is_last && is_shadowed ? "/" OBJECT_SHADOWED : "/");
        if (bucket->is_mapped)
            bytes_add(names, part);
        else
            object_add_name(names, part);
        if (names->length - before > NAME_BYTES_MAX)
            return refuse(refusal, S3_KEY_TOO_LONG,
                "knarr stores objects as files. So a part of a key, between two slashes, may have "
                "at most %d bytes.",
                NAME_BYTES_MAX);
        rest = view_after(rest, part.length + !is_last);
    }
    return true;
}

static bool
is_openviking_name(const char *uri, struct refusal *refusal)
{
    char path[PATH_BYTES_MAX + 1];
    struct report report;

    return uri_to_path(view_of(uri), view_of("account"), view_of("user"), path, &report) == DONE ||
        refuse(refusal, S3_INVALID_ARGUMENT, "This bucket has the names of OpenViking. %s",
            report.text);
}

char *
object_uri(const struct bucket_root *bucket, struct view key, bool is_shadowed,
    struct refusal *refusal)
{
    struct bytes names = { NULL, 0, 0 }, uri = { NULL, 0, 0 };

    if (is_key(key, refusal) && add_names(&names, bucket, key, is_shadowed, refusal)) {
        char *escaped =
            uri_escape(bytes_view(&names), bucket->is_mapped ? ESCAPE_TO_WRITE : ESCAPE_PERCENT);

        bytes_add_text(&uri, bucket->uri);
        bytes_add_text(&uri, escaped);
        bytes_text(&uri);
        free(escaped);
    }
    if (uri.at && bucket->is_mapped && !is_openviking_name(uri.at, refusal))
        bytes_free(&uri);
    bytes_free(&names);
    return uri.at;
}

static bool
names_directory(const struct bucket_root *bucket, const char *key)
{
    return bucket->is_mapped && key[strlen(key) - 1] == '/';
}

static char *
lock_name(const struct call *call, struct view key)
{
    return memory_print("%s/%s/%.*s", call->access->account, call->bucket.name, VIEW(key));
}

static void
lock(struct call *call, struct key_lock *held, struct view key)
{
    key_lock(call->service, held, lock_name(call, key));
}

/* ---- finding -------------------------------------------------------------------------------- */

/*
 * Copy the facts, and make up a missing ETag.  A file from another client has no MD5.  The "-"
 * tells S3 clients that the ETag is opaque.
 */
void
object_from_entry(struct object *self, const struct knarr_entry *entry)
{
    const struct view etag = attributes_get(entry->attributes, "etag");

    self->is_directory = entry->is_directory;
    self->size = entry->is_directory ? 0 : entry->size;
    self->mtime_ns = entry->mtime_ns;
    self->version = entry->version;
    self->stored_position = entry->stored_position;
    if (etag.length > 0 && etag.length < sizeof self->etag)
        *(char *) mempcpy(self->etag, etag.at, etag.length) = '\0';
    else if (entry->is_directory)
        strcpy(self->etag, EMPTY_ETAG);
    else
        snprintf(self->etag, sizeof self->etag, "%016" PRIx64 "%016" PRIx64 "-0", entry->mtime_ns,
            entry->size);
}

void
object_note_shown(struct call *call, const struct object *self)
{
    call->stamp = object_stamp(self->size, self->mtime_ns, view_of(self->attributes));
}

void
object_fini(struct object *self)
{
    free(self->uri);
    free(self->attributes);
    *self = (struct object){ .exists = false };
}

static bool
on_entry(void *context, const struct knarr_entry *entry)
{
    struct object *self = context;

    self->exists = true;
    self->attributes = view_dup(view_of(entry->attributes));
    object_from_entry(self, entry);
    return true;
}

bool
object_lookup(struct call *call, char *take_uri, struct object *self)
{
    struct knarr_result result;

    *self = (struct object){ .uri = take_uri };
    knarr_describe(call->knarr, self->uri, on_entry, self, &result);
    if (result_is(&result, CAUSE_NOT_FOUND) || result_is(&result, CAUSE_NOT_A_DIRECTORY))
        result.outcome = KNARR_DONE;
    return call_succeeded(call, &result);
}

/*
 * Look up the shadowed name, after the first name had no file.  A new file gets the shadowed name
 * only if a directory has the first name.
 */
static bool
lookup_shadowed(struct call *call, const struct bucket_root *bucket, const char *key,
    struct object *self)
{
    struct refusal too_long = {};
    char *uri = object_uri(bucket, view_of(key), true, &too_long);
    struct object shadowed = { .exists = false };
    const bool has_succeeded = !uri || object_lookup(call, uri, &shadowed);

    if (uri && (self->exists || shadowed.exists)) {
        object_fini(self);
        *self = shadowed;
    } else {
        object_fini(&shadowed);
    }
    self->exists = self->exists && !self->is_directory;
    return has_succeeded;
}

bool
object_find(struct call *call, const struct bucket_root *bucket, const char *key,
    struct object *self)
{
    struct refusal impossible = {};
    char *uri = object_uri(bucket, view_of(key), false, &impossible);

    *self = (struct object){ .exists = false };
    if (uri && !object_lookup(call, uri, self))
        return false;
    if (bucket->is_mapped)
        self->exists = self->exists && self->is_directory == names_directory(bucket, key);
    else if (uri && (!self->exists || self->is_directory) &&
        !lookup_shadowed(call, bucket, key, self))
        return false;
    return self->exists || bucket_exists(call, bucket);
}

static bool
refuse_missing(struct call *call)
{
    return refuse(&call->refusal, S3_NO_SUCH_KEY, "The key does not exist.");
}

bool
object_require(struct call *call, const struct bucket_root *bucket, const char *key,
    struct object *self)
{
    return object_find(call, bucket, key, self) && (self->exists || refuse_missing(call));
}

/* ---- conditions ----------------------------------------------------------------------------- */

bool
etag_matches(const char *list, const char *etag)
{
    static const char separators[] = "\", \t";

    for (list += strspn(list, separators); *list; list += strspn(list, separators)) {
        const struct view item = { list, strcspn(list, separators) };

        if (view_is(item, "*") || view_is(item, etag))
            return true;
        list += item.length;
    }
    return false;
}

static bool
refuse_condition(struct call *call, const char *name)
{
    refuse(&call->refusal, S3_PRECONDITION_FAILED, "The condition %s does not hold.", name);
    document_text(&call->refusal.details, "Condition", name);
    return false;
}

/* Check If-None-Match and If-Unmodified-Since.  As in HTTP, If-Match overrules the date. */
static bool
meets_negative_conditions(struct call *call, const struct object *self)
{
    const char *none = call_header(call, "if-none-match");
    const char *since = call_header(call, "if-unmodified-since");
    int64_t time_s;

    if (none && etag_matches(none, self->etag))
        return refuse_condition(call, "If-None-Match");
    if (since && !call_header(call, "if-match") && text_to_time(since, &time_s) &&
        mtime_seconds(self->mtime_ns) > time_s)
        return refuse_condition(call, "If-Unmodified-Since");
    return true;
}

bool
object_may_change(struct call *call, const struct object *self)
{
    const char *match = call_header(call, "if-match");

    if (match && !self->exists)
        return refuse_missing(call);
    if (match && !etag_matches(match, self->etag))
        return refuse_condition(call, "If-Match");
    return !self->exists ||
        (meets_negative_conditions(call, self) &&
            (!call->access->is_add_only || call_refuse_add_only(call)));
}

int
object_read_status(const struct call *call, const char *prefix, const struct object *self)
{
    const char *match = NULL, *none = NULL, *modified = "", *unmodified = "";
    const int64_t mtime_s = mtime_seconds(self->mtime_ns);
    struct parameter header = { NULL, NULL };
    int64_t time_s;

    while (head_next(&call->head, &header)) {
        const char *name = header.name + strlen(prefix);

        if (!view_begins(view_of(header.name), prefix))
            continue;
        match = strcmp(name, "match") == 0 ? header.value : match;
        none = strcmp(name, "none-match") == 0 ? header.value : none;
        modified = strcmp(name, "modified-since") == 0 ? header.value : modified;
        unmodified = strcmp(name, "unmodified-since") == 0 ? header.value : unmodified;
    }
    if (match ? !etag_matches(match, self->etag)
              : *unmodified && text_to_time(unmodified, &time_s) && mtime_s > time_s)
        return 412;
    if (none ? etag_matches(none, self->etag)
             : *modified && text_to_time(modified, &time_s) && mtime_s <= time_s)
        return 304;
    return 200;
}

bool
object_begin_reply(struct call *call, const struct object *self)
{
    char date[TEXT_BYTES];

    object_note_shown(call, self);
    call->reply.status = object_read_status(call, "if-", self);
    if (call->reply.status == 412)
        return refuse(&call->refusal, S3_PRECONDITION_FAILED,
            "The condition If-Match or If-Unmodified-Since does not hold.");
    text_date(date, self->mtime_ns);
    reply_etag(call, self->etag);
    reply_header(call, "Last-Modified", view_of(date));
    return true;
}

/* ---- storing -------------------------------------------------------------------------------- */

static void
rewind_body(struct object_source *self)
{
    ((struct call *) self->context)->body->read = 0;
}

static ssize_t
more_of_body(void *source, void *into, size_t capacity)
{
    struct call *call = ((struct object_source *) source)->context;
    const ssize_t got = upload_more(call->body, into, capacity);

    if (got < 0)
        refuse(&call->refusal, S3_UNAVAILABLE, "The gateway cannot read its copy of the body.");
    return got;
}

void
source_of_body(struct object_source *self, struct call *call)
{
    *self = (struct object_source){ .size = call->payload.size,
        .begin = rewind_body,
        .more = more_of_body,
        .context = call };
    metadata_add_sums(self->attributes, &call->payload.md5, &call->payload.sum);
}

void
source_reply(struct call *call, const struct object_source *self)
{
    char *etag = view_dup(attributes_get(self->attributes, "etag"));

    reply_etag(call, etag);
    metadata_reply_checksum(call, self->attributes);
    free(etag);
}

void
source_put(struct call *call, struct object_source *self, const char *uri,
    struct knarr_write_options options, struct knarr_result *result)
{
    options.attributes = self->attributes;
    if (call->request->relay) {
        if (relay_finish(call->request, uri, &options, result))
            return;
        *result = (struct knarr_result){ .outcome = KNARR_RETRY };
        refuse(&call->refusal, S3_SLOW_DOWN,
            "Another request has changed the name during the upload. Send the object again.");
        return;
    }
    if (self->put_on_server && self->put_on_server(self, uri, &options, result))
        return;
    self->begin(self);
    knarr_put(call->knarr, uri, self->size, self->more, self, &options, result);
}

/* Rename the file of a shorter key, if that file has the name of a needed directory. */
static bool
move_to_shadowed(struct call *call, struct view key)
{
    struct knarr_result result = { .outcome = KNARR_DONE };
    struct object found = { .exists = false };
    struct key_lock held;
    char *shadowed = NULL;

    lock(call, &held, key);
    object_lookup(call, object_uri(&call->bucket, key, false, &call->refusal), &found);
    if (found.exists && !found.is_directory)
        shadowed = object_uri(&call->bucket, key, true, &call->refusal);
    if (shadowed)
        knarr_move(call->knarr, found.uri, shadowed, &without_waiting, &result);
    key_unlock(call->service, &held);
    object_fini(&found);
    free(shadowed);
    return call_succeeded(call, &result) && !call->refusal.error;
}

static bool
free_parent_names(struct call *call)
{
    const char *key = call->key;

    for (const char *slash = strchr(key, '/'); slash; slash = strchr(slash + 1, '/'))
        if (!move_to_shadowed(call, (struct view){ key, (size_t) (slash - key) }))
            return false;
    return true;
}

static bool
has_lost_race(const struct knarr_result *result)
{
    const bool has_changed =
        result_is(result, CAUSE_CONFLICT) || result_is(result, CAUSE_NOT_FOUND);
    const bool is_taken =
        result_is(result, CAUSE_ALREADY_EXISTS) || result_is(result, CAUSE_IS_A_DIRECTORY);

    return result->seq == 0 && (has_changed || is_taken);
}

static bool
refuse_for_directory(struct call *call)
{
    return refuse(&call->refusal, S3_INVALID_ARGUMENT,
        "In this bucket, a key that ends with '/' is a directory and has no content, tags or ACL.");
}

static void
make_directory(struct call *call, const struct object_source *source, const struct object *old,
    struct knarr_result *result)
{
    if (source->size > 0 || attributes_get(source->attributes, TAGS_ATTRIBUTE).at ||
        attributes_get(source->attributes, ACL_ATTRIBUTE).at)
        refuse_for_directory(call);
    else if (!old->exists)
        knarr_mkdir(call->knarr, old->uri, &call->options, result);
}

static struct knarr_write_options
conditional_options(const struct call *call, const struct object *old)
{
    struct knarr_write_options options = call->options;

    if (call_has_condition(call)) {
        options.how = old->exists ? KNARR_REPLACE : KNARR_CREATE;
        options.version = old->exists ? old->version : 0;
    }
    return options;
}

/*
 * Make one attempt to store the object.  Leave a refusal in the call, or the outcome in the result.
 */
static void
try_store(struct call *call, struct object_source *source, struct knarr_result *result)
{
    struct object old;

    *result = (struct knarr_result){ .outcome = KNARR_DONE };
    if (object_find(call, &call->bucket, call->key, &old) && object_may_change(call, &old)) {
        if (names_directory(&call->bucket, call->key))
            make_directory(call, source, &old, result);
        else
            source_put(call, source, old.uri, conditional_options(call, &old), result);
    }
    object_fini(&old);
}

/*
 * Find the file for PutObject.  A relay has only one attempt, so first rename the files that have
 * the names of needed directories.
 */
bool
object_destination(struct call *call, struct destination *to)
{
    char attributes[KNARR_ATTRIBUTES_BYTES + 1] = "";
    struct object old = { .exists = false };
    const bool may_write = object_key_fits(call) && metadata_add_headers(call, attributes) &&
        object_find(call, &call->bucket, call->key, &old) && object_may_change(call, &old);
    const bool needs_parents = call->request->relay && !old.exists && !call->bucket.is_mapped;
    const bool is_found = may_write && (!needs_parents || free_parent_names(call));

    *to = (struct destination){ old.uri, conditional_options(call, &old) };
    free(old.attributes);
    return is_found;
}

bool
object_store(struct call *call, struct object_source *source)
{
    struct knarr_result result;
    struct key_lock held;

    if (!object_key_fits(call))
        return false;
    lock(call, &held, view_of(call->key));
    for (int attempt = 1;; attempt++) {
        try_store(call, source, &result);
        if (call->refusal.error || attempt == ATTEMPTS)
            break;
        if (result_is(&result, CAUSE_NOT_A_DIRECTORY) && !call->bucket.is_mapped
                ? !free_parent_names(call)
                : !has_lost_race(&result))
            break;
        knarr_result_clear(&result);
    }
    key_unlock(call->service, &held);
    if (!call->refusal.error)
        return call_changed(call, &result);
    knarr_result_clear(&result);
    return false;
}

/*
 * Change one attribute, and store the ETag.  The ETag of a file from another client depends on the
 * file's time, which changes here.
 */
static bool
set_attribute(struct call *call, const struct object *old, const char *name, struct view value)
{
    char attributes[KNARR_ATTRIBUTES_BYTES + 1];
    struct knarr_write_options options = call->options;
    struct knarr_result result;

    if (value.length == 0 && !attributes_get(old->attributes, name).at)
        return true;
    if (old->is_directory)
        return refuse_for_directory(call);
    snprintf(attributes, sizeof attributes, "%s", old->attributes);
    if (!attributes_get(attributes, "etag").at)
        metadata_add(attributes, "etag", view_of(old->etag));
    if (!metadata_set(call, attributes, name, value))
        return false;
    options.version = old->version;
    session_relabel(call->knarr, old->uri, attributes, &options, &result);
    return call_changed(call, &result);
}

bool
object_set_attribute(struct call *call, const char *name, struct view value)
{
    struct key_lock held;
    struct object old;
    bool is_done;

    lock(call, &held, view_of(call->key));
    is_done = object_require(call, &call->bucket, call->key, &old) &&
        set_attribute(call, &old, name, value);
    key_unlock(call->service, &held);
    object_fini(&old);
    return is_done;
}

bool
object_key_fits(struct call *call)
{
    char *uri = object_uri(&call->bucket, view_of(call->key), false, &call->refusal);

    free(uri);
    return !call->refusal.error;
}

/* ---- removing ------------------------------------------------------------------------------- */

/* The removal of one object, among those that share their waits. */
struct removing {
    struct call *call;
    const struct removal *removal;
    struct key_lock held;
    bool is_open; /* another attempt is due */
    struct object old;
    bool may_go;   /* `old` exists, and meets the conditions */
    char *emptied; /* a URI that has just gone, so that its directory may be empty; or NULL */
    struct refusal refusal;
    struct knarr_result result;
};

static void
on_parent_removed(void *context, struct batch_answer *answer)
{
    struct removing *self = context;

    if (answer->result.outcome == KNARR_DONE)
        self->emptied = view_dup(view_of(answer->uri));
    knarr_result_clear(&answer->result);
}

/*
 * Remove the empty directories above the removed files, one level after the other.  A failure leaves an
 * empty directory, and listings pass over such a directory.
 */
static void
remove_parents(struct call *call, struct batch *batch, struct removing *all, size_t count)
{
    for (bool goes_on = true; goes_on;) {
        struct text_set *asked = nullptr;

        for (struct removing *self = all; self < all + count; self++) {
            AUTO_FREE char *uri = self->emptied;

            self->emptied = nullptr;
            if (!uri)
                continue;
            *strrchr(uri, '/') = '\0';
            const struct message request = remove_empty_message(uri, &without_waiting);

            if (strlen(uri) > strlen(call->bucket.uri) && text_set_add(&asked, uri))
                batch_add(batch, &request, nullptr, on_parent_removed, self);
        }
        goes_on = asked;
        text_set_clear(&asked);
        batch_run(batch);
    }
}

static void
ignore_answer(void *, struct batch_answer *answer)
{
    knarr_result_clear(&answer->result);
}

/*
 * Remove the file with the shadowed name.  A quick PUT or another client may have hidden that
 * file, which must not come back.
 */
static void
remove_hidden(struct batch *batch, const struct removing *self)
{
    const struct bucket_root *bucket = &self->call->bucket;
    struct refusal impossible = {};
    AUTO_FREE char *shadowed = object_uri(bucket, view_of(self->removal->key), true, &impossible);

    if (!shadowed || bucket->is_mapped || strcmp(shadowed, self->old.uri) == 0)
        return;
    struct message request = remove_message(shadowed, false, &without_waiting);

    request.delete.stored_by = self->removal->stored_position;
    batch_add(batch, &request, nullptr, ignore_answer, nullptr);
}

static bool
meets_removal_conditions(struct call *call, const struct object *old, const struct removal *removal)
{
    uint64_t size;
    int64_t time_s;

    if (removal->stored_position != 0 && removal->stored_position != old->stored_position)
        return refuse_condition(call, "of the expiry");
    if (removal->etag && !etag_matches(removal->etag, old->etag))
        return refuse_condition(call, "If-Match");
    if (removal->size && (!text_to_number(removal->size, &size) || size != old->size))
        return refuse_condition(call, "x-amz-if-match-size");
    if (removal->time &&
        (!text_to_time(removal->time, &time_s) || time_s != mtime_seconds(old->mtime_ns)))
        return refuse_condition(call, "x-amz-if-match-last-modified-time");
    return meets_negative_conditions(call, old);
}

/* Look the object up, and move a refusal from the call to the removal. */
static void
judge_removal(struct removing *self)
{
    struct call *call = self->call;
    const char *version = self->removal->version;

    object_fini(&self->old);
    knarr_result_clear(&self->result);
    self->result = (struct knarr_result){ .outcome = KNARR_DONE };
    self->may_go = version && *version && strcmp(version, "null") != 0
        ? refuse(&call->refusal, S3_INVALID_ARGUMENT, "Objects have only the version 'null'.")
        : object_find(call, &call->bucket, self->removal->key, &self->old) && self->old.exists &&
            meets_removal_conditions(call, &self->old, self->removal);
    if (!call->refusal.error && !self->may_go && call->service->gateway->conf->cluster.name)
        knarr_sync_wait(call->knarr, 0, NULL, "primary", 0,
            &self->result); /* absent on every node */
    self->is_open = self->may_go;
    if (!call->refusal.error)
        return;
    self->refusal = call->refusal;
    call->refusal = (struct refusal){};
}

static void
on_removed(void *context, struct batch_answer *answer)
{
    struct removing *self = context;

    batch_repeat_if_busy(self->call->knarr, self->call->options.wait, answer);
    self->result = answer->result;
    if (self->old.is_directory && result_is(&self->result, CAUSE_DIRECTORY_NOT_EMPTY))
        self->result.outcome = KNARR_DONE; /* the objects below stay, as in S3 */
    self->is_open = has_lost_race(&self->result);
    if (self->result.seq > 0 && !self->call->bucket.is_mapped)
        self->emptied = view_dup(view_of(answer->uri));
}

static void
remove_visible(struct batch *batch, struct removing *self)
{
    struct knarr_write_options options = self->call->options;
    struct message request;

    if (self->old.is_directory) {
        request = remove_empty_message(self->old.uri, &options);
    } else {
        options.version = self->old.version;
        request = remove_message(self->old.uri, false, &options);
        request.delete.stored_by = self->removal->stored_position;
    }
    if (self->call->bucket.is_mapped) /* "dir/" goes only after the keys below */
        batch_settle(batch, self->old.uri);
    batch_add(batch, &request, nullptr, on_removed, self);
}

/* Remove the objects that are judged, and judge again those that another client has just changed. */
static void
remove_judged(struct call *call, struct removing *all, size_t count)
{
    struct batch *batch = batch_new(call->knarr, call->options.wait);

    for (int attempt = 1; attempt <= ATTEMPTS; attempt++) {
        for (struct removing *self = all; self < all + count; self++) {
            if (self->is_open && attempt > 1)
                judge_removal(self);
            if (self->is_open)
                remove_hidden(batch, self);
        }
        batch_run(batch);
        for (struct removing *self = all; self < all + count; self++)
            if (self->is_open)
                remove_visible(batch, self);
        batch_run(batch);
    }
    remove_parents(call, batch, all, count);
    batch_free(&batch);
}

/*
 * Lock and judge the first keys, and return how many.  Only the first one waits for its lock, so two
 * calls cannot wait for each other.  After a failure of the server, the caller may want to stop.
 */
static size_t
take_keys(struct call *call, const struct removal *removals, struct removing *all, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        char *name = lock_name(call, view_of(removals[i].key));

        all[i] = (struct removing){ .call = call, .removal = &removals[i] };
        if (i == 0)
            key_lock(call->service, &all[i].held, name);
        else if (!key_try_lock(call->service, &all[i].held, name))
            return i;
        judge_removal(&all[i]);
        if (all[i].refusal.error == S3_UNAVAILABLE)
            return i + 1;
    }
    return count;
}

size_t
objects_remove(struct call *call, const struct removal *removals, size_t listed,
    removal_ended *ended, void *context)
{
    const size_t wanted = MIN(listed, BATCH_REQUESTS);
    AUTO_FREE struct removing *all = memory_new(wanted * sizeof *all);
    const size_t count = take_keys(call, removals, all, wanted);

    remove_judged(call, all, count);
    for (struct removing *self = all; self < all + count; self++) {
        key_unlock(call->service, &self->held);
        object_fini(&self->old);
        bytes_free(&call->refusal.details);
        call->refusal = self->refusal;
        ended(context, self->removal, call_changed(call, &self->result) && !call->refusal.error);
    }
    return count;
}

static void
note_done(void *into, const struct removal *, bool is_done)
{
    *(bool *) into = is_done;
}

bool
object_remove(struct call *call, const struct removal *removal)
{
    bool is_done = false;

    objects_remove(call, removal, 1, note_done, &is_done);
    return is_done;
}
