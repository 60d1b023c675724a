"""The server starts before the VPN whose address it listens at."""

import pytest

from regions import Regions
from support import backup, content_of, has, until
from support.addresses import client_options, configure, invite, ip, join_and_start_worker, needs_ipv6
from support.expect import needs_root
from support.health import expect
from support.workers import FAR

VPN = "100.64.0.5"
MISSING = " is not an address of this machine at the moment"


@pytest.fixture
def vpn(site):
    """Run the story on a machine of its own. Yields a function that adds or deletes an address there."""
    needs_root()
    with Regions("home", programs=site.programs) as net, net.inside("home"):
        yield lambda how, host: ip(net, "home", "address", how, host.strip("[]"), "dev", "lo")


def listen_for_workers(site, host):
    site.configure([backup("disk", site.path("disk")), FAR],
                   knarr={"worker_endpoint": "tcp://%s:1935" % host, "worker_curve_dir": site.path("workers")})


@pytest.mark.parametrize("host", [VPN, "[fd7a:115c::5]"])
def test_the_disk_is_served_at_once_and_the_worker_when_its_address_comes(site, vpn, host):
    if "[" in host:
        needs_ipv6()
    missing = host.strip("[]") + MISSING
    listen_for_workers(site, host)
    line = invite(site, host)
    site.start()
    site.knarr("write", "a.txt", "--content", "a")
    site.knarr("wait", "--on", "disk")
    site.knarr("config", "reload")
    expect(site, "backup_down", "far", missing)
    has(site.knarr("doctor", code=1), "Port for workers", missing, "correct knarr.worker_endpoint")
    has(site.logged(), "address_missing")

    vpn("add", host)
    until(lambda: "no worker has connected" in site.status("far")["reason"], "the status no longer blames the address")
    join_and_start_worker(site, line)
    site.in_sync()
    assert content_of(site.path("far/default/resources/a.txt")) == b"a"


def test_a_reload_takes_a_missing_address_and_the_status_notices_one_that_goes(site, vpn):
    site.configure([backup("disk", site.path("disk"))])
    site.start()
    listen_for_workers(site, VPN)
    site.knarr("access", "keygen", site.path("workers/server"))
    site.knarr("config", "reload")
    expect(site, "backup_down", "far", VPN + MISSING)

    site.stop()
    vpn("add", VPN)
    site.start()
    vpn("del", VPN)
    expect(site, "backup_down", "far", VPN + MISSING)


def test_all_four_ports_work_once_their_address_comes(site, vpn):
    configure(site, VPN)
    line = invite(site, VPN)
    site.start()
    doctor = site.knarr("doctor", code=1)
    has(doctor, *("correct " + setting for setting in ("knarr.endpoint", "knarr.worker_endpoint", "server.host", "s3_api.listen")))
    assert "stop the program" not in doctor
    until(lambda: site.logged().count('_off reason="' + VPN + MISSING) == 2, "both gateways log the reason")

    vpn("add", VPN)
    until(lambda: "http_ready" in site.logged() and "s3_ready" in site.logged(), "both gateways are ready")
    join_and_start_worker(site, line)
    until(lambda: site.run(*client_options(site, VPN), "write", "a.txt", "--content", "a", "--wait").returncode == 0, "a client writes")
    assert content_of(site.path("far/default/resources/a.txt")) == b"a"
