#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A -dev agent on a host without Docker: docker jobs run, and the rules for docker also cover the oci driver."""
import contextlib
import socket
import unittest
from pathlib import Path
from typing import Any

from drover import Agent, ApiError, job, task, wait_for
from image_builder import redis_image
from image_registry import ImageRegistry

REDIS_JOB = """
job "example" {
  group "store" {
    task "server" {
      driver = "docker"
      config {
        image = "redis:3.2"
        ports = ["redis"]
      }
    }
    network {
      port "redis" { to = 6379 }
    }
  }
}
"""


def oci_job(**group: Any) -> dict[str, Any]:
    return dict(job("j", [task(driver="oci", Config={"image": "redis:3.2"})], count=0, **group))


class WithoutDocker(unittest.TestCase):
    agent: Agent

    @classmethod
    def setUpClass(cls) -> None:
        stack = contextlib.ExitStack()
        cls.addClassCleanup(stack.close)
        registry = stack.enter_context(ImageRegistry(password=False))
        registry.mirror()
        registry.push("library/redis:3.2", redis_image())
        config = f"""plugin "docker" {{
          config {{
            endpoint   = "unix://{registry.dir}/absent.sock"
            allow_caps = []
          }}
        }}"""
        cls.agent = stack.enter_context(Agent(config, dev=True, env=registry.env))
        wait_for("the driver", lambda: Agent.driver_healthy(cls.agent.get("/v1/nodes")[0], "docker"))

    def with_option(self, driver: str, option: str) -> str:
        text = REDIS_JOB.replace('"docker"', f'"{driver}"').replace("config {", "config {\n" + option)
        return str(self.agent.job_file(text))

    def test_a_docker_job_runs_unchanged(self) -> None:
        self.assertRegex(self.agent.log(), "==> No Docker daemon at .*absent.sock: the oci plugin runs")
        path = self.agent.job_file(REDIS_JOB)
        self.agent.cli("job", "run", "-detach", path)
        alloc = self.agent.get(f"/v1/allocation/{self.agent.wait_running('example', 1)[0]['ID']}")
        port = alloc["AllocatedResources"]["Shared"]["Ports"][0]

        def ping() -> bool:
            with socket.create_connection((port["HostIP"], port["Value"]), 5) as connection:
                connection.sendall(b"PING\r\n")
                return connection.recv(16) == b"+PONG\r\n"
        wait_for("Redis", ping)
        self.assertNotIn("+/-", self.agent.cli("job", "plan", path).stdout)

    def test_the_docker_plugins_restrictions_apply(self) -> None:
        greedy = task(driver="docker", Config={"image": "redis:3.2", "cap_add": ["${CAP}"]}, Env={"CAP": "chown"})
        self.agent.run_job(job("greedy", [greedy], "batch", ReschedulePolicy={"Attempts": 0}))
        self.assertIn("chown", str(self.agent.wait_status("greedy", "failed")[0]["TaskStates"]).lower())

    def test_daemon_options_are_rejected_by_name(self) -> None:
        for option, name in [('network_mode = "backend"', 'network_mode = "backend"'),
                             ('pid_mode = "container:${NOMAD_ALLOC_ID}"', "pid_mode"),
                             ('logging { type = "syslog" }', 'logging.type = "syslog"'),
                             ('volume_driver = "nfs"', 'volume_driver = "nfs"'),
                             ('mount {\ntarget = "/x"\nvolume_options {\n'
                              'driver_config { options = { o = "bind" } }\n}\n}',
                              "mount.volume_options.driver_config.options"),
                             ('storage_opt = { size = "1G" }', "storage_opt"),
                             ('volumes = ["/run/docker.sock:/s"]', "volumes")]:
            with self.subTest(option):
                done = self.agent.cli("job", "validate", self.with_option("oci", option), ok=False)
                self.assertEqual(done.returncode, 1)
                self.assertRegex(done.stdout + done.stderr, f"{name}.* needs a Docker daemon")
                done = self.agent.cli("job", "plan", self.with_option("docker", option), ok=False)
                self.assertIn(f"missing Docker daemon for {name.split()[0]}", done.stdout)
        for option in 'network_mode = "host"', 'network_mode = "${meta.mode}"', "network_aliases = []":
            self.agent.cli("job", "validate", self.with_option("oci", option))

    def test_a_namespace_that_disables_docker_disables_oci(self) -> None:
        drivers = {"DisabledTaskDrivers": ["docker"]}
        self.agent.put("/v1/namespace/team", {"Name": "team", "Capabilities": drivers})
        with self.assertRaisesRegex(ApiError, '"oci" is not allowed'):
            self.agent.run_job(oci_job() | {"Namespace": "team"})
        drivers["EnabledTaskDrivers"] = ["oci"]
        self.agent.put("/v1/namespace/team", {"Name": "team", "Capabilities": drivers})
        self.agent.run_job(oci_job() | {"Namespace": "team"})

    def test_the_example_registry_policy_covers_oci(self) -> None:
        policy = (Path(__file__).resolve().parents[2] / "examples/admission/allowed-registries.hcl").read_text()
        self.agent.put("/v1/sentinel/policy/images",
                       {"Name": "images", "EnforcementLevel": "hard-mandatory", "Policy": policy})
        self.addCleanup(self.agent.delete, "/v1/sentinel/policy/images")
        with self.assertRaisesRegex(ApiError, "not from an allowed registry"):
            self.agent.run_job(oci_job())

    def test_the_sidecar_of_an_oci_task_uses_oci(self) -> None:
        self.agent.run_job(oci_job(Networks=[{"Mode": "bridge"}],
                                   Services=[{"Name": "s", "PortLabel": "80", "Connect": {"SidecarService": {}}}]))
        tasks = self.agent.get("/v1/job/j")["TaskGroups"][0]["Tasks"]
        self.assertEqual([one["Driver"] for one in tasks], ["oci", "oci"])

    def test_an_unknown_docker_driver_is_rejected(self) -> None:
        config = 'data_dir = "/unused"\nclient {\n enabled = true\n docker_driver = "runc"\n}'
        path = self.agent.job_file(config, "bad.hcl")
        done = self.agent.cli("config", "validate", path, ok=False)
        self.assertIn('docker_driver: expected "docker" or "oci", found "runc"', done.stdout + done.stderr)


class DockerRestrictions(unittest.TestCase):
    """A configuration that predates the oci driver restricts it too."""

    def test_denylist(self) -> None:
        deny = 'client { options = { "driver.denylist" = "docker" } }\n'
        for extra, dev, expected in [("", False, "driver.denylist"), ("", True, "driver.denylist"),
                                     ('client { docker_driver = "oci" }', False, "'healthy'")]:
            with self.subTest(extra=extra, dev=dev), Agent(deny + extra, dev=dev) as agent:
                wait_for(expected, lambda: any(plugin["File"].endswith("-oci") and expected in str(plugin)
                                               for plugin in agent.get("/v1/plugins")["Plugins"]))

    def test_plugin_block(self) -> None:
        with Agent('plugin "docker" {\n config { allow_caps = ["kill"] }\n}') as agent:
            greedy = task(driver="oci", Config={"image": "127.0.0.1:1/absent:1", "cap_add": ["${CAP}"]},
                          Env={"CAP": "chown"})
            agent.run_job(job("greedy", [greedy], "batch", RestartPolicy={"Attempts": 0}))
            self.assertIn("chown", str(agent.wait_status("greedy", "failed")[0]["TaskStates"]).lower())


if __name__ == "__main__":
    unittest.main()
