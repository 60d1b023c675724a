"""What comes from the table of commands: the help, the parser, the suggestions and the completion."""

import json
import os
import re
import shlex

from support import content_of, has, project_path, until

PROJECT = project_path()
UNLISTED = {"health", "system"}  # only OpenViking's scripts type them


def command_names():
    """All commands, from the manual's synopsis, which the table prints."""
    synopsis = content_of(os.path.join(PROJECT, "docs/man/knarr.1")).decode().split("\n.Sh ")[2]
    names = re.findall(r"^\.Cm (.*)", synopsis, re.M)
    assert {"cp", "key audit", "system backend sync-status"} <= set(names), names
    return names


def first_words():
    return list(dict.fromkeys(name.split()[0] for name in command_names()))


def mistake(site, *words, name="knarr"):
    done = site.run(*words, name=name)
    assert (done.returncode, done.stdout) == (2, b""), words
    return done.stderr.decode()


def test_the_overview_is_short_and_names_every_first_word(site):
    text = site.knarr("--help")
    assert len(text.splitlines()) <= 45, text
    for word in set(first_words()) - UNLISTED:
        assert re.search(r"^  %s  |^  and.* %s\b" % (word, word), text, re.M), word
    assert site.knarr("help") == text
    assert site.knarr(code=2) == text
    files = {name.removesuffix(".c") for name in os.listdir(os.path.join(PROJECT, "cli/commands")) if not name.endswith(".h")}
    assert files == set(first_words()) - {"cat", "system"}


def test_every_command_and_every_group_has_help_with_examples_that_parse(site):
    """No configuration exists, so a command that runs would fail."""
    names = command_names()
    for name in names:
        text = site.knarr(*name.split(), "--help")
        has(text, "Usage: knarr " + name)
        assert not re.search(r"^(  -., |      )--\S+ *$", text, re.M), "an option has no explanation:\n" + text
        for example in re.split(r"\nExamples?:\n", text)[1].splitlines():
            program, *words = shlex.split(example.split(" | ")[-1])
            assert site.knarr(*words, "--help", name=program) == text, example  # so its options are valid
    for group in {name.split()[0] for name in names if " " in name}:
        text = site.knarr(group, "--help")
        has(text, *["  " + name for name in names if name.startswith(group + " ")])
        assert site.knarr("help", group) == text
        assert site.knarr(group, code=2) == text
    assert "--unlisted" not in site.knarr("verify", "-h")


def test_remedies_know_the_commands_of_the_table_and_which_of_them_take_endpoint(site):
    """The server completes the commands in its advice, and has its own list of them for that."""
    source = content_of(os.path.join(PROJECT, "base/health/remedy.c")).decode()
    rows = re.findall(r'\{ "knarr ([a-z][^"]*)", RIGHTS_(\w+), (true|false) \}', source)
    names = command_names()
    assert len(rows) > 20, rows
    for words, _, _ in rows:
        assert any((name + " ").startswith(re.sub(" (--[a-z]+|primary)$", "", words) + " ") for name in names), words
    for name in names:
        row = next((row for row in rows if (name + " ").startswith(row[0] + " ")), None)
        if row and row[1] != "NONE":
            assert (row[2] == "true") == ("--endpoint=" in site.knarr(*name.split(), "--help")), name


def test_an_old_or_misspelt_word_gets_a_suggestion(site):
    site.configure()
    site.start()
    for line, meant in {
        "statsu": "status", "pause": "backup pause", "key rotat": "key rotate", "help recovr": "recover",
        "ls --recursiv": "--recursive", "--confg=x ls": "--config", "verify --contnt": "--content",
        "sync wait": "wait", "sync status": "status", "sync pause b1": "backup pause", "ping": "status",
        "worker invite b1": "backup invite", "worker list": "backup list --workers", "import a b": "put -r",
        "adopt": "verify --adopt", "prune b1": "backup prune", "reload": "config reload", "explain a": "config explain",
        "plan --apply": "config apply", "config plan --apply": "config apply", "encrypt": "key encrypt",
        "keygen k": "access keygen", "notify test": "doctor --notify", "export": "openviking export",
        "cluster promote a": "cluster switch", "accept b1": "folder accept",
        "restore --to out": "recover", "recover --whole": "--consistent", "--key k ls": "--client-key",
        "backup add c s3://c --endpoint http://c": "--s3-endpoint",
    }.items():
        has(mistake(site, *line.split()), "did you mean", "'%s'?" % meant)
    for old, new in ("disk c /c", "c /c"), ("s3 c bucket/c", "c s3://bucket/c"), ("region c", "c --worker"):
        has(mistake(site, "backup", "add", *old.split()), "knarr backup add " + new)
    has(mistake(site, "init", "--openviking", "ov.conf"), "knarr openviking attach")
    for words in ("backup", "prune", "b2"), ("backup", "accept", "b2"), ("wait", "--on", "b2"):
        has(site.refused(*words), "did you mean 'b1'?")
    has(mistake(site, "start"), "knarrd")
    has(mistake(site, "backup", "add", "/mnt/usb", "usb"), "give the backup a name")
    site.write("here", "x")
    for command in "wait", "status":
        has(site.run(command, "her").stderr.decode(), "no file or directory viking://resources/her")
        assert site.run(command, "here").stderr == b""
    assert "did you mean" not in mistake(site, "xylophone")


def test_options_may_stand_anywhere(site):
    site.configure()
    site.start()
    for line in "config apply --wait --json", "--wait config --json apply", "--json --wait config apply":
        assert json.loads(site.knarr(*line.split()))["status"] == "done", line
    site.knarr("--content", "text", "write", "a")  # a flag of verify has a value in write
    site.knarr("--content", "verify")
    assert site.knarr("cat", "a") == "text"
    assert json.loads(site.knarr("--json", "doctor"))["checks"]


def test_an_option_that_would_have_no_effect_is_an_error(site):
    for line in ("doctor --endpoint tcp://a:1", "--endpoint tcp://a:1 config set a b", "backup list --account a",
                 "access keygen k --config ov.conf", "backup add c /c --region eu", "backup add c /c --host h",
                 "backup add c --worker --keep-days 1", "init --dir d --region eu", "init --dir="):
        option = [word for word in line.split() if word.startswith("--")][-1].rstrip("=")
        has(mistake(site, *line.split()).splitlines()[0], option)
    assert os.listdir(site.directory) == ["log"]


def test_under_openvikings_name_its_own_verbs_lead_to_its_own_client(site):
    for verb in "export", "import", "backup", "restore", "wait", "config":
        for words in (verb,), (verb, "list"), ("--config", "ov.conf", verb, "a.ovpack"):
            has(mistake(site, *words, name="openviking"), "ov " + verb)
        assert "\n  %s " % verb not in site.knarr("--help", name="openviking"), verb
    for verb in "find", "version", "add-resource", "system":
        has(mistake(site, verb, "wait", name="openviking"), "ov " + verb)


def test_knarrd_only_serves_and_runs_doctor(site):
    site.configure()
    for name in "knarrd", "openviking-server":
        has(mistake(site, "key", "init", name=name), "knarr key init")
        has(mistake(site, "fly", name=name), "knarr --help")
        has(mistake(site, "--confg", "x", name=name), "did you mean '--config'?")
        assert json.loads(site.run("--config", site.conf, "doctor", "--json", name=name).stdout)["checks"]


def test_completion_knows_commands_options_backups_and_paths(site):
    """completion_story.py has the real shells."""
    def offered(*arguments):
        return [line.split("\t")[0] for line in site.knarr("complete", *arguments).splitlines()]

    site.configure()
    first = offered("knarr ")
    assert sorted(first) == sorted(set(first_words()) - UNLISTED)
    for line, expected in [("knarr key ", ["init", "encrypt", "rotate", "audit"]), ("TZ=UTC knarr help cluster st", ["status"]),
                           ("knarr recover --loc", ["--location"]), ("knarr backup ch", []), ("knarr verify --cont", ["--content"]),
                           ("knarr backup accept ", ["primary", "b1"]), ("knarr wait --on ", ["b1"]),
                           ("knarr --config nowhere backup pause ", []), ("knarr --account ", []), ("knarr fly ", []), ("", [])]:
        assert offered(line) == expected, line
    for line in "knarr put ", "knarr get a ", "knarr ls --config ", "knarr config plan ":
        assert site.knarr("complete", line, code=1) == "", line
    site.start()
    for path in "d/a $b", "d/.hidden", "d/e/f", "d/line\nbreak":
        site.write(path, "x")
    for arguments, expected in [(["knarr ls -l d/"], ["d/a $b", "d/e/"]), (["knarr rm x d/."], ["d/.hidden"]),
                                (["knarr restore --at 2h "], ["d/"]), (["knarr put a d/e"], ["d/e/"]),
                                (["knarr ls viking://resources/d/a", "//resources/d/a"], [r"//resources/d/a\ \$b"]),
                                (["knarr ls 'd/a ", "d/a "], ["d/a $b"]), (['knarr ls "d/', "d/"], ["d/e/"]),
                                (["knarr --config no --endpoint=%s backup pause " % site.endpoint()], ["b1"])]:
        until(lambda: sorted(offered(*arguments)) == expected, arguments)  # completion waits only for a second
