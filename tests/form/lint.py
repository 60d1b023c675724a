"""lint - run one linter on the tree in the working directory, except for the files that unlinted.txt lists.

    python tests/form/lint.py clang-tidy|mypy|ruff|shellcheck [BUILD]

clang-tidy takes the compiler's options from the directory BUILD, which is build/dev by default.
The rules are in .clang-tidy and pyproject.toml.
"""

import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from os import process_cpu_count
from pathlib import Path

UNLINTED = Path("tests/form/unlinted.txt")
NO_SOURCES = {"build", "build-python", "dist", "quickstart-data"}
HIDDEN_SOURCES = {".ci", ".github"}
TESTS = {"tests", "docker"}  # the only Python in docker/ is the rig's
SUFFIXES = {".c": "c", ".h": "c", ".py": "python", ".sh": "shell", ".bash": "shell"}
CLANG_TIDY = "clang-tidy-22"
SKIPPED_STATUS = 77


def sources() -> Iterator[Path]:
    for directory, directories, names in Path().walk():
        if directory == Path():
            directories[:] = [name for name in directories
                              if name in HIDDEN_SOURCES or not (name in NO_SOURCES or name.startswith("."))]
        yield from (directory / name for name in names if (directory / name).is_file())


def language_of(path: Path) -> str | None:
    if path.suffix in SUFFIXES:
        return SUFFIXES[path.suffix]
    with path.open("rb") as file:
        first_line = file.readline(200)
    if re.match(rb"#!.*\bpython", first_line):
        return "python"
    return "shell" if re.match(rb"#!.*\b(ba|da)?sh\b", first_line) else None


def complaints_of(*command: str | Path) -> str:
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
    return (done.stdout or f"{command[0]} ended with {done.returncode}\n") if done.returncode else ""


def clang_tidy(path: Path, build: str) -> str:
    """Return the findings that lie in the file itself. A header is checked on its own, like a .c file."""
    done = subprocess.run([CLANG_TIDY, "--quiet", "-p", build, "--extra-arg=-w", path],
                          capture_output=True, text=True, errors="replace")
    if done.returncode:
        return f"{path} cannot be checked:\n{done.stdout}{done.stderr}"
    kept = []
    for finding in re.split(r"(?m)^(?=\S.*:\d+:\d+: warning: )", done.stdout):
        # The analyser follows calls into headers. And it takes each variable with the cleanup attribute
        # for a leak, so we leave leaks to AddressSanitizer.
        place = re.match(r"(.*):\d+:\d+: warning: (?!Potential (memory )?leak)", finding)
        if place and Path(build, place[1]).resolve() == path.resolve():
            kept.append(finding)
    return "".join(kept)


def mypy(path: Path, build: str) -> str:
    if path.parts[0] in TESTS:
        return ""
    return complaints_of(sys.executable, "-m", "mypy", "--cache-dir", Path(build, "mypy"), path)


def ruff(path: Path, _build: str) -> str:
    return complaints_of(sys.executable, "-m", "ruff", "check", "--no-cache", path)


def shellcheck(path: Path, _build: str) -> str:
    return complaints_of("shellcheck", "--external-sources", path)


# name: the function, its language, and the program that Debian installs
LINTERS = {
    "clang-tidy": (clang_tidy, "c", CLANG_TIDY),
    "mypy": (mypy, "python", None),
    "ruff": (ruff, "python", None),
    "shellcheck": (shellcheck, "shell", "shellcheck"),
}


def main(name: str, build: str = "build/dev") -> int:
    lint, language, program = LINTERS[name]
    if program and not shutil.which(program):
        print(f"left out: {program} is not installed")
        return SKIPPED_STATUS
    unlinted = {Path(line) for line in UNLINTED.read_text().splitlines() if line and not line.startswith("#")}
    complaints = [f"{UNLINTED} lists {path}, which does not exist. Remove the line, or correct it if the file has moved.\n"
                  for path in sorted(unlinted) if not path.is_file()]
    paths = sorted(path for path in sources() if path not in unlinted and language_of(path) == language)
    with ThreadPoolExecutor(1 if lint is mypy else process_cpu_count()) as pool:  # mypy's runs share a cache
        complaints += filter(None, pool.map(lambda path: lint(path, build), paths))
    print(*complaints, sep="", end="")
    return 1 if complaints else 0


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3) or sys.argv[1] not in LINTERS:
        sys.exit(__doc__)
    sys.exit(main(*sys.argv[1:]))
