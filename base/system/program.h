#ifndef BASE_SYSTEM_PROGRAM_H
#define BASE_SYSTEM_PROGRAM_H

/*
 * program - finds the other programs of knarr, which are installed in the same directory.
 */

#include <sys/types.h>

enum { PROGRAM_SOCKET = 3 };

/* The path of `name` beside the running program; the file may be missing. The caller frees it. */
char *program_beside(const char *name);
/* Returns 0 or an errno. The child gets `socket`, unless negative, as PROGRAM_SOCKET. */
int program_spawn(pid_t *child, const char *program, char *const arguments[], int socket);

#endif
