# SPDX-License-Identifier: Apache-2.0
"""Runs a job that uses every task and allocation hook, and crashes the agent at each hook failpoint (failpoint.h)
during start, recovery, update and stop. The task must run exactly once, with all its inputs, and leave nothing
behind."""
import http.client
import http.server
import os
import re
import shutil
import tempfile
import threading
import unittest
from typing import Any, Callable, Optional

from consul import Consul
from drover import BUILD, Agent, ApiError, Failure, wait_for
from fake_consul_proxy import FakeConsulProxy
from vault import Vault

HERE = os.path.dirname(os.path.abspath(__file__))
SOURCE = os.environ.get("DROVER_SOURCE_DIR") or os.path.join(HERE, "../../..")
JOB = """
job "all" {
  update {
    min_healthy_time = "0s"
  }
  group "g" {
    ephemeral_disk {
      sticky = true
    }
    volume "results" {
      type   = "host"
      source = "results"
    }
    network {
      mode = "none"
    }
    service {
      name     = "front"
      provider = "nomad"
      tags     = ["TAG"]
      check {
        type     = "script"
        task     = "t"
        command  = "/bin/cat"
        args     = ["local/word"]
        interval = "1s"
        timeout  = "30s"
      }
    }
    task "t" {
      driver       = "exec"
      user         = "nobody"
      kill_timeout = "30s"
      volume_mount {
        volume      = "results"
        destination = "/results"
      }
      logs {
        output = "/results/$${NOMAD_ALLOC_ID}"
      }
      identity {
        file = true
      }
      vault {
        role = "nomad-workloads"
      }
      consul {}
      resources {
        device "mock/gpu" {}
      }
      secret "api" {
        provider = "vault"
        path     = "secret/api"
      }
      env {
        KEY = "${secret.api.key}"
      }
      artifact {
        source = "ADDRESS/program"
      }
      template {
        destination = "local/word"
        data        = "{{ with nomadVar `nomad/jobs/all` }}{{ .word }}{{ end }}"
      }
      service {
        name     = "back"
        provider = "nomad"
        tags     = ["TAG"]
      }
      config {
        command = "/bin/sh"
        args    = ["local/program"]
      }
    }
  }
}
"""
PROGRAM = b"""
echo begun with $(cat local/word) $KEY
trap 'echo ended; exit 0' INT
while :; do sleep 0.1; done
"""


class Program(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:  # noqa: N802
        self.send_response(200)
        self.send_header("Content-Length", str(len(PROGRAM)))
        self.end_headers()
        self.wfile.write(PROGRAM)

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002
        pass


class Hooks(unittest.TestCase):
    def setUp(self) -> None:
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Program)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.job = JOB.replace("ADDRESS", f"http://127.0.0.1:{server.server_port}")
        self.vault, self.proxy = Vault(self), FakeConsulProxy(self, Consul(self))
        self.vault.put("/v1/secret/data/api", {"data": {"key": "k-4711"}})
        self.results = self.enterContext(tempfile.TemporaryDirectory())
        os.chmod(self.results, 0o777)
        self.agent = Agent(f"""
client {{
  host_volume "results" {{
    path = "{self.results}"
  }}
}}
vault {{
  enabled = true
  address = "http://127.0.0.1:{self.vault.port}"
}}
consul {{
  address = "127.0.0.1:{self.proxy.port}"
  token   = "{self.proxy.consul.token}"
  task_identity {{
    aud = ["consul.io"]
  }}
}}
plugin "mock" {{
  config {{
    group {{
      name = "x1"
      ids  = ["d0"]
    }}
  }}
}}""")
        self.addCleanup(self.agent.destroy)
        plugins = os.path.join(self.agent.data_dir, "plugins")
        os.makedirs(plugins)
        shutil.copy(os.path.join(BUILD, "lib", "drover", "test-plugins", "drover-device-mock"), plugins)

    def registered(self, tag: Optional[str]) -> bool:
        """Returns whether both services are registered with `tag` and pass their check. If `tag` is None, returns
        whether the services are gone and all allocations are complete."""
        found = {row["ServiceName"]: row for name in ("front", "back") for row in self.agent.get(f"/v1/service/{name}")}
        if tag is None:
            return not found and {alloc["ClientStatus"] for alloc in self.agent.allocs("all")} == {"complete"}
        if set(found) != {"front", "back"} or any(row["Tags"] != [tag] for row in found.values()):
            return False
        checks = self.agent.get(f"/v1/client/allocation/{found['front']['AllocID']}/checks") or {}
        return [check["Status"] for check in checks.values()] == ["success"]

    def start(self, turn: int, failpoint: str = "hook") -> None:
        """Starts the agent so that it crashes at hook failpoint number `turn`, counting those of all hooks together."""
        self.agent.start(ready=False, env={"DROVER_FAILPOINT": f"{failpoint}:{turn}"})

    def survives(self, until: Callable[[], bool]) -> bool:
        """Returns True once the condition holds, or False if the agent exits first."""
        def either() -> Optional[str]:
            if self.agent.process.poll() is not None:
                return "dead"
            try:
                return "there" if until() else None
            except (OSError, ApiError, Failure, http.client.HTTPException, LookupError):
                return None  # the agent is starting, or crashed during the request
        try:
            return bool(wait_for("the agent's end, or what it is to do", either) == "there")
        except Failure as failure:
            raise Failure(f"{failure}\n{self.agent.log()[-5000:]}") from None

    def walk(self, until: Callable[[], bool], failpoint: str = "hook") -> int:
        """Starts the agent repeatedly, making it crash at its first failpoint, then at its second, and so on. Stops
        when `until` holds before the crash, and returns the failpoint number of that last run."""
        for turn in range(1, 200):
            self.start(turn, failpoint)
            if self.survives(until):
                self.agent.kill9()
                return turn
        raise Failure("it never comes to an end")

    def begin(self, tag: str) -> bool:
        self.agent.cli("job", "run", "-detach", self.agent.job_file(self.job.replace("TAG", tag)))
        return True

    def runs(self, tag: str) -> bool:
        return self.survives(lambda: self.begin(tag)) and self.survives(lambda: self.registered(tag))

    def stop(self) -> bool:
        return bool(self.agent.delete("/v1/job/all"))

    def check_and_purge(self) -> None:
        """Checks that the task ran once with its inputs and exited cleanly, and that a purge leaves nothing behind."""
        if self.agent.process.poll() is not None:
            self.agent.start()
        alloc, = self.agent.allocs("all")
        text = b""
        for path in self.agent.log_files(alloc["ID"], "t"):
            with open(path, "rb") as f:
                text += f.read()
        self.assertEqual(text.decode(), "begun with hello k-4711\nended\n")
        with open(os.path.join(self.results, alloc["ID"]), "rb") as f:
            self.assertEqual(f.read(), text, self.agent.log()[-5000:])
        self.agent.delete("/v1/job/all?purge=true")
        self.agent.wait_nothing_left()
        wait_for("its tokens are no good", lambda: not self.vault.token_accessors() and not self.proxy.logins)
        self.agent.kill9()

    def test_agent_crash_at_each_hook_failpoint(self) -> None:
        agent = self.agent
        agent.start()
        agent.cli("var", "put", "nomad/jobs/all", "word=hello")
        self.vault.enable_jwt_auth(agent.address)
        agent.kill9()

        self.start(1)
        self.assertFalse(self.runs("first"))
        began = self.walk(lambda: self.registered("first"))
        self.walk(lambda: self.registered("first"))
        self.walk(lambda: self.begin("changed") and self.registered("changed"), "hook_update")
        self.walk(lambda: self.registered("changed"))
        agent.start()
        self.assertEqual([a["TaskStates"]["t"]["Restarts"] for a in agent.allocs("all")], [0])
        self.stop()
        agent.kill9()
        self.walk(lambda: self.registered(None))

        self.check_and_purge()

        # An allocation stops only once, so each failpoint during the stop needs a new allocation.
        for turn in range(began, 200):
            self.start(turn)
            runs = self.runs("again")
            if runs and self.survives(self.stop) and self.survives(lambda: self.registered(None)):
                break
            agent.start()
            if not runs:
                self.begin("again")
                wait_for("all of it", lambda: self.registered("again"))
            self.stop()
            wait_for("the end", lambda: self.registered(None))
            self.check_and_purge()

        with open(os.path.join(SOURCE, "agent/wiring.cpp")) as f:
            hooks = set(re.findall(r'(?m)^ *{(?:\.name = )?"(\w+)",', f.read()))
        hooks -= {"csi", "csi_plugin"}  # covered by tests/e2e/csi, since they need a CSI plugin
        hooks -= {"connect", "transparent_proxy"}  # covered by tests/e2e/mesh_test.py
        hooks -= {"adoption"}  # covered by tests/e2e/migrate, since it needs Nomad
        hooks -= {"init", "usage"}  # covered by tests/e2e/run_init_test.py, since they need a batch job
        hooks -= {"gang_port"}  # covered by tests/e2e/cluster/node_conditions_test.py, since it needs a gang
        walked = re.findall(r"(?m)^failpoint: hook\w* (\w+) (.*)", agent.log())
        self.assertEqual({hook for hook, _ in walked}, hooks, "the job has to use every hook")
        turns = {"before prestart", "after prestart", "check", "running", "updated", "before_kill", "exited", "stop"}
        self.assertLessEqual(turns, {turn for _, turn in walked})


if __name__ == "__main__":
    unittest.main(verbosity=2)
