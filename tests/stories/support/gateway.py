"""gateway - a server with its gateway, and a plain HTTP client.

    serve(site)                       configure, start it on a free port; site.url is there then
    ask(site, "GET", "/health")       an Answer: status, headers, body, json(), result()
"""

import http.client
import json
import os
import re
import subprocess
import urllib.parse

from support import TIMEOUT_SECONDS, same, tree, until
from support.processes import children

SAMPLE = re.compile(r'([a-z0-9_]+)(?:\{((?:[a-z]+="(?:[^"\\\n]|\\.)*",?)*)\})? (\S+)')
FEW_DESCRIPTORS = ["prlimit", "--nofile=256"]  # a gateway then takes 128 connections


class Answer:
    def __init__(self, response, body):
        self.status = response.status
        self.headers = response.headers
        self.body = body

    def json(self):
        return json.loads(self.body)

    def result(self):
        """Assert a success, and return its "result"."""
        same((self.status, self.json()["status"]), (200, "ok"), self.body)
        return self.json()["result"]

    def error(self, status, code):
        """Assert this failure, and return its "error"."""
        found = self.json()
        same((self.status, found["status"], found["error"]["code"]), (status, "error", code), self.body)
        return found["error"]


def serve(site, server=None, **more):
    """Configure and start a server with its gateway. `server` has the settings of that section."""
    more["knarr"] = {"http": True, **(more.get("knarr") or {})}
    site.configure(server={"port": 0, **(server or {})}, **more)
    known = len(addresses(site))
    site.start()
    until(lambda: len(addresses(site)) > known, "the gateway is ready")
    await_gateway(site)


def user_key(site, user, *options):
    """A new key of the user."""
    return site.knarr("access", "add", os.urandom(4).hex(), "--user", user, *options).strip()


def gateway_of(site):
    """Return the gateway's pid, or None."""
    return next(iter(children(site.servers[-1].pid)), None)


def addresses(site):
    return re.findall(r"http_ready url=(https?://\S+)", site.logged())


def await_gateway(site):
    """Set site.url to the last address that a gateway has logged, and return the site."""
    site.url = until(lambda: addresses(site), "the gateway is ready")[-1]
    return site


def ask(site, method, path, body=None, query=None, headers=None, connection=None):
    """Send a request, and return the Answer. A body other than bytes, text or a file is sent as JSON."""
    headers = dict(headers or {})
    if body is not None and not isinstance(body, (bytes, str)) and not hasattr(body, "read"):
        body = json.dumps(body)
        headers.setdefault("Content-Type", "application/json")
    if query:
        path += "?" + urllib.parse.urlencode(query)
    mine = connection or connect(site)
    mine.request(method, path, body, headers)
    response = mine.getresponse()
    answer = Answer(response, response.read())
    if not connection:
        mine.close()
    return answer


def connect(site):
    return http.client.HTTPConnection(urllib.parse.urlsplit(site.url).netloc, timeout=TIMEOUT_SECONDS)


def write(site, uri, content, **more):
    return ask(site, "POST", "/api/v1/content/write", {"uri": uri, "content": content, **more}).result()


def read(site, uri):
    return ask(site, "GET", "/api/v1/content/read", query={"uri": uri}).result()


def download(site, uri, **headers):
    return ask(site, "GET", "/api/v1/content/download", query={"uri": uri}, headers=headers)


def dav(site, method, path, body=None, **headers):
    """Send a WebDAV request. `path` is below resources/, and not yet quoted."""
    headers = {name.replace("_", "-"): value for name, value in headers.items()}
    return ask(site, method, "/webdav/resources/" + urllib.parse.quote(path), body, headers=headers)


def destination(site, path, **headers):
    return {"Destination": site.url + "/webdav/resources/" + urllib.parse.quote(path), **headers}


def lock_body(scope="exclusive"):
    return f'<lockinfo xmlns="DAV:"><lockscope><{scope}/></lockscope><locktype><write/></locktype><owner>editor</owner></lockinfo>'


def on_primary(site, path=""):
    return tree(site.path("data/viking/default/resources", path))


def certify(site, days, out="crt"):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj",
                    "/CN=knarr", "-addext", "subjectAltName=IP:127.0.0.1", "-days", str(days), "-keyout", site.path("key"),
                    "-out", site.path(out)], check=True, capture_output=True)


def metrics(site):
    """{'name{label="value"}': number}.  Each sample must be behind its type, and there only once."""
    answer = ask(site, "GET", "/metrics")
    same((answer.status, answer.headers["Content-Type"]), (200, "text/plain; version=0.0.4; charset=utf-8"))
    found, known = {}, ""
    for line in answer.body.decode().splitlines():
        if line.startswith("# TYPE "):
            known = line.split()[2]
        elif not line.startswith("#"):
            name, labels, value = SAMPLE.fullmatch(line).groups()
            same(re.sub("_(bucket|sum|count)$", "", name) if name.startswith(known + "_") else name, known)
            key = "%s{%s}" % (name, labels) if labels else name
            assert key not in found, key
            found[key] = float(value)
    return found


def metrics_with(site, fits, what):
    """Poll the metrics until `fits` accepts them."""
    def found():
        samples = metrics(site)
        return samples if fits(samples) else None

    return until(found, what)
