#!/usr/bin/python3
"""Server and clients are stopped for a while (SIGSTOP) and go on: late, and never wrong."""

import json
import os
import random
import signal
import time

import paths  # noqa: F401
import s3_api_support
from support import TIMEOUT_SECONDS, content_of, flaky, has, main, same, tree, until

PAUSES_UNDER_LOAD = 100


def pause(process, seconds):
    process.send_signal(signal.SIGSTOP)
    time.sleep(seconds)
    process.send_signal(signal.SIGCONT)


def answers(site):
    history = site.path("history")
    return content_of(history).count(b"\ne ") if os.path.exists(history) else 0


def await_answers(site):
    before = answers(site)
    until(lambda: answers(site) > before + 50, "answers")


def short_pauses(site):
    """A pause lasts up to a second."""
    site.configure(sync_type="sync", write_ack_count=1)
    server = site.start()
    chance = random.Random(1)
    clients = site.workload("--acks", "1")
    for _ in range(PAUSES_UNDER_LOAD):
        pause(server, min(1, chance.expovariate(1 / 0.05)))
        time.sleep(chance.uniform(0, 0.05))
    site.check_history(clients)


def beyond_the_timeout(site):
    """A request that timed out may still be executed, at most once."""
    site.configure()
    server = site.start()
    clients = site.workload("--timeout", "300")
    for _ in range(3):
        await_answers(site)
        pause(server, 1.5)
    await_answers(site)
    site.check_history(clients)


def late_acks(site):
    """The answer must match the backup's state after the pause."""
    control = site.steer("control", "")
    site.configure([flaky("b1", site.path("b1"), control)], sync_type="sync",
                   write_ack_timeout_ms=800)
    server = site.start()
    site.steer("control", "change slow 400")
    client = site.start_client("write", "viking://resources/a", "--content", "a", "--json")
    until(lambda: os.path.exists(site.path("data/viking/default/resources/a")), "the file is written")
    pause(server, 1.5)
    out, _ = client.communicate(timeout=TIMEOUT_SECONDS)
    answer = json.loads(out)
    same(client.returncode, 0 if answer["acked"] == 1 else 1)
    if answer["acked"] == 1:
        same(tree(site.path("b1/default/resources")), {b"a": b"a"})
    site.steer("control", "")
    site.in_sync()
    same(tree(site.path("b1/default/resources")), {b"a": b"a"})


def paused_client(site):
    """In the middle of an upload, and of a download."""
    site.configure()
    site.start()
    body = os.urandom(64 << 20)
    client = site.start_client("put", "-", "viking://resources/big")
    client.stdin.write(body[:5 << 20])
    client.stdin.flush()
    stage = site.path("data/viking/.knarr-stage")
    until(lambda: os.path.isdir(stage) and os.listdir(stage), "the upload has begun")
    client.send_signal(signal.SIGSTOP)
    site.write("viking://resources/small", "served meanwhile")
    time.sleep(1)
    client.send_signal(signal.SIGCONT)
    client.communicate(body[5 << 20:], timeout=TIMEOUT_SECONDS)
    same(client.returncode, 0)
    client = site.start_client("get", "viking://resources/big", site.path("copy"))
    time.sleep(0.05)
    pause(client, 1)
    same(client.wait(TIMEOUT_SECONDS), 0)
    assert content_of(site.path("copy")) == body


def keeps_its_workspace(site):
    """No second server can start, so no fencing is needed."""
    site.configure()
    server = site.start()
    site.write("viking://resources/a", "before", "--wait")
    server.send_signal(signal.SIGSTOP)
    second = site.spawn()
    same(second.wait(TIMEOUT_SECONDS), 1)
    has(site.logged(), "another process (pid %d) is using" % server.pid)
    site.servers.remove(second)
    second.stdout.close()
    server.send_signal(signal.SIGCONT)
    site.write("viking://resources/a", "after", "--wait")
    server.send_signal(signal.SIGSTOP)
    site.stop(signal.SIGKILL)
    site.start()
    same(site.knarr("read", "viking://resources/a"), "after")


def long_wait_of_s3(site):
    """Without the setting, the S3 API gives up after 30 s."""
    s3 = s3_api_support.serve(site, items=[flaky("b1", site.path("b1"), site.steer("control", ""))],
                              sync_type="sync", write_ack_timeout_ms=33_000)
    s3.do("PUT", "/photos")
    site.steer("control", "all down")
    began = time.monotonic()
    s3.ask("PUT", "/photos/a", b"x").fails(503, "ServiceUnavailable")
    assert time.monotonic() - began > 32


stories = [
    ("100 pauses under load break no promise", short_pauses),
    ("clients that gave up find the server again", beyond_the_timeout),
    ("a wait whose deadline passes during a pause gets a true answer", late_acks),
    ("an S3 client waits for a backup as long as configured, also beyond 30 s", long_wait_of_s3),
    ("a client that is stopped in a transfer completes it", paused_client),
    ("a stopped server keeps its workspace", keeps_its_workspace),
]

if __name__ == "__main__":
    main(stories)
