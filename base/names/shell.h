#ifndef BASE_NAMES_SHELL_H
#define BASE_NAMES_SHELL_H

/*
 * shell - quotes a path, a URI or a name, so that a printed command can be pasted into a shell.
 *
 *     printf("To add it: knarr folder add %s\n", shell_word(directory).text);
 */

#include <limits.h>

struct shell_word {
    char text[4 * PATH_MAX + 4]; /* an escaped byte takes four */
};

/*
 * Return the text as one word. A plain text stays as it is. Control characters and invalid UTF-8
 * become $'\xHH', so the word is always a single printable line.
 */
struct shell_word shell_word(const char *text);

#endif
