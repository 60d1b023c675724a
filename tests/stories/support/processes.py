"""processes - the memory, the children and the threads of a running program."""

import contextlib
import ctypes
import os

from support import LeftOut, content_of

PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT = 17, 0x4206, 0x4207
WAIT_FOR_THREADS = 0x40000000  # __WALL


def peak_kb(process):
    """VmHWM: the most memory that the process ever had."""
    with open("/proc/%d/status" % process.pid) as file:
        return int(next(line.split()[1] for line in file if line.startswith("VmHWM")))


def bytes_moved(site, direction):
    """Return how many bytes the servers and the workers have "read" from files, or "written" to them, cached or not."""
    total = 0
    for process in [*site.servers, *site.workers.running.values()]:
        if not os.access("/proc/%d/io" % process.pid, os.R_OK):
            raise LeftOut("needs root, because a server with keys hides its counters")
        with open("/proc/%d/io" % process.pid) as counters:
            total += int(dict(line.split(":") for line in counters)[{"read": "rchar", "written": "wchar"}[direction]])
    return total


def children(pid):
    """Return the pids of the processes that the main thread has started, oldest first. A process that has ended has none."""
    try:
        return [int(word) for word in content_of("/proc/%d/task/%d/children" % (pid, pid)).split()]
    except (FileNotFoundError, ProcessLookupError):
        return []


def state_of(pid):
    """Return the letter that ps shows. A process that has ended counts as a zombie."""
    with contextlib.suppress(OSError):
        return content_of("/proc/%d/stat" % pid).rpartition(b") ")[2][:1].decode()
    return "Z"


def has_ended(pid):
    """The first thread of a process can be a zombie while the others still have its files open."""
    with contextlib.suppress(OSError):
        return state_of(pid) == "Z" and len(os.listdir("/proc/%d/task" % pid)) == 1
    return True


def send(how, pids):
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, how)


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
