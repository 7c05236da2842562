# SPDX-License-Identifier: Apache-2.0
"""A cluster from `cluster init` with two clients, whose exec tasks see the frameworks and simulated GPUs."""
import os
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any

from drover import wait_for
from recommended_cluster import RecommendedCluster
from require import SOURCE, require

EXAMPLES = Path(SOURCE, "examples")
PROGRAMS = Path(SOURCE, "build/frameworks").resolve()
NAMESPACE = "team"
PATIENCE = 300  # seconds; these programs start slowly on a busy machine


class FrameworkTest(unittest.TestCase):
    """Shares the cluster among the cases of a class. Jobs run in a `baseline` namespace."""
    cluster: Any
    server: Any
    shared: Path  # the host volume "shared" of both clients

    @classmethod
    def setUpClass(cls) -> None:
        require((PROGRAMS / "installed").exists(),
                "the frameworks are not installed (run tests/e2e/frameworks/install)")
        cls.shared = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.cluster = RecommendedCluster(servers=1, clients=2)
        cls.addClassCleanup(cls.cluster.destroy)
        cls.server, = cls.cluster.servers
        visible = ("/bin", "/etc", "/lib", "/lib64", "/sbin", "/usr", "/var/lib/opt", str(PROGRAMS))
        chroot_env = "".join(f'"{path}" = "{path}"\n' for path in visible)
        hosts = "".join(f"{agent.ip} {agent.name}\n" for agent in cls.cluster.agents)
        for agent in cls.cluster.agents:
            agent.add_config(f"client {{\nchroot_env {{\n{chroot_env}}}\n}}")
            agent.add_config(f'client {{\nhost_volume "shared" {{ path = "{cls.shared}" }}\n}}')
            root = agent.machine.root
            (root / "etc/nsswitch.conf").write_text("hosts: files\n")
            (root / "etc/hosts").write_text("127.0.0.1 localhost\n" + hosts)
            (root / "bin").mkdir()
            for program in (*PROGRAMS.glob("env/bin/*"), Path("/var/lib/opt/bin/drover")):
                (root / "bin" / program.name).symlink_to(program)
            agent.machine.ok(f"mount --bind {root}/bin /usr/local/bin")
        cls.cluster.form("-isolation baseline")
        for client in cls.cluster.clients:  # `cluster join` passes only PATH to the agent
            gpus = client.machine.root / "gpus"
            gpus.write_text("".join(f"gpu uuid=GPU-{client.ip}-{i} name=T4 bus={i + 1} minor={i} mib=1024 used_mib=0\n"
                                    for i in (0, 1)))
            client.stop()
            client.start(env={"LD_LIBRARY_PATH": "/var/lib/opt/lib/drover/fake-nvml", "DROVER_FAKE_GPUS": str(gpus)})
        cls.server.cli("namespace", "apply", NAMESPACE)
        wait_for("the GPUs", lambda: all(cls.server.get(f"/v1/node/{node['ID']}")["NodeResources"]["Devices"]
                                         for node in cls.server.get("/v1/nodes")))

    @classmethod
    def token(cls, name: str, rules: str, namespace: str = NAMESPACE) -> str:
        cls.server.put(f"/v1/acl/policy/{name}", {"Name": name, "Rules": f'namespace "{namespace}" {{ {rules} }}'})
        return str(cls.server.put("/v1/acl/token", {"Name": name, "Type": "client", "Policies": [name]})["SecretID"])

    @classmethod
    def register(cls, text: str, **variables: object) -> None:
        flags = [f"-var={name}={value}" for name, value in variables.items()]
        cls.server.cli("job", "run", "-detach", f"-namespace={NAMESPACE}", *flags, "-", stdin=text)

    def get(self, path: str) -> Any:
        return self.server.get(f"{path}{'&' if '?' in path else '?'}namespace={NAMESPACE}")

    def logs(self, job_prefix: str, *flags: str) -> str:
        return "".join(self.server.cli("alloc", "logs", f"-namespace={NAMESPACE}", *flags, alloc["ID"], ok=False).stdout
                       for alloc in self.get("/v1/allocations") if alloc["JobID"].startswith(job_prefix))

    @staticmethod
    def run_here(*command: object, **env: str) -> None:
        subprocess.run(list(map(str, command)), env={"PATH": f"{PROGRAMS}/env/bin:{os.environ['PATH']}", **env},
                       check=True)
