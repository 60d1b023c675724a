"""The commands of docs/users/recipes.md, docs/users/first-day.md and README.md, straight from the documents (see transcript.py).

An ordinary user runs the commands in a temporary directory, which stands for /home/ann and /mnt.  Free ports stand for the
usual ports, and a local Swift stands for s3.example.com.

The commands of the reference stand alone, and often need a broken disk.  So the test runs them against one healthy server, and
accepts a refusal, but no mistake in the arguments.
"""

import glob
import json
import os
import re
import shlex

import pytest

from services import free_ports
from support import backup, content_of, document, files_in, has, project_path
from support.documents import PROGRAMS, SERVICE, beginning, new_machine, recipes, services_for, title_of
from support.transcript import is_equal

GUIDE = ["export OPENVIKING_CONFIG_FILE=$PWD/ov.conf",
         "openviking-server doctor",
         "openviking-server 2>knarrd.log &",
         'openviking write viking://resources/multiwrite-check.txt --content "multi-write check" --wait',
         "openviking read viking://resources/multiwrite-check.txt",
         "cat data/backup/default/resources/multiwrite-check.txt"]
NEEDS_PACKAGE = re.compile("knarr-worker join|apt install|; burn")


def check_transcript(site, text):
    with services_for(text) as more, new_machine(site, more) as shell:
        if "sudo " in text and "$ knarr init" not in text:
            assert shell.run(SERVICE)[0] == 0
        shell.compare(text)


def test_the_start_of_the_s3_api(site):
    check_transcript(site, document("docs/reference/s3.md").split("\n## Settings")[0])


def test_a_newcomers_day(site):
    check_transcript(site, document("docs/users/first-day.md").split("\n## A copy on another machine")[0])


def test_the_readme_shows_the_configuration_of_quickstart():
    shown = re.search(r"```json\n(.*?)```", document("README.md"), re.S)[1]
    assert json.loads(shown) == json.loads(document("docs/examples/minimal.conf"))


def test_the_guides_commands_work_with_that_configuration(site):
    configuration = {**json.loads(document("docs/examples/minimal.conf")), "server": {"port": free_ports(1)[0]}}
    with new_machine(site) as shell:
        shell.run("echo '%s' >ov.conf" % json.dumps(configuration))
        for command in GUIDE:
            status, output = shell.run(command)
            assert status == 0, command + "\n" + output
        has(output, "multi-write check")


def test_the_commands_of_the_readme_protect_a_folder(site):
    """./quickstart ends with the same lines. household_story.py also runs those that install the package."""
    section = document("README.md").split("\n## Protect your own files")[1].split("\n## ")[0]
    commands = re.findall(r"^    ((?:sudo )?(?:knarr|cat) .*?)(?:   .*)?$", section, re.M)
    assert len(commands) == 4
    with new_machine(site) as shell:
        assert shell.run(SERVICE + "; plug usb; mkdir Pictures; echo photo >Pictures/a.jpg")[0] == 0
        for command in commands:
            status, output = shell.run(command)
            assert status == 0, command + "\n" + output
        assert shell.run("cat /mnt/usb/knarr/default/resources/Pictures/a.jpg") == (0, "photo\n")


def test_the_example_of_a_story_passes(site):
    example = {"content_of": content_of, "files_in": files_in}
    exec(re.search(r"```python\n(.*?)```", document("docs/contributors/testing.md"), re.S)[1], example)
    example["test_a_removed_file_leaves_the_backup"](site)


def test_the_status_shows_an_unplugged_disk(site):
    with new_machine(site) as shell:
        shell.compare("\n".join("<!-- %s -->" % step for step in [
            "run: mkdir /mnt/usb; knarr init --dir knarr --disk /mnt/usb/knarr",
            """run: sed -i -e 's/"disk"/"usb-disk"/' -e '/^        ]/i ,{"name": "second-disk", "backend": "local", """
            """"local": {"local_dir": "/mnt/second"}}' .openviking/ov.conf; knarrd 2>log &""",
            "run: knarr write a --content a --wait && knarr wait",
            "run: kill %knarrd; wait; mv /mnt/usb /mnt/away; knarrd 2>log &",
            "run: for n in $(seq 21 32); do head -c 96000 /dev/zero | knarr put - photos/$n.jpg; done",
            "until: knarr status | grep -c '^down  *12 \\|reason: .*is not found\\|^idle' | grep -x 3"]))
        shell.compare(document("docs/users/status.md").split("\n## ")[0])


# The sections of these pages begin with the server of the recipes.
TRANSCRIPTS = ["docs/users/%s.md" % name for name in ("files", "status", "checks", "versions", "restore", "promotion")]
WHOLE_PAGES = ["docs/users/%s.md" % name for name in ("disks", "rules", "encryption", "access")]
OWN_STORIES = "first-day", "application", "recipes", "access", "cluster", "openviking", "regions", "s3"
REFERENCE = ["README.md", *(page for page in sorted(glob.glob("docs/**/*.md", root_dir=project_path(), recursive=True))
                            if os.path.basename(page).removesuffix(".md") not in OWN_STORIES)]
COMMAND = r"(?:sudo )?((?:%s) .*)" % "|".join(PROGRAMS)
STAND_INS = {"NAME": "b", "OLD": "b", "NEW": "c", "URI": "viking://resources/a.txt", "PATH": "a.txt", "NEW.conf": "ov.conf", "FILE": "file",
             "DIR": "photos", "SEQ": "1", "TIME": "1s", "N": "1", "BYTES": "1", "SECONDS": "60", "KEY": "eu-west",
             "PLACE": "./b", "COPY": "file", "tcp://server:1934": "tcp://127.0.0.1:1"}


def commands_in(text):
    """The commands in blocks and in sentences, with every optional part, and the first of two alternatives."""
    parts = re.split(r"^ *```.*$", text, flags=re.M)
    prose = "\n".join(parts[0::2])
    lines = "\n".join(parts[1::2]).splitlines() + re.findall(r"^ {4,}(\S.*)$", prose, re.M)
    lines += [" ".join(span.split()) for span in re.findall(r"`([^`]*)`", prose)]
    for line in lines:
        for part in re.split(r"   | # | \| | <| 2?>| &$| \S+ is ready ", line.strip().removeprefix("$ "))[0].split(" && "):
            if found := re.fullmatch(COMMAND, part.strip()):
                words = shlex.split(re.sub(r"[][]|\|\w+|--follow", "", found[1]))  # with --follow, it would never end
                yield tuple(STAND_INS.get(word, re.sub(r"^(~|/etc/knarr)?/", "./", word)) for word in words)


def mistake_in(site, name, *words):
    """A sentence may name a command without its arguments."""
    done = site.run(*words, name=name)
    output = done.stderr.decode()
    if done.returncode in (0, 1) or (done.returncode == 2 and not re.search(r"[Uu]sage:|unknown|no command|not a command|unexpected", output)):
        return None
    is_short = re.search(r"missing argument|say where|say what|say with|give the NAME|COMMAND|need a terminal", output)
    return None if is_short else output


def test_the_programs_understand_every_command_of_the_reference(site):
    texts = [re.sub(r"(?s)```console.*?```", "", document(name)) if name in TRANSCRIPTS + WHOLE_PAGES else document(name) for name in REFERENCE]
    commands = list(dict.fromkeys(command for text in texts for command in commands_in(text)))
    assert len(commands) > 100, commands
    site.configure([backup("b", site.path("b"), keep_days=1), backup("c", site.path("c"))])
    site.start()
    for directory in "photos", "keys":
        os.mkdir(site.path(directory))
    for name in "file", "*.jpg":
        open(site.path(name), "w").close()
    site.knarr("config", "set", "knarr.worker_endpoint", "tcp://127.0.0.1:%d" % free_ports(1)[0])
    mistakes = {}
    for command in sorted(commands, key=lambda words: words[1:3] == ("backup", "remove")):  # the others need the backups
        mistakes[" ".join(command)] = mistake_in(site, *command)
        if "pause" in command or "limit" in command:  # a later command may wait for the backup
            site.knarr("backup", "resume", "b")
    assert {command: output for command, output in mistakes.items() if output} == {}
    for wrong in "sync stats", "verify --fix", "backup limit b --rate 1M", "restore b --latest", "backup limit b 1M 2M":
        assert mistake_in(site, "knarr", *wrong.split()), wrong


def test_the_comparison_ignores_only_the_parts_that_vary():
    assert is_equal("a  0.5 s\n...\nz\n", "a 12.0 s\nb\nc\nz\n")
    assert not is_equal("...\n", "no\n[exit status 1]\n")
    for found in "idle 1\n", "down 2\n", "down 1\nmore\n", "down 1\n[exit status 1]\n", "":
        assert not is_equal("down 1\n", found), found


@pytest.mark.parametrize("recipe", [recipe for recipe in recipes if not NEEDS_PACKAGE.search(recipe)], ids=title_of)
def test_recipe(site, recipe):
    check_transcript(site, beginning + "\n" + recipe)


@pytest.mark.parametrize("page", TRANSCRIPTS, ids=os.path.basename)
def test_a_page_shows_real_output(site, page):
    check_transcript(site, beginning + "\n" + document(page).split("\n## ", 1)[1])


@pytest.mark.parametrize("page", WHOLE_PAGES, ids=os.path.basename)
def test_a_page_with_backups_of_its_own_shows_real_output(site, page):
    files = {"/etc/openviking/ov.conf": site.path("home/ann/.openviking/ov.conf"),
             "/etc/knarr/root/master.key": site.path("home/ann/.openviking/master.key")}
    with new_machine(site, files) as shell:
        assert shell.run(SERVICE)[0] == 0
        shell.compare(document(page))
