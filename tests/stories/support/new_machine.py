"""new_machine - lose a whole machine, and go on with another one."""

import base64
import contextlib
import json
import os
import shutil
import signal
import subprocess

from services import free_ports
from support import Site, backup, content_of, has, replace, same, terminate_or_kill, until
from support.envelope import decrypt, encrypt_v1, key_id

RESOURCES = "default/resources"
EU = {"name": "eu", "backend": "remote"}


def configure(site, *items, encrypts=False, **more):
    """Write an ov.conf with a comment. Everything of the server lies below `machine`."""
    site.conf = site.path("machine/ov.conf")
    os.makedirs(site.path("machine"), exist_ok=True)
    site.configure(list(items) or [backup("a", site.path("a"), keep_days=365)], **more)
    conf = json.loads(content_of(site.conf))
    conf["storage"]["workspace"] = site.path("machine/data")
    conf["encryption"] = {"enabled": encrypts, "local": {"key_file": site.path("machine/keys/master.key")}}
    site.write_conf("// my own comment\n" + json.dumps(conf, indent=1))


def copy_key(site):
    """Keep the key as a person would: on a stick without modes, and with a line end."""
    replace(site.path("copy.key"), content_of(site.path("machine/keys/master.key")).decode() + "\n")
    return site.path("copy.key")


def burn(site, how=signal.SIGTERM):
    site.stop(how)
    shutil.rmtree(site.path("machine"))


def recover(site, *words, code=0, source="a", stdin=None, **more):
    done = site.run("recover", "--location", site.path(source), *words, stdin=stdin, **more)
    said = (done.stdout + done.stderr).decode()
    same(done.returncode, code, said)
    return said


def kit_of(site, place):
    """Open the kit as docs/reference/manifest.md says."""
    key = bytes.fromhex(content_of(site.path("machine/keys/master.key")).decode())
    return json.loads(decrypt(key, "/.knarr-kit/kit", content_of(site.path(place, ".knarr-kit-" + key_id(key).hex()))))


def store_kit(site, place, kit):
    key = bytes.fromhex(content_of(site.path("machine/keys/master.key")).decode())
    with open(site.path(place, ".knarr-kit-" + key_id(key).hex()), "wb") as file:
        file.write(encrypt_v1(key, "/.knarr-kit/kit", json.dumps(kit).encode()))


def settings_in(site, place):
    return base64.b64decode(kit_of(site, place)["settings"])


def everything(directory):
    """Return each file and directory with its content and its time of change, also the internal files."""
    return {os.path.join(top, name): (os.lstat(os.path.join(top, name)).st_ctime_ns,
                                      name in files and content_of(os.path.join(top, name)))
            for top, directories, files in os.walk(directory) for name in directories + files}


@contextlib.contextmanager
def worker(old):
    conf = old.path("eu.conf")
    replace(conf, json.dumps({"server": "ipc://" + old.path("data/.knarr/workers.sock"),
                              "backup": backup("eu", old.path("eu"), keep_days=3)}))
    process = subprocess.Popen([os.path.join(old.programs, "knarr-worker"), "--config", conf], stdout=old.log, stderr=old.log)
    try:
        yield
    finally:
        terminate_or_kill(process)


@contextlib.contextmanager
def joined_worker(site, *items):
    """Start a server with the backup `eu`, whose worker has joined with an invitation."""
    configure(site, *items, {"name": "eu", "backend": "remote"}, encrypts=True, knarr={
        "worker_endpoint": "tcp://127.0.0.1:%d" % free_ports(1)[0], "worker_curve_dir": site.path("machine/workers")})
    site.knarr("access", "keygen", site.path("machine/workers/server"))
    line = site.knarr("backup", "invite", "eu", "--host", "127.0.0.1").strip()
    site.start()
    site.knarr("join", line, "--dir", site.path("eu"), "--config", site.path("eu.conf"), name="knarr-worker")
    worker = subprocess.Popen([os.path.join(site.programs, "knarr-worker"), "--config", site.path("eu.conf")],
                              stdout=site.log, stderr=site.log)
    try:
        site.write("x", "x", "--wait")
        yield
    finally:
        terminate_or_kill(worker)


def other_machine(old):
    """Return a second site with a copy of ov.conf."""
    os.mkdir(old.path("new"))
    new = Site(old.programs, old.path("new"))
    new.write_conf('// "remote" is far\n' + content_of(old.conf).decode().replace(old.path("data"), "$HOME/data"))
    return contextlib.closing(new)


def take_over(new, directory):
    """Recover from the directory, with retries: the worker needs some seconds to notice the loss of its server."""
    def attempt():
        done = new.run("recover", "--location", directory)
        return b"still writes" not in done.stderr and done

    done = until(attempt, "the worker has closed its place")
    same(done.returncode, 0, done.stdout + done.stderr)
    has(done.stdout.decode(), "fences the old server")


class Region(Site):
    """A machine without ov.conf. `command` promotes the backup in the directory `place` of the old site."""

    def __init__(self, old, place):
        os.mkdir(old.path("region"))
        super().__init__(old.programs, old.path("region"))
        self.command = ("promote", "--location", old.path(place), "--key", copy_key(old), "--dir", self.path("data"))

    def is_untouched(self):
        same(os.listdir(self.directory), ["log"])
