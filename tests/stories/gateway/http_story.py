#!/usr/bin/python3
"""HTTP: files through the gateway, as bytes and as text."""

import concurrent.futures
import hashlib
import itertools
import os
import re
import signal
import socket
import threading
from http.client import HTTPException

import paths  # noqa: F401
from http_support import addresses, ask, connect, dav, download, found_at, gateway_of, on_primary, read, serve, write
from services import free_ports
from support import content_of, flaky, has, main, same, until

A = "viking://resources/a.txt"


def health(place):
    serve(place)
    answer = ask(place, "GET", "/health")
    same((answer.status, answer.json()["status"], answer.json()["healthy"]), (200, "ok", True))


def text(place):
    serve(place)
    for content in ("hello", "", "zwölf Boxkämpfer\n" * 100000):
        same(write(place, A, content)["written_bytes"], len(content.encode()))
        same(read(place, A), content)
        same(place.knarr("read", A), content)
    place.in_sync()
    error = ask(place, "GET", "/api/v1/content/read", query={"uri": A + "x"}).error(404, "NOT_FOUND")
    same((error["details"]["resource"], A + "x" in error["message"]), (A + "x", True), error)


def ranges(place, items=None, agfs=None):
    serve(place, items=items, agfs=agfs)
    content = os.urandom(3000000)
    uri = "viking://resources/bytes"
    with open(place.path("bytes"), "wb") as file:
        file.write(content)
    place.knarr("put", place.path("bytes"), uri)
    whole = download(place, uri)
    same((whole.status, whole.body == content), (200, True))
    for wanted, part in (("bytes=0-9", content[:10]), ("bytes=5-", content[5:]),
                         ("bytes=-7", content[-7:]), ("bytes=100-2999999", content[100:]),
                         ("bytes=1000-2000000", content[1000:2000001])):
        answer = download(place, uri, Range=wanted)
        same((answer.status, answer.body == part), (206, True), wanted)
    same(download(place, uri, Range="bytes=3000000-").status, 416)
    tag = whole.headers["ETag"]
    same(download(place, uri, **{"If-None-Match": tag}).status, 304)
    head = ask(place, "HEAD", "/api/v1/content/download", query={"uri": uri})
    same((head.status, head.headers["Content-Length"]), (200, "3000000"))


def pieces(place):
    """With redirects the server reads the files, and the gateway passes on what comes."""
    rule = {"type": "FileExtensionPolicy", "extensions": ["pdf"], "target": ["b1"]}
    ranges(place, agfs={"redirects": [rule]})


def long_download(place):
    """A reload has another gateway, and the one before ends with its last request."""
    serve(place)
    with open(place.path("large"), "wb") as file:
        file.write(bytes(range(256)) * 200000)
    place.knarr("put", place.path("large"), A)
    connection = connect(place)
    connection.request("GET", "/api/v1/content/download?uri=" + A)
    answer, before = connection.getresponse(), gateway_of(place)
    beginning = answer.read(1000)
    place.knarr("reload")
    until(lambda: len(addresses(place)) == 2, "another gateway")
    same(ask(place, "GET", "/health").status, 200)
    same(beginning + answer.read() == bytes(range(256)) * 200000, True)
    connection.close()
    until(lambda: not os.path.exists("/proc/%d" % before), "the end of the one before")


def encrypted_endpoint(place):
    """The gateway speaks with the server's own keys."""
    port, = free_ports(1)
    place.configure()
    place.knarr("keygen", place.path("keys/server"))
    serve(place, knarr={"endpoint": "tcp://*:%d" % port, "curve_dir": place.path("keys")})
    write(place, A, "secret")
    same(read(place, A), "secret")


def one_connection(place):
    """Many requests, one after the other, also after a refusal."""
    serve(place)
    connection = connect(place)
    for i in range(50):
        body = {"uri": A, "content": str(i)}
        same(ask(place, "POST", "/api/v1/content/write", body, connection=connection).status, 200)
        same(ask(place, "GET", "/api/v1/content/read", query={"uri": A}, connection=connection).result(), str(i))
        same(ask(place, "GET", "/nowhere", connection=connection).status, 404)


def job_sleeps(place):
    """How often each job thread of the gateway has gone to sleep."""
    tasks = "/proc/%d/task/" % gateway_of(place)
    states = [content_of(tasks + task + "/status").decode() for task in os.listdir(tasks)]
    return [re.search(r"\nvoluntary_ctxt_switches:\s*(\d+)", state)[1] for state in states if state.startswith("Name:\tjob")]


def no_job(place):
    """A first write, a slow write and the periodic jobs wake job threads, so the story tries again."""
    def is_quick(act):
        before = job_sleeps(place)
        for _ in range(3):
            act()
        return before and job_sleeps(place) == before

    serve(place)
    names = map(str, itertools.count())
    for act in (lambda: write(place, A, "a"), lambda: write(place, A + os.urandom(8).hex(), "new"),
                lambda: same(dav(place, "PUT", "a.txt", b"b").status, 204),
                lambda: same(dav(place, "PUT", next(names), b"c").status, 201)):
        until(lambda: is_quick(act), "writes without a job")
    same((read(place, A), read(place, "viking://resources/0")), ("b", "c"))


def waiting_writes(place):
    """More writes than the HTTP threads watch.  First a backup delays the answers, then the server itself."""
    def begin(name):
        connection = connect(place)
        connection.request("PUT", "/webdav/resources/%s" % name, name.encode())
        return connection

    serve(place, items=[flaky("b1", place.path("b1"), place.say("control", ""))], sync_type="sync")
    write(place, A, "a")
    server = place.servers[-1]
    for name, stop, go_on in (("a", lambda: place.say("control", "change down"), lambda: place.say("control", "")),
                              ("b", lambda: server.send_signal(signal.SIGSTOP), lambda: server.send_signal(signal.SIGCONT))):
        stop()
        try:
            waiting = [begin(name + str(i)) for i in range(80)]
            for _ in range(10):
                same(ask(place, "GET", "/health").status, 200)
            if name == "a":  # leaves 80 sessions for the next round
                until(lambda: len(place.on_primary()) == 81, "all writes wait for the backup")
        finally:
            go_on()
        same({connection.getresponse().status for connection in waiting}, {201})
    same([name for name in place.on_primary() if content_of(place.path("b1/default/resources", name)) != name.encode()], ["a.txt"])


def killed(place):
    """Clients wait for the next gateway, and are not refused.  What was acknowledged is there."""
    def write_on():
        while not done.is_set():
            name = "viking://resources/%d" % len(tried)
            tried.append(name)
            try:
                write(place, name, name)
                acknowledged.append(name)
            except (OSError, HTTPException):  # its request was cut
                pass

    serve(place)
    done, tried, acknowledged = threading.Event(), [], []
    writer = threading.Thread(target=write_on)
    writer.start()
    try:
        for i in range(3):
            count = len(acknowledged)
            until(lambda: len(acknowledged) > count + 20, "some writes")
            kill(place)
    finally:
        done.set()
        writer.join()
    same(place.said().count("http_ended signal=9"), 3)
    same([name for name in acknowledged if place.knarr("read", name) != name], [])
    same(len(tried) - len(acknowledged) <= 3, True)


def kill(place):
    """The gateway; returns when it is dead."""
    pid = gateway_of(place)
    os.kill(pid, signal.SIGKILL)
    until(lambda: gateway_of(place) not in (None, pid), "another gateway")


def ends_with_server(place):
    for how in (signal.SIGKILL, signal.SIGTERM):
        serve(place)
        pid = gateway_of(place)
        place.stop(how)
        until(lambda: not os.path.exists("/proc/%d" % pid), "the gateway's end")


def taken_port(place):
    """All others are served, and HTTP begins when the port is free and somebody says so."""
    port, = free_ports(1)
    with socket.create_server(("127.0.0.1", port)):
        place.configure(knarr={"http": True}, server={"port": port})
        place.start()
        place.write(A, "without HTTP")
        until(lambda: "http_off" in place.said(), "a word in the log")
        reason = "cannot listen at 127.0.0.1 port %d: Address already in use" % port
        has(place.said(), reason)
        has(place.knarr("doctor", name="knarrd"), "the server serves without HTTP: " + reason)
    place.knarr("reload")
    same(read(found_at(place), A), "without HTTP")
    has(place.knarr("doctor", name="knarrd"), "http://127.0.0.1:%d answers" % port)


def other_port(place):
    """A reload moves it, and requests that are under way are answered."""
    serve(place)
    write(place, A, "moves")
    before = place.url
    port, = free_ports(1)
    place.configure(knarr={"http": True}, server={"port": port})
    place.knarr("reload")
    until(lambda: found_at(place).url != before, "another address")
    same(read(place, A), "moves")


def new_connection(place):
    """The old gateway has accepted the connection, but the request comes only after the reload."""
    serve(place)
    old, early, unused = gateway_of(place), connect(place), connect(place)
    early.connect()
    unused.connect()
    write(place, A, "accepted after both connections")
    port, = free_ports(1)
    place.configure(knarr={"http": True}, server={"port": port})
    place.knarr("reload")
    until(lambda: len(addresses(place)) == 2, "the new gateway is ready")
    early.request("GET", "/health")
    same(early.getresponse().status, 200)
    unused.close()
    until(lambda: gateway_of(place) != old, "the old gateway ends")


def nul(place):
    """Content may have a NUL.  A name with a NUL must not become a shorter name."""
    serve(place)
    write(place, A, "a\0b")
    ask(place, "POST", "/api/v1/content/write", {"uri": A + "\0x", "content": ""}).error(400, "INVALID_ARGUMENT")
    body = {"root_uri": "viking://resources", "operations": [{"uri": A + "\0x", "content": ""}]}
    ask(place, "POST", "/api/v1/content/batch-write", body).error(400, "INVALID_ARGUMENT")
    same(read(place, A), "a\0b")


def wrong_batch(place):
    serve(place)
    write(place, "viking://resources/d/file", "")
    for name in ("d", "what?"):
        operations = [{"uri": uri, "content": "x"} for uri in (A, "viking://resources/" + name)]
        answer = ask(place, "POST", "/api/v1/content/batch-write", {"root_uri": "viking://resources", "operations": operations})
        same((answer.status, download(place, A).status), (400, 404), name)


def batch(place, *operations, **more):
    return ask(place, "POST", "/api/v1/content/batch-write", {"root_uri": "viking://resources", "operations": operations, **more})


def guarded(name, content, expected, **more):
    return {"uri": "viking://resources/" + name, "content": content,
            "expected_sha256": hashlib.sha256(expected.encode()).hexdigest(), **more}


def expected_content(place):
    serve(place)
    large = "x" * (3 << 20)
    for name, content in ("a", "old"), ("b", "theirs"), ("same", "same"), ("d/empty", ""), ("large", large):
        write(place, "viking://resources/" + name, content)
    before, new = on_primary(place), {"uri": "viking://resources/new", "content": "new"}
    conflicts = [guarded("b", "mine", "old"), guarded("gone", "mine", "")]
    for conflict in conflicts:
        batch(place, new, guarded("a", "mine", "old"), conflict).error(409, "CONFLICT")
    same(on_primary(place), before)
    result = batch(place, new, guarded("a", "mine", "old"), *conflicts, guarded("same", "same", "same"), guarded("d", "", ""),
                   skip_conflicts=True).result()
    result["conflicts"] = [conflict["uri"] for conflict in result["conflicts"]]
    same([[uri.split("/")[-1] for uri in result[kind]] for kind in ("created", "updated", "unchanged", "conflicts")],
         [["new"], ["a"], ["same"], ["b", "gone", "d"]])
    batch(place, guarded("d/empty", "1", ""), guarded("large", "2", large, mode="append")).result()
    same(on_primary(place) == {**before, b"new": b"new", b"a": b"mine", b"d/empty": b"1", b"large": large.encode() + b"2"}, True)


def one_winner(place):
    serve(place)
    last = "first"
    for name in "ab":
        write(place, "viking://resources/" + name, last)
    with concurrent.futures.ThreadPoolExecutor(8) as clients:
        for turn in range(10):
            contents = ["%d-%d" % (turn, client) for client in range(8)]
            statuses = list(clients.map(lambda content, names: batch(place, *(guarded(name, content, last) for name in names)).status,
                                        contents, ["ab", "ba"] * 4))
            same(sorted(statuses), [200] + [409] * 7)
            last = contents[statuses.index(200)]
            same(on_primary(place), {b"a": last.encode(), b"b": last.encode()})


def never_ignored(place):
    serve(place)
    file, acl = {"uri": A, "content": "x"}, {"acl": {"acl_mode": "restricted"}}

    def post(route, body):
        return ask(place, "POST", "/api/v1/" + route, body)

    for status, member in (400, {"expected_sha256": "0"}), (400, {"if_absent": True}), (400, {"mode": 1}), (501, acl), \
                          (400, {"tags": [1]}), (400, {"tags": "a=b"}):
        for answer in post("content/write", {**file, **member}), batch(place, {**file, **member}):
            same(answer.status, status, member)
            has(answer.json()["error"]["message"], *member)
    same([batch(place, file, dry_run=True).status, batch(place, file, file).status, post("fs/mkdir", {"uri": A, **acl}).status,
          post("pack/backup", {"uri": A}).status, post("search/grep", {"uri": A, "pattern": "x", "after_context": -1}).status],
         [400, 400, 501, 400, 400])
    same(on_primary(place), {})
    harmless = {"telemetry": False, "processing_mode": "vectors_only", "edit_source": "manual", "timeout": None}
    write(place, A, "x", tags=None, acl=None, tag_mode="replace", **harmless)
    batch(place, {**file, "content_base64": None, "expected_sha256": None, "tags": []}, defer_processing=True, **harmless).result()
    write(place, "viking://resources/d/.overview.md", "a long text")
    listing = {"uri": "viking://resources", "include_overview": "true", "overview_limit": 6}
    same(ask(place, "GET", "/api/v1/fs/ls", query=listing).result()[0]["overview"], "a long")
    for name in "sort_by", "sort_order", "output":
        has(ask(place, "GET", "/api/v1/fs/ls", query={**listing, name: "size"}).error(400, "INVALID_ARGUMENT")["message"], name)


def searches(place):
    serve(place)
    hidden = "viking://resources/.abstract.txt"
    for uri in (A, hidden):
        write(place, uri, "a")
    for pattern, expected in (("**/*.txt", [A]), ("**/.*", [hidden])):
        same(ask(place, "POST", "/api/v1/search/glob", {"pattern": pattern}).result()["matches"], expected)
    for route in ("glob", "grep"):
        body = {"uri": "viking://resources", "pattern": "a"}
        same(ask(place, "POST", "/api/v1/search/" + route, {**body, "tags": ["a=b"]}).result()["matches"], [])
        ask(place, "POST", "/api/v1/search/" + route, {**body, "tags": []}).result()


def copy_of_all(place):
    serve(place)
    write(place, A, "a")
    body = {"from_uri": "viking://", "to_uri": "viking://resources/all", "recursive": True}
    has(ask(place, "POST", "/api/v1/fs/cp", body).error(400, "INVALID_ARGUMENT")["message"], "inside of")


stories = [
    ("the gateway says that it is well", health),
    ("text is written and read", text),
    ("any part of a file comes, as bytes", ranges),
    ("any part of a file comes from the server, too", pieces),
    ("a gateway that is killed is back at once", killed),
    ("the gateway ends with its server", ends_with_server),
    ("where the port is taken, the server serves without HTTP", taken_port),
    ("a reload moves the gateway to another port", other_port),
    ("a reload cuts no download", long_download),
    ("a reload cuts no new connection", new_connection),
    ("a server that takes encrypted connections only has a gateway, too", encrypted_endpoint),
    ("a connection is used again", one_connection),
    ("a small write wakes no job thread", no_job),
    ("writes that wait delay no other request", waiting_writes),
    ("content may have a NUL", nul),
    ("a batch with a wrong target writes nothing", wrong_batch),
    ("a batch writes only over the expected content", expected_content),
    ("of batches that expect the same content, exactly one writes", one_winner),
    ("a member that would change the outcome is honoured or refused", never_ignored),
    ("searches refuse tags, and glob skips hidden files", searches),
    ("the root is not copied into itself", copy_of_all),
]

if __name__ == "__main__":
    main(stories)
