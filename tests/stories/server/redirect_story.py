#!/usr/bin/python3
"""Files that are kept on backups instead of the primary: one life of such a file after the other."""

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


def configure(place, *rules, one=None, two=None, control="control", **more):
    """Backups "one" and "two" can be steered; "rest" is no target."""
    place.configure([flaky("one", place.path("one"), place.say("one." + control, one or "")),
                     flaky("two", place.path("two"), place.say("two." + control, two or "")),
                     backup("rest", place.path("rest"))],
                    agfs={"redirects": list(rules)}, **more)


def redirecting(place, *rules, **more):
    configure(place, *rules, **more)
    place.start()


def put(place, uri, size, letter="x", *more):
    place.knarr("write", ROOT + uri, "-", *more, stdin=letter.encode() * size)


def has_only(place, where, *names):
    """The files that a place has, sooner or later."""
    def found():
        there = place.on_primary() if where == "primary" else files_in(place.path(where, "default/resources"))
        return sorted(there)

    until(lambda: found() == sorted(names), "%s has just %s" % (where, list(names)))


def away(place, *names):
    """These, and only these, have left the primary for both targets."""
    place.in_sync()
    seen = files(place)
    has_only(place, "primary", *[name for name in seen if name not in names])


def kept(place, name):
    """How many contents a target keeps."""
    where = place.path(name, ".knarr-kept")
    return len(os.listdir(where)) if os.path.isdir(where) else 0


def kept_by_both(place, count):
    until(lambda: (kept(place, "one"), kept(place, "two")) == (count, count),
          "both keep %d contents" % count)


def read_from(place, name, targets):
    """These keep it, as soon as all that shall do, and are asked for it in this order."""
    until(lambda: json.loads(place.knarr("explain", ROOT + name, "--json"))["read"] == targets,
          "%s is read from %s" % (name, targets))


def files(place):
    """{name: size} as clients see it."""
    return {e["uri"][len(ROOT):]: e["size"]
            for e in json.loads(place.knarr("tree", ROOT, "--json")) if not e["isDir"]}


def seen(place, **expected):
    """Each file is listed, told and read like any other."""
    same(files(place), {name: len(content) for name, content in expected.items()})
    for name, content in expected.items():
        same(place.knarr("read", ROOT + name), content)
        same(json.loads(place.knarr("stat", ROOT + name, "--json"))["size"], len(content))


ZIP = rule(extensions("(pdf|zip)"), "one", "two")


# ---- where it is -----------------------------------------------------------------------------


def on_its_targets(place):
    redirecting(place, ZIP)
    put(place, "a.zip", 3)
    put(place, "d/B.PDF", 4)
    put(place, "a.txt", 5)
    away(place, "a.zip", "d/B.PDF")
    has_only(place, "one", "a.txt", "a.zip", "d/B.PDF")
    has_only(place, "two", "a.txt", "a.zip", "d/B.PDF")
    has_only(place, "rest", "a.txt")
    seen(place, **{"a.zip": "xxx", "d/B.PDF": "xxxx", "a.txt": "xxxxx"})
    has(place.knarr("glob", "**/*.PDF", "-u", ROOT), "B.PDF")
    has(place.knarr("grep", "xxxx", "-u", ROOT), "B.PDF")


def the_first_rule_decides(place):
    redirecting(place, rule(extensions("zip"), "two"), rule(over_size(0), "one"))
    put(place, "a.zip", 3)
    put(place, "b", 3)
    put(place, "empty", 0)
    away(place, "a.zip", "b")
    has_only(place, "one", "b", "empty")
    has_only(place, "two", "a.zip", "empty")


def counted_like_any_backup(place):
    """A quorum counts targets; the others do not get the file and are not asked."""
    redirecting(place, ZIP, sync_type="sync", write_ack_count=3, write_ack_timeout_ms=20000)
    answer = json.loads(place.write(ROOT + "a.zip", "x", "--json"))
    same((answer["required"], answer["acked"]), (2, 2))
    same([(c["name"], c["state"]) for c in answer["backups"]],
         [("one", "acked"), ("two", "acked"), ("rest", "excluded")])
    has(answer["backups"][2]["reason"], "redirects[0]: FileExtensionPolicy '(pdf|zip)'")


def explained(place):
    """Before it is written, and when it has left; and a read says who had it."""
    redirecting(place, ZIP)
    has(place.knarr("explain", ROOT + "a.zip"), "read      primary",
        "kept      not on the primary, by redirects[0]: FileExtensionPolicy '(pdf|zip)'",
        "rest  excluded by redirects[0]")
    put(place, "a.zip", 3)
    away(place, "a.zip")
    found = json.loads(place.knarr("explain", ROOT + "a.zip", "--json"))
    same((found["read"], found["exists"], found["size"]), ("one, two", True, 3))
    assert "redirect" not in json.loads(place.knarr("explain", ROOT + "a.txt", "--json"))
    place.knarr("read", ROOT + "a.zip")
    metrics = json.loads(place.knarr("sync", "status", "--json"))["read_route_metrics"]
    same((metrics["redirect_hits"], metrics["primary_hits"]), (1, 0))


# ---- dead targets ----------------------------------------------------------------------------


def the_next_target_takes_it(place):
    redirecting(place, ZIP, one="all down")
    put(place, "a.zip", 3)
    has_only(place, "primary")
    seen(place, **{"a.zip": "xxx"})
    place.say("one.control", "")
    place.in_sync()
    place.say("two.control", "all down")
    until(lambda: place.run("read", ROOT + "a.zip").stdout == b"xxx", "read from the other")


def it_stays_until_one_takes_it(place):
    redirecting(place, ZIP, one="all down", two="all down")
    put(place, "a.zip", 3)
    seen(place, **{"a.zip": "xxx"})
    has_only(place, "primary", "a.zip")
    place.stop(signal.SIGKILL)
    place.start()
    seen(place, **{"a.zip": "xxx"})
    place.say("two.control", "")
    has_only(place, "primary")
    seen(place, **{"a.zip": "xxx"})


def a_dead_target_is_one_file_that_cannot_be_read(place):
    redirecting(place, rule(extensions("zip"), "one"))
    put(place, "a.zip", 3)
    put(place, "a.txt", 3)
    away(place, "a.zip")
    place.say("one.control", "all down")
    same(files(place), {"a.zip": 3, "a.txt": 3})
    has(place.refused("read", ROOT + "a.zip"), "kept elsewhere", "UNAVAILABLE")
    same(place.knarr("read", ROOT + "a.txt"), "xxx")
    put(place, "b.txt", 3)
    place.refused("get", "-r", ROOT, place.path("got"))
    same(sorted(files_in(place.path("got"))), ["a.txt", "b.txt"])
    place.knarr("mv", ROOT + "a.zip", ROOT + "b.zip")
    place.say("one.control", "")
    until(lambda: place.run("read", ROOT + "b.zip").stdout == b"xxx", "it can be read again")


def a_target_that_is_not_configured_any_more(place):
    redirecting(place, rule(extensions("zip"), "one"))
    put(place, "a.zip", 3)
    away(place, "a.zip")
    same(place.stop(), 0)
    place.configure([backup("rest", place.path("rest"))])
    place.start()
    same(files(place), {"a.zip": 3})
    has(place.refused("read", ROOT + "a.zip"), "kept by one, which is not configured any more")


def lose(place, name):
    """The server is stopped, and this backup's disk is gone."""
    same(place.stop(), 0)
    os.rename(place.path(name), place.path("%s.%d" % (name, len(os.listdir(place.directory)))))


def accept(place, name, *more):
    """What the operator is told if the backup may not begin anew."""
    done = place.run("backup", "accept", name, *more, name="knarrd")
    return done.stderr.decode() if done.returncode else ""


def a_place_that_alone_has_files(place):
    """Is not given up by the way; one that another target can stand in for is."""
    redirecting(place, ZIP)
    put(place, "a.zip", 3)
    for name in ("one", "two"):
        place.knarr("plan", "--apply", "--wait")
        read_from(place, "a.zip", "one, two")
        lose(place, name)
        same(accept(place, name), "")
        place.start()
        seen(place, **{"a.zip": "xxx"})
    lose(place, "one")
    has(accept(place, "one"), "redirected files are where 'one' was, and nowhere else: 1, such as", "--force")
    same(accept(place, "one", "--force"), "")
    place.start()
    same(files(place), {"a.zip": 3})


def asked_in_the_order_given(place):
    """Whoever came to keep it first: it is read from the first target that is up."""
    redirecting(place, rule(extensions("zip"), "two", "one"), two="all down")
    put(place, "a.zip", 3)
    has_only(place, "primary")
    place.say("two.control", "")
    read_from(place, "a.zip", "two, one")


# ---- what is done to it ------------------------------------------------------------------------


def across_a_limit(place):
    """Growing, shrinking, appending, truncating, writing at an offset, overwriting."""
    redirecting(place, rule(over_size(1), "one", "two"))
    put(place, "f", MIB)
    has_only(place, "primary", "f")
    put(place, "f", 2, "y", "--mode", "append")
    away(place, "f")
    has_only(place, "rest")
    same(place.knarr("read", ROOT + "f"), "x" * MIB + "yy")
    put(place, "f", 1, "z", "--mode", "append")
    put(place, "f", 1, "w", "--offset", "1")
    away(place, "f")
    same(place.knarr("read", ROOT + "f"), "xw" + "x" * (MIB - 2) + "yyz")
    place.knarr("truncate", ROOT + "f", "3")
    has_only(place, "primary", "f")
    same(place.knarr("read", ROOT + "f"), "xwx")
    has_only(place, "rest", "f")
    place.knarr("truncate", ROOT + "f", str(MIB + 1))
    away(place, "f")
    put(place, "f", 2)
    has_only(place, "primary", "f")
    seen(place, f="xx")


def across_names(place):
    redirecting(place, ZIP)
    put(place, "a.zip", 3)
    away(place, "a.zip")
    place.knarr("mv", ROOT + "a.zip", ROOT + "b.pdf")
    away(place, "b.pdf")
    has_only(place, "one", "b.pdf")
    place.knarr("chmod", "600", ROOT + "b.pdf", "--wait")
    place.knarr("mv", ROOT + "b.pdf", ROOT + "c.txt")
    has_only(place, "primary", "c.txt")
    seen(place, **{"c.txt": "xxx"})
    same(os.stat(place.path("data/viking/default/resources/c.txt")).st_mode & 0o777, 0o600)
    has_only(place, "rest", "c.txt")
    place.knarr("mv", ROOT + "c.txt", ROOT + "d.zip")
    away(place, "d.zip")
    has_only(place, "rest")
    put(place, "e.txt", 1)
    place.knarr("mv", ROOT + "d.zip", ROOT + "e.txt")
    seen(place, **{"e.txt": "xxx"})


def with_its_directory(place):
    redirecting(place, ZIP)
    for name in ("d/a.zip", "d/e/b.zip", "d/e/b.txt", "x/c.zip"):
        put(place, name, 3)
    away(place, "d/a.zip", "d/e/b.zip", "x/c.zip")
    place.knarr("mv", ROOT + "d", ROOT + "x/y")
    seen(place, **{"x/y/a.zip": "xxx", "x/y/e/b.zip": "xxx", "x/y/e/b.txt": "xxx", "x/c.zip": "xxx"})
    place.stop(signal.SIGKILL)
    place.start()
    seen(place, **{"x/y/a.zip": "xxx", "x/y/e/b.zip": "xxx", "x/y/e/b.txt": "xxx", "x/c.zip": "xxx"})
    place.in_sync()
    has_only(place, "one", "x/c.zip", "x/y/a.zip", "x/y/e/b.txt", "x/y/e/b.zip")
    place.knarr("rm", "-r", ROOT + "x/y")
    seen(place, **{"x/c.zip": "xxx"})
    has_only(place, "one", "x/c.zip")
    place.knarr("rm", ROOT + "x/c.zip")
    same(files(place), {})


def nothing_is_kept_for_nothing(place):
    """Content of files that are gone or others goes from the targets, also after a crash."""
    redirecting(place, ZIP, knarr={"checkpoint_interval_ms": 50})
    for round in range(3):
        for name in ("a.zip", "b.zip", "d/c.zip"):
            put(place, name, 3 + round)
        away(place, "a.zip", "b.zip", "d/c.zip")
        if round == 1:
            place.stop(signal.SIGKILL)
            place.start()
    place.knarr("rm", "-r", ROOT + "d")
    put(place, "more.txt", 1)
    kept_by_both(place, 2)


def kept_when_no_rule_is_left(place):
    """Nor if it could not be removed before the rules went."""
    redirecting(place, ZIP)
    put(place, "a.zip", 3)
    away(place, "a.zip")
    kept_by_both(place, 1)
    place.say("two.control", "all down")
    place.knarr("rm", "viking://resources/a.zip")
    until(lambda: kept(place, "one") == 0, "who is there lets go", 30)
    same(place.stop(), 0)
    place.say("two.control", "")
    configure(place)
    place.start()
    kept_by_both(place, 0)


def kept_unknown(place):
    """It has the content, and its answer is lost; then the file changes."""
    redirecting(place, ZIP)
    for is_killed in (False, True):
        place.say("two.control", "link lose retry io")
        put(place, "a.zip", 3)
        until(lambda: kept(place, "two") > 0, "it is kept")
        if is_killed:
            place.stop(signal.SIGKILL)
            place.start()
        put(place, "a.zip", 4)
        place.say("two.control", "")
        away(place, "a.zip")
        kept_by_both(place, 1)


def on_a_way_that_is_cut(place):
    """Killed again and again while files leave and come back: always one whole file."""
    redirecting(place, rule(over_size(0), "one", "two"), knarr={"checkpoint_interval_ms": 20})
    content = ""
    for round in range(12):
        put(place, "f", 1, "abcdefghijkl"[round], "--mode", "append")
        content += "abcdefghijkl"[round]
        if round % 3:
            place.knarr("mv", ROOT + "f", ROOT + "g")
            place.knarr("mv", ROOT + "g", ROOT + "f")
        place.stop(signal.SIGKILL)
        place.start()
        seen(place, f=content)
    away(place, "f")


# ---- other policies -----------------------------------------------------------------------------


def it_keeps_its_place_under_other_policies(place):
    """Until it is written again."""
    redirecting(place, ZIP)
    put(place, "a.zip", 3)
    put(place, "b.zip", 3)
    away(place, "a.zip", "b.zip")
    same(place.stop(), 0)
    redirecting(place)
    seen(place, **{"a.zip": "xxx", "b.zip": "xxx"})
    has_only(place, "primary")
    put(place, "a.zip", 4)
    has_only(place, "primary", "a.zip")
    has_only(place, "rest", "a.zip")
    same(place.stop(), 0)
    redirecting(place, rule(extensions("zip"), "two"))
    has_only(place, "primary", "a.zip")
    put(place, "a.zip", 5)
    has_only(place, "primary")
    has_only(place, "rest")
    seen(place, **{"a.zip": "xxxxx", "b.zip": "xxx"})


def a_damaged_copy_is_not_the_only_copy(place):
    """The file is older than the rule, so only the rename moves the content off the primary."""
    redirecting(place)
    put(place, "a.zip", 3, "x", "--wait")
    same(place.stop(), 0)
    for target in "one", "two":
        copy = place.path(target, "default/resources/a.zip")
        before = os.stat(copy)
        with open(copy, "r+b") as file:
            file.write(b"y")
        os.utime(copy, ns=(before.st_atime_ns, before.st_mtime_ns))
    redirecting(place, ZIP)
    place.knarr("mv", ROOT + "a.zip", ROOT + "b.zip")
    away(place, "b.zip")
    seen(place, **{"b.zip": "xxx"})


def changed_while_it_was_dead(place):
    """Only the journal says where the file went, and no policy does any more."""
    for policies in ([], [rule(extensions("doc"), "two")]):
        redirecting(place, ZIP, knarr={"checkpoint_interval_ms": 600000})
        put(place, "a.zip", 3)
        away(place, "a.zip")
        place.stop(signal.SIGKILL)
        for _ in range(2):  # what nobody is known to want is looked for after a start
            redirecting(place, *policies)
            seen(place, **{"a.zip": "xxx"})
            same(place.stop(), 0)


def changed_while_it_runs(place):
    """Each reload amid reads, changes and moves of such files."""
    redirecting(place, ZIP)
    put(place, "large.zip", 20 * MIB)
    put(place, "0.zip", MIB)
    away(place, "large.zip", "0.zip")
    for number in range(6):
        configure(place, *[[], [rule(extensions("zip"), "two")], [ZIP]][number % 3])
        traffic = [place.begin("get", ROOT + "large.zip", place.path("got")),
                   place.begin("write", ROOT + "n%d.zip" % number, "--content", "%d" % number),
                   place.begin("chmod", "6%d0" % number, ROOT + "large.zip"),
                   place.begin("mv", ROOT + "%d.%s" % (number, ("zip", "txt")[number % 2]),
                               ROOT + "%d.%s" % (number + 1, ("txt", "zip")[number % 2]))]
        same(json.loads(place.knarr("reload", "--json"))["status"], "done")
        for client in traffic:
            same(client.communicate(timeout=TIMEOUT_SECONDS)[1], b"")
        same(content_of(place.path("got")), b"x" * 20 * MIB)
    same(place.knarr("read", ROOT + "6.zip"), "x" * MIB)
    for number in range(6):
        same(place.knarr("read", ROOT + "n%d.zip" % number), "%d" % number)
    put(place, "last.zip", 3)
    until(lambda: not os.path.exists(place.path("data/viking/default/resources/last.zip")),
          "it leaves")


def read_over_a_reload(place):
    """Though those who keep it end, and open their places a while after they have begun again."""
    redirecting(place, ZIP)
    put(place, "a.zip", 3)
    away(place, "a.zip")
    kept_by_both(place, 1)
    time.sleep(3.5)  # they are waited for after a start, too
    configure(place, ZIP, one="open slow 1000", two="open slow 1000", control="other")
    clients = [place.begin("reload")]
    while clients[0].poll() is None:
        clients.append(place.begin("read", ROOT + "a.zip"))
        time.sleep(0.02)
    same({client.communicate() for client in clients[1:]}, {(b"xxx", b"")})
    same(clients[0].returncode, 0)


def large(place):
    """In many pieces, and from the next target when one breaks in the middle."""
    redirecting(place, rule(over_size(1), "one", "two"))
    with open(place.path("source"), "wb") as file:
        for i in range(40):
            file.write(bytes([i]) * MIB)
    place.knarr("put", place.path("source"), ROOT + "large")
    away(place, "large")
    place.in_sync()
    same(len(os.listdir(place.path("one/.knarr-kept"))), 1)
    until(lambda: os.path.isdir(place.path("two/.knarr-kept")), "both keep it")
    shutil.rmtree(place.path("one/.knarr-kept"))
    place.knarr("get", ROOT + "large", place.path("copy"))
    same(content_of(place.path("copy")) == content_of(place.path("source")), True)


stories = [
    ("a redirected file is on its targets, and seen like any other", on_its_targets),
    ("the first rule that takes a file decides", the_first_rule_decides),
    ("a target counts like any backup, and the others do not get it", counted_like_any_backup),
    ("the rule and the place of a redirected file are explained", explained),
    ("when the first target is down, the next takes it", the_next_target_takes_it),
    ("it stays on the primary until a target has it", it_stays_until_one_takes_it),
    ("a dead target makes one file unreadable, and no listing wrong",
     a_dead_target_is_one_file_that_cannot_be_read),
    ("who keeps it and is not configured any more is named", a_target_that_is_not_configured_any_more),
    ("a place that alone has redirected files is not given up by the way",
     a_place_that_alone_has_files),
    ("targets are asked in the order given", asked_in_the_order_given),
    ("a file goes and comes as it grows over a limit and shrinks", across_a_limit),
    ("a file goes and comes with its name", across_names),
    ("a directory moves and goes with what is kept elsewhere", with_its_directory),
    ("no content is kept that nobody wants", nothing_is_kept_for_nothing),
    ("nor what nobody knows to be kept", kept_unknown),
    ("nor when no rule is left", kept_when_no_rule_is_left),
    ("no crash leaves a file in two places, or in none", on_a_way_that_is_cut),
    ("under other policies a file keeps its place until it is written",
     it_keeps_its_place_under_other_policies),
    ("a rename under a new rule does not make a damaged copy the only copy",
     a_damaged_copy_is_not_the_only_copy),
    ("policies that changed behind a crash lose no file", changed_while_it_was_dead),
    ("policies change while files go and come", changed_while_it_runs),
    ("a redirected file is read over a reload", read_over_a_reload),
    ("a large file comes from another target when one has lost it", large),
]

if __name__ == "__main__":
    main(stories)
