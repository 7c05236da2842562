#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs one test in its own network, mount, PID and cgroup namespaces, and fails it if it leaks or times out.

Where the machine does not allow that, the test runs unisolated. With CI=true, that fails the test, and so does a
skipped case. The result is saved in the directory that DROVER_TEST_RESULTS names, if any.
"""
import argparse
import contextlib
import os
import resource
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path
from typing import IO, Iterable, NoReturn

import leaks
import linux
import sandbox
import unisolated
from cgroups import Cgroups
from results import SKIP_EXIT_CODE, Result

# How long to wait after a test for the exit of processes that it has signalled but not waited for.
EXIT_GRACE_SECONDS = 10
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
CLI_VARIABLES = ("DROVER_ADDR", "DROVER_NAMESPACE", "DROVER_REGION", "DROVER_TOKEN")
# Tests can import the modules in these folders of tests/, and those in their own folder.
SHARED_FOLDERS = ("support", "e2e/cluster", "e2e/compat", "e2e/csi", "host", "e2e/isolation", "launcher")


class NoIsolation(Exception):
    """The sandbox cannot be set up, and the test has not started."""


def report(problem: str, items: Iterable[str]) -> None:
    print(f"launcher: {problem}", *sorted(items), sep="\n  ", flush=True)


def supervise(command: list[str], timeout: int) -> int:
    """Runs the test as the sandbox's init process, and returns its exit code."""
    def expire(*_: object) -> NoReturn:
        raise TimeoutError

    before = leaks.inventory()
    test = subprocess.Popen(command, stdin=subprocess.DEVNULL)
    signal.signal(signal.SIGALRM, expire)
    try:
        signal.alarm(timeout)
        while (child := os.wait())[0] != test.pid:
            pass  # reaped an orphan
        signal.alarm(0)
    except TimeoutError:
        report(f"timed out after {timeout} s; still running:", leaks.processes() - before)
        return 1
    code = os.waitstatus_to_exitcode(child[1])
    if code < 0:
        report(f"the test was killed by signal {-code} ({signal.strsignal(-code)})", [])
        return 128 - code
    if code not in (0, SKIP_EXIT_CODE):
        return code
    deadline = time.monotonic() + EXIT_GRACE_SECONDS
    while leaks.processes() - before and time.monotonic() < deadline:
        time.sleep(0.05)
    if leaked := leaks.inventory() - before:
        report("the test leaked:", leaked)
        return 1
    return code


def run_init(command: list[str], timeout: int, scratch: Path, cgroups: Cgroups, output: int,
             setup_error: int) -> NoReturn:
    """Runs in the forked child. When it exits, the kernel kills every process in the sandbox."""
    code = 1
    try:
        linux.die_with_parent()
        os.dup2(output, 1)
        os.dup2(output, 2)
        try:
            sandbox.enter(scratch, cgroups)
        except (OSError, subprocess.CalledProcessError) as error:
            os.write(setup_error, str(error).encode())
            os._exit(code)
        code = supervise(command, timeout)
        Cgroups(".").thaw()  # "." names the test's cgroups from inside the sandbox
    except BaseException:  # the forked child must not run the parent's cleanup code
        traceback.print_exc()
    os._exit(code)


def relay(output: IO[bytes], result: Result) -> None:
    for line in output:
        sys.stdout.buffer.write(line)
        sys.stdout.buffer.flush()
        result.read_line(line.decode(errors="replace"))


def run_isolated(command: list[str], timeout: int, result: Result) -> int:
    if os.geteuid() != 0:
        raise NoIsolation("there is no root access")
    with contextlib.ExitStack() as cleanup:
        setup_error = cleanup.enter_context(tempfile.TemporaryFile())
        scratch = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="drover-sandbox-", dir="/var/tmp")))
        try:
            cgroups = Cgroups(scratch.name)
            if not cgroups.hierarchies or not all(os.access(one.mount.point, os.W_OK) for one in cgroups.hierarchies):
                raise NoIsolation("cgroups are read-only")
            cleanup.callback(cgroups.remove)
            cgroups.create()
            os.unshare(os.CLONE_NEWPID)
        except OSError as error:
            raise NoIsolation(f"the sandbox is not allowed ({error.strerror})") from None
        reader, writer = os.pipe()
        init = os.fork()
        if init == 0:
            run_init(command, timeout, scratch, cgroups, writer, setup_error.fileno())
        os.close(writer)

        def stop(*_: object) -> None:
            os.kill(init, signal.SIGKILL)
            cgroups.thaw()

        for number in STOP_SIGNALS:
            signal.signal(number, stop)
        try:
            with open(reader, "rb") as output:
                relay(output, result)
        except BrokenPipeError:  # ctest was interrupted
            stop()
        for number in STOP_SIGNALS:
            signal.signal(number, signal.SIG_IGN)
        status = os.waitpid(init, 0)[1]
        if reason := os.pread(setup_error.fileno(), 1000, 0):
            linux.undo_pid_unshare()
            for number in STOP_SIGNALS:
                signal.signal(number, signal.SIG_DFL)
            raise NoIsolation(f"the sandbox is not allowed ({reason.decode()})")
    return os.waitstatus_to_exitcode(status)


def run(args: argparse.Namespace, result: Result) -> int:
    try:
        return run_isolated(args.command, args.timeout, result)
    except NoIsolation as error:
        reason = str(error)
    if args.needs_isolation or os.environ.get("CI") == "true":
        result.skipped = [f"all: {reason}"]
        return SKIP_EXIT_CODE
    print(f"The test runs without isolation: {reason}.", flush=True)
    return unisolated.run(args.command, args.timeout, reason, lambda output: relay(output, result))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--timeout", type=int, default=0, metavar="SECONDS")
    parser.add_argument("--needs-isolation", action="store_true", help="skip the test instead of running it unisolated")
    parser.add_argument("name", help="the test's name in reports")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    args = parser.parse_args()
    if not args.command:
        parser.error("expected a command after the name")
    tests = Path(__file__).resolve().parents[1]
    os.environ["PYTHONPATH"] = os.pathsep.join(str(tests / folder) for folder in SHARED_FOLDERS)
    os.environ["PYTHONDONTWRITEBYTECODE"] = "1"
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    # A test must not reach the user's own cluster or proxy.
    for name in list(os.environ):
        if name.startswith(("NOMAD_", "CONSUL_", "VAULT_")) or name.lower().endswith("_proxy") or name in CLI_VARIABLES:
            del os.environ[name]
    directory = os.environ.pop("DROVER_TEST_RESULTS", None)
    result = Result(args.name, exit_code=1)
    if directory:
        # Save a failed result in advance, so that the test counts as failed if the launcher is killed.
        result.save(Path(directory))

    start = time.monotonic()
    try:
        result.exit_code = run(args, result)
    except OSError as error:
        report(str(error), [])
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    result.seconds, result.cpu_seconds = time.monotonic() - start, usage.ru_utime + usage.ru_stime

    if result.exit_code == SKIP_EXIT_CODE and not result.skipped:
        result.skipped = ["all cases"]
    if os.environ.get("CI") == "true" and (skips := result.unexpected_skips()):
        report("CI does not accept these skips:", skips)
        result.exit_code = 1
    if directory:
        result.save(Path(directory))
    return result.exit_code


if __name__ == "__main__":
    sys.exit(main())
