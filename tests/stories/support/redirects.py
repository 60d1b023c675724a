"""redirects - rules for excludes and redirects, and checks of where the files end up."""

import json
import os

from support import ROOT, backup, files_in, flaky, same, until


def rule(policy, *targets):
    return {**policy, "target": list(targets)}


def extensions(*patterns):
    return {"type": "FileExtensionPolicy", "extensions": list(patterns)}


def over_size(mib):
    return {"type": "FileOverSizePolicy", "max_size_mb": mib}


def configure(site, *rules, one=None, two=None, control="control", **more):
    """Backups "one" and "two" can be steered; "rest" is no target."""
    site.configure([flaky("one", site.path("one"), site.steer("one." + control, one or "")),
                    flaky("two", site.path("two"), site.steer("two." + control, two or "")),
                    backup("rest", site.path("rest"))],
                   agfs={"redirects": list(rules)}, **more)


def redirecting(site, *rules, **more):
    configure(site, *rules, **more)
    site.start()


def put(site, uri, size, letter="x", *more):
    site.knarr("write", ROOT + uri, "-", *more, stdin=letter.encode() * size)


def has_only(site, where, *names):
    """Wait until the place has exactly these files."""
    def found():
        there = site.on_primary() if where == "primary" else files_in(site.path(where, "default/resources"))
        return sorted(there)

    until(lambda: found() == sorted(names), "%s has just %s" % (where, list(names)))


def await_released(site, *names):
    """Wait until exactly these files have left the primary."""
    site.in_sync()
    seen = files(site)
    has_only(site, "primary", *[name for name in seen if name not in names])


def content_count(site, name):
    """Return the number of redirected contents that a backup holds."""
    where = site.path(name, ".knarr-kept")
    return len(os.listdir(where)) if os.path.isdir(where) else 0


def await_both_hold(site, count):
    until(lambda: (content_count(site, "one"), content_count(site, "two")) == (count, count),
          "both keep %d contents" % count)


def await_read_order(site, name, targets):
    """Wait until reads of the file go to these targets, in this order."""
    until(lambda: json.loads(site.knarr("config", "explain", ROOT + name, "--json"))["read"] == targets,
          "%s is read from %s" % (name, targets))


def files(site):
    """{name: size} as clients see it."""
    return {e["uri"][len(ROOT):]: e["size"]
            for e in json.loads(site.knarr("tree", ROOT, "--json")) if not e["isDir"]}


def clients_see(site, **expected):
    """Assert that tree, read and stat show exactly these files."""
    same(files(site), {name: len(content) for name, content in expected.items()})
    for name, content in expected.items():
        same(site.knarr("read", ROOT + name), content)
        same(json.loads(site.knarr("stat", ROOT + name, "--json"))["size"], len(content))


ZIP = rule(extensions("(pdf|zip)"), "one", "two")
