#include "actors/cluster/etcd.h"

#include "base/bytes.h"
#include "base/names/base64.h"

#include <curl/curl.h>
#include <inttypes.h>

/* A member that hangs must leave time to renew the lease at the next member. */
enum { CALL_MS = 600, ANSWER_BYTES_MAX = 1 << 20 };

struct etcd {
    const struct conf_cluster *conf;
    CURL *curl;
    size_t member;
    struct bytes answer;
    char error[CURL_ERROR_SIZE];
};

static size_t
take_answer(char *bytes, size_t size, size_t count, void *answer)
{
    bytes_add(answer, (struct view){ bytes, size * count });
    return bytes_view(answer).length > ANSWER_BYTES_MAX ? 0 : size * count;
}

struct etcd *
etcd_new(const struct conf_cluster *conf)
{
    struct etcd *self = memory_new(sizeof *self);

    self->conf = conf;
    self->curl = curl_easy_init();
    if (!self->curl)
        memory_exhausted();
    curl_easy_setopt(self->curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(self->curl, CURLOPT_QUICK_EXIT, 1L); /* waits for no name server */
    curl_easy_setopt(self->curl, CURLOPT_TIMEOUT_MS, (long) CALL_MS);
    curl_easy_setopt(self->curl, CURLOPT_PROXY, "");
    curl_easy_setopt(self->curl, CURLOPT_ERRORBUFFER, self->error);
    curl_easy_setopt(self->curl, CURLOPT_WRITEFUNCTION, take_answer);
    curl_easy_setopt(self->curl, CURLOPT_WRITEDATA, &self->answer);
    curl_easy_setopt(self->curl, CURLOPT_SSLCERT, conf->etcd_cert_file);
    curl_easy_setopt(self->curl, CURLOPT_SSLKEY, conf->etcd_key_file);
    if (conf->etcd_ca_file)
        curl_easy_setopt(self->curl, CURLOPT_CAINFO, conf->etcd_ca_file);
    return self;
}

void
etcd_free(struct etcd **self)
{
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
            "etcd does not answer, or has no majority (%.200s: %s)", member, self->error);
        self->member = self->conf->etcd[self->member + 1] ? self->member + 1 : 0;
    }
    json_decref(take_request);
    free(body);
    free(url);
    return answer;
}

bool
etcd_member_answers(struct etcd *self, size_t member)
{
    char *key = memory_print("/knarr/%s/leader", self->conf->name);
    struct report ignored;
    json_t *answer;
    bool answers;

    self->member = member;
    answer = etcd_call(self, "kv/range", json_pack("{so}", "key", etcd_pack_text(key)), &ignored);
    answers = answer != NULL;
    json_decref(answer);
    free(key);
    return answers;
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
