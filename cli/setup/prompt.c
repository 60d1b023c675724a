#include "cli/setup/prompt.h"

#include "base/memory.h"

#include <ctype.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

enum { LINE_BYTES = 8192 }; /* a terminal accepts 4096 */

static struct termios echoing;

static bool
read_answer(char **answer)
{
    char line[LINE_BYTES];
    const char *start = line, *end;

    fflush(stdout);
    if (!fgets(line, sizeof line, stdin))
        return false;
    while (isspace((unsigned char) *start))
        start++;
    for (end = start + strlen(start); end > start && isspace((unsigned char) end[-1]);)
        end--;
    if (end > start) {
        free(*answer);
        *answer = memory_copy(start, (size_t) (end - start));
    }
    return true;
}

bool
prompt_line(const char *question, char **answer)
{
    if (*answer)
        printf("%s [%s]: ", question, *answer);
    else
        printf("%s: ", question);
    return read_answer(answer);
}

/* Restore the terminal's echo, and end with the signal. */
static void
on_interrupt(int number)
{
    tcsetattr(STDIN_FILENO, TCSANOW, &echoing);
    signal(number, SIG_DFL);
    raise(number);
}

static void
handle_interrupts(void (*handler)(int))
{
    signal(SIGINT, handler);
    signal(SIGQUIT, handler);
    signal(SIGTERM, handler);
}

bool
prompt_secret(const char *question, char **answer)
{
    struct termios silent;
    bool is_read;

    free(*answer);
    *answer = NULL;
    if (tcgetattr(STDIN_FILENO, &echoing) != 0)
        return read_answer(answer);
    silent = echoing;
    silent.c_lflag = (silent.c_lflag & ~(tcflag_t) ECHO) | ECHONL;
    handle_interrupts(on_interrupt);
    tcsetattr(STDIN_FILENO, TCSANOW, &silent);
    printf("%s: ", question);
    is_read = read_answer(answer);
    tcsetattr(STDIN_FILENO, TCSANOW, &echoing);
    handle_interrupts(SIG_DFL);
    return is_read;
}
