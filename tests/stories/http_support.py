"""http_support - a server with its gateway, and a plain HTTP client.

    serve(place)                     configure, start it on a free port; place.url is there then
    ask(place, "GET", "/health")     an Answer: status, headers, body, json(), result()
"""

import http.client
import json
import re
import urllib.parse

from support import TIMEOUT_SECONDS, content_of, same, tree, until


class Answer:
    def __init__(self, response, body):
        self.status = response.status
        self.headers = response.headers
        self.body = body

    def json(self):
        return json.loads(self.body)

    def result(self):
        """What the envelope of a success has inside."""
        same((self.status, self.json()["status"]), (200, "ok"), self.body)
        return self.json()["result"]

    def error(self, status, code):
        """What the envelope of this failure has inside."""
        found = self.json()
        same((self.status, found["status"], found["error"]["code"]), (status, "error", code), self.body)
        return found["error"]


def serve(place, server=None, **more):
    """As place.configure(), and the settings of the section `server`."""
    more["knarr"] = {"http": True, **(more.get("knarr") or {})}
    place.configure(server={"port": 0, **(server or {})}, **more)
    told = len(addresses(place))
    place.start()
    until(lambda: len(addresses(place)) > told, "the gateway is ready")
    found_at(place)


def gateway_of(place):
    """Its process, a child of the server; or None."""
    children = content_of("/proc/%d/task/%d/children" % ((place.servers[-1].pid,) * 2)).split()
    return int(children[0]) if children else None


def addresses(place):
    return re.findall(r"http_ready url=(https?://\S+)", place.said())


def found_at(place):
    """The address that the last gateway has told."""
    place.url = until(lambda: addresses(place), "the gateway is ready")[-1]
    return place


def ask(place, method, path, body=None, query=None, headers=None, connection=None):
    """`body`: bytes, or what becomes JSON."""
    headers = dict(headers or {})
    if body is not None and not isinstance(body, (bytes, str)) and not hasattr(body, "read"):
        body = json.dumps(body)
        headers.setdefault("Content-Type", "application/json")
    if query:
        path += "?" + urllib.parse.urlencode(query)
    mine = connection or connect(place)
    mine.request(method, path, body, headers)
    response = mine.getresponse()
    answer = Answer(response, response.read())
    if not connection:
        mine.close()
    return answer


def connect(place):
    return http.client.HTTPConnection(urllib.parse.urlsplit(place.url).netloc, timeout=TIMEOUT_SECONDS)


def write(place, uri, content, **more):
    return ask(place, "POST", "/api/v1/content/write", {"uri": uri, "content": content, **more}).result()


def read(place, uri):
    return ask(place, "GET", "/api/v1/content/read", query={"uri": uri}).result()


def download(place, uri, **headers):
    return ask(place, "GET", "/api/v1/content/download", query={"uri": uri}, headers=headers)


def dav(place, method, path, body=None, **headers):
    """`path` below resources/, as people write it."""
    headers = {name.replace("_", "-"): value for name, value in headers.items()}
    return ask(place, method, "/webdav/resources/" + urllib.parse.quote(path), body, headers=headers)


def destination(place, path, **headers):
    return {"Destination": place.url + "/webdav/resources/" + urllib.parse.quote(path), **headers}


def on_primary(place, path=""):
    return tree(place.path("data/viking/default/resources", path))
