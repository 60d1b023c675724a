/*
 * restart - the server restarts itself after a promotion. In a world, the next run is that restart.
 * The linker leads these calls here (cmake/sim.cmake).
 */
#include "base/memory.h"
#include "tests/sim/world.h"
#include "transport/message.h"

struct server;
bool __wrap_sender_is_owner(const struct envelope *);
char *__wrap_program_beside(const char *name);
noreturn void __wrap_restart_execute(const struct server *);

/* Simulated clients have no socket that could tell their user. */
bool
__wrap_sender_is_owner(const struct envelope *envelope)
{
    return view_is(envelope_peer(envelope), "op");
}

/* The server checks that it can execute knarrd, which may not even be built. */
char *
__wrap_program_beside(const char *name)
{
    (void) name;
    return memory_print("/proc/self/exe");
}

void
__wrap_restart_execute(const struct server *server)
{
    (void) server;
    run_end(END_STOP);
}
