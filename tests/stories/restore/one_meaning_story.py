"""`restore` and `recover` never change their meaning with the state of the server, or with the look of an argument."""

import json
import os

from support import ROOT, backup, has, tree
from support.versions import moment


def after_a_mistake(site, *account):
    """The backup has the name of a directory. Return a time before the mistake."""
    site.configure([backup("archive", site.path("b"), keep_days=9)])
    site.start()
    for name in "archive/a", "work/a":
        site.write(name, "good", *account)
    before = moment(site)
    for name in "archive/a", "work/a", "work/newer":
        site.write(name, "later", "--wait", *account)
    return before


def test_an_argument_of_restore_is_a_path_even_if_a_backup_has_its_name(site):
    before = after_a_mistake(site)
    has(site.refused("restore", "--at", before, "--overwrite", code=2), "a PATH or --all")
    has(site.refused("restore", "work", "--all", "--at", before, code=2), "a PATH or --all")
    site.knarr("restore", "archive", "--at", before, "--overwrite")
    assert [site.knarr("read", name) for name in ("archive/a", "work/a")] == ["good", "later"]


def test_in_the_wrong_state_each_command_changes_nothing_and_names_the_other(site):
    before = after_a_mistake(site)
    files = tree(site.path("data/viking"))
    for words in (), ("--from", "archive"), ("--from", "archive", "--fence"), ("--at", before, "--overwrite"):
        has(site.refused("recover", *words), "knarr restore --help", "knarr verify --repair", "stop the server first")
    has(site.refused("recover", "--location", site.path("b")), "knarr restore --help", "--to DIR")
    site.write("work/newer", "later", "--wait")  # no refusal has fenced the server
    assert site.stop() == 0
    for words in ("work",), ("--all",):
        has(site.refused("restore", *words, "--at", before, "--overwrite"), "needs a running server", "knarr recover")
    assert tree(site.path("data/viking")) == files


def test_a_line_that_mixes_the_forms_gets_advice(site):
    site.configure([backup("archive", site.path("b"))])
    for line, code, advice in (
            ("recover archive", 2, "--from NAME"), ("recover --from /mnt/usb", 1, "--location /mnt/usb"),
            ("recover --from s3://b/knarr", 1, "--location s3://b/knarr"), ("recover --from usb", 1, "no backup 'usb'"),
            ("recover --from archive --key k", 2, "needs --location"), ("recover --from archive --location b", 2, "either"),
            ("recover --fence", 2, "needs --from"), ("recover --location b --fence", 2, "always fences"),
            ("recover --from archive --fence --to out", 2, "fences nothing"), ("recover --overwrite", 2, "needs --at"),
            ("recover --to out --at 1h --overwrite", 2, "never replaces"), ("recover --location b --trust-kit", 2, "needs --at"),
            ("restore", 2, "knarr recover"), ("restore --from /mnt/usb", 2, "--location"),
            ("restore --all --at 1h --account acme", 2, "every account")):
        has(site.refused(*line.split(), code=code), advice)
    assert not os.path.exists(site.path("data"))
    os.remove(site.conf)
    has(site.refused("recover", code=2), "--location")


def test_restore_works_in_another_account_and_prints_json(site):
    acme = ("--account", "acme")
    before = after_a_mistake(site, *acme)
    site.knarr("rm", "archive/a", "--wait", *acme)
    result = json.loads(site.knarr("restore", "viking://", "--at", before, "--json", *acme, code=1))
    assert result["files"] == [{"uri": ROOT + "archive/a", "result": "created"}, {"uri": ROOT + "work/a", "result": "skipped"}]
    assert [result[key] for key in ("restored", "skipped", "failed")] == [1, 1, 0]
    assert site.knarr("read", "archive/a", *acme) == "good"
