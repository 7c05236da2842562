# SPDX-License-Identifier: Apache-2.0
"""A docker or oci task is not placed on a node whose plugin would refuse it."""
import subprocess
import unittest
from typing import Any

import dockerd
from drover import Agent, job, task, wait_for
from image_node import ImageJob
from require import require

SETTINGS = """
allow_caps = ["CAP_NET_RAW", "chown"]
allow_runtimes = ["nvidia"]
pids_limit = 100
allowed_modes {
  pid = ["host"]
  network = []
}
"""
BIND = {"type": "bind", "source": "local", "target": "/x"}
Cases = list[tuple[dict[str, Any], str]]
# Options with the setting that refuses them. An empty setting means that the task is placed.
SHARED: Cases = [
    ({"privileged": False, "cap_add": ["NET_RAW", "cap_chown"], "pid_mode": "host", "ipc_mode": "private"}, ""),
    ({"pids_limit": 100, "network_mode": "none", "volumes": ["local/x:/x", "../alloc:/y"], "mount": [BIND]}, ""),
    ({"cap_add": ["${meta.cap}"], "volumes": ["/${NOMAD_ALLOC_ID}:/x"], "privileged": "${meta.trusted}"}, ""),
    ({"privileged": True}, "allow_privileged"),
    ({"cap_add": ["chown", "sys_admin"]}, "allow_caps"),
    ({"cap_add": ["all"]}, "allow_caps"),
    ({"ipc_mode": "host"}, "allowed_modes.ipc"),
    ({"uts_mode": "host"}, "allowed_modes.uts"),
    ({"userns_mode": "host"}, "allowed_modes.userns"),
    ({"network_mode": "host"}, "allowed_modes.network"),
    ({"runtime": "runc"}, "allow_runtimes"),
    ({"pids_limit": 101}, "pids_limit"),
    ({"volumes": ["/srv:/x"]}, "volumes.enabled"),
    ({"volumes": ["..:/x"]}, "volumes.enabled"),
    ({"volumes": ["local:/x:ro,rshared"]}, "volumes.enabled"),
    ({"mounts": [BIND | {"source": "/srv"}]}, "volumes.enabled"),
    ({"mount": [BIND | {"bind_options": [{"propagation": "shared"}]}]}, "volumes.enabled"),
]
# Options with the setting of the oci plugin and of the docker plugin that refuses them.
DIFFERENT: list[tuple[dict[str, Any], str, str]] = [
    ({"devices": [{"host_path": "/dev/full"}]}, "allowed_modes.devices", ""),
    ({"security_opt": ["seccomp=unconfined"]}, "allowed_modes.security_opt", ""),
    ({"security_opt": ["no-new-privileges:true"], "oom_score_adj": 0, "init": True}, "", ""),
    ({"oom_score_adj": -1}, "allow_privileged", ""),
    ({"mount": [{"source": "data", "target": "/x"}]}, "", "volumes.enabled"),
    ({"volume_driver": "local", "volumes": ["data:/x"]}, "", "volumes.enabled"),
]


def refusal(agent: Agent, driver: str, options: dict[str, Any], **group: Any) -> str:
    """Returns why the task cannot be placed, or an empty string."""
    spec = job("j", [task(driver=driver, Config={"image": "app"} | options)], **group)
    failed = agent.put("/v1/job/j/plan", {"Job": spec})["FailedTGAllocs"]
    return " ".join(failed["g"]["ConstraintFiltered"] or ["no capacity"]) if failed else ""


class Placement(unittest.TestCase):
    def start(self, config: str) -> Agent:
        agent: Agent = self.enterContext(Agent(config))
        wait_for("the driver", lambda: any(Agent.driver_healthy(node, "docker") for node in agent.get("/v1/nodes")))
        return agent

    def check(self, agent: Agent, driver: str, cases: Cases) -> None:
        for options, setting in cases:
            with self.subTest(driver, **options):
                self.assertRegex(refusal(agent, driver, options), rf"\(see its {setting}\)$" if setting else "^$")

    def test_the_oci_plugin(self) -> None:
        subprocess.run(["ip", "address", "add", "2001:db8::1/64", "dev", "lo"], check=True)
        self.addCleanup(subprocess.check_call, ["ip", "address", "delete", "2001:db8::1/64", "dev", "lo"])
        agent = self.start('client {\n docker_driver = "oci"\n host_network "six" { cidr = "2001:db8::/64" }\n}\n'
                           f'plugin "docker" {{\n config {{{SETTINGS}}}\n}}')
        for driver in ("docker", "oci"):
            self.check(agent, driver, SHARED + [(options, oci) for options, oci, _ in DIFFERENT])

        network = {"DynamicPorts": [{"Label": "p", "HostNetwork": "six"}]}
        self.assertIn("bridge_subnet_ipv6", refusal(agent, "docker", {"ports": ["p"]}, Networks=[network]))
        self.assertEqual(refusal(agent, "docker", {}, Networks=[network]), "")

    def test_the_docker_plugin(self) -> None:
        require(not dockerd.missing(), str(dockerd.missing()))
        daemon = self.enterContext(dockerd.Dockerd())
        agent = self.start(f'plugin "docker" {{\n config {{{SETTINGS}endpoint = "unix://{daemon.socket}"\n}}\n}}')
        self.check(agent, "docker", SHARED + [(options, docker) for options, _, docker in DIFFERENT])

    def test_the_oci_plugin_reports_dockers_attributes(self) -> None:
        agent = self.start('client { docker_driver = "oci" }')
        config = {"image": "app", "dns_servers": ["${attr.driver.docker.version}"]}
        self.assertIn('This node has no "attr.driver.docker.version"',
                      ImageJob(agent, task(driver="docker", Config=config)).failure())
        attributes = agent.get(f"/v1/node/{agent.get('/v1/nodes')[0]['ID']}")["Attributes"]
        self.assertEqual(attributes["driver.docker.bridge_ip"], "172.26.80.1")
        self.assertEqual(attributes["driver.docker.os_type"], "linux")


if __name__ == "__main__":
    unittest.main(verbosity=2)
