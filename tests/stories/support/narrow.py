"""narrow - a server with a region that gets only the bucket "photos", and a worker that a story plays by hand."""

import re
import struct
from collections.abc import Callable
from typing import Any

import msgpack
import zmq

from support import REVISION, Site, backup, document, s3_api, until
from support.region import Home

NARROW = {"only_served": True, "encryption": {"enabled": False}}
PHOTOS = "s3://photos/"
REFUSED = 2
EMPTY = {"TEXT": "", "BYTES": b"", "CAUSE": "none"}

Message = dict[str, Any]


def narrow_home(site: Site, *, disk: bool = True, encrypts: bool = False, **more: Any) -> Home:
    """The narrow backup is "eu". With `disk`, the backup "usb" gets everything."""
    others = [backup("usb", site.path("usb"), keep_days=30)] if disk else []
    return Home(site, item=NARROW, others=others, top=s3_api.ENCRYPTED if encrypts else None, **more)


def read_fields() -> dict[str, list[tuple[str, str]]]:
    text = document("transport/messages/worker.def") + document("transport/messages/stored.def")
    return {name: re.findall(r"(?:FIELD|OPTIONAL)\((\w+),\s*(\w+)", body)
            for name, body in re.findall(r"^MESSAGE\((\w+),(.*?)^END", text, re.M | re.S)}


FIELDS = read_fields()


def pack(tag: str, **values: Any) -> bytes:
    return msgpack.packb([tag, *(values.get(name, EMPTY.get(kind, 0)) for kind, name in FIELDS[tag])])


def unpack(packed: bytes) -> Message:
    unpacker = msgpack.Unpacker()
    unpacker.feed(packed)
    tag, *values = next(unpacker)
    return {"tag": tag, **{name: value for (_, name), value in zip(FIELDS[tag], values, strict=False)}}


class ScriptedWorker:
    """Opens a session for "eu". `heard` has the server's messages, and `raw` all their bytes."""

    def __init__(self, home: Home) -> None:
        self.socket = zmq.Context.instance().socket(zmq.DEALER)
        self.socket.linger = 0
        self.socket.connect("tcp://127.0.0.1:%d" % home.worker_port)
        home.site.closers.append(self.socket.close)
        self.heard: list[Message] = []
        self.raw = b""
        self.link = self.number = self.session = 0
        self.socket.send_multipart([bytes(32), pack("HELLO", revision=REVISION, program="story", backup="eu", instance=1)])
        self.link = self.expect("ADMIT")["session"]
        self.session = self.expect("ASSIGN")["session"]
        self.send("FOLLOW", place="6d0d3c1e-8f5a-4c1e-9a55-0d6a1f6a2b10")
        self.expect("FEED")
        self.send("PROGRESS", state=2)

    def send(self, tag: str, body: bytes = b"", **values: Any) -> None:
        self.number += 1
        frames = [struct.pack("<4Q", self.link, self.number, 0, 0), pack(tag, session=self.session, **values)]
        self.socket.send_multipart(frames + [body] * bool(body))

    def listen(self) -> None:
        if self.link:
            self.socket.send(struct.pack("<4Q", self.link, 0, 0, 0))
        while self.socket.poll(0):
            _, *frames = self.socket.recv_multipart()
            self.raw += b"".join(frames)
            if frames:
                self.heard.append({**unpack(frames[0]), "body": b"".join(frames[1:])})
            if frames and self.heard[-1]["tag"] == "ACCESS":
                self.send("ACCESSED", ticket=self.heard[-1]["ticket"], outcome=REFUSED)

    def expect(self, tag: str, fits: Callable[[Message], object] = bool) -> Message:
        def find() -> Message | None:
            self.listen()
            return next((message for message in self.heard if message["tag"] == tag and fits(message)), None)

        return until(find, "the server sends " + tag)
