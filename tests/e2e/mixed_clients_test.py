# SPDX-License-Identifier: Apache-2.0
"""Tests that neither Nomad's CLI nor an older agent erases settings that it does not know."""
import json
import subprocess
import unittest
from pathlib import Path
from unittest import mock

from drover import Agent
from faulty_front import Fault, FaultyFront, Handler
from require import require_program

JOB = """job "array" {
  type      = "batch"
  retention = "48h"
  group "g" {
    count          = 4
    max_concurrent = 1
    requeue        = false
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sleep"
        args    = ["3600"]
      }
    }
  }
}"""
SERVICE = """job "web" {
  datacenters = ["elsewhere"]
  update { template_deadline = "4h" } # own
  gang "all" { recovery = "individual" } # own
  group "g" {
    gang = "all" # own
    task "t" {
      driver = "raw_exec"
      config { command = "/bin/true" }
      service {
        provider     = "nomad"
        passing_only = true # own
      }
    }
  }
}"""


class MixedClients(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = self.enterContext(Agent())
        self.file = Path(self.agent.dir, "job.hcl")
        self.file.write_text(JOB)

    def nomad(self, *args: str, stdin: str = "", code: int = 0) -> str:
        done = subprocess.run([require_program("nomad"), *args], input=stdin, capture_output=True, text=True,
                              env={"NOMAD_ADDR": f"http://127.0.0.1:{self.agent.http}"}, check=False, timeout=60)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stdout + done.stderr

    def test_nomad_keeps_the_settings_of_a_job(self) -> None:
        self.agent.cli("job", "run", "-detach", str(self.file))
        output = self.nomad("job", "run", "-detach", "-json", "-", stdin=self.nomad("job", "inspect", "array"))
        self.assertIn("max_concurrent, requeue, retention", output)
        self.nomad("job", "stop", "-detach", "array")
        self.nomad("job", "start", "-detach", "array")
        stored = self.agent.get("/v1/job/array")
        group = stored["TaskGroups"][0]
        self.assertEqual((stored["Stop"], group["Requeue"], group.pop("MaxConcurrent")), (False, False, 1))

        self.agent.put("/v1/jobs", {"Job": stored})  # any other caller removes a setting by omitting it
        self.assertNotIn("MaxConcurrent", self.agent.get("/v1/job/array")["TaskGroups"][0])

    def test_a_plain_file_keeps_settings_in_implied_blocks(self) -> None:
        self.agent.cli("job", "run", "-detach", "-", stdin=SERVICE)
        plain = "\n".join(line for line in SERVICE.splitlines() if not line.endswith("# own"))
        self.nomad("job", "run", "-detach", "-", stdin=plain)
        group = self.agent.get("/v1/job/web")["TaskGroups"][0]
        self.assertEqual((group["Update"]["TemplateDeadline"], group["Tasks"][0]["Services"][0]["PassingOnly"]),
                         (4 * 3600 * 10**9, True))
        self.assertIn("use drover's CLI", self.nomad("job", "run", "-", stdin=plain.replace('"g"', '"h"'), code=1))

    def test_nomad_keeps_the_settings_of_quotas_namespaces_and_the_scheduler(self) -> None:
        scheduler = "/v1/operator/scheduler/configuration"
        self.agent.put(scheduler, {"BatchQueueOrder": "fifo"})
        self.agent.put("/v1/namespace", {"Name": "team", "FairShareWeight": 3})
        self.agent.put("/v1/quota", {"Name": "q", "Limits": [{
            "Region": "global", "Guaranteed": {"CPU": 50},
            "RegionLimit": {"CPU": 100, "Allocations": 5, "DiskMB": 6, "Ports": 7, "StoredMB": 8}}]})
        limits = self.agent.get("/v1/quota/q")["Limits"]
        self.nomad("operator", "scheduler", "set-config", "-scheduler-algorithm=spread")
        self.nomad("namespace", "apply", "-description=x", "team")
        self.nomad("quota", "apply", "-json", "-", stdin=json.dumps({"Name": "q", "Limits": limits}))
        self.assertEqual(self.agent.get(scheduler)["SchedulerConfig"]["BatchQueueOrder"], "fifo")
        self.assertEqual(self.agent.get("/v1/namespace/team")["FairShareWeight"], 3)
        self.assertEqual(self.agent.get("/v1/quota/q")["Limits"], limits)

    def test_a_job_is_not_sent_to_an_agent_that_is_too_old_for_it(self) -> None:
        def level_2(request: Handler) -> None:
            request.reply(200 if request.path in ("/v1/jobs", "/v1/usage") else 404)

        with FaultyFront(level_2, Fault.NONE) as old, mock.patch.object(Handler, "do_OPTIONS", level_2, create=True):
            for verb in ("run", "plan"):
                done = self.agent.cli("job", verb, f"-address={old.url}", str(self.file), ok=False)
                self.assertIn("needs feature level 3, and the older agent", done.stderr)
            self.assertEqual(old.received, [])


if __name__ == "__main__":
    unittest.main()
