"""store - process 1 of the container "store" in store.yaml: the Ceph of the tests, with its files and logs in /store.

The monitor and the OSD have no authentication, and listen only on the container's loopback.
"""

import os
import pathlib
import signal
import subprocess
import sys

from services import Ceph

S3_PORT, MONITOR_PORT = 9000, 6789
CREATED = pathlib.Path("/store/created")
READY = pathlib.Path("/tmp/ready")  # for the health check


class Store(Ceph):
    path, conf = "/store/ceph", "/store/ceph/ceph.conf"
    address, port = "0.0.0.0", S3_PORT
    key, secret = "knarr", os.environ["S3_SECRET_KEY"]

    def create(self):
        """Replace the remains of an interrupted first start. The bucket comes after CREATED, so the remains have no object."""
        subprocess.run(["rm", "-rf", self.path], check=True)
        os.mkdir(self.path)
        self.start((S3_PORT, MONITOR_PORT))
        CREATED.touch()
        subprocess.run(["sync", "--file-system", CREATED], check=True)

    def resume(self):
        """Start the daemons, and set the secret: the user may have chosen a new KNARR_ROOT_KEY."""
        self.run("ceph-mon", "-i", "a")
        self.run("ceph-osd", "-i", "0")
        self.run("radosgw-admin", "-n", "client.rgw", "key", "create", "--uid=knarr", "--access-key=" + self.key,
                 "--secret=" + self.secret, "--rgw-cache-enabled=false")  # a cache would wait 30 s for the killed gateway
        self.start_gateway()


def main():
    # An OSD gets the same process id at each start of the container. The monitor would take the new OSD for the old OSD.
    os.environ["CEPH_USE_RANDOM_NONCE"] = "1"
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())  # the kernel then kills the daemons, and Ceph survives a kill
    store = Store(durable=True)
    try:
        if CREATED.exists():
            store.resume()
        else:
            store.create()
    except (RuntimeError, subprocess.SubprocessError) as failure:
        sys.exit("store: " + str(failure).replace(store.secret, "SECRET"))
    status, _, body = store.ask("PUT", "/" + store.bucket)  # also succeeds if the bucket exists
    if status != 200:
        sys.exit("store: cannot create the bucket: %d %s" % (status, body.decode()))
    READY.touch()
    print("store: the bucket %s is ready" % store.bucket, flush=True)
    os.wait()  # process 1 is the parent of all daemons
    sys.exit("store: a daemon of Ceph has ended; see /store/ceph/log")


if __name__ == "__main__":
    main()
