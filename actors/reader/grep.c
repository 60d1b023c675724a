#include "actors/reader/grep.h"

#include "base/clock.h"
#include "base/memory.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
    PARENTHESES_MAX = 100,
    PAUSE_LINES = 64,     /* at first, and for a slow pattern */
    FAST_NS = 150 * 1000, /* so many lines may be doubled */
    TRIES = 2,            /* a stall of a virtual machine may count as processor time */
    BINARY_BYTES = 8 << 10,
    CHARACTERS = 0x110000, /* of Unicode */
    FOLDED_MAX = 2 * CHARACTERS,
};

/*
 * Return an upper bound for the character that ends a range. PCRE2 may skip blanks, \Q and \E
 * before.
 */
static size_t
range_end(const char *at)
{
    at += strspn(at, " \t\\QE");
    if (at[0] == 'x' && at[1] == '{')
        return strcspn(at + 2, "}") <= strlen("ffff") ? 0x10000 : CHARACTERS;
    if ((unsigned char) *at >= 0xf0 || ((at[0] == 'o' || at[0] == 'N') && at[1] == '{'))
        return CHARACTERS;
    return (unsigned char) *at >= 0xe0 ? 0x10000 : (unsigned char) *at >= 0x80 ? 0x800 : 0;
}

/*
 * Return true if the pattern would take too long to compile. To ignore case, the compiler visits
 * every character of every range, and cannot pause.
 */
static bool
folds_too_much(struct view text, bool ignore_case)
{
    char *copy = view_dup(text);
    size_t folded = 0;

    if (ignore_case || memmem(text.at, text.length, "(?", 2))
        for (size_t i = 0; i < text.length; i++)
            folded += copy[i] == '-' ? range_end(copy + i + 1) : 0;
    free(copy);
    return folded > FOLDED_MAX;
}

/*
 * Return 1 if an item of the pattern has \X. \X looks back over all earlier flags of a line, so \X*
 * is quadratic without a callout.
 */
static int
is_cluster(pcre2_callout_enumerate_block *item, void *text)
{
    const char *at = ((const struct view *) text)->at + item->pattern_position;

    return memmem(at, item->next_item_length, "\\X", 2) != NULL;
}

static enum outcome
compile(pcre2_code **code, struct view text, uint32_t options, struct report *report)
{
    pcre2_compile_context *context = pcre2_compile_context_create(NULL);
    int error;
    size_t offset;
    unsigned char why[256];

    if (!context)
        abort();
    pcre2_set_parens_nest_limit(context, PARENTHESES_MAX);
    *code = pcre2_compile((PCRE2_SPTR) text.at, text.length, options, &error, &offset, context);
    pcre2_compile_context_free(context);
    if (*code)
        return DONE;
    pcre2_get_error_message(error, why, sizeof why);
    return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
        "the pattern is not valid at byte %zu: %s", offset, (const char *) why);
}

enum outcome
grep_compile(struct pattern **pattern, struct view text, bool ignore_case, struct pause pause,
    struct report *report)
{
    const uint32_t options = PCRE2_UTF | PCRE2_MATCH_INVALID_UTF | PCRE2_NEVER_BACKSLASH_C |
        (ignore_case ? PCRE2_CASELESS : 0);
    pcre2_code *code;

    *pattern = NULL;
    if (text.length == 0 || text.length > GREP_PATTERN_MAX)
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "a pattern has 1 to %d bytes, not %zu", GREP_PATTERN_MAX, text.length);
    if (folds_too_much(text, ignore_case))
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "the pattern takes too long; use fewer ranges of characters beyond ASCII");
    if (compile(&code, text, options | PCRE2_AUTO_CALLOUT, report) != DONE)
        return REFUSED;
    if (pcre2_callout_enumerate(code, is_cluster, &text) != 0) {
        pcre2_code_free(code);
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "\\X takes too long; use \\P{M}\\p{M}* for a character with its marks");
    }
    *pattern = pattern_new(code, PCRE2_JIT_COMPLETE, pause);
    if (compile(&code, text, options, report) == DONE)
        pattern_add_plain(*pattern, code);
    return DONE;
}

/* ---- scanning ------------------------------------------------------------------------ */

void
grep_init(struct grep *self, struct pattern *pattern, const struct grep_position *position)
{
    *self = (struct grep){ .position = *position, .pattern = pattern, .lines_max = PAUSE_LINES };
    self->bytes = memory_resize(NULL, GREP_BUFFER_BYTES);
}

void
grep_fini(struct grep *self)
{
    free(self->bytes);
    self->bytes = NULL;
}

void *
grep_buffer(struct grep *self, size_t *bytes)
{
    memmove(self->bytes, self->bytes + self->at, self->used - self->at);
    self->used -= self->at;
    self->at = 0;
    *bytes = GREP_BUFFER_BYTES - self->used;
    return self->bytes + self->used;
}

uint64_t
grep_offset(const struct grep *self)
{
    return self->position.offset + (self->used - self->at);
}

void
grep_feed(struct grep *self, size_t bytes, bool is_at_end)
{
    bool is_first = self->position.offset == 0 && self->used == 0;

    self->used += bytes;
    self->is_at_end = is_at_end;
    if (is_first && memchr(self->bytes, '\0', bytes < BINARY_BYTES ? bytes : BINARY_BYTES)) {
        self->at = self->used;
        self->is_at_end = true;
    }
}

/* Truncate a long line, but not inside a UTF-8 character. */
static struct view
cut(struct view line)
{
    size_t length = MATCH_TEXT_MAX;

    if (line.length <= MATCH_TEXT_MAX)
        return line;
    while (length > MATCH_TEXT_MAX - 3 && ((unsigned char) line.at[length] & 0xc0) == 0x80)
        length--;
    return (struct view){ line.at, length };
}

static enum grep_step
search(const struct grep *self, struct view line, struct grep_stop *now)
{
    enum pattern_result result;

    if (line.length > 0 && line.at[line.length - 1] == '\r')
        line.length--;
    result = pattern_match(self->pattern, line, 0);
    now->text = cut(line);
    if (result == PATTERN_MATCHES)
        return GREP_MATCH;
    return result == PATTERN_FAILS ? GREP_PAUSE : GREP_GAVE_UP;
}

/* Process one line, or the part that is available. */
static enum grep_step
next_line(const struct grep *self, struct grep_stop *now)
{
    const char *start = self->bytes + now->at;
    const size_t left = self->used - now->at;
    const char *newline = memchr(start, '\n', left);
    const size_t length = newline ? (size_t) (newline - start) : left;
    const size_t taken = newline ? length + 1 : length;
    const struct grep_position here = now->position;

    if (!newline && !self->is_at_end && left < GREP_BUFFER_BYTES && !here.is_skipping)
        return GREP_NEEDS_INPUT;
    if (left == 0)
        return self->is_at_end ? GREP_OVER : GREP_NEEDS_INPUT;
    now->at += taken;
    now->position =
        (struct grep_position){ here.offset + taken, here.line + (newline != NULL), !newline };
    if (here.is_skipping)
        return GREP_PAUSE;
    now->match = here;
    return search(self, (struct view){ start, length }, now);
}

/*
 * Process some lines, and note a stop at each match and at the end. A timer may cut this function
 * off, so it changes only the stops.
 */
static void
next_lines(void *grep)
{
    struct grep *self = grep;
    struct grep_stop now = { .position = self->position, .at = self->at };

    self->stop_count = self->stops_taken = 0;
    for (size_t lines = 1;; lines++) {
        now.step = next_line(self, &now);
        const bool is_last =
            lines == self->lines_max || (now.step != GREP_PAUSE && now.step != GREP_MATCH);

        if (is_last || now.step == GREP_MATCH)
            self->stops[self->stop_count++] = now;
        if (is_last || self->stop_count == GREP_STOPS_MAX)
            return;
    }
}

/* Find the next stops. As long as the pattern is fast, each timer covers more lines. */
static void
look_ahead(struct grep *self)
{
    const uint64_t began_ns = clock_ns();

    for (int i = 0; i < TRIES && self->at < self->used; i++) {
        if (pattern_try(self->pattern, next_lines, self)) {
            self->lines_max = clock_ns() - began_ns < FAST_NS
                ? MIN(2 * self->lines_max, GREP_BUFFER_BYTES)
                : MAX(self->lines_max / 2, PAUSE_LINES);
            return;
        }
        self->lines_max = PAUSE_LINES;
    }
    next_lines(self);
}

enum grep_step
grep_next(struct grep *self)
{
    if (self->stops_taken == self->stop_count)
        look_ahead(self);
    const struct grep_stop *stop = &self->stops[self->stops_taken++];

    self->position = stop->position;
    self->match = stop->match;
    self->text = stop->text;
    self->at = stop->at;
    return stop->step;
}
