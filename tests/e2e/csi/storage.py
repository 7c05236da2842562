# SPDX-License-Identifier: Apache-2.0
"""Helpers for the test CSI plugin: its storage directory, plugin jobs, volume specs and jobs that mount volumes."""
import os
import shutil
import tempfile
from typing import Any

from drover import job, task, wait_for
from require import require_prepared

ALONE = "single-node-writer"
VOLUME = """
type      = "csi"
id        = "%s"
plugin_id = "dirs"
capability {
  access_mode     = "%s"
  attachment_mode = "file-system"
}
mount_options {
  fs_type     = "ext4"
  mount_flags = ["password=hunter2"]
}
parameters { kind = "fast" }
secrets { key = "sesame" }
%s
"""


def program() -> str:
    return require_prepared("go/csi-dirs")


def volume_file(name: str, more: str = "", mode: str = ALONE) -> str:
    return VOLUME % (name, mode, more)


def user(name: str, source: str, script: str = "sleep 3600", mode: str = ALONE, count: int = 1,
         read_only: bool = False, kind: str = "service", **more: Any) -> dict[str, Any]:
    """A job whose task has the volume at /data."""
    one = task(driver="exec", command="/bin/sh", args=["-c", script],
               VolumeMounts=[{"Volume": "v", "Destination": "/data"}])
    block = {"Name": "v", "Type": "csi", "Source": source, "AccessMode": mode, "AttachmentMode": "file-system",
             "ReadOnly": read_only}
    return dict(job(name, [one], kind=kind, count=count, Volumes={"v": block}, **more))


class Storage:
    def __init__(self) -> None:
        self.root = tempfile.mkdtemp(prefix="drover-storage-")

    def destroy(self) -> None:
        shutil.rmtree(self.root, ignore_errors=True)

    def plugin(self, role: str = "monolith", *flags: str, kind: str = "system", **block: Any) -> dict[str, Any]:
        args = ["-root", self.root, "-node", "${node.unique.name}", *flags]
        one = task(command=program(), args=args, CSIPluginConfig={"ID": "dirs", "Type": role, **block})
        one["Resources"]["MemoryMB"] = 128
        return dict(job("dirs-" + role, [one], kind=kind, RestartPolicy={"Delay": 2 * 10**9}))

    def run(self, agent: Any, *flags: str, kind: str = "system") -> None:
        agent.run_job(self.plugin("monolith", *flags, kind=kind))
        self.wait_healthy(agent, 1)

    @staticmethod
    def wait_healthy(agent: Any, nodes: int) -> None:
        def healthy() -> bool:
            found = agent.get("/v1/plugin/csi/dirs")
            return bool(found["NodesHealthy"] == nodes and (found["ControllersHealthy"] or
                                                            not found["ControllerRequired"]))
        wait_for("a healthy plugin", healthy)

    def read(self, *parts: str) -> str:
        try:
            with open(os.path.join(self.root, *parts), encoding="utf-8") as file:
                return file.read()
        except FileNotFoundError:
            return ""

    def names(self, *parts: str) -> list[str]:
        return sorted(os.listdir(os.path.join(self.root, *parts)))

    def calls(self) -> list[str]:
        """Returns the method names of the successful mutating calls."""
        return [line.split()[1] for line in self.read("calls").splitlines()]

    def fail(self, method: str, code: int | None) -> None:
        path = os.path.join(self.root, "fail." + method)
        if code is None:
            return os.remove(path)
        with open(path, "w", encoding="utf-8") as file:
            file.write(str(code))
