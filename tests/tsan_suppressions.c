/*
 * tsan_suppressions - the race in libzmq 4.3 that the thread sanitizer must not report.
 *
 * During a stop, an actor may connect to a mailbox that has just closed. zmq_ctx_term() completes
 * that connection, and reads the pipe's state while the reaper thread changes the state from
 * `active` to `waiting_for_delimiter`. The pipe is readable in either state.
 */

const char *__tsan_default_suppressions(void);

const char *
__tsan_default_suppressions(void)
{
    return "race:zmq::ctx_t::connect_pending\n";
}
