"""attach - an installation of OpenViking for `knarr openviking attach`, and the servers that the command starts.

    with Installation(site, AGFS) as it:      the configuration is in home/, the workspace in home/data/
        it.start(PROGRAM)
        it.init()
"""

import contextlib
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import time

from services import free_ports
from support import backup, content_of, replace, same, until
from support.envelope import encrypt_v1
from support.real_openviking import is_ready

KEY = bytes(range(32))
FILES = {"_system/accounts.json": b"{}", "default/resources/a+b@c#%41 é.md": b"odd", "default/resources/%x/empty": b"",
         "acme/system/large.bin": os.urandom(9 << 20)}
REDIRECTED = "default/resources/book.pdf"
INDEX = "/vectordb/context/store/000003.log"
SERVER = b"""#!/usr/bin/python3
import fcntl, http.server, json
lock = open("data/.openviking.lock", "w")
fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
conf = json.load(open("ov.conf"))
open("ready", "w").write(conf["storage"]["agfs"]["backend"])
http.server.HTTPServer(("127.0.0.1", conf["server"]["port"]), http.server.SimpleHTTPRequestHandler).serve_forever()
"""


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Installation(contextlib.AbstractContextManager):
    def __init__(self, site, agfs, name="home", **sections):
        port, = free_ports(1)
        self.site, self.home, self.started, self.headers = site, site.path(name), {}, {}
        self.conf, self.own, self.data, self.log = (self.home + "/" + x for x in ("ov.conf", "knarr.conf", "data", "log"))
        self.url = "http://127.0.0.1:%d" % port
        os.makedirs(self.home)
        replace(self.conf, json.dumps({**sections, "storage": {"workspace": "./data", "agfs": agfs},
                                       "server": {**sections.get("server", {}), "host": "127.0.0.1", "port": port}}))

    def __exit__(self, *_):
        self.kill()

    def start(self, program):
        with open(self.log, "a") as log:
            self.process = subprocess.Popen(
                [program, "--config", "ov.conf"], cwd=self.home, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env={"PATH": os.environ["PATH"], "HOME": self.home, "LITELLM_LOCAL_MODEL_COST_MAP": "True"},
                **self.site.as_user)
        self.site.clients.append(self.process)
        self.started["OpenViking"] = self.process.pid
        until(lambda: is_ready(self), "OpenViking is ready")

    def note_servers(self, output):
        """Remember the servers that a command has started."""
        self.started.update((name, int(pid)) for name, pid in re.findall(r"Started (\w+) as process (\d+)", output))
        if "Started knarr" in output:
            self.s3_port = int(json.loads(content_of(self.own))["s3_api"]["listen"].split(":")[1])

    def run(self, *words, program="knarr", code=0):
        done = subprocess.run([self.site.programs + "/" + program, *words], cwd=self.home, env=self.site.environment(), text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **self.site.as_user)
        self.note_servers(done.stdout)
        same(done.returncode, code, done.stdout)
        return done.stdout

    def init(self, *more, code=0):
        return self.run("openviking", "attach", "ov.conf", *more, code=code)

    def detach(self, code=0):
        return self.run("openviking", "detach", "ov.conf", code=code)

    def knarr(self, *words, code=0):
        return self.run(*words, "--config", self.own, code=code)

    def test_key(self):
        """With encryption, the status fails until a drill has tested a copy of the root key."""
        put(self.home + "/stick.key", KEY.hex().encode(), 0o644)
        self.knarr("wait")
        self.knarr("drill", "--key", self.home + "/stick.key")

    def settings(self):
        return json.loads(content_of(self.conf))

    def kill(self, *names, how=signal.SIGKILL):
        for name in names or list(self.started):
            pid = self.started.pop(name)
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, how)
            until(lambda: not os.path.exists("/proc/%d/exe" % pid), name + " ends")
            if name == "knarr":
                until(lambda: not listens(self.s3_port), "its gateway ends")

    def is_saved(self):
        """True if the primary has the index and OpenViking's snapshots as they are now."""
        files = json.loads(self.knarr("read", "s3://openviking-state/list"))
        now = {os.path.relpath(top + "/" + name, self.data): os.stat(top + "/" + name).st_mtime_ns
               for part in ("/vectordb/context/store", "/.ovgit") for top, _, names in os.walk(self.data + part) for name in names}
        return all(path in files and files[path]["stamp"][2] == now[path] for path in now) or time.sleep(0.5)

    def await_snapshot(self):
        until(self.is_saved, "the state is saved")
        self.knarr("wait")

    def lose_disk(self):
        self.kill()
        shutil.rmtree(self.data)


def put(path, content, mode=0o600):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "ab") as out:
        out.write(content)
    os.chmod(path, mode)


def installed(site):
    """Encrypted, with a plain backup and a redirected file. OpenViking ignores local_dir."""
    items = [backup("b", site.path("b"), keep_days=None),
             backup("plain", site.path("plain"), keep_days=None, encryption={"enabled": False})]
    installation = Installation(site, {"backend": "local", "backups": {"sync_type": "async", "items": items},
                             "redirects": [{"type": "FileExtensionPolicy", "extensions": ["pdf"], "target": ["b"]}]},
                      encryption={"enabled": True, "local": {"key_file": "master.key"}}, vlm={"api_key": "${HOME}"})
    put(installation.home + "/master.key", KEY.hex().encode())
    entries = json.dumps({"version": 1, "entries": {"book.pdf": {"targets": ["b"]}}}).encode()
    for name, content in {**FILES, "default/resources/.redirect.json": entries, "default/.path.ovlock": b"x"}.items():
        put(installation.data + "/viking/" + name, encrypt_v1(KEY, name, content))
    put(installation.data + "/_backups/b/" + REDIRECTED, encrypt_v1(KEY, REDIRECTED, b"book"))
    put(installation.data + INDEX, os.urandom(600000))
    put(installation.data + "/_system/queue/queue.db", b"")
    put(installation.home + "/openviking-server", SERVER, 0o755)
    os.mkdir(installation.data + "/viking/default/hollow")
    if os.geteuid() == 0:
        site.run_as_nobody()
        subprocess.run(["chown", "-R", "65534:65534", installation.home], check=True)
    return installation
