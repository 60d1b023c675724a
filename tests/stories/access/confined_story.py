"""What a broken gateway, or another user of the machine, can get. tests/gateway/core/sandbox_test.c attacks the sandbox itself."""

import base64
import ctypes
import glob
import json
import os
import re
import select
import shutil
import signal

from services import free_ports
from support import TIMEOUT_SECONDS, LeftOut, backup, content_of, has, replace, until
from support.envelope import encrypt_v1
from support.gateway import ask, await_gateway, gateway_of
from support.processes import children
from support.s3_api import ALL, serve

KEY = os.urandom(32)
ROOT = "the root key of HTTP"
BROKEN_GATEWAY = r"""#!/usr/bin/python3
import os, sys
public, secret = sys.stdin.read().split("\0")[2:4]
with open("stolen_secret", "w") as file:
    file.write('curve\n    public-key = "%s"\n    secret-key = "%s"\n' % (public, secret))
keys = ["--client-key", "stolen", "--server-key", "keys/server"] if secret else []
os.execv("bin/knarr", ["knarr", "--config", "ov.conf", *keys, "backup", "prune", "b", "--versions-before", "1s", "--yes"])
"""


def encrypted(site):
    replace(site.path("master.key"), KEY.hex())
    os.chmod(site.path("master.key"), 0o600)
    return {"encryption": {"enabled": True, "local": {"key_file": site.path("master.key")}}}


def secrets_in(pid, secrets):
    found = set()
    with open("/proc/%d/mem" % pid, "rb", 0) as memory:
        for start, end in re.findall(rb"(?m)^(\w+)-(\w+) rw", content_of("/proc/%d/maps" % pid)):
            if int(end, 16) - int(start, 16) < 64 << 20:
                content = os.pread(memory.fileno(), int(end, 16) - int(start, 16), int(start, 16))
                found.update(name for name, secret in secrets.items() if secret in content)
    return found


def test_a_gateways_memory_has_only_its_own_secrets(site):
    if os.geteuid() != 0:
        raise LeftOut("only root may read a gateway's memory")
    port, closed = free_ports(2)
    site.configure()
    site.knarr("access", "keygen", site.path("keys/server"))
    site.server_environment["FAR"] = "secret-of-the-bucket"
    far = {"name": "far", "backend": "s3", "s3": {"bucket": "far", "region": "r", "endpoint": "http://127.0.0.1:%d" % closed,
                                                  "access_key": "a", "secret_key": "${FAR}"}}
    s3 = serve(site, None, {**encrypted(site), "vlm": {"api_key": "secret-of-the-model"}}, items=[far],
               server={"port": 0, "root_api_key": ROOT, "ldap": {"password": "secret-of-ldap"}},
               knarr={"http": True, "endpoint": "tcp://*:%d" % port, "curve_dir": site.path("keys")})
    s3.do("PUT", "/photos")
    await_gateway(site)
    secrets = {"HTTP": ROOT.encode(), "S3": ALL["secret_key"].encode(), "key": KEY, "key file": KEY.hex().encode(),
               "others": b"secret-of-", "CURVE": re.search(rb'secret-key = "(.*)"', content_of(site.path("keys/server_secret")))[1]}
    server = site.servers[-1].pid
    http, s3 = children(server)
    by_hand = site.spawn("knarr-gateway", ["--s3"])
    by_hand.stdout.readline()
    for gateway, own in ((http, {"HTTP"}), (s3, {"S3"}), (by_hand.pid, {"S3", "CURVE"})):
        assert secrets_in(gateway, secrets) == own
    site.stop()


def filters_of(task):
    return int(re.search(rb"Seccomp_filters:\s*(\d+)", content_of(task + "/status"))[1])


def test_all_threads_of_a_gateway_are_confined(site):
    """A thread from before the sandbox would have neither the filter nor Landlock."""
    if b"libtsan" in content_of(site.programs + "/knarr-gateway"):
        raise LeftOut("the sanitizer has an earlier thread")
    serve(site, server={"port": 0}, knarr={"http": True}).do("PUT", "/photos")
    assert ask(await_gateway(site), "PUT", "/webdav/resources/a", b"x").status == 201
    server = site.servers[-1].pid
    for gateway in children(server):
        assert set(map(filters_of, glob.glob("/proc/%d/task/*" % gateway))) == {filters_of("/proc/%d" % server) + 1}


def test_a_gateway_cannot_prune_versions(site):
    """A script takes the gateway's place, with the key from its excerpt."""
    real, site.programs = site.programs, site.path("bin")
    os.mkdir(site.programs)
    for name in "knarr", "knarrd":
        shutil.copy(os.path.join(real, name), site.programs)
    replace(site.path("bin/knarr-gateway"), BROKEN_GATEWAY)
    os.chmod(site.path("bin/knarr-gateway"), 0o755)
    site.configure()
    site.knarr("access", "keygen", site.path("keys/server"))
    for more in {}, {"endpoint": "tcp://127.0.0.1:%d" % free_ports(1)[0], "curve_dir": site.path("keys")}:
        site.configure([backup("b", site.path("b"), keep_days=7)], server={"port": 0}, knarr={"http": True, **more})
        before = len(site.logged())
        site.start()
        until(lambda: "may not prune" in site.logged()[before:], "the server refuses")
        site.in_sync()
        site.knarr("backup", "prune", "b", "--versions-before", "1s", "--yes")
        site.stop()


def test_a_gateway_cannot_outlive_its_server(site):
    """The next server would take a survivor for an operator. SIGSTOP stands for an attacker who ignores signals."""
    serve(site)
    (pid,) = children(site.servers[-1].pid)
    gateway = ctypes.CDLL(None).pidfd_open(pid, 0)  # portable builds of Python lack os.pidfd_open()
    os.kill(pid, signal.SIGSTOP)
    site.knarr("config", "reload")
    site.stop()
    if not select.select([gateway], [], [], TIMEOUT_SECONDS)[0]:
        os.kill(pid, signal.SIGKILL)
        raise AssertionError("the gateway has outlived the server")


def test_the_server_decrypts_openvikings_users_for_the_gateway(site):
    key = ".".join(base64.urlsafe_b64encode(part).decode().rstrip("=") for part in (b"team", b"carl", b"5" * 64))
    os.makedirs(site.path("data/viking/team/_system"))
    with open(site.path("data/viking/team/_system/users.json"), "wb") as users:
        users.write(encrypt_v1(KEY, "team/_system/users.json", json.dumps({"users": {"carl": {"key": key}}}).encode()))
    serve(site, None, encrypted(site), server={"port": 0, "root_api_key": ROOT}, knarr={"http": True})
    for shown, status in ((key, 201), (key[:-2] + "Ng", 401)):
        assert ask(await_gateway(site), "PUT", "/webdav/resources/a", b"x", headers={"X-API-Key": shown}).status == status


def test_with_encryption_a_body_on_the_disk_is_encrypted(site):
    content = os.urandom(3 << 20)
    serve(site, None, encrypted(site), server={"port": 0}, knarr={"http": True})
    site.knarr("mkdir", "viking://resources/d")
    assert ask(await_gateway(site), "PUT", "/webdav/resources/d/a", content).status == 201
    package = ask(site, "POST", "/api/v1/pack/export", {"uri": "viking://resources/d"}).body
    form = b'--cut\r\nContent-Disposition: form-data; name="file"; filename="d.ovpack"\r\n\r\n%s\r\n--cut--\r\n' % package
    uploaded = ask(site, "POST", "/api/v1/resources/temp_upload", form, headers={"Content-Type": "multipart/form-data; boundary=cut"})
    if os.geteuid() == 0:
        files = [fd for fd in glob.glob("/proc/%d/fd/*" % gateway_of(site)) if "/.knarr/gateway/" in os.path.realpath(fd)]
        assert files and not any(package[1 << 20:][:32] in content_of(fd) for fd in files)
    ask(site, "POST", "/api/v1/pack/import", {"temp_file_id": uploaded.result()["temp_file_id"], "parent": "viking://resources/e"}).result()
    assert ask(site, "GET", "/webdav/resources/e/d/a").body == content


def test_with_an_old_landlock_the_gateway_works_without_openat2(site):
    """strace answers the questions for Landlock's version as Debian 12 does."""
    site.wrapper = ["strace", "-Dfo", site.path("calls"), "-e", "trace=landlock_create_ruleset,openat2,openat",
                    "-e", "inject=landlock_create_ruleset:retval=2:when=1+2"]
    site.server_environment["LSAN_OPTIONS"] = "detect_leaks=0"  # needs ptrace
    serve(site, server={"port": 0}, knarr={"http": True})
    site.write("viking://resources/d/a", "mine")
    assert ask(await_gateway(site), "COPY", "/webdav/resources/d", headers={"Destination": "/webdav/resources/e"}).status == 201
    assert ask(site, "GET", "/webdav/resources/e/a").body == b"mine"
    os.symlink("e", site.path("data/viking/default/resources/link"))
    assert ask(site, "GET", "/webdav/resources/link/a").status >= 400
    has(content_of(site.path("calls")).decode(), "ENOSYS", '"a", O_RDONLY|O_NONBLOCK|O_NOFOLLOW')


def test_new_places_are_closed_to_other_users(site):
    os.umask(0o022)
    os.chmod(site.directory, 0o755)
    for name in "empty/lost+found", "shared":
        os.makedirs(site.path(name))
    os.chmod(site.path("shared"), 0o775)
    site.configure([backup(name, site.path(name)) for name in ("new", "empty", "shared")])
    site.start()
    site.write("viking://resources/a", "private")
    site.in_sync()
    assert [oct(os.stat(site.path(name)).st_mode)[-3:] for name in ("data/viking", "new", "empty", "shared")] == ["700"] * 3 + ["770"]
    site.stop()
    os.chmod(site.path("data/viking"), 0o755)  # the owner's choice stays
    site.start()
    has(site.run("doctor").stdout.decode(), "every user of this machine can read the files")
