#include "cli/knarr/output/progress.h"

#include "base/clock.h"
#include "cli/knarr/output/text.h"

#include <inttypes.h>

enum { PATIENCE_MS = 500, REDRAW_MS = 100, BAR_CELLS = 20, LABEL_CELLS = 24 };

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
draw_rest(const struct progress *self, uint64_t rate)
{
    char left[TEXT_SIZE_BYTES];

    if (rate > 0)
        fprintf(stderr, "  %s", text_duration((self->total - self->done) / rate * 1000, left));
}

/*
 * Small files cost time by number, large files by size.  The remaining time is estimated from both.
 */
static void
draw_files(const struct progress *self, uint64_t spent_ms)
{
    const double files = (double) self->files / (double) self->total_files;
    const double bytes = self->total > 0 ? (double) self->done / (double) self->total : files;
    const double part = (files + (bytes < 1 ? bytes : 1)) / 2;
    char size[TEXT_SIZE_BYTES], total[TEXT_SIZE_BYTES];
    char count[TEXT_SIZE_BYTES], total_count[TEXT_SIZE_BYTES];

    fprintf(stderr, "\r%s of %s files  %s of %s", text_count(self->files, count),
        text_count(self->total_files, total_count), text_size(self->done, size),
        text_size(self->total, total));
    if (spent_ms > 0 && part > 0)
        fprintf(stderr, "  %" PRIu64 " files/s  %s", self->files * 1000 / spent_ms,
            text_duration((uint64_t) ((double) spent_ms * (1 - part) / part), size));
    fputs("\033[K", stderr);
}

static void
draw(const struct progress *self, uint64_t now_ms)
{
    uint64_t spent_ms = now_ms - self->began_ms;
    uint64_t rate = spent_ms > 0 ? (uint64_t) ((double) self->done * 1000 / (double) spent_ms) : 0;
    bool has_total = self->total != UINT64_MAX && self->done <= self->total && self->total > 0;
    char size[TEXT_SIZE_BYTES];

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
    fputs(text_size(self->done, size), stderr);
    if (has_total)
        fprintf(stderr, " of %s", text_size(self->total, size));
    fprintf(stderr, "  %s/s", text_size(rate, size));
    if (has_total)
        draw_rest(self, rate);
    fputs("\033[K", stderr);
}

void
progress_begin_files(struct progress *self, uint64_t total_files, uint64_t total)
{
    progress_begin(self, "", total);
    self->total_files = total_files;
}

void
progress_add_file(struct progress *self)
{
    self->files++;
    progress_add(self, 0);
}

void
progress_add(struct progress *self, uint64_t bytes)
{
    uint64_t now_ms = clock_ms();

    self->done += bytes;
    if (!self->label || !text_is_terminal(stderr) || now_ms - self->began_ms < PATIENCE_MS ||
        now_ms - self->shown_ms < REDRAW_MS)
        return;
    self->is_shown = true;
    self->shown_ms = now_ms;
    draw(self, now_ms);
}

void
progress_end(struct progress *self)
{
    if (self->is_shown)
        fputs("\r\033[K", stderr);
    self->is_shown = false;
}
