"""registries - clients that Debian does not have, from the registries that their users use.

    command_line(directory)     "ov" of npm
    sdk(directory)              a directory for PYTHONPATH with openviking_sdk of PyPI
    boto3(directory)            a directory for PYTHONPATH with the newest boto3 of PyPI
    rclone(directory)           an rclone with `serve s3`: $KNARR_RCLONE, or from conda-forge
    openviking_server(version, directory)   the server of that version of PyPI; some minutes, and a gigabyte

If a registry cannot be reached, the function prints the reason and returns None.
"""

import glob
import os
import subprocess
import sys
import tarfile

COMMAND_LINE = "@openviking/cli-linux-x64@0.4.20"
SDK = "openviking-sdk"
RCLONE = "rclone=1.73"
SECONDS = 120


def fetched(what, command, directory, seconds=SECONDS):
    # Unlike Python's timeout, timeout(1) also ends the children of the command.
    done = subprocess.run(["timeout", "--verbose", str(seconds), *command], cwd=directory, stdin=subprocess.DEVNULL,
                          capture_output=True)
    if done.returncode == 0:
        return True
    reason = done.stderr.decode(errors="replace").strip().splitlines()[-1:]
    print("left out: %s cannot be fetched: %s" % (what, " ".join(reason)), flush=True)
    return False


def command_line(directory):
    if not fetched(COMMAND_LINE, ["npm", "pack", "--silent", COMMAND_LINE], directory):
        return None
    package = glob.glob(os.path.join(directory, "openviking-cli-*.tgz"))[0]
    with tarfile.open(package) as tar:
        tar.extract("package/bin/ov", directory)
    return os.path.join(directory, "package/bin/ov")


def from_pypi(name, directory):
    target = os.path.join(directory, name)
    command = [sys.executable, "-m", "pip", "install", "--quiet", "--no-compile", "--target", target, name]
    return target if fetched(name, command, directory) else None


def sdk(directory):
    return from_pypi(SDK, directory)


def boto3(directory):
    return from_pypi("boto3", directory)


def rclone(directory):
    target = os.path.join(directory, "rclone")
    command = ["micromamba", "create", "--yes", "--quiet", "--prefix", target, "--channel", "conda-forge", RCLONE]
    return os.environ.get("KNARR_RCLONE") or (target + "/bin/rclone" if fetched(RCLONE, command, directory) else None)


def openviking_server(version, directory):
    name, target = "openviking==" + version, os.path.join(directory, "openviking-" + version)
    # Debian's Python, because some of OpenViking's libraries have no build for ours.
    subprocess.run(["/usr/bin/python3", "-m", "venv", "--without-pip", target], check=True)
    command = [sys.executable, "-m", "pip", "--python", target + "/bin/python", "install", "--quiet", "--no-compile", name]
    return target + "/bin/openviking-server" if fetched(name, command, directory, 8 * SECONDS) else None
