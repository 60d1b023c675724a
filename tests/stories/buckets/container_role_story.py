"""A bucket's keys come from the role of the server's container."""

import contextlib
import datetime
import json
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

from support import replace, until
from support.buckets import MetadataService, content, store, with_tokens
from support.marks import on


class Agent(BaseHTTPRequestHandler):
    """A stand-in for the credentials endpoint. Its keys are always due for renewal. It also notes requests for a proxy."""

    def do_GET(self):
        self.server.requests.append((self.path, self.headers.get("Authorization")))
        expiry = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=200)
        key, secret, token = self.server.keys
        self.send_response(200 if self.server.requests[-1] == ("/role", self.server.token) else 403)
        self.end_headers()
        self.wfile.write(json.dumps({"AccessKeyId": key, "SecretAccessKey": secret, "Token": token,
                                     "Expiration": expiry.strftime("%Y-%m-%dT%H:%M:%SZ")}).encode())

    do_PUT = do_GET

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def endpoint(handler, keys, token=None):
    """Listen on another loopback address than the bucket, so that $no_proxy can tell them apart."""
    with HTTPServer(("127.0.0.2", 0), handler) as server:
        vars(server).update(keys=keys, token=token, requests=[], url="http://127.0.0.2:%d" % server.server_port,
                            seconds=3600, times=0, silence_seconds=0)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


def start_without_keys(site, service, **environment):
    settings = store(service)
    del settings["s3"]["access_key"], settings["s3"]["secret_key"]
    site.configure([settings])
    site.server_environment = environment
    site.start()


@on(with_tokens)
def test_a_container_renews_its_keys_with_the_newest_token_and_never_takes_the_machines_role(site, service):
    keys = service.temporary_keys()
    with endpoint(Agent, keys, "first") as agent, endpoint(MetadataService, keys) as machine:
        start_without_keys(site, service, AWS_CONTAINER_CREDENTIALS_FULL_URI=agent.url + "/role",
                           AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=site.path("token"), AWS_CONTAINER_AUTHORIZATION_TOKEN="ignored",
                           AWS_EC2_METADATA_SERVICE_ENDPOINT=machine.url)
        site.write("a", "x")
        until(lambda: "container's role: cannot read its token" in site.status("store")["reason"], "the status names the token")
        replace(site.path("token"), "wrong")
        until(lambda: "answers with the status 403" in site.status("store")["reason"], "the status names the refusal")
        replace(site.path("token"), "first\n")
        site.in_sync()
        assert content(service, "a") == b"x"

        agent.token = "second"
        replace(site.path("token"), "second")
        until(lambda: site.write("a", "y", "--wait") is not None and ("/role", "second") in agent.requests, "the keys are renewed")
        assert machine.times == 0


@on(with_tokens)
def test_no_role_is_asked_for_through_a_proxy_or_before_a_credentials_file(site, service):
    keys = service.temporary_keys()
    with endpoint(Agent, keys) as agent, endpoint(MetadataService, keys) as machine, endpoint(Agent, keys) as proxy:
        def write_with(**environment):
            start_without_keys(site, service, http_proxy=proxy.url, all_proxy=proxy.url, no_proxy="127.0.0.1",
                               AWS_EC2_METADATA_SERVICE_ENDPOINT=machine.url, **environment)
            site.write("a", "x")
            until(lambda: proxy.requests or site.run("wait", "--timeout", "1").returncode == 0, "the bucket has the file")
            assert proxy.requests == []
            assert site.stop() == 0

        write_with()
        replace(site.path("credentials"), "[default]\naws_access_key_id=%s\naws_secret_access_key=%s\n" % (service.key, service.secret))
        write_with(AWS_CONTAINER_CREDENTIALS_FULL_URI=agent.url + "/role", AWS_SHARED_CREDENTIALS_FILE=site.path("credentials"))
        assert agent.requests == []
        write_with(AWS_CONTAINER_CREDENTIALS_FULL_URI=agent.url + "/role")
        assert agent.requests


@on(with_tokens)
def test_a_flawed_credentials_file_is_named_and_no_role_replaces_it(site, service):
    keys = service.temporary_keys()
    replace(site.path("credentials"), "[work]\naws_access_key_id = old\naws_access_key_id = new\n")
    replace(site.path("config"), "[profile work] # mine\nAWS_ACCESS_KEY_ID: %s\nAWS_SECRET_ACCESS_KEY: %s\nAWS_SESSION_TOKEN: %s\n" % tuple(keys))
    with endpoint(MetadataService, keys) as machine:
        start_without_keys(site, service, AWS_SHARED_CREDENTIALS_FILE=site.path("credentials"), AWS_CONFIG_FILE=site.path("config"),
                           AWS_PROFILE="work", AWS_EC2_METADATA_SERVICE_ENDPOINT=machine.url)
        site.write("a", "x")
        until(lambda: "line 3 of %s repeats a key" % site.path("credentials") in site.status("store")["reason"], "the status names the line")
        replace(site.path("credentials"), "")
        site.in_sync()
        assert (content(service, "a"), machine.times) == (b"x", 0)
