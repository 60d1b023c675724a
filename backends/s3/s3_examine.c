#include "backends/s3/s3.h"

#include "backends/s3/directory/s3_listed.h"
#include "backends/s3/s3_internal.h"
#include "base/bucket/xml.h"
#include "base/clock.h"

#include <stdio.h>

#define PROBE ".knarr-doctor-object"
#define ANOTHER_TAG "00000000000000000000000000000000"

enum { DESCRIPTORS = 8 };

struct question {
    struct ask ask; /* must be first */
    bool is_over;
    enum outcome outcome;
    struct report *report;
    int64_t time_s; /* by the service's clock; -1: not reported */
};

static void
on_heard(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct question *question = (struct question *) ask;
    const char *date = outcome == DONE ? http_header(&ask->http, "Date") : NULL;

    question->time_s = date ? http_date(date) : -1;
    question->outcome = outcome;
    question->is_over = true;
    if (outcome != DONE)
        *question->report = *report;
}

/* Send the request and wait. The response is valid until ask_end(). */
static enum outcome
hear(struct backend *self, struct question *question, enum http_method method,
    struct report *report)
{
    question->is_over = false;
    question->report = report;
    question->ask.method = method;
    question->ask.heard = on_heard;
    ask_begin(self, &question->ask);
    while (!question->is_over) {
        struct pollfd fds[DESCRIPTORS];
        int timeout_ms = -1;
        const int count = asks_watch(self, fds, DESCRIPTORS, &timeout_ms);

        poll(fds, (nfds_t) count, timeout_ms);
        asks_turn(self);
    }
    return question->outcome;
}

/* Send a request for the probe object. */
static enum outcome
answer_to(struct backend *self, struct question *question, enum http_method method,
    struct report *report)
{
    const char *prefix = self->bucket->prefix;

    question->ask.key = memory_print("%s%s" PROBE, prefix, *prefix ? "/" : "");
    return hear(self, question, method, report);
}

static enum outcome
put(struct backend *self, const char *text, struct report *report)
{
    struct question question = { .ask.body = view_of(text) };
    const enum outcome outcome = answer_to(self, &question, HTTP_PUT, report);

    ask_end(&question.ask);
    return outcome;
}

/* ---- conditions and damaged content --------------------------------------------------------- */

/* Is a PUT refused? The probe exists and does not match the condition. */
static bool
heeds(struct backend *self, const char *condition, const char *value)
{
    struct question question = { .ask.body = view_of("another") };
    struct report report;
    bool is_refused;

    ask_header(&question.ask, condition, "%s", value);
    is_refused =
        answer_to(self, &question, HTTP_PUT, &report) != DONE && question.ask.http.status == 412;
    ask_end(&question.ask);
    return is_refused;
}

static bool
refuses_damage(struct backend *self)
{
    struct question question = { .ask.body = view_of("damaged") };
    struct report report;
    bool is_refused;

    s3_hash(view_of("not so"), question.ask.hash);
    is_refused = answer_to(self, &question, HTTP_PUT, &report) != DONE;
    ask_end(&question.ask);
    return is_refused;
}

/* ---- multipart upload ----------------------------------------------------------------------- */

static void
on_element(void *context, const char *path, char *text)
{
    if (strcmp(path, "InitiateMultipartUploadResult/UploadId") == 0)
        *(char **) context = memory_copy(text, strlen(text));
}

static enum outcome
begin_upload(struct backend *self, char **id, struct report *report)
{
    struct question question = { .ask.query = query_of("uploads", "", (char *) NULL) };
    enum outcome outcome = answer_to(self, &question, HTTP_POST, report);

    if (outcome == DONE)
        xml_read(ask_answer(&question.ask), on_element, id);
    if (outcome == DONE && !*id)
        outcome = report_set(report, RETRY, CAUSE_DAMAGED, "an upload began and has no id");
    ask_end(&question.ask);
    return outcome;
}

static enum outcome
of_upload(struct backend *self, enum http_method method, const char *id, struct report *report)
{
    struct question question = { .ask.body = view_of(method == HTTP_PUT ? "a part" : "") };
    enum outcome outcome;

    question.ask.query = method == HTTP_PUT
        ? query_of("partNumber", "1", "uploadId", id, (char *) NULL)
        : query_of("uploadId", id, (char *) NULL);
    outcome = answer_to(self, &question, method, report);
    ask_end(&question.ask);
    return outcome;
}

/* Upload a part, list the parts, and abort the upload. */
static enum outcome
try_upload(struct backend *self, struct report *report)
{
    struct report untold;
    char *id = NULL;
    enum outcome outcome = begin_upload(self, &id, report), ended;

    if (outcome != DONE)
        return outcome;
    outcome = of_upload(self, HTTP_PUT, id, report);
    if (outcome == DONE)
        outcome = of_upload(self, HTTP_GET, id, report);
    ended = of_upload(self, HTTP_DELETE, id, outcome == DONE ? report : &untold);
    free(id);
    return outcome == DONE ? ended : outcome;
}

/* ---- the whole test ------------------------------------------------------------------------- */

/* Also measures the clock skew. */
static enum outcome
remove_probe(struct backend *self, struct s3_traits *traits, struct report *report)
{
    struct question question = { .is_over = false };
    const enum outcome outcome = answer_to(self, &question, HTTP_DELETE, report);

    if (question.time_s >= 0)
        traits->skew_s = question.time_s - (int64_t) (clock_wall_ns() / 1000000000);
    ask_end(&question.ask);
    return outcome;
}

static enum outcome
examine(struct backend *self, struct s3_traits *traits, struct report *report)
{
    enum outcome outcome = put(self, "a probe", report);

    if (outcome != DONE)
        return outcome;
    traits->has_conditions =
        heeds(self, "if-none-match", "*") && heeds(self, "if-match", ANOTHER_TAG);
    traits->checks_content = refuses_damage(self);
    outcome = try_upload(self, report);
    return outcome == DONE ? remove_probe(self, traits, report) : outcome;
}

enum outcome
s3_examine(const struct backend_args *args, struct s3_traits *traits, struct report *report)
{
    const struct backend_kind *kind = backend_kind_find("s3");
    struct backend *backend;
    enum outcome outcome = kind->open(&backend, args, report);

    *traits = (struct s3_traits){ .skew_s = 0 };
    if (outcome == DONE)
        outcome = examine(backend, traits, report);
    kind->close(&backend);
    return outcome;
}

/* ---- kept versions -------------------------------------------------------------------------- */

struct settings {
    const char *prefix; /* of the place */
    bool is_versioned;
    struct s3_keeping keeping;
    /* of the lifecycle rule that is being read */
    uint64_t rule_days;
    bool is_rule_off;
};

#define RULE "LifecycleConfiguration/Rule"
#define RETENTION "ObjectLockConfiguration/Rule/DefaultRetention/"

/* Can a rule for this prefix meet a file of the place? */
static bool
overlaps(const char *rule, const char *place)
{
    const size_t length = strlen(place);

    if (strlen(rule) <= length)
        return strncmp(rule, place, strlen(rule)) == 0;
    return length == 0 || (strncmp(rule, place, length) == 0 && rule[length] == '/');
}

static void
end_rule(struct settings *settings)
{
    uint64_t *days = &settings->keeping.expiry_days;

    if (!settings->is_rule_off && settings->rule_days > 0 &&
        (*days == 0 || settings->rule_days < *days))
        *days = settings->rule_days;
    settings->rule_days = 0;
    settings->is_rule_off = false;
}

static void
on_setting(void *context, const char *path, char *text)
{
    struct settings *settings = context;
    const char *last = strrchr(path, '/');

    if (strcmp(path, "VersioningConfiguration/Status") == 0)
        settings->is_versioned = strcmp(text, "Enabled") == 0;
    else if (strcmp(path, RETENTION "Days") == 0)
        settings->keeping.lock_days = strtoull(text, NULL, 10);
    else if (strcmp(path, RETENTION "Years") == 0)
        settings->keeping.lock_days = 365 * strtoull(text, NULL, 10);
    else if (strcmp(path, RULE "/NoncurrentVersionExpiration/NoncurrentDays") == 0)
        settings->rule_days = strtoull(text, NULL, 10);
    else if (strcmp(path, RULE "/Status") == 0)
        settings->is_rule_off |= strcmp(text, "Enabled") != 0;
    else if (last && strcmp(last, "/Prefix") == 0)
        settings->is_rule_off |= !overlaps(text, settings->prefix);
    else if (strcmp(path, RULE) == 0)
        end_rule(settings);
}

static enum outcome
read_settings(struct backend *self, char *take_query, struct settings *settings,
    struct report *report)
{
    struct question question = { .ask.query = take_query };
    const enum outcome outcome = hear(self, &question, HTTP_GET, report);

    settings->prefix = self->bucket->prefix;
    if (outcome == DONE)
        xml_read(ask_answer(&question.ask), on_setting, settings);
    ask_end(&question.ask);
    return outcome;
}

enum outcome
versioning_demand(struct backend *self, struct report *report)
{
    struct settings settings = { .is_versioned = false };

    if (read_settings(self, query_of("versioning", "", (char *) NULL), &settings, report) != DONE &&
        report->cause != CAUSE_UNSUPPORTED)
        return RETRY;
    if (settings.is_versioned)
        return DONE;
    return report_set(report, RETRY, CAUSE_CONFIG,
        "%s: \"keep_days\" needs the bucket's own versions: enable versioning for the bucket "
        "%.100s",
        self->name, self->bucket->name);
}

enum outcome
s3_examine_keeping(const struct backend_args *args, struct s3_keeping *keeping,
    struct report *report)
{
    const struct backend_kind *kind = backend_kind_find("s3");
    struct settings settings = { .is_versioned = false };
    struct backend *self = NULL;
    struct report why;
    enum outcome outcome = kind->open(&self, args, report);

    if (outcome == DONE)
        outcome = versioning_demand(self, report);
    if (outcome == DONE)
        outcome = read_settings(self,
            query_of("max-keys", "1", "prefix", self->bucket->prefix, "versions", "",
                (char *) NULL),
            &settings, report);
    if (outcome == DONE) {
        read_settings(self, query_of("object-lock", "", (char *) NULL), &settings, &why);
        settings.keeping.is_expiry_known =
            read_settings(self, query_of("lifecycle", "", (char *) NULL), &settings, &why) ==
                DONE ||
            why.cause == CAUSE_NOT_FOUND;
    }
    *keeping = settings.keeping;
    kind->close(&self);
    return outcome;
}

/* ---- unfinished uploads --------------------------------------------------------------------- */

struct count {
    const struct backend *place;
    struct s3_uploads *uploads;
    struct listed_page notes;
    char key[KEY_MAX + 1];
    char next_key[KEY_MAX + 1], next_id[512]; /* where the next page begins */
    bool has_more;
};

/* The service does not report who began an upload. knarr's uploads have a note (s3_upload.c). */
static bool
has_note(const struct count *count, const char *what)
{
    char *note = note_key(count->place, count->key, what);
    bool is_there = false;

    for (size_t i = 0; i < count->notes.count && !is_there; i++)
        is_there = strcmp(count->notes.at[i].key, note) == 0;
    free(note);
    return is_there;
}

#define UPLOADS "ListMultipartUploadsResult/"

static void
on_upload(void *context, const char *path, char *text)
{
    struct count *count = context;

    if (strcmp(path, UPLOADS "Upload/Key") == 0)
        snprintf(count->key, sizeof count->key, "%s", text);
    else if (strcmp(path, UPLOADS "Upload") == 0 &&
        (has_note(count, "") || has_note(count, "-copy")))
        count->uploads->noted++;
    else if (strcmp(path, UPLOADS "Upload") == 0)
        count->uploads->unnoted++;
    else if (strcmp(path, UPLOADS "NextKeyMarker") == 0)
        snprintf(count->next_key, sizeof count->next_key, "%s", text);
    else if (strcmp(path, UPLOADS "NextUploadIdMarker") == 0)
        snprintf(count->next_id, sizeof count->next_id, "%s", text);
    else if (strcmp(path, UPLOADS "IsTruncated") == 0)
        count->has_more = strcmp(text, "true") == 0;
}

static enum outcome
list_notes(struct backend *self, struct count *count, const char *prefix, struct report *report)
{
    char *notes = memory_print("%s" NOTES "/", prefix);
    enum outcome outcome;

    do {
        struct question question = { .ask.query = query_of("continuation-token",
                                         count->notes.has_more ? count->notes.token : NULL,
                                         "list-type", "2", "prefix", notes, (char *) NULL) };

        outcome = hear(self, &question, HTTP_GET, report);
        if (outcome == DONE)
            outcome = listed_read(&question.ask, notes, &count->notes, report);
        ask_end(&question.ask);
    } while (outcome == DONE && count->notes.has_more);
    free(notes);
    return outcome;
}

static enum outcome
list_uploads(struct backend *self, struct count *count, const char *prefix, struct report *report)
{
    enum outcome outcome;

    do {
        struct question question = {
            .ask.query = query_of("key-marker", count->has_more ? count->next_key : NULL, "prefix",
                prefix, "upload-id-marker", count->has_more ? count->next_id : NULL, "uploads", "",
                (char *) NULL)
        };

        count->has_more = false;
        outcome = hear(self, &question, HTTP_GET, report);
        if (outcome == DONE)
            xml_read(ask_answer(&question.ask), on_upload, count);
        ask_end(&question.ask);
    } while (outcome == DONE && count->has_more && *count->next_key);
    return outcome;
}

enum outcome
s3_count_uploads(const struct backend_args *args, struct s3_uploads *uploads, struct report *report)
{
    const struct backend_kind *kind = backend_kind_find("s3");
    const char *prefix = args->bucket->prefix;
    char *below = memory_print("%s%s", prefix, *prefix ? "/" : "");
    struct count count = { .uploads = uploads };
    struct backend *backend;
    enum outcome outcome = kind->open(&backend, args, report);

    *uploads = (struct s3_uploads){ 0, 0 };
    count.place = backend;
    if (outcome == DONE)
        outcome = list_notes(backend, &count, below, report);
    if (outcome == DONE)
        outcome = list_uploads(backend, &count, below, report);
    listed_free(&count.notes);
    kind->close(&backend);
    free(below);
    return outcome;
}
