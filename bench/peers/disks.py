"""A fresh ext4 whose flushes take time, and are counted.

    ext4 ──▶ loop device ──▶ a file in FUSE ──▶ the image

The loop device turns each flush into an fsync of its file, and the FUSE server sleeps instead of passing that on.
Reads and writes are not delayed, so this is a disk with a slow flush, but without seeks.
"""

import contextlib
import multiprocessing
import os
import stat
import time

from machine import read, run, until

READ_FIELD, WRITTEN_FIELD, FLUSHES_FIELD = 2, 6, 15  # see Documentation/block/stat.rst in Linux
SECTOR_BYTES = 512


def serve_slow_file(image, path, flush_ms):
    """Show the image at `path`, until that is unmounted."""
    import fuse  # not at the top, because the tests import each benchmark without its packages
    fd = os.open(image, os.O_RDWR)

    class SlowFile(fuse.Operations):
        def getattr(self, *_):
            return {'st_mode': stat.S_IFREG | 0o600, 'st_nlink': 1, 'st_size': os.fstat(fd).st_size}

        def read(self, _path, size, offset, _handle):
            return os.pread(fd, size, offset)

        def write(self, _path, data, offset, _handle):
            return os.pwrite(fd, data, offset)

        def fsync(self, *_):
            time.sleep(flush_ms / 1000)

    os.setsid()  # after Ctrl-C, ext4 still needs us to unmount
    fuse.FUSE(SlowFile(), str(path), foreground=True, nothreads=True, direct_io=True, big_writes=True)


@contextlib.contextmanager
def slow_file(image, flush_ms):
    path = image.with_suffix('.slow')
    path.touch()
    multiprocessing.get_context('spawn').Process(target=serve_slow_file, args=(image, path, flush_ms)).start()
    until(lambda: path.stat().st_size > 0)
    try:
        yield path
    finally:
        run('umount', '--lazy', path)  # the loop device lets go a little later


class Disk:
    def __init__(self, path):
        self.path = path

    def sync(self):
        run('sync', '--file-system', self.path)

    def evict(self):
        """Drop the content of all files from the page cache."""
        for path in self.path.rglob('*'):
            with contextlib.suppress(FileNotFoundError):  # a running server removes files
                if path.is_file():
                    with path.open('rb') as file:
                        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def counter(self, field):
        device = self.path.stat().st_dev
        return int(read(f'/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat').split()[field])

    def flushes(self):
        return self.counter(FLUSHES_FIELD)

    def bytes_read(self):
        return self.counter(READ_FIELD) * SECTOR_BYTES

    def bytes_written(self):
        return self.counter(WRITTEN_FIELD) * SECTOR_BYTES

    def bytes_used(self):
        space = os.statvfs(self.path)
        return (space.f_blocks - space.f_bfree) * space.f_frsize


@contextlib.contextmanager
def new_disk(path, flush_ms):
    image = path.with_suffix('.image')
    path.mkdir()
    run('truncate', '-s', '16G', image)
    run('mkfs.ext4', '-q', '-m0', '-E', 'lazy_itable_init=1,lazy_journal_init=1', image)
    with slow_file(image, flush_ms) if flush_ms else contextlib.nullcontext(image) as file:
        run('mount', '-t', 'ext4', '-o', 'loop,noinit_itable', file, path)
        try:
            yield Disk(path)
        finally:
            run('umount', '--lazy', path)
