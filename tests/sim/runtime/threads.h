#ifndef TESTS_SIM_RUNTIME_THREADS_H
#define TESTS_SIM_RUNTIME_THREADS_H

/*
 * threads - runs the server's own threads as coroutines on one real thread.
 *
 *     hub ─┐
 *     line ┼── each on its own stack, until it would sleep ──▶ the scheduler (host.c)
 *     ...  ┘
 *
 * The coroutines are the threads of libczmq (zactor_new) and of base/system/thread.h, and the programs of workers. A call of
 * poll() or zmq_poll() yields until a socket is readable or the timeout expires.
 */

#include <stdbool.h>
#include <stdint.h>

struct sim_socket;
struct sim_thread;

enum { WATCHED_MAX = 80, TIMES_MAX = 4, MACHINES_MAX = 9 };

/* Wait until one of the sockets is readable, until one of the times, or until `until_ns`. */
struct sim_wait {
    struct sim_socket *on[WATCHED_MAX];
    int count;
    const uint64_t *times[TIMES_MAX]; /* in ns; other threads may change the values */
    int time_count;
    uint64_t until_ns;
};

/* Start a thread.  `machine` numbers a worker; 0: the server's machine. */
struct sim_thread *sim_thread_new(void (*run)(void *), void *arg, unsigned machine);
/* Start a thread with a small stack, on the running machine.  Free the thread after its end. */
struct sim_thread *sim_thread_small(void (*run)(void *), void *arg);
void sim_thread_free(struct sim_thread *);
/* Return the machine of the running thread. */
unsigned sim_machine(void);
/*
 * Create a thread that the caller schedules. sim_thread_go runs the thread until it sleeps or
 * yields.
 */
struct sim_thread *sim_thread_own(void (*run)(void *), void *arg, unsigned machine);
void sim_thread_go(struct sim_thread *);
void sim_thread_yield(void);
/* Return when the thread wakes up; UINT64_MAX: the thread has ended. */
uint64_t sim_thread_due_ns(const struct sim_thread *);

void sim_wait(const struct sim_wait *);
uint64_t sim_wait_due_ns(const struct sim_wait *);

/* Return when the next thread is due, of the threads that no caller schedules. */
uint64_t sim_threads_due_ns(void);
void sim_threads_turn(void); /* runs one due thread */

/* Faults of a machine. */
void sim_machine_freeze(unsigned machine, uint64_t until_ns);
uint64_t sim_machine_thaws_ns(unsigned machine);
void sim_machine_end(unsigned machine); /* the machine's threads never continue */

#endif
