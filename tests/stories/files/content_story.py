"""Files may have any content, any size, and any name that is not internal."""

import hashlib
import json
import os
import signal
import stat
import subprocess
import sys
import time

from support import MIB, TIMEOUT_SECONDS, content_of, has, project_path, tree, until
from support.processes import peak_kb

CLIENT = """
import sys
sys.path.insert(0, %r)
import knarr
print(getattr(knarr.Client(sys.argv[1], timeout=%d), sys.argv[2])(*sys.argv[3:]))
""" % (project_path("client/python"), TIMEOUT_SECONDS)


def peak_of(client):
    """Wait for the end of a child process, and return its peak memory in KiB."""
    peak = 0
    while client.poll() is None:
        try:
            peak = max(peak, peak_kb(client))
        except (StopIteration, FileNotFoundError, ProcessLookupError):
            break
        time.sleep(0.005)
    return peak


def make_file(path, size):
    """Write a file without holes or equal blocks, and return its hash."""
    seen = hashlib.sha256()
    block = os.urandom(MIB)
    with open(path, "wb") as file:
        for i in range(0, size, MIB):
            piece = (i.to_bytes(8, "big") + block)[:min(MIB, size - i)]
            file.write(piece)
            seen.update(piece)
    return seen.hexdigest()


def hash_of(path):
    seen = hashlib.sha256()
    with open(path, "rb") as file:
        for piece in iter(lambda: file.read(MIB), b""):
            seen.update(piece)
    return seen.hexdigest()


# ---- names -------------------------------------------------------------------------------------------


def test_internal_names_are_refused_by_every_operation_and_shown_by_none(site):
    site.configure()
    site.start()
    site.write("viking://resources/a", "a")
    for name in (".redirect.json", ".sync_log.json", ".path.ovlock", ".exact.ovlock.x.1",
                 ".knarr-place", ".knarr~1", ".Sync_Log.JSON", ".KNARR-x", ".sync_log.json/x"):
        inside = "viking://resources/" + name
        for words in (("write", inside, "--content", "x"), ("read", inside), ("stat", inside),
                      ("ls", inside), ("tree", inside), ("mkdir", inside), ("rm", inside),
                      ("rm", "-r", inside), ("truncate", inside, "0"), ("chmod", "600", inside),
                      ("mv", inside, "viking://resources/b"),
                      ("mv", "viking://resources/a", inside),
                      ("put", site.path("ov.conf"), inside), ("get", inside, site.path("got")),
                      ("glob", "*", "-u", inside), ("grep", "x", "-u", inside)):
            done = site.run(*words)
            assert done.returncode == 1, "%s: exit status %d\n%s" % (
                " ".join(words), done.returncode, done.stderr.decode())
    with open(site.path("data/viking/default/resources/.sync_log.json"), "w") as file:
        file.write("planted")
    assert site.knarr("ls", "-a", "viking://resources").split() == ["a"]
    assert "planted" not in site.knarr("grep", "planted", "-u", "viking://resources")
    assert "sync_log" not in site.knarr("glob", "**", "-u", "viking://resources")
    assert "sync_log" not in site.knarr("tree", "-a", "viking://resources")


def test_a_name_may_have_any_bytes(site):
    site.configure()
    site.start()
    names = [b"with space", b"tab\there", b"new\nline", b"quote'\"`$(x)", b"\xff\xfe no utf-8",
             "Ærøskøbing — 船".encode(), b"-rf", b"*", b"~", b"...", b"ab:c", b"\x01\x7f",
             b"c" * 255]
    for number, name in enumerate(names):
        uri = b"viking://resources/odd/" + name
        site.knarr("write", uri, "--content", str(number))
        assert site.knarr("read", uri) == str(number), name
    listed = json.loads(site.knarr("ls", "-a", "viking://resources/odd", "--json"))
    entries = listed["entries"] if isinstance(listed, dict) else listed
    found = [os.fsencode(entry["name"]) for entry in entries]
    assert sorted(found) == sorted(names)
    site.in_sync()
    assert tree(site.path("b1/default/resources/odd")) == {name: b"%d" % number for number, name in enumerate(names)}
    for name in names:
        site.knarr("mv", b"viking://resources/odd/" + name, b"viking://resources/moved/" + name)
        site.knarr("rm", b"viking://resources/moved/" + name)
    site.in_sync()
    assert tree(site.path("b1/default/resources/moved")) == {}


def test_invalid_uris_and_paths_outside_the_root_are_refused(site):
    site.configure()
    site.start()
    # A component of 256 bytes is shortened by OpenViking's rule; these are refused.
    for uri in ("viking://resources/../x", "viking://resources/a/./b", "viking://queue/x",
                "viking://resources/a\\b", "viking://", "http://resources/x", "C:/x",
                "viking://resources/a%2fb", "viking://resources/" + "d/" * 2100 + "x"):
        done = site.run("write", uri, "--content", "x")
        assert done.returncode == 1, "%s: %d %s" % (uri, done.returncode, done.stderr)
    outside = set(os.listdir(site.directory)) - {"ov.conf", "log", "data", "b1"}
    assert outside == set()


def test_nothing_is_read_or_written_through_a_link_in_the_primary(site):
    site.configure()
    site.start()
    site.write("viking://resources/real/a", "one")
    primary = site.path("data/viking/default/resources")
    os.symlink("real", os.path.join(primary, "link"))
    for words in (("read", "link/a"), ("stat", "link/a"), ("write", "link/a", "--content", "two"),
                  ("write", "link/new", "--content", "two")):
        done = site.run(words[0], "viking://resources/" + words[1], *words[2:])
        assert done.returncode == 1, "%s: exit status %d" % (" ".join(words), done.returncode)
    site.knarr("rm", "viking://resources/link/a")  # no row, so nothing to remove
    assert os.readlink(os.path.join(primary, "link")) == "real"
    assert tree(os.path.join(primary, "real")) == {b"a": b"one"}


# ---- content -----------------------------------------------------------------------------------------


def test_an_empty_file_is_a_file(site):
    site.configure()
    site.start()
    site.write("viking://resources/empty", "", "--wait")
    assert site.knarr("read", "viking://resources/empty") == ""
    assert tree(site.path("b1/default/resources")) == {b"empty": b""}
    site.write("viking://resources/empty", "filled", "--wait")
    site.knarr("truncate", "viking://resources/empty", "0", "--wait")
    assert tree(site.path("b1/default/resources")) == {b"empty": b""}
    site.stop(signal.SIGKILL)
    site.start()
    assert site.knarr("stat", "viking://resources/empty").count("\n") > 0


def test_files_of_every_size_are_read_back_unchanged(site):
    """The sizes lie around each limit: journal body, frame, credit."""
    site.configure()
    site.start()
    wanted = {}
    for size in (1, 4095, 4096, 65535, 65536, 65537, MIB - 1, MIB, MIB + 1, 8 * MIB + 1):
        content = os.urandom(size)
        name = "s%d" % size
        wanted[name.encode()] = content
        with open(site.path("source"), "wb") as file:
            file.write(content)
        site.knarr("put", site.path("source"), "viking://resources/" + name, "--wait")
        site.knarr("get", "viking://resources/" + name, site.path("got"))
        assert content_of(site.path("got")) == content, size
        part = site.run("read", "viking://resources/" + name, "--offset", str(size // 2),
                        "--limit", "1000").stdout
        assert part == content[size // 2:size // 2 + 1000], size
    assert tree(site.path("b1/default/resources")) == wanted
    site.stop(signal.SIGKILL)
    site.start()
    site.in_sync()
    assert tree(site.path("data/viking/default/resources")) == wanted


def test_1_gib_streams_through_little_memory(site):
    """1 GiB through small memory, on both ends."""
    site.configure()
    server = site.start()
    size = 1024 * MIB
    wanted = make_file(site.path("big"), size)
    site.write("viking://resources/warm", "up", "--wait")
    before = peak_kb(server)
    client = site.start_client("put", site.path("big"), "viking://resources/big", "--wait")
    put_peak = peak_of(client)
    assert client.wait() == 0, client.stderr.read()
    client = site.start_client("get", "viking://resources/big", site.path("got"))
    get_peak = peak_of(client)
    assert client.wait() == 0, client.stderr.read()
    grown = peak_kb(server) - before
    assert hash_of(site.path("got")) == wanted
    assert hash_of(site.path("b1/default/resources/big")) == wanted
    assert hash_of(site.path("data/viking/default/resources/big")) == wanted
    assert grown < 48 * 1024, "the server grew by %d KiB" % grown
    assert put_peak < 48 * 1024, "put took %d KiB" % put_peak
    assert get_peak < 48 * 1024, "get took %d KiB" % get_peak


def test_put_reads_standard_input_and_get_writes_standard_output(site):
    site.configure()
    site.start()
    content = os.urandom(3 * MIB + 7)
    site.knarr("put", "-", "viking://resources/piped", "--wait", stdin=content)
    assert site.run("get", "viking://resources/piped", "-").stdout == content
    site.knarr("write", "viking://resources/written", "-", stdin=b"from standard input")
    assert site.knarr("read", "viking://resources/written") == "from standard input"


def test_put_r_and_get_r_copy_directories(site):
    site.configure()
    site.start()
    for name in ("source/a", "source/deep/er/b", "source/empty/"):
        os.makedirs(os.path.dirname(site.path(name)), exist_ok=True)
        if not name.endswith("/"):
            with open(site.path(name), "w") as file:
                file.write(name)
    output = site.knarr("put", "-r", site.path("source"), "viking://resources/copy", "--json")
    assert sorted(receipt["uri"] for receipt in json.loads(output)["receipts"]) == \
        ["viking://resources/copy/a", "viking://resources/copy/deep/er/b"]
    has(site.knarr("put", "-r", site.path("source"), "viking://resources/again", "--receipt"),
        "uri       viking://resources/again/a\nseq  ")
    site.knarr("get", "-r", "viking://resources/copy", site.path("got"))
    assert tree(site.path("got")) == tree(site.path("source"))
    site.knarr("put", "-r", site.path("source/"), "viking://resources/below/")  # as a shell completes it
    assert site.knarr("read", "viking://resources/below/source/a") == "source/a"
    site.in_sync()
    assert tree(site.path("b1/default/resources/copy")) == tree(site.path("source"))


def across_a_restart(site, directory, *words):
    """Runs a command, and restarts the server soon after the first file in the directory."""
    client = site.start_client(*words)
    until(lambda: os.path.isdir(directory) and os.listdir(directory), "the first file")
    assert site.stop() == 0
    site.start()
    errors = client.communicate(timeout=TIMEOUT_SECONDS)[1]
    assert client.returncode == 0, errors


def test_put_and_get_copy_thousands_of_small_files_also_across_a_restart(site):
    site.configure()
    site.start()
    os.mkdir(site.path("source"))
    sizes = [0, 64 << 10, (64 << 10) + 1] + [100] * 3000  # the limit of a batch, and beyond
    for number, size in enumerate(sizes):
        with open(site.path("source", str(number)), "wb") as file:
            file.write(os.urandom(size))
    os.chmod(site.path("source/7"), 0o700)
    uri = "viking://resources/copy"
    across_a_restart(site, site.path("data/viking/default/resources/copy"),
                     "put", "-r", site.path("source"), uri)
    across_a_restart(site, site.path("got"), "get", "-r", uri, site.path("got"))
    assert tree(site.path("got")) == tree(site.path("source"))
    assert len(os.listdir(site.path("got"))) == len(sizes), "no temporary files"
    assert stat.S_IMODE(os.stat(site.path("got/7")).st_mode) == 0o700

    os.remove(site.path("got/8"))
    os.mkdir(site.path("got/8"))
    os.remove(site.path("got/9"))
    has(site.refused("get", "-r", uri, site.path("got")), "got/8 cannot be written")
    assert content_of(site.path("got/9")) == content_of(site.path("source/9"))
    assert len(os.listdir(site.path("got"))) == len(sizes), "no temporary files after a failure"


def test_get_writes_into_a_named_pipe_and_does_not_replace_the_pipe(site):
    site.configure()
    site.start()
    site.write("viking://resources/a", "abc")
    pipe = site.path("pipe")
    os.mkfifo(pipe)
    reader = subprocess.Popen(["cat", pipe], stdout=subprocess.PIPE)
    site.knarr("get", "viking://resources/a", pipe)
    assert reader.communicate(timeout=TIMEOUT_SECONDS)[0] == b"abc"
    assert stat.S_ISFIFO(os.stat(pipe).st_mode) is True


def test_calendar_variables_in_uris_become_dates(site):
    """The server expands variables such as {calendar:today} in every URI."""
    site.configure()
    site.start()
    year = time.strftime("%Y")  # wrong only in the last second of a year
    site.write("viking://resources/{calendar:year}/a", "a", "--wait")
    assert content_of(site.path("b1/default/resources", year, "a")) == b"a"
    assert site.knarr("read", "viking://resources/{calendar:year}/a") == "a"
    site.knarr("get", "-r", "viking://resources/{calendar:year}", site.path("got"))
    assert tree(site.path("got")) == {b"a": b"a"}
    has(site.knarr("glob", "*", "-u", "viking://resources/{calendar:year}"), year + "/a")
    has(site.refused("read", "viking://resources/{calendar:now}"), "today, yesterday")


def test_the_python_client_puts_and_gets(site):
    site.configure()
    site.start()
    size = 1024 * MIB + 3
    wanted = make_file(site.path("source"), size)

    def client(*words):
        client = subprocess.Popen([sys.executable, "-Bc", CLIENT, site.endpoint(), *words], text=True,
                                  stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        site.clients.append(client)
        peak = peak_of(client)
        assert peak < 64 * 1024, "%s took %d KiB" % (words[0], peak)
        output, complaint = client.communicate()
        assert client.returncode == 0, complaint
        return output

    has(client("put", site.path("source"), "viking://resources/by-python"), "seq=", "size=%d" % size)
    client("get", "viking://resources/by-python", site.path("got"))
    assert hash_of(site.path("got")) == wanted
    has(client("ls", "viking://resources"), "by-python")
    site.in_sync()
    assert hash_of(site.path("b1/default/resources/by-python")) == wanted


# ---- clients that die -----------------------------------------------------------------------------------


def test_a_client_killed_in_an_upload_leaves_no_stage_and_blocks_no_other_client(site):
    site.configure()
    site.start()
    site.write("viking://resources/big", "what was there before", "--wait")
    client = site.start_client("put", "-", "viking://resources/big")
    client.stdin.write(os.urandom(5 * MIB))
    client.stdin.flush()
    stage = site.path("data/viking/.knarr-stage")
    until(lambda: os.path.isdir(stage) and os.listdir(stage), "the upload has begun")
    client.send_signal(signal.SIGSTOP)  # keeps the upload open
    assert site.knarr("read", "viking://resources/big") == "what was there before"
    site.write("viking://resources/big", "written since", "--wait")
    site.write("viking://resources/other", "not blocked", "--wait")
    assert len(os.listdir(stage)) == 1, "uploads under way"
    client.kill()
    client.wait()
    until(lambda: not os.listdir(stage), "the stage is removed")
    assert tree(site.path("b1/default/resources")) == {b"big": b"written since", b"other": b"not blocked"}


def test_a_server_killed_in_an_upload_keeps_the_old_version(site):
    """kill -9 in the middle of an upload: the old version, and no stage after the start."""
    site.configure()
    site.start()
    site.write("viking://resources/big", "what was there before", "--wait")
    client = site.start_client("put", "-", "viking://resources/big")
    client.stdin.write(os.urandom(5 * MIB))
    client.stdin.flush()
    stage = site.path("data/viking/.knarr-stage")
    until(lambda: os.path.isdir(stage) and os.listdir(stage), "the upload has begun")
    site.stop(signal.SIGKILL)
    site.start()
    assert site.knarr("read", "viking://resources/big") == "what was there before"
    until(lambda: not os.path.isdir(stage) or not os.listdir(stage), "the stage is removed")


def test_many_clients_on_one_path_leave_one_version(site):
    """Sixteen clients on one path: one of the versions, the same everywhere."""
    site.configure()
    site.start()
    clients = [site.start_client("write", "viking://resources/hot", "--content", "version %d " % i * 1000)
               for i in range(16)]
    for client in clients:
        assert client.wait(TIMEOUT_SECONDS) == 0, client.stderr.read()
    site.in_sync()
    found = site.knarr("read", "viking://resources/hot")
    assert found in ["version %d " % i * 1000 for i in range(16)], found[:40]
    assert content_of(site.path("b1/default/resources/hot")) == found.encode()
