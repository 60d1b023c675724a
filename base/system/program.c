#include "base/system/program.h"

#include "base/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <spawn.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

char *
program_beside(const char *name)
{
    char own[PATH_MAX], *slash;
    const ssize_t length = readlink("/proc/self/exe", own, sizeof own - 1);

    own[length > 0 ? length : 0] = '\0';
    slash = strrchr(own, '/');
    return memory_print("%.*s/%s", slash ? (int) (slash - own) : 0, own, name);
}

/* Start the child with all signals unblocked. The server blocks signals. */
int
program_spawn(pid_t *child, const char *program, char *const arguments[], struct inheritance gets)
{
    const bool has_watchdog = gets.watchdog >= PROGRAM_WATCHDOG;
    posix_spawn_file_actions_t files;
    posix_spawnattr_t how;
    sigset_t none;
    int error;

    sigemptyset(&none);
    posix_spawnattr_init(&how);
    posix_spawnattr_setflags(&how, POSIX_SPAWN_SETSIGMASK);
    posix_spawnattr_setsigmask(&how, &none);
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
    if (gets.input >= 0)
        posix_spawn_file_actions_adddup2(&files, gets.input, STDIN_FILENO);
    if (gets.socket >= 0)
        posix_spawn_file_actions_adddup2(&files, gets.socket, PROGRAM_SOCKET);
    if (gets.memory >= 0)
        posix_spawn_file_actions_adddup2(&files, gets.memory, PROGRAM_MEMORY);
    else
        posix_spawn_file_actions_addclose(&files, PROGRAM_MEMORY);
    if (has_watchdog)
        posix_spawn_file_actions_adddup2(&files, gets.watchdog, PROGRAM_WATCHDOG);
    posix_spawn_file_actions_addclosefrom_np(&files,
        gets.socket >= 0 ? PROGRAM_WATCHDOG + has_watchdog : PROGRAM_SOCKET);
    error = posix_spawnp(child, program, &files, &how, arguments, gets.environment);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&how);
    return error;
}

int
program_run(const char *const words[])
{
    int status;
    pid_t child;

    errno = posix_spawnp(&child, words[0], NULL, NULL, (char **) (uintptr_t) words, environ);
    if (errno != 0 || waitpid(child, &status, 0) != child)
        return -1;
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

bool
program_end_with(pid_t parent, int signal)
{
    return prctl(PR_SET_PDEATHSIG, signal) == 0 && getppid() == parent;
}

int
program_memory_new(const char *name, size_t bytes)
{
    const int fd = memfd_create(name, MFD_CLOEXEC | MFD_ALLOW_SEALING);
    const bool is_sealed = fd >= 0 && ftruncate(fd, (off_t) bytes) == 0 &&
        fcntl(fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) == 0;
    const int moved = is_sealed ? fcntl(fd, F_DUPFD_CLOEXEC, PROGRAM_MEMORY) : -1;

    if (fd >= 0)
        close(fd);
    return moved;
}

void
program_raise_descriptor_limit(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == limit.rlim_max)
        return;
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit); /* doctor reports a limit that stays too low */
}
