#ifndef CLI_OUTPUT_PROGRESS_H
#define CLI_OUTPUT_PROGRESS_H

/*
 * progress - shows the progress of a transfer in one line on a terminal.
 *
 *     big.bin  [==========>         ]  52%  1.1 GiB of 2.0 GiB  310.4 MiB/s  0:03
 *
 *     12,304 of 20,000 files  41 of 79 MiB  210 files/s  0:37
 *
 *     12,304 files  41.0 MiB              while the total is unknown
 *
 * The last field is the estimate of the remaining time.
 * The line appears only if stderr is a terminal and the transfer takes longer than half a second.
 */

#include <stdbool.h>
#include <stdint.h>

#define PROGRESS_UNKNOWN UINT64_MAX /* for a total */

struct progress {
    const char *label;           /* NULL: print nothing */
    uint64_t total, done;        /* bytes */
    uint64_t files, total_files; /* 0: a transfer of one file */
    uint64_t began_ms, shown_ms;
    bool is_due; /* draw without the first half second */
    bool is_shown;
};

void progress_begin(struct progress *, const char *label, uint64_t total);
void progress_begin_files(struct progress *, uint64_t total_files, uint64_t total);
void progress_expect_file(struct progress *, uint64_t bytes); /* adds to the totals */
bool progress_is_visible(const struct progress *);
void progress_add(struct progress *, uint64_t bytes);
void progress_add_file(struct progress *); /* after the last bytes of a file, or instead of them */
void progress_set(struct progress *, uint64_t files, uint64_t bytes);
void progress_end(struct progress *); /* clears the line; the next count draws the line again */

#endif
