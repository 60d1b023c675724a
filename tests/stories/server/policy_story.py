#!/usr/bin/python3
"""Exclude rules: how they match, how changes move a file across a rule, and how exclusions are reported."""

import json
import os
import signal

import paths  # noqa: F401
from support import backup, content_of, flaky, has, main, same, tree, until

MIB = 1 << 20
ROOT = "viking://resources/"


def extensions(*patterns):
    return {"type": "FileExtensionPolicy", "extensions": list(patterns)}


def over_size(mib):
    return {"type": "FileOverSizePolicy", "max_size_mb": mib}


def excluding(site, *rules, control=None, **more):
    """Configure the backups "all" and "some". The rules are the excludes of "some"."""
    some = backup("some", site.path("some")) if control is None else \
        flaky("some", site.path("some"), site.steer("control", control))
    some["excludes"] = list(rules)
    site.configure([backup("all", site.path("all")), some], **more)


def put(site, uri, size, letter="x", *more):
    site.knarr("write", ROOT + uri, "-", "--wait", *more, stdin=letter.encode() * size)


def names(site, name="some"):
    return sorted(path.decode() for path in tree(site.path(name, "default/resources")))


def await_full_copy(site):
    site.in_sync()
    same(tree(site.path("all/default/resources")),
         tree(site.path("data/viking/default/resources")))


def excluded(site, uri):
    """Return {backup: rule} for the backups that exclude the path."""
    entry = site.entries(ROOT + uri)[0]
    assert not {t["name"] for t in entry["targets"]} & {e["name"] for e in entry["excluded"]}
    return {e["name"]: e["rule"] for e in entry["excluded"]}


# ---- matching -----------------------------------------------------------------------------------


def whole_extension(site):
    excluding(site, extensions("(pdf|ppt|zip)"))
    site.start()
    for uri in ("report.PDF", "a.zip", "deck.Ppt", "x.zip/inside.txt", "pdf-notes.txt",
                "zipper.md", "zip", "a.zip.txt", "x.zip/b.zip"):
        put(site, uri, 3)
    site.knarr("mkdir", ROOT + "empty.zip")
    await_full_copy(site)
    same(names(site), ["a.zip.txt", "empty.zip", "pdf-notes.txt", "x.zip", "x.zip/inside.txt",
                       "zip", "zipper.md"])
    same(excluded(site, "report.PDF"),
         {"some": "excludes[0]: FileExtensionPolicy '(pdf|ppt|zip)'"})


def strictly_larger(site):
    excluding(site, over_size(1), extensions("(mp4|zip)"))
    site.start()
    put(site, "just", MIB)
    put(site, "over", MIB + 1)
    put(site, "both.zip", MIB + 1)
    put(site, "small.zip", 1)
    await_full_copy(site)
    same(names(site), ["just"])
    same(excluded(site, "over"), {"some": "excludes[0]: FileOverSizePolicy 1 MiB"})
    same(excluded(site, "both.zip"), {"some": "excludes[0]: FileOverSizePolicy 1 MiB"})
    same(excluded(site, "small.zip"), {"some": "excludes[1]: FileExtensionPolicy '(mp4|zip)'"})
    same(excluded(site, "just"), {})


def refused_configurations(site):
    def is_refused(*words, agfs=None, rules=()):
        site.configure([dict(backup("b1", site.path("b1")), excludes=list(rules))], agfs=agfs)
        has(site.run(name="knarrd").stderr.decode(), *words)

    is_refused("the pattern '(pdf|zip' at byte 1", "is not closed", rules=[extensions("(pdf|zip")])
    is_refused("the pattern '.*' at byte 1", "is any character", rules=[extensions(".*")])
    is_refused("must not contain target", rules=[dict(over_size(1), target=["b1"])])
    redirect = [dict(extensions("(pdf|zip)"), target=["b1"])]
    is_refused("redirects[0].target[0]", "x.zip", "'b1', which excludes it: see line",
               "storage.agfs.backups.items[0].excludes[1]", agfs={"redirects": redirect},
               rules=[extensions("mp4"), extensions("(mp4|ZIP)")])
    is_refused("redirect target 'b2' not found", agfs={"redirects": [dict(over_size(1), target=["b2"])]})


# ---- changes ---------------------------------------------------------------------------------------


def growing_and_shrinking(site):
    """By append, at an offset, by truncate and by rewriting; small and large ones."""
    excluding(site, over_size(1))
    site.start()
    put(site, "f", MIB)
    same(names(site), ["f"])
    put(site, "f", 1, "y", "--mode", "append")
    await_full_copy(site)
    same(names(site), [])
    site.knarr("truncate", ROOT + "f", "7", "--wait")
    same(content_of(site.path("some/default/resources/f")), b"x" * 7)
    put(site, "f", MIB, "z", "--offset", "7")
    await_full_copy(site)
    same(names(site), [])
    put(site, "f", 5, "w")
    same(content_of(site.path("some/default/resources/f")), b"wwwww")
    site.knarr("truncate", ROOT + "f", str(MIB + 1), "--wait")
    await_full_copy(site)
    same(names(site), [])
    same(excluded(site, "f"), {"some": "excludes[0]: FileOverSizePolicy 1 MiB"})
    site.knarr("rm", ROOT + "f", "--wait")
    put(site, "f", 1)
    await_full_copy(site)
    same(names(site), ["f"])


def renamed_across(site):
    excluding(site, extensions("zip"), over_size(1))
    site.start()
    put(site, "a.txt", 3)
    site.knarr("mv", ROOT + "a.txt", ROOT + "a.zip", "--wait")
    await_full_copy(site)
    same(names(site), [])
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.ZIP", "--wait")
    site.knarr("chmod", "600", ROOT + "b.ZIP", "--wait")
    site.knarr("mv", ROOT + "b.ZIP", ROOT + "b.txt", "--wait")
    same(content_of(site.path("some/default/resources/b.txt")), b"xxx")
    same(os.stat(site.path("some/default/resources/b.txt")).st_mode & 0o777, 0o600)
    # Over another file, in both directions.
    put(site, "c.zip", 4, "c")
    site.knarr("mv", ROOT + "c.zip", ROOT + "b.txt", "--wait")
    same(content_of(site.path("some/default/resources/b.txt")), b"cccc")
    put(site, "large", MIB + 1)
    site.knarr("mv", ROOT + "large", ROOT + "b.txt", "--wait")
    await_full_copy(site)
    same(names(site), [])
    same(excluded(site, "b.txt"), {"some": "excludes[1]: FileOverSizePolicy 1 MiB"})
    same(site.status("some")["failures"], 0)


def trees(site):
    excluding(site, extensions("zip"))
    site.start()
    for uri in ("d/a.txt", "d/b.zip", "d/e/c.zip", "d/e/d.txt", "d/only/z.zip"):
        put(site, uri, 3)
    await_full_copy(site)
    same(names(site), ["d", "d/a.txt", "d/e", "d/e/d.txt", "d/only"])
    site.knarr("mv", ROOT + "d", ROOT + "m.zip", "--wait")
    await_full_copy(site)
    same(names(site), ["m.zip", "m.zip/a.txt", "m.zip/e", "m.zip/e/d.txt", "m.zip/only"])
    same((excluded(site, "m.zip"), excluded(site, "m.zip/b.zip")),
         ({}, {"some": "excludes[0]: FileExtensionPolicy 'zip'"}))
    site.knarr("chmod", "700", ROOT + "m.zip", "--wait")
    same(excluded(site, "m.zip"), {})
    site.knarr("mv", ROOT + "m.zip/e/c.zip", ROOT + "m.zip/only/c.txt", "--wait")
    await_full_copy(site)
    has(" ".join(names(site)), "m.zip/only/c.txt")
    site.knarr("rm", "-r", ROOT + "m.zip", "--wait")
    await_full_copy(site)
    same(names(site), [])
    same(site.status("some")["failures"], 0)


def while_away(site):
    excluding(site, extensions("zip"), over_size(1), control="")
    site.start()
    for uri, size in (("grows", 1), ("shrinks", MIB + 1), ("in.txt", 1), ("out.zip", 1),
                      ("d/e/x.txt", 1), ("gone.zip", 1)):
        put(site, uri, size)
    site.in_sync()
    site.steer("control", "change down")
    site.knarr("truncate", ROOT + "grows", str(2 * MIB))
    site.knarr("truncate", ROOT + "shrinks", "5")
    site.knarr("mv", ROOT + "in.txt", ROOT + "in.zip")
    site.knarr("mv", ROOT + "out.zip", ROOT + "out.txt")
    site.knarr("mv", ROOT + "d/e/x.txt", ROOT + "d/e/x.zip")
    site.knarr("mv", ROOT + "d", ROOT + "f")
    site.knarr("rm", ROOT + "gone.zip")
    same(site.entries(ROOT + "grows")[0]["excluded"][0]["in_sync"], False)
    has(site.knarr("status", ROOT + "grows"),
        "some: excluded, still to be removed by excludes[1]: FileOverSizePolicy 1 MiB")
    site.stop(signal.SIGKILL)
    site.start()
    site.steer("control", "")
    await_full_copy(site)
    same(names(site), ["f", "f/e", "out.txt", "shrinks"])
    same(site.entries(ROOT + "grows")[0]["excluded"][0]["in_sync"], True)
    has(site.knarr("status", ROOT + "grows"), "some: excluded by excludes[1]")


def killed_at_once(site):
    excluding(site, over_size(1), control="")
    site.start()
    put(site, "f", 1)
    site.steer("control", "change down")
    for size in (MIB + 1, 2, MIB + 2):
        site.knarr("truncate", ROOT + "f", str(size))
        site.stop(signal.SIGKILL)
        site.start()
    site.write(ROOT + "new.txt", "new")
    site.stop(signal.SIGKILL)
    site.steer("control", "")
    site.start()
    await_full_copy(site)
    same(names(site), ["new.txt"])


def other_policies(site):
    excluding(site)
    site.start()
    for name in ("keep.zip", "rewrite.zip", "remove.zip", "a.txt"):
        put(site, name, 3)
    same(site.stop(), 0)
    excluding(site, extensions("zip"))
    site.start()
    same(names(site), ["a.txt", "keep.zip", "remove.zip", "rewrite.zip"])
    put(site, "rewrite.zip", 4)
    site.knarr("rm", ROOT + "remove.zip", "--wait")
    await_full_copy(site)
    same(names(site), ["a.txt", "keep.zip"])
    same(site.stop(), 0)
    # Any change copies a file that is no longer excluded.
    excluding(site)
    site.start()
    same(names(site), ["a.txt", "keep.zip"])
    site.knarr("chmod", "600", ROOT + "rewrite.zip", "--wait")
    await_full_copy(site)
    same(content_of(site.path("some/default/resources/rewrite.zip")), b"xxxx")


def refilled(site):
    cache = {"name": "cache", "backend": "memory", "memory": {}, "excludes": [extensions("zip"),
                                                                            over_size(1)]}
    site.configure([cache])
    site.start()
    for i in range(5):
        put(site, "f%d.txt" % i, 3)
        put(site, "f%d.zip" % i, 3)
    put(site, "large", MIB + 1)
    same(site.stop(), 0)
    site.start()
    site.in_sync()
    until(lambda: site.status("cache")["state"] == "idle", "idle")
    # The root, its directories, and five files: nothing was fetched to be thrown away.
    status = site.status("cache")
    assert 5 <= status["applied"] <= 9, status
    same(status["failures"], 0)


# ---- acknowledgements -------------------------------------------------------------------------------------


def acknowledgements(site):
    """A backup that excludes the file is not awaited, even if that backup is down."""
    excluding(site, extensions("zip"), control="", sync_type="sync", write_ack_count=2,
              write_ack_timeout_ms=240000)
    site.start()
    put(site, "a.txt", 1)
    site.steer("control", "change down")
    answer = json.loads(site.write(ROOT + "a.zip", "x", "--json"))
    same((answer["required"], answer["acked"]), (1, 1))
    same([(c["name"], c["state"]) for c in answer["backups"]],
         [("all", "acked"), ("some", "excluded")])
    same(answer["backups"][1]["reason"], "excludes[0]: FileExtensionPolicy 'zip'")
    site.write(ROOT + "a.zip", "again", "--wait")
    site.knarr("rm", ROOT + "a.zip", "--wait")
    until(lambda: "1 of 2 required backups succeeded" in
          site.refused("write", ROOT + "b.txt", "--content", "x", "--timeout", "0.3"),
          "the one that is up acknowledges in time")


def excluded_everywhere(site):
    """The configured count does not apply to such a file."""
    site.configure([dict(backup("b1", site.path("b1")), excludes=[extensions("zip")])],
                   sync_type="sync", write_ack_count=1)
    site.start()
    site.write(ROOT + "b.zip", "x")
    has(site.knarr("config", "explain", ROOT + "b.zip"), "waits for no backup")
    has(site.refused("write", ROOT + "a.zip", "--content", "x", "--acks", "1"),
        "0 of 1 required backups succeeded",
        "the primary has the change as seq", "b1: excluded, excludes[0]")
    same(site.knarr("read", ROOT + "a.zip"), "x")
    site.write(ROOT + "a.zip", "y", "--wait")
    site.write(ROOT + "a.txt", "y")


def counted(site):
    excluding(site, extensions("zip"))
    site.start()
    site.in_sync()
    before = [site.status(name)["applied"] for name in ("some", "all")]  # a new backup is compared
    put(site, "f.txt", 1)
    for i in range(3):
        put(site, "f%d.zip" % i, 1)
    same((site.status("some")["excluded"], site.status("all")["excluded"]), (3, 0))
    # The backup "some" applies only one file.
    same([site.status(name)["applied"] - count for name, count in zip(("some", "all"), before)], [1, 4])


def explained(site):
    """For a new file, an existing file, and an assumed size."""
    reads = backup("reads", site.path("reads"), operations=[{"operation": "read", "priority": 1}])
    site.configure([backup("all", site.path("all")),
                    dict(backup("some", site.path("some")),
                         excludes=[extensions("zip"), over_size(1)]), reads],
                   sync_type="sync", write_ack_count=2, write_ack_timeout_ms=5000)
    site.start()

    def explain(uri, *more):
        return json.loads(site.knarr("config", "explain", ROOT + uri, *more, "--json"))

    found = explain("a.txt")
    same(found["backups"], [{"name": "all", "gets": True}, {"name": "some", "gets": True},
                            {"name": "reads", "gets": False}])
    same((found["exists"], found["size"], found["read"]), (False, 0, "reads, primary"))
    same(found["sync"], {"required": 2, "timeout_ms": 5000})
    found = explain("a.txt", "--size", str(MIB + 1))
    same(found["backups"][1], {"name": "some", "gets": False,
                               "rule": "excludes[1]: FileOverSizePolicy 1 MiB"})
    same(found["sync"]["required"], 1)
    put(site, "a.zip", 3)
    found = explain("a.zip")
    same((found["exists"], found["size"], found["path"]), (True, 3, "/default/resources/a.zip"))
    has(site.knarr("config", "explain", ROOT + "a.zip"), "some  excluded by excludes[0]",
        "all  gets it", "reads  receives no writes", "waits for 1", "read      reads, primary")
    site.knarr("mkdir", ROOT + "d.zip")
    same([b["gets"] for b in explain("d.zip")["backups"]], [True, True, False])
    has(site.knarr("config", "explain", ROOT + "d.zip"), "a directory")
    has(site.refused("config", "explain", ROOT + ".redirect.json"), "PERMISSION_DENIED")
    site.refused("config", "explain", ROOT + "a.txt", "--size", "many", code=2)


stories = [
    ("a pattern matches a whole extension, in either case, and no directory", whole_extension),
    ("a size is strictly greater, and the first rule decides", strictly_larger),
    ("contradictions and bad patterns are refused with their positions", refused_configurations),
    ("a file that grows past the limit leaves the backup, and returns when it shrinks", growing_and_shrinking),
    ("a file is renamed across a policy, both ways", renamed_across),
    ("a directory with excluded files is renamed and removed", trees),
    ("files that cross a rule while the backup is down end in the right places", while_away),
    ("a kill leaves no excluded file on a backup", killed_at_once),
    ("new rules apply to an existing file at its next change", other_policies),
    ("a memory backup is refilled without the excluded files", refilled),
    ("only backups that get a file acknowledge it", acknowledgements),
    ("a file that all backups exclude fails only an explicit --acks", excluded_everywhere),
    ("exclusions are counted", counted),
    ("explain names the backups that would get a file", explained),
]

if __name__ == "__main__":
    main(stories)
