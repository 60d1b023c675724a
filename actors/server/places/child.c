#include "actors/server/places/child.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/system/program.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { PIECE_BYTES = 4096 };

/* ---- the child -------------------------------------------------------------------------- */

/*
 * Close all descriptors except `output`. A child that hangs must not hold the lock of the
 * workspace, nor a pipe of the shell that reads the output of this command.
 */
static void
isolate(int output)
{
    const int nothing = open("/dev/null", O_RDWR);

    dup2(nothing, STDIN_FILENO);
    dup2(output, STDOUT_FILENO);
    dup2(nothing, STDERR_FILENO);
    close_range(STDERR_FILENO + 1, ~0U, 0);
}

static _Noreturn void
child_main(pid_t parent, int output, bool (*work)(void *), void *context)
{
    static char buffer[BUFSIZ]; /* with its old buffer, a used stream may hold whole lines back */

    if (!program_end_with(parent, SIGKILL))
        _exit(EXIT_FAILURE);
    isolate(output);
    setvbuf(stdout, buffer, _IOLBF, sizeof buffer);
    printf("%c\n", work(context) ? CHILD_SUCCEEDED : CHILD_FAILED);
    fflush(stdout);
    _exit(EXIT_SUCCESS);
}

/* ---- the parent --------------------------------------------------------------------------- */

void *
child_share(size_t bytes)
{
    void *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);

    if (memory == MAP_FAILED)
        memory_exhausted();
    return memory;
}

void
child_start(struct child *self, bool (*work)(void *), void *context)
{
    const pid_t parent = getpid();
    int ends[2];

    fflush(NULL); /* else the child prints the buffer again */
    if (pipe2(ends, O_CLOEXEC) != 0 || (self->pid = fork()) < 0) {
        perror("knarrd: no process can be started");
        exit(EXIT_FAILURE);
    }
    if (self->pid == 0)
        child_main(parent, ends[1], work, context);
    close(ends[1]);
    self->output = ends[0];
    self->until_ms = clock_ms() + (uint64_t) self->timeout_ms;
    self->received = NULL;
    self->length = 0;
    self->end = CHILD_CRASHED; /* until the answer comes */
}

/*
 * Pass on the complete lines. The last line is the answer, as a control character: a process that
 * hangs while it exits has no exit status.
 */
static void
read_lines(struct child *self, void (*on_line)(void *, const char *), void *context)
{
    char *line = self->received, *end;

    while ((end = memchr(line, '\n', self->length - (size_t) (line - self->received)))) {
        *end = '\0';
        if (*line > 0 && *line < ' ')
            self->end = (enum child_end) * line;
        else if (*line)
            on_line(context, line);
        line = end + 1;
    }
    self->length -= (size_t) (line - self->received);
    memmove(self->received, line, self->length);
}

static void
close_output(struct child *self)
{
    close(self->output);
    self->output = -1;
    free(self->received);
    self->received = NULL;
}

static void
child_receive(struct child *self, void (*on_line)(void *, const char *), void *context)
{
    ssize_t got;

    self->received = memory_resize(self->received, self->length + PIECE_BYTES);
    got = read(self->output, self->received + self->length, PIECE_BYTES);
    if (got > 0) {
        self->length += (size_t) got;
        read_lines(self, on_line, context);
    } else if (got == 0) {
        close_output(self);
    }
}

/* Kill the child, without waitpid(): a process that hangs in the kernel does not end. */
static void
abandon(struct child *self)
{
    kill(self->pid, SIGKILL);
    close_output(self);
    self->end = CHILD_TIMED_OUT;
}

/* Output shows that the child is making progress, so its time begins again. */
static void
renew_timeout(struct child *self)
{
    if (self->later_timeout_ms > self->timeout_ms)
        self->timeout_ms = self->later_timeout_ms;
    self->until_ms = clock_ms() + (uint64_t) self->timeout_ms;
}

/* Return the time until the next timeout of a child; -1: all children have ended. */
static int
next_timeout_ms(const struct child *at, size_t count)
{
    const uint64_t now_ms = clock_ms();
    int left_ms = -1;

    for (size_t i = 0; i < count; i++) {
        const int ms = at[i].until_ms > now_ms ? (int) (at[i].until_ms - now_ms) : 0;

        if (at[i].output >= 0 && (left_ms < 0 || ms < left_ms))
            left_ms = ms;
    }
    return left_ms;
}

void
children_receive(struct child *at, size_t count, void (*on_line)(void *, const char *),
    void *context)
{
    struct pollfd *outputs = memory_new((count + 1) * sizeof *outputs);
    int left_ms;

    while ((left_ms = next_timeout_ms(at, count)) >= 0) {
        for (size_t i = 0; i < count; i++)
            outputs[i] = (struct pollfd){ .fd = at[i].output, .events = POLLIN };
        if (poll(outputs, count, left_ms) < 0)
            continue;
        for (size_t i = 0; i < count; i++)
            if (outputs[i].revents) {
                renew_timeout(&at[i]);
                child_receive(&at[i], on_line, context);
            } else if (at[i].output >= 0 && clock_ms() >= at[i].until_ms) {
                abandon(&at[i]);
            }
    }
    free(outputs);
}
