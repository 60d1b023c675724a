"""nginx - the recipe "knarr behind a proxy", with the real nginx and the configuration that the recipe prints."""

import contextlib
import http.client
import shutil
import ssl
import urllib.parse

import pytest

from services import free_ports
from support import TIMEOUT_SECONDS, gateway, s3_api
from support.documents import SERVICE, beginning, new_machine, recipes

NGINX = shutil.which("nginx") or shutil.which("/usr/sbin/nginx")
needs_nginx = pytest.mark.skipif(not NGINX, reason="needs nginx-light")

# Debian's service, for an ordinary user.
IMITATION = """mkdir -p nginx/conf.d nginx/ssl
cat >nginx/conf <<END
daemon off; pid pid; events {}
http { access_log off; include conf.d/*.conf;
       $(for kind in client_body proxy fastcgi uwsgi scgi; do echo "${kind}_temp_path $kind;"; done) }
END
apt() { echo "$@"; }
systemctl() { %s -p $PWD/nginx/ -c conf -e log & }""" % NGINX


class Proxy:
    """`url` has the prefix. `key` is Ann's, and `s3` is a client with the key "app"."""

    def __init__(self, shell, url, s3_url):
        self.shell, self.url = shell, url
        self.key = self.run("cat ann.key").strip()
        secret = self.run(". ./app.env; echo $AWS_SECRET_ACCESS_KEY").strip()
        self.s3 = s3_api.Client(s3_url, {"access_key": "app", "secret_key": secret})

    def run(self, command):
        status, output = self.shell.run(command)
        assert status == 0, command + "\n" + output
        return output

    def connect(self, timeout=TIMEOUT_SECONDS):
        return http.client.HTTPSConnection(urllib.parse.urlsplit(self.url).netloc, timeout=timeout, context=ssl._create_unverified_context())

    def ask(self, method, path, body=None, query=None, headers=None, timeout=TIMEOUT_SECONDS):
        """As gateway.ask(), with Ann's key and the prefix."""
        with contextlib.closing(self.connect(timeout)) as connection:
            return gateway.ask(None, method, urllib.parse.urlsplit(self.url).path + path, body, query,
                               {"X-API-Key": self.key, **(headers or {})}, connection)


@contextlib.contextmanager
def behind_nginx(site, prefix="/knarr"):
    """Follow the recipe, and yield a Proxy. An empty prefix follows its note "Without a path"."""
    recipe = next(recipe for recipe in recipes if recipe.startswith("knarr behind a proxy"))
    recipe = recipe.replace("location /knarr/", "location %s/" % prefix).replace("example.com/knarr", "example.com" + prefix)
    https, s3 = free_ports(2)
    stand_ins = {"listen 443": "listen 127.0.0.1:%d" % https, "listen 9443": "listen 127.0.0.1:%d" % s3,
                 "https://files.example.com:9443": "https://localhost:%d" % s3, "https://files.example.com": "https://localhost:%d" % https,
                 "files.example.com": "localhost", "/etc/nginx/": site.path("home/ann/nginx/"), "/etc/ssl/": site.path("home/ann/nginx/ssl/")}
    with new_machine(site, stand_ins) as shell:
        assert shell.run(SERVICE + "\n" + IMITATION)[0] == 0
        shell.compare(beginning + "\n" + recipe)
        yield Proxy(shell, "https://localhost:%d%s" % (https, prefix), "https://localhost:%d" % s3)
