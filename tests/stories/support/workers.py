"""workers - a worker process, and a server that a story plays by hand."""

import json
import os
import signal
import struct
import subprocess

import msgpack
import zmq
import zmq.auth

from support import REVISION, TIMEOUT_SECONDS, backup

FAR = {"name": "far", "backend": "remote"}


class Worker:
    """knarr-worker for the backup "far", with its place in the directory far/."""

    def __init__(self, site, server=None, name="far", environment=None, **more):
        self.site = site
        self.environment = {**os.environ, **(environment or {})}
        self.conf = site.path(name + ".conf")
        settings = {"server": server or "ipc://" + site.path("data/.knarr/workers.sock"),
                    "backup": backup("far", site.path("far"), keep_days=None), **more}
        with open(self.conf, "w") as file:
            json.dump(settings, file)
        self.start()

    def start(self):
        self.process = subprocess.Popen(
            [os.path.join(self.site.programs, "knarr-worker"), "--config", self.conf], cwd=self.site.directory,
            env=self.environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=self.site.log)
        self.site.servers.insert(0, self.process)  # ended with the others

    def stop(self, how=signal.SIGTERM):
        self.site.servers.remove(self.process)
        self.process.send_signal(how)
        status = self.process.wait(TIMEOUT_SECONDS)
        self.process.stdout.close()
        return status


class Server:
    """A scripted server for a real worker."""

    def __init__(self, site):
        self.endpoint = "ipc://" + site.path("server.sock")
        self.socket = zmq.Context.instance().socket(zmq.ROUTER)
        self.socket.linger = 0
        self.socket.bind(self.endpoint)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    def await_greeting(self):
        """The sender of the next HELLO."""
        while self.socket.poll(TIMEOUT_SECONDS * 1000):
            peer, head, *header = self.socket.recv_multipart()
            if header and msgpack.unpackb(header[0])[0] == "HELLO":
                return peer
        raise AssertionError("the worker says nothing")

    def admit(self, peer, session):
        self.socket.send_multipart([peer, bytes(32), msgpack.packb(["ADMIT", REVISION, session, 0, ""])])

    def beat(self, peer, session):
        self.socket.send_multipart([peer, struct.pack("<4Q", session, 0, 0, 0)])

    def order(self, peer, session, number, *message):
        self.socket.send_multipart([peer, struct.pack("<4Q", session, number, 0, 1), msgpack.packb(message)])
