# SPDX-License-Identifier: Apache-2.0
"""An oci task with a published port, through kills during its start and a reboot, under drover and the real Nomad."""
import os
import shutil
import signal
import subprocess
import tempfile
import unittest
import urllib.request
import uuid
from pathlib import Path
from typing import Any

from drover import BUILD, Agent, job, task, wait_for
from image_builder import busybox_image, file
from image_registry import AUTH, ImageRegistry
from nomad_cluster import NomadCluster

PLUGIN = "drover-driver-oci"


class Recovery(unittest.TestCase):
    agent: Any
    bundles: Path

    def setUp(self) -> None:
        self.registry = self.enterContext(ImageRegistry())
        self.image = self.registry.push("web:1", busybox_image().extend(
            file("www/index.html", "hello"), Cmd=["httpd", "-f", "-h", "/www"], StopSignal="SIGKILL"))
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def start_drover(self) -> None:
        (self.dir / "boot").write_text(f"{uuid.uuid4()}\n")
        env = self.registry.env | {"DROVER_BOOT_ID_FILE": f"{self.dir}/boot"}
        self.agent = self.enterContext(Agent(env=env))
        self.bundles = Path(self.agent.data_dir, "client/tasks/.oci")

    def submit(self) -> None:
        self.name = uuid.uuid4().hex
        services = [{"Name": f"{mode}-{self.name}", "Provider": "nomad", "PortLabel": "http", "AddressMode": mode}
                    for mode in ("host", "driver")]
        web = task(driver="oci", Config={"image": self.image, "auth": [AUTH], "ports": ["http"]},
                   Services=services)
        self.agent.run_job(job(self.name, [web], Networks=[{"DynamicPorts": [{"Label": "http", "To": 80}]}],
                               RestartPolicy={"Attempts": 9, "Mode": "fail", "Interval": 10**11, "Delay": 10**8}))

    def check_serves(self) -> None:
        def fetch(mode: str) -> bool:
            return [b"hello"] == [urllib.request.urlopen("http://{Address}:{Port}".format(**service), timeout=2).read()
                                  for service in self.agent.get(f"/v1/service/{mode}-{self.name}")]
        wait_for("the published port", lambda: fetch("host"), every=0.1)
        wait_for("the task's own address", lambda: fetch("driver"), every=0.1)
        self.agent.wait_processes("^httpd", 1)
        self.assertEqual(len(list(self.bundles.iterdir())), 1)

    def check_stops(self) -> None:
        self.agent.delete(f"/v1/job/{self.name}")
        wait_for("no bundle", lambda: not list(self.bundles.iterdir()))
        self.assertEqual(self.agent.find_processes("^httpd"), [])
        self.assertNotIn(str(self.bundles), Path("/proc/self/mounts").read_text())
        wait_for("no interface", lambda: not subprocess.check_output(["ip", "link", "show", "master", "drover0"]))

    def plugin_pid(self) -> int:
        return int(wait_for("the plugin", lambda: [
            plugin["PID"] for plugin in self.agent.get("/v1/plugins")["Plugins"]
            if plugin["Name"] == "oci" and plugin["State"] == "healthy"])[0])

    def test_kills_during_a_start(self) -> None:
        self.start_drover()
        for step in ("record", "rootfs", "state"):  # during the pull, the network's setup, and runc
            for with_agent in (False, True):
                plugin = self.plugin_pid()
                self.submit()
                wait_for(step, lambda: list(self.bundles.glob(f"*/{step}")), every=0.0005)
                os.kill(plugin, signal.SIGKILL)
                if with_agent:
                    self.agent.kill9()
                    self.agent.start()
                self.check_serves()
                self.check_stops()
        self.agent.wait_nothing_left()

    def test_reboot_without_the_registry(self) -> None:
        self.start_drover()
        self.submit()
        self.check_serves()
        self.registry.stop()
        self.agent.kill9()
        self.agent.kill_the_rest()
        for mount in reversed(self.agent.mounts()):
            subprocess.run(["umount", "-l", mount], check=True)
        subprocess.run(["ip", "link", "delete", "drover0"], check=True)
        next(self.bundles.glob("*/record")).write_text("")  # it was never synced
        (self.dir / "boot").write_text(f"{uuid.uuid4()}\n")
        self.agent.start()
        self.check_serves()
        self.check_stops()

    def test_under_nomad(self) -> None:
        (self.dir / "plugins").mkdir()
        shutil.copy(f"{BUILD}/lib/drover/plugins/{PLUGIN}", self.dir / "plugins")
        cluster = NomadCluster(drivers="oci", config=f'plugin_dir = "{self.dir}/plugins"')
        self.agent, = cluster.clients
        self.agent.env.update(self.registry.env, DROVER_CGROUP_PARENT=self.agent.cgroup)
        self.agent.add_config(f'plugin "{PLUGIN}" {{\nconfig {{ state_dir = "{self.agent.dir}/state" }}\n}}')
        self.bundles = Path(self.agent.dir, "state/.oci")
        self.enterContext(cluster)
        self.submit()
        self.check_serves()
        pids = self.agent.wait_processes("^httpd", 1)
        self.agent.kill9()
        for plugin in self.agent.wait_processes(PLUGIN, 1):
            os.kill(plugin, signal.SIGKILL)
        self.agent.start_nomad()
        command = ["alloc", "exec", "-i=false", cluster.api.allocs(self.name)[0]["ID"], "cat", "/www/index.html"]
        wait_for("a command", lambda: self.agent.cli(*command, ok=False).stdout == "hello", every=0.5)
        self.assertEqual(self.agent.find_processes("^httpd"), pids)
        self.check_stops()


if __name__ == "__main__":
    unittest.main(verbosity=2)
