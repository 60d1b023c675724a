"""s3_endpoint - a server with the S3 API, for other people's programs.

    s3 = Endpoint(site)          starts the server, with the backup "b1"
    s3.url, s3.key, s3.secret   for clients; s3.ask() sends one signed request
    s3.stored("photos")         the files of a bucket, which are equal on the primary and on the backup
"""

import json
import os
import re

from services import Service
from support import content_of, same, tree, until
from support.expect import AT_A_REGION
from support.region import in_front


def files(directory):
    """{relative path: content}, without directories."""
    return {os.fsdecode(path): content for path, content in tree(directory).items() if content is not None}


def same_files(found, expected, what=""):
    """Assert equal files. A failure prints names, not contents."""
    same(sorted(found), sorted(expected), what)
    same([name for name in found if found[name] != expected[name]], [], what + ": files that differ")


class Endpoint(Service):
    key, secret = "clients", "the-secret-of-the-clients"

    def __init__(self, site, more_keys=(), **settings):
        """`settings` go into the section s3_api."""
        self.site = site
        if AT_A_REGION:
            client = in_front(site, settings)
            self.port, self.key, self.secret = client.connection.port, client.key["access_key"], client.key["secret_key"]
            return
        site.configure()
        keys = [{"access_key": self.key, "secret_key": self.secret, "buckets": ["*"]}, *more_keys]
        section = {"listen": "127.0.0.1:0", "keys": keys, **settings}
        site.write_conf(json.dumps({**json.loads(content_of(site.conf)), "s3_api": section}))
        site.start()
        self.port = int(until(lambda: re.search(r"s3_ready url=\S+:(\d+)\s", site.logged()), "the S3 API is ready")[1])

    def stored(self, bucket, below=""):
        self.site.in_sync()
        primary, backup = (files(self.site.path(top, "default/buckets", bucket, below)) for top in ("data/viking", "b1"))
        same_files(backup, primary, "the backup")
        return primary
