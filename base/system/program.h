#ifndef BASE_SYSTEM_PROGRAM_H
#define BASE_SYSTEM_PROGRAM_H

/*
 * program - finds the other programs of knarr, which are installed in the same directory.
 */

/* The path of `name` beside the running program; the file may be missing. The caller frees it. */
char *program_beside(const char *name);

#endif
