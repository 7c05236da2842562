# SPDX-License-Identifier: Apache-2.0
"""The agent that `drover cluster init` or `join` starts on a Machine, with the interface of the other test agents."""
import contextlib
import os
import re
import select
import shlex
import shutil
import signal
import subprocess
from pathlib import Path
from typing import Any, Optional

import pidfd
from drover import DEADLINE, Failure, wait_for
from enrolled_agent import EnrolledAgent
from machines import Machine
from network import Host
from secure_cluster import SecureServer

SETTINGS = """
autopilot { server_stabilization_time = "100ms" }
client {
  cpu_total_compute = 100000
  memory_total_mb   = 200000
  gc_max_allocs     = 20000
  options           = { "driver.allowlist" = "raw_exec,exec" }
}
"""


class Daemon:
    """Stands in for Popen for a process that is not the test's child, and whose exit code is therefore unknown."""

    def __init__(self, pid: int) -> None:
        self.pid = pid
        self.returncode: Optional[str] = None
        self._pidfd = pidfd.open_process(pid)

    def poll(self) -> Optional[str]:
        if not self.returncode and select.select([self._pidfd], [], [], 0)[0]:
            self.returncode = "an unknown code"
            os.close(self._pidfd)
        return self.returncode

    def wait(self, seconds: float = DEADLINE) -> None:
        wait_for("the agent's exit", self.poll, seconds)

    def send_signal(self, number: int) -> None:
        if not self.poll():
            pidfd.send_signal(self._pidfd, number)


class MachineAgent(EnrolledAgent, SecureServer):
    """A server or a client. Requests use HTTPS from the test's network, and commands run as root on the machine."""
    http, rpc, serf = 4646, 4647, 4648

    def __init__(self, name: str, host: Host) -> None:
        # The base classes' constructors would write the configuration that the setup commands must write.
        self.name, self.host = name, host
        self.machine = Machine(name, host, SETTINGS)
        self.dir, self.cgroup = self.machine.agent.dir, self.machine.agent.cgroup
        self.data_dir = str(self.machine.data)
        self.config = str(self.machine.config / "test.hcl")
        self.cluster_config = self.machine.config / "cluster.hcl"
        self.program = "drover"
        self.env: dict[str, str] = {}
        self.process: Any = None

    @property
    def ip(self) -> str:
        return self.host.address

    @property
    def rpc_address(self) -> str:  # type: ignore[override]
        return f"{self.ip}:{self.rpc}"

    def set_up(self, command: str) -> str:
        """Runs or repeats a `cluster init` or `cluster join` command line, and returns its output."""
        output = self.machine.ok(command, NOMAD_TOKEN=self.token)
        if not self.is_running():
            self.process = Daemon(self.machine.pid())
        return output

    def start(self, ready: bool = True, env: Optional[dict[str, str]] = None) -> "MachineAgent":
        """Starts the stopped agent as an init system would: as the owner of the data directory."""
        owner = self.machine.data.stat()
        command = [*self.machine.enter, f"--setuid={owner.st_uid}", f"--setgid={owner.st_gid}",
                   self.program, "agent", "-config", "/etc/drover.d"]
        with open(self.machine.data / "agent.out", "ab") as output:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                                            env={"PATH": self.machine.env["PATH"], **(env or {})},
                                            start_new_session=True)
        if ready:
            wait_for(f"{self.name} is healthy", lambda: self.get("/v1/agent/health"))
        return self

    def cli(self, *args: str, token: Optional[str] = None, **options: Any) -> Any:
        assert options.keys() <= {"env", "ok", "stdin"}, f"found the options {list(options)}, expected env, ok or stdin"
        env = {"NOMAD_TOKEN": self.token if token is None else token, **self.env, **options.get("env", {})}
        done = self.machine.run(shlex.join([self.program, *args]), options.get("stdin", ""), **env)
        if options.get("ok", True) and done.returncode != 0:
            raise Failure(f"{self.name}: drover {' '.join(args)} exited {done.returncode}\n{done.stdout}{done.stderr}")
        return done

    def erase(self) -> None:
        """Turns a server into an empty machine with the same name, address and test settings."""
        self.stop(signal.SIGKILL)
        shutil.rmtree(self.data_dir)
        self.cluster_config.unlink()
        self.machine.profile.unlink()

    def log(self) -> str:
        return self.machine.log()

    def print_problems(self, count: int) -> None:
        if problems := re.findall(r"(?m)^\S+ \[(?:WARN|ERROR)\](?!.*(?:driver.allowlist|plugin_dir)).*", self.log()):
            print(f"--- {self.name}: last warnings and errors ---", *problems[-count:], sep="\n", flush=True)

    def clear_log(self) -> None:
        for name in ("agent.out", "agent.log"):
            os.truncate(self.machine.data / name, 0)

    def processes(self) -> list[int]:
        found = set(super().processes())
        for path in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if (path / "ns/uts").samefile(self.machine.proc / "ns/uts") and path != self.machine.proc:
                    found.add(int(path.name))
        return sorted(found - {self.process.pid} if self.process else found)

    def mounts(self) -> list[str]:
        lines = (self.machine.proc / "mountinfo").read_text().splitlines()
        return [line.split()[4] for line in lines if "/lib/drover/" in line]

    def destroy(self) -> None:
        self.stop(signal.SIGKILL)
        self.kill_the_rest()
        self.machine.destroy()
