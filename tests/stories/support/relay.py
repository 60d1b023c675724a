"""relay - sits between real programs and a real server, and edits their messages as another version of knarr would."""

import io
import threading

import msgpack
import zmq

HAS_MESSAGES_IN_BODY = ("ANSWER", "PAGE")


class Relay:
    """Listens at `endpoint` inside a `with`. Set `edit` to a function that changes a message, a list, in place."""

    def __init__(self, site, target, header_frame=0):
        self.endpoint = "ipc://" + site.path("relay.sock")
        self.target, self.header_frame = target, header_frame
        self.edit = lambda message: None
        self.is_ending = threading.Event()
        self.thread = threading.Thread(target=self.run)

    def __enter__(self):
        self.context = zmq.Context()
        self.context.linger = 0
        self.front = self.context.socket(zmq.ROUTER)
        self.front.bind(self.endpoint)
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.is_ending.set()
        self.thread.join()
        self.context.destroy()

    def edited(self, packed):
        messages = list(msgpack.Unpacker(io.BytesIO(packed)))
        for message in messages:
            self.edit(message)
        return b"".join(map(msgpack.packb, messages))

    def passed(self, frames):
        first = self.header_frame
        has_messages = len(frames) > first and msgpack.unpackb(frames[first])[0] in HAS_MESSAGES_IN_BODY
        end = first + (2 if has_messages else 1)
        return frames[:first] + [self.edited(frame) for frame in frames[first:end]] + frames[end:]

    def run(self):
        backs, peers, poller = {}, {}, zmq.Poller()
        poller.register(self.front, zmq.POLLIN)
        while not self.is_ending.is_set():
            for socket, _ in poller.poll(50):
                if socket is not self.front:
                    self.front.send_multipart([peers[socket], *self.passed(socket.recv_multipart())])
                    continue
                peer, *frames = socket.recv_multipart()
                if peer not in backs:
                    backs[peer] = self.context.socket(zmq.DEALER)
                    backs[peer].connect(self.target)
                    peers[backs[peer]] = peer
                    poller.register(backs[peer], zmq.POLLIN)
                backs[peer].send_multipart(self.passed(frames))
