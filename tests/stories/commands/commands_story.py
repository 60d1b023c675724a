"""Run each command with right and wrong arguments, and check the exit status. With the address sanitizer, a leak
changes that status. So this story also finds leaks, even on error paths."""

import json
import os
import signal

from support import has

A, D, E = "viking://resources/a", "viking://resources/d", "viking://resources/e"
NOWHERE = "viking://resources/nowhere"

# The exit status, and the arguments. Each list continues from the state after the previous list.
FILES = [
    (0, "write", A, "--content", "one"),
    (0, "write", A, "--content", " two", "--append", "--receipt"),
    (0, "write", A, "--content", "O", "--offset", "0", "--wait", "--json"),
    (0, "write", A, "--from-file", "source/f", "--acks", "1"),
    (1, "write", A, "--content", "x", "--mode", "create"),
    (1, "write", A + "/below", "--content", "x"),
    (1, "write", "viking://resources/../../up", "--content", "x"),
    (2, "write", A),
    (2, "write", A, "--content", "x", "--offset", "far"),
    (0, "read", A),
    (0, "read", A, "--offset", "1", "--limit", "2"),
    (1, "read", NOWHERE),
    (1, "read", "viking://resources"),
    (0, "truncate", A, "5"),
    (1, "truncate", NOWHERE, "5"),
    (2, "truncate", A, "much"),
]
TRANSFERS = [
    (0, "put", "source/f", A),
    (0, "put", "-r", "source", D),
    (0, "put", "-r", "source", D, "--exclude", "g", "--wait"),
    (0, "put", "-r", "source", E, "--dry-run", "--json"),
    (1, "put", "nowhere", A),
    (1, "put", "source", A),
    (0, "get", A, "got"),
    (0, "get", A, "-"),
    (0, "get", "-r", D, "tree"),
    (2, "get", "-r", D, "tree", "--receipt"),
    (1, "get", NOWHERE, "nothing"),
    (1, "get", A, "no/such/directory"),
]
LISTS = [
    (0, "ls"),
    (0, "ls", "-l", "-a", "-r", "viking://resources"),
    (0, "ls", "--json", D),
    (1, "ls", NOWHERE),
    (0, "tree"),
    (0, "tree", "-L", "2", "--json"),
    (1, "tree", NOWHERE),
    (0, "stat", A),
    (0, "stat", "--json", D),
    (1, "stat", NOWHERE),
    (0, "glob", "**/f*"),
    (0, "glob", "*", "-u", D, "-n", "1"),
    (1, "glob", "*", "-u", NOWHERE),
    (2, "glob", "viking://resources/*"),
    (0, "grep", "wor.d", "-u", "viking://resources", "-i", "-n", "2", "-L", "3"),
    (1, "grep", "(", "-u", "viking://resources"),
    (1, "grep", "x", "-u", NOWHERE),
]
NAMES = [
    (0, "mkdir", E),
    (1, "mkdir", A),
    (0, "mv", D, E + "/d", "--wait"),
    (1, "mv", NOWHERE, E),
    (0, "chmod", "600", A),
    (2, "chmod", "rwx", A),
    (1, "chmod", "600", NOWHERE),
    (1, "rm", E),
    (0, "rm", "-r", E, "--receipt"),
    (0, "rm", NOWHERE),
]
REPLICATION = [
    (0, "status"),
    (0, "status", A, "--json"),
    (0, "backup", "retry", A),
    (0, "backup", "retry", "--wait", "--json"),
    (0, "wait", "--timeout", "240"),
    (0, "wait", A, "--on", "b1", "--receipt"),
    (1, "wait", A, "--on", "nobody"),
    (1, "wait", "999999", "--timeout", "1"),
    (1, "wait", "viking://nowhere/a"),
    (2, "wait", "0"),
    (2, "wait", "1x"),
    (2, "wait", "vikin://resources/a"),
    (0, "system", "backend", "sync-status", A),
    (0, "system", "backend", "sync-retry", A),
    (2, "system", "backend", "sync-status"),
    (0, "health"),
    (0, "health", "--json"),
]
WITHOUT_A_SERVER = [
    (0, "--help"),
    (0, "--version"),
    (2,),
    (2, "fly"),
    (2, "write"),
    (2, "ls", "--no-such-option"),
    (1, "--endpoint", "ipc:///nowhere/socket", "ls"),
    (1, "--endpoint", "ipc:///nowhere/socket", "put", "source/f", A),
    (2, "--config", "nowhere.conf", "ls"),
    (1, "init", "--dir", "new"),
    (1, "init", "--dir", "source", "--config", "new.conf"),
    (0, "init", "--dir", "new", "--disk", "disk", "--port", "0", "--config", "new.conf"),
]
STOPPED = [
    (2, "backup", "rename", "b1"),
    (1, "backup", "rename", "b9", "b8"),
    (1, "backup", "accept", "b9"),
    (0, "backup", "accept", "b1"),
]
SERVER = [
    (0, "--help"),
    (0, "--version"),
    (2, "fly"),
    (2, "--no-such-option"),
    (0, "doctor"),
    (0, "doctor", "--json"),
    (2, "doctor", "twice"),
    (2, "--config", "nowhere.conf"),
    (1, "--config", "nowhere.conf", "doctor"),
]


def check_statuses(site, commands, name="knarr"):
    wrong = []
    for code, *words in commands:
        done = site.run(*words, name=name)
        if done.returncode != code:
            wrong.append("%s %s: exit status %d, not %d: %s" % (
                name, " ".join(words), done.returncode, code, done.stderr.decode()[-3000:]))
    assert not wrong, "\n".join(wrong)


def prepare(site):
    site.configure()
    os.mkdir(site.path("source"))
    for name in ("f", "g"):
        with open(site.path("source", name), "w") as file:
            file.write("hello\nWorld\n")


def test_every_client_command_has_the_expected_exit_status(site):
    prepare(site)
    site.start()
    for commands in (FILES, TRANSFERS, LISTS, NAMES, REPLICATION):
        check_statuses(site, commands)
    check_statuses(site, [(0, "doctor")])
    assert site.stop() == 0


def test_commands_without_a_server_have_the_expected_exit_status(site):
    prepare(site)
    check_statuses(site, WITHOUT_A_SERVER)


def test_every_command_of_knarrd_has_the_expected_exit_status(site):
    prepare(site)
    site.start()
    assert site.stop() == 0
    check_statuses(site, STOPPED)
    check_statuses(site, SERVER, "knarrd")


def test_an_option_that_would_have_no_effect_is_an_error(site):
    """Without a server, any line that got as far as connecting would exit with 1."""
    prepare(site)
    for line in ("du -s -d 1", "du -h --json", "ls -h", "ls -l --json", "truncate a 1 --size 2", "status --max-lag 5", "status a --check",
                 "status --account x", "wait 5 --user x", "verify --account x", "backup retry --account x", "backup prune b1 --account x",
                 "access list --user x", "access revoke key --account x", "rm a --acks 0 --timeout 1", "cat a --at 1h --min-seq 1",
                 "backup accept primary --yes", "backup accept primary --client-key k", "backup add w --worker --json"):
        site.refused(*line.split(), code=2)
    for line in "--config ov.conf --yes", "join LINE --versions-before 1h":
        has(site.run(*line.split(), name="knarr-worker").stderr.decode(), "usage:")


def test_a_command_with_json_prints_one_json_value(site):
    def report(line):
        return json.loads(site.knarr(*line.split(), "--json"))

    prepare(site)
    site.start()
    site.write(A, "a", "--wait")
    assert report("backup limit b1 1M --between 8:00-18:30") == \
        {"backup": "b1", "is_paused": False, "rate": 0, "between": {"from": "08:00", "to": "18:30", "rate": 1 << 20}}
    assert [report("backup %s b1" % verb)["is_paused"] for verb in ("pause", "resume")] == [True, False]
    assert report("backup prune b1 --yes") == {"files": 0, "removed": True}
    assert [report("mkdir -p d")["outcome"] for _ in range(2)] == ["done"] * 2
    assert [report("get -r . got")["fetched"] for _ in range(2)] == [1, 0]
    assert [report("put -r got again")["sent"] for _ in range(2)] == [1, 0]
    has(report("share " + A)["url"], "X-Amz-Signature")
    assert sorted(report("access add app --bucket photos --for 1d")) == ["endpoint_url", "name", "secret"]
    site.knarr("access", "revoke", "--user", "ann")
    assert [(key["state"], key.get("buckets"), "expires" in key) for key in report("access list")] == \
        [("ov.conf", ["*"], False), ("active", ["photos"], True), ("revoked", None, False)]


def test_a_restarted_server_with_a_waiting_client_stops_cleanly(site):
    """The start replays the journal, and a client still waits at the stop."""
    prepare(site)
    site.start()
    for i in range(20):
        site.write("viking://resources/f%d" % i, "x" * 1000 * i)
    site.stop(signal.SIGKILL)
    site.start()
    client = site.start_client("wait", "999999")
    client.stdout.close()
    has(site.knarr("read", "viking://resources/f9"), "xxx")
    assert site.stop() == 0
