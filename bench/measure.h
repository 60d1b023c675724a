#ifndef BENCH_MEASURE_H
#define BENCH_MEASURE_H

/*
 * measure - repeat a step on one or many threads, and report the number and duration of the steps.
 *
 * The plan ends a run after `seconds`, or after a total of `count` steps. Threads start together,
 * after connections and files are open.
 */

#include <stdint.h>

enum { THREADS_MAX = 256 };

struct plan {
    unsigned threads;
    double seconds;
    uint64_t count; /* 0: until the seconds are over */
};

struct measured {
    uint64_t count;
    double seconds, rate;
    double p50_us, p99_us, mean_us;
    double cpu_us; /* of this process, for each step */
};

/* One step: the nth of this thread. */
typedef void measured_step(void *context, unsigned thread, uint64_t nth);

void measure(const struct plan *, measured_step *, void *context, struct measured *);

/* The results as members of a JSON object, without the braces. */
void measured_print(const struct measured *);

uint64_t now_ns(void);

/* Print the reason and exit: results after an error are meaningless. */
void exit_with_error(const char *what) __attribute__((noreturn));

#endif
