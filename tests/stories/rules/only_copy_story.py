"""Two mishaps together do not cost a redirected file its only copy."""

import glob

from support import MIB, ROOT, backup, content_of, flaky, until
from support.buckets import objects, store
from support.encryption import configure
from support.redirect_target import KEPT, begin, in_bucket, kept, redirect_as_openviking, write
from support.redirects import clients_see, content_count, extensions, has_only, over_size, put, rule


def refuse_copies(bucket, directory, code):
    """Refuse new objects in a directory. Return the list of refused paths, and the function that ends the fault."""
    working, refused = bucket.choose_fault, []

    def choose(method, path):
        if method != "PUT" or directory not in path or path.endswith("/"):
            return working(method, path)
        refused.append(path)
        return lambda ask: (403, [], b"<Error><Code>%s</Code></Error>" % code)

    bucket.choose_fault = choose
    return refused, lambda: setattr(bucket, "choose_fault", working)


def lose_catalog(site):
    until(lambda: site.status("disk")["state"] == "idle", "the disk has all")
    assert site.stop() == 0
    site.rebuild_catalog()
    site.start()
    site.in_sync()


def test_the_catalog_is_lost_and_the_first_target_has_missed_a_swap(site):
    begin(site, backup("late", site.path("late")), backup("disk", site.path("disk")), targets=("late", "disk"))
    write(site, {"a.zip": "first", "b.zip": "second"})
    site.knarr("backup", "pause", "late")
    for old, new in ("a.zip", "t.zip"), ("b.zip", "a.zip"), ("t.zip", "b.zip"):
        site.knarr("mv", ROOT + old, ROOT + new)
    lose_catalog(site)
    clients_see(site, **{"a.zip": "second", "b.zip": "first"})


def test_the_catalog_is_lost_and_the_only_target_has_missed_a_rename(site):
    """The next file with the name is large, and so has another target."""
    site.configure([backup(name, site.path(name)) for name in ("late", "disk")],
                   agfs={"redirects": [rule(over_size(1), "disk"), rule(extensions("zip"), "late")]})
    site.start()
    write(site, {"a.zip": "only"})
    site.knarr("backup", "pause", "late")
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.zip")
    put(site, "a.zip", 2 * MIB)
    has_only(site, "primary")
    lose_catalog(site)
    assert site.knarr("read", ROOT + "b.zip") == "only"


def test_the_catalog_is_lost_and_clients_reuse_the_names_of_unseen_files(site):
    """The target was given up with the catalog, so the clients cannot know that these names have files."""
    begin(site, flaky("store", site.path("store"), site.steer("control", "")))
    write(site, {"a.zip": "replaced", "b.zip": "removed"})
    assert site.stop() == 0
    site.import_without_backups()
    site.steer("control", "all down")
    site.start()
    for name in "a.zip", "b.zip":
        site.write(ROOT + name, "new")
    site.knarr("rm", ROOT + "b.zip")
    site.steer("control", "")
    until(lambda: site.status("store")["state"] == "idle" and content_count(site, "store") == 1, "the old content has moved")
    assert set(map(content_of, glob.glob(site.path("store/.knarr-aside/*/default/resources/*")))) == {b"replaced", b"removed"}


@in_bucket()
def test_content_that_cannot_be_set_aside_stays_also_after_a_restart(site, bucket, _):
    """The target misses the rename, and the catalog is lost. So no row explains the content."""
    begin(site, store(bucket))
    write(site, {"a.zip": "only"})
    site.knarr("backup", "pause", "store")
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.zip")
    site.write(ROOT + "a.zip", "next")
    assert site.stop() == 0
    site.rebuild_catalog()
    content, = kept(bucket)
    refused, end_fault = refuse_copies(bucket, ".knarr-aside/", b"InvalidObjectState")
    site.start()
    until(lambda: refused, "the bucket refuses to set the content aside")
    site.knarr("write", ROOT + "c.zip", "-", "--wait", stdin=b"later")
    site.knarr("write", ROOT + "d.zip", "-", "--wait", stdin=b"later")
    assert site.stop() == 0
    end_fault()
    site.start()
    until(lambda: content not in kept(bucket), "the content has moved")
    assert [size for name, size in objects(bucket.target, "openviking/.knarr-aside/").items() if name.endswith("a.zip")] == [4]


@in_bucket()
def test_a_former_target_keeps_a_renamed_object_from_openviking_after_a_failed_copy(site, bucket, _):
    redirect_as_openviking(site, bucket, "a.zip")
    items = store(bucket), backup("disk", site.path("disk"))
    begin(site, *items)
    site.in_sync()
    configure(site, *items, on=False, agfs={"redirects": [rule(extensions("zip"), "disk")]})
    site.knarr("config", "reload")
    site.knarr("backup", "pause", "disk")
    refused, end_fault = refuse_copies(bucket, KEPT, b"AccessDenied")
    site.knarr("mv", ROOT + "a.zip", ROOT + "b.zip")
    until(lambda: site.run("backup", "retry") and len(refused) > 8, "the copy fails again and again")
    assert "damaged" not in site.logged(), "the primary is not to blame"
    assert objects(bucket.target, "openviking/default/resources/a.zip"), "the object stays under its former name"
    end_fault()
    until(lambda: site.run("backup", "retry") and site.status("store")["state"] == "idle", "the bucket has all")
    assert kept(bucket), objects(bucket.target, "")
    clients_see(site, **{"b.zip": "a.zip"})


@in_bucket()
def test_a_former_target_keeps_an_object_from_openviking_whose_row_has_a_new_hash(site, bucket, _):
    redirect_as_openviking(site, bucket, "a.zip")
    items = store(bucket), backup("disk", site.path("disk"))
    begin(site, *items)
    site.in_sync()
    site.knarr("backup", "pause", "disk")
    assert site.stop() == 0
    configure(site, *items, agfs={"redirects": [rule(extensions("zip"), "disk")]}, knarr={"legacy_plaintext": "allow"})
    site.start()
    site.knarr("chmod", "600", ROOT + "a.zip")
    until(lambda: site.status("store")["state"] == "idle", "the bucket has all")
    assert kept(bucket), objects(bucket.target, "")
    clients_see(site, **{"a.zip": "a.zip"})
