"""metadata - a scripted watcher, which sends the metadata lines of files and directories through the protocol."""

import io

import msgpack
import zmq

from support import REVISION, ROOT, TIMEOUT_SECONDS, same
from support.attributes import CONFIGURED
from support.zmtp import next_answer

TOP = "home"
UNKNOWN = "knarr.owner: unknown\n"
USUAL = "knarr.usual-owner: 1000(ann)\nknarr.usual-group: 1000(ann)\n"
APPEND = 1
ABSENT = 2  # in PAST_ENTRY


def owner(name):
    return "knarr.owner: 999(%s)\n" % name


def uri(name):
    return (ROOT + TOP + "/" + name).rstrip("/")


def folder():
    """Return the setting for a folder that the server does not watch itself."""
    return {"folders": [{"uri": uri(""), "path": "/nowhere", "external": True}]}


class Client:
    def __init__(self, site, is_watcher=True, endpoint=None):
        self.endpoint = endpoint or site.endpoint()
        self.greeting = ["GREET", 1, "story", "", "", int(is_watcher), 0, 0, REVISION]

    def ask(self, tag, *fields, body=None):
        """Return the answer, and the messages in its body."""
        with zmq.Context() as context, context.socket(zmq.DEALER) as socket:
            socket.linger, socket.rcvtimeo = 0, 1000 * TIMEOUT_SECONDS
            socket.connect(self.endpoint)
            socket.send(msgpack.packb(self.greeting))
            socket.recv()
            socket.send_multipart([msgpack.packb([tag, 1, *fields])] + ([body] if body else []))
            return list(msgpack.Unpacker(io.BytesIO(b"".join(next_answer(socket)))))

    def change(self, tag, *fields, body=None):
        answer = self.ask(tag, *fields, body=body)[0]
        same(answer[3], "none", answer)

    def write(self, name, content, lines="", mode=0o644, how=0):
        self.change("WRITE", uri(name), how, 0, len(content), mode, CONFIGURED, 0, 0, 0, 0, lines.encode(), body=content)

    def make(self, name, lines=""):
        self.change("MAKE", uri(name), 0o755, CONFIGURED, 0, 0, lines.encode())

    def mode(self, name, lines="", mode=0o644):
        self.change("MODE", uri(name), mode, CONFIGURED, 0, 0, 0, lines.encode())

    def remove(self, name):
        self.change("DELETE", uri(name), 1, CONFIGURED, 0, 0)

    def move(self, name, to):
        self.change("MOVE", uri(name), uri(to), CONFIGURED, 0, 0)

    def described(self, name):
        """Return the attributes at a URI, from a STAT."""
        return (self.ask("STAT", name, 1)[1] + [b""] * 2)[8].decode()

    def attributes_at(self, at_ns):
        """Like attributes(), from the backups' history."""
        path = "/default/resources/" + TOP
        found = [entry for scope in (0, 2) for entry in self.ask("LIST_PAST", path, "", "", scope, 0, at_ns, 0, b"")]
        return {entry[1][len(path) + 1:]: entry[6].decode() for entry in found if entry[0] == "PAST_ENTRY" and entry[2] != ABSENT}

    def attributes(self):
        """Return {name: attributes} of the folder's entries. The top has the name ""."""
        _, *entries = self.ask("LIST", ROOT, "", 1000, 1000, 1, 1)
        return {entry[6][len(TOP) + 1:]: (entry + [b""] * 2)[8].decode() for entry in entries if entry[6].split("/")[0] == TOP}
