/*
 * tsan_suppressions - the races that the thread sanitizer must not report.
 *
 * During a stop, an actor may connect to a mailbox that has just closed. zmq_ctx_term() completes
 * that connection, and reads the pipe's state while libzmq 4.3's reaper changes the state from
 * `active` to `waiting_for_delimiter`. The pipe is readable in either state.
 *
 * tzset() frees and copies the name of the zone under a lock of glibc that the sanitizer cannot see.
 */

const char *__tsan_default_suppressions(void);

const char *
__tsan_default_suppressions(void)
{
    return "race:zmq::ctx_t::connect_pending\nrace:clock_local\nrace:mktime\n";
}
