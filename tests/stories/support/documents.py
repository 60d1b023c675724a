"""documents - the recipes of the documentation, and the machine and the services that they need."""

import contextlib
import os
import re
import shutil

from services import Swift, free_ports
from support import document
from support.receiver import Receiver
from support.transcript import Shell

beginning, *recipes = document("docs/users/recipes.md").split("\n## ")

PROGRAMS = "knarr", "knarrd", "knarr-worker", "knarr-gateway", "openviking", "openviking-server"

# A quick imitation of the package.  tests/stories/install/package_story.py has the real service, and runs every recipe.
SERVICE = """sudo() { "$@"; }
install() { mkdir -p "${@: -1}"; }
plug() { mkdir -p /mnt/.$1$2 && mv /mnt/.$1$2 /mnt/$1; }
unplug() { mv /mnt/$1 /mnt/.$1; }
systemctl() {
    case $1 in
    start) knarrd >>knarrd.log 2>&1 & server=$!; until knarr health; do kill -0 $server || return; done ;;
    stop) kill $server; wait $server ;;
    kill) kill -9 $server; wait $server ;;
    esac >/dev/null 2>&1
    true
}
knarr init --dir /var/lib/knarr && systemctl start"""


def new_machine(site, more=()):
    """A shell of ann.  The programs are copies, because ann may have no right to enter the build."""
    http, workers, s3 = free_ports(3)
    if os.geteuid() == 0:
        site.run_as_nobody()
    for directory in "bin", "home/ann", "mnt":
        os.makedirs(site.path(directory))
        os.chown(site.path(directory), site.as_user.get("user", -1), -1)
    for name in PROGRAMS:
        shutil.copy(os.path.join(site.programs, name), site.path("bin"))
    stand_ins = {"/home/ann": site.path("home/ann"), "/mnt/": site.path("mnt/"), "/var/lib/knarr": site.path("home/ann/service"),
                 "/etc/knarr/root/master.key": site.path("home/ann/.openviking/./master.key"),
                 "knarr init ": "knarr init --port %d " % http,
                 "127.0.0.1:1933": "127.0.0.1:%d" % http, "127.0.0.1:9000": "127.0.0.1:%d" % s3, "*:1935": "*:%d" % workers,
                 " --worker ": " --worker --port %d " % workers,
                 "storage.example.com:1935": "localhost:%d" % workers, "storage.example.com": "localhost", **dict(more)}
    environment = {"HOME": site.path("home/ann"), "PATH": site.path("bin") + ":/usr/bin:/bin", "LC_ALL": "C.UTF-8",
                   **{name: value for name, value in os.environ.items() if name == "LD_PRELOAD"}}
    return Shell(["bash"], stand_ins, cwd=site.path("home/ann"), env=environment, umask=0o022, **site.as_user)


@contextlib.contextmanager
def services_for(text):
    """Starts the services that the text names, and gives their stand-ins."""
    with contextlib.ExitStack() as stack:
        more = {}
        if "s3.example.com" in text:
            service = stack.enter_context(Swift())
            service.ask("PUT", "/my-bucket")
            more = {"https://s3.example.com": service.url, "KEY-ID": service.key, "SECRET-KEY": service.secret}
        if "notify_url" in text:
            url = stack.enter_context(Receiver()).url
            more.update({"https://ntfy.sh": url, "https://hc-ping.com": url + "/ping"})
        yield more


def title_of(recipe):
    return re.sub(r"\W+", "_", recipe.split("\n")[0].lower())
