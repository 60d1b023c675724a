"""The disk, the commands and the options that all parts of a run share."""

import argparse
import contextlib
import ctypes
import http.client
import json
import os
import socket
import subprocess
import time

ACCESS, SECRET = 'GK' + '0123456789abcdef01234567', 'a1' * 32
KIB, MIB = 1 << 10, 1 << 20
LIBC = ctypes.CDLL(None)
PROCESS_MADVISE, MADV_PAGEOUT = 440, 21
clock = time.monotonic
BEGIN = clock()
WORK = os.environ.get('PEERS_WORK')  # set only inside the namespaces
DISK = f'{WORK}/disk'
OPTIONS = argparse.Namespace()  # of the command line


class Failed(Exception):
    pass


def run(*command, **more):
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True,
                          timeout=more.pop('timeout', 90), **more)
    if done.returncode:
        raise Failed(f'{os.path.basename(command[0])}: {(done.stderr or done.stdout)[-200:].strip()}')
    return done.stdout


def until(condition, seconds=60):
    end = clock() + seconds
    while True:
        try:
            if condition():
                return
            why = 'no answer'
        except (OSError, Failed, http.client.HTTPException) as error:
            why = error
        if clock() > end:
            raise Failed(f'not ready in {seconds} s: {why}')
        time.sleep(.02)


def listens(port):
    socket.create_connection(('127.0.0.1', port), 1).close()
    return True


def write(path, text):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), 'w') as out:
        out.write(text)


def read(path):
    with open(path) as source:
        return source.read()


def sync():
    """Returns the seconds."""
    start, fd = clock(), os.open(DISK, os.O_RDONLY)
    LIBC.syncfs(fd)
    os.close(fd)
    return clock() - start


def drop_caches(pids):
    """Empty the page cache of the machine.  The kernel keeps mapped pages, so first take the mapped files of the disk
    from these processes: else a database like Garage's would stay in memory."""
    for pid in pids:
        process = LIBC.pidfd_open(pid, 0)  # portable builds of Python lack os.pidfd_open()
        for line in read(f'/proc/{pid}/maps').splitlines():
            begin, end = (int(number, 16) for number in line.split()[0].split('-'))
            if DISK in line:  # one call takes less than 2 GiB, and a map may be far larger than its file
                pages = (ctypes.c_size_t * 2)(begin, min(end - begin, 1 << 30))
                if LIBC.syscall(PROCESS_MADVISE, process, pages, ctypes.c_size_t(1), MADV_PAGEOUT, 0) < 0:
                    raise Failed(f'the kernel keeps {line.split()[-1]} in memory')
        os.close(process)
    with open('/proc/sys/vm/drop_caches', 'w') as control:
        control.write('3')


def load(mode, **options):
    """See load.c."""
    options = {'access': ACCESS, 'secret': SECRET, **options}
    return json.loads(run('peers_load', mode, *(f'{k}={v}' for k, v in options.items()),
                          timeout=float(options.get('seconds', 60)) + 60))


def checked(result):
    if result['errors'] or not result['n']:
        raise Failed(f'{result["errors"]} errors, {result["n"]} successes')
    return result


def scaled(count):
    return max(4, round(count * OPTIONS.scale))


def is_late():
    return clock() - BEGIN > OPTIONS.limit - 30


def mount_disk():
    os.mkdir(DISK)
    run('truncate', '-s', '60G', WORK + '/image')
    run('mkfs.ext4', '-q', '-m0', '-E', 'lazy_itable_init=1,lazy_journal_init=0', WORK + '/image')
    run('mount', '-o', 'loop,noinit_itable', WORK + '/image', DISK)


@contextlib.contextmanager
def without_flushes():
    """For work whose time is not measured."""
    run('mount', '-o', 'remount,nobarrier', DISK)
    try:
        yield
    finally:
        run('mount', '-o', 'remount,barrier', DISK)
