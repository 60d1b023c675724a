"""A workspace goes from a real OpenViking to knarr, back, and to knarr again.

Each version comes from PyPI, unless $KNARR_OPENVIKING_0_5_0 or $KNARR_OPENVIKING_0_5_2 names its openviking-server.
"""

import json
import os
import re
import subprocess

import pytest

from support import LeftOut, backup, content_of, has, real_openviking, registries, tree, until
from support.gateway import ask

TOP = "viking://resources/work"
ROOT_KEY = "a root key"
YAML = {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["yaml"], "target": ["b"]}]}
LARGE = "0123456789abcdef" * (1 << 17)  # knarr encrypts this size in segments

SETTINGS = """
import json
from openviking.server.config import ServerConfig
from openviking_cli.utils.config.open_viking_config import OpenVikingConfig
def defaults(model):
    return model.model_construct().model_dump(mode="json", warnings=False)
print(json.dumps({**defaults(OpenVikingConfig), "server": defaults(ServerConfig)}))
"""


class Journey:
    def __init__(self, site, version):
        self.site = site
        self.program = (os.environ.get("KNARR_OPENVIKING_" + version.replace(".", "_"))
                        or registries.openviking_server(version, site.directory))
        if not self.program:
            raise LeftOut("PyPI does not give OpenViking " + version)
        self.files = {}  # what clients have written
        self.server = self.user_key = None

    def configure(self, item, agfs=None, **knarr):
        """Write the configuration of both servers."""
        self.site.configure([item], agfs=agfs, knarr={"envelope_segments_from_bytes": 1 << 20, **knarr},
                            server={"root_api_key": ROOT_KEY})
        self.conf = json.loads(content_of(self.site.conf))
        self.conf["encryption"] = {"enabled": True, "local": {"key_file": self.site.path("master.key")}}
        self.site.write_conf(json.dumps(self.conf))

    def start_openviking(self):
        self.server = real_openviking.start(self.site, self.program, self.site.path("openviking"), self.conf)
        if not self.user_key:  # 0.5.2 copies only the files of a registered account
            self.server.headers = {"X-API-Key": ROOT_KEY}
            self.user_key = real_openviking.when_free(self.server, "POST", "admin/accounts/default/users",
                                                 {"user_id": "ann", "role": "admin"})["user_key"]
        self.server.headers = {"X-API-Key": self.user_key}

    def stop_openviking(self):
        real_openviking.await_idle(self.server)
        real_openviking.stop(self.server)

    def openviking_writes(self, files):
        for name, text in files.items():
            if text is None:
                real_openviking.when_free(self.server, "DELETE", "fs", uri=TOP + "/" + name)
                del self.files[name]
                continue
            mode = "replace" if name in self.files else "create"
            real_openviking.when_free(self.server, "POST", "content/write", {"uri": TOP + "/" + name, "content": text, "mode": mode})
            self.files[name] = text

    def openviking_reads_all(self):
        assert real_openviking.listed(self.server, TOP) == sorted({name.split("/")[0] for name in self.files})
        for name, text in self.files.items():
            answer = ask(self.server, "GET", "/api/v1/content/download", query={"uri": TOP + "/" + name},
                         headers=self.server.headers)
            assert answer.body == text.encode(), (name, answer.status, answer.body[:300])

    def knarr_reads_all(self):
        found = self.site.knarr("glob", "**/*.*", "-u", TOP).split()
        assert sorted(uri for uri in found if "/." not in uri) == sorted(TOP + "/" + name for name in self.files)
        for name, text in self.files.items():
            assert self.site.knarr("read", TOP + "/" + name) == text, name

    def knarr_imports(self):
        self.site.start()
        self.site.in_sync()
        self.knarr_reads_all()
        self.site.knarr("verify")

    def prune_old_tasks(self):
        """OpenViking may stop before its backup has the last state of a task. knarr then keeps the older copy."""
        aside = re.findall(r'version_set_aside place=b as="([^"]*)"', self.site.logged())
        assert [path for path in aside if "/_system/tasks/" not in path] == []
        if aside:
            self.site.knarr("backup", "prune", "b", "--yes")

    def knarr_changes_files(self):
        for name, text in {"a.md": "by knarr", "large.md": LARGE, "new.yaml": "by: knarr"}.items():
            self.site.knarr("put", "-", TOP + "/" + name, stdin=text.encode())
            self.files[name] = text
        self.site.knarr("rm", TOP + "/gone.md")
        self.site.knarr("mv", TOP + "/d", TOP + "/e")
        self.files = {name.replace("d/", "e/"): text for name, text in self.files.items() if name != "gone.md"}
        self.site.in_sync()

    def knarr_exports(self, item):
        """Rotate the key, and export by the steps that the export's refusal names."""
        assert self.site.stop() == 0
        self.site.knarr("key", "rotate", "--key-only")
        has(self.site.refused("openviking", "export"), "knarr config apply --wait")
        self.configure(item, envelope="v1")
        self.site.start()
        self.site.knarr("config", "apply", "--wait")
        self.site.in_sync()
        assert self.site.stop() == 0
        done = self.site.run("openviking", "export")
        assert (done.returncode, done.stderr) == (0, b"")

    def every_setting_loads(self):
        python = os.path.join(os.path.dirname(self.program), "python")
        settings = subprocess.run([python, "-c", SETTINGS], cwd=self.site.directory, check=True, stdout=subprocess.PIPE,
                                  env={"HOME": self.site.directory, "LITELLM_LOCAL_MODEL_COST_MAP": "True"}).stdout
        self.site.write_conf(settings.decode().splitlines()[-1])
        output = self.site.run("doctor", name="knarrd").stdout.decode()
        assert "Config: FAIL" not in " ".join(output.split()), output


@pytest.mark.parametrize("version", ["0.5.0", "0.5.2"])
def test_openviking_hands_its_workspace_to_knarr_and_gets_it_back(version, site):
    has_redirects = version == "0.5.0"
    self = Journey(site, version)
    self.every_setting_loads()
    if has_redirects:  # as in OpenViking's guide
        first, later = backup("b", site.path("b"), keep_days=None), {"name": "b", "backend": "local", "local": {"workspace": site.path("b")}}
    else:
        first = later = {"name": "b", "backend": "local", "params": {"workspace": site.path("b")}}
    self.configure(first, YAML)
    site.knarr("key", "init")
    self.start_openviking()
    self.openviking_writes({"a.md": "a", "b.md": "b", "gone.md": "gone", "r.yaml": "r: 1", "d/c.md": "c", "d/s.yaml": "s: 1"})
    self.stop_openviking()
    assert ("work/r.yaml" in site.on_primary()) == (not has_redirects)

    self.knarr_imports()
    self.prune_old_tasks()
    self.knarr_changes_files()
    self.knarr_exports(later if has_redirects else {"name": "b", "backend": "local", "local": later["params"]})

    self.configure(later, YAML)
    self.start_openviking()
    self.openviking_reads_all()
    self.openviking_writes({"a.md": "by OpenViking again", "b.md": None, "e/later.md": "later", "e/later.yaml": "l: 1"})
    self.openviking_reads_all()
    until(lambda: b"e/later.md" in tree(site.path("b/default/resources/work")) or self.openviking_writes({"wake.md": "up"}),
          "OpenViking goes on with the backup")
    self.stop_openviking()
    assert ("work/e/later.yaml" in site.on_primary()) == (not has_redirects)

    self.knarr_imports()
    assert site.status("b")["unknown"] == 0
