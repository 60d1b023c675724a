"""viking:// for fsspec, and so for pandas, dask and pyarrow.  A path is a URI without the scheme: "resources/a.csv".
The path of an object keeps its scheme: "s3://photos/a.jpg"."""

import datetime
import os

from fsspec import AbstractFileSystem
from fsspec.implementations.local import make_path_posix
from fsspec.utils import stringify_path

from .client import S3_SCHEME, SCHEME, Client


def info_of(entry):
    name = entry.uri[len(SCHEME):] if entry.uri.startswith(SCHEME) else entry.uri
    return {"name": name.rstrip("/"), "type": "directory" if entry.is_directory else "file",
            "size": entry.size, "mode": entry.mode, "mtime": entry.mtime_ns / 1e9}


def check_below(source, path, target):
    """Refuse a path outside the target.  fsspec makes such paths from listed names with "..", or without a common directory."""
    if not (os.path.normpath(path) + "/").startswith(os.path.normpath(target).rstrip("/") + "/"):
        raise ValueError("%s is not copied: %s is outside of the target %s" % (source, path, target))


class KnarrFileSystem(AbstractFileSystem):
    """The options are the arguments of knarr.Client, and `wait` and `acks` for all changes."""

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

    def get(self, rpath, lpath, *arguments, **options):
        self._transfer(super().get, rpath, stringify_path(lpath), *arguments, **options)

    def copy(self, path1, path2, *arguments, **options):
        self._transfer(super().copy, path1, path2, *arguments, **options)

    def get_file(self, rpath, lpath, below=None, **_):
        if below:
            check_below(rpath, make_path_posix(lpath), make_path_posix(below))
        if not hasattr(lpath, "write"):
            is_directory = self.info(rpath)["type"] == "directory"
            os.makedirs(lpath if is_directory else os.path.dirname(lpath) or ".", exist_ok=True)
            if is_directory:
                return
        self.client.get(self._uri(rpath), lpath)

    def cp_file(self, path1, path2, below=None, **_):
        if below:
            check_below(path1, self._uri(path2), self._uri(below))
        if self.info(path1)["type"] == "directory":
            self.makedirs(path2, exist_ok=True)
            return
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
        for name in self.expand_path(path):
            self.client.rm(self._uri(name), recursive=recursive, **self.write_options)

    def rmdir(self, path):
        self.client.rmdir(self._uri(path), **self.write_options)

    def mv(self, path1, path2, **_):
        """A rename on the server; into `path2`, if that is a directory."""
        names, target = self.expand_path(path1), self._uri(path2)
        is_into = len(names) > 1 or str(path2).endswith("/") or self.isdir(path2)
        for name in names:
            self.client.mv(self._uri(name), target + "/" + os.path.basename(name) if is_into else target, **self.write_options)
