/*
 * A comparison has found a newer file on the backup than on the primary. No recorded change
 * replaces this version, and the backup may have its only copy.
 *
 *     same size ──▶ compare the bytes ──equal────────────────────────┐
 *                        │ different                                 ▼
 *     other size ────────┴──▶ LINK to NAME.aside-TIME ──▶ flush ──▶ CONFLICT: the journal has the
 *                                                                   primary's file copied
 *
 * The second name is an ordinary held file (extras.c). The name is in the same directory, so an
 * encrypted file stays in its account. TIME is the file's modification time, so a repetition makes
 * no further name. After any failure, the version stays at its path and the comparison is repeated.
 *
 * Bytes are compared because copies by OpenViking or by `cp -r` all have newer times.
 */

#include "actors/store/store_internal.h"

#include "backends/request.h"
#include "base/memory.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

static char *
second_name(const char *path, uint64_t mtime_ns)
{
    const time_t seconds = (time_t) (mtime_ns / 1000000000);
    struct tm date;
    char text[32];

    gmtime_r(&seconds, &date);
    strftime(text, sizeof text, "%Y%m%d-%H%M%S", &date);
    return memory_print("%s" ASIDE_INFIX "%s-%09" PRIu64, path, text, mtime_ns % 1000000000);
}

static enum outcome
link_aside(struct apply *apply, const char *name, const struct entry *newer, struct report *report)
{
    struct store *self = apply->store;
    const struct change link = { .kind = LINK,
        .path = apply->path,
        .to = name,
        .seq = apply->change.seq,
        .mode = newer->mode };
    enum outcome outcome;

    if (path_flaw(view_of(name)))
        return report_set(report, REFUSED, CAUSE_INVALID_PATH, "the name is too long for a suffix");
    outcome = blocking_change(apply_place(apply), &link, NULL, report);
    if (outcome != DONE)
        return outcome;
    host_post(self->host, "journal",
        &(struct message){ .tag = EXTRA,
            .extra = { .store = self->number,
                .attempt = apply->change.seq,
                .path = view_of(name),
                .size = newer->size,
                .set_aside = true } },
        NULL);
    if (blocking_flush(apply_place(apply), report) == DONE)
        return DONE;
    self->is_lost = true;
    self->down = *report;
    return RETRY;
}

/* An unreadable file counts as different: the file may be encrypted with another key. */
static bool
has_bytes(struct apply *apply, struct view expected)
{
    struct reading here = { .path = apply->path,
        .offset = apply->fetched,
        .into = memory_resize(NULL, expected.length),
        .length = expected.length };
    struct report untold;
    const bool is_equal = blocking_read(apply_place(apply), &here, &untold) == DONE &&
        view_equal((struct view){ here.into, here.got }, expected);

    free(here.into);
    return is_equal;
}

static enum outcome
compare_bytes(struct apply *apply, bool *are_equal, struct report *report)
{
    while (*are_equal && apply->fetched < apply->change.size) {
        const enum outcome outcome = fetch_await(apply, apply->path, UINT64_MAX, report);
        const struct message_chunk *m;
        struct body expected;

        if (outcome != DONE)
            return outcome;
        m = &envelope_message(apply->chunk)->chunk;
        if (body_view(envelope_body(apply->chunk)).length == 0 || m->size != apply->change.size)
            return report_set(report, RETRY, CAUSE_BUSY, "the primary's file has changed");
        apply->version = m->version;
        body_move(&expected, envelope_body(apply->chunk));
        *are_equal = has_bytes(apply, body_view(&expected));
        apply->fetched += body_view(&expected).length;
        body_clear(&expected);
    }
    return DONE;
}

/* Never ends with CONFLICT, because that cause lets the journal replace the file. */
enum outcome
aside_keep(struct apply *apply, const struct entry *newer, struct report *report)
{
    char *name = second_name(apply->path, newer->mtime_ns);
    bool are_equal = newer->size == apply->change.size;
    struct report why;
    enum outcome outcome = compare_bytes(apply, &are_equal, &why);

    if (outcome == DONE && !are_equal)
        outcome = link_aside(apply, name, newer, &why);
    free(name);
    if (outcome == DONE)
        return DONE;
    return report_set(report, outcome, why.cause == CAUSE_CONFLICT ? CAUSE_BUSY : why.cause,
        "%s: %s is newer than on the primary, and stays until it can be set aside: %.300s",
        apply->store->opened.name, path_excerpt(apply->path).text, why.text);
}
