"""IPv4 and IPv6 on the loopback: where the server listens, and what it prints. addresses_story.py has real networks."""

import json
import urllib.parse

import pytest

import knarr
from services import free_ports
from support import content_of, has, s3_api
from support.addresses import accepts, client_options, configure, invite, join_and_start_worker, needs_ipv6, start, without_ipv6
from support.gateway import ask, dav, serve


@pytest.mark.parametrize("host, takes_ipv4, takes_ipv6", [("*", True, True), ("0.0.0.0", True, False), ("[::]", True, True),
                                                         ("127.0.0.1", True, False), ("[::1]", False, True)])
def test_each_port_takes_the_kinds_of_address_that_its_host_means(site, host, takes_ipv4, takes_ipv6):
    needs_ipv6()
    configure(site, host)
    invite(site, "localhost")
    start(site)
    for purpose, port in site.ports.items():
        assert (accepts("127.0.0.1", port), accepts("::1", port)) == (takes_ipv4, takes_ipv6), purpose
    site.write("a.txt", "from this machine")


def test_a_worker_and_clients_reach_a_star_over_ipv6(site):
    needs_ipv6()
    configure(site, "*")
    line = invite(site, "::1")
    start(site)
    join_and_start_worker(site, line)
    site.knarr(*client_options(site, "[::1]"), "write", "a.txt", "--content", "hello", "--wait")
    assert content_of(site.path("far/default/resources/a.txt")) == b"hello"
    has(site.run("doctor").stdout.decode(), "http://*:%d answers" % site.ports["http"], "accepts connections")

    endpoint = json.loads(site.knarr("health", "--json"))["endpoint"]  # programs connect to it, so it has no star
    assert knarr.Client(endpoint, server_key=site.path("clients/server"), key=site.path("laptop")).stat("a.txt").size == 5
    s3_api.Client("http://[::1]:%d" % site.ports["s3"]).do("PUT", "/photos")
    site.knarr("write", "s3://photos/a", "--content", "a")
    assert "*" not in urllib.parse.urlsplit(site.knarr("share", "s3://photos/a")).netloc


def test_a_star_is_ipv4_on_a_kernel_without_ipv6(site):
    def story():
        configure(site, "*")
        line = invite(site, "localhost")
        start(site)
        join_and_start_worker(site, line)
        site.knarr(*client_options(site, "localhost"), "write", "a.txt", "--content", "hello", "--wait")
        assert all(accepts("127.0.0.1", port) for port in site.ports.values())

    without_ipv6(story)


def test_a_server_without_keys_works_on_the_loopback_of_ipv6(site):
    """The gateway, in its sandbox, reaches the server over IPv6, too."""
    needs_ipv6()
    port, = free_ports(1)
    serve(site, {"host": "::1"}, knarr={"endpoint": "tcp://[::1]:%d" % port})
    assert dav(site, "PUT", "a.txt", b"hello", Origin=site.url).status == 201
    assert dav(site, "MOVE", "a.txt", Destination=site.url + "/webdav/resources/b.txt").status == 201
    assert site.knarr("cat", "b.txt") == "hello"
    assert ask(site, "GET", "/metrics").status == 200
    assert dav(site, "GET", "b.txt", Host="elsewhere.example").status == 403
    site.stop()
    has(site.run("doctor").stdout.decode(), "tcp://[::1]:%d is free" % port, "http://[::1]:0 is free")


def test_an_invitation_has_an_ipv6_address_in_brackets_and_with_a_port(site):
    configure(site, "*")
    port = site.ports["workers"]
    for host, addresses in (("2001:db8::1", "[2001:db8::1]:%d" % port), ("[::1]:99", "[::1]:99"),
                            ("192.0.2.1,2001:db8::1,[2001:db8::1]", "192.0.2.1:%d,[2001:db8::1]:%d" % (port, port))):
        has(invite(site, host), "@%s/" % addresses)
    has(site.run("backup", "invite", "far", "--host", "::1").stderr.decode(), "join 'LINE'")
    assert "*" not in site.knarr("backup", "invite", "far")
