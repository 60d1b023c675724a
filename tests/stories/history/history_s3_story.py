#!/usr/bin/python3
"""`knarr recover --at` from a bucket, without a server."""

import re

import paths  # noqa: F401
from history_story import BEFORE, backups_go_on, primary_has, two_states
from recover_story import lose_primary
from s3_story import objects, on, store
from services import Ceph
from support import backup, has, main, same
from versions_s3_story import VERSIONING, set_up


def from_the_manifest(site, service):
    site.configure([store(service, "b", keep_days=30)])
    before, _ = two_states(site)
    for words in [], ["--from", "b"]:
        lose_primary(site, catalog=True)
        site.knarr("recover", "--at", before, *words)
        primary_has(site, BEFORE)
    backups_go_on(site, BEFORE)
    return before


def emptied(site, service):
    set_up(service, service.bucket, "versioning", VERSIONING)
    before = from_the_manifest(site, service)
    for key in re.findall("<Key>(.*?)</Key>", service.ask("GET", "/" + service.bucket)[2].decode()):
        service.ask("DELETE", "/%s/%s" % (service.bucket, key))
    lose_primary(site, catalog=True)
    has(site.knarr("recover", "--from", "b", "--at", before, code=1), "no backup reaches")
    primary_has(site, BEFORE)
    site.knarr("backup", "accept", "b")
    backups_go_on(site, BEFORE)


def explained(site, service, days):
    """The recovery does not see the bucket, which has missed a removal."""
    home = backup("a", site.path("a"))
    site.configure([home, store(service, "b", keep_days=days)])
    site.start()
    for name in "stays", "d/gone":
        site.write(name, name)
    site.in_sync()
    site.knarr("backup", "pause", "b")
    site.knarr("rm", "-r", "d")
    site.knarr("wait", "--on", "a")
    same(site.stop(), 0)
    lose_primary(site, catalog=True)
    site.configure([home])
    site.knarr("recover")
    site.configure([home, store(service, "b", keep_days=days)])
    site.start()
    site.in_sync()
    site.knarr("verify")
    same([name for name in objects(service) if name], ["stays"])
    assert len("d/gone") in objects(service, "openviking/.knarr-%s/" % ("prior" if days else "aside")).values()


stories = [
    ("after a recovery, a bucket keeps a removed file as a version", on(Ceph, lambda site, service: explained(site, service, 30))),
    ("with a term of zero, the bucket sets that file aside", on(Ceph, lambda site, service: explained(site, service, 0))),
    ("an earlier time comes back from a bucket without versioning", on(Ceph, from_the_manifest)),
    ("a versioned bucket gives an earlier time after an intruder has removed every object", on(Ceph, emptied)),
]

if __name__ == "__main__":
    main(stories)
