"""Exclude rules: how they match, how changes move a file across a rule, and how exclusions are reported."""

import json
import os
import signal

from support import MIB, ROOT, backup, content_of, flaky, has, tree, until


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
    assert tree(site.path("all/default/resources")) == tree(site.path("data/viking/default/resources"))


def excluded(site, uri):
    """Return {backup: rule} for the backups that exclude the path."""
    entry = site.entries(ROOT + uri)[0]
    assert not {t["name"] for t in entry["targets"]} & {e["name"] for e in entry["excluded"]}
    return {e["name"]: e["rule"] for e in entry["excluded"]}


# ---- matching -----------------------------------------------------------------------------------


def test_a_pattern_matches_a_whole_extension_in_either_case_and_no_directory(site):
    excluding(site, extensions("(pdf|ppt|zip)"))
    site.start()
    for uri in ("report.PDF", "a.zip", "deck.Ppt", "x.zip/inside.txt", "pdf-notes.txt",
                "zipper.md", "zip", "a.zip.txt", "x.zip/b.zip"):
        put(site, uri, 3)
    site.knarr("mkdir", ROOT + "empty.zip")
    await_full_copy(site)
    assert names(site) == ["a.zip.txt", "empty.zip", "pdf-notes.txt", "x.zip", "x.zip/inside.txt",
                           "zip", "zipper.md"]
    assert excluded(site, "report.PDF") == {"some": "excludes[0]: FileExtensionPolicy '(pdf|ppt|zip)'"}


def test_a_size_is_strictly_greater_and_the_first_rule_decides(site):
    excluding(site, over_size(1), extensions("(mp4|zip)"))
    site.start()
    put(site, "just", MIB)
    put(site, "over", MIB + 1)
    put(site, "both.zip", MIB + 1)
    put(site, "small.zip", 1)
    await_full_copy(site)
    assert names(site) == ["just"]
    assert excluded(site, "over") == {"some": "excludes[0]: FileOverSizePolicy 1 MiB"}
    assert excluded(site, "both.zip") == {"some": "excludes[0]: FileOverSizePolicy 1 MiB"}
    assert excluded(site, "small.zip") == {"some": "excludes[1]: FileExtensionPolicy '(mp4|zip)'"}
    assert excluded(site, "just") == {}


def test_contradictions_and_bad_patterns_are_refused_with_their_positions(site):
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


def test_a_file_that_grows_past_the_limit_leaves_the_backup_and_returns_when_it_shrinks(site):
    """By append, at an offset, by truncate and by rewriting; small and large ones."""
    excluding(site, over_size(1))
    site.start()
    put(site, "f", MIB)
    assert names(site) == ["f"]
    put(site, "f", 1, "y", "--mode", "append")
    await_full_copy(site)
    assert names(site) == []
    site.knarr("truncate", ROOT + "f", "7", "--wait")
    assert content_of(site.path("some/default/resources/f")) == b"x" * 7
    put(site, "f", MIB, "z", "--offset", "7")
    await_full_copy(site)
    assert names(site) == []
    put(site, "f", 5, "w")
    assert content_of(site.path("some/default/resources/f")) == b"wwwww"
    site.knarr("truncate", ROOT + "f", str(MIB + 1), "--wait")
    await_full_copy(site)
    assert names(site) == []
    assert excluded(site, "f") == {"some": "excludes[0]: FileOverSizePolicy 1 MiB"}
    site.knarr("rm", ROOT + "f", "--wait")
    put(site, "f", 1)
    await_full_copy(site)
    assert names(site) == ["f"]


def test_a_file_is_renamed_across_a_policy_both_ways(site):
    excluding(site, extensions("zip"), over_size(1))
    site.start()
    put(site, "a.txt", 3)
    site.knarr("mv", ROOT + "a.txt", ROOT + "a.zip", "--wait")
    await_full_copy(site)
    assert names(site) == []
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.ZIP", "--wait")
    site.knarr("chmod", "600", ROOT + "b.ZIP", "--wait")
    site.knarr("mv", ROOT + "b.ZIP", ROOT + "b.txt", "--wait")
    assert content_of(site.path("some/default/resources/b.txt")) == b"xxx"
    assert os.stat(site.path("some/default/resources/b.txt")).st_mode & 0o777 == 0o600
    # Over another file, in both directions.
    put(site, "c.zip", 4, "c")
    site.knarr("mv", ROOT + "c.zip", ROOT + "b.txt", "--wait")
    assert content_of(site.path("some/default/resources/b.txt")) == b"cccc"
    put(site, "large", MIB + 1)
    site.knarr("mv", ROOT + "large", ROOT + "b.txt", "--wait")
    await_full_copy(site)
    assert names(site) == []
    assert excluded(site, "b.txt") == {"some": "excludes[1]: FileOverSizePolicy 1 MiB"}
    assert site.status("some")["failures"] == 0


def test_a_directory_with_excluded_files_is_renamed_and_removed(site):
    excluding(site, extensions("zip"))
    site.start()
    for uri in ("d/a.txt", "d/b.zip", "d/e/c.zip", "d/e/d.txt", "d/only/z.zip"):
        put(site, uri, 3)
    await_full_copy(site)
    assert names(site) == ["d", "d/a.txt", "d/e", "d/e/d.txt", "d/only"]
    site.knarr("mv", ROOT + "d", ROOT + "m.zip", "--wait")
    await_full_copy(site)
    assert names(site) == ["m.zip", "m.zip/a.txt", "m.zip/e", "m.zip/e/d.txt", "m.zip/only"]
    assert (excluded(site, "m.zip"), excluded(site, "m.zip/b.zip")) == ({}, {"some": "excludes[0]: FileExtensionPolicy 'zip'"})
    site.knarr("chmod", "700", ROOT + "m.zip", "--wait")
    assert excluded(site, "m.zip") == {}
    site.knarr("mv", ROOT + "m.zip/e/c.zip", ROOT + "m.zip/only/c.txt", "--wait")
    await_full_copy(site)
    has(" ".join(names(site)), "m.zip/only/c.txt")
    site.knarr("rm", "-r", ROOT + "m.zip", "--wait")
    await_full_copy(site)
    assert names(site) == []
    assert site.status("some")["failures"] == 0


def test_files_that_cross_a_rule_while_the_backup_is_down_end_in_the_right_places(site):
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
    assert site.entries(ROOT + "grows")[0]["excluded"][0]["in_sync"] is False
    has(site.knarr("status", ROOT + "grows"),
        "some: excluded, still to be removed by excludes[1]: FileOverSizePolicy 1 MiB")
    site.stop(signal.SIGKILL)
    site.start()
    site.steer("control", "")
    await_full_copy(site)
    assert names(site) == ["f", "f/e", "out.txt", "shrinks"]
    assert site.entries(ROOT + "grows")[0]["excluded"][0]["in_sync"] is True
    has(site.knarr("status", ROOT + "grows"), "some: excluded by excludes[1]")


def test_a_kill_leaves_no_excluded_file_on_a_backup(site):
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
    assert names(site) == ["new.txt"]


def test_new_rules_apply_to_an_existing_file_at_its_next_change(site):
    excluding(site)
    site.start()
    for name in ("keep.zip", "rewrite.zip", "remove.zip", "a.txt"):
        put(site, name, 3)
    assert site.stop() == 0
    excluding(site, extensions("zip"))
    site.start()
    assert names(site) == ["a.txt", "keep.zip", "remove.zip", "rewrite.zip"]
    put(site, "rewrite.zip", 4)
    site.knarr("rm", ROOT + "remove.zip", "--wait")
    await_full_copy(site)
    assert names(site) == ["a.txt", "keep.zip"]
    assert site.stop() == 0
    # Any change copies a file that is no longer excluded.
    excluding(site)
    site.start()
    assert names(site) == ["a.txt", "keep.zip"]
    site.knarr("chmod", "600", ROOT + "rewrite.zip", "--wait")
    await_full_copy(site)
    assert content_of(site.path("some/default/resources/rewrite.zip")) == b"xxxx"


def test_a_memory_backup_is_refilled_without_the_excluded_files(site):
    cache = {"name": "cache", "backend": "memory", "memory": {}, "excludes": [extensions("zip"),
                                                                            over_size(1)]}
    site.configure([cache])
    site.start()
    for i in range(5):
        put(site, "f%d.txt" % i, 3)
        put(site, "f%d.zip" % i, 3)
    put(site, "large", MIB + 1)
    assert site.stop() == 0
    site.start()
    site.in_sync()
    until(lambda: site.status("cache")["state"] == "idle", "idle")
    # The root, its directories, and five files: nothing was fetched to be thrown away.
    status = site.status("cache")
    assert 5 <= status["applied"] <= 9, status
    assert status["failures"] == 0


# ---- acknowledgements -------------------------------------------------------------------------------------


def test_only_backups_that_get_a_file_acknowledge_it(site):
    """A backup that excludes the file is not awaited, even if that backup is down."""
    excluding(site, extensions("zip"), control="", sync_type="sync", write_ack_count=2,
              write_ack_timeout_ms=240000)
    site.start()
    put(site, "a.txt", 1)
    site.steer("control", "change down")
    answer = json.loads(site.write(ROOT + "a.zip", "x", "--json"))
    assert (answer["required"], answer["acked"]) == (1, 1)
    assert [(c["name"], c["state"]) for c in answer["backups"]] == [("all", "acked"), ("some", "excluded")]
    assert answer["backups"][1]["reason"] == "excludes[0]: FileExtensionPolicy 'zip'"
    site.write(ROOT + "a.zip", "again", "--wait")
    site.knarr("rm", ROOT + "a.zip", "--wait")
    until(lambda: "1 of 2 required backups succeeded" in
          site.refused("write", ROOT + "b.txt", "--content", "x", "--timeout", "0.3"),
          "the one that is up acknowledges in time")


def test_a_file_that_all_backups_exclude_fails_only_an_explicit_acks(site):
    """The configured count does not apply to such a file."""
    site.configure([dict(backup("b1", site.path("b1")), excludes=[extensions("zip")])],
                   sync_type="sync", write_ack_count=1)
    site.start()
    site.write(ROOT + "b.zip", "x")
    has(site.knarr("config", "explain", ROOT + "b.zip"), "waits for no backup")
    has(site.refused("write", ROOT + "a.zip", "--content", "x", "--acks", "1"),
        "0 of 1 required backups succeeded",
        "the primary has the change as seq", "b1: excluded, excludes[0]")
    assert site.knarr("read", ROOT + "a.zip") == "x"
    site.write(ROOT + "a.zip", "y", "--wait")
    site.write(ROOT + "a.txt", "y")


def test_exclusions_are_counted(site):
    excluding(site, extensions("zip"))
    site.start()
    site.in_sync()
    before = [site.status(name)["applied"] for name in ("some", "all")]  # a new backup is compared
    put(site, "f.txt", 1)
    for i in range(3):
        put(site, "f%d.zip" % i, 1)
    assert (site.status("some")["excluded"], site.status("all")["excluded"]) == (3, 0)
    # The backup "some" applies only one file.
    assert [site.status(name)["applied"] - count for name, count in zip(("some", "all"), before)] == [1, 4]


def test_explain_names_the_backups_that_would_get_a_file(site):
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
    assert found["backups"] == [{"name": "all", "gets": True}, {"name": "some", "gets": True},
                                {"name": "reads", "gets": False}]
    assert (found["exists"], found["size"], found["read"]) == (False, 0, "reads, primary")
    assert found["sync"] == {"required": 2, "timeout_ms": 5000}
    found = explain("a.txt", "--size", str(MIB + 1))
    assert found["backups"][1] == {"name": "some", "gets": False,
                                   "rule": "excludes[1]: FileOverSizePolicy 1 MiB"}
    assert found["sync"]["required"] == 1
    put(site, "a.zip", 3)
    found = explain("a.zip")
    assert (found["exists"], found["size"], found["path"]) == (True, 3, "/default/resources/a.zip")
    has(site.knarr("config", "explain", ROOT + "a.zip"), "some  excluded by excludes[0]",
        "all  gets it", "reads  receives no writes", "waits for 1", "read      reads, primary")
    site.knarr("mkdir", ROOT + "d.zip")
    assert [b["gets"] for b in explain("d.zip")["backups"]] == [True, True, False]
    has(site.knarr("config", "explain", ROOT + "d.zip"), "a directory")
    has(site.refused("config", "explain", ROOT + ".redirect.json"), "PERMISSION_DENIED")
    site.refused("config", "explain", ROOT + "a.txt", "--size", "many", code=2)
