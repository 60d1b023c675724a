"""owners - sets and lists the owners, ACLs and attributes of local files, and runs commands as other users."""

import os
import struct
import subprocess

ACCESS, DEFAULT = "system.posix_acl_access", "system.posix_acl_default"
TAGS = {("u", False): 1, ("u", True): 2, ("g", False): 4, ("g", True): 8, ("m", False): 16, ("o", False): 32}


def set_acl(path, text, name=ACCESS):
    """Set an ACL such as "u::rw-,u:1001:r--,g::---,m::r--,o::---", whose entries are in this order."""
    packed = struct.pack("<I", 2)
    for kind, number, rights in (entry.split(":") for entry in text.split(",")):
        bits = sum(bit for bit, letter in zip((4, 2, 1), rights) if letter != "-")
        packed += struct.pack("<HHi", TAGS[kind, bool(number)], bits, int(number or -1))
    os.setxattr(path, name, packed)


def give(path, owner, group=None, mode=None):
    os.lchown(path, owner, owner if group is None else group)
    if mode is not None:
        os.chmod(path, mode)


def metadata_of(path):
    found = os.lstat(path)
    names = os.listxattr(path, follow_symlinks=False)
    return found.st_uid, found.st_gid, oct(found.st_mode), {name: os.getxattr(path, name) for name in names}


def all_metadata(top):
    """Return {path: metadata} of the top and all below it, without .knarr."""
    found = {".": metadata_of(top)}
    for here, directories, files in os.walk(top):
        directories[:] = [name for name in directories if name != ".knarr"]
        for path in (os.path.join(here, name) for name in directories + files):
            found[os.path.relpath(path, top)] = metadata_of(path)
    return found


def can(user, *command, group=None):
    return subprocess.run(command, user=user, group=user if group is None else group, extra_groups=[], capture_output=True).returncode == 0


def on_machine(site, users, *words, caller=0):
    """Run knarr on a machine with these {name: number}, each a user and a group. Returns the exit status and the output."""
    users = {"root": 0, **users}
    for file, line in ("passwd", "%s:x:%d:%d::/:/bin/sh\n"), ("group", "%s:x:%d:%.0s\n"):
        with open(site.path(file), "w") as out:
            out.writelines(line % (name, number, number) for name, number in users.items())
    script = 'mount --bind passwd /etc/passwd && mount --bind group /etc/group && exec setpriv --reuid=$0 --regid=$0 --clear-groups "$@"'
    done = subprocess.run(["unshare", "--mount", "sh", "-c", script, str(caller), os.path.join(site.programs, "knarr"), *words],
                          cwd=site.directory, env=site.environment(), capture_output=True)
    return done.returncode, (done.stdout + done.stderr).decode()
