"""Lifecycle rules in a cluster, on a false clock."""

import contextlib
import os

from one_machine import NAMES, with_gateways
from support import until
from support.clocks import fake_clock_environment, set_clock
from support.cluster import in_cluster
from support.s3_api import LIFECYCLE, Client, lifecycle, rule


@in_cluster(with_gateways, starts=False)
def test_a_failover_keeps_the_rules_and_the_ages(rig):
    def do(*request, **more):
        s3 = Client("http://" + rig.address(leader, "s3"), {"access_key": "knarr", "secret_key": rig.secret("client.key")})
        with rig.net.inside("out"), contextlib.suppress(ConnectionError):
            s3.follow_clock()
            return s3.ask(*request, **more)

    def keys():
        return (reply := do("GET", "/photos")) and reply.status == 200 and reply.texts("Contents/Key")

    def go_to(day):
        set_clock(rig.site, "+%dd" % day)
        return rig.await_complete()

    environment = {**os.environ, "HOME": rig.directory, **fake_clock_environment(rig.site)}
    spawn = rig.spawn
    rig.spawn = lambda name, words: spawn(name, words, **({"env": environment} if "--node" in words else {}))
    rig.start()
    leader = go_to(0)
    until(lambda: (reply := do("PUT", "/photos")) and reply.status == 200, "the gateway serves")
    assert do("PUT", "/photos", lifecycle(rule("", 3)), query=LIFECYCLE).status == 200
    for key in "old", "tagged":
        do("PUT", "/photos/" + key, b"text")
    leader = go_to(1)
    do("PUT", "/photos/tagged", b"<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>", query={"tagging": ""})
    do("PUT", "/photos/young", b"text")
    assert rig.run("cluster", "switch", next(name for name in NAMES if name != leader)).returncode == 0
    leader = go_to(2)
    rig.stop(leader)
    leader = go_to(2)
    assert until(keys, "the next leader serves") == ["old", "tagged", "young"]
    leader = go_to(3)
    until(lambda: keys() == ["young"], "the objects of the first day expire")
    leader = go_to(4)
    until(lambda: keys() == [], "the last one expires")
