# SPDX-License-Identifier: Apache-2.0
"""Treats the microvm driver as a third party's plugin: builds it against the installed SDK, checks it with
`drover plugin check`, and runs it under Nomad."""
import json
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import microvm
from drover import BUILD, DROVER, wait_for
from image_builder import busybox_image
from image_registry import ImageRegistry
from linkage import libraries_beyond_glibc
from nomad_cluster import NomadCluster
from toolchain import compiler_options

SOURCE = Path(__file__).resolve().parents[2]
PLUGIN = Path(BUILD, "lib/drover/plugins/drover-driver-microvm")
JOB = """
job "vm" {
  type = "batch"
  reschedule { attempts = 0 }
  group "g" {
    restart { attempts = 0 }
    task "t" {
      driver = "microvm"
      config {
        rootfs  = "%s"
        command = "sh"
        args    = ["-c", "cat /local/text; echo $NOMAD_TASK_NAME; exit 3"]
      }
      template {
        data        = "hello from "
        destination = "local/text"
      }
    }
  }
}
"""


class PluginTest(unittest.TestCase):
    def setUp(self) -> None:
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def check(self, plugin: Path, *flags: str) -> dict[str, str]:
        """Runs `plugin check` with the example's configuration, and returns the result of each check."""
        with ImageRegistry(password=False) as registry:
            text = (SOURCE / "examples/plugin-check/microvm.hcl").read_text()
            text = text.replace("/vmlinuz", microvm.kernel())
            (self.dir / "check.hcl").write_text(text.replace("busybox:1.36", registry.push("shell:1", busybox_image())))
            command = [DROVER, "plugin", "check", "-json", "-config", f"{self.dir}/check.hcl", *flags, str(plugin)]
            done = subprocess.run(command, capture_output=True, text=True, check=False,
                                  env=os.environ | registry.env)
        self.assertIn(done.returncode, (0, 1), done.stderr)
        checks = json.loads(done.stdout)["Checks"]
        self.assertEqual([check for check in checks if check["Result"] not in ("pass", "skip")], [])
        return {check["Name"]: check["Result"] for check in checks}


class PluginCheck(PluginTest):
    def test_passes(self) -> None:
        results = self.check(PLUGIN)
        for name in ("recover/exit-code", "task/exec-streaming", "runtime/fs-isolation", "runtime/memory-limit",
                     "runtime/environment", "runtime/signals", "isolation/privileges", "isolation/exec"):
            self.assertEqual(results[name], "pass", name)


class Standalone(PluginTest):
    def test_builds_from_the_installed_sdk_alone(self) -> None:
        copy = shutil.copytree(SOURCE / "drivers/microvm", self.dir / "source/drivers/microvm")
        prefix, out = self.dir / "prefix", self.dir / "out"
        for args in (["--install", BUILD, "--prefix", prefix, "--component", "plugin-sdk"],
                     ["-G", "Ninja", "-S", copy / "standalone", "-B", out, f"-DCMAKE_PREFIX_PATH={prefix}",
                      *compiler_options(), "-DCMAKE_UNITY_BUILD=ON", "-DCMAKE_UNITY_BUILD_BATCH_SIZE=0"],
                     ["--build", out, "-j2"]):
            done = subprocess.run(["cmake", *map(str, args)], capture_output=True, text=True, check=False)
            self.assertEqual(done.returncode, 0, done.stdout[-4000:] + done.stderr[-4000:])
        self.assertIn("libssl", libraries_beyond_glibc(out / PLUGIN.name), "libcurl's OpenSSL is not shared")
        self.assertEqual(self.check(out / PLUGIN.name, "-run", "driver/exit-code"), {"driver/exit-code": "pass"})


class UnderNomad(PluginTest):
    @staticmethod
    def remove_shared_cgroups() -> None:
        """Removes the parents of the SDK's tasks, which Nomad does not know. This fails if a task is left in one."""
        for pattern in ("drover/shims", "*/drover/shims", "drover", "*/drover"):
            for group in Path("/sys/fs/cgroup").glob(pattern):
                if group.exists():  # some controllers are links to others
                    group.rmdir()

    def test_runs_a_task(self) -> None:
        self.addCleanup(self.remove_shared_cgroups)
        rootfs = microvm.write_rootfs(self.dir / "root.img")
        (self.dir / "plugins").mkdir()
        shutil.copy(PLUGIN, self.dir / "plugins")
        settings = f'{microvm.settings(str(self.dir))}state_dir = "{self.dir}/state"\n'
        config = f'plugin_dir = "{self.dir}/plugins"\n{microvm.plugin_block(settings, PLUGIN.name)}'
        with NomadCluster(drivers="microvm", config=config) as cluster:
            cluster.run(JOB % rootfs)
            alloc, = cluster.api.wait_status("vm", "failed", seconds=microvm.BOOT_SECONDS)
            events = alloc["TaskStates"]["t"]["Events"]
            self.assertEqual([event["ExitCode"] for event in events if event["Type"] == "Terminated"], [3], events)
            self.assertEqual(cluster.api.cli("alloc", "logs", alloc["ID"]).stdout, "hello from t\n")
            cluster.api.cli("job", "stop", "-purge", "-detach", "vm")
            wait_for("the VM's files to be removed", lambda: not list(self.dir.glob("state/.microvm/vms/*")))


if __name__ == "__main__":
    unittest.main(verbosity=2)
