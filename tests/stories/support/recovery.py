"""recovery - a server with backups that may fail, and the loss of its primary."""

import hashlib
import os
import shutil

import msgpack

from support import ROOT, backup, content_of, files_in, flaky, manifest, same, until

PRIMARY = "data/viking/default/resources"


def two(site):
    site.configure([backup("b", site.path("b")), backup("c", site.path("c"))])


def lose_primary(site, *, catalog=False):
    """Replace the primary with an empty directory. With `catalog`, also remove .knarr."""
    shutil.rmtree(site.path("data/viking"))
    os.mkdir(site.path("data/viking"))
    if catalog:
        shutil.rmtree(site.path("data/.knarr"))


def contents(site):
    return {name: content_of(site.path(PRIMARY, name)).decode() for name in files_in(site.path(PRIMARY))}


def steered(site, name):
    return flaky(name, site.path(name), site.steer(name + ".control", ""))


def begin(site, **files):
    site.start()
    for name, content in files.items():
        site.write(ROOT + name, content)
    site.in_sync()


def write_in_vain(site, name, path):
    """The backup lists the new file, but refuses its content. So it reaches no further recovery point."""
    site.steer(name + ".control", "put fail refused permission_denied path=" + path)
    site.write(ROOT + path, "refused")
    until(lambda: site.status(name)["state"] == "stalled", "the backup has refused the file")


def stop_and_lose_workspace(site):
    same(site.stop(), 0)
    lose_primary(site, catalog=True)


def drop_items(place, is_dropped):
    """Rewrite the manifest without these items."""
    previous = b""
    for file in manifest.segment_files(place):
        head, *items = manifest.records_of(file)
        head[manifest.SEGMENT.index("previous")] = previous
        text = b"".join(map(msgpack.packb, [head, *(item for item in items if not is_dropped(dict(zip(manifest.ITEM, item))))]))
        previous = hashlib.sha256(text).digest()
        with open(file, "wb") as segment:
            segment.write(text + previous)
