# SPDX-License-Identifier: Apache-2.0
"""`drover plugin check` over each bundled driver: every check that applies passes, and nothing is left. docker, oci and
qemu are tried with the configurations of examples/plugin-check.
"""
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
sys.path.insert(0, os.path.join(ROOT, "tests", "support"))
import driver_guest  # noqa: E402
import guest  # noqa: E402
from dockerd import Dockerd, missing  # noqa: E402
from drover import BUILD, DROVER  # noqa: E402
from image_builder import busybox_image  # noqa: E402
from image_registry import ImageRegistry  # noqa: E402
from require import require  # noqa: E402

# The runtime checks that each driver skips, because it does not declare the capability or cannot run the probe.
WITHOUT_ISOLATION = {"fs-isolation", "mount-writable", "mount-read-only", "devices", "dns"}
WITHOUT_PROBE = WITHOUT_ISOLATION | {"environment", "stdout", "stderr", "user", "directories", "signals", "stop-signal",
                                     "grace-period", "plugin-environment", "arguments"}
SKIPPED = {"docker": {"dynamic-user"},
           "exec": {"dynamic-user", "create-network"},
           "java": {"dynamic-user", "create-network"} | WITHOUT_PROBE,
           "oci": {"dynamic-user", "create-network"},
           "qemu": {"dynamic-user", "create-network", "exec"} | WITHOUT_PROBE,
           "raw_exec": {"dynamic-user", "create-network"} | WITHOUT_ISOLATION}
# The isolation checks that each driver skips: of a level that it does not declare, or that need the probe.
ASK_THE_TASK = {"paths", "neighbors", "devices", "kernel", "writes"}
ASK_EXEC = {"exec", "commands"}
NOT_ISOLATED = {"docker": {"network", "writes"},
                "java": ASK_THE_TASK,
                "qemu": ASK_THE_TASK | ASK_EXEC | {"processes"},
                "raw_exec": ASK_THE_TASK | ASK_EXEC | {"privileges", "root-user", "environment", "processes",
                                                       "resources", "network"}}


class BundledDrivers(unittest.TestCase):
    def passes(self, driver, *args):
        plugin = os.path.join(BUILD, "lib/drover/plugins/drover-driver-" + driver)
        done = subprocess.run([DROVER, "plugin", "check", "-json", *args, plugin], capture_output=True, text=True,
                              timeout=400, check=False)
        self.assertIn(done.returncode, (0, 1), done.stderr)
        report = json.loads(done.stdout)
        self.assertEqual(report["Plugin"]["Name"], driver)
        expected = {"runtime/" + name: "skip" for name in SKIPPED[driver]}
        expected |= {"isolation/" + name: "skip" for name in NOT_ISOLATED.get(driver, ())}
        expected |= {c["Name"]: "skip" for c in report["Checks"] if c["Name"].startswith("outside/")}
        self.assertEqual([c for c in report["Checks"] if c["Result"] != expected.get(c["Name"], "pass")], [])
        self.assertGreater(len(report["Checks"]), 30)
        self.assertEqual(done.returncode, 0)

    def config(self, driver, old, new):
        """The example for a driver, with what is elsewhere here."""
        with open(os.path.join(ROOT, "examples", "plugin-check", driver + ".hcl")) as f:
            text = f.read()
        self.assertIn(old, text)
        file = tempfile.NamedTemporaryFile("w", suffix=".hcl")
        self.addCleanup(file.close)
        file.write(text.replace(old, new))
        file.flush()
        return file.name

    def needs(self, reason):
        require(not reason, reason)

    def test_raw_exec(self):
        self.passes("raw_exec")

    def test_exec(self):
        self.passes("exec")

    def test_java(self):
        self.needs(None if shutil.which("java") else "needs java (Debian: default-jre-headless)")
        self.passes("java")

    def test_docker(self):
        self.needs(missing())
        with Dockerd() as daemon:
            daemon.import_image("busybox:1.36")
            self.passes("docker", "-config", self.config("docker", "/var/run/docker.sock", daemon.socket))
            self.assertEqual(daemon.containers(), [])

    def test_docker_task_with_its_own_network_mode(self) -> None:
        self.needs(missing())
        with Dockerd() as daemon:
            daemon.import_image("busybox:1.36")
            config = pathlib.Path(self.config("docker", "/var/run/docker.sock", daemon.socket))
            config.write_text(config.read_text().replace('["3600"]', '["3600"]\nnetwork_mode = "none"'))
            plugin = os.path.join(BUILD, "lib/drover/plugins/drover-driver-docker")
            done = subprocess.run([DROVER, "plugin", "check", "-run", "runtime/network", "-config", config, plugin],
                                  capture_output=True, text=True, check=False)
            self.assertRegex(done.stdout, r"^skip  runtime/network .*network_mode overrides")

    def test_oci(self) -> None:
        with ImageRegistry(password=False) as registry, mock.patch.dict(os.environ, registry.env):
            image = registry.push("busybox:1.36", busybox_image())
            self.passes("oci", "-config", self.config("oci", "busybox:1.36", image))

    def test_qemu(self):
        try:
            kernel, _ = driver_guest.make(os.path.join(BUILD, "driver-guest"))
        except guest.Missing as reason:
            self.needs(str(reason))
        def sockets():
            return os.listdir("/run/drover-qemu") if os.path.exists("/run/drover-qemu") else []
        before = sockets()  # of others
        with tempfile.TemporaryDirectory() as images:  # readable by the user that runtime/user asks for
            os.chmod(images, 0o755)
            for name in ("vmlinuz", "initrd", "disk.img"):
                os.chmod(shutil.copy(os.path.join(os.path.dirname(kernel), name), images), 0o644)
            self.passes("qemu", "-config", self.config("qemu", "/srv/images", images))
        self.assertEqual(set(sockets()) - set(before), set(), "directories of sockets are left")


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    unittest.main(verbosity=2)
