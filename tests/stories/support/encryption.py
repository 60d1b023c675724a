"""encryption - an encrypted server, and checks that no plain text is stored."""

import json
import os
import re
import shlex
import subprocess

from support import backup, content_of

SECRET = "the-word-that-nobody-may-find"


def configure(site, *items, agfs=None, on=True, **more):
    site.configure(list(items) or [backup("sealed", site.path("sealed")),
                                   backup("plain", site.path("plain"), encryption={"enabled": False})],
                   agfs=agfs, **more)
    with open(site.conf) as file:
        conf = json.load(file)
    conf["encryption"] = {"enabled": on, "provider": "local", "local": {"key_file": site.path("keys/master.key")}}
    site.write_conf(json.dumps(conf))


def begin(site, *items, **more):
    configure(site, *items, **more)
    site.start()


def key_of(site):
    return bytes.fromhex(content_of(site.path("keys/master.key")).decode())


def stored(site, where, name):
    root = {"primary": "data/viking"}.get(where, where)
    return content_of(site.path(root, "default/resources", name))


def finds_nothing(site, *where, what=SECRET):
    """Assert that no file below these directories contains the text."""
    for top in where:
        for directory, _, names in os.walk(site.path(top)):
            for name in names:
                path = os.path.join(directory, name)
                if os.path.isfile(path):
                    assert what.encode() not in content_of(path), path


def damage(path, *offsets):
    """Flip a bit at each offset, and keep the file's time."""
    found = os.stat(path)
    with open(path, "r+b") as file:
        for at in offsets:
            file.seek(at)
            was = file.read(1)
            file.seek(at)
            file.write(bytes([was[0] ^ 1]))
    os.utime(path, ns=(found.st_atime_ns, found.st_mtime_ns))


def follow_advice(site, output, **variables):
    """Run each command that ends a line about a place."""
    for command in dict.fromkeys(re.findall(r"(?m)^  .*?: ((?:knarr|knarr-worker|rclone) .*)$", output)):
        if re.fullmatch(r"knarr backup prune \S+", command):  # only its list has the command that deletes
            command = re.search(r"knarr backup prune \S+ --yes", site.knarr(*command.split()[1:]))[0]
        elif "--versions-before" in command:  # so has the preview, for exactly this time
            name, *words = shlex.split(command)
            command = re.search(r"knarr.* %s --yes" % re.escape(command.split()[-1]), site.knarr(*words, name=name))[0]
        done = subprocess.run(command, shell=True, capture_output=True, text=True, cwd=site.directory,
                              env={**site.environment(), **variables})
        assert done.returncode == 0 or command.endswith("knarr key encrypt"), (command, done.stdout, done.stderr)
