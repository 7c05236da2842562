# SPDX-License-Identifier: Apache-2.0
"""A task's mount of a host directory has the restrictions of the host's mount, whether or not it is read-only."""
import subprocess
import tempfile
import unittest
import uuid
from pathlib import Path
from typing import Any

from dockerd import IMAGE, Dockerd, missing
from drover import Agent, job, task, wait_for
from image_builder import busybox_image
from require import require

RESTRICTIONS = {"nosuid", "nodev", "noexec"}
IMAGES = {"docker": {"image": IMAGE, "network_mode": "none"},
          "oci": {"image": "shell:1", "load": "shell.image", "network_mode": "none"}}
CONFIG = """
client {{
  host_volume "data" {{ path = "{data}" }}
}}
plugin "oci" {{
  config {{
    volumes {{ enabled = true }}
  }}
}}
plugin "docker" {{
  config {{
    endpoint = "unix://{socket}"
    volumes {{ enabled = true }}
  }}
}}"""


class MountCase(unittest.TestCase):
    daemon_prefix: list[str] = []
    agent: Any
    data: Path
    archive: Path

    @classmethod
    def mount(cls, path: Path, options: str) -> Path:
        path.mkdir(exist_ok=True)
        subprocess.run(["mount", "-t", "tmpfs", "-o", options, "disk", path], check=True)
        cls.addClassCleanup(lambda: subprocess.run(["umount", "-l", path], check=False))
        return path

    @classmethod
    def setUpClass(cls) -> None:
        require(not missing(), str(missing()))
        top = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.archive = top / "shell.image"
        cls.archive.write_bytes(busybox_image().archive("shell:1"))
        cls.data = cls.mount(top / "data", "nosuid,nodev,noexec,shared")
        cls.mount(cls.data / "below", "exec")
        data_dir = cls.mount(top / "var", "noexec")  # as on a hardened host
        daemon: Any = Dockerd()
        daemon.enter = cls.daemon_prefix
        cls.enterClassContext(daemon)
        config = CONFIG.format(data=cls.data, socket=daemon.socket)
        cls.agent = cls.enterClassContext(Agent(config, data_dir=str(data_dir)))

    def run_script(self, driver: str, script: str, **config: Any) -> tuple[str, str]:
        """Runs a task that has the volume at /ro and /rw. Returns its output and its events."""
        name = uuid.uuid4().hex
        config |= IMAGES.get(driver, {})
        copy = task("copy", command="/bin/sh", Lifecycle={"Hook": "prestart"},
                    args=("-c", f"mkdir -p ../t/local; cp {self.archive} ../t/local"))
        main = task(driver=driver, Config={"command": "/bin/sh", "args": ["-ec", f"{script}; echo end"], **config},
                    Resources={"CPU": 1000, "MemoryMB": 64},
                    VolumeMounts=[{"Volume": "v", "Destination": "/ro", "ReadOnly": True},
                                  {"Volume": "v", "Destination": "/rw"}])
        self.agent.run_job(job(name, [copy, main] if driver == "oci" else [main], "batch",
                               RestartPolicy={"Attempts": 0, "Mode": "fail"},
                               Volumes={"v": {"Name": "v", "Type": "host", "Source": "data"}}))
        alloc, = self.agent.wait_status(name, "complete")

        def output() -> str:
            return "".join(Path(path).read_text() for path in self.agent.log_files(alloc["ID"], "t"))
        wait_for("the output", lambda: output().endswith("end\n"))
        return output(), "\n".join(event["DisplayMessage"] for event in alloc["TaskStates"]["t"]["Events"])

    def mount_flags(self, driver: str, **config: Any) -> tuple[dict[str, set[str]], str]:
        """Returns the flags of the task's mounts by path, and its events."""
        output, events = self.run_script(driver, "cat /proc/mounts", **config)
        mounts = [line.split() for line in output.splitlines()[:-1]]
        return {fields[1]: set(fields[3].split(",")) & {"ro", *RESTRICTIONS} for fields in mounts}, events


class Drivers(MountCase):
    def test_every_kind_of_bind_mount_keeps_them(self) -> None:
        binds: Any = {"volumes": [f"{self.data}:/bind:ro,rslave"],
                      "mount": [{"type": "bind", "source": str(self.data), "target": "/mount", "readonly": True}]}
        for driver, config in {"exec": {}, "oci": binds, "docker": binds}.items():
            with self.subTest(driver):
                flags, events = self.mount_flags(driver, **config)
                self.assertEqual((flags["/rw"], flags["/rw/below"]), (RESTRICTIONS, set()))
                for path in ("/ro", "/bind", "/mount") if config else ("/ro",):
                    self.assertEqual((flags[path], flags[f"{path}/below"]), ({"ro", *RESTRICTIONS}, {"ro"}), path)
                self.assertNotIn("may drop", events)
                self.assertTrue((self.data / "below").is_mount())

    def test_an_exec_task_still_runs_its_own_programs(self) -> None:
        self.run_script("exec", "for d in /local /alloc/data /tmp; do cp /bin/true $d; $d/true; done")


class DaemonInAnotherNamespace(MountCase):
    daemon_prefix = ["unshare", "--mount", "--propagation", "slave"]

    def test_the_mount_is_read_only_and_an_event_warns(self) -> None:
        flags, events = self.mount_flags("docker", volumes=[f"{self.data}:/bind:ro"])
        for path in ("/ro", "/bind"):
            self.assertIn("ro", flags[path])
            self.assertIn(f"{path}/below", flags)
        self.assertIn("Docker may drop nosuid, nodev and noexec from the read-only mounts at /ro, /bind", events)


if __name__ == "__main__":
    unittest.main(verbosity=2)
