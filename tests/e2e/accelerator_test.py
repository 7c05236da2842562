# SPDX-License-Identifier: Apache-2.0
"""An accelerator that is no GPU, through the example plugin with four chips in a ring."""
import os
import re
import signal
import unittest
from pathlib import Path
from typing import Any

from drover import Agent, wait_for
from ring_chips import install_ring

JOB = """
job "{name}" {{
  type = "{kind}"
  group "g" {{
    task "t" {{
      driver = "raw_exec"
      config {{
        command = "/bin/sh"
        args    = ["-c", "echo $RING_VISIBLE_DEVICES at $RING_CLOCK_PERCENT; exec sleep 3600"]
      }}
      resources {{
        cpu    = 10
        memory = 32
        device "example/npu/{model}" {{
          count = {count}
          {more}
        }}
      }}
    }}
  }}
}}
"""


class Accelerator(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = Agent()
        self.addCleanup(self.agent.destroy)
        self.chips = install_ring(self.agent, 4)
        self.agent.start()
        wait_for("the chips", self.devices)
        wait_for("the feature level", lambda: "raised the feature level" in self.agent.log())

    def devices(self) -> dict[str, Any]:
        node = self.agent.get("/v1/nodes?resources=true")[0]
        return {one["ID"]: one for group in node["NodeResources"]["Devices"] or [] for one in group["Instances"]}

    def job_file(self, name: str, model: str = "r1", count: int = 1, more: str = "", kind: str = "batch") -> str:
        return str(self.agent.job_file(JOB.format(name=name, kind=kind, model=model, count=count, more=more)))

    def submit(self, name: str, **request: Any) -> None:
        self.agent.cli("job", "run", "-detach", self.job_file(name, **request))

    def output(self, name: str) -> str:
        alloc = self.agent.wait_running(name, 1)[0]
        return str(wait_for("the output", lambda: self.agent.cli("alloc", "logs", alloc["ID"]).stdout)).strip()

    def wait_for_output(self, pattern: str, *command: str) -> None:
        def matches() -> bool:
            done = self.agent.cli(*command, ok=False)
            if not re.search(pattern, done.stdout + done.stderr):
                raise OSError(done.stdout + done.stderr)  # for wait_for() to show
            return True
        wait_for(pattern, matches)

    def test_sets_and_cores(self) -> None:
        self.submit("core", model="r1-core", more="config { clock_percent = 80 }")
        self.assertEqual(self.output("core"), "chip0-core0 at 80")
        self.submit("third", more='constraint {\nattribute = "${device.ids}"\noperator = "set_contains"\n'
                                  'value = "chip2"\n}')
        self.assertEqual(self.output("third"), "chip2 at 100")
        self.submit("pair", count=2)
        self.wait_for_output("has 2 free, but no valid set; it has connected sets of at most 4",
                             "job", "status", "pair")
        self.wait_for_output(r"pair .* 2 ", "queue")
        self.wait_for_output("1 more in use as parts", "job", "plan", self.job_file("all", count=4))
        self.wait_for_output(r"example/npu/r1 +2 +2 .*\nexample/npu/r1-core +5 +3 ", "node", "gpus")
        self.wait_for_output(r"GPU %.*\n(.*\n)*.*third.* 40 +512 MiB/32 GiB", "top", "-once")
        self.wait_for_output(r"npu:r1:4\s", "slurm", "sinfo", "-o", "%G")
        self.wait_for_output(r"Other Devices\n(.*\n)*pair .* npu:2\n", "runs")
        self.wait_for_output(r"pair gres:npu:2\n", "slurm", "squeue", "-o", "%j %b")
        self.wait_for_output(r"pair\|cpu=1,gres/npu=2,", "slurm", "sacct", "-XP", "-o", "JobName,ReqTRES")
        self.agent.cli("job", "stop", "-detach", "third")
        self.assertRegex(self.output("pair"), r"^chip(1,chip2|2,chip3) at 100$")

    def test_requests_that_cannot_work(self) -> None:
        refused = self.agent.cli("job", "run", self.job_file("typo", more="config { clock = 80 }"), ok=False)
        self.assertRegex(refused.stderr, r'(?s)invalid config for device "example/npu/r1".*clock')
        doctor = self.agent.cli("doctor", "-gpus", "-config", self.agent.config, ok=False, timeout=300)
        self.assertRegex(doctor.stdout, r"chip0 \(r1\) under exec")
        for chip in ("chip1", "chip3"):
            (self.chips / chip / "fault").write_text("too hot\n")
        self.wait_for_output(r"example/npu/r1 +2 +0 +2 .*\nexample/npu/r1-core +4 +0 +4 ", "node", "gpus")
        self.wait_for_output("no valid set", "job", "plan", self.job_file("pair", count=2))

    def test_a_kernel_driver_that_loads_late(self) -> None:
        self.submit("web", kind="service")
        self.assertEqual(self.output("web"), "chip0 at 100")
        self.agent.kill9()
        self.agent.kill_the_rest()
        hidden = self.chips.rename(self.chips.with_name("hidden"))
        self.agent.start()
        wait_for("absent chips", lambda: self.devices()["chip0"].get("State") == "absent")
        problems = self.agent.cli("health", ok=False).stdout
        self.assertEqual(problems.count("the kernel driver is not loaded"), 4, problems)
        hidden.rename(self.chips)
        wait_for("the chips", lambda: all(one["Healthy"] for one in self.devices().values()))
        self.agent.wait_processes("^sleep 3600", 1)

    def test_a_plugin_that_keeps_failing(self) -> None:
        plugin = Path(self.agent.data_dir, "plugins/drover-device-ring")
        plugin.unlink()
        plugin.write_text("#!/bin/sh\nexit 3\n")
        plugin.chmod(0o755)
        os.kill(next(one["PID"] for one in self.agent.get("/v1/plugins")["Plugins"] if one["Name"] == "ring"),
                signal.SIGKILL)
        self.wait_for_output("Plugin ring keeps failing", "health")


if __name__ == "__main__":
    unittest.main()
