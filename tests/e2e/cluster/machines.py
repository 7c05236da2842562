# SPDX-License-Identifier: Apache-2.0
"""Machines for `drover cluster init` and `join`: each has its own network, host name, /etc, /var/lib, /run and
home."""
import json
import os
import re
import select
import shlex
import shutil
import signal
import subprocess
import unittest
from pathlib import Path
from typing import Any, Callable

import drover
import pidfd
from network import Host, Network
from require import BUILD, SOURCE, require, require_program

wait_for: Callable[..., Any] = drover.wait_for
make_agent: Callable[..., Any] = drover.Agent
# The build is mounted where the user `drover` can reach it, like an unpacked archive. `cat` keeps the namespaces alive,
# so that the mounts of tasks outlive an agent.
BOOT = """set -e
hostname "$1"; mount --bind "$2" lib/opt; mount --bind /etc/alternatives etc/alternatives
mount --rbind etc /etc; mount --rbind lib /var/lib; mount -t tmpfs -o mode=755 tmpfs /run
echo ready; exec env -i cat
"""


def require_machines() -> None:
    require(os.geteuid() == 0, "needs root")
    require_program("useradd")
    os.umask(0o022)


class Machine:
    def __init__(self, name: str, host: Host, settings: str = 'server { heartbeat_grace = "1h" }') -> None:
        self.name, self.host = name, host
        self.agent = make_agent()  # never started; it finds and removes the machine's processes and cgroups
        self.root = Path(self.agent.dir)
        self.config = self.root / "etc/drover.d"
        self.profile = self.root / "home/.config/drover/profile.json"
        for path in (self.config, self.root / "etc/alternatives", self.root / "lib/opt", self.root / "home"):
            path.mkdir(parents=True)
        shutil.copy("/etc/ld.so.cache", self.root / "etc")
        (self.root / "etc/passwd").write_text("root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n")
        (self.root / "etc/group").write_text("root:x:0:\nnogroup:x:65534:\n")
        shutil.copyfile(f"{SOURCE}/tools/packaging/agent.hcl", self.config / "agent.hcl")
        (self.config / "test.hcl").write_text(f"""
autopilot {{
  server_stabilization_time = "1s"
  last_contact_threshold    = "10s"
}}
client {{
  cgroup_parent     = "{self.agent.cgroup}"
  cpu_total_compute = 10000
  network_interface = "eth0"
  {drover.QUIET[1]}
}}
client {{ options = {{ "driver.allowlist" = "raw_exec", "driver.raw_exec.enable" = "1" }} }}
{settings}
""")
        self._init = subprocess.Popen([*host.enter, "unshare", "--mount", "--uts", "sh", "-c", BOOT, "sh", name, BUILD],
                                      cwd=self.root, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self._init.stdout and self._init.stdout.readline(), f"cannot create the namespaces of {name}"
        self.proc = Path(f"/proc/{self._init.pid}")
        self.data = self.path("/var/lib/drover")
        self.enter = ["nsenter", f"--target={self._init.pid}", "--net", "--mount", "--uts", "--wd"]
        # The agent inherits PATH, by which the cleanup recognizes it.
        self.env = {"HOME": f"{self.root}/home", "PATH": f"/var/lib/opt/bin:{self.root}:/usr/sbin:/usr/bin:/sbin:/bin"}

    @property
    def address(self) -> str:
        return self.host.address

    def path(self, absolute: str) -> Path:
        """Returns a path by which the test sees one of the machine's files, also below the machine's own mounts."""
        return Path(f"{self.proc}/root{absolute}")

    def destroy(self) -> None:
        self._init.communicate()
        self.agent.destroy()

    def run(self, command: str, stdin: str = "", **env: str) -> "subprocess.CompletedProcess[str]":
        return subprocess.run([*self.enter, *shlex.split(command)], input=stdin, env=env | self.env,
                              capture_output=True, text=True, check=False, timeout=2 * drover.DEADLINE)

    def ok(self, command: str, stdin: str = "", **env: str) -> str:
        done = self.run(command, stdin, **env)
        assert done.returncode == 0, f"{self.name}: {command}:\n{done.stdout}{done.stderr}\n{self.log()[-4000:]}"
        return done.stdout

    def error(self, command: str, **env: str) -> str:
        done = self.run(command, **env)
        assert done.returncode == 1, f"{self.name}: {command} exited {done.returncode}:\n{done.stdout}{done.stderr}"
        return done.stderr

    def get(self, path: str, token: str = "") -> Any:
        """Reads from the agent's socket, which works whatever the state of its certificate."""
        done = subprocess.run(["curl", "-sS", "--fail-with-body", "--noproxy", "*", "-H", f"X-Nomad-Token: {token}",
                               "--unix-socket", f"{self.data}/agent.sock", f"http://localhost{path}"],
                              capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise OSError(f"{self.name}: {path}: {done.stdout}{done.stderr}")
        return json.loads(done.stdout)

    def log(self) -> str:
        return "".join(path.read_text() for path in (self.data / "agent.out", self.data / "agent.log") if path.exists())

    def files(self) -> dict[Path, tuple[int, int, bytes]]:
        return {path: (path.stat().st_mode, path.stat().st_uid, path.read_bytes() if path.is_file() else b"")
                for path in self.root.rglob("*")}

    def pid(self) -> int:
        return int((self.data / "agent.pid").read_text())

    def kill(self) -> None:
        process = pidfd.open_process(self.pid())
        pidfd.send_signal(process, signal.SIGKILL)
        wait_for("the agent's exit", lambda: select.select([process], [], [], 0)[0])
        os.close(process)


class Printed:
    """The output of `drover cluster init`."""

    def __init__(self, text: str) -> None:
        self.join_server, self.join_client, self.connect = map(str, re.findall(r"\n +(drover cluster .*)", text))
        self.token: str = re.findall(r"Management token: (\S+)", text)[0]


class MachinesTest(unittest.TestCase):
    def machines(self, *names: str) -> list[Machine]:
        require_machines()
        machines = [Machine(name, host) for name, host in zip(names, Network(len(names)).hosts)]
        for machine in machines:
            self.addCleanup(self.remove, machine)
        return machines

    @staticmethod
    def remove(machine: Machine) -> None:
        print(f"--- {machine.name} ---\n{machine.log()[-3000:]}")
        machine.destroy()
