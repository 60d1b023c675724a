"""lint.py with the project's rules, on a small tree that has no git."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]

USE_AFTER_FREE = "#include <stdlib.h>\nstatic inline int first(char *text) { free(text); return text[0]; }\n"
UNDEFINED_NAME = "print(nowhere)\n"
UNTYPED = "def double(number):\n    return 2 * number\n"
UNQUOTED = "#!/bin/sh\nrm $1\n"

PLANTED = [
    ("clang-tidy", "base/new.c", USE_AFTER_FREE, "clang-analyzer-unix.Malloc"),
    ("clang-tidy", "base/new.h", USE_AFTER_FREE, "clang-analyzer-unix.Malloc"),
    ("clang-tidy", "tests/base/new_test.c", "int same(int a) { return a == a; }\n", "misc-redundant-expression"),
    ("clang-tidy", "base/new.c", '#include "base/missing.h"\n', "file not found"),
    ("ruff", "tests/stories/new_story.py", UNDEFINED_NAME, "Undefined name"),
    ("ruff", "bench/new", "#!/usr/bin/env python3\n" + UNDEFINED_NAME, "Undefined name"),
    ("ruff", "client/python/knarr/new.py", "type Name = str\n", "Python 3.11"),
    ("mypy", "client/python/knarr/new.py", UNTYPED, "no-untyped-def"),
    ("mypy", "bench/new", "#!/usr/bin/env python3\ncount: int = 'one'\n", "assignment"),
    ("shellcheck", "tests/new.sh", UNQUOTED, "SC2086"),
    ("shellcheck", ".ci/new", UNQUOTED, "SC2086"),
]


def lint(tree, linter, files, unlinted=()):
    """Return the exit status and the output."""
    command = {"directory": str(tree / "build/dev"), "file": str(tree / "base/other.c"),
               "command": f"cc -std=gnu23 -Wall -Werror -I{tree} -c {tree}/base/other.c"}
    files = {**files, "tests/form/unlinted.txt": "\n".join(unlinted), "build/dev/compile_commands.json": json.dumps([command])}
    for name, text in files.items():
        (tree / name).parent.mkdir(parents=True, exist_ok=True)
        (tree / name).write_text(text)
    for name in ".clang-tidy", "pyproject.toml":
        shutil.copy(ROOT / name, tree)
    done = subprocess.run([sys.executable, ROOT / "tests/form/lint.py", linter], cwd=tree, capture_output=True, text=True)
    if done.returncode == 77:
        pytest.skip(done.stdout)
    return done.returncode, done.stdout + done.stderr


@pytest.mark.parametrize("linter, name, text, rule", PLANTED, ids=[f"{row[0]}:{row[1]}" for row in PLANTED])
def test_a_planted_finding_fails_unless_its_file_is_listed(tmp_path, linter, name, text, rule):
    status, output = lint(tmp_path, linter, {name: text})
    assert status == 1 and name in output and rule in output, output
    assert lint(tmp_path, linter, {name: text}, unlinted=[name]) == (0, "")


def test_a_line_of_the_list_must_move_with_its_file(tmp_path):
    status, output = lint(tmp_path, "ruff", {"bench/moved.py": ""}, unlinted=["bench/old.py"])
    assert status == 1 and "bench/old.py, which does not exist" in output


def test_what_is_built_is_not_linted(tmp_path):
    assert lint(tmp_path, "ruff", {"build/venv/x.py": UNDEFINED_NAME, ".venv/x.py": UNDEFINED_NAME}) == (0, "")


def test_a_test_needs_no_types(tmp_path):
    assert lint(tmp_path, "mypy", {"tests/stories/new_story.py": UNTYPED}) == (0, "")


def test_a_finding_in_a_listed_header_does_not_fail_the_file_that_includes_it(tmp_path):
    files = {"base/old.h": USE_AFTER_FREE, "base/new.c": '#include "base/old.h"\nint use(char *text) { return first(text); }\n'}
    assert lint(tmp_path, "clang-tidy", files, unlinted=["base/old.h"]) == (0, "")


def test_new_python_may_call_a_listed_module_without_types(tmp_path):
    files = {"bench/old.py": UNTYPED, "bench/new.py": "from old import double\n\nfour: int = double(2)\n"}
    assert lint(tmp_path, "mypy", files, unlinted=["bench/old.py"]) == (0, "")


def test_c23_passes_and_the_cleanup_attribute_is_no_leak(tmp_path):
    text = """
        #include <stdio.h>
        #include <stdlib.h>

        void text_free(char **text);
        void file_close(FILE **file);

        static constexpr size_t size_bytes = 8;
        static const char source[] = {
        #embed "new.c"
        };

        [[nodiscard]] int first(const char *path)
        {
            [[gnu::cleanup(file_close)]] FILE *file = fopen(path, "r");
            [[gnu::cleanup(text_free)]] char *text = malloc(size_bytes);
            return text == nullptr ? 0 : source[0];
        }
    """
    assert lint(tmp_path, "clang-tidy", {"base/new.c": text}) == (0, "")
