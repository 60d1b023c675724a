"""Real networks with IPv4 only, with IPv6 only, and with names that have both, of which one does not answer."""

import contextlib
import os
import shutil
import socket
import subprocess
import sys

import pytest

import knarr
from regions import Regions
from support import content_of, has, new_site, replace, s3_api, until
from support.addresses import (NOBODY, both_addresses, client_options, configure, drop, invite, join_and_start_worker, keep_only,
                               own_hosts, start)
from support.cluster import NAMES, new_rig
from support.receiver import Receiver

NAME = "storage.example"  # has both addresses of the region "home"
OTHER = {4: 6, 6: 4}
FAULTS = ["only 4", "only 6", "drops 4", "drops 6", "refuses 4", "refuses 6"]


@pytest.fixture
def net(site):
    with own_hosts(site) as set_names, Regions("home", "far", programs=site.programs) as net:
        net.set_names = set_names
        set_names({NAME: both_addresses(net, "home")})
        yield net


def literal(net, region, version):
    return ("%s" if version == 4 else "[%s]") % net.address(region, version)


def cause(net, fault):
    """Spoil one way from "far" to "home". Return the host at which "home" shall listen."""
    kind, version = fault.split()[0], int(fault.split()[1])
    if kind == "only":
        keep_only(net, version)
    elif kind == "drops":
        drop(net, version, "home", "far")
    return literal(net, "home", OTHER[version]) if kind == "refuses" else "*"


def start_at_home(site, net, host, invited_host=NAME):
    with net.inside("home"):
        configure(site, host)
        line = invite(site, invited_host)
        start(site)
    return line


def write_from_far(site, net, name, host=NAME):
    """Write with the command, and wait until the worker has the file."""
    with net.inside("far"):
        site.knarr(*client_options(site, host), "write", name, "--content", name, "--wait")
    assert content_of(site.path("far/default/resources", name)) == name.encode()


# ---- workers and clients -------------------------------------------------------------------------


@pytest.mark.parametrize("fault", FAULTS)
def test_a_worker_and_each_client_find_the_address_that_answers(site, net, fault):
    line = start_at_home(site, net, cause(net, fault))
    with net.inside("far"):
        join_and_start_worker(site, line)
        write_from_far(site, net, "a.txt")
        # ZeroMQ connects in a thread of its own, which would be in another region.
        subprocess.run([sys.executable, "-c", "import knarr, sys; knarr.Client(sys.argv[2], server_key=sys.argv[4], key=sys.argv[6])"
                        ".mv('a.txt', 'b.txt')", *client_options(site, NAME)], check=True,
                       env={"PYTHONPATH": os.path.dirname(knarr.__path__[0]), "PYTHONDONTWRITEBYTECODE": "1"})
    with net.inside("home"):
        assert site.knarr("cat", "b.txt") == "a.txt"
        has(site.run("doctor").stdout.decode(), "answers", "accepts connections")


@pytest.mark.parametrize("version", [4, 6])
def test_an_invitation_may_name_an_address(site, net, version):
    keep_only(net, version)
    line = start_at_home(site, net, "*", net.address("home", version))
    with net.inside("far"):
        join_and_start_worker(site, line)
        for port in site.ports.values():
            socket.create_connection((net.address("home", version), port)).close()
    write_from_far(site, net, "a.txt", literal(net, "home", version))
    with net.inside("home"):
        has(site.knarr("backup", "list", "--workers"), " %s " % net.address("far", version))


def test_a_worker_and_a_watcher_change_to_the_other_address_while_they_run(site, net):
    """At first the name has only one address. Later each kind of address fails in turn."""
    def arrives(name):
        replace(site.path("source", name), name)
        until(lambda: os.path.exists(site.path("far/default/resources/source", name)), "the worker has " + name)

    net.set_names({NAME: [net.address("home", 4)]})
    line = start_at_home(site, net, "*")
    os.mkdir(site.path("source"))
    with net.inside("home"):
        site.knarr("folder", "add", "source", "viking://resources/source", "--external")
    with net.inside("far"):
        join_and_start_worker(site, line)
        site.start_client(*client_options(site, NAME), "folder", "watch", site.path("source"))
    arrives("first")

    net.set_names({NAME: both_addresses(net, "home")})
    drop(net, 4, "home", "far")
    arrives("over IPv6")
    drop(net, 4, "home", "far", "del")
    drop(net, 6, "home", "far")
    arrives("over IPv4")


def test_a_distant_server_is_found_behind_a_silent_address(site, net):
    """Each round trip is much longer than the head start of an address."""
    net.link("home", "far", delay_ms=200)
    line = start_at_home(site, net, cause(net, "drops 4"))
    with net.inside("far"):
        join_and_start_worker(site, line)
    write_from_far(site, net, "a.txt")


def test_an_unknown_name_is_called_so_and_keeps_the_invitation_valid(site, net):
    line = start_at_home(site, net, "*")
    net.set_names({})
    with net.inside("far"):
        has(site.refused(*client_options(site, NAME), "ls"), "finds no address for tcp://" + NAME)
        has(site.run("join", line, "--config", "worker/far.conf", "--dir", "far", name="knarr-worker").stderr.decode(),
            "finds no address for " + NAME)
        join_and_start_worker(site, line.replace(NAME, literal(net, "home", 6)))


def test_the_doctor_finds_a_gateway_at_one_address_of_its_name(site, net):
    with net.inside("home"):
        s3_api.configure(site, {"listen": "localhost:9000"}, server={"host": "localhost"}, knarr={"http": True})
        start(site)
        has(site.run("doctor").stdout.decode(), "http://localhost:1933 answers", "localhost:9000 accepts connections")


# ---- buckets and notifications -------------------------------------------------------------------


@contextlib.contextmanager
def bucket_at_home(site, net, host):
    """Another knarr is the S3 service. Yields its site."""
    with contextlib.closing(new_site(site.programs)) as service:
        with net.inside("home"):
            s3_api.serve(service, {"listen": host + ":9000"})
            service.knarr("mkdir", "s3://backup")
        yield service
    shutil.rmtree(service.directory)


def back_up_to(site, net, service, host, **more):
    settings = {"bucket": "backup", "region": "us-east-1", "endpoint": "http://%s:9000" % host, "prefix": "p",
                "access_key": s3_api.ALL["access_key"], "secret_key": s3_api.ALL["secret_key"], **more}
    with net.inside("far"):
        site.configure([{"name": "store", "backend": "s3", "s3": settings}])
        site.start()
    site.write("a.txt", "hello", "--wait")
    assert service.knarr("cat", "s3://backup/p/default/resources/a.txt") == "hello"


@pytest.mark.parametrize("fault", FAULTS)
def test_a_bucket_is_reached_at_the_address_that_answers(site, net, fault):
    with bucket_at_home(site, net, cause(net, fault)) as service:
        back_up_to(site, net, service, NAME)


def test_a_bucket_changes_to_the_other_address_while_the_server_runs(site, net):
    with bucket_at_home(site, net, "*") as service:
        drop(net, 4, "home", "far")
        back_up_to(site, net, service, NAME, stall_ms=2000)
        drop(net, 4, "home", "far", "del")
        drop(net, 6, "home", "far")
        site.write("b.txt", "hello", "--wait")


def test_a_bucket_at_an_ipv6_address_is_filled_and_recovered(site, net):
    keep_only(net, 6)
    host = literal(net, "home", 6)
    with bucket_at_home(site, net, "*") as service, net.inside("far"):
        back_up_to(site, net, service, host)
        site.stop()
        os.unlink(site.conf)
        done = site.run("recover", "--location", "http://%s:9000/backup/p" % host, "--access-key", s3_api.ALL["access_key"], "--to", "back",
                        stdin=s3_api.ALL["secret_key"].encode())
        assert done.returncode == 0, done.stderr
    assert content_of(site.path("back/default/resources/a.txt")) == b"hello"


@pytest.mark.parametrize("version", [4, 6])
def test_a_notification_passes_a_silent_address(site, net, version):
    drop(net, version, "home", "far")
    with net.inside("home"):
        receiver = Receiver("::")
    with receiver, net.inside("far"):
        site.configure(knarr={"notify_url": "http://%s:%d/" % (NAME, receiver.server_port), "notify_after_s": 1})
        site.start()
        receiver.next()


# ---- a cluster -----------------------------------------------------------------------------------


def with_worker(rig, name, conf):
    agfs = conf["storage"]["agfs"]
    agfs["backups"] = {"items": [{"name": "far", "backend": "remote"}]}
    agfs["knarr"].update(worker_endpoint="tcp://*:1935", worker_curve_dir=rig.path(name, "workers"))


def with_names(rig, _, conf):
    """knarr knows the nodes and the members of etcd by name. The members know each other by rig.host()."""
    cluster = conf["storage"]["agfs"]["knarr"]["cluster"]
    cluster["nodes"] = ["%s=%s.example:%d" % (name, name, rig.port(name, "node")) for name in NAMES]
    cluster["etcd"] = ["http://%s.example:%d" % (name, rig.port(name, "etcd")) for name in NAMES]


@pytest.mark.parametrize("fault", ["only 4", "only 6", "drops 4", "drops 6", "only 6, no names"])
def test_a_cluster_fails_over_and_its_worker_follows(site, fault):
    version = 4 if fault in ("only 4", "drops 6") else 6  # which works
    with own_hosts(site) as set_names, new_rig(site, [with_worker] + [with_names] * ("no names" not in fault)) as rig:
        rig.host = lambda name: literal(rig.net, name, version)
        set_names({name + ".example": [rig.net.address(name, version), NOBODY[OTHER[version]]] for name in NAMES})
        if fault.startswith("only"):
            keep_only(rig.net, version)
        rig.start()
        leader = rig.await_complete()
        line = rig.run("backup", "invite", "far", at=leader).stdout.decode().strip()
        with rig.net.inside("out"):
            join_and_start_worker(site, line)
        rig.knarr("write", "a.txt", "--content", "before", "--wait")

        rig.stop(leader)
        rig.await_complete()
        rig.knarr("write", "b.txt", "--content", "after")
        until(lambda: os.path.exists(site.path("far/default/resources/b.txt")), "the worker has followed")
