/*
 * A line is built in a buffer on the stack and written with a single write(2). So lines of several
 * threads never mix, and a crash loses no line. The JSON format is made from the printed pairs, so
 * callers have only one way to log an event.
 *
 * log_quote escapes text from outside: such text cannot end its value, start another pair or
 * control a terminal. If a caller forgets log_quote, control characters become '?'.
 */

#include "base/log.h"

#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/names/utf8.h"

#include <errno.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { STAMP_BYTES = 80 };

enum {
    LOG_PAIRS_BYTES = 4096,
    LOG_LINE_BYTES = 8 * LOG_PAIRS_BYTES, /* JSON makes a pair up to 6 times longer */
    LOG_TAIL_BYTES = 2,                   /* reserved for "}\n" */
};

/* A line under construction. Text beyond the end is cut off. */
struct log_line {
    char text[LOG_LINE_BYTES];
    size_t length;
};

static const char *const level_names[] = { "debug", "info", "warn", "error" };
static atomic_int least_level = LEVEL_INFO;
static atomic_int is_json_mode;

void
log_setup(enum log_level least, int is_json)
{
    atomic_store(&least_level, (int) least);
    atomic_store(&is_json_mode, is_json);
}

static void
log_put(struct log_line *line, const char *text, size_t length)
{
    const size_t capacity = sizeof line->text - LOG_TAIL_BYTES - line->length;

    if (length > capacity)
        length = capacity;
    memcpy(line->text + line->length, text, length);
    line->length += length;
}

static void
log_put_text(struct log_line *line, const char *text)
{
    log_put(line, text, strlen(text));
}

/* ---- quoting --------------------------------------------------------------------------------- */

/*
 * Quoting of text from outside, and the reverse. The quote, the backslash and all that is not
 * printable are escaped.
 */

enum { QUOTE_BYTES = 1024, QUOTES = 8 };

static int
hex_digit(char c)
{
    const char *const digits = "0123456789abcdef";
    const char *found = c ? strchr(digits, c) : NULL;

    return found ? (int) (found - digits) : -1;
}

/* Decode a character of a log_quote value, and advance *at. */
static char
log_unquote(const char **at)
{
    const char *text = *at;

    if (text[0] == '\\' && text[1] == 'x' && hex_digit(text[2]) >= 0 && hex_digit(text[3]) >= 0) {
        *at += 4;
        return (char) (hex_digit(text[2]) * 16 + hex_digit(text[3]));
    }
    if (text[0] == '\\' && text[1]) {
        *at += 2;
        return text[1] == 'n' ? '\n' : text[1] == 't' ? '\t' : text[1];
    }
    *at += 1;
    return *text;
}

/* Copy or escape a character. Returns its length in `at`. */
static size_t
quote_one(char into[8], const char *at)
{
    const size_t length = utf8_printable_length(at);

    if (length == 0) {
        snprintf(into, 8, "\\x%02x", (unsigned) (unsigned char) *at);
        return 1;
    }
    snprintf(into, 8, "%s%.*s", *at == '"' || *at == '\\' ? "\\" : "", (int) length, at);
    return length;
}

const char *
log_quote(const char *text)
{
    static _Thread_local char quotes[QUOTES][QUOTE_BYTES];
    static _Thread_local unsigned turn;
    char *const quoted = quotes[turn++ % QUOTES];
    const char *const rest = "...\"";
    size_t length = 0;
    char one[8], plain[2 * QUOTE_BYTES];

    snprintf(plain, sizeof plain, "%s", text);
    quoted[length++] = '"';
    for (const char *at = remedy_plain(plain); *at;) {
        at += quote_one(one, at);
        if (length + strlen(one) + strlen(rest) >= QUOTE_BYTES) {
            strcpy(quoted + length, rest);
            return quoted;
        }
        strcpy(quoted + length, one);
        length += strlen(one);
    }
    strcpy(quoted + length, "\"");
    return quoted;
}

/* ---- JSON ------------------------------------------------------------------------------------ */

/*
 * The JSON form of the printed pairs of an event. Numbers stay numbers, and other values become
 * strings.
 */

/* Write a character of a JSON string. Returns its length in `at`. */
static size_t
put_json_character(struct log_line *line, const char *at)
{
    const size_t length = utf8_length(at);
    char escaped[8];

    if (length == 0) {
        log_put_text(line, "\xef\xbf\xbd"); /* U+FFFD, the replacement character */
        return 1;
    }
    if (*at == '"' || *at == '\\') {
        log_put_text(line, "\\");
        log_put(line, at, 1);
    } else if (utf8_printable_length(at) == 0) {
        snprintf(escaped, sizeof escaped, "\\u%04x", (uint16_t) utf8_code_point(at));
        log_put_text(line, escaped);
    } else {
        log_put(line, at, length);
    }
    return length;
}

/* Write a value up to its closing quote or the next space. Returns the rest. */
static const char *
put_json_value(struct log_line *line, const char *at)
{
    const bool is_quoted = *at == '"';
    char raw[LOG_PAIRS_BYTES];
    size_t length = 0;

    at += is_quoted;
    while (*at && *at != (is_quoted ? '"' : ' '))
        if (is_quoted)
            raw[length++] = log_unquote(&at);
        else
            raw[length++] = *at++;
    at += is_quoted && *at == '"';
    raw[length] = '\0';
    log_put_text(line, "\"");
    for (size_t i = 0; i < length;)
        i += put_json_character(line, raw + i);
    log_put_text(line, "\"");
    return at;
}

/* The length of a number for JSON: an optional minus, digits without leading zeros, a fraction. */
static size_t
number_length(const char *at)
{
    const size_t minus = *at == '-';
    const size_t whole = strspn(at + minus, "0123456789");
    size_t length = minus + whole;
    size_t part;

    if (whole == 0 || whole > 15 || (whole > 1 && at[minus] == '0'))
        return 0;
    if (at[length] == '.') {
        part = strspn(at + length + 1, "0123456789");
        if (part == 0)
            return 0;
        length += 1 + part;
    }
    return at[length] == ' ' || at[length] == '\0' ? length : 0;
}

static void
log_put_json(struct log_line *line, const char *pairs)
{
    const char *at = pairs + strspn(pairs, " ");

    while (*at) {
        const size_t key = strcspn(at, "= ");
        size_t number;

        log_put_text(line, ",\"");
        for (const char *end = at + key; at < end;)
            at += put_json_character(line, at);
        log_put_text(line, "\":");
        if (*at == '=')
            at++;
        number = number_length(at);
        log_put(line, at, number);
        at = number ? at + number : put_json_value(line, at);
        at += strspn(at, " ");
    }
}

/* Write the object without its closing brace. */
static void
log_begin_json(struct log_line *line, const char *date, const char *level, const char *event)
{
    log_put_text(line, "{\"time\":\"");
    log_put_text(line, date);
    log_put_text(line, "\",\"level\":\"");
    log_put_text(line, level);
    log_put_text(line, "\",\"event\":\"");
    log_put_text(line, event);
    log_put_text(line, "\"");
}

/* ---- a line ---------------------------------------------------------------------------------- */

static void
stamp(char into[STAMP_BYTES])
{
    const uint64_t now_ns = clock_wall_ns();
    const time_t seconds = (time_t) (now_ns / 1000000000);
    struct tm date;

    gmtime_r(&seconds, &date);
    snprintf(into, STAMP_BYTES, "%04d-%02d-%02dT%02d:%02d:%02d.%03uZ", date.tm_year + 1900,
        date.tm_mon + 1, date.tm_mday, date.tm_hour, date.tm_min, date.tm_sec,
        (unsigned) (now_ns / 1000000 % 1000));
}

static void
write_line(struct log_line *line)
{
    const char *at = line->text;

    while (line->length > 0) {
        const ssize_t put_bytes = write(STDERR_FILENO, at, line->length);

        if (put_bytes < 0 && errno == EINTR)
            continue;
        if (put_bytes <= 0)
            return; /* stderr is closed */
        at += put_bytes;
        line->length -= (size_t) put_bytes;
    }
}

static void
begin_plain(struct log_line *line, const char *date, const char *level, const char *event)
{
    log_put_text(line, date);
    log_put_text(line, " ");
    log_put_text(line, level);
    log_put(line, "     ", 6 - strlen(level));
    log_put_text(line, event);
}

/* Compare stderr with JOURNAL_STREAM, which other processes inherit, too: see systemd.exec(5). */
const char *
log_priority(enum log_level level)
{
    static const char *const priorities[] = { "<7>", "<6>", "<4>", "<3>" };
    const char *journal = getenv("JOURNAL_STREAM");
    struct stat found;
    char own[48];

    if (!journal || fstat(STDERR_FILENO, &found) != 0)
        return "";
    snprintf(own, sizeof own, "%ju:%ju", (uintmax_t) found.st_dev, (uintmax_t) found.st_ino);
    return strcmp(own, journal) == 0 ? priorities[level] : "";
}

void
log_event(enum log_level level, const char *event, const char *pairs, ...)
{
    const int saved_errno = errno; /* callers may use errno after logging */
    char printed[LOG_PAIRS_BYTES];
    char date[STAMP_BYTES];
    struct log_line line;
    va_list args;

    if ((int) level < atomic_load_explicit(&least_level, memory_order_relaxed))
        return;
    va_start(args, pairs);
    if (vsnprintf(printed, sizeof printed, pairs, args) < 0)
        printed[0] = '\0';
    va_end(args);
    remedy_plain(printed);
    stamp(date);
    line.length = 0;
    log_put_text(&line, log_priority(level));
    if (atomic_load_explicit(&is_json_mode, memory_order_relaxed)) {
        log_begin_json(&line, date, level_names[level], event);
        log_put_json(&line, printed);
        line.text[line.length++] = '}';
    } else {
        begin_plain(&line, date, level_names[level], event);
        log_put_text(&line, *printed ? " " : "");
        utf8_make_printable(printed);
        log_put_text(&line, printed);
    }
    line.text[line.length++] = '\n';
    write_line(&line);
    errno = saved_errno;
}
