"""Lifecycle rules, storage classes and archived objects. Ceph has no archive, so a proxy plays that part."""

import os
import urllib.parse

from proxy import Proxy
from services import Ceph
from support import ROOT, backup, has, scene, until
from support.buckets import VERSIONING, error, objects, set_up, store
from support.encryption import configure as encrypt
from support.health import doctor, ends_ok, expect, follow
from support.recovery import lose_primary

RULE = ("<LifecycleConfiguration><Rule><ID>tidy</ID><Filter><Prefix>%s</Prefix></Filter><Status>Enabled</Status>%s</Rule>"
        "</LifecycleConfiguration>")
EXPIRES = "<Expiration><Days>30</Days></Expiration>"
ARCHIVES = "<Transition><Days>30</Days><StorageClass>GLACIER</StorageClass></Transition>"
FILES, MANIFEST = "openviking/default/resources/", "openviking/.knarr-manifest/"


class Archive(Proxy):
    """Refuses to read or copy the `archived` keys. An upload or a removal ends that state."""

    def __init__(self, service):
        super().__init__(service)
        self.archived, self.denied, self.rules = set(), (), None
        self.classes = {}  # of the last upload or copy to each key
        self.choose_fault = lambda method, path: lambda ask: self.serve(method, path, ask)

    def take(self, prefix):
        self.archived |= {prefix + name for name in objects(self.target, prefix) if not (prefix + name).endswith("/")}

    def serve(self, method, path, ask):
        def key_of(url):
            return urllib.parse.unquote(url.partition("?")[0])[len(self.bucket) + 2:]

        key, query = key_of(path), path.partition("?")[2]
        if query == "lifecycle=" and self.rules:
            return self.rules
        if method == "GET" and key.startswith(self.denied):
            return error(403, "AccessDenied")
        if (key if method == "GET" else key_of(ask.headers.get("x-amz-copy-source", ""))) in self.archived:
            return error(403, "InvalidObjectState")
        if (method, query) in (("PUT", ""), ("POST", "uploads=")):
            self.classes[key] = ask.headers.get("x-amz-storage-class")
        status, headers, body = ask()
        if method not in ("GET", "HEAD") and status < 300:
            self.archived.discard(key)
        if "list-type=" in query:
            body = b"<Contents>".join(map(self.mark, body.split(b"<Contents>")))
            headers = [header for header in headers if header[0].lower() != "content-length"]
        return status, headers, body

    def mark(self, listed):
        key = urllib.parse.unquote(listed.partition(b"<Key>")[2].partition(b"<")[0].decode())
        return listed.replace(b">STANDARD<", b">GLACIER<") if key in self.archived else listed


@scene
def behind_archive(site):
    with Ceph() as service, Archive(service) as archive:
        yield site, archive


def fill(site, *names, size=200000):
    files = {name: os.urandom(size) for name in names}
    for name, data in files.items():
        site.knarr("put", "-", ROOT + name, "--wait", stdin=data)
    return files


def read(site, name):
    return site.run("cat", ROOT + name).stdout


def failure(site, *words):
    done = site.run(*words)
    said = (done.stdout + done.stderr).decode()
    assert done.returncode == 1, said
    return said


def lifecycle_checks(site):
    return [check["status"] for check in doctor(site) if any(str(value).endswith(" lifecycle") for value in check.values())]


# ---- rules and classes -------------------------------------------------------------------

def test_a_rule_that_expires_objects_is_a_problem_at_a_primary_and_at_a_backup(site, service):
    set_up(service, service.bucket, "lifecycle", RULE % ("doomed/", EXPIRES))
    site.configure([store(service, "b1", "doomed/b1"), store(service, "b2", "doomed2")],
                   agfs={"backend": "s3", "s3": store(service, prefix="doomed/primary")["s3"]})
    assert sorted(lifecycle_checks(site)) == ["FAIL", "FAIL", "PASS"]
    site.start()
    for place in "primary", "b1":
        remedy = expect(site, "bucket_expires", place, "'tidy'", "30 days")
    added = site.run("backup", "add", "b3", "s3://" + service.bucket + "/doomed/b3", "--s3-endpoint", service.url,
                     "--access-key", service.key, stdin=service.secret.encode())
    assert (added.returncode, b"'tidy' expires" in added.stderr) == (1, True), added.stderr
    service.ask("DELETE", "/" + service.bucket, "lifecycle=")
    follow(site, remedy, "knarr verify --on " + place)
    ends_ok(site)


@behind_archive()
def test_doctor_warns_of_archiving_and_of_unreadable_rules(site, archive):
    site.configure([store(archive, "b1")])
    for archive.rules, status in ((None, "PASS"), (error(501, "NotImplemented"), "PASS"), (error(403, "AccessDenied"), "WARN"),
                                  ((404, [], b""), "PASS"), ((404, [], b"<html>Not Found</html>"), "WARN"),
                                  ((200, [], b"<Lifecycle"), "WARN"), ((200, [], (RULE % ("", ARCHIVES)).encode()), "WARN")):
        assert lifecycle_checks(site) == [status], archive.rules
    site.start()
    expect(site, "bucket_archives", "b1", "GLACIER")
    ends_ok(site, "bucket_archives")


@behind_archive()
def test_an_empty_404_about_rules_is_not_retried(site, archive):
    """This is how Garage says that a bucket has no rules."""
    site.configure([store(archive, "b1")])
    archive.rules = (404, [], b"")
    doctor(site)
    assert [count for request, count in archive.count().items() if request.endswith("?lifecycle=")] == [1]


@behind_archive()
def test_only_content_gets_the_storage_class_also_in_parts_and_in_a_copy(site, archive):
    """Ceph knows only the class STANDARD. An internal object gets no header at all."""
    site.configure([store(archive, "b1", s3={"storage_class": "UNKNOWN"})])
    has([check["status"] for check in doctor(site)], "FAIL")
    archive.classes.clear()
    primary = store(archive, prefix="primary", s3={"headers": {"X-Amz-Storage-Class": "STANDARD"}})
    site.configure([store(archive, "b1", s3={"storage_class": "STANDARD"})], agfs={"backend": "s3", "s3": primary["s3"]})
    site.start()
    fill(site, "d/small")
    fill(site, "d/large", size=9 << 20)
    site.knarr("mv", ROOT + "d", ROOT + "e", "--wait")
    site.knarr("chmod", "600", ROOT + "e/small", "--wait")
    assert {key for key, name in list(archive.classes.items()) if name} == \
        {"%s/default/resources/%s" % (place, name) for place in ("primary", "openviking")
         for name in ("d/small", "d/large", "e/small", "e/large")}


# ---- archived objects --------------------------------------------------------------------

def changes(site, archive, is_encrypted=False, keep_days=0):
    set_up(archive.target, archive.bucket, "versioning", VERSIONING)
    encrypt(site, store(archive, "b1", keep_days=keep_days), on=is_encrypted)
    site.start()
    files = fill(site, "mode", "same", "removed", "replaced", "d/1", "d/2", "log", "left", "right", "edited", "tree", "flat/leaf")
    archive.take(FILES)
    site.knarr("chmod", "600", ROOT + "mode", "--wait")
    site.knarr("put", "-", ROOT + "same", "--wait", stdin=files["same"])
    site.knarr("rm", ROOT + "removed", "--wait")
    fill(site, "replaced")
    site.knarr("mv", ROOT + "d", ROOT + "e", "--wait")
    site.knarr("backup", "pause", "b1")
    for old, new in ("log", "log.1"), ("left", "swap"), ("right", "left"), ("swap", "right"), ("edited", "final"):
        site.knarr("mv", ROOT + old, ROOT + new)
    for name in "log", "final":
        site.write(ROOT + name, "new")
    for command in "mv tree swap", "mkdir tree", "mv swap tree/leaf", "mv flat/leaf swap", "rm -r flat", "mv swap flat":
        verb, *words = command.split()
        site.knarr(verb, *(word if word == "-r" else ROOT + word for word in words))
    site.knarr("backup", "resume", "b1")
    site.in_sync()
    assert archive.archived == set()
    site.knarr("verify", "--content")
    site.knarr("drill")
    if not keep_days:
        until(lambda: not any(objects(archive.target, "openviking/.knarr-prior/").values()), "the priors are gone")
    ends_ok(site)


@behind_archive()
def test_all_changes_of_archived_files_reach_the_backup(site, archive):
    changes(site, archive)


@behind_archive()
def test_all_changes_of_archived_files_reach_an_encrypted_backup(site, archive):
    changes(site, archive, True)


@behind_archive()
def test_all_changes_of_archived_files_reach_a_backup_with_versions(site, archive):
    changes(site, archive, keep_days=7)


@behind_archive()
def test_checks_and_a_recovery_name_archived_files_and_go_on(site, archive):
    encrypt(site, store(archive, "b1"))
    site.start()
    files = fill(site, "cold", "warm")
    archive.take(FILES + "cold")
    site.knarr("verify")
    for command in ("verify", "--repair", "--content"), ("key", "audit"), ("drill",):
        has(failure(site, *command), "archived", ROOT + "cold", "RestoreObject")
    has(expect(site, "files_archived", "b1", "1 file"), "knarr verify --content --on b1", "downloads every file in the bucket")
    ends_ok(site, "files_archived")
    site.stop()
    lose_primary(site, catalog=True)
    has(failure(site, "recover"), ROOT + "cold (b1)", "RestoreObject")
    site.start()
    assert read(site, "warm") == files["warm"]
    fill(site, "later")
    site.stop()
    archive.archived.clear()
    site.knarr("recover")
    site.start()
    assert read(site, "cold") == files["cold"]
    site.knarr("verify", "--content")
    ends_ok(site)


@behind_archive()
def test_an_archived_copy_gets_a_new_key(site, archive):
    encrypt(site, store(archive, "b1"))
    site.start()
    fill(site, "cold")
    archive.take(FILES)
    site.knarr("key", "rotate", "--key-only")
    site.stop()
    site.start()
    site.knarr("config", "apply")
    until(lambda: not archive.archived, "the copy has the new key")
    ends_ok(site)


@behind_archive()
def test_a_read_takes_another_copy_or_names_the_archived_object(site, archive):
    site.configure([backup("b1", site.path("b1")), store(archive, "b2", "target")],
                   agfs={"backend": "s3", "s3": store(archive)["s3"],
                         "redirects": [{"type": "FileExtensionPolicy", "extensions": ["film"], "target": ["b2"]}]})
    site.start()
    files = fill(site, "plain", "a.film")
    until(lambda: "a.film" not in objects(archive.target), "the primary releases the content")
    archive.take(FILES + "plain")
    archive.take("target/.knarr-kept/")
    archive.take("target/default/resources/a.film")
    assert read(site, "plain") == files["plain"]
    has(failure(site, "mv", ROOT + "plain", ROOT + "other"), "archived", "RestoreObject")
    has(failure(site, "cat", ROOT + "a.film"), "archived", "RestoreObject")
    has(failure(site, "write", ROOT + "a.film", "--append", "--content", "x"), "archived", "RestoreObject")
    site.knarr("mv", ROOT + "a.film", ROOT + "b.film")
    fill(site, "plain")
    archive.archived.clear()
    site.knarr("backup", "retry")
    site.in_sync()
    assert read(site, "b.film") == files["a.film"]
    ends_ok(site)


@behind_archive()
def test_an_archived_manifest_is_written_again_also_after_a_restart(site, archive):
    site.configure([store(archive, "b1")])
    site.start()
    fill(site, "a", "b", "c")
    archive.take(MANIFEST + sorted(objects(archive.target, MANIFEST))[-2])
    site.knarr("verify")
    site.knarr("drill")
    fill(site, "d")
    site.stop()
    archive.take(MANIFEST)
    archive.take(FILES)
    has(failure(site, "drill"), "manifest is archived", MANIFEST)
    site.start()
    fill(site, "e")
    site.in_sync()
    ends_ok(site)
    archive.archived -= {FILES + name for name in "abcd"}
    site.knarr("verify")
    site.knarr("drill")


@behind_archive()
def test_an_unreadable_manifest_or_marker_is_a_problem(site, archive):
    site.configure([store(archive, "b1")])
    site.start()
    fill(site, "first")
    for archive.denied, archive.archived, word in (MANIFEST, set(), "s3:GetObject"), ((), {"openviking/.knarr-place"}, "archived"):
        fill(site, word)
        site.run("verify")
        remedy = expect(site, "manifest_unreadable", "b1", word)
        archive.denied, archive.archived = (), set()
        follow(site, remedy, "knarr verify --on b1")
        ends_ok(site)
