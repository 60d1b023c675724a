/* s3_examine - tests the features of a service, and reads the settings of a bucket (s3.h). */

#include "backends/s3/s3.h"

#include "backends/place/marker.h"
#include "backends/s3/directory/s3_past.h"
#include "backends/s3/s3_upload.h"
#include "base/bucket/xml.h"
#include "base/clock.h"

#include <stdio.h>
#include <sys/param.h>

#define PROBE ".knarr-doctor-object"
#define ANOTHER_TAG "00000000000000000000000000000000"

enum { PART_BYTES_MAX = 16 << 20 }; /* of the test, which must not take long */

/* Open a handle, and run the job in the calling thread. */
static enum outcome
run_alone(const struct backend_args *args, struct job *job, enum outcome (*run)(struct job *),
    struct report *report)
{
    const struct backend_kind *kind = backend_kind_find("s3");
    struct backend *backend;
    enum outcome outcome = kind->open(&backend, args, report);

    if (outcome != DONE)
        return outcome;
    outcome = job_run(backend, job, run, report);
    kind->close(&backend);
    return outcome;
}

/* ---- the address ---------------------------------------------------------------------------- */

struct naming {
    struct job job; /* must be first */
    char *name;
};

static enum outcome
ask_host(struct job *job)
{
    ((struct naming *) job)->name = fallback_bucket_at_host(job);
    return DONE;
}

char *
s3_bucket_at_host(const struct backend_args *args)
{
    struct naming naming = { .name = NULL };

    run_alone(args, &naming.job, ask_host, &(struct report){ 0 });
    return naming.name;
}

/* ---- features ------------------------------------------------------------------------------- */

struct examination {
    struct job job;       /* must be first */
    char *probe, *second; /* the keys */
    struct s3_traits *traits;
};

/* Return true if the service refuses a PUT whose condition the existing probe does not meet. */
static bool
honours_condition(struct job *job, const char *probe, enum s3_condition condition,
    const char *value)
{
    struct s3_request *request = s3_next_request(job);

    request->body = view_of("another");
    s3_request_condition(request, condition, value);
    return s3_send(job, HTTP_PUT, probe) != DONE && request->http.status == 412;
}

static bool
refuses_damage(struct job *job, const char *probe)
{
    struct s3_request *request = s3_next_request(job);

    request->body = view_of("damaged");
    sigv4_hash(view_of("not so"), request->hash);
    return s3_send(job, HTTP_PUT, probe) != DONE;
}

/* Begin an upload, and send one part of this size. */
static enum outcome
send_part(struct job *job, const char *probe, size_t size, char id[UPLOAD_ID_BYTES])
{
    char *bytes = memory_new(size);
    enum outcome outcome;

    s3_next_request(job);
    outcome = upload_create(job, probe, id);
    if (outcome == DONE) {
        s3_next_request(job)->body = (struct view){ bytes, size };
        job->request.query = query_of("partNumber", "1", "uploadId", id, (char *) NULL);
        outcome = s3_send(job, HTTP_PUT, probe);
    }
    free(bytes);
    return outcome;
}

static enum outcome
abort_upload(struct job *job, const char *probe, const char *id)
{
    return s3_send_query(job, HTTP_DELETE, probe, query_of("uploadId", id, (char *) NULL));
}

/* Upload a file in parts. The part has its real size, because a proxy may limit that. */
static enum outcome
try_upload(struct job *job, const char *probe)
{
    const size_t size = (size_t) MIN(job->place->bucket->part_bytes, PART_BYTES_MAX);
    char id[UPLOAD_ID_BYTES] = "";
    struct parts parts = {};
    enum outcome outcome = send_part(job, probe, size, id);

    if (outcome == DONE) {
        parts_set(&parts, 1, s3_response_etag(&job->request));
        s3_next_request(job);
        outcome = upload_join(job, probe, id, &parts, 1, size);
    }
    if (outcome != DONE && *id) {
        const struct report first = job->report;

        abort_upload(job, probe, id);
        job->report = first;
    }
    free(parts.tags);
    return outcome;
}

/* Remember the first feature that the service lacks, and that a backup can do without. */
static void
note_lack(struct job *job, enum outcome outcome, const char *consequence)
{
    struct report *lack = &((struct examination *) job)->traits->lack;

    if (outcome != DONE && !lack->text[0])
        report_set(lack, outcome, job->report.cause, "%s: %.400s", consequence, job->report.text);
}

static void
try_resumption(struct job *job, const char *probe)
{
    char id[UPLOAD_ID_BYTES] = "";

    if (send_part(job, probe, 1, id) == DONE)
        note_lack(job, s3_send_query(job, HTTP_GET, probe, query_of("uploadId", id, (char *) NULL)),
            "an interrupted upload starts again");
    if (*id)
        note_lack(job, abort_upload(job, probe, id), "abandoned parts stay, and cost money");
}

/* List the two probes on pages of one key. A backup needs several pages after 1,000 files. */
static enum outcome
try_pages(struct job *job, const char *probe)
{
    const struct list_query query = { .prefix = probe, .max_keys = "1" };
    struct listed_page page = { 0 };
    enum outcome outcome = listed_next(job, &query, &page);

    if (outcome == DONE && page.has_more)
        outcome = listed_next(job, &query, &page);
    listed_free(&page);
    return outcome;
}

/* Make a second probe, by a copy if possible, and list both. */
static enum outcome
try_second_object(struct job *job, const char *probe, const char *second)
{
    enum outcome outcome = object_copy(job, &(struct copy){ .from = probe, .to = second });

    note_lack(job, outcome, "a rename and an old version cost an upload");
    if (outcome != DONE)
        outcome = s3_send_put(job, second, view_of("a probe"));
    return outcome == DONE ? try_pages(job, probe) : outcome;
}

/* Write the probe with the configured storage class. Internal objects get no class otherwise. */
static enum outcome
try_storage_class(struct job *job, const char *probe)
{
    struct s3_request *request = s3_next_request(job);

    request->body = view_of("a probe");
    s3_request_header(request, STORAGE_CLASS_HEADER, "%s", job->place->bucket->storage_class);
    return s3_send(job, HTTP_PUT, probe);
}

static enum outcome
try_features(struct job *job)
{
    const struct examination *self = (struct examination *) job;
    enum outcome outcome = s3_send_put(job, self->probe, view_of("a probe"));

    if (outcome != DONE)
        return outcome;
    self->traits->has_conditions = honours_condition(job, self->probe, IF_ABSENT, "*") &&
        honours_condition(job, self->probe, IF_SAME, ANOTHER_TAG);
    self->traits->checks_content = refuses_damage(job, self->probe);
    try_resumption(job, self->probe);
    outcome = try_second_object(job, self->probe, self->second);
    if (outcome == DONE)
        outcome = try_upload(job, self->probe);
    if (outcome == DONE && job->place->bucket->storage_class)
        outcome = try_storage_class(job, self->probe);
    return outcome;
}

static enum outcome
examine(struct job *job)
{
    const struct examination *self = (struct examination *) job;
    const enum outcome tried = try_features(job);
    const struct report failure = job->report;
    enum outcome outcome = s3_send_delete(job, self->second);
    const char *date;

    if (outcome == DONE)
        outcome = s3_send_delete(job, self->probe);
    if (tried != DONE) {
        job->report = failure;
        return tried;
    }
    date = outcome == DONE ? http_header(&job->request.http, "Date") : NULL;
    if (date && http_date(date) >= 0)
        self->traits->skew_s = http_date(date) - (int64_t) (clock_wall_ns() / 1000000000);
    return outcome;
}

enum outcome
s3_examine(const struct backend_args *args, struct s3_traits *traits, struct report *report)
{
    const char *prefix = args->bucket->prefix;
    struct examination self = { .probe = memory_print("%s%s" PROBE, prefix, *prefix ? "/" : ""),
        .traits = traits };
    enum outcome outcome;

    *traits = (struct s3_traits){ .skew_s = 0 };
    self.second = memory_print("%s-2", self.probe);
    outcome = run_alone(args, &self.job, examine, report);
    free(self.second);
    free(self.probe);
    return outcome;
}

/* ---- versioning and lifecycle rules --------------------------------------------------------- */

#define VERSIONING "VersioningConfiguration"
#define RETENTION "ObjectLockConfiguration/Rule/DefaultRetention/"

/* The answer to ?versioning or ?object-lock. */
struct setting {
    const char *root;
    bool has_root;
    char status[16];
    uint64_t lock_days;
};

/* A service without the setting may ignore the query, and send a listing. */
static void
on_setting(void *context, const char *path, char *text)
{
    struct setting *self = context;

    self->has_root = strcmp(path, self->root) == 0 || strcmp(path, "ListBucketResult") == 0;
    if (strcmp(path, VERSIONING "/Status") == 0)
        sscanf(text, "%15s", self->status);
    else if (strcmp(path, RETENTION "Days") == 0)
        self->lock_days = strtoull(text, NULL, 10);
    else if (strcmp(path, RETENTION "Years") == 0)
        self->lock_days = 365 * strtoull(text, NULL, 10);
}

static enum outcome
refuse_answer(struct job *job, const char *root)
{
    return report_set(&job->report, REFUSED, CAUSE_DAMAGED,
        "%s: the answer of %.80s is no valid %s", job->place->name, job->place->bucket->server,
        root);
}

static enum outcome
read_setting(struct job *job, const char *name, const char *root, struct setting *setting)
{
    const enum outcome outcome =
        s3_send_query(job, HTTP_GET, NULL, query_of(name, "", (char *) NULL));

    *setting = (struct setting){ .root = root };
    if (outcome != DONE ||
        (xml_read(s3_response_body(&job->request), on_setting, setting) && setting->has_root))
        return outcome;
    *setting = (struct setting){ .root = root };
    return refuse_answer(job, root);
}

/* Ask for the bucket's versioning. A service may report ids although it keeps no versions. */
static enum versioning
versioning_read(struct job *job)
{
    static const char *const off[] = { "", "Suspended", "Disabled", "Off" };
    struct setting setting;

    if (job->place->bucket->loses_metadata)
        return VERSIONING_OFF;
    if (read_setting(job, "versioning", VERSIONING, &setting) != DONE) {
        job->place->is_unversioned = job->report.cause == CAUSE_UNSUPPORTED;
        return job->place->is_unversioned ? VERSIONING_OFF : VERSIONING_UNKNOWN;
    }
    job->place->is_unversioned = !*setting.status;
    if (strcmp(setting.status, "Enabled") == 0)
        return VERSIONING_ON;
    for (size_t i = 0; i < sizeof off / sizeof *off; i++)
        if (strcmp(setting.status, off[i]) == 0)
            return VERSIONING_OFF;
    refuse_answer(job, VERSIONING);
    return VERSIONING_UNKNOWN;
}

/* Read the rules. rclone's server has none, and would answer with a listing of all files. */
static enum outcome
read_lifecycle(struct job *job, struct lifecycle *rules)
{
    const struct bucket *bucket = job->place->bucket;
    enum outcome outcome;

    *rules = (struct lifecycle){ .version_days = 0 };
    if (bucket->loses_metadata)
        return DONE;
    outcome = s3_send_query(job, HTTP_GET, NULL, query_of("lifecycle", "", (char *) NULL));
    if (outcome != DONE)
        return is_missing(job, outcome) || job->report.cause == CAUSE_UNSUPPORTED ? DONE : outcome;
    return lifecycle_parse(s3_response_body(&job->request), bucket, rules)
        ? DONE
        : refuse_answer(job, "LifecycleConfiguration");
}

enum outcome
s3_lifecycle(struct backend *self, struct fiber *fiber, struct lifecycle *rules,
    struct report *report)
{
    struct job job = { 0 };
    enum versioning versioning;
    enum outcome outcome;

    job_init(&job, self, waiting_fiber(self, fiber));
    versioning = self->is_primary ? VERSIONING_UNKNOWN : versioning_read(&job);
    outcome = read_lifecycle(&job, rules);
    rules->versioning = versioning;
    return job_fini(&job, outcome, report);
}

struct lifecycle_job {
    struct job job; /* must be first */
    struct lifecycle *rules;
};

static enum outcome
examine_lifecycle(struct job *job)
{
    return read_lifecycle(job, ((struct lifecycle_job *) job)->rules);
}

enum outcome
s3_examine_lifecycle(const struct backend_args *args, struct lifecycle *rules,
    struct report *report)
{
    struct lifecycle_job self = { .rules = rules };

    return run_alone(args, &self.job, examine_lifecycle, report);
}

/* ---- old versions -------------------------------------------------------------------------- */

struct retention_job {
    struct job job; /* must be first */
    struct s3_retention settings;
};

static enum outcome
examine_retention(struct job *job)
{
    struct s3_retention *settings = &((struct retention_job *) job)->settings;
    const enum versioning versioning = versioning_read(job);
    struct lifecycle rules;
    struct setting lock;
    struct versions found;

    settings->is_versioned = versioning == VERSIONING_ON;
    if (!settings->is_versioned)
        return versioning == VERSIONING_OFF ? DONE : RETRY;
    settings->is_lock_known =
        read_setting(job, "object-lock", "ObjectLockConfiguration", &lock) == DONE ||
        job->report.cause == CAUSE_NOT_FOUND || job->report.cause == CAUSE_UNSUPPORTED;
    settings->lock_days = lock.lock_days;
    settings->is_expiry_known = read_lifecycle(job, &rules) == DONE && !rules.unknown[0];
    settings->expiry_days = rules.version_days;
    char *key = key_of(job->place, PLACE_MARKER, false, &job->report);

    if (!key)
        return REFUSED;
    const enum outcome outcome = versions_find(job, key, ONE_KEY, UINT64_MAX, &found);

    versions_fini(&found);
    free(key);
    return outcome;
}

enum outcome
s3_examine_retention(const struct backend_args *args, struct s3_retention *retention,
    struct report *report)
{
    struct retention_job self = { .settings.is_versioned = false };
    const enum outcome outcome = run_alone(args, &self.job, examine_retention, report);

    *retention = self.settings;
    return outcome;
}

struct status_job {
    struct job job; /* must be first */
    struct setting setting;
};

static enum outcome
read_status(struct job *job)
{
    return read_setting(job, "versioning", VERSIONING, &((struct status_job *) job)->setting);
}

/* Versioning can only be suspended, so a bucket that once had it keeps a status. */
bool
s3_was_never_versioned(const struct backend_args *args)
{
    struct status_job self = {};
    struct report ignored;

    return args->bucket->loses_metadata ||
        (run_alone(args, &self.job, read_status, &ignored) == DONE && !*self.setting.status);
}

struct rewind_job {
    struct job job; /* must be first */
    struct s3_witness witness;
    uint64_t at_ns;
    void (*warn)(const char *text);
};

static enum outcome
rewind_bucket(struct job *job)
{
    const struct rewind_job *self = (struct rewind_job *) job;
    char *key = key_of(job->place, self->witness.path, self->witness.is_directory, &job->report);
    const enum past_scope scope = self->witness.is_directory ? ONE_DIRECTORY : ONE_KEY;
    struct versions found = { NULL, 0 };
    const enum outcome outcome =
        key ? versions_find(job, key, scope, self->at_ns, &found) : REFUSED;

    for (size_t i = 0; outcome == DONE && i < found.count; i++)
        if (version_id_encode(found.at[i].id).text[0])
            job->place->bucket->as_of_ns = self->at_ns;
    versions_fini(&found);
    free(key);
    const struct report failure = job->report;

    if (outcome == DONE || versioning_read(job) == VERSIONING_OFF)
        return DONE;
    job->report = failure;
    if (failure.cause != CAUSE_UNSUPPORTED)
        return outcome;
    char *text = memory_print("%s. So only the history that knarr has kept is used", failure.text);

    if (self->warn)
        self->warn(text);
    free(text);
    return DONE;
}

enum outcome
s3_rewind(const struct backend_args *args, struct s3_witness witness, uint64_t at_ns,
    void (*warn)(const char *text), struct report *report)
{
    struct rewind_job self = { .witness = witness, .at_ns = at_ns, .warn = warn };

    return run_alone(args, &self.job, rewind_bucket, report);
}

/* ---- unfinished uploads --------------------------------------------------------------------- */

struct count {
    struct job job; /* must be first */
    struct s3_uploads *uploads;
    struct bytes records; /* the keys, each with a NUL */
};

static void
on_record(struct job *job, const struct listed *record)
{
    bytes_add(&((struct count *) job)->records,
        (struct view){ record->key, strlen(record->key) + 1 });
}

/* Return true if the upload has knarr's record (s3_upload.c). The service names no uploader. */
static bool
has_record(const struct count *count, const char *key, const char *what)
{
    char *record = record_key(count->job.place, key, what);
    const bool exists = count->records.at &&
        memmem(count->records.at, count->records.length, record, strlen(record) + 1);

    free(record);
    return exists;
}

static void
on_upload(struct job *job, const struct unfinished *upload)
{
    struct count *count = (struct count *) job;

    if (has_record(count, upload->key, "") || has_record(count, upload->key, "-copy"))
        count->uploads->noted++;
    else
        count->uploads->unnoted++;
}

static enum outcome
count_uploads(struct job *job)
{
    const enum outcome outcome = upload_records_each(job, on_record);

    return outcome == DONE ? uploads_each(job, on_upload) : outcome;
}

enum outcome
s3_count_uploads(const struct backend_args *args, struct s3_uploads *uploads, struct report *report)
{
    struct count count = { .uploads = uploads };
    enum outcome outcome;

    *uploads = (struct s3_uploads){ 0, 0 };
    outcome = run_alone(args, &count.job, count_uploads, report);
    bytes_free(&count.records);
    return outcome;
}
