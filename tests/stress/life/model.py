"""model - what an installation must have: files, backups, rules, and earlier states.

The model runs no program. Paths are relative to ROOT, and the model knows only files. For directories and modes, the
server's listing is the reference.
"""

import copy
import dataclasses

ROOT = "viking://resources"
MIB = 1 << 20


@dataclasses.dataclass
class Rule:
    setting: dict  # as in ov.conf
    matches: object  # a function of a file's path and size


def extension_rule(extension):
    return Rule({"type": "FileExtensionPolicy", "extensions": [extension]}, lambda path, _: path.endswith("." + extension))


def directory_rule(directory):
    return Rule({"type": "FilePathPolicy", "paths": [ROOT + "/" + directory]}, lambda path, _: is_within(path, directory))


RULES = {
    "zip": extension_rule("zip"),
    "tmp": extension_rule("tmp"),
    "mail": directory_rule("mail"),
    "work": directory_rule("work"),
    "large": Rule({"type": "FileOverSizePolicy", "max_size_mb": 1}, lambda _, size: size > MIB),
}


def is_within(path, top):
    return path == top or path.startswith(top + "/")


class Files(dict):
    """The content of each file, by path. In a table of modes: the type and the mode of each file and directory."""

    def within(self, top):
        return [path for path in self if is_within(path, top)]

    def has_file_above(self, path):
        return any(path.startswith(file + "/") for file in self)

    def copy_tree(self, source, target):
        for path in self.within(source):
            self[target + path.removeprefix(source)] = self[path]

    def remove_tree(self, top):
        for path in self.within(top):
            del self[path]

    def differences(self, found):
        """Returns "missing", "extra" or "wrong" for each path at which `found` differs."""
        return {path: "missing" if path not in found else "extra" if path not in self else "wrong"
                for path in sorted({*self, *found}) if self.get(path) != found.get(path)}


@dataclasses.dataclass
class Model:
    files: Files = dataclasses.field(default_factory=Files)
    backups: set = dataclasses.field(default_factory=set)
    excludes: dict = dataclasses.field(default_factory=dict)  # a name from RULES, by backup
    redirect: str = None  # a name from RULES
    targets: frozenset = frozenset()  # of the redirect
    is_encrypted: bool = False

    def matches(self, rule, path):
        return rule in RULES and RULES[rule].matches(path, len(self.files[path]))

    def is_redirected(self, path):
        return self.matches(self.redirect, path)

    def holders(self, path):
        """Returns the backups that must have the file."""
        if self.is_redirected(path):
            return set(self.targets)
        return {name for name in self.backups if not self.matches(self.excludes.get(name), path)}

    def excluded_everywhere(self):
        return {path for path in self.files if not self.holders(path)}

    def snapshot(self):
        return copy.deepcopy(self)


@dataclasses.dataclass
class Mark:
    """A time that --at can ask for."""

    time: str
    steps: int  # before that time
    model: Model
    modes: Files
    metadata: Files  # of the watched folder; see owners.py
    witnesses: set  # the backups that had caught up at that time, and still have the same disk
    missing: dict  # as in Life, at that time

    def unrecoverable(self, backups):
        """Returns the files of that time that none of these backups has seen."""
        return {path for path in self.model.files if not self.model.holders(path) & self.witnesses & backups}
