"""WebDAV with the programs that people use: rclone, cadaver and davfs2; and litmus, which tests servers."""

import hashlib
import os
import re
import shutil
import subprocess

from support import TIMEOUT_SECONDS, LeftOut, content_of, document, tree
from support.gateway import dav, on_primary, serve, user_key
from support.versions import keeping, moment

NAMES = ("a b.txt", "wörld & <x>", "100%", "plus+plus", "semi;colon=", ".hidden", "empty")


def make_files(site, name):
    """Bytes of any kind under names of any kind, and an empty directory."""
    top = site.path(name)
    os.makedirs(top + "/sub/sub sub")
    os.makedirs(top + "/nothing")
    for i, file in enumerate(NAMES):
        for directory in (top, top + "/sub/sub sub"):
            with open(os.path.join(directory, file), "wb") as out:
                out.write(os.urandom(i * 1000) if file != "empty" else b"")
    with open(top + "/digits", "w") as out:
        out.write("0123456789")
    with open(top + "/large", "wb") as out:
        out.write(os.urandom(5000000))
    return top


def run(site, *words, stdin=None, code=0):
    done = subprocess.run(words, cwd=site.directory, env={**os.environ, "HOME": site.directory}, input=stdin,
                          capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
    assert done.returncode == code, "%s\n%s%s" % (words, done.stdout, done.stderr)
    return done.stdout + done.stderr


def rclone(site, vendor):
    def call(*words):
        return run(site, "rclone", "--config", "", "--webdav-url", site.url + "/webdav", "--webdav-vendor", vendor,
                   "--retries", "1", *words)
    return call


def test_rclone_copies_checks_moves_and_syncs(site):
    serve(site)
    call = rclone(site, "other")
    files = make_files(site, "files")
    call("copy", files, ":webdav:resources/a", "--create-empty-src-dirs")
    assert on_primary(site, "a") == tree(files)
    call("check", files, ":webdav:resources/a", "--download")
    call("copy", ":webdav:resources/a", site.path("back"), "--create-empty-src-dirs")
    assert tree(site.path("back")) == tree(files)
    assert call("-q", "cat", "--offset", "4", "--count", "3", ":webdav:resources/a/digits") == "456"
    call("moveto", ":webdav:resources/a", ":webdav:resources/b")
    call("copyto", ":webdav:resources/b/large", ":webdav:resources/large")
    assert (on_primary(site, "large") == {} and on_primary(site)[b"large"]) == tree(files)[b"large"]
    os.remove(files + "/large")
    call("-v", "sync", files, ":webdav:resources/b")
    assert on_primary(site, "b") == tree(files)
    call("purge", ":webdav:resources/b")
    assert list(on_primary(site)) == [b"large"]


def test_rclone_compares_times_and_a_wrong_checksum_is_refused(site):
    """With the headers of ownCloud, files keep their times, so rclone sees a change of the same size."""
    serve(site)
    call = rclone(site, "owncloud")
    files = make_files(site, "files")
    os.utime(files + "/large", (1500000000, 1500000000))
    call("-v", "sync", files, ":webdav:resources/a")
    site.in_sync()
    for where in ("data/viking/default/resources/a/large", "b1/default/resources/a/large"):
        assert int(os.stat(site.path(where)).st_mtime) == 1500000000, where
    call("moveto", ":webdav:resources/a", ":webdav:resources/b")
    assert "Copied" not in call("-v", "sync", files, ":webdav:resources/b")
    with open(files + "/large", "r+b") as out:
        out.write(b"other bytes")
    assert re.findall("INFO  : (.*): Copied", call("-v", "sync", files, ":webdav:resources/b")) == ["large"]
    assert on_primary(site, "b")[b"large"] == content_of(files + "/large")
    times = set()
    for content in (b"1", b"2"):
        assert dav(site, "PUT", "one", content, X_OC_Mtime="1500000000").headers["X-OC-MTime"] == "accepted"
        times.add(os.stat(site.path("data/viking/default/resources/one")).st_mtime_ns)
    assert len(times) == 2, "two versions have two times"
    for right, status in ((hashlib.sha1(b"x").hexdigest(), 201), ("0" * 40, 400)):
        assert dav(site, "PUT", "sum%d" % status, b"x", OC_Checksum="SHA1:" + right).status == status
    assert b"sum400" not in on_primary(site)


def test_cadaver_puts_locks_copies_moves_and_deletes(site):
    serve(site)
    files = make_files(site, "files")
    commands = """
        mkcol c
        cd c
        put files/large large
        lock large
        put files/empty large
        unlock large
        put files/large one
        copy one two
        move two three
        mkcol sub
        copy sub other
        rmcol sub
        get three back
        delete one
        ls
        quit
        """
    output = run(site, "cadaver", site.url + "/webdav/resources/", stdin="\n".join(map(str.strip, commands.split("\n"))))
    assert "failed" not in output, output
    large = content_of(files + "/large")
    assert on_primary(site, "c") == {b"large": b"", b"three": large, b"other": None}
    assert content_of(site.path("back")) == large


def test_rclone_mounts_the_past_as_the_manual_shows(site):
    if not os.access("/dev/fuse", os.W_OK):
        raise LeftOut("needs /dev/fuse")
    section = document("docs/users/versions.md").split("## Mount the past")[1].split("\n## ")[0]
    create, make, mount, look, unmount = re.findall(r"(?m)^    (.*)$", section)
    serve(site, server={"root_api_key": "root"}, items=[keeping(site)])
    files = make_files(site, "files")
    site.knarr("put", "-r", files, "photos")
    before = moment(site)
    site.knarr("rm", "-r", "photos/sub", "--wait")
    run(site, "sh", "-c", create.replace("http://127.0.0.1:1933", site.url) + " user=ann pass=" + user_key(site, "ann", "--read-only"))
    run(site, "sh", "-c", make)
    run(site, "sh", "-c", mount + " >rclone.log 2>&1")
    try:
        assert "digits" in run(site, "sh", "-c", look)
    finally:
        run(site, "sh", "-c", unmount)
    run(site, "sh", "-c", mount.replace("past:", "past:" + before) + " >rclone.log 2>&1")
    try:
        assert tree(site.path("past/resources/photos")) == tree(files)
    finally:
        run(site, "sh", "-c", unmount)


def test_davfs2_mounts_the_server(site):
    """davfs2 creates files with LOCK. It runs as a user of its own, so it needs a key."""
    if not os.path.exists("/dev/fuse") or os.getuid() != 0:
        print("left out: davfs2 needs root and /dev/fuse")
        return
    serve(site, server={"root_api_key": "root"})
    files, mount, conf, secrets = make_files(site, "files"), *map(site.path, ("mount", "davfs2.conf", "secrets"))
    os.mkdir(mount)
    with open(secrets, "w") as out:
        out.write("%s/webdav ann %s\n" % (site.url, user_key(site, "ann")))
    os.chmod(secrets, 0o600)
    with open(conf, "w") as out:  # Linux 6.16 asks for more than 16 KiB of a directory at once
        out.write("secrets %s\nask_auth 0\nuse_locks 1\ndelay_upload 0\nbuf_size 256\n" % secrets)
    run(site, "mount.davfs", "-o", "conf=" + conf, site.url + "/webdav", mount)
    try:
        shutil.copytree(files, mount + "/resources/d")
        os.rename(mount + "/resources/d/large", mount + "/resources/d/moved")
        os.remove(mount + "/resources/d/empty")
        assert content_of(mount + "/resources/d/moved") == content_of(files + "/large")
    finally:
        run(site, "umount", mount)
    expected = tree(files)
    expected[b"moved"] = expected.pop(b"large")
    del expected[b"empty"]
    found = on_primary(site, "d")
    assert (found == expected, sorted(found)) == (True, sorted(expected))


def test_litmus_finds_no_mistake_with_files_and_copies(site):
    """The standard, as the authors of neon test it. Its other parts are about locks, and about properties that clients set."""
    serve(site)
    output = run(site, "env", "TESTS=basic copymove http", "litmus", site.url + "/webdav/resources/")
    assert (output.count("100.0%"), "FAIL" in output or "WARNING" in output) == (3, False), output


def test_litmus_finds_no_mistake_with_locks(site):
    """Three of its steps end by setting a property of their own, which knarr refuses to everybody."""
    serve(site)
    output = run(site, "env", "TESTS=locks", "litmus", site.url + "/webdav/resources/", code=1)
    assert re.findall(r"(?:FAIL|WARNING) ?(?:\((\w+).*: (\d+) )?", output) == [("PROPPATCH", "403")] * 3, output
    assert "38 passed" in output
