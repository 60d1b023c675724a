#include "tests/sim/checks/trace.h"

#include "tests/sim/runtime/arena.h"
#include "tests/sim/runtime/clock.h"

#include <inttypes.h>
#include <stdarg.h>
#include <string.h>
#include <xxhash.h>

enum { LINE_BYTES = 1024, TEXT_MAX = 96 };

bool sim_traces;

struct line {
    char text[LINE_BYTES];
    size_t length;
};

static void
put(struct line *line, const char *format, ...)
{
    const size_t capacity = sizeof line->text - line->length;
    va_list args;
    int more;

    va_start(args, format);
    more = vsnprintf(line->text + line->length, capacity, format, args);
    va_end(args);
    line->length += more > 0 && (size_t) more < capacity ? (size_t) more : 0;
}

void
sim_trace(const char *format, ...)
{
    const uint64_t us = sim_now_ns() / 1000;
    va_list args;

    if (!sim_traces)
        return;
    fprintf(stderr, "%6" PRIu64 ".%06" PRIu64 "  ", us / 1000000, us % 1000000);
    va_start(args, format);
    vfprintf(stderr, format, args);
    va_end(args);
    fputc('\n', stderr);
}

static void
put_U64(struct line *line, const char *name, uint64_t value)
{
    if (value == UINT64_MAX)
        put(line, " %s=max", name);
    else if (value != 0)
        put(line, " %s=%" PRIu64, name, value);
}

static void
put_FLAG(struct line *line, const char *name, bool value)
{
    if (value)
        put(line, " %s", name);
}

static void
put_TEXT(struct line *line, const char *name, struct view text)
{
    if (text.length > 0)
        put(line, " %s=%.*s", name, text.length < TEXT_MAX ? (int) text.length : TEXT_MAX, text.at);
}

static void
put_BYTES(struct line *line, const char *name, struct view bytes)
{
    struct message message;

    if (strcmp(name, "item") == 0 && message_next(&bytes, &message))
        put(line, " %.*s kind=%" PRIu64 " seq=%" PRIu64 " at=%" PRIu64 "%s",
            VIEW(message.item.path), message.item.kind, message.item.seq, message.item.position,
            message.item.excluded ? " excluded" : "");
    else
        put(line, " %s=%zuB", name, bytes.length);
}

static void
put_OUTCOME(struct line *line, const char *name, enum outcome outcome)
{
    static const char *const names[] = { "done", "retry", "refused" };

    put(line, " %s=%s", name, names[outcome]);
}

static void
put_CAUSE(struct line *line, const char *name, enum cause cause)
{
    if (cause != CAUSE_NONE)
        put(line, " %s=%s", name, cause_name(cause));
}

/* clang-format off */
static void
put_fields(struct line *line, const struct message *message)
{
    switch (message->tag) {
#define MESSAGE(TAG, name, from, to, doc) case TAG: { const struct message_##name *m = &message->name;
#define FIELD(TYPE, name, doc) put_##TYPE(line, #name, m->name);
#define END break; }
#include "transport/messages.def"
    case MESSAGE_TAGS: break;
    }
}
/* clang-format on */

void
sim_trace_message(const char *from, const char *to, struct envelope *envelope)
{
    const struct message *message = envelope_message(envelope);
    struct line line = { .length = 0 };
    struct message result;

    if (!sim_traces)
        return;
    put_fields(&line, message);
    sim_trace("%-10s ─▶ %-10s %s%s", from, to, message_name(message->tag), line.text);
    for (struct view rest = body_view(envelope_body(envelope));
         message->tag == PROGRESS && message_next(&rest, &result);) {
        line.length = 0;
        put_fields(&line, &result);
        sim_trace("%-10s    %-10s RESULT%s", from, to, line.text);
    }
}

/* ---- the sum -------------------------------------------------------------------------- */

static uint64_t *sum;

void
sim_sum_new(void)
{
    sum = arena_new(sizeof *sum);
}

void
sim_sum_add(struct view bytes)
{
    *sum = XXH3_64bits_withSeed(bytes.at, bytes.length, *sum ^ sim_now_ns());
}

uint64_t
sim_sum(void)
{
    return *sum;
}
