#!/usr/bin/python3
"""Redirected files, whose content is on backups instead of the primary."""

import json
import os
import shutil
import signal
import time

import paths  # noqa: F401
from support import TIMEOUT_SECONDS, backup, content_of, files_in, flaky, has, main, same, until

MIB = 1 << 20
ROOT = "viking://resources/"


def rule(policy, *targets):
    return {**policy, "target": list(targets)}


def extensions(*patterns):
    return {"type": "FileExtensionPolicy", "extensions": list(patterns)}


def over_size(mib):
    return {"type": "FileOverSizePolicy", "max_size_mb": mib}


def configure(site, *rules, one=None, two=None, control="control", **more):
    """Backups "one" and "two" can be steered; "rest" is no target."""
    site.configure([flaky("one", site.path("one"), site.steer("one." + control, one or "")),
                    flaky("two", site.path("two"), site.steer("two." + control, two or "")),
                    backup("rest", site.path("rest"))],
                   agfs={"redirects": list(rules)}, **more)


def redirecting(site, *rules, **more):
    configure(site, *rules, **more)
    site.start()


def put(site, uri, size, letter="x", *more):
    site.knarr("write", ROOT + uri, "-", *more, stdin=letter.encode() * size)


def has_only(site, where, *names):
    """Wait until the place has exactly these files."""
    def found():
        there = site.on_primary() if where == "primary" else files_in(site.path(where, "default/resources"))
        return sorted(there)

    until(lambda: found() == sorted(names), "%s has just %s" % (where, list(names)))


def await_released(site, *names):
    """Wait until exactly these files have left the primary."""
    site.in_sync()
    seen = files(site)
    has_only(site, "primary", *[name for name in seen if name not in names])


def content_count(site, name):
    """Return the number of redirected contents that a backup holds."""
    where = site.path(name, ".knarr-kept")
    return len(os.listdir(where)) if os.path.isdir(where) else 0


def await_both_hold(site, count):
    until(lambda: (content_count(site, "one"), content_count(site, "two")) == (count, count),
          "both keep %d contents" % count)


def await_read_order(site, name, targets):
    """Wait until reads of the file go to these targets, in this order."""
    until(lambda: json.loads(site.knarr("config", "explain", ROOT + name, "--json"))["read"] == targets,
          "%s is read from %s" % (name, targets))


def files(site):
    """{name: size} as clients see it."""
    return {e["uri"][len(ROOT):]: e["size"]
            for e in json.loads(site.knarr("tree", ROOT, "--json")) if not e["isDir"]}


def clients_see(site, **expected):
    """Assert that tree, read and stat show exactly these files."""
    same(files(site), {name: len(content) for name, content in expected.items()})
    for name, content in expected.items():
        same(site.knarr("read", ROOT + name), content)
        same(json.loads(site.knarr("stat", ROOT + name, "--json"))["size"], len(content))


ZIP = rule(extensions("(pdf|zip)"), "one", "two")


# ---- placement -----------------------------------------------------------------------------


def on_its_targets(site):
    redirecting(site, ZIP)
    put(site, "a.zip", 3)
    put(site, "d/B.PDF", 4)
    put(site, "a.txt", 5)
    await_released(site, "a.zip", "d/B.PDF")
    has_only(site, "one", "a.txt", "a.zip", "d/B.PDF")
    has_only(site, "two", "a.txt", "a.zip", "d/B.PDF")
    has_only(site, "rest", "a.txt")
    clients_see(site, **{"a.zip": "xxx", "d/B.PDF": "xxxx", "a.txt": "xxxxx"})
    has(site.knarr("glob", "**/*.PDF", "-u", ROOT), "B.PDF")
    has(site.knarr("grep", "xxxx", "-u", ROOT), "B.PDF")


def the_first_rule_decides(site):
    redirecting(site, rule(extensions("zip"), "two"), rule(over_size(0), "one"))
    put(site, "a.zip", 3)
    put(site, "b", 3)
    put(site, "empty", 0)
    await_released(site, "a.zip", "b")
    has_only(site, "one", "b", "empty")
    has_only(site, "two", "a.zip", "empty")


def counted_like_any_backup(site):
    """A quorum counts targets; the others do not get the file and are not asked."""
    redirecting(site, ZIP, sync_type="sync", write_ack_count=3, write_ack_timeout_ms=20000)
    answer = json.loads(site.write(ROOT + "a.zip", "x", "--json"))
    same((answer["required"], answer["acked"]), (2, 2))
    same([(c["name"], c["state"]) for c in answer["backups"]],
         [("one", "acked"), ("two", "acked"), ("rest", "excluded")])
    has(answer["backups"][2]["reason"], "redirects[0]: FileExtensionPolicy '(pdf|zip)'")


def explained(site):
    """Before the write, and after the release. A read counts as a redirect hit."""
    redirecting(site, ZIP)
    has(site.knarr("config", "explain", ROOT + "a.zip"), "read      primary",
        "kept      not on the primary, because of redirects[0]: FileExtensionPolicy '(pdf|zip)'",
        "rest  excluded by redirects[0]")
    put(site, "a.zip", 3)
    await_released(site, "a.zip")
    found = json.loads(site.knarr("config", "explain", ROOT + "a.zip", "--json"))
    same((found["read"], found["exists"], found["size"]), ("one, two", True, 3))
    assert "redirect" not in json.loads(site.knarr("config", "explain", ROOT + "a.txt", "--json"))
    site.knarr("read", ROOT + "a.zip")
    metrics = json.loads(site.knarr("status", "--json"))["read_route_metrics"]
    same((metrics["redirect_hits"], metrics["primary_hits"]), (1, 0))


# ---- dead targets ----------------------------------------------------------------------------


def first_target_is_down(site):
    redirecting(site, ZIP, one="all down")
    put(site, "a.zip", 3)
    has_only(site, "primary")
    clients_see(site, **{"a.zip": "xxx"})
    site.steer("one.control", "")
    site.in_sync()
    site.steer("two.control", "all down")
    until(lambda: site.run("read", ROOT + "a.zip").stdout == b"xxx", "read from the other")


def all_targets_are_down(site):
    redirecting(site, ZIP, one="all down", two="all down")
    put(site, "a.zip", 3)
    clients_see(site, **{"a.zip": "xxx"})
    has_only(site, "primary", "a.zip")
    site.stop(signal.SIGKILL)
    site.start()
    clients_see(site, **{"a.zip": "xxx"})
    site.steer("two.control", "")
    has_only(site, "primary")
    clients_see(site, **{"a.zip": "xxx"})


def only_holder_is_down(site):
    redirecting(site, rule(extensions("zip"), "one"))
    put(site, "a.zip", 3)
    put(site, "a.txt", 3)
    await_released(site, "a.zip")
    site.steer("one.control", "all down")
    same(files(site), {"a.zip": 3, "a.txt": 3})
    has(site.refused("read", ROOT + "a.zip"), "redirected to a backup", "UNAVAILABLE")
    same(site.knarr("read", ROOT + "a.txt"), "xxx")
    put(site, "b.txt", 3)
    site.refused("get", "-r", ROOT, site.path("got"))
    same(sorted(files_in(site.path("got"))), ["a.txt", "b.txt"])
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.zip")
    site.steer("one.control", "")
    until(lambda: site.run("read", ROOT + "b.zip").stdout == b"xxx", "the file can be read again")


def a_target_that_is_not_configured_any_more(site):
    redirecting(site, rule(extensions("zip"), "one"))
    put(site, "a.zip", 3)
    await_released(site, "a.zip")
    same(site.stop(), 0)
    site.configure([backup("rest", site.path("rest"))])
    site.start()
    same(files(site), {"a.zip": 3})
    has(site.refused("read", ROOT + "a.zip"), "no longer configured", "('one')")


def lose(site, name):
    """Stop the server, and take away this backup's disk."""
    same(site.stop(), 0)
    os.rename(site.path(name), site.path("%s.%d" % (name, len(os.listdir(site.directory)))))


def accept(site, name, *more):
    """Accept a new place for the backup. Return the error text, or "" after a success."""
    done = site.run("backup", "accept", name, *more)
    return done.stderr.decode() if done.returncode else ""


def accept_of_the_only_holder(site):
    """No --yes is needed while another target holds the content. A new disk becomes a holder by itself."""
    redirecting(site, ZIP)
    put(site, "a.zip", 3)
    await_released(site, "a.zip")
    for name in ("one", "two", "one", "two"):
        site.in_sync()
        clients_see(site, **{"a.zip": "xxx"})
        lose(site, name)
        same(accept(site, name), "")
        site.start()
    lose(site, "two")
    same(accept(site, "two"), "")
    os.rename(site.path("one"), site.path("one.lost"))
    has(accept(site, "one"), "of 'one' has the only copy of 1 redirected", "a.zip", "knarr backup accept one --yes")
    done = site.run("backup", "accept", "one", "--yes")
    same((done.returncode, b"a.zip" in done.stderr), (0, True), done.stderr)
    site.start()
    same(files(site), {"a.zip": 3})


def asked_in_the_order_given(site):
    """The second target gets the content first."""
    redirecting(site, rule(extensions("zip"), "two", "one"), two="all down")
    put(site, "a.zip", 3)
    has_only(site, "primary")
    site.steer("two.control", "")
    await_read_order(site, "a.zip", "two, one")


# ---- changes ------------------------------------------------------------------------


def across_a_limit(site):
    """Growing, shrinking, appending, truncating, writing at an offset, overwriting."""
    redirecting(site, rule(over_size(1), "one", "two"))
    put(site, "f", MIB)
    has_only(site, "primary", "f")
    put(site, "f", 2, "y", "--mode", "append")
    await_released(site, "f")
    has_only(site, "rest")
    same(site.knarr("read", ROOT + "f"), "x" * MIB + "yy")
    put(site, "f", 1, "z", "--mode", "append")
    put(site, "f", 1, "w", "--offset", "1")
    await_released(site, "f")
    same(site.knarr("read", ROOT + "f"), "xw" + "x" * (MIB - 2) + "yyz")
    site.knarr("truncate", ROOT + "f", "3")
    has_only(site, "primary", "f")
    same(site.knarr("read", ROOT + "f"), "xwx")
    has_only(site, "rest", "f")
    site.knarr("truncate", ROOT + "f", str(MIB + 1))
    await_released(site, "f")
    put(site, "f", 2)
    has_only(site, "primary", "f")
    clients_see(site, f="xx")


def across_names(site):
    redirecting(site, ZIP)
    put(site, "a.zip", 3)
    await_released(site, "a.zip")
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.pdf")
    await_released(site, "b.pdf")
    has_only(site, "one", "b.pdf")
    site.knarr("chmod", "600", ROOT + "b.pdf", "--wait")
    site.knarr("mv", ROOT + "b.pdf", ROOT + "c.txt")
    has_only(site, "primary", "c.txt")
    clients_see(site, **{"c.txt": "xxx"})
    same(os.stat(site.path("data/viking/default/resources/c.txt")).st_mode & 0o777, 0o600)
    has_only(site, "rest", "c.txt")
    site.knarr("mv", ROOT + "c.txt", ROOT + "d.zip")
    await_released(site, "d.zip")
    has_only(site, "rest")
    put(site, "e.txt", 1)
    site.knarr("mv", ROOT + "d.zip", ROOT + "e.txt")
    clients_see(site, **{"e.txt": "xxx"})


def with_its_directory(site):
    redirecting(site, ZIP)
    for name in ("d/a.zip", "d/e/b.zip", "d/e/b.txt", "x/c.zip"):
        put(site, name, 3)
    await_released(site, "d/a.zip", "d/e/b.zip", "x/c.zip")
    site.knarr("mv", ROOT + "d", ROOT + "x/y")
    clients_see(site, **{"x/y/a.zip": "xxx", "x/y/e/b.zip": "xxx", "x/y/e/b.txt": "xxx", "x/c.zip": "xxx"})
    site.stop(signal.SIGKILL)
    site.start()
    clients_see(site, **{"x/y/a.zip": "xxx", "x/y/e/b.zip": "xxx", "x/y/e/b.txt": "xxx", "x/c.zip": "xxx"})
    site.in_sync()
    has_only(site, "one", "x/c.zip", "x/y/a.zip", "x/y/e/b.txt", "x/y/e/b.zip")
    site.knarr("rm", "-r", ROOT + "x/y")
    clients_see(site, **{"x/c.zip": "xxx"})
    has_only(site, "one", "x/c.zip")
    site.knarr("rm", ROOT + "x/c.zip")
    same(files(site), {})


def unused_content(site):
    redirecting(site, ZIP, knarr={"checkpoint_interval_ms": 50})
    for round in range(3):
        for name in ("a.zip", "b.zip", "d/c.zip"):
            put(site, name, 3 + round)
        await_released(site, "a.zip", "b.zip", "d/c.zip")
        if round == 1:
            site.stop(signal.SIGKILL)
            site.start()
    site.knarr("rm", "-r", ROOT + "d")
    put(site, "more.txt", 1)
    await_both_hold(site, 2)


def unused_content_without_rules(site):
    """The target is down until the rules are gone."""
    redirecting(site, ZIP)
    put(site, "a.zip", 3)
    await_released(site, "a.zip")
    await_both_hold(site, 1)
    site.steer("two.control", "all down")
    site.knarr("rm", "viking://resources/a.zip")
    until(lambda: content_count(site, "one") == 0, "the reachable target removes the content", 30)
    same(site.stop(), 0)
    site.steer("two.control", "")
    configure(site)
    site.start()
    await_both_hold(site, 0)


def unused_content_after_a_lost_answer(site):
    """The target stores the content, but the answer is lost. Then the file changes."""
    redirecting(site, ZIP)
    for is_killed in (False, True):
        site.steer("two.control", "link lose retry io")
        put(site, "a.zip", 3)
        until(lambda: content_count(site, "two") > 0, "the target holds the content")
        if is_killed:
            site.stop(signal.SIGKILL)
            site.start()
        put(site, "a.zip", 4)
        site.steer("two.control", "")
        await_released(site, "a.zip")
        await_both_hold(site, 1)


def repeated_kills(site):
    """The server is killed again and again during releases and recalls."""
    redirecting(site, rule(over_size(0), "one", "two"), knarr={"checkpoint_interval_ms": 20})
    content = ""
    for round in range(12):
        put(site, "f", 1, "abcdefghijkl"[round], "--mode", "append")
        content += "abcdefghijkl"[round]
        if round % 3:
            site.knarr("mv", ROOT + "f", ROOT + "g")
            site.knarr("mv", ROOT + "g", ROOT + "f")
        site.stop(signal.SIGKILL)
        site.start()
        clients_see(site, f=content)
    await_released(site, "f")


# ---- other policies -----------------------------------------------------------------------------


def under_other_rules(site):
    redirecting(site, ZIP)
    put(site, "a.zip", 3)
    put(site, "b.zip", 3)
    await_released(site, "a.zip", "b.zip")
    same(site.stop(), 0)
    redirecting(site)
    clients_see(site, **{"a.zip": "xxx", "b.zip": "xxx"})
    has_only(site, "primary")
    put(site, "a.zip", 4)
    has_only(site, "primary", "a.zip")
    has_only(site, "rest", "a.zip")
    same(site.stop(), 0)
    redirecting(site, rule(extensions("zip"), "two"))
    has_only(site, "primary", "a.zip")
    put(site, "a.zip", 5)
    has_only(site, "primary")
    has_only(site, "rest")
    clients_see(site, **{"a.zip": "xxxxx", "b.zip": "xxx"})


def a_damaged_copy_is_not_the_only_copy(site):
    """The file is older than the rule, so only the rename moves the content off the primary."""
    redirecting(site)
    put(site, "a.zip", 3, "x", "--wait")
    same(site.stop(), 0)
    for target in "one", "two":
        copy = site.path(target, "default/resources/a.zip")
        before = os.stat(copy)
        with open(copy, "r+b") as file:
            file.write(b"y")
        os.utime(copy, ns=(before.st_atime_ns, before.st_mtime_ns))
    redirecting(site, ZIP)
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.zip")
    await_released(site, "b.zip")
    clients_see(site, **{"b.zip": "xxx"})


def rules_change_after_a_crash(site):
    """Only the journal says where the file went, and no policy does any more."""
    for policies in ([], [rule(extensions("doc"), "two")]):
        redirecting(site, ZIP, knarr={"checkpoint_interval_ms": 600000})
        put(site, "a.zip", 3)
        await_released(site, "a.zip")
        site.stop(signal.SIGKILL)
        for _ in range(2):  # a target frees content that no row needs
            redirecting(site, *policies)
            clients_see(site, **{"a.zip": "xxx"})
            same(site.stop(), 0)


def rules_change_under_load(site):
    """Each reload comes during reads, changes and renames of redirected files."""
    redirecting(site, ZIP)
    put(site, "large.zip", 20 * MIB)
    put(site, "0.zip", MIB)
    await_released(site, "large.zip", "0.zip")
    for number in range(6):
        configure(site, *[[], [rule(extensions("zip"), "two")], [ZIP]][number % 3])
        traffic = [site.start_client("get", ROOT + "large.zip", site.path("got")),
                   site.start_client("write", ROOT + "n%d.zip" % number, "--content", "%d" % number),
                   site.start_client("chmod", "6%d0" % number, ROOT + "large.zip"),
                   site.start_client("mv", ROOT + "%d.%s" % (number, ("zip", "txt")[number % 2]),
                                     ROOT + "%d.%s" % (number + 1, ("txt", "zip")[number % 2]))]
        same(json.loads(site.knarr("config", "reload", "--json"))["status"], "done")
        for client in traffic:
            same(client.communicate(timeout=TIMEOUT_SECONDS)[1], b"")
        same(content_of(site.path("got")), b"x" * 20 * MIB)
    same(site.knarr("read", ROOT + "6.zip"), "x" * MIB)
    for number in range(6):
        same(site.knarr("read", ROOT + "n%d.zip" % number), "%d" % number)
    put(site, "last.zip", 3)
    until(lambda: not os.path.exists(site.path("data/viking/default/resources/last.zip")),
          "the file leaves the primary")


def read_over_a_reload(site):
    """The reload restarts both holders, and their places open slowly."""
    redirecting(site, ZIP)
    put(site, "a.zip", 3)
    await_released(site, "a.zip")
    await_both_hold(site, 1)
    time.sleep(3.5)  # outlasts the time for which reads wait for holders after a start
    configure(site, ZIP, one="open slow 1000", two="open slow 1000", control="other")
    clients = [site.start_client("config", "reload")]
    while clients[0].poll() is None:
        clients.append(site.start_client("read", ROOT + "a.zip"))
        time.sleep(0.02)
    same({client.communicate() for client in clients[1:]}, {(b"xxx", b"")})
    same(clients[0].returncode, 0)


def large(site):
    redirecting(site, rule(over_size(1), "one", "two"))
    with open(site.path("source"), "wb") as file:
        for i in range(40):
            file.write(bytes([i]) * MIB)
    site.knarr("put", site.path("source"), ROOT + "large")
    await_released(site, "large")
    site.in_sync()
    same(len(os.listdir(site.path("one/.knarr-kept"))), 1)
    until(lambda: os.path.isdir(site.path("two/.knarr-kept")), "both targets hold the content")
    shutil.rmtree(site.path("one/.knarr-kept"))
    site.knarr("get", ROOT + "large", site.path("copy"))
    same(content_of(site.path("copy")) == content_of(site.path("source")), True)


stories = [
    ("a redirected file is on its targets, and seen like any other", on_its_targets),
    ("the first matching rule decides", the_first_rule_decides),
    ("only the targets of a file count for its quorum", counted_like_any_backup),
    ("the rule and the place of a redirected file are explained", explained),
    ("the next target takes the file while the first target is down", first_target_is_down),
    ("a file stays on the primary until a target has the content", all_targets_are_down),
    ("a dead target makes one file unreadable, and no listing wrong",
     only_holder_is_down),
    ("a failed read names a holder that is no longer configured", a_target_that_is_not_configured_any_more),
    ("accept needs --yes to give up the only holder of a file",
     accept_of_the_only_holder),
    ("targets are asked in the order given", asked_in_the_order_given),
    ("a file is released when it grows past a limit, and recalled when it shrinks", across_a_limit),
    ("a rename across a rule releases or recalls the file", across_names),
    ("a directory with redirected files is renamed and removed", with_its_directory),
    ("targets remove the content of deleted and replaced files, also after a crash", unused_content),
    ("a target removes unused content whose acknowledgement was lost", unused_content_after_a_lost_answer),
    ("a target removes unused content after the last rule is gone", unused_content_without_rules),
    ("no crash leaves a file in two places, or in none", repeated_kills),
    ("under other policies a file keeps its place until it is written",
     under_other_rules),
    ("a rename under a new rule does not make a damaged copy the only copy",
     a_damaged_copy_is_not_the_only_copy),
    ("rules that change after a crash lose no file", rules_change_after_a_crash),
    ("rules may change during releases and recalls", rules_change_under_load),
    ("a redirected file can be read during a reload", read_over_a_reload),
    ("a large file comes from another target when one has lost it", large),
]

if __name__ == "__main__":
    main(stories)
