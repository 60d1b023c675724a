"""owners - the owners, modes, ACLs and attributes in a watched folder. The folder itself is the reference.

    the rows           say just what the folder has, and their mode alone gives nobody more
    a restore          brings back exactly what the folder had
    a download         sets no owners, but gives nobody more

Without root, all entries keep their owner and group.
"""

import base64
import collections
import itertools
import os
import re
import stat
import struct

from model import ROOT, Files, is_within
from support import metadata, tree
from support.owners import ACCESS, DEFAULT, TAGS, give, set_acl

USERS, GROUPS = [5000, 5001, 5002], [33, 5000, 5001]
STRANGER = 5003  # a user, and a group
FILE_MODES = [0o600, 0o640, 0o604, 0o644, 0o664, 0o755]
DIRECTORY_MODES = [0o700, 0o750, 0o755, 0o2770, 0o2775]
STICKY_MODES = [0o1777, 0o3770]
ACLS = ["u::rwx,u:5001:rwx,g::---,m::rwx,o::---", "u::rwx,u:5002:---,g::r-x,m::r-x,o::r-x", "u::rwx,g::rwx,g:5000:r--,m::r-x,o::--x"]
XATTRS = {"user.tags": b"red\n\0", "user.empty": b""}

Metadata = collections.namedtuple("Metadata", "owner group mode acl default_acl xattrs")  # an ACL is a text, as above


# ---- changes ---------------------------------------------------------------------------------


def entries(top):
    return [top, *(os.path.join(top, os.fsdecode(name)) for name in sorted(tree(top)))]


def strip(path):
    for name in os.listxattr(path):
        if name in (ACCESS, DEFAULT, *XATTRS):
            os.removexattr(path, name)


def vary(path, chance, may_be_sticky=True):
    is_directory = os.path.isdir(path)
    strip(path)
    if os.geteuid() == 0:
        give(path, chance.choice([0, *USERS]), chance.choice([0, *GROUPS]))
    os.chmod(path, chance.choice(DIRECTORY_MODES + STICKY_MODES * may_be_sticky if is_directory else FILE_MODES))
    for name in [ACCESS] + [DEFAULT] * is_directory:
        if chance.random() < 0.4:
            set_acl(path, chance.choice(ACLS), name)
    for name, value in XATTRS.items():
        if chance.random() < 0.3:
            os.setxattr(path, name, value)


def hand_over(path):
    if os.geteuid() == 0:
        give(path, STRANGER)


def open_up(path):
    os.chmod(path, 0o777)


MISTAKES = {"chown": hand_over, "chmod": open_up, "strip": strip}


# ---- what a disk has, and what the rows say --------------------------------------------------


def acl_text(packed):
    kinds = {tag: kind for kind, tag in TAGS.items()}
    return ",".join("%s:%s:%s" % (kinds[tag][0], number if kinds[tag][1] else "", stat.filemode(bits)[-3:])
                    for tag, bits, number in struct.iter_unpack("<HHi", packed[4:]))


def of_entry(path):
    found, xattrs = os.stat(path), {name: os.getxattr(path, name) for name in os.listxattr(path)}
    return Metadata(found.st_uid, found.st_gid, stat.S_IMODE(found.st_mode), acl_text(xattrs.get(ACCESS, b"")),
                    acl_text(xattrs.get(DEFAULT, b"")), {name: value for name, value in xattrs.items() if name in XATTRS})


def on_disk(directory, top):
    """Returns the metadata of `top` in the directory, and of all below it."""
    place = os.path.join(directory, top)
    return Files({os.path.relpath(path, directory): of_entry(path) for path in entries(place)} if os.path.exists(place) else {})


def parse_row(mode, text, top_text):
    """Returns None if the owner is unknown."""
    def line(name, lines=text):
        return re.sub(r"\(.*?\)", "", "".join(re.findall(r"^knarr\.%s: (.*)" % name, lines, re.M)))

    owner, group = (line(kind) or line("usual-" + kind, top_text) for kind in ("owner", "group"))
    if not owner.isdigit() or not group.isdigit():
        return None
    mode = int(line("mode"), 8) if line("mode") else mode
    if line("acl"):
        rights = rights_in(line("acl"))
        mode = mode & ~0o777 | rights["u:"] << 6 | rights["m:"] << 3 | rights["o:"]
    xattrs = {name: base64.b64decode(value) for name, value in re.findall(r"^knarr\.xattr: ([^=]*)=(.*)", text, re.M)}
    return Metadata(int(owner), int(group), mode, line("acl"), line("default-acl"), xattrs)


def in_rows(real, top):
    _, *listed = metadata.Client(real.site, is_watcher=False).ask("LIST", ROOT, "", 10**4, 10**4, 1, 1)
    rows = {entry[6]: (entry[3], (entry + [b""] * 2)[8].decode()) for entry in listed if is_within(entry[6], top)}
    return Files({path: parse_row(mode, text, rows[top][1]) for path, (mode, text) in rows.items()})


# ---- access ----------------------------------------------------------------------------------


def rights_in(acl):
    """Returns the bits of each entry, by a name such as "u:5001" or "o:"."""
    return {entry[:-4]: sum(bit for bit, letter in zip((4, 2, 1), entry[-3:]) if letter != "-") for entry in acl.split(",") if entry}


def rights_of(entry, user, groups):
    """Returns the bits that acl(5) gives to somebody other than the owner. The bit 8 is the right to remove other people's files."""
    acl, mask = rights_in(entry.acl), entry.mode >> 3 & 7
    matches = [acl["g:%d" % group] for group in groups if "g:%d" % group in acl] + [acl.get("g:", mask)] * (entry.group in groups)
    if "u:%d" % user in acl:
        matches = [acl["u:%d" % user]]
    bits = sum(bit for bit in (4, 2, 1) if any(bit & match & mask for match in matches)) if matches else entry.mode & 7
    return bits | 8 * bool(bits & 2 and not entry.mode & stat.S_ISVTX)


def gives_more(found, before):
    """The earlier owner could have given herself any right."""
    memberships = itertools.combinations_with_replacement({STRANGER, found.group, before.group, *GROUPS}, 2)
    return found.owner not in (before.owner, os.geteuid()) or any(
        rights_of(found, user, groups) & ~rights_of(before, user, groups)
        for groups in memberships for user in {STRANGER, *USERS} - {before.owner})


def differences(expected, found):
    """Like Files.differences(), but with both values, and without the extra paths."""
    return {path: "%s instead of %s" % (found[path], entry) if path in found else "missing"
            for path, entry in expected.items() if found.get(path) != entry}
