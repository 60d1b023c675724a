"""The fixtures and options of all stories. docs/contributors/testing.md explains how to run and write them.

    pytest tests/stories/files/times_story.py
    pytest -k earlier_versions_keep_their_times
"""

import contextlib
import os
import shutil

import pytest

pytest.register_assert_rewrite("support")  # before the import, so that its assertions show their values, too

from support import new_site, project_path  # noqa: E402
from support.buckets import primary_in_bucket  # noqa: E402
from services import Ceph  # noqa: E402

SKIPPED_STATUS = 77  # for ctest: cmake/stories.cmake
HAS_FAILED = pytest.StashKey[bool]()

# With this variable, pytest would diff two unequal values in full, which takes hours for a file of some MiB.
os.environ.pop("CI", None)


def pytest_addoption(parser):
    parser.addoption("--programs", default=project_path("build/dev/bin"), help="the directory with the programs under test")
    parser.addoption("--record", action="store_true",
                     help="package_story.py writes its output into the documents; compatibility_story.py records this version")
    parser.addoption("--own-package", action="store_true", help="household_story.py takes this build's package, on Debian 12")


# ---- fixtures ------------------------------------------------------------------------------------


@pytest.fixture(scope="session")
def programs(pytestconfig):
    directory = os.path.abspath(pytestconfig.getoption("programs"))
    if not os.path.exists(os.path.join(directory, "knarrd")):
        pytest.exit("%s has no knarrd. Build it first: cmake --preset dev && cmake --build --preset dev" % directory)
    return directory


@pytest.fixture(scope="session")
def build(pytestconfig):
    """The directory of the build. It may have no programs: some stories build their own, and only keep a bare system here."""
    return os.path.dirname(os.path.abspath(pytestconfig.getoption("programs")))


@pytest.fixture
def site(programs, request):
    """A new directory for a server and its clients. It is removed only if the story has passed."""
    with contextlib.closing(new_site(programs)) as site:
        with primary_in_bucket(site) if getattr(request, "param", "disk") == "bucket" else contextlib.nullcontext():
            yield site
    if not request.node.stash.get(HAS_FAILED, False):
        shutil.rmtree(site.directory, ignore_errors=True)


@pytest.fixture
def old(site):
    """Another name for the site, in stories where a new machine takes over from it."""
    return site


@pytest.fixture
def service(site, request):
    """A real S3 service with an empty bucket: Ceph, unless marks.on() names another one."""
    with getattr(request, "param", Ceph)() as service:
        yield service


# ---- reports -------------------------------------------------------------------------------------


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    report = (yield).get_result()
    site = (item.funcargs or {}).get("site")
    if report.failed and site:
        item.stash[HAS_FAILED] = True
        report.sections.append(("The end of the server's log", site.post_mortem()))


def pytest_terminal_summary(terminalreporter):
    """Name each story that was skipped, and each part that a story has left out. ./check repeats these lines."""
    for report in terminalreporter.getreports("skipped"):
        terminalreporter.line("left out (%s): %s" % (report.longrepr[2].removeprefix("Skipped: "), report.nodeid))
    for report in terminalreporter.getreports("passed"):
        for line in report.capstdout.splitlines():
            if line.startswith("left out"):
                terminalreporter.line(line)


def pytest_sessionfinish(session):
    """If every story was skipped, ctest must not count the run as passed."""
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    if session.exitstatus == pytest.ExitCode.OK and reporter.getreports("skipped") and not reporter.getreports("passed"):
        session.exitstatus = SKIPPED_STATUS
