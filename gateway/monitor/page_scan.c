#include "gateway/monitor/page_scan.h"

#include "base/clock.h"
#include "client/backups/operate.h"
#include "gateway/wire/text.h"

#include <pthread.h>

static pthread_mutex_t request_mutex = PTHREAD_MUTEX_INITIALIZER; /* keeps the reports in order */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;         /* for `last_report` */
static json_t *last_report;
static _Atomic bool is_busy;

static void
add_place(void *report, const char *place, bool is_running, uint64_t files, const char *unseen)
{
    json_object_set_new(report, "is_busy", json_boolean(is_running));
    json_array_append_new(json_object_get(report, "locations"),
        json_pack("{s:o, s:I, s:o}", "name", text_json(place), "files", (json_int_t) files,
            "unseen", text_json(unseen)));
}

/* Begin or poll the scan, and store its report.  A refused scan leaves no report. */
static void
send_step(struct knarr *knarr, enum scan_step step, struct knarr_result *result)
{
    json_t *report = json_pack("{s:b, s:[], s:I}", "is_busy", false, "locations", "at_s",
        (json_int_t) (clock_wall_ns() / 1000000000));

    pthread_mutex_lock(&request_mutex);
    operate_scan(knarr, step, (struct scan_observer){ add_place, report }, result);
    json_object_set_new(report, "reason", text_json(result->reason));
    if (step == SCAN_ONLY_REPORT || result->outcome == KNARR_DONE) {
        is_busy = json_is_true(json_object_get(report, "is_busy"));
        pthread_mutex_lock(&mutex);
        json_decref(last_report);
        last_report = json_incref(report);
        pthread_mutex_unlock(&mutex);
    }
    json_decref(report);
    pthread_mutex_unlock(&request_mutex);
}

void
page_scan_begin(struct knarr *knarr, bool reads_content, struct knarr_result *result)
{
    send_step(knarr, reads_content ? SCAN_BEGIN_FULL : SCAN_BEGIN_QUICK, result);
}

bool
page_scan_poll(struct knarr *knarr)
{
    struct knarr_result result;

    if (!is_busy)
        return false;
    send_step(knarr, SCAN_ONLY_REPORT, &result);
    knarr_result_clear(&result);
    return is_busy;
}

json_t *
page_scan_json(void)
{
    json_t *copy;

    pthread_mutex_lock(&mutex);
    copy = last_report ? json_deep_copy(last_report) : json_null();
    pthread_mutex_unlock(&mutex);
    return copy;
}
