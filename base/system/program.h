#ifndef BASE_SYSTEM_PROGRAM_H
#define BASE_SYSTEM_PROGRAM_H

/*
 * program - finds and runs other programs. knarr's programs are installed in one directory.
 */

#include <stdbool.h>
#include <sys/types.h>

/* The numbers of the descriptors that a child inherits; see struct inheritance. */
enum { PROGRAM_SOCKET = 3, PROGRAM_MEMORY, PROGRAM_WATCHDOG };

/* The path of `name` beside the running program; the file may be missing. The caller frees it. */
char *program_beside(const char *name);

/* What a child gets, besides standard error.  A negative descriptor is left out. */
struct inheritance {
    int input;  /* becomes standard input */
    int socket; /* becomes PROGRAM_SOCKET */
    int memory; /* becomes PROGRAM_MEMORY, and is no lower; needs a socket */
    char **environment;
    int watchdog; /* becomes PROGRAM_WATCHDOG, unless it is lower; needs a socket */
};

/*
 * Create zeroed memory for `memory` of a struct inheritance. The child cannot cut it short. Returns
 * the descriptor, or -1 with errno.
 */
int program_memory_new(const char *name, size_t bytes);

/* Raise the limit of open files to the hard limit, because the shell's usual limit is low. */
void program_raise_descriptor_limit(void);

/* Start a child process. Returns 0 or an errno. */
int program_spawn(pid_t *child, const char *program, char *const arguments[], struct inheritance);

/*
 * Run a program with this process's streams, and wait. `words` ends with NULL. Returns the exit
 * status; 128 plus the number of a fatal signal; or -1 with errno, if the program did not start.
 */
int program_run(const char *const words[]);

/*
 * Have the kernel send `signal` to this process when its parent ends, even by a crash. Returns
 * false if `parent` has ended already. Call it after any change of the user, which resets it.
 */
bool program_end_with(pid_t parent, int signal);

#endif
