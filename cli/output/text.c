#include "cli/output/text.h"

#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/moment.h"
#include "base/names/utf8.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

bool
text_is_terminal(FILE *out)
{
    static int known[3] = { -1, -1, -1 }; /* cached, because every printed name needs the answer */
    int fd = fileno(out);

    if (fd < 0 || fd > 2)
        return isatty(fd);
    if (known[fd] < 0)
        known[fd] = isatty(fd);
    return known[fd];
}

void
text_print_cut(FILE *out, const char *text, size_t characters)
{
    const char *unprinted = text; /* stderr has no buffer, so we write whole runs */

    for (; *text && characters > 0; characters--) {
        const size_t length = utf8_printable_length(text);

        if (length == 0) {
            fprintf(out, "%.*s\\x%02x", (int) (text - unprinted), unprinted, (unsigned char) *text);
            unprinted = text + 1;
        }
        text += length > 0 ? length : 1;
    }
    fwrite(unprinted, 1, (size_t) (text - unprinted), out);
}

void
text_print(FILE *out, const char *text)
{
    text_print_cut(out, text, SIZE_MAX);
}

__attribute__((format(printf, 3, 0))) static void
print_line(FILE *out, bool is_raw, const char *format, va_list args)
{
    char *line;

    if (vasprintf(&line, format, args) < 0)
        memory_exhausted();
    if (is_raw)
        fputs(line, out);
    else
        text_print(out, line);
    fputc('\n', out);
    free(line);
}

void
text_line(FILE *out, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    print_line(out, false, format, args);
    va_end(args);
}

void
text_listing(const char *format, ...)
{
    va_list args;

    va_start(args, format);
    print_line(stdout, !text_is_terminal(stdout), format, args);
    va_end(args);
}

/* Like text_print_cut(), but keep the marks. */
static void
print_escaped(FILE *out, const char *message)
{
    while (*message) {
        const size_t mark = remedy_mark_length(message) > 0 ? strlen(REMEDY_MARK) : 0;

        if (mark > 0)
            fputs(REMEDY_MARK, out);
        else
            text_print_cut(out, message, 1);
        message += mark > 0 ? mark : MAX(utf8_printable_length(message), 1);
    }
}

/* A name in the message is escaped first, so that only our own line breaks are printed. */
void
text_advice(FILE *out, const char *format, ...)
{
    char *message, *escaped, *separator, *lines;
    size_t length;
    FILE *buffer = open_memstream(&escaped, &length);
    va_list args;

    va_start(args, format);
    if (!buffer || vasprintf(&message, format, args) < 0)
        memory_exhausted();
    va_end(args);
    print_escaped(buffer, message);
    fclose(buffer);
    separator = memory_print("\n%*s", (int) strspn(message, " ") + 2, "");
    lines = remedy_adapt(escaped, separator);
    fprintf(out, "%s\n", lines);
    free(lines);
    free(separator);
    free(escaped);
    free(message);
}

const char *
text_count(uint64_t count, char into[TEXT_FIELD_BYTES])
{
    char digits[TEXT_FIELD_BYTES];
    const int length = snprintf(digits, sizeof digits, "%" PRIu64, count % 1000000000000000);
    int at = 0;

    for (int i = 0; i < length; i++) {
        if (i > 0 && (length - i) % 3 == 0)
            into[at++] = ',';
        into[at++] = digits[i];
    }
    into[at] = '\0';
    return into;
}

const char *
text_duration(uint64_t ms, char into[TEXT_FIELD_BYTES])
{
    const unsigned seconds = (unsigned) (ms / 1000);

    if (seconds < 3600)
        snprintf(into, TEXT_FIELD_BYTES, "%u:%02u", seconds / 60, seconds % 60);
    else
        snprintf(into, TEXT_FIELD_BYTES, "%u:%02u:%02u", seconds / 3600, seconds / 60 % 60,
            seconds % 60);
    return into;
}

static const char *
local_time(uint64_t wall_ns, const char *fraction, char into[TEXT_FIELD_BYTES])
{
    const time_t seconds = mtime_seconds(wall_ns);
    char clock[sizeof "2026-11-22 19:30:01"], zone[sizeof "+0200"] = "";
    struct tm parts;

    if (!clock_local(seconds, &parts) || strftime(clock, sizeof clock, "%F %T", &parts) == 0)
        return strcpy(into, "?");
    if (moment_occurs_twice(&parts))
        strftime(zone, sizeof zone, "%z", &parts);
    snprintf(into, TEXT_FIELD_BYTES, "%s%.10s%s", clock, fraction, zone);
    return into;
}

const char *
text_time(uint64_t wall_ns, char into[TEXT_FIELD_BYTES])
{
    return local_time(wall_ns, "", into);
}

const char *
text_moment(uint64_t wall_ns, char into[TEXT_FIELD_BYTES])
{
    const long ns = mtime_timespec(wall_ns).tv_nsec;
    char fraction[TEXT_FIELD_BYTES];

    snprintf(fraction, sizeof fraction, ".%09ld", ns);
    return local_time(wall_ns, ns == 999999999 ? "" : fraction, into);
}

/* ---- colours --------------------------------------------------------------------------------- */

enum colour { NONE = 0, RED = 31, GREEN = 32, YELLOW = 33 }; /* SGR codes of ECMA-48 */

static const struct {
    enum colour colour;
    const char *states[12];
} meanings[] = {
    { GREEN, { "idle", "watching", "in sync", "acked", "OK", "PASS" } },
    { YELLOW,
        { "filling", "syncing", "behind", "paused", "away", "pending", "starting", "comparing",
            "WARN" } },
    { RED,
        { "stalled", "down", "quarantined", "failing", "failed", "alarm", "waiting", "stopped",
            "UNHEALTHY", "FAIL" } },
};

static enum colour
colour_of(const char *state)
{
    for (size_t i = 0; i < sizeof meanings / sizeof *meanings; i++)
        for (const char *const *known = meanings[i].states; *known; known++)
            if (strcmp(state, *known) == 0)
                return meanings[i].colour;
    return NONE;
}

static bool
has_colours(FILE *out)
{
    const char *no_color = getenv("NO_COLOR"), *terminal = getenv("TERM");
    const bool is_capable = terminal && strcmp(terminal, "dumb") != 0;

    return text_is_terminal(out) && !(no_color && *no_color) && is_capable;
}

void
colour_print(FILE *out, const char *state, int width)
{
    const enum colour colour = has_colours(out) ? colour_of(state) : NONE;
    const int length = (int) strlen(state);

    if (colour == NONE)
        text_print(out, state);
    else
        fprintf(out, "\033[%dm%s\033[0m", (int) colour, state);
    fprintf(out, "%*s", width > length ? width - length : 0, "");
}
