"""A gateway that ends still answers the requests that are on their way. These clients repeat nothing, like OpenViking's."""

import os
import select
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from support import ROOT, backup, gateway, s3_api, until

ROUND_TRIP_SECONDS = 0.05


class Writer:
    def __init__(self, site, s3_url, keeps):
        self.site, self.keeps, self.count = site, keeps, 0
        self.s3 = s3_url and s3_api.Client(s3_url)
        self.connection = self.s3.connection if self.s3 else gateway.connect(site)
        self.name = "s3://photos/a.txt" if self.s3 else ROOT + "a.txt"

    def write(self):
        link = self.connection
        if link.sock and (not self.keeps or select.select([link.sock], [], [], 0)[0]):
            link.close()
        if not link.sock:
            link.connect()
        time.sleep(ROUND_TRIP_SECONDS)  # the client cannot know yet what the gateway does meanwhile
        content = str(self.count + 1)
        if self.s3:
            self.s3.do("PUT", self.name.removeprefix("s3:/"), content.encode())
        else:
            gateway.ask(self.site, "POST", "/api/v1/content/write", {"uri": self.name, "content": content}, connection=link).result()
        self.count += 1

    def repeat(self, is_over):
        while not is_over.is_set():
            self.write()


def serve(site, keeps=True):
    s3 = s3_api.with_bucket(site, items=[backup("new", site.path("new"))], knarr={"http": True}, server={"port": 0})
    s3.connection.close()
    gateway.await_gateway(site)
    return [Writer(site, url, keeps) for url in (None, s3.url)]


@pytest.mark.parametrize("commands", [["config reload"] * 2, ["promote new --yes", "promote former-primary --yes"]], ids=["reload", "promotion"])
@pytest.mark.parametrize("keeps", [True, False], ids=["kept", "new"])
def test_no_request_fails_on_a_kept_or_a_new_connection(site, commands, keeps):
    writers, is_over = serve(site, keeps), threading.Event()

    def all_go_on():
        for writer, run in zip(writers, runs, strict=True):
            wanted = writer.count + 5
            until(lambda writer=writer, run=run, wanted=wanted: run.result() if run.done() else writer.count >= wanted, "the client goes on")

    with ThreadPoolExecutor(len(writers)) as threads:
        runs = [threads.submit(writer.repeat, is_over) for writer in writers]
        try:
            all_go_on()
            for command in commands:
                site.knarr("wait")
                site.knarr(*command.split())
                all_go_on()
        finally:
            is_over.set()
    for writer, run in zip(writers, runs, strict=True):
        run.result()
        assert site.knarr("cat", writer.name) == str(writer.count)


def test_idle_connections_keep_no_gateway_alive(site):
    writers = serve(site)

    def connect_and_run(*command):
        for writer in writers:
            writer.write()
        old = gateway.gateway_of(site)
        site.knarr(*command)
        return "/proc/%d" % old

    old = connect_and_run("config", "reload")
    until(lambda: all(select.select([writer.connection.sock], [], [], 0)[0] for writer in writers), "the connections end")
    until(lambda: not os.path.exists(old), "the old gateway ends")
    with socket.create_connection((writers[0].connection.host, writers[0].connection.port)):  # it never sends a request
        assert not os.path.exists(connect_and_run("promote", "new", "--yes"))
