#include "backends/place/marker.h"

#include "backends/shorthand.h"
#include "base/health/remedy.h"
#include "base/names/utf8.h"

#include <inttypes.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#define PROMOTED_LIMIT_S (UINT64_C(1) << 62)

enum { LINE_BYTES = 512 };

static void
take_text(char *into, size_t capacity, const char *from)
{
    const size_t length = strnlen(from, capacity - 1);

    memcpy(into, from, length);
    into[length] = '\0';
    if (strstr(into, REMEDY_MARK)) /* a hostile backup must not write advice */
        utf8_make_printable(into);
}

static void
take_used(struct marker *marker, const char *value)
{
    char *rest;

    marker->used_s = strtoull(value, &rest, 10);
    take_text(marker->used_by, sizeof marker->used_by, *rest == ' ' ? rest + 1 : rest);
}

static void
take_encrypted(struct marker *marker, const char *value)
{
    char *rest;

    marker->plain_until_ns = strtoull(value, &rest, 10);
    marker->plain_mac = strtoull(rest, NULL, 16);
}

static void
take_run(struct marker *marker, const char *value)
{
    char *rest;
    struct server_run run = { .id = strtoull(value, &rest, 16) };

    run.since = strtoull(rest, &rest, 10);
    run.until = strtoull(rest, &rest, 10);
    run.explained_until = strtoull(rest, NULL, 10);
    if (run.id > 0)
        marker_add_run(marker, run);
}

static void
take_line(struct marker *marker, const char *line)
{
    static const char role[] = "role backup ";

    if (strncmp(line, "format ", 7) == 0)
        marker->format = strtoull(line + 7, NULL, 10);
    else if (strncmp(line, "workspace ", 10) == 0)
        take_text(marker->workspace, sizeof marker->workspace, line + 10);
    else if (strncmp(line, role, sizeof role - 1) == 0)
        take_text(marker->name, sizeof marker->name, line + sizeof role - 1);
    else if (strncmp(line, "escaped ", 8) == 0)
        marker_set_escaped(marker, line + 8);
    else if (strncmp(line, "seq ", 4) == 0)
        marker->seq = strtoull(line + 4, NULL, 10);
    else if (strncmp(line, "promoted ", 9) == 0)
        marker->promoted_s = strtoull(line + 9, NULL, 10) % PROMOTED_LIMIT_S;
    else if (strncmp(line, "demoted ", 8) == 0)
        marker->demoted_seq = strtoull(line + 8, NULL, 10);
    else if (strcmp(line, "only-served") == 0)
        marker->is_narrow = true;
    else if (strncmp(line, "lost ", 5) == 0)
        marker->lost_seq = strtoull(line + 5, NULL, 10);
    else if (strncmp(line, "encrypted ", 10) == 0)
        take_encrypted(marker, line + 10);
    else if (strncmp(line, "used ", 5) == 0)
        take_used(marker, line + 5);
    else if (strncmp(line, "life ", 5) == 0)
        take_run(marker, line + 5);
}

void
marker_parse(struct marker *marker, struct view text)
{
    const char *at = text.at, *end = text.at + text.length;
    char line[LINE_BYTES];
    bool is_first = true;

    memset(marker, 0, sizeof *marker);
    while (at < end) {
        const char *newline = memchr(at, '\n', (size_t) (end - at));
        const char *stop = newline ? newline : end;

        snprintf(line, sizeof line, "%.*s", (int) (stop - at), at);
        if (is_first)
            take_text(marker->id, sizeof marker->id, line);
        else
            take_line(marker, line);
        is_first = false;
        at = newline ? newline + 1 : end;
    }
    if (marker->format > MARKER_FORMAT)
        *marker = (struct marker){ .format = marker->format };
}

enum outcome
marker_check_format(const struct marker *marker, const char *place, struct report *report)
{
    if (marker->format <= MARKER_FORMAT)
        return DONE;
    return report_set(report, REFUSED, CAUSE_UNSUPPORTED,
        "the file .knarr-place in %.200s has format %" PRIu64
        ", and this program knows format %d: use the version of knarr that wrote it",
        place, marker->format, MARKER_FORMAT);
}

/* Print the marker. The longest marker has 512 runs of at most 85 bytes each. */
size_t
marker_print(const struct marker *marker, char text[MARKER_TEXT_BYTES])
{
    int length = snprintf(text, MARKER_TEXT_BYTES,
        "%s\nformat %d\nworkspace %s\nrole %s%s\nseq %" PRIu64 "\nused %" PRIu64 " %s\n",
        marker->id, MARKER_FORMAT, marker->workspace, marker->name[0] ? "backup " : "primary",
        marker->name, marker->seq, marker->used_s, marker->used_by);

    if (marker->has_escaped)
        length += snprintf(text + length, MARKER_TEXT_BYTES - (size_t) length, "escaped %s\n",
            marker->escaped);
    if (marker->promoted_s > 0)
        length += snprintf(text + length, MARKER_TEXT_BYTES - (size_t) length,
            "promoted %" PRIu64 "\n", marker->promoted_s);
    if (marker->is_narrow)
        length += snprintf(text + length, MARKER_TEXT_BYTES - (size_t) length, "only-served\n");
    if (marker->demoted_seq > 0 && marker->name[0])
        length += snprintf(text + length, MARKER_TEXT_BYTES - (size_t) length,
            "demoted %" PRIu64 "\n", marker->demoted_seq);
    if (marker->lost_seq > 0 && marker->name[0])
        length += snprintf(text + length, MARKER_TEXT_BYTES - (size_t) length, "lost %" PRIu64 "\n",
            marker->lost_seq);
    if (marker->plain_mac != 0)
        length += snprintf(text + length, MARKER_TEXT_BYTES - (size_t) length,
            "encrypted %" PRIu64 " %016" PRIx64 "\n", marker->plain_until_ns, marker->plain_mac);
    for (const struct server_run *run = marker->runs; run < marker->runs + marker->run_count;
         run++) {
        length += snprintf(text + length, MARKER_TEXT_BYTES - (size_t) length,
            "life %016" PRIx64 " %" PRIu64, run->id, run->since);
        if (run->until > 0 || run->explained_until > 0)
            length += snprintf(text + length, MARKER_TEXT_BYTES - (size_t) length,
                " %" PRIu64 " %" PRIu64, run->until, run->explained_until);
        text[length++] = '\n';
    }
    return (size_t) length;
}

uint64_t
marker_tag(struct view text)
{
    return XXH3_64bits(text.at, text.length);
}

enum outcome
marker_add_seq(struct blocking place, struct marker *marker, struct view text,
    struct report *report)
{
    struct seq_name name = { .tag = marker_tag(text) };
    const enum outcome outcome = marker->name[0] ? seq_name_find(place, &name, report) : DONE;

    if (name.seq > marker->seq) {
        marker->seq = name.seq;
        marker->name_of_seq = name;
    }
    return outcome;
}

enum outcome
marker_read(const struct backend_kind *kind, struct backend *backend, const char *place,
    struct marker *marker, struct report *report)
{
    char text[MARKER_TEXT_BYTES];
    struct reading reading = { .path = PLACE_MARKER, .into = text, .length = sizeof text };
    enum outcome outcome = backend_read(kind, backend, &reading, report);
    const struct view found = { text, outcome == DONE ? reading.got : 0 };

    marker_parse(marker, found);
    if (outcome != DONE)
        return report->cause == CAUSE_NOT_FOUND ? DONE : outcome;
    outcome = marker_check_format(marker, place, report);
    return outcome == DONE
        ? marker_add_seq((struct blocking){ kind, backend, NULL }, marker, found, report)
        : outcome;
}

enum outcome
marker_write(const struct backend_kind *kind, struct backend *backend, const struct marker *marker,
    struct report *report)
{
    char text[MARKER_TEXT_BYTES];
    const struct change change = { .kind = PUT,
        .path = PLACE_MARKER,
        .seq = 1,
        .size = marker_print(marker, text),
        .mode = 0600 };

    return backend_change(kind, backend, &change, text, report);
}

void
marker_apply_escaping(const struct marker *marker, struct bucket *bucket)
{
    if (marker->has_escaped)
        bucket_adopt_escaping(bucket, marker->escaped);
}

void
marker_set_escaped(struct marker *marker, const char *escaped)
{
    size_t length = 0;

    for (char character = ' '; character <= '~'; character++)
        if (character != '/' && strchr(escaped, character))
            marker->escaped[length++] = character;
    marker->escaped[length] = '\0';
    marker->has_escaped = true;
}

enum outcome
marker_make_id(char id[PLACE_ID_BYTES], struct report *report)
{
    unsigned char b[16];

    if (RAND_bytes(b, sizeof b) != 1)
        return report_set(report, RETRY, CAUSE_INTERNAL,
            "cannot get random numbers from the system");
    b[6] = (unsigned char) ((b[6] & 0x0f) | 0x40); /* a version 4 uuid */
    b[8] = (unsigned char) ((b[8] & 0x3f) | 0x80);
    snprintf(id, PLACE_ID_BYTES,
        "%02x%02x%02x%02x-%02x%02x-%02x%02x-%02x%02x-%02x%02x%02x%02x%02x%02x", b[0], b[1], b[2],
        b[3], b[4], b[5], b[6], b[7], b[8], b[9], b[10], b[11], b[12], b[13], b[14], b[15]);
    return DONE;
}

void
marker_add_run(struct marker *marker, struct server_run run)
{
    if (marker->run_count == MARKER_RUNS_MAX)
        memmove(marker->runs, marker->runs + 1, --marker->run_count * sizeof run);
    marker->runs[marker->run_count++] = run;
}

const struct server_run *
marker_find_run(const struct marker *marker, uint64_t id)
{
    for (size_t i = marker->run_count; i-- > 0;)
        if (marker->runs[i].id == id)
            return &marker->runs[i];
    return NULL;
}

const struct server_run *
marker_last_run(const struct marker *marker)
{
    return marker->run_count > 0 ? &marker->runs[marker->run_count - 1] : NULL;
}

bool
marker_includes(const struct marker *marker, const struct marker *other)
{
    const struct server_run *last = marker_last_run(other);
    const struct server_run *known = last ? marker_find_run(marker, last->id) : NULL;

    if (!known)
        return !last;
    if (known->until > 0)
        return other->seq < known->until;
    return known == marker_last_run(marker) || other->seq <= known[1].since;
}

uint64_t
marker_first_seq_after(const struct marker *marker, const struct marker *other)
{
    const struct server_run *known = NULL;

    for (size_t i = other->run_count; i > 0 && !known; i--)
        known = marker_find_run(marker, other->runs[i - 1].id);
    return known && known != marker_last_run(marker) ? known[1].since + 1 : DEMOTED_UNKNOWN;
}

bool
marker_was_primary_after(const struct marker *marker, uint64_t seq)
{
    return seq + 1 < marker->demoted_seq;
}

void
run_limit_explained(struct server_run *run, uint64_t until)
{
    if (until > 0 && (run->explained_until == 0 || until < run->explained_until))
        run->explained_until = until;
}

uint64_t
marker_explained_until(const struct marker *marker, uint64_t seq, bool skips_last)
{
    uint64_t lowest = UINT64_MAX;

    for (size_t i = marker->run_count; i-- > 0;) {
        const uint64_t until = marker->runs[i].explained_until;

        if (i + 1 < marker->run_count && marker->runs[i + 1].since <= seq)
            break;
        if (until > 0 && until < lowest && !skips_last)
            lowest = until;
        skips_last &= until == 0;
    }
    return lowest;
}

bool
marker_lacks_tombstones(const struct marker *marker, uint64_t after_seq, uint64_t until_seq)
{
    for (const struct server_run *run = marker->runs; run < marker->runs + marker->run_count;
         run++) {
        const bool has_lost_catalog =
            run->explained_until > 0 && run->explained_until <= run->until;

        if (has_lost_catalog && after_seq + 1 < run->until && run->until <= until_seq)
            return true;
    }
    return false;
}
