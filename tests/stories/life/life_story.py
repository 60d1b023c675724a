#!/usr/bin/python3
"""The life of an installation: clients, operators and faults in random order, against a model.

    script.py ──▶ steps.py ──▶ installation.py ──┐
     (a seed)         └──────▶ model.py ─────────┴──▶ checks.py, past.py

A seed fixes the steps, but not their timing. A life that fails prints its transcript, and the command that repeats the life.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import io
import os
import shlex
import sys

import paths  # noqa: F401
import steps
from image import reason_against_images
from life import Life
from model import Files
from script import BUCKET_REGRESSIONS, REGRESSIONS, THEMES, TOUR, TOUR_OF_DISKS, parse, script_of
from services import Ceph
from support import SEED, run_story

Result = collections.namedtuple("Result", "failure report done")


def take_step(life, line):
    name, *words = line.split()
    life.transcript.append(line)
    life.done.append((name, *words))
    try:
        steps.BY_NAME[name](life, *words)
    except steps.Skipped:
        life.done.pop()
        life.transcript.append("    skipped")
    life.recent.append(Files(life.model.files))
    life.real.assert_running()


def live(options, title, script):
    """Runs a script in a new installation."""
    life = failure = None

    def story(site):
        nonlocal life, failure
        life = Life(site, options.service, not options.no_images)
        try:
            for line in [*script, "end"]:
                take_step(life, line)
        except Exception as error:
            failure = "%s: %s" % (type(error).__name__, str(error).partition(":")[0])
            raise
        finally:
            life.real.close()

    with contextlib.redirect_stdout(io.StringIO()) as report:
        run_story(os.path.abspath(options.programs), title, story)
        if failure or options.script:
            print("\n".join(life.transcript))
        if failure:
            words = [sys.argv[0], options.programs, *["--buckets"] * options.buckets, "--script", "; ".join(script)]
            print("To repeat %s:" % title, shlex.join(words))
    return Result(failure, report.getvalue(), life.done)


def shrink(options, script, result):
    """Drops steps while the same kind of failure remains. Returns the result of the shortest script."""
    count = len(script) // 2
    while count > 0:
        for first in reversed(range(1, len(script), count)):
            shorter = script[:first] + script[first + count:]
            trial = live(options, "the shortest script", shorter)
            if trial.failure == result.failure:
                script, result = shorter, trial
        count //= 2
    return result


def run_script(options):
    script = parse(options.script)
    result = live(options, "the script", script)
    if result.failure and options.shrink:
        result = shrink(options, script, result)
    print(result.report, end="")
    return not result.failure


def run_seeds(options):
    fixed = {"the tour": TOUR, "the tour of disks": TOUR_OF_DISKS, **REGRESSIONS, **(BUCKET_REGRESSIONS if options.buckets else {})}
    scripts = {} if options.themes or options.often else {title: parse(text) for title, text in fixed.items()}
    scripts.update({"life %d" % seed: script_of(seed, options.themes, options.buckets, options.often) for seed in range(SEED, SEED + options.lives)})
    done, failed = collections.Counter(), 0
    with concurrent.futures.ProcessPoolExecutor(options.jobs) as pool:
        futures = [pool.submit(live, options, title, script) for title, script in scripts.items()]
        for future in futures:
            result = future.result()
            print(result.report, end="", flush=True)
            done.update(name for name, *_ in result.done)
            failed += bool(result.failure)
    print("steps:", ", ".join("%s %d" % (name, done[name]) for name in [*steps.BY_NAME, "refused_promotion"]))
    print("%d lives, %d failed" % (len(scripts), failed))
    left_out = steps.IMAGE_STEPS if options.no_images else []
    unused = [] if options.themes or options.often else [name for name in steps.BY_NAME if not done[name] and name not in left_out]
    if unused:
        print("FAILED every step has run. The tour lacks:", ", ".join(unused))
    return not failed and not unused


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("programs")
    parser.add_argument("--lives", type=int, default=2, help="the number of random lives; KNARR_SEED is the first seed")
    parser.add_argument("--jobs", type=int, default=4, help="lives at the same time")
    parser.add_argument("--themes", nargs="+", choices=THEMES, help="the themes of every life, instead of random themes")
    parser.add_argument("--often", choices=THEMES, help="a theme that every life has, as often as all its other themes together")
    parser.add_argument("--buckets", action="store_true", help="start Ceph, and give each random life a bucket or two")
    parser.add_argument("--script", help="run these steps, separated by semicolons, and print the transcript")
    parser.add_argument("--shrink", action="store_true", help="with --script: drop the steps that the failure does not need")
    options = parser.parse_args()
    options.no_images = reason_against_images("ext4")
    if options.no_images:
        print("left out (%s): the steps %s" % (options.no_images, ", ".join(steps.IMAGE_STEPS)))
    with Ceph(durable=True) if options.buckets else contextlib.nullcontext() as options.service:
        has_passed = run_script(options) if options.script else run_seeds(options)
    sys.exit(0 if has_passed else 1)


if __name__ == "__main__":
    main()
