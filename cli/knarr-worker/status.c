#include "cli/knarr-worker/status.h"

#include "actors/manifest/manifest.h"
#include "backends/place/place.h"
#include "base/clock.h"
#include "cli/output/json.h"
#include "cli/output/text.h"

#include <inttypes.h>
#include <time.h>

static enum outcome
summarize(const struct conf_backend *backup, struct manifest_summary *summary,
    struct report *report)
{
    const struct backend_args args = { .name = backup->name,
        .place = backup->place,
        .is_reader = true };
    struct blocking place = { .kind = backend_kind_find("local") };
    struct marker marker = { .seq = 0 };
    enum outcome outcome = place.kind->open(&place.backend, &args, report);

    if (outcome == DONE)
        outcome = marker_read(place.kind, place.backend, backup->place, &marker, report);
    if (outcome == DONE ? !marker.id[0] : report->cause == CAUSE_NOT_FOUND)
        outcome = report_set(report, REFUSED, CAUSE_NOT_FOUND,
            "there is no backup at %.200s. Is the disk mounted, and has the worker ever reached "
            "its server?",
            backup->place);
    else if (outcome == DONE)
        outcome = manifest_summarize(place, backup->place, summary, report);
    if (outcome != DONE && report->cause == CAUSE_PERMISSION_DENIED)
        report_set(report, REFUSED, CAUSE_PERMISSION_DENIED,
            "only root and the worker's user may read %.200s. Run the command with sudo",
            backup->place);
    place.kind->close(&place.backend);
    return outcome;
}

/* The time has its offset, because you compare it with regions in other time zones. */
static void
print_change(const char *label, uint64_t seq, uint64_t at_ns, const char *otherwise)
{
    const time_t seconds = (time_t) (at_ns / 1000000000);
    char time[TEXT_FIELD_BYTES] = "";
    struct tm parts;

    if (clock_local(seconds, &parts))
        strftime(time, sizeof time, "%F %T %z", &parts);
    if (at_ns > 0)
        printf("%-16s%" PRIu64 ", at %s\n", label, seq, time);
    else
        printf("%-16s%s\n", label, otherwise);
}

static void
print_text(const struct conf *conf, const struct manifest_summary *summary)
{
    const struct conf_backend *backup = conf->backups;

    text_line(stdout, "%-16s%s, in %s", "backup", backup->name, backup->place);
    if (conf->s3.is_on)
        text_line(stdout, "%-16s%s://%s, for the server at %s", "S3",
            conf_listener_scheme(&conf->s3.listener), conf->s3.listen, conf->worker.server_url);
    print_change("newest change", summary->seq, summary->changed_ns, "none");
    print_change("recovery point", summary->recovery_seq, summary->recovery_ns,
        "none: the backup may lack older files");
    if (summary->recovery_ns > 0 && summary->recovery_seq < summary->seq)
        puts("The backup may lack some of the changes after its recovery point.");
}

static void
add_change(struct json *json, const char *key, uint64_t seq, uint64_t at_ns)
{
    if (at_ns == 0) {
        json_nothing(json, key);
        return;
    }
    json_open(json, key, '{');
    json_number(json, "seq", seq);
    json_number(json, "time_ns", at_ns);
    json_close(json, '}');
}

static void
add_region(struct json *json, const struct conf *conf)
{
    json_open(json, "s3_api", '{');
    json_text(json, "scheme", conf_listener_scheme(&conf->s3.listener));
    json_text(json, "listen", conf->s3.listen);
    json_text(json, "server_url", conf->worker.server_url);
    json_close(json, '}');
}

static void
print_json(const struct conf *conf, const struct manifest_summary *summary)
{
    const struct conf_backend *backup = conf->backups;
    struct json json = { stdout, false };

    json_open(&json, NULL, '{');
    json_text(&json, "backup", backup->name);
    json_text(&json, "directory", backup->place);
    if (conf->s3.is_on)
        add_region(&json, conf);
    add_change(&json, "newest_change", summary->seq, summary->changed_ns);
    add_change(&json, "recovery_point", summary->recovery_seq, summary->recovery_ns);
    json_close(&json, '}');
    json_end(&json);
}

enum outcome
worker_print_status(const struct conf *conf, bool is_json, struct report *report)
{
    struct manifest_summary summary;
    const enum outcome outcome = summarize(conf->backups, &summary, report);

    if (outcome == DONE)
        (is_json ? print_json : print_text)(conf, &summary);
    return outcome;
}
