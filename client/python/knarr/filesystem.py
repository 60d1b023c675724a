"""viking:// for fsspec, and so for pandas, dask and pyarrow.  A path is a URI without the scheme: "resources/a.csv".
The path of an object keeps its scheme: "s3://photos/a.jpg"."""

import contextlib
import datetime
import functools
import inspect
import os

from fsspec import AbstractFileSystem
from fsspec.implementations.local import make_path_posix
from fsspec.utils import stringify_path

from .batch import ChangeBatch, Drafts, ReadBatch
from .client import S3_SCHEME, SCHEME, Client, uri_of

CAT_BYTES = 64 << 10  # a larger file among many is read again, alone


def info_of(entry):
    name = entry.uri[len(SCHEME):] if entry.uri.startswith(SCHEME) else entry.uri
    return {"name": name.rstrip("/"), "type": "directory" if entry.is_directory else "file",
            "size": entry.size, "mode": entry.mode, "mtime": entry.mtime_ns / 1e9}


def check_below(source, path, target):
    """Refuse a path outside the target.  fsspec makes such paths from listed names with "..", or without a common directory."""
    if not (os.path.normpath(path) + "/").startswith(os.path.normpath(target).rstrip("/") + "/"):
        raise ValueError("%s is not copied: %s is outside of the target %s" % (source, path, target))


class KnarrFileSystem(AbstractFileSystem):
    """The options are the arguments of knarr.Client, and `wait` and `acks` for all changes.

    fsspec turns a call for many files into one call for each.  We pass a `batch` along, to which these calls add their work.
    """

    protocol = "viking"

    def __init__(self, endpoint=None, *, account="", user="", server_key=None, key=None, timeout=30, wait=False, acks=None,
                 **options):
        super().__init__(**options)
        self.client = Client(endpoint, account=account, user=user, server_key=server_key, key=key, timeout=timeout)
        self.write_options = {"wait": wait, "acks": acks}

    def _uri(self, path):
        path = self._strip_protocol(path).lstrip("/")
        return S3_SCHEME + path[len("s3:"):].lstrip("/") if path.startswith("s3:") else SCHEME + path

    def info(self, path, **_):
        return info_of(self.client.stat(self._uri(path)))

    def ls(self, path, detail=True, **_):
        found = [self.info(path)]
        if found[0]["type"] == "directory":
            found = [info_of(entry) for entry in self.client.ls(self._uri(path))]
        return found if detail else [info["name"] for info in found]

    def exists(self, path, **_):
        """Return False only for a missing path.  fsspec does so after any failure, and a caller may then overwrite the file."""
        try:
            return bool(self.info(path))
        except (FileNotFoundError, NotADirectoryError):
            return False

    def modified(self, path):
        return datetime.datetime.fromtimestamp(self.info(path)["mtime"], datetime.timezone.utc)

    def _open(self, path, mode="rb", autocommit=True, **_):
        if "r" in mode:
            file = self.client.open(self._uri(path), mode)
            file.size = file.raw.size
            return file
        if not autocommit:
            raise NotImplementedError("knarr has no transactions over several files")
        return self.client.open(self._uri(path), mode, **self.write_options)

    def _transfer(self, transfer, source, target, *arguments, **options):
        """Run fsspec's get() or copy() with a limit for the targets.  The root has no name, so each scope goes alone."""
        pairs = [(source, target)]
        if isinstance(target, str):
            options["below"] = target
            if isinstance(source, str) and self._uri(source) == SCHEME:
                pairs = [(scope + "/", target.rstrip("/") + "/" + scope) for scope in self.ls(source, detail=False)]
        for pair in pairs:
            transfer(*pair, *arguments, **options)

    def _changes(self):
        return ChangeBatch(self.client, **self.write_options)

    def _make_later(self, changes, path):
        changes.add("MAKE", self._uri(path), 0, instead=lambda: self.makedirs(path, exist_ok=True))

    def put(self, lpath, rpath, *arguments, **options):
        with self._changes() as changes:
            super().put(lpath, rpath, *arguments, batch=changes, **options)

    def put_file(self, lpath, rpath, *arguments, batch=None, **options):
        is_plain = batch and not arguments and set(options) <= {"callback"} and not self._intrans
        if is_plain and os.path.isdir(lpath):
            return self._make_later(batch, rpath)
        if is_plain and os.path.isfile(lpath) and os.path.getsize(lpath) <= batch.file_bytes:
            with open(lpath, "rb") as file:
                content = file.read(batch.file_bytes + 1)
            if len(content) <= batch.file_bytes:
                if "callback" in options:
                    options["callback"].set_size(len(content))
                    options["callback"].relative_update(len(content))
                return batch.write(self._uri(rpath), content)
        if batch:
            batch.run()
        return super().put_file(lpath, rpath, *arguments, **options)

    def pipe(self, path, value=None, **options):
        if not isinstance(path, dict) or options or self._intrans:
            return super().pipe(path, value, **options)
        with self._changes() as changes:
            for name, content in path.items():
                if isinstance(content, (bytes, bytearray)) and len(content) <= changes.file_bytes:
                    changes.write(self._uri(name), content)
                else:
                    changes.run()
                    self.pipe_file(self._strip_protocol(name), content)

    def cat(self, path, recursive=False, on_error="raise", **options):
        if options:
            return super().cat(path, recursive, on_error, **options)
        listed, contents = super().cat(path, recursive, on_error, only_lists=True), {}
        if not isinstance(listed, dict):
            return self.cat_file(listed)

        def take(name, content):
            try:
                contents[name] = self.cat_file(name) if content is None else content
            except Exception as error:
                if on_error == "raise":
                    raise
                if on_error == "return":
                    contents[name] = error

        with ReadBatch(self.client) as reads:
            for name in listed:
                reads.add(self._uri(name), CAT_BYTES, functools.partial(take, name))
        return contents

    def cat_file(self, path, *arguments, only_lists=False, **options):
        return path if only_lists else super().cat_file(path, *arguments, **options)

    def get(self, rpath, lpath, *arguments, **options):
        drafts = Drafts()

        def take(uri, path, content):
            if content is None or (os.path.exists(path) and not os.path.isfile(path)):
                drafts.publish()
                self.client.get(uri, path)
            else:
                drafts.add(path, content)

        with ReadBatch(self.client, then=drafts.publish) as reads:
            self._transfer(super().get, rpath, stringify_path(lpath), *arguments, **options,
                           batch=lambda uri, size, path: reads.add(uri, size, functools.partial(take, uri, path)))

    def get_file(self, rpath, lpath, below=None, batch=None, **_):
        if below:
            check_below(rpath, make_path_posix(lpath), make_path_posix(below))
        if not hasattr(lpath, "write"):
            info = self.info(rpath)
            is_directory = info["type"] == "directory"
            os.makedirs(lpath if is_directory else os.path.dirname(lpath) or ".", exist_ok=True)
            if is_directory:
                return
            if batch:
                batch(self._uri(rpath), info["size"], lpath)
                return
        self.client.get(self._uri(rpath), lpath)

    def copy(self, path1, path2, *arguments, **options):
        given = inspect.signature(super().copy).bind(path1, path2, *arguments, **options).arguments
        on_error = given.get("on_error") or ("ignore" if given.get("recursive") else "raise")
        pairs = []
        self._transfer(super().copy, path1, path2, *arguments, batch=pairs, **options)
        self._copy_all(pairs, contextlib.nullcontext if on_error == "raise" else lambda: contextlib.suppress(FileNotFoundError))

    def _copy_all(self, pairs, guard):
        """`guard` makes the context for each look at a source."""
        def take(source, target, content):
            if content is not None and len(content) <= changes.file_bytes:
                changes.write(self._uri(target), content)
                return
            changes.run()
            with guard():
                self.cp_file(source, target)

        targets = set()  # that may not be written yet
        with self._changes() as changes, ReadBatch(self.client) as reads:
            for source, target in pairs:
                if self._uri(source) in targets:
                    reads.run()
                    changes.run()
                    targets.clear()
                targets.add(self._uri(target))
                info = None
                with guard():
                    info = self.info(source)
                if info and info["type"] == "directory":
                    self._make_later(changes, target)
                elif info:
                    reads.add(self._uri(source), info["size"], functools.partial(take, source, target))

    def cp_file(self, path1, path2, below=None, batch=None, **_):
        if below:
            check_below(path1, self._uri(path2), self._uri(below))
        if batch is not None:
            batch.append((path1, path2))
        elif self.info(path1)["type"] == "directory":
            self.makedirs(path2, exist_ok=True)
        else:
            with self.client.open(self._uri(path1)) as source:
                self.client.put(source, self._uri(path2), **self.write_options)

    def mkdir(self, path, create_parents=True, **_):
        self.client.mkdir(self._uri(path), **self.write_options)

    def makedirs(self, path, exist_ok=False):
        try:
            if not (exist_ok and self.isdir(path)):
                self.mkdir(path)
        except FileExistsError:
            if not (exist_ok and self.isdir(path)):
                raise

    def rm_file(self, path):
        self.client.rm(self._uri(path), **self.write_options)

    def rm(self, path, recursive=False, maxdepth=None):
        if maxdepth is not None:
            raise NotImplementedError("knarr removes a directory as a whole")
        with self._changes() as changes:
            for name in self.expand_path(path):
                changes.add("DELETE", self._uri(name), int(bool(recursive)))

    def rmdir(self, path):
        self.client.rmdir(self._uri(path), **self.write_options)

    def mv(self, path1, path2, **_):
        """A rename on the server; into `path2`, if that is a directory."""
        names, target = self.expand_path(path1), self._uri(path2)
        is_into = len(names) > 1 or str(path2).endswith("/") or self.isdir(path2)
        with self._changes() as changes:
            for name in names:
                changes.add("MOVE", self._uri(name), uri_of(target + "/" + os.path.basename(name) if is_into else target))
