"""A download in a watched folder is copied once, while a log beside it keeps its pace."""

import contextlib
import json
import os
import time

import pytest

from support import LeftOut, clocks, content_if_there, until
from support.folders import folder, keeping, mirrored, rename, watching
from support.trees import URI, make, on, serve

PIECE_BYTES = 20000


def stored(site, name):
    return content_if_there(on(site, "primary", name)) or b""


@pytest.mark.slow
def test_a_growing_download_waits_for_its_end_and_a_log_does_not(site):
    """The logs are our clock: when they have had their turn, the downloads would have had theirs."""
    def grow():
        for name, file in files.items():
            file.write(b"a line of text\n" * 1500 if name == "output" else os.urandom(PIECE_BYTES))
        with open(site.path("source/torrent.!qB"), "ab") as file:
            file.write(os.urandom(PIECE_BYTES))
        time.sleep(0.05)
        return all(len(stored(site, name)) > 20 * PIECE_BYTES for name in ("output", "binary.log"))

    watching(site, {name: b"" for name in ("output", "binary.log", "by-wget.iso")})
    with contextlib.ExitStack() as stack:
        files = {name: stack.enter_context(open(site.path("source", name), "ab", buffering=0))
                 for name in ("film.mp4.part", "by-wget.iso", "output", "binary.log")}
        until(grow, "the logs are copied while they grow")
        assert [len(stored(site, name)) for name in ("film.mp4.part", "torrent.!qB", "by-wget.iso")] == [0, 0, 0]
    rename(site, "film.mp4.part", "film.mp4")
    rename(site, "torrent.!qB", "torrent")
    mirrored(site)
    assert len(json.loads(site.knarr("versions", URI + "/film.mp4", "--json"))) == 1


def test_wait_sends_an_unfinished_download(site):
    watching(site, {"other": b"o"})
    with open(site.path("source/film.crdownload"), "wb", buffering=0) as file:
        file.write(b"the beginning")
        site.knarr("wait")
        assert stored(site, "film.crdownload") == b"the beginning"


@pytest.mark.slow
def test_a_download_that_has_stalled_is_copied(site):
    if not clocks.LIBRARIES:
        raise LeftOut("needs libfaketime")
    make(site, {"other": b"o"})
    serve(site, keeping(site), knarr=folder(site, external=True))
    site.start_client("folder", "watch", "source", LD_PRELOAD=clocks.LIBRARIES[0], FAKETIME="+0 x10", NO_FAKE_STAT="1")
    site.in_sync()
    make(site, {"closed.part": b"given up"})
    with open(site.path("source/open.part"), "wb", buffering=0) as named, open(site.path("source/plain"), "wb", buffering=0) as plain:
        for _ in range(20):
            named.write(os.urandom(PIECE_BYTES))
            plain.write(os.urandom(PIECE_BYTES))
            time.sleep(0.02)
        mirrored(site)
