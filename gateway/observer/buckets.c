/*
 * buckets - /api/v1/observer/buckets: the address of the S3 API and the buckets of the account.
 *
 *     {"endpoint": "http://127.0.0.1:9000", "buckets": [{"name": ..., "uri": ...}, ...]}
 *
 * The endpoint is null without the S3 API, and with port 0. The URI of a configured bucket is the
 * directory for which the bucket stands.
 */

#include "gateway/core/context.h"
#include "gateway/observer/observer.h"
#include "gateway/request/answer.h"
#include "gateway/users/access.h"
#include "gateway/wire/text.h"

#include <stdlib.h>
#include <string.h>

struct buckets {
    const struct conf_s3 *s3;
    json_t *list;
};

static void
add_bucket(struct buckets *self, const char *name, const char *uri)
{
    json_array_append_new(self->list,
        json_pack("{s:o, s:o}", "name", text_json(name), "uri", text_json(uri)));
}

static bool
add_entry(void *context, const struct knarr_entry *entry)
{
    struct buckets *self = context;
    const char *name = strrchr(entry->uri, '/') + 1;

    if (entry->is_directory && !conf_s3_mapping(self->s3, name))
        add_bucket(self, name, entry->uri);
    return true;
}

void
observer_buckets(struct request *request)
{
    const struct conf_s3 *s3 = &request->gateway->conf->s3;
    struct buckets self = { s3, json_array() };
    char *url = s3->is_on ? conf_s3_url(s3) : NULL;
    struct knarr_result result;

    for (size_t i = 0; i < s3->bucket_count; i++)
        if (access_shows(request, s3->buckets[i].uri))
            add_bucket(&self, s3->buckets[i].name, s3->buckets[i].uri);
    if (knarr_list(request->knarr, "s3://", 1, false, add_entry, &self, &result) == KNARR_DONE) {
        answer_result(request,
            json_pack("{s:o, s:O}", "endpoint", url ? text_json(url) : json_null(), "buckets",
                self.list));
        knarr_result_clear(&result);
    } else {
        answer_failure(request, &result, "s3://");
    }
    json_decref(self.list);
    free(url);
}
