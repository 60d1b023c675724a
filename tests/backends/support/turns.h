#ifndef TESTS_BACKENDS_SUPPORT_TURNS_H
#define TESTS_BACKENDS_SUPPORT_TURNS_H

/*
 * turns - base/system/thread.h for tests with a simulated clock. Only one thread runs at a time, in
 * a fixed order, and a thread gives way only when it waits. So no test depends on timing.
 */

#include <stdbool.h>

/* For the main thread: let the other threads run until all of them wait. */
void turns_run(void);
/* For another thread: give way until `*is_over` is true. */
void turns_await(const bool *is_over);

#endif
