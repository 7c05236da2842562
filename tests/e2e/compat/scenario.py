# SPDX-License-Identifier: Apache-2.0
"""The base class of all scenarios, which starts drover or Nomad, and helpers for job files and CLI output."""
import json
import os
import re
import unittest
from pathlib import Path
from typing import Any, Callable, Optional, TypeVar

from drover import QUIET, Failure, wait_for
from require import require, require_program
from token_agent import TokenAgent

T = TypeVar("T")

TARGET = os.environ.get("DROVER_COMPAT") or "drover"
if TARGET not in ("drover", "nomad"):
    raise ValueError(f"DROVER_COMPAT must be drover or nomad, not {TARGET!r}")

CLIENT_OPTIONS = """
options = {
  "driver.allowlist"     = "raw_exec"
  "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
}
"""
# Nomad contacts a local Consul by default.
NO_CONSUL = """
consul {
  auto_advertise   = false
  server_auto_join = false
  client_auto_join = false
}
"""
SLEEP = "exec sleep 3600"


def differs(*, nomad: T, drover: T) -> T:
    """Marks an intended difference between Nomad and drover, and returns the value for the one under test."""
    return nomad if TARGET == "nomad" else drover


def jobspec(name: str, script: str = SLEEP, *, kind: str = "service", count: int = 1, job: str = "", group: str = "",
            task: str = "") -> str:
    """Returns a job whose task `t` in group `g` runs a shell script. `job`, `group` and `task` add HCL to a block."""
    return f"""
job "{name}" {{
  type = "{kind}"
  {'update { min_healthy_time = "100ms" }' if kind == "service" else ""}
  {job}
  group "g" {{
    count = {count}
    {group}
    task "t" {{
      driver = "raw_exec"
      config {{
        command = "/bin/sh"
        args    = ["-c", {json.dumps(script)}]
      }}
      {task}
    }}
  }}
}}
"""


def fields(output: str) -> dict[str, str]:
    """Parses the `Name = value` lines of a command's first paragraph."""
    return dict(re.findall(r"^(\S.*?) += ?(.*)$", output.strip().split("\n\n")[0], re.M))


def table(output: str) -> list[dict[str, str]]:
    """Parses a table without empty cells into one dictionary per row."""
    header, *rows = (re.split(r" {2,}", line.strip()) for line in output.strip().splitlines())
    return [dict(zip(header, row, strict=True)) for row in rows]


def nomad_cgroups() -> set[str]:
    return {path for path, _, _ in os.walk("/sys/fs/cgroup") if {"nomad", "nomad.slice"} & set(Path(path).parts)}


def remove_nomad_cgroups(keep: set[str]) -> None:
    """Removes the cgroups that Nomad leaves behind, since it ignores cgroup_parent."""
    def removed() -> bool:
        for path in sorted(nomad_cgroups() - keep, reverse=True):
            os.rmdir(path)  # fails with EBUSY until the cgroup's last process has exited
        return True
    wait_for("the removal of Nomad's cgroups", removed)


class Scenario(unittest.TestCase):
    maxDiff = None
    acl = False  # enables ACLs; requests and commands then use the bootstrap token by default

    def setUp(self) -> None:
        require(os.geteuid() == 0, "needs root")
        config = f'log_level = "info"\nacl {{ enabled = {json.dumps(self.acl)} }}'
        if TARGET == "nomad":
            program = require_program("nomad")
            self.addCleanup(remove_nomad_cgroups, nomad_cgroups())
            self.agent = TokenAgent(NO_CONSUL + config, dev=True)
            self.agent.program = program
        else:
            self.agent = TokenAgent(config, dev=True)
        self.addCleanup(self.agent.destroy)
        file = Path(self.agent.config)
        file.write_text(f'data_dir = "{self.agent.data_dir}"' + file.read_text().replace(QUIET[1], CLIENT_OPTIONS))
        self.agent.env.update(TMPDIR=self.agent.dir, CHECKPOINT_DISABLE="1", NOMAD_CLI_SHOW_HINTS="false")
        file.write_text(self.configure(file.read_text()))
        self.agent.start(ready=False)
        self.wait_equal(lambda: self.agent.get("/v1/status/leader"), f"{self.agent.ip}:{self.agent.rpc}")
        if self.acl:
            self.agent.token = fields(self.cli("acl", "bootstrap"))["Secret ID"]
        self.wait_equal(lambda: [(node["Status"], self.agent.driver_healthy(node, "raw_exec"))
                                 for node in self.agent.get("/v1/nodes")], [("ready", True)])

    def configure(self, config: str) -> str:
        """Returns the agent's configuration. An override may also set the agent's flags and environment."""
        return config

    def cli(self, *args: str, code: int = 0, stdin: str = "", token: Optional[str] = None, error: str = "") -> str:
        """Runs a command, checks its exit code and that its stderr contains `error`, and returns its stdout."""
        done = self.agent.cli(*args, ok=False, stdin=stdin, token=token)
        self.assertEqual(done.returncode, code, f"{' '.join(args)}\n{done.stdout}{done.stderr}")
        self.assertIn(error, done.stderr)
        return str(done.stdout)

    def submit(self, spec: str) -> None:
        self.cli("job", "run", "-detach", "-", stdin=spec)

    def assert_has(self, actual: dict[str, Any], **expected: Any) -> None:
        self.assertEqual({key: actual[key] for key in expected}, expected)

    def wait_equal(self, read: Callable[[], Any], expected: Any) -> None:
        """Asserts that `read` eventually returns the value. A failure shows the last value and the agent's log."""
        last = None

        def equal() -> bool:
            nonlocal last
            last = read()
            return bool(last == expected)
        try:
            wait_for(repr(expected), equal, every=0.05)
        except Failure as failure:
            raise Failure(f"{failure}; last value: {last!r}\n{self.agent.log()[-3000:]}") from None

    def running(self, job: str, field: str = "ID") -> list[Any]:
        """Returns one field of the job's running allocations, sorted."""
        return sorted(alloc[field] for alloc in self.agent.allocs(job) if alloc["ClientStatus"] == "running")

    def wait_alloc(self, job: str, status: str = "running") -> str:
        """Returns the ID of the job's only allocation with this status."""
        [alloc] = self.agent.wait_status(job, status)
        return str(alloc["ID"])

    def wait_log(self, alloc: str, expected: str) -> None:
        path = f"/v1/client/fs/logs/{alloc}?task=t&type=stdout&plain=true"
        self.wait_equal(lambda: self.agent.get(path), expected.encode())

    def wait_deployment(self, job: str, version: int, status: str = "successful") -> None:
        self.wait_equal(lambda: [deployment["Status"] for deployment in self.agent.get(f"/v1/job/{job}/deployments")
                                 if deployment["JobVersion"] == version], [status])
