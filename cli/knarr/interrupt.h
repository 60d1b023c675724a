#ifndef CLI_KNARR_INTERRUPT_H
#define CLI_KNARR_INTERRUPT_H

/*
 * interrupt - the last actions before SIGINT, SIGTERM or SIGHUP end the program.
 *
 * A signal that the caller of the program ignores, as with nohup, stays ignored.  Both texts must
 * stay valid until the next call.
 */

void interrupt_remove(const char *path); /* a temporary file; NULL: no file */
void interrupt_say(const char *text);    /* on stderr */

#endif
