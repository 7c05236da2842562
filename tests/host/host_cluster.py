# SPDX-License-Identifier: Apache-2.0
"""Installs drover on a test machine and creates a cluster there, as the manual says."""
import json
import os
import re
import subprocess
from typing import Any

from drover import DROVER, ApiError, job, task
from host_package import package
from machine import DEADLINE_SECONDS, Machine, wait


def install(machine: Machine) -> None:
    """Installs the package. If dpkg reports a missing dependency, add it to BASE in host_image.py."""
    deb = package()
    if machine.attempt(f"test -e {deb.name}").returncode:
        machine.copy(deb.parent, "/root", deb.name)
    machine.run(f"dpkg --install {deb.name}")


def shell_job(name: str, script: str, driver: str = "exec", **group: Any) -> Any:
    """Returns a job with one task, named "t", that is stopped with SIGUSR1 and restarted without delay."""
    shell = task(driver=driver, command="/bin/sh", args=["-c", script], Resources={"CPU": 20, "MemoryMB": 64},
                 KillSignal="SIGUSR1", KillTimeout=30 * 10**9)
    return job(name, [shell], RestartPolicy={"Attempts": 5, "Delay": 10**8}, **group)


class Cluster:
    """Runs `cluster init` on a machine, and connects a CLI to it from outside, where it runs much faster."""

    def __init__(self, machine: Machine, flags: str = "", client: bool = True) -> None:
        self._env = {"XDG_CONFIG_HOME": str(machine.directory), "PATH": os.environ["PATH"]}
        self.init_output = machine.run(f"drover cluster init {'-client' if client else ''} {flags}")
        connect, = re.findall(r"drover (cluster connect .*)", self.init_output)
        self.cli(*connect.split())

    def cli(self, *args: str, stdin: str = "") -> str:
        """Returns the command's output. A failure raises ApiError, which wait_for retries."""
        done = subprocess.run([DROVER, *args], input=stdin, env=self._env, capture_output=True, text=True,
                              timeout=DEADLINE_SECONDS, check=False)
        if done.returncode:
            raise ApiError(done.returncode, f"drover {' '.join(args)}: {done.stdout}{done.stderr}")
        return done.stdout

    def get(self, path: str) -> Any:
        return json.loads(self.cli("operator", "api", path))

    def run_job(self, spec: Any, status: str = "running") -> str:
        """Submits a job in the API's JSON form, waits for an allocation with this status, and returns its ID."""
        self.cli("job", "run", "-detach", "-json", "-", stdin=json.dumps({"Job": spec}))
        path = f"/v1/job/{spec['ID']}/allocations?namespace={spec.get('Namespace', 'default')}"
        return str(wait(f"a {status} allocation of {spec['ID']}",
                        lambda: [one["ID"] for one in self.get(path) if one["ClientStatus"] == status])[0])

    def task_state(self, alloc: str) -> Any:
        return self.get(f"/v1/allocation/{alloc}")["TaskStates"]["t"]

    def log(self, alloc: str) -> list[str]:
        return self.cli("alloc", "logs", alloc).splitlines()
