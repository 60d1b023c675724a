/*
 *     may we remove? ──▶ store all ──▶ list ──▶ read each, whole and a range ──▶ remove all
 *
 * Each read has a new handle, because a recovery cannot profit from what the writer has cached,
 * such as the hashes of blocks. Each run has new names, because some services limit the versions of
 * an object. If a run is killed, the next `knarr doctor` clears PLACE_PROBE.
 */
#include "backends/place/round_trip.h"

#include "backends/encrypted/encrypted.h"
#include "backends/place/place.h"
#include "base/clock.h"
#include "base/memory.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

enum {
    PART_BYTES = 5 << 20,   /* the least that services accept */
    PAGE_BYTES = 300 << 10, /* more than a block with a hash of its own */
    SMALL_BYTES = 1000,
    RANGE_BYTES = 700,
    LINE_BYTES_MAX = 64,
    LISTED_MAX = 1000,
};

/* "knarr " 500 times.  A service may unpack it, so it has to be valid. */
static const char packed[] =
    "\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff\xcb\xce\x4b\x2c\x2a\x52\xc8\x1e\x25\x47\xc9\x51\x72"
    "\x94\x1c\x25\x47\xc9\x51\x72\x94\x1c\x25\x47\xc9\x51\x72\x10\x93\x00\xc1\xd6\xd7\xe2\xb8\x0b"
    "\x00\x00";

static const struct sample {
    const char *kind, *name, *attributes;
    size_t size;
    const char *content; /* NULL: numbered lines */
    bool has_other_form; /* encrypted in a plain bucket, and plain in an encrypted one */
    bool is_copy;        /* of the sample before */
} samples[] = {
    { .kind = "an empty file", .name = "empty" },
    { .kind = "a file with an odd name", .name = "a b+c%20&<é>'?#=日本", .size = SMALL_BYTES },
    { .kind = "a web page with metadata",
        .name = "page.html",
        .attributes = "content-type: text/html\ncache-control: max-age=60\n"
                      "x-amz-meta-colour: red\nx-amz-meta-note: grün  &  blau\n",
        .size = PAGE_BYTES },
    { .kind = "a file that is labelled as gzip",
        .name = "gzip.js",
        .attributes = "content-type: text/javascript\ncontent-encoding: gzip\n",
        .size = sizeof packed - 1,
        .content = packed },
    { .kind = "a small file",
        .name = "other",
        .attributes = "content-type: text/plain\n",
        .size = SMALL_BYTES,
        .has_other_form = true },
    { .kind = "a file that was uploaded in parts",
        .name = "parts",
        .size = PART_BYTES + SMALL_BYTES },
    { .kind = "a copy that the service has made",
        .name = "copy",
        .size = PART_BYTES + SMALL_BYTES,
        .is_copy = true },
};
enum { SAMPLES = sizeof samples / sizeof *samples };

struct trip {
    struct backend_args args;
    bool is_encrypted;
    struct blocking writers[2]; /* plain, and encrypting */
    struct bytes lines;
    char *paths[SAMPLES];
    bool is_stored[SAMPLES];
    uint64_t seq;
    enum round_trip result;
    struct report *report;
};

static bool
encrypts(const struct trip *self, size_t number)
{
    return self->is_encrypted != samples[number].has_other_form;
}

static struct view
content_of(const struct trip *self, size_t number)
{
    const struct sample *sample = &samples[number];

    return (struct view){ sample->content ? sample->content : self->lines.at, sample->size };
}

static struct view
attributes_of(size_t number)
{
    return view_of(samples[number].attributes ? samples[number].attributes : "");
}

/* Keep the first of the worst findings. */
static void
note(struct trip *self, enum round_trip result, size_t number, const char *what,
    const struct report *why)
{
    if (result <= self->result)
        return;
    self->result = result;
    report_set(self->report, REFUSED, why->cause, "%s%s %s: %.400s", samples[number].kind,
        encrypts(self, number) ? " (encrypted)" : "", what, why->text);
}

static enum outcome
open_handle(const struct trip *self, bool is_encrypted, bool is_reader, struct blocking *place,
    struct report *report)
{
    struct backend_args args = self->args;
    const struct backend_kind *kind = args.encrypted.kind;

    args.is_reader = is_reader;
    args.encrypted.keys = is_encrypted ? args.encrypted.keys : nullptr;
    *place = (struct blocking){ .kind = is_encrypted ? encrypted_kind(kind) : kind };
    return place->kind->open(&place->backend, &args, report);
}

static void
close_handle(struct blocking *place)
{
    if (place->backend)
        place->kind->close(&place->backend);
}

/* ---- the way there ---------------------------------------------------------------------------- */

/* The hints save requests, and leave out the marker of the directory. */
static enum outcome
apply(struct trip *self, size_t number, struct change change, struct report *report)
{
    change.seq = ++self->seq;
    change.mode = 0600;
    change.has_parents = change.is_path_clear = true;
    return blocking_change(self->writers[encrypts(self, number)], &change,
        change.kind == PUT ? content_of(self, number).at : nullptr, report);
}

/* A backup uploads a file again if the service cannot copy it, so a refused copy is no finding. */
static void
store(struct trip *self, size_t number)
{
    const struct change put = { .kind = PUT,
        .path = self->paths[number],
        .size = samples[number].size,
        .attributes = attributes_of(number) };
    struct report why;

    if (samples[number].is_copy) {
        const struct change copy = { .kind = LINK,
            .path = self->paths[number - 1],
            .to = put.path };

        self->is_stored[number] =
            self->is_stored[number - 1] && apply(self, number, copy, &why) == DONE;
        return;
    }
    self->is_stored[number] = apply(self, number, put, &why) == DONE;
    if (!self->is_stored[number])
        note(self, ROUND_TRIP_INCOMPLETE, number, "cannot be stored", &why);
}

static bool
remove_sample(struct trip *self, size_t number)
{
    const struct change removal = { .kind = REMOVE, .path = self->paths[number] };
    struct report why;

    if (apply(self, number, removal, &why) == DONE)
        return true;
    note(self, ROUND_TRIP_INCOMPLETE, number, "cannot be removed", &why);
    return false;
}

/* ---- the way back ----------------------------------------------------------------------------- */

static enum outcome
compare(struct view got, struct view wanted, const char *what, struct report *report)
{
    return view_equal(got, wanted)
        ? DONE
        : report_set(report, REFUSED, CAUSE_DAMAGED, "%s differs from what was stored", what);
}

static enum outcome
read_whole(struct blocking place, struct reading reading, struct view content,
    struct report *report)
{
    [[gnu::cleanup(bytes_free)]] struct bytes got = {};

    reading.ahead_key = ahead_key_new();
    const enum outcome outcome =
        blocking_read_file(place, reading, content.length + 1, &got, report);

    return outcome == DONE ? compare(bytes_view(&got), content, "the content", report) : outcome;
}

/* Read a range near the end, which in an upload in parts begins in one part and ends in the next. */
static enum outcome
read_range(struct blocking place, struct reading reading, struct view content,
    struct report *report)
{
    char got[RANGE_BYTES];

    reading.offset = content.length - MIN(content.length / 2, SMALL_BYTES + RANGE_BYTES / 2);
    reading.length = MIN(content.length - reading.offset - 1, sizeof got);
    reading.into = got;
    const struct view wanted = { content.at + reading.offset, reading.length };
    const enum outcome outcome = blocking_read(place, &reading, report);

    return outcome == DONE ? compare((struct view){ got, reading.got }, wanted, "a range", report)
                           : outcome;
}

/* A recovery takes the attributes from the manifest, so their loss does not fail the test. */
static void
read_back(struct trip *self, size_t number)
{
    [[gnu::cleanup(close_handle)]] struct blocking place = {};
    const struct view content = content_of(self, number);
    struct attributes found = {};
    const struct reading reading = { .path = self->paths[number],
        .attributes = &found,
        .only_files = true };
    struct report why;
    enum outcome outcome = open_handle(self, encrypts(self, number), true, &place, &why);

    if (outcome == DONE)
        outcome = read_whole(place, reading, content, &why);
    if (outcome == DONE && content.length > 0)
        outcome = read_range(place, reading, content, &why);
    if (outcome != DONE)
        note(self, ROUND_TRIP_FAILED, number, "does not come back", &why);
    else if (!self->args.bucket->loses_metadata &&
        compare(attributes_view(&found), attributes_of(number), "the metadata", &why) != DONE)
        note(self, ROUND_TRIP_INCOMPLETE, number, "loses attributes", &why);
}

static bool
is_listed(const struct names *names, const char *path)
{
    for (size_t i = 0; i < names->count; i++)
        if (strcmp(names->at[i].name, strrchr(path, '/') + 1) == 0)
            return true;
    return false;
}

static void
list_back(struct trip *self)
{
    [[gnu::cleanup(close_handle)]] struct blocking place = {};
    [[gnu::cleanup(names_free)]] struct names names = {};
    const struct listing listing = { .path = PLACE_PROBE, .limit = LISTED_MAX };
    struct report why;

    if (open_handle(self, false, true, &place, &why) == DONE &&
        blocking_list(place, &listing, &names, &why) == DONE)
        report_set(&why, REFUSED, CAUSE_DAMAGED, "the listing lacks its name");
    for (size_t i = 0; i < SAMPLES; i++)
        if (self->is_stored[i] && !is_listed(&names, self->paths[i]))
            note(self, ROUND_TRIP_FAILED, i, "is not listed", &why);
}

/* ---- the whole trip --------------------------------------------------------------------------- */

/* Each further request to a silent service would take as long to fail. */
static bool
is_cut_off(const struct trip *self)
{
    return self->result != ROUND_TRIP_PASSED &&
        (self->report->cause == CAUSE_NETWORK || self->report->cause == CAUSE_TIMEOUT);
}

static void
travel(struct trip *self)
{
    if (!remove_sample(self, 0)) /* keys that may only add would leave the files for ever */
        return;
    for (size_t i = 0; i < SAMPLES && !is_cut_off(self); i++)
        store(self, i);
    for (size_t i = 0; i < SAMPLES && self->result != ROUND_TRIP_FAILED; i++)
        if (self->is_stored[i])
            read_back(self, i);
    if (self->result != ROUND_TRIP_FAILED)
        list_back(self);
    for (size_t i = 0; i < SAMPLES; i++)
        if (self->is_stored[i] && !remove_sample(self, i))
            break;
}

static void
prepare_samples(struct trip *self)
{
    for (size_t i = 0; i < SAMPLES; i++) {
        self->paths[i] = memory_print(PLACE_PROBE "/%" PRIx64 "-%s", self->seq, samples[i].name);
        while (self->lines.length < samples[i].size)
            self->lines.length += (size_t) snprintf(bytes_more(&self->lines, LINE_BYTES_MAX),
                LINE_BYTES_MAX, "<p>  This line is at %zu.  </p>\n", self->lines.length);
    }
}

enum round_trip
round_trip_run(const struct backend_args *args, bool is_encrypted, struct report *report)
{
    static const uint8_t root_key[KEY_BYTES] = {}; /* the samples are no secret */
    struct bucket bucket = *args->bucket;          /* borrows the texts, and is never freed */
    struct trip self = { .args = *args,
        .is_encrypted = is_encrypted,
        .seq = clock_wall_ns(),
        .report = report };

    bucket.part_bytes = PART_BYTES;
    self.args.bucket = &bucket;
    self.args.is_trial = true;
    self.args.encrypted = (struct encrypted_args){ .kind = backend_kind_find("s3"),
        .keys = keys_new(root_key, KEY_LOCAL),
        .segments_from = SEGMENTS_MIN };
    prepare_samples(&self);
    if (open_handle(&self, false, false, &self.writers[false], report) == DONE &&
        open_handle(&self, true, false, &self.writers[true], report) == DONE)
        travel(&self);
    else
        self.result = ROUND_TRIP_INCOMPLETE;
    close_handle(&self.writers[false]);
    close_handle(&self.writers[true]);
    keys_free(&self.args.encrypted.keys);
    bytes_free(&self.lines);
    for (size_t i = 0; i < SAMPLES; i++)
        free(self.paths[i]);
    return self.result;
}
