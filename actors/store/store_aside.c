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

struct newer {
    struct reading reading; /* must come first: on_read() casts */
    struct change link;
    struct flush flush;
    struct apply *apply;
    struct body expected; /* the primary's bytes at the offset of the reading */
    char *name;           /* the second path */
};

void
aside_free(struct newer **newer)
{
    if (!*newer)
        return;
    body_clear(&(*newer)->expected);
    free((*newer)->reading.into);
    free((*newer)->name);
    free(*newer);
    *newer = NULL;
}

/* Never ends with CONFLICT, because that cause lets the journal replace the file. */
static void
fail(struct apply *apply, enum outcome outcome, const struct report *why)
{
    struct report report;

    report_set(&report, outcome, why->cause == CAUSE_CONFLICT ? CAUSE_BUSY : why->cause,
        "%s: %s is newer than on the primary, and stays until it can be set aside: %.300s",
        apply->store->opened.name, path_excerpt(apply->path).text, why->text);
    apply_end(apply, outcome, &report);
}

/* ---- the second name ---------------------------------------------------------------------- */

static void
on_flushed(struct flush *flush, enum outcome outcome, const struct report *report)
{
    struct apply *apply =
        ((struct newer *) (void *) ((char *) flush - offsetof(struct newer, flush)))->apply;

    if (outcome == DONE) {
        compare_differs(apply);
        return;
    }
    apply->store->is_lost = true;
    apply->store->down = *report;
    fail(apply, RETRY, report);
}

static void
on_linked(struct change *link, enum outcome outcome, const struct report *report)
{
    struct newer *newer = (struct newer *) (void *) ((char *) link - offsetof(struct newer, link));
    struct apply *apply = newer->apply;
    struct store *self = apply->store;

    if (outcome != DONE) {
        fail(apply, outcome, report);
        return;
    }
    host_post(self->host, "journal",
        &(struct message){ .tag = EXTRA,
            .extra = { .store = self->number,
                .attempt = apply->change.seq,
                .path = view_of(newer->name),
                .size = apply->lookup.entry.size,
                .set_aside = true } },
        NULL);
    newer->flush.ended = on_flushed;
    self->kind->flush(self->backend, &newer->flush);
}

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

static void
set_aside(struct apply *apply)
{
    struct newer *newer = apply->newer;
    struct report report;

    newer->name = second_name(apply->path, apply->lookup.entry.mtime_ns);
    if (path_flaw(view_of(newer->name))) {
        report_set(&report, REFUSED, CAUSE_INVALID_PATH, "the name is too long for a suffix");
        fail(apply, REFUSED, &report);
        return;
    }
    newer->link = (struct change){ .kind = LINK,
        .path = apply->path,
        .to = newer->name,
        .seq = apply->change.seq,
        .mode = apply->lookup.entry.mode,
        .ended = on_linked };
    apply->store->kind->begin(apply->store->backend, &newer->link);
}

/* ---- the bytes ---------------------------------------------------------------------------- */

static void
compare_more(struct apply *apply)
{
    if (apply->fetched < apply->change.size)
        tell_fetch(apply, apply->path, UINT64_MAX);
    else
        compare_differs(apply); /* only the time differs */
}

/* An unreadable file counts as different: the file may be encrypted with another key. */
static void
on_read(struct reading *reading, enum outcome outcome, const struct report *report)
{
    struct newer *newer = (struct newer *) reading;
    const struct view found = { reading->into, reading->got };

    (void) report;
    if (outcome != DONE || !view_equal(found, body_view(&newer->expected))) {
        set_aside(newer->apply);
        return;
    }
    newer->apply->fetched += found.length;
    compare_more(newer->apply);
}

void
aside_heard(struct apply *apply, const struct message_chunk *m, struct body *take,
    const struct report *report)
{
    struct newer *newer = apply->newer;
    const size_t length = body_view(take).length;
    struct report busy;

    if (m->outcome != DONE) {
        fail(apply, m->outcome, report);
        return;
    }
    if (length == 0 || m->size != apply->change.size) {
        report_set(&busy, RETRY, CAUSE_BUSY, "the primary's file has changed");
        fail(apply, RETRY, &busy);
        return;
    }
    apply->version = m->version;
    body_clear(&newer->expected);
    body_move(&newer->expected, take);
    newer->reading = (struct reading){ .path = apply->path,
        .offset = apply->fetched,
        .into = memory_resize(newer->reading.into, length),
        .length = length,
        .ended = on_read };
    apply->store->kind->read(apply->store->backend, &newer->reading);
}

void
aside_start(struct apply *apply)
{
    apply->newer = memory_new(sizeof *apply->newer);
    apply->newer->apply = apply;
    body_init(&apply->newer->expected);
    if (apply->lookup.entry.size == apply->change.size)
        compare_more(apply);
    else
        set_aside(apply);
}
