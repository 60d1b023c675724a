"""processes - the memory, the children and the threads of a running program."""

import contextlib
import ctypes
import os

from support import content_of

PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT = 17, 0x4206, 0x4207
WAIT_FOR_THREADS = 0x40000000  # __WALL


def peak_kb(process):
    """VmHWM: the most memory that the process ever had."""
    with open("/proc/%d/status" % process.pid) as file:
        return int(next(line.split()[1] for line in file if line.startswith("VmHWM")))


def children(pid):
    """Return the pids of the processes that the main thread has started, oldest first. A process that has ended has none."""
    try:
        return [int(word) for word in content_of("/proc/%d/task/%d/children" % (pid, pid)).split()]
    except (FileNotFoundError, ProcessLookupError):
        return []


def ptrace(request, thread):
    if ctypes.CDLL(None, use_errno=True).ptrace(request, thread, None, None) != 0:
        raise OSError(ctypes.get_errno(), "ptrace")


def threads_named(pid, name):
    threads = "/proc/%d/task/" % pid
    return [int(each) for each in os.listdir(threads) if content_of(threads + each + "/comm").decode() == name + "\n"]


def stopped_thread(process, name):
    """Stop the thread of one actor during the block, while the other threads go on. A signal would stop them all."""
    return held(threads_named(process.pid, name)[0])


@contextlib.contextmanager
def held(thread):
    ptrace(PTRACE_SEIZE, thread)
    ptrace(PTRACE_INTERRUPT, thread)
    os.waitpid(thread, WAIT_FOR_THREADS)
    try:
        yield
    finally:
        try:
            ptrace(PTRACE_DETACH, thread)
        except ProcessLookupError:  # it was killed
            os.waitpid(thread, WAIT_FOR_THREADS)
