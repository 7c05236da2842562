# SPDX-License-Identifier: Apache-2.0
"""Gives a test its own cgroup in every mounted hierarchy. Inside the test's sandbox, these cgroups appear as the root
cgroups under /sys/fs/cgroup."""
import os
from pathlib import Path
from typing import NamedTuple

import linux

ROOT = Path("/sys/fs/cgroup")
# The child cgroup in which the test runs, since cgroup v2 allows no processes in a group that delegates controllers.
LEAF = "init.scope"  # systemd's name for the cgroup of PID 1, which LXC relies on


class Hierarchy(NamedTuple):
    mount: linux.Mount
    group: Path


def _parent(mount: linux.Mount) -> Path:
    """Returns the cgroup under which to create the test's cgroup. On cgroup v1 that is the launcher's own cgroup, so
    that its limits apply to the test. On v2 it is the root."""
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        if mount.type == "cgroup" and set(controllers.split(",")) <= set(mount.options):
            return mount.point / os.path.relpath(path, mount.root)
    return mount.point


def _delegate_controllers(group: Path) -> None:
    for controller in (group / "cgroup.controllers").read_text().split():
        (group / "cgroup.subtree_control").write_text(f"+{controller}")


def _subtree(group: Path) -> list[Path]:
    """Lists a group and its descendants, children first."""
    return [Path(path) for path, _, _ in os.walk(group, topdown=False)]


class Cgroups:
    def __init__(self, name: str) -> None:
        mounts = {mount.point: mount for mount in linux.mounts()
                  if mount.type in ("cgroup", "cgroup2") and mount.point.is_relative_to(ROOT)}
        self.hierarchies = [Hierarchy(mount, _parent(mount) / name) for mount in mounts.values()]
        # The symbolic links to hierarchies, such as cpu -> cpu,cpuacct.
        self.aliases = {path: path.readlink() for path in ROOT.iterdir() if path.is_symlink()}

    def create(self) -> None:
        for mount, group in self.hierarchies:
            group.mkdir()
            if mount.type == "cgroup2":
                _delegate_controllers(group.parent)
            elif "cpuset" in mount.options:
                for file in ("cpuset.cpus", "cpuset.mems"):
                    (group / file).write_text((group.parent / file).read_text())

    def enter(self) -> None:
        """Moves the calling process into the groups and makes them the roots of a new cgroup namespace."""
        for _, group in self.hierarchies:
            (group / "cgroup.procs").write_text("0")
        os.unshare(linux.CLONE_NEWCGROUP)

    def mount(self) -> None:
        """Mounts the namespace's hierarchies on a new sysfs, in the host's layout."""
        if all(mount.point != ROOT for mount, _ in self.hierarchies):
            linux.mount("tmpfs", ROOT, "tmpfs", options="mode=755")
        for mount, _ in self.hierarchies:
            mount.point.mkdir(exist_ok=True)
            options = [option for option in mount.options if not option.startswith("release_agent=")]
            linux.mount(mount.type, mount.point, mount.type, options=",".join(options))
            if mount.type == "cgroup2":
                (mount.point / LEAF).mkdir()
                (mount.point / LEAF / "cgroup.procs").write_text("0")
                _delegate_controllers(mount.point)
        for alias, target in self.aliases.items():
            alias.symlink_to(target)

    def thaw(self) -> None:
        """Thaws frozen v1 groups, whose processes cannot be killed."""
        for mount, group in self.hierarchies:
            if "freezer" in mount.options:
                for path in _subtree(group):
                    (path / "freezer.state").write_text("THAWED")

    def remove(self) -> None:
        for _, group in self.hierarchies:
            for path in _subtree(group):
                path.rmdir()
