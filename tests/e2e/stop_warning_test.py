# SPDX-License-Identifier: Apache-2.0
"""A group's `warning` signal reaches the child of a task's shell, with each driver that runs processes."""
import pathlib
import unittest
from typing import Any

from dockerd import IMAGE, Dockerd, missing
from drover import Agent, job, task, wait_for
from image_builder import busybox_image
from require import require

HOUR = 3600 * 10**9
SCRIPT = """trap : USR1
sh -c 'trap "echo checkpoint" USR1; echo ready; while :; do sleep 0.1; done'
echo the child ended"""
SHELL = {"command": "/bin/sh", "args": ["-c", SCRIPT]}
WARNING = {"Signal": "SIGUSR1", "Before": HOUR}


def script_task(driver: str, cpu: int = 1, **config: Any) -> Any:
    return task(driver, driver, Config=SHELL | config, KillSignal="SIGKILL", Resources={"CPU": cpu, "MemoryMB": 64})


class StopWarning(unittest.TestCase):
    def start(self, config: str) -> None:
        self.agent = Agent(config)
        self.addCleanup(self.agent.destroy)
        self.agent.start()

    def wait_output(self, alloc: Any, name: str, text: str) -> None:
        wait_for(f"{name} to print {text!r}", lambda: text in "".join(
            pathlib.Path(path).read_text() for path in self.agent.log_files(alloc["ID"], name)))

    def test_it_precedes_the_time_limit_also_after_an_agent_restart(self) -> None:
        require(not missing(), str(missing()))
        docker: Any = self.enterContext(Dockerd())
        self.start(f'plugin "docker" {{\nconfig {{\nendpoint = "unix://{docker.socket}"\n}}\n}}')
        image = pathlib.Path(self.agent.dir, "shell.image")
        image.write_bytes(busybox_image().archive("shell:1"))
        copy = task("copy", command="/bin/sh", Lifecycle={"Hook": "prestart"},
                    args=("-c", f"mkdir -p ../oci/local; cp {image} ../oci/local"))
        tasks = [script_task("raw_exec"), script_task("exec"), script_task("docker", image=IMAGE, network_mode="none"),
                 script_task("oci", image="shell:1", load="shell.image", network_mode="none")]
        self.agent.run_job(job("limited", [copy, *tasks], "batch", MaxRunDuration=2 * HOUR, Warning=WARNING))
        alloc, = self.agent.wait_running("limited", 1)
        wait_for("all tasks", lambda: all(
            self.agent.allocs("limited")[0]["TaskStates"][each["Name"]]["State"] == "running" for each in tasks))
        for each in tasks:
            self.wait_output(alloc, each["Name"], "ready")
        self.agent.kill9()
        self.agent.start()

        # Shorten the limit, so that the warning falls due just after the last task has started.
        states = self.agent.allocs("limited")[0]["TaskStates"].values()
        starts = [event["Time"] for state in states for event in state["Events"] if event["Type"] == "Started"]
        limit = HOUR + max(starts) - min(starts) + 10**8
        self.agent.run_job(job("limited", [copy, *tasks], "batch", MaxRunDuration=limit, Warning=WARNING))
        for each in tasks:
            self.wait_output(alloc, each["Name"], "checkpoint")

    def test_it_delays_a_preemption_only_for_the_urgent_stop_timeout(self) -> None:
        self.start('client { urgent_stop_timeout = "3s" }')
        self.agent.cli("operator", "scheduler", "set-config", "-preempt-batch-scheduler=true")
        self.agent.run_job(job("low", [script_task("raw_exec", 60_000)], "batch", Warning=WARNING))
        victim, = self.agent.wait_running("low", 1)
        self.wait_output(victim, "raw_exec", "ready")
        self.agent.run_job(job("high", [script_task("raw_exec", 60_000)], "batch") | {"Priority": 90})
        self.agent.wait_running("high", 1)
        self.wait_output(victim, "raw_exec", "checkpoint")


if __name__ == "__main__":
    unittest.main(verbosity=2)
