#include "gateway/s3/expiry.h"

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/names/uri.h"
#include "client/ages.h"
#include "conf/gateway/key_list.h"
#include "gateway/s3/objects/bucket_id.h"
#include "gateway/s3/objects/listing.h"
#include "gateway/s3/objects/settings.h"
#include "gateway/s3/operations/uploads.h"
#include "gateway/s3/wire/lifecycle.h"
#include "gateway/server/sessions.h"
#include "gateway/wire/text.h"

#include <inttypes.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

enum {
    PAGE_OBJECTS = 1000,
    BATCH_OBJECTS = 50,  /* that are removed before we read the rules again */
    POLL_MS = 10'000,    /* between two rounds, if there are rules */
    BUCKET_MS = 20,      /* or so long for each bucket with settings, if that is more */
    RETRY_MS = 60'000,   /* at least, after a sweep with a failure */
    HOUR_MS = 3'600'000, /* between two looks at all uploads; and between rounds without rules */
    RETRY_FACTOR = 20,   /* a failed sweep waits so much longer than it took */
    PAUSE_US_MAX = 1'000'000, /* after a batch */
};

struct sweeper {
    struct s3_service *service;
    json_t *buckets; /* name -> { "hash", "settings" }, so that a round reads no unchanged file */
    json_t *swept, *swept_before; /* a sweep of this round, or of the last -> when to repeat it */
    uint64_t uploads_due_ms;
    bool has_rules;
};

/* A call without a request, for one account, and perhaps for one bucket and its rules. */
struct visit {
    struct sweeper *sweeper;
    struct call call;
    struct conf_s3_key access;
    const char *user;
    char *text; /* of the rules */
    struct lifecycle lifecycle;
};

/* ---- visits ---------------------------------------------------------------------------------- */

/* False: the server does not answer. Call visit_fini() in any case. */
static bool
visit_init(struct visit *self, struct sweeper *sweeper, const char *account)
{
    static char all[] = "*";
    static char *all_buckets[] = { all, nullptr };
    const struct gateway *gateway = sweeper->service->gateway;
    struct knarr_result result = { .outcome = KNARR_DONE };

    *self = (struct visit){ .sweeper = sweeper,
        .access = { .account = view_dup(view_of(account)), .buckets = all_buckets },
        .call = { .service = sweeper->service,
            .access = &self->access,
            .signature = { .kind = IN_HEADER, .given = view_of("sweeper") }, /* no guest */
            .key = "",
            .options = without_waiting,
            .reply = { .fd = -1 } } };
    self->user =
        strcmp(account, GATEWAY_ACCOUNT) == 0 ? GATEWAY_ACCOUNT : gateway->conf->default_user;
    self->call.knarr = session_take(gateway->sessions, account, self->user, &result);
    knarr_result_clear(&result);
    return self->call.knarr;
}

static void
visit_fini(struct visit *self)
{
    const struct gateway *gateway = self->sweeper->service->gateway;

    session_return(gateway->sessions, &self->call.knarr, self->access.account, self->user);
    bucket_root_fini(&self->call.bucket);
    json_decref(self->call.settings);
    reply_clear(&self->call.reply);
    bytes_free(&self->call.refusal.details);
    lifecycle_fini(&self->lifecycle);
    free(self->text);
    free(self->access.account);
}

/* Find the rules that count for the account's bucket. False: we cannot tell. */
static bool
visit_bucket(struct visit *self, struct view name)
{
    struct call *call = &self->call;

    if (!bucket_root_init(call, &call->bucket, name))
        return true;
    call->settings = json_copy(
        json_object_get(json_object_get(self->sweeper->buckets, call->bucket.name), "settings"));
    const bool is_own = strcmp(settings_get(call, "owner"), self->access.account) == 0;
    const char *text = is_own ? lifecycle_in_force(call) : "";

    if (text && *text) {
        self->text = view_dup(view_of(text));
        lifecycle_read(&self->lifecycle, text, &(struct refusal){});
    }
    return text;
}

static bool
rules_still_count(struct visit *self)
{
    const char *text = settings_load_own(&self->call) ? lifecycle_in_force(&self->call) : nullptr;

    return text && strcmp(text, self->text) == 0;
}

/* Return the position up to which files are so old. 0: none is, or the call has a refusal. */
static uint64_t
ask_aged(struct visit *self, uint64_t days)
{
    struct knarr_result result;

    session_ask_aged(self->call.knarr, days, &result);
    const uint64_t position = result.count;

    return call_succeeded(&self->call, &result) ? position : 0;
}

/* ---- objects --------------------------------------------------------------------------------- */

struct sweep {
    struct listing listing; /* first, for on_object() */
    struct visit *visit;
    const struct lifecycle_rule *rule;
    uint64_t aged;                     /* the answer for the rule's days */
    struct removal page[PAGE_OBJECTS]; /* with their keys on the heap */
    size_t count;
    uint64_t removed, resumed_ns;
    bool has_left_some; /* which the same answer may let expire */
};

static void
on_object(struct listing *listing, const char *key, const struct object *object)
{
    struct sweep *self = (struct sweep *) listing;

    if (!lifecycle_covers(self->rule, key, object->size))
        return;
    if (object->stored_position == 0)
        self->has_left_some = true;
    else if (object->stored_position <= self->aged)
        self->page[self->count++] =
            (struct removal){ view_dup(view_of(key)), .stored_position = object->stored_position };
}

/* Pause as long as we have worked, to leave the server to its clients. False: the gateway ends. */
static bool
pause_sweep(struct sweep *self)
{
    usleep((useconds_t) MIN((clock_ns() - self->resumed_ns) / 1000, PAUSE_US_MAX));
    self->resumed_ns = clock_ns();
    return !self->visit->call.service->gateway->is_draining;
}

static void
log_failure(const struct call *call, const char *key)
{
    LOG(WARN, "expiry_failed", "bucket=%s key=%s reason=%s", call->bucket.name, log_quote(key),
        log_quote(call->refusal.message));
}

/* An object that cannot be removed must not keep the others. */
static void
on_removed(void *context, const struct removal *object, bool)
{
    struct sweep *self = context;
    struct call *call = &self->visit->call;
    const bool has_failed = call->refusal.error && call->refusal.error != S3_PRECONDITION_FAILED;

    if (has_failed && !self->has_left_some)
        log_failure(call, object->key);
    self->has_left_some |= has_failed;
    self->removed += call->reply.seq > 0;
    call->reply.seq = 0;
    call->refusal.error = S3_NO_ERROR;
}

/* A promotion may have started all ages anew since the listing. False: the sweep must end. */
static bool
may_go_on(struct sweep *self)
{
    return pause_sweep(self) && rules_still_count(self->visit) &&
        ask_aged(self->visit, self->rule->days) >= self->aged;
}

static bool
remove_page(struct sweep *self)
{
    struct call *call = &self->visit->call;

    for (size_t done = 0; done < self->count;) {
        if (!may_go_on(self))
            return false;
        call->reply.seq = 0;
        done += objects_remove(call, self->page + done, MIN(self->count - done, BATCH_OBJECTS),
            on_removed, self);
    }
    return self->count > 0 || pause_sweep(self);
}

/* Return true if the sweep has reached the end of the prefix. */
static bool
sweep_pages(struct sweep *self)
{
    bool goes_on = true;

    bytes_text(&self->listing.last);
    do {
        self->listing.count = self->count = 0;
        self->listing.is_truncated = false;
        goes_on = listing_walk(&self->listing, on_object) && remove_page(self);
        for (size_t i = 0; i < self->count; i++)
            free((char *) self->page[i].key);
    } while (goes_on && self->listing.is_truncated);
    return goes_on;
}

/* Return true if no object is left that this answer lets expire. */
static bool
sweep_objects(struct visit *visit, const struct lifecycle_rule *rule, uint64_t aged)
{
    struct call *call = &visit->call;
    AUTO_FREE struct sweep *self = memory_new(sizeof *self);

    self->listing = (struct listing){ call, rule->prefix, "", .max = PAGE_OBJECTS };
    self->visit = visit;
    self->rule = rule;
    self->aged = aged;
    self->resumed_ns = clock_ns();
    const bool is_complete = sweep_pages(self);

    if (call->refusal.error && call->refusal.error != S3_NO_SUCH_BUCKET)
        log_failure(call, bytes_text(&self->listing.last));
    if (self->removed > 0)
        LOG(INFO, "expired", "bucket=%s prefix=%s objects=%" PRIu64, call->bucket.name,
            log_quote(rule->prefix), self->removed);
    listing_fini(&self->listing);
    return is_complete && !self->has_left_some;
}

/* ---- uploads --------------------------------------------------------------------------------- */

/* A rule for the upload's key replaces the usual seven days, even if it allows more. */
static bool
is_upload_over(void *context, const struct unfinished_upload *upload)
{
    const struct visit *account = context;
    [[gnu::cleanup(visit_fini)]] struct visit visit;

    if (!visit_init(&visit, account->sweeper, account->access.account) ||
        !visit_bucket(&visit, upload->bucket))
        return false;
    if (visit.lifecycle.count == 0)
        return upload->is_old;
    AUTO_FREE char *key = multipart_read_key(&visit.call, upload->uri);
    const uint64_t days = key ? lifecycle_upload_days(&visit.lifecycle, key) : 0;

    if (days == 0)
        return upload->is_old && !visit.call.refusal.error;
    return upload->stored_position > 0 && upload->stored_position <= ask_aged(&visit, days) &&
        rules_still_count(&visit);
}

static bool
sweep_uploads(struct visit *visit, const struct lifecycle_rule *, uint64_t)
{
    uploads_remove(&visit->call, visit->call.bucket.name, is_upload_over, visit);
    return true;
}

static void
sweep_all_uploads(struct sweeper *self)
{
    const struct conf_s3 *conf = &self->service->gateway->conf->s3;

    for (size_t i = 0; i < conf->key_count; i++) {
        if (conf->keys[i].is_read_only)
            continue;
        [[gnu::cleanup(visit_fini)]] struct visit visit;

        if (visit_init(&visit, self, conf->keys[i].account))
            uploads_remove(&visit.call, nullptr, is_upload_over, &visit);
    }
    self->uploads_due_ms = clock_ms() + HOUR_MS;
}

/* ---- rounds ---------------------------------------------------------------------------------- */

typedef bool sweep_function(struct visit *, const struct lifecycle_rule *, uint64_t aged);

/* Run a sweep, unless the last round has seen the same rules and the same answer. */
static void
sweep_if_due(struct visit *visit, size_t index, uint64_t days, sweep_function *run)
{
    struct sweeper *self = visit->sweeper;
    const char *bucket = visit->call.bucket.name;

    visit->call.refusal.error = S3_NO_ERROR;
    const uint64_t aged = days > 0 ? ask_aged(visit, days) : 0;

    if (aged == 0)
        return;
    AUTO_FREE char *name = memory_print("%s %s %zu %d %" PRIu64, bucket,
        text_in(json_object_get(json_object_get(self->buckets, bucket), "hash")), index,
        run == sweep_objects, aged);
    uint64_t due_ms = (uint64_t) json_integer_value(json_object_get(self->swept_before, name));
    const uint64_t began_ms = clock_ms();

    if (began_ms >= due_ms)
        due_ms = run(visit, &visit->lifecycle.rules[index], aged)
            ? INT64_MAX
            : clock_ms() + MAX(RETRY_MS, MIN(RETRY_FACTOR * (clock_ms() - began_ms), HOUR_MS));
    json_object_set_new(self->swept, name, json_integer((json_int_t) due_ms));
}

static void
sweep_bucket(struct sweeper *self, const char *name, json_t *settings)
{
    if (!json_object_get(settings, "lifecycle"))
        return;
    [[gnu::cleanup(visit_fini)]] struct visit visit;

    self->has_rules = true;
    if (!visit_init(&visit, self, text_in(json_object_get(settings, "owner"))) ||
        !visit_bucket(&visit, view_of(name)))
        return;
    for (size_t i = 0; i < visit.lifecycle.count; i++) {
        sweep_if_due(&visit, i, visit.lifecycle.rules[i].upload_days, sweep_uploads);
        sweep_if_due(&visit, i, visit.lifecycle.rules[i].days, sweep_objects);
    }
}

struct survey {
    struct visit visit;
    json_t *buckets;
};

static bool
on_settings_file(void *context, const struct knarr_entry *entry)
{
    struct survey *self = context;
    struct call *call = &self->visit.call;
    json_t *known = json_object_get(self->visit.sweeper->buckets, entry->name);

    if (known && strcmp(text_in(json_object_get(known, "hash")), entry->hash) == 0)
        json_object_set(self->buckets, entry->name, known);
    else if (!entry->is_directory && settings_load(call, view_of(entry->name)))
        json_object_set_new(self->buckets, entry->name,
            json_pack("{s:s, s:O}", "hash", entry->hash, "settings", call->settings));
    return true;
}

/* Bring `buckets` up to date. False: it may lack some. */
static bool
load_buckets(struct sweeper *self)
{
    struct survey survey = { .buckets = json_object() };
    struct knarr_result result;
    bool is_listed = visit_init(&survey.visit, self, GATEWAY_ACCOUNT);

    if (is_listed) {
        knarr_list_names(survey.visit.call.knarr, URI_S3 SETTINGS_BUCKET, "", 0, on_settings_file,
            &survey, &result);
        is_listed = result.outcome == KNARR_DONE || result_is(&result, CAUSE_NOT_FOUND);
        knarr_result_clear(&result);
    }
    const bool is_complete = is_listed && !survey.visit.call.refusal.error;

    visit_fini(&survey.visit);
    json_decref(self->buckets);
    self->buckets = survey.buckets;
    return is_complete;
}

/* Return the time until the next round. */
static uint64_t
run_round(struct sweeper *self)
{
    const uint64_t began_ms = clock_ms();
    const bool knows_all = load_buckets(self);

    if (knows_all && began_ms >= self->uploads_due_ms)
        sweep_all_uploads(self);
    json_decref(self->swept_before);
    self->swept_before = self->swept;
    self->swept = json_object();
    self->has_rules = false;
    for (void *at = json_object_iter(self->buckets); at;
         at = json_object_iter_next(self->buckets, at))
        sweep_bucket(self, json_object_iter_key(at),
            json_object_get(json_object_iter_value(at), "settings"));
    if (knows_all && !self->has_rules)
        return HOUR_MS;
    return MAX(POLL_MS, MIN(json_object_size(self->buckets) * BUCKET_MS, HOUR_MS));
}

void
expiry_run(struct job *job)
{
    struct sweeper self = { .service = (struct s3_service *) ((char *) job -
                                offsetof(struct s3_service, sweeper)) };

    while (!self.service->gateway->is_draining) {
        struct pollfd news = { .fd = self.service->new_rules, .events = POLLIN };

        poll(&news, 1, (int) run_round(&self));
        eventfd_read(news.fd, &(eventfd_t){});
    }
    json_decref(self.buckets);
    json_decref(self.swept);
    json_decref(self.swept_before);
}
