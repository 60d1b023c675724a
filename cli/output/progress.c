#include "cli/output/progress.h"

#include "base/clock.h"
#include "cli/output/text.h"

enum { FIRST_DRAW_MS = 500, REDRAW_MS = 100, BAR_CELLS = 20, LABEL_CELLS = 24 };

void
progress_begin(struct progress *self, const char *label, uint64_t total)
{
    *self = (struct progress){ .label = label, .total = total, .began_ms = clock_ms() };
}

static void
draw_bar(unsigned percent)
{
    unsigned full = percent * BAR_CELLS / 100;

    fputs("  [", stderr);
    for (unsigned i = 0; i < BAR_CELLS; i++)
        fputc(i < full ? '=' : i == full ? '>' : ' ', stderr);
    fprintf(stderr, "] %3u%%  ", percent);
}

static void
draw_time_left(const struct progress *self, uint64_t rate)
{
    char left[TEXT_FIELD_BYTES];

    if (rate > 0)
        fprintf(stderr, "  %s", text_duration((self->total - self->done) / rate * 1000, left));
}

/* Draw "41 of 79 MiB". */
static void
draw_bytes(uint64_t done, uint64_t total)
{
    const struct size_unit unit = size_unit_of(total);
    const int decimals = unit.bytes > 1 && (double) total < 10 * unit.bytes;

    fprintf(stderr, "  %.*f of %.*f %s", decimals, (double) done / unit.bytes, decimals,
        (double) total / unit.bytes, unit.name);
}

/*
 * Draw the line for many files.  Small files cost time by number, large files by size.  The
 * remaining time is estimated from both. Files can grow during the work, so a count may pass its
 * total.
 */
static void
draw_files(const struct progress *self, uint64_t spent_ms)
{
    const uint64_t files = self->files < self->total_files ? self->files : self->total_files;
    const uint64_t bytes = self->done < self->total ? self->done : self->total;
    const double by_files = (double) files / (double) self->total_files;
    const double by_bytes = self->total > 0 ? (double) bytes / (double) self->total : by_files;
    const double part = (by_files + by_bytes) / 2;
    char text[TEXT_FIELD_BYTES];

    fprintf(stderr, "\r%s", text_count(files, text));
    if (self->total_files == PROGRESS_UNKNOWN) {
        fputs(" files", stderr);
        if (self->done > 0)
            fprintf(stderr, "  %s", size_text(self->done, text));
        fputs("\033[K", stderr);
        return;
    }
    fprintf(stderr, " of %s files", text_count(self->total_files, text));
    if (self->total > 0)
        draw_bytes(bytes, self->total);
    if (spent_ms > 0 && part > 0.001) { /* an earlier estimate is noise */
        fprintf(stderr, "  %s files/s", text_count(files * 1000 / spent_ms, text));
        fprintf(stderr, "  %s",
            text_duration((uint64_t) ((double) spent_ms * (1 - part) / part), text));
    }
    fputs("\033[K", stderr);
}

static void
draw(const struct progress *self, uint64_t now_ms)
{
    uint64_t spent_ms = now_ms - self->began_ms;
    uint64_t rate = spent_ms > 0 ? (uint64_t) ((double) self->done * 1000 / (double) spent_ms) : 0;
    bool has_total = self->total != UINT64_MAX && self->done <= self->total && self->total > 0;
    char size[TEXT_FIELD_BYTES];

    if (self->total_files > 0) {
        draw_files(self, spent_ms);
        return;
    }
    fputc('\r', stderr);
    text_print_cut(stderr, self->label, LABEL_CELLS);
    if (has_total)
        draw_bar((unsigned) (100.0 * (double) self->done / (double) self->total));
    else
        fputs("  ", stderr);
    fputs(size_text(self->done, size), stderr);
    if (has_total)
        fprintf(stderr, " of %s", size_text(self->total, size));
    fprintf(stderr, "  %s/s", size_text(rate, size));
    if (has_total)
        draw_time_left(self, rate);
    fputs("\033[K", stderr);
}

void
progress_begin_files(struct progress *self, uint64_t total_files, uint64_t total)
{
    progress_begin(self, total_files > 0 ? "" : NULL, total);
    self->total_files = total_files;
}

void
progress_expect_file(struct progress *self, uint64_t bytes)
{
    if (self->total_files == PROGRESS_UNKNOWN)
        self->total_files = self->total = 0;
    self->total_files++;
    self->total += bytes;
    progress_add(self, 0);
}

bool
progress_is_visible(const struct progress *self)
{
    return self->label && text_is_terminal(stderr);
}

void
progress_add_file(struct progress *self)
{
    self->files++;
    progress_add(self, 0);
}

static bool
is_time_to_draw(const struct progress *self, uint64_t now_ms)
{
    const bool is_slow = self->is_due || now_ms - self->began_ms >= FIRST_DRAW_MS;

    return is_slow && now_ms - self->shown_ms >= REDRAW_MS;
}

void
progress_add(struct progress *self, uint64_t bytes)
{
    uint64_t now_ms = clock_ms();

    self->done += bytes;
    if (!is_time_to_draw(self, now_ms) || !progress_is_visible(self))
        return;
    self->is_shown = true;
    self->shown_ms = now_ms;
    draw(self, now_ms);
}

void
progress_set(struct progress *self, uint64_t files, uint64_t bytes)
{
    self->files = files;
    self->done = bytes;
    progress_add(self, 0);
}

void
progress_end(struct progress *self)
{
    if (self->is_shown)
        fputs("\r\033[K", stderr);
    self->is_shown = false;
}
