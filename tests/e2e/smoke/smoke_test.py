# SPDX-License-Identifier: Apache-2.0
"""The main promises, on the shipped programs. Only the case for the exec driver needs privileges."""
import os
import signal
import subprocess
import unittest
from pathlib import Path
from typing import Any

from drover import Agent, job, task, wait_for
from require import BUILD, SOURCE, require_isolation
from servers import Server, agree, wait_voters

# Without a sandbox, the docker driver would find the machine's own daemon.
ONLY_PROCESS_DRIVERS = 'client {\n options = { "driver.allowlist" = "raw_exec,exec,script" }\n}\n'
COUNTER = 'i=0; while :; do i=$((i + 1)); echo $i; sleep 0.05; done'
GREETING = """
variable "driver" {}
job "greet" {
  type = "batch"
  task "t" {
    driver = var.driver
    template {
      destination = "local/text"
      data        = "hello {{ with nomadVar `nomad/jobs/greet` }}{{ .name }}{{ end }}"
    }
    config {
      command = "/bin/cat"
      args    = ["local/text"]
    }
  }
}
"""


def shell(script: str, **fields: Any) -> Any:
    return task(command="/bin/sh", args=("-c", script), **fields)


def output(agent: Agent, alloc: Any) -> str:
    return str(wait_for("the task's output", lambda: agent.cli("alloc", "logs", alloc["ID"], ok=False).stdout))


class Smoke(unittest.TestCase):
    def agent(self, **options: Any) -> Agent:
        agent = Agent(ONLY_PROCESS_DRIVERS, **options)
        agent.env["CONSUL_HTTP_ADDR"] = f"unix://{agent.dir}/no-consul.sock"
        self.addCleanup(agent.destroy)
        return agent

    def assert_still_counts(self, agent: Agent, alloc: Any) -> None:
        """A restart would repeat numbers, and lost output would leave a gap."""
        before = output(agent, alloc)
        wait_for("more output", lambda: len(output(agent, alloc)) > len(before))
        numbers = output(agent, alloc).split()
        self.assertEqual(numbers, [str(number + 1) for number in range(len(numbers))])
        self.assertEqual([(one["ID"], one["ClientStatus"]) for one in agent.allocs(alloc["JobID"])],
                         [(alloc["ID"], "running")])

    def assert_survives_kills(self, agent: Agent, counter: Any) -> None:
        agent.run_job(job("count", [counter]))
        alloc, = agent.wait_running("count", 1)
        agent.kill9()
        self.assert_still_counts(agent.start(), alloc)
        plugin = f"/drover-driver-{counter['Driver']} *$"
        pid, = agent.wait_processes(plugin, 1)
        os.kill(pid, signal.SIGKILL)
        wait_for("a new plugin process", lambda: set(agent.find_processes(plugin)) - {pid})
        self.assert_still_counts(agent, alloc)
        agent.stop_jobs()
        wait_for("the task's exit", lambda: not agent.find_processes("^/bin/sh"))


class Job(Smoke):
    def greet(self, driver: str) -> None:
        agent = self.agent().start()
        agent.cli("var", "put", "nomad/jobs/greet", "name=world")
        agent.cli("job", "run", "-var", f"driver={driver}", agent.job_file(GREETING))
        alloc, = agent.wait_status("greet", "complete")
        self.assertEqual(output(agent, alloc), "hello world")

    def test_a_job_file_runs(self) -> None:
        self.greet("raw_exec")

    def test_a_job_file_runs_isolated(self) -> None:
        require_isolation()
        self.greet("exec")


class Crashes(Smoke):
    def test_a_task_survives_its_agent_and_plugin(self) -> None:
        self.assert_survives_kills(self.agent().start(), shell(COUNTER))


class Sdk(Smoke):
    def test_a_driver_built_on_the_installed_sdk_runs_and_recovers_a_task(self) -> None:
        agent = self.agent()
        sdk, out = Path(agent.dir, "sdk"), Path(agent.dir, "out")
        subprocess.check_call(["cmake", "--install", BUILD, "--component", "plugin-sdk", "--prefix", sdk])
        subprocess.check_call(["cmake", "-S", f"{SOURCE}/examples/plugins", "-B", out, "-G", "Ninja",
                               f"-DCMAKE_PREFIX_PATH={sdk}",
                               f"-DCMAKE_RUNTIME_OUTPUT_DIRECTORY={agent.data_dir}/plugins"])
        subprocess.check_call(["cmake", "--build", out, "--target", "drover-driver-script"])
        with open(agent.config, "a", encoding="utf-8") as config:
            config.write('plugin "drover-driver-script" {}\n')
        self.assert_survives_kills(agent.start(), task(driver="script", Config={"script": COUNTER}))


class Gpus(Smoke):
    def test_each_gpu_has_one_owner_and_the_next_job_waits(self) -> None:
        machines = f"{SOURCE}/tests/e2e/gpu/machines"
        agent = self.agent(env={"LD_LIBRARY_PATH": f"{BUILD}/lib/drover/fake-nvml",
                                "DROVER_FAKE_GPUS": f"{machines}/eight-h200.txt",
                                "HWLOC_XMLFILE": f"{machines}/eight-gpus.xml"}).start()
        trainer = shell("echo $CUDA_VISIBLE_DEVICES; exec sleep 3600",
                        Resources={"CPU": 1, "MemoryMB": 16, "Devices": [{"Name": "nvidia/gpu", "Count": 4}]})

        def gpus(name: str) -> set[str]:
            return set(output(agent, agent.wait_running(name, 1)[0]).strip().split(","))

        for name in "ab":
            agent.run_job(job(name, [trainer]))
        first = gpus("a")
        self.assertEqual((len(first), len(first | gpus("b"))), (4, 8))
        agent.run_job(job("c", [trainer]))
        wait_for("c to block", lambda: any(one["Status"] == "blocked" for one in agent.get("/v1/job/c/evaluations")))
        agent.cli("job", "stop", "-detach", "a")
        self.assertEqual(gpus("c"), first)


class Failover(Smoke):
    def test_tasks_and_scheduling_outlive_the_leader(self) -> None:
        servers = [Server(name) for name in "abc"]
        for server in servers:
            self.addCleanup(server.destroy)
            server.expect(3, servers)
            server.start(ready=False)
        wait_voters(servers, 3)
        client = self.agent(server=False, servers=[server.rpc_address for server in servers]).start()
        client.run_job(job("before", [shell(COUNTER)]))
        alloc, = client.wait_running("before", 1)
        leader = agree(servers)
        leader.kill9()
        agree([server for server in servers if server is not leader]).run_job(job("after", [task()]))
        client.wait_running("after", 1)
        self.assert_still_counts(client, alloc)


if __name__ == "__main__":
    os.umask(0o022)  # the agent refuses a plugin that its group can write to
    unittest.main(verbosity=2)
