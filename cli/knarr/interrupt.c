#include "cli/knarr/interrupt.h"

#include <signal.h>
#include <stdbool.h>
#include <string.h>
#include <unistd.h>

static const char *volatile temporary, *volatile farewell;

static void
on_interrupt(int number)
{
    if (temporary)
        unlink(temporary);
    if (farewell && write(STDERR_FILENO, farewell, strlen(farewell)) < 0)
        farewell = NULL;
    signal(number, SIG_DFL);
    raise(number);
}

static void
catch_signals(void)
{
    static const int numbers[] = { SIGINT, SIGTERM, SIGHUP };
    static bool is_done;
    struct sigaction before;

    for (size_t i = 0; i < sizeof numbers / sizeof *numbers && !is_done; i++)
        if (sigaction(numbers[i], NULL, &before) == 0 && before.sa_handler != SIG_IGN)
            signal(numbers[i], on_interrupt);
    is_done = true;
}

void
interrupt_remove(const char *path)
{
    temporary = path;
    catch_signals();
}

void
interrupt_say(const char *text)
{
    farewell = text;
    catch_signals();
}
