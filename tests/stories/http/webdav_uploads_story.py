"""A large WebDAV upload goes to the server while it arrives, and counts only at its end."""

import hashlib
import os
import urllib.parse

from support import MIB, until
from support.gateway import addresses, ask, connect, dav, lock_body, on_primary, serve, user_key

CONTENT = os.urandom(3 * MIB + 100)  # the last buffer is as small as the body of a quick write


def stages(site):
    return {name for _, _, names in os.walk(site.path("data/viking/.knarr-stage")) for name in names}


class Upload:
    """Sends all but the last byte, and waits until the server has the start of the body."""

    def __init__(self, site, name, **headers):
        known, self.connection = stages(site), connect(site)
        self.connection.putrequest("PUT", "/webdav/resources/" + urllib.parse.quote(name))
        for header, value in {"Content_Length": len(CONTENT), **headers}.items():
            self.connection.putheader(header.replace("_", "-"), value)
        self.connection.endheaders(CONTENT[:-1])
        self.stage = until(lambda: stages(site) - known, "the server has the start of the body")

    def end(self):
        self.connection.send(CONTENT[-1:])
        status = self.connection.getresponse().status
        self.connection.close()
        return status


def test_the_file_changes_only_at_the_end(site):
    serve(site)
    upload = Upload(site, "a", X_OC_Mtime=1500000000, Expect="100-continue")
    assert dav(site, "GET", "a").status == 404
    assert upload.end() == 201
    assert dav(site, "HEAD", "a").headers["Last-Modified"] == "Fri, 14 Jul 2017 02:40:00 GMT"
    assert dav(site, "GET", "a").body == CONTENT
    upload = Upload(site, "a")
    assert dav(site, "PUT", "a", b"a slow client blocks nobody").status == 204
    assert upload.end() == 204
    assert dav(site, "GET", "a").body == CONTENT


def test_an_upload_that_is_cut_off_changes_nothing(site):
    serve(site)
    dav(site, "PUT", "a", b"old")
    upload = Upload(site, "a")
    upload.connection.close()
    until(lambda: not upload.stage & stages(site), "the server drops the upload")
    assert dav(site, "GET", "a").body == b"old"


def test_conditions_and_the_directory_are_checked_again_at_the_end(site):
    serve(site)
    upload = Upload(site, "a", If_None_Match="*")
    dav(site, "PUT", "a", b"faster")
    assert upload.end() == 412
    for tag in dav(site, "HEAD", "a").headers["ETag"], "*":
        upload = Upload(site, "a", If_Match=tag)
        dav(site, "PUT", "a", b"faster again")
        assert upload.end() == 412
    assert dav(site, "GET", "a").body == b"faster again"
    assert Upload(site, "a", If_Match=dav(site, "HEAD", "a").headers["ETag"]).end() == 204
    dav(site, "MKCOL", "d")
    upload = Upload(site, "d/a")
    assert dav(site, "DELETE", "d").status == 204
    assert upload.end() == 409
    assert list(on_primary(site)) == [b"a"]


def test_an_upload_does_not_replace_a_file_that_was_locked_meanwhile(site):
    serve(site)
    upload = Upload(site, "a")
    token = dav(site, "LOCK", "a", lock_body()).headers["Lock-Token"]
    assert (upload.end(), dav(site, "GET", "a").body) == (423, b"")
    assert Upload(site, "a", If=f"({token})").end() == 204


def test_an_impossible_upload_gets_the_status_of_a_small_one(site):
    serve(site)
    dav(site, "MKCOL", "d")
    for name, headers in (("d", {}), ("e/", {}), ("no/a", {}), ("a", {"If_Match": "*"}), ("a", {"Content_Range": "bytes 1-2/3"}),
                          (".redirect.json", {})):
        assert dav(site, "PUT", name, CONTENT, **headers).status == dav(site, "PUT", name, b"a", **headers).status >= 400
    until(lambda: not stages(site), "nothing stays")


def test_a_user_learns_nothing_about_the_directory_of_another(site):
    serve(site, server={"root_api_key": "a long and secret root key"})
    assert ask(site, "PUT", "/webdav/user/bob/no/a", CONTENT, headers={"X-API-Key": user_key(site, "ann")}).status == 403


def test_the_checksum_covers_the_whole_body(site):
    serve(site)
    assert Upload(site, "a", OC_Checksum="SHA1:" + hashlib.sha1(CONTENT[1:]).hexdigest()).end() == 400
    assert dav(site, "GET", "a").status == 404
    assert Upload(site, "a", OC_Checksum="SHA1:" + hashlib.sha1(CONTENT).hexdigest()).end() == 201


def test_a_body_of_unknown_size_passes_through(site):
    def chunks():
        yield CONTENT
        until(lambda: stages(site), "the server has the start of the body")
        yield b"end"
    serve(site)
    connection = connect(site)
    connection.request("PUT", "/webdav/resources/a", chunks())
    assert connection.getresponse().status == 201
    connection.close()
    assert dav(site, "GET", "a").body == CONTENT + b"end"


def test_a_reload_cuts_no_upload(site):
    serve(site)
    upload = Upload(site, "a")
    site.knarr("config", "reload")
    until(lambda: len(addresses(site)) == 2, "another gateway")
    assert upload.end() == 201
    assert dav(site, "GET", "a").body == CONTENT
