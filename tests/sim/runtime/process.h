#ifndef TESTS_SIM_RUNTIME_PROCESS_H
#define TESTS_SIM_RUNTIME_PROCESS_H

/*
 * process - each run of the server is a process. Only the arena survives the end of the process.
 *
 * A short process spends most of its time in page faults. So the process is emulated: the simulator
 * saves its memory, runs the server, and restores the memory after _exit() or a signal. The memory
 * of sanitizers must not be restored, so sanitized builds use a real fork().
 */

void process_open(void); /* once, before any allocation */

/* Run `program` as a process until the end.  Return the status, like waitpid(). */
int process_run(void (*program)(void));

#endif
