#ifndef BASE_SYSTEM_COROUTINE_H
#define BASE_SYSTEM_COROUTINE_H

/*
 * coroutine - a second stack, and the switch to that stack and back. Only fiber.c uses this
 * interface. The simulator replaces coroutine.c.
 */

/* `run` begins at the first resume, and never returns. No memory for a stack ends the program. */
struct coroutine *coroutine_new(void (*run)(void *), void *arg);
void coroutine_free(struct coroutine **); /* not while the coroutine runs */

void coroutine_resume(struct coroutine *); /* returns at the next yield; from any thread */
void coroutine_yield(struct coroutine *);  /* from the coroutine itself */

#endif
