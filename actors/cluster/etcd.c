#include "actors/cluster/etcd.h"

#include "base/bytes.h"
#include "base/clock.h"
#include "base/names/base64.h"
#include "base/names/url.h"

#include <curl/curl.h>
#include <inttypes.h>

/* A member that hangs must leave time to renew the lease at the next member. */
enum { CALL_MS = 600, ANSWER_BYTES_MAX = 1 << 20 };
enum { REWATCH_MS = 1000, WATCH_PROBE_S = 15 }; /* between attempts; of TCP's keep-alive */

/*
 * An answer without an end: a line confirms the watch, and each further line has changes. The watch
 * names no revision, and so begins in the present. A compaction or an older etcd cannot refuse
 * that.
 */
struct watch {
    CURLM *multi;
    CURL *curl;
    char *request;
    struct bytes line;
    uint64_t started_ms;
    bool is_started, is_confirmed, has_news;
};

struct etcd {
    const struct conf_cluster *conf;
    CURL *curl;
    size_t member;
    struct bytes answer;
    char error[CURL_ERROR_SIZE];
    struct watch watch;
};

static size_t
take_answer(char *bytes, size_t size, size_t count, void *answer)
{
    bytes_add(answer, (struct view){ bytes, size * count });
    return bytes_view(answer).length > ANSWER_BYTES_MAX ? 0 : size * count;
}

static CURL *
new_handle(const struct conf_cluster *conf)
{
    CURL *curl = curl_easy_init();

    if (!curl)
        memory_exhausted();
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
#if CURL_AT_LEAST_VERSION(7, 87, 0)
    curl_easy_setopt(curl, CURLOPT_QUICK_EXIT, 1L); /* waits for no name server */
#endif
    curl_easy_setopt(curl, CURLOPT_PROXY, "");
    curl_easy_setopt(curl, CURLOPT_SSLCERT, conf->etcd_cert_file);
    curl_easy_setopt(curl, CURLOPT_SSLKEY, conf->etcd_key_file);
    if (conf->etcd_ca_file)
        curl_easy_setopt(curl, CURLOPT_CAINFO, conf->etcd_ca_file);
    return curl;
}

static void
end_watch(struct watch *self)
{
    if (self->is_started)
        curl_multi_remove_handle(self->multi, self->curl);
    self->is_started = self->is_confirmed = false;
    self->line.length = 0;
}

struct etcd *
etcd_new(const struct conf_cluster *conf)
{
    struct etcd *self = memory_new(sizeof *self);

    self->conf = conf;
    self->curl = new_handle(conf);
    curl_easy_setopt(self->curl, CURLOPT_TIMEOUT_MS, (long) CALL_MS);
    curl_easy_setopt(self->curl, CURLOPT_ERRORBUFFER, self->error);
    curl_easy_setopt(self->curl, CURLOPT_WRITEFUNCTION, take_answer);
    curl_easy_setopt(self->curl, CURLOPT_WRITEDATA, &self->answer);
    return self;
}

void
etcd_free(struct etcd **self)
{
    struct watch *watch = &(*self)->watch;

    end_watch(watch);
    curl_easy_cleanup(watch->curl);
    curl_multi_cleanup(watch->multi);
    bytes_free(&watch->line);
    free(watch->request);
    curl_easy_cleanup((*self)->curl);
    bytes_free(&(*self)->answer);
    free(*self);
    *self = NULL;
}

/*
 * Parse the answer; NULL after an error. A streaming method wraps its answer in "result". Only a
 * good answer has a header.
 */
static json_t *
read_answer(struct etcd *self)
{
    json_t *whole = json_loads(bytes_text(&self->answer), JSON_DISABLE_EOF_CHECK, NULL);
    json_t *result = json_object_get(whole, "result");
    json_t *answer = result ? result : whole;

    answer = json_object_get(answer, "header") ? json_incref(answer) : NULL;
    snprintf(self->error, sizeof self->error, "%.*s", (int) strcspn(self->answer.at, "\n"),
        self->answer.at);
    json_decref(whole);
    return answer;
}

json_t *
etcd_call(struct etcd *self, const char *method, json_t *take_request, struct report *report)
{
    const char *member = self->conf->etcd[self->member];
    char *url = memory_print("%s/v3/%s", member, method);
    char *body = json_dumps(take_request, JSON_COMPACT);
    json_t *answer;

    self->answer.length = 0;
    curl_easy_setopt(self->curl, CURLOPT_URL, url);
    curl_easy_setopt(self->curl, CURLOPT_POSTFIELDS, body);
    answer = curl_easy_perform(self->curl) == CURLE_OK ? read_answer(self) : NULL;
    if (!answer) {
        report_set(report, RETRY, CAUSE_NETWORK,
            "etcd does not answer, or has no majority (%.200s: %s)", url_public(member).text,
            self->error);
        self->member = self->conf->etcd[self->member + 1] ? self->member + 1 : 0;
        end_watch(&self->watch);
    }
    json_decref(take_request);
    free(body);
    free(url);
    return answer;
}

bool
etcd_member_answers(struct etcd *self, size_t member, struct report *report)
{
    char *key = memory_print("/knarr/%s/leader", self->conf->name);
    json_t *answer;
    bool answers;

    self->member = member;
    answer = etcd_call(self, "kv/range", json_pack("{so}", "key", etcd_pack_text(key)), report);
    answers = answer != NULL;
    json_decref(answer);
    free(key);
    return answers;
}

/* ---- the watch ----------------------------------------------------------------------------- */

/* Note the news of a line. False: etcd has ended the watch, or the line is an error. */
static bool
take_line(struct watch *self)
{
    json_t *whole = json_loadb(self->line.at, self->line.length, 0, NULL);
    const json_t *result = json_object_get(whole, "result");

    self->is_confirmed = result && !json_is_true(json_object_get(result, "canceled"));
    self->has_news = true;
    self->line.length = 0;
    json_decref(whole);
    return self->is_confirmed;
}

static size_t
take_lines(char *bytes, size_t size, size_t count, void *watch)
{
    struct watch *self = watch;

    for (size_t i = 0; i < size * count; i++) {
        bytes_add(&self->line, (struct view){ bytes + i, 1 });
        if (self->line.length > ANSWER_BYTES_MAX || (bytes[i] == '\n' && !take_line(self)))
            return 0;
    }
    return size * count;
}

void
etcd_watch(struct etcd *self, json_t *take_range)
{
    json_t *request = json_pack("{so}", "create_request", take_range);
    struct watch *watch = &self->watch;

    *watch = (struct watch){ curl_multi_init(), new_handle(self->conf),
        .request = json_dumps(request, JSON_COMPACT) };
    if (!watch->multi || !watch->request)
        memory_exhausted();
    curl_easy_setopt(watch->curl, CURLOPT_POSTFIELDS, watch->request);
    curl_easy_setopt(watch->curl, CURLOPT_FORBID_REUSE, 1L);
    curl_easy_setopt(watch->curl, CURLOPT_TCP_KEEPALIVE, 1L); /* a firewall forgets idle links */
    curl_easy_setopt(watch->curl, CURLOPT_TCP_KEEPIDLE, (long) WATCH_PROBE_S);
    curl_easy_setopt(watch->curl, CURLOPT_TCP_KEEPINTVL, (long) WATCH_PROBE_S);
    curl_easy_setopt(watch->curl, CURLOPT_WRITEFUNCTION, take_lines);
    curl_easy_setopt(watch->curl, CURLOPT_WRITEDATA, watch);
    json_decref(request);
}

static void
start_watch(struct watch *self, const char *member)
{
    char *url = memory_print("%s/v3/watch", member);

    curl_easy_setopt(self->curl, CURLOPT_URL, url);
    self->is_started = curl_multi_add_handle(self->multi, self->curl) == CURLM_OK;
    self->started_ms = clock_ms();
    free(url);
}

bool
etcd_is_quiet(struct etcd *self)
{
    struct watch *watch = &self->watch;
    int running = 0;

    if (!watch->is_started && clock_ms() >= watch->started_ms + REWATCH_MS)
        start_watch(watch, self->conf->etcd[self->member]);
    watch->has_news = false;
    curl_multi_perform(watch->multi, &running);
    if (running == 0)
        end_watch(watch);
    return watch->is_confirmed && !watch->has_news;
}

/* ---- fields -------------------------------------------------------------------------------- */

json_t *
etcd_pack_text(const char *text)
{
    char *encoded = base64_text(view_of(text));
    json_t *json = json_string(encoded);

    free(encoded);
    return json;
}

json_t *
etcd_pack_number(uint64_t number)
{
    return json_sprintf("%" PRIu64, number);
}

char *
etcd_text(const json_t *object, const char *field)
{
    const json_t *encoded = json_object_get(object, field);
    char *text = memory_new(json_string_length(encoded) + 1);

    base64_decode(text, (struct view){ json_string_value(encoded), json_string_length(encoded) });
    return text;
}

uint64_t
etcd_number(const json_t *object, const char *field)
{
    const char *digits = json_string_value(json_object_get(object, field));

    return digits ? strtoull(digits, NULL, 10) : 0;
}

uint64_t
etcd_revision(const json_t *answer)
{
    return etcd_number(json_object_get(answer, "header"), "revision");
}
