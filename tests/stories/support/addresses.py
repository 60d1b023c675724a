"""addresses - a server with all four ports, regions with one kind of address or both, and names for them."""

import contextlib
import ctypes
import errno
import os
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

from services import free_ports
from support import LeftOut, needs_private_mounts, s3_api, until
from support.workers import FAR

NOBODY = {4: "192.0.2.99", 6: "2001:db8::99"}  # in the network of the regions, where packets for them vanish
ROOT_KEY = "0123456789abcdef" * 2


def needs_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        raise LeftOut("needs the address ::1") from None


def without_ipv6(function):
    """Call the function in a thread for which the kernel has no IPv6, as after a boot with ipv6.disable=1.
    The programs that it starts inherit that."""
    class Comparison(ctypes.Structure):
        _fields_ = [("argument", ctypes.c_uint), ("how", ctypes.c_int), ("value", ctypes.c_uint64), ("unused", ctypes.c_uint64)]

    def run():
        allow, fail, equal = 0x7fff0000, 0x50000, 4  # as in <seccomp.h>
        seccomp = ctypes.CDLL("libseccomp.so.2")
        seccomp.seccomp_init.restype = ctypes.c_void_p
        rules = ctypes.c_void_p(seccomp.seccomp_init(allow))
        seccomp.seccomp_rule_add_array(rules, fail | errno.EAFNOSUPPORT, seccomp.seccomp_syscall_resolve_name(b"socket"), 1,
                                       ctypes.byref(Comparison(0, equal, socket.AF_INET6)))
        if seccomp.seccomp_load(rules) != 0:
            raise LeftOut("needs seccomp")
        function()

    with ThreadPoolExecutor(1) as thread:
        thread.submit(run).result()


def accepts(host, port):
    try:
        socket.create_connection((host, port), 10).close()
    except ConnectionRefusedError:
        return False
    return True


# ---- the server ----------------------------------------------------------------------------------


def configure(site, host):
    """Let clients, the worker "far", HTTP and S3 come to this host, each with keys. site.ports has their ports."""
    site.ports = dict(zip(("clients", "workers", "http", "s3"), free_ports(4)))
    site.knarr("access", "keygen", site.path("clients/server"))
    site.knarr("access", "keygen", site.path("laptop"))
    os.link(site.path("laptop"), site.path("clients/laptop"))
    s3_api.configure(site, {"listen": "%s:%d" % (host, site.ports["s3"])}, items=[FAR],
                     server={"host": host.strip("[]"), "port": site.ports["http"], "root_api_key": ROOT_KEY},
                     knarr={"http": True, "endpoint": "tcp://%s:%d" % (host, site.ports["clients"]), "curve_dir": site.path("clients"),
                            "worker_endpoint": "tcp://%s:%d" % (host, site.ports["workers"]), "worker_curve_dir": site.path("workers")})


def invite(site, host):
    return site.knarr("backup", "invite", "far", "--host", host).strip()


def start(site):
    site.start()
    until(lambda: "http_ready" in site.logged() and "s3_ready" in site.logged(), "both gateways are ready")


def join_and_start_worker(site, line):
    """The worker's directory is far/."""
    conf = site.path("worker/far.conf")
    site.knarr("join", line, "--config", conf, "--dir", site.path("far"), name="knarr-worker")
    site.servers.insert(0, subprocess.Popen([os.path.join(site.programs, "knarr-worker"), "--config", conf],
                                            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=site.log))


def client_options(site, host):
    return ("--endpoint", "tcp://%s:%d" % (host, site.ports["clients"]),
            "--server-key", site.path("clients/server"), "--client-key", site.path("laptop"))


# ---- machines and names --------------------------------------------------------------------------


@contextlib.contextmanager
def own_hosts(site):
    """Replace /etc/hosts for this process and its children. Yields a function that takes {name: addresses}."""
    def set_names(names):
        with open(site.path("hosts"), "w") as file:  # in place, because the file is mounted
            file.write("127.0.0.1 localhost\n::1 localhost\n")
            file.writelines("%s %s\n" % (address, name) for name in names for address in names[name])

    needs_private_mounts()
    set_names({})
    subprocess.run(["mount", "--bind", site.path("hosts"), "/etc/hosts"], check=True)
    try:
        yield set_names
    finally:
        subprocess.run(["umount", "--lazy", "/etc/hosts"], check=True)


def both_addresses(net, region):
    return [net.address(region, 4), net.address(region, 6)]


def ip(net, region, *words):
    with net.inside(region):
        subprocess.run(["ip", *words], check=True)


def keep_only(net, version):
    """Take the other kind of address from each region. IPv6 is turned off, also on the loopback."""
    for region in net.numbers:
        if version == 6:
            ip(net, region, "-4", "address", "flush", "dev", "wan")
        else:
            with net.inside(region), open("/proc/sys/net/ipv6/conf/all/disable_ipv6", "w") as file:
                file.write("1")


def drop(net, version, source, target, how="add"):
    """Let the source's packets of one kind vanish, so that the target's connections to it get no answer. "del" ends that."""
    ip(net, source, "-%d" % version, "route", how, "blackhole", net.address(target, version))
