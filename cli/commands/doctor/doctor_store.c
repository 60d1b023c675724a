/* doctor_store - checks only for object stores: features, speed, and unfinished uploads. */

#include "cli/commands/doctor/doctor_checks.h"

#include "backends/place/round_trip.h"
#include "backends/s3/s3.h"
#include "backends/shorthand.h"
#include "base/clock.h"
#include "base/health/health.h"
#include "base/memory.h"
#include "cli/setup/retention.h"

#include <inttypes.h>

#define PROBE "/.knarr-doctor-speed"
#define ALIAS_PROBE "/.knarr-doctor-twin"

enum { SIZE = 4 << 20 };

const char *
remedy_at_store(enum cause cause)
{
    switch (cause) {
    case CAUSE_PERMISSION_DENIED:
        return "correct the keys, or grant the missing right; docs/users/buckets.md lists the "
               "rights";
    case CAUSE_ARCHIVED: return health_kinds[HEALTH_BUCKET_ARCHIVES].remedy;
    case CAUSE_CONFIG: return "correct that setting";
    case CAUSE_NO_SPACE: return "remove objects, or raise the bucket's quota";
    case CAUSE_TOO_LARGE: return "raise the limit of the service or its proxy, or lower part_bytes";
    case CAUSE_NETWORK:
    case CAUSE_TIMEOUT:
    case CAUSE_BUSY: return remedy_of(cause);
    default: return "send this message to the provider of the service";
    }
}

static uint64_t
rate(uint64_t began_ns)
{
    const uint64_t took_us = (clock_ns() - began_ns) / 1000 + 1;

    return (SIZE >> 20) * 1000000 / took_us; /* MiB per second */
}

void
doctor_check_speed(struct doctor *doctor, const struct backend_kind *kind, struct backend *backend,
    const char *label)
{
    char *bytes = memory_new(SIZE);
    const struct change put = { .kind = PUT, .path = PROBE, .seq = 1, .size = SIZE, .mode = 0600 };
    const struct change removal = { .kind = REMOVE, .path = PROBE, .seq = 2 };
    struct reading reading = { .path = PROBE, .into = bytes, .length = SIZE };
    struct report report;
    struct entry entry;
    uint64_t began_ns = clock_ns(), request_us, up = 0, down = 0;
    enum outcome outcome;

    backend_lookup(kind, backend, PROBE, &entry, &report); /* opens the connection */
    request_us = (clock_ns() - began_ns) / 2000;           /* a missing file costs two requests */
    began_ns = clock_ns();
    outcome = backend_change(kind, backend, &put, bytes, &report);
    up = rate(began_ns);
    began_ns = clock_ns();
    if (outcome == DONE)
        outcome = backend_read(kind, backend, &reading, &report);
    down = rate(began_ns);
    if (outcome == DONE)
        outcome = backend_change(kind, backend, &removal, NULL, &report);
    if (outcome == DONE)
        checks_pass(doctor->checks, label,
            "%" PRIu64 ".%" PRIu64 " ms for a request, %" PRIu64 " MiB/s up, %" PRIu64
            " MiB/s down, with one at a time",
            request_us / 1000, request_us / 100 % 10, up, down);
    else
        checks_fail(doctor->checks, label, remedy_at_store(report.cause), "%s", report.text);
    free(bytes);
}

/* Services allow 15 minutes, but a smaller difference already means a wrong clock. */
enum { SKEW_WARN_S = 60 };

static void
report_traits(struct doctor *doctor, const struct s3_traits *traits, const char *label)
{
    if (!traits->checks_content)
        checks_warn(doctor->checks, label, "use https, or a service that verifies checksums",
            "the service accepts damaged uploads");
    else if (traits->lack.text[0])
        checks_warn(doctor->checks, label, remedy_at_store(traits->lack.cause), "%s",
            traits->lack.text);
    else if (traits->skew_s > SKEW_WARN_S || traits->skew_s < -SKEW_WARN_S)
        checks_warn(doctor->checks, label, "set this machine's clock, best with NTP",
            "its clock is %" PRId64 " s ahead of ours", traits->skew_s);
    else
        checks_pass(doctor->checks, label,
            "uploads in parts, checksums%s; its clock is %" PRId64 " s ahead of ours",
            traits->has_conditions
                ? ", conditional writes"
                : "; no conditional writes, so knarr checks again after a late request",
            traits->skew_s);
}

void
doctor_check_service(struct doctor *doctor, const struct backend_args *args, const char *label)
{
    struct s3_traits traits;
    struct report report;

    if (s3_examine(args, &traits, &report) == DONE)
        report_traits(doctor, &traits, label);
    else
        checks_fail(doctor->checks, label, remedy_at_store(report.cause), "%s", report.text);
}

const char *
remedy_for_round_trip(enum cause cause)
{
    switch (cause) {
    case CAUSE_PERMISSION_DENIED:
    case CAUSE_ARCHIVED:
    case CAUSE_CONFIG:
    case CAUSE_NETWORK:
    case CAUSE_TIMEOUT:
    case CAUSE_BUSY: return remedy_at_store(cause);
    default:
        return "if the endpoint is a proxy or a CDN, use the service's own address; otherwise "
               "choose another service, because a recovery would lack such files";
    }
}

void
doctor_check_round_trip(struct doctor *doctor, const struct backend_args *args, bool is_encrypted,
    const char *label)
{
    struct report report;
    const enum round_trip result = round_trip_run(args, is_encrypted, &report);

    if (result == ROUND_TRIP_FAILED)
        checks_fail(doctor->checks, label, remedy_for_round_trip(report.cause), "%s", report.text);
    else if (result == ROUND_TRIP_INCOMPLETE)
        checks_warn(doctor->checks, label, remedy_at_store(report.cause), "%s", report.text);
    else
        checks_pass(doctor->checks, label,
            "empty, large, compressed, encrypted and oddly named files come back unchanged");
}

void
doctor_check_lifecycle(struct doctor *doctor, const struct backend_args *args, const char *label)
{
    const char *storage_class = args->bucket->storage_class;
    struct lifecycle rules;
    struct report report;

    if (storage_class && storage_class_may_archive(storage_class))
        checks_warn(doctor->checks, label, health_kinds[HEALTH_BUCKET_ARCHIVES].remedy,
            "the storage_class %s may archive the files", storage_class);
    if (s3_examine_lifecycle(args, &rules, &report) != DONE) {
        checks_warn(doctor->checks, label,
            "let the keys read the rules, or make sure yourself that no rule removes objects",
            "the rules cannot be read: %s", report.text);
        return;
    }
    if (rules.expiry[0])
        checks_fail(doctor->checks, label, health_kinds[HEALTH_BUCKET_EXPIRES].remedy, "%s",
            rules.expiry);
    if (rules.archiving[0])
        checks_warn(doctor->checks, label, health_kinds[HEALTH_BUCKET_ARCHIVES].remedy, "%s",
            rules.archiving);
    if (rules.unknown[0])
        checks_warn(doctor->checks, label, health_kinds[HEALTH_BUCKET_RULE_UNKNOWN].remedy, "%s",
            rules.unknown);
    if (!rules.expiry[0] && !rules.archiving[0] && !rules.unknown[0])
        checks_pass(doctor->checks, label,
            "no rule removes current objects, or makes objects unreadable");
}

void
doctor_check_versions(struct doctor *doctor, const struct backend_args *args,
    const struct conf_backend *backup, const char *label)
{
    const struct keep_settings wanted = { backup->keep_days, backup->keep_months };
    const char *remedy =
        "give the bucket a lifecycle rule NoncurrentVersionExpiration, with "
        "NoncurrentDays of at least keep_days. The history reaches no further back";
    struct s3_retention keeping;
    struct report report;
    char lock[96] = "no Object Lock was found";

    if (s3_examine_retention(args, &keeping, &report) != DONE) {
        checks_warn(doctor->checks, label,
            report.cause == CAUSE_UNSUPPORTED || report.cause == CAUSE_DAMAGED
                ? "keep another backup, because knarr cannot undo an intruder's changes in this one"
                : "give the keys the rights s3:GetBucketVersioning, s3:ListBucketVersions and "
                  "s3:GetObjectVersion",
            "the bucket's own versions cannot be read: %s", report.text);
        return;
    }
    if (!keeping.is_lock_known)
        strcpy(lock, "its Object Lock is unknown");
    if (keeping.lock_days > 0)
        snprintf(lock, sizeof lock, "Object Lock protects a version for %" PRIu64 " days",
            keeping.lock_days);
    if (!keeping.is_versioned)
        checks_pass(doctor->checks, label,
            "knarr keeps copies of old files for %s. The bucket has no versioning, so its keys can "
            "destroy these copies",
            retention_describe(wanted).text);
    else if (!keeping.is_expiry_known)
        checks_warn(doctor->checks, label,
            "give the keys the right s3:GetLifecycleConfiguration, and remove any unknown rule",
            "the bucket keeps versions, but its lifecycle rules cannot be read; %s", lock);
    else if (keeping.expiry_days == 0)
        checks_warn(doctor->checks, label, remedy, "the bucket keeps old versions for ever; %s",
            lock);
    else if (keeping.expiry_days < wanted.days)
        checks_warn(doctor->checks, label, remedy,
            "the bucket removes old versions after %" PRIu64 " days, but keep_days is %" PRIu64
            ". So knarr copies old files, and versions from before that rule end early",
            keeping.expiry_days, wanted.days);
    else if (keeping.expiry_days < retention_reach_days(wanted))
        checks_pass(doctor->checks, label,
            "the bucket keeps old versions for %" PRIu64
            " days, so the history ends there, although keep_months is %" PRIu64 "; %s",
            keeping.expiry_days, wanted.months, lock);
    else
        checks_pass(doctor->checks, label, "the bucket keeps old versions for %" PRIu64 " days; %s",
            keeping.expiry_days, lock);
}

void
doctor_check_uploads(struct doctor *doctor, const struct backend_args *args, const char *label)
{
    struct s3_uploads uploads;
    struct report report;

    if (s3_count_uploads(args, &uploads, &report) == DONE)
        checks_pass(doctor->checks, label,
            "%zu unfinished, and %zu from other programs or a crash; uploads older than a day are "
            "aborted",
            uploads.noted, uploads.unnoted);
    else
        checks_warn(doctor->checks, label,
            "let the keys list multipart uploads; otherwise abandoned parts may stay, and cost "
            "money",
            "%s", report.text);
}

/* ---- one bucket behind two addresses ----------------------------------------------------- */

static struct backend *
open_store(const struct doctor *doctor, const struct conf_backend *conf)
{
    struct backend_args args;
    struct backend *backend = NULL;
    struct report report;

    backend_args_of(doctor->conf, conf, &args);
    backend_kind_of(doctor->conf, conf)->open(&backend, &args, &report);
    return backend;
}

bool
are_one_store(const struct doctor *doctor, const struct conf_backend *one,
    const struct conf_backend *other)
{
    const struct change put = { .kind = PUT, .path = ALIAS_PROBE, .seq = 1, .mode = 0600 };
    const struct change removal = { .kind = REMOVE, .path = ALIAS_PROBE, .seq = 2 };
    const struct backend_kind *kind;
    struct backend *here, *there;
    struct report report;
    struct entry entry;
    bool is_one;

    if (!one->bucket || !other->bucket || strcmp(one->bucket->name, other->bucket->name) != 0 ||
        strcmp(one->bucket->prefix, other->bucket->prefix) != 0)
        return false;
    kind = backend_kind_of(doctor->conf, one);
    here = open_store(doctor, one);
    there = open_store(doctor, other);
    is_one = backend_change(kind, here, &put, "", &report) == DONE &&
        backend_lookup(kind, there, ALIAS_PROBE, &entry, &report) == DONE;
    backend_change(kind, here, &removal, NULL, &report);
    kind->close(&here);
    kind->close(&there);
    return is_one;
}
