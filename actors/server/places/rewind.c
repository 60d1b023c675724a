#include "actors/server/places/rewind.h"

#include "actors/server/places/identity.h"
#include "actors/verifier/proxy.h"
#include "backends/s3/s3.h"
#include "backends/shorthand.h"

/* Parse the marker's text alone, which spares a listing of all versions of the names. */
static enum outcome
read_bare_marker(const struct conf *conf, const struct conf_backend *backup, struct marker *marker,
    struct report *report)
{
    const struct backend_kind *kind = place_kind(backup->kind);
    char text[MARKER_TEXT_BYTES];
    struct reading reading = { .path = PLACE_MARKER, .into = text, .length = sizeof text };
    struct backend *backend;
    enum outcome outcome = place_open_reader(conf, backup, kind, &backend, report);

    if (outcome != DONE)
        return outcome;
    outcome = backend_read(kind, backend, &reading, report);
    kind->close(&backend);
    marker_parse(marker, (struct view){ text, outcome == DONE ? reading.got : 0 });
    return is_absent(outcome, report) ? DONE : outcome;
}

/*
 * The witness must be an object that the next change has replaced, and so it is the name of the seq.
 * The marker may be much older than the bucket's versioning, or outlast all other versions of that time.
 * Only a marker in format 1 has the seq itself.
 *
 * Tests: version_limit_story.py.
 */
enum outcome
place_rewind(const struct conf *conf, const struct conf_backend *backup, uint64_t at_ns,
    void (*warn)(const char *text), struct report *report)
{
    struct bucket *bucket = backup->bucket;
    struct marker marker = {};
    struct backend_args args;

    backend_args_of(conf, backup, &args);
    enum outcome outcome =
        s3_rewind(&args, (struct s3_witness){ SEQ_NAME_DIRECTORY, true }, at_ns, warn, report);
    const bool has_name = bucket->as_of_ns > 0;

    if (outcome == DONE && !has_name)
        outcome =
            s3_rewind(&args, (struct s3_witness){ PLACE_MARKER, false }, at_ns, nullptr, report);
    if (outcome == DONE && bucket->as_of_ns > 0)
        outcome = read_bare_marker(conf, backup, &marker, report);
    if (!marker.id[0] || (!has_name && marker.format > 1))
        bucket->as_of_ns = 0;
    return outcome;
}
