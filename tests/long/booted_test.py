# SPDX-License-Identifier: Apache-2.0
"""booted_test.py IMAGES CLASS: tests the packages in emulated machines with systemd.
distributions.py makes the machines' images, and starts this test."""
import contextlib
import re
import sys
import unittest
from pathlib import Path
from typing import Iterator

from host_cluster import Cluster, shell_job
from image_builder import Image, busybox_image, file, layer
from image_registry import ImageRegistry
from machine import Machine, wait
from root_systems import ARM64, CACHE, DEBIAN_CA_BUNDLE, RHEL9, RHEL_CA_BUNDLE

COUNTER = "trap 'echo stopped; exit' USR1; uname -m; i=0; while :; do echo $i; i=$((i + 1)); sleep 2; done"
AGENT_PID = "systemctl show -p MainPID --value drover"
# An emulated agent can take longer to restart than the default allows.
PATIENT_SERVER = 'server { heartbeat_grace = "10m" }'


class EmulatedCluster(Cluster):
    """Retries commands, because an emulated server on a busy host can miss the CLI's timeouts."""

    def cli(self, *args: str, stdin: str = "") -> str:
        return str(wait(" ".join(args[:2]), lambda: [Cluster.cli(self, *args, stdin=stdin)])[0])


class Booted(unittest.TestCase):
    images: Path

    @contextlib.contextmanager
    def x86_cluster(self) -> Iterator[Machine]:
        with Machine(self.images / RHEL9, qemu=True) as machine:
            machine.run("rpm --install --nodeps drover-*.rpm")
            machine.write("/etc/drover.d/patient.hcl", PATIENT_SERVER)
            self.cluster = EmulatedCluster(machine)
            yield machine

    def start_tasks(self, machine: Machine, ca_bundle: str, images: list[Image]) -> None:
        """Starts an exec task and an oci task on the machine, which pulls its architecture's image over HTTPS."""
        self.machine, self.architecture = machine, machine.run("uname -m")
        here = [{"LTarget": "${attr.kernel.arch}", "Operand": "=", "RTarget": self.architecture}]
        with ImageRegistry(password=False) as registry:
            registry.push_index("counter:1", images, "gzip")
            machine.forward_loopback(registry.host)
            machine.write(f"/{ca_bundle}", Path(registry.cert).read_text())
            jobs = [shell_job(driver, COUNTER, driver, Constraints=here) for driver in ("exec", "oci")]
            jobs[1]["TaskGroups"][0]["Tasks"][0]["Config"]["image"] = f"{registry.host}/counter:1"
            self.allocs = [self.cluster.run_job(spec) for spec in jobs]
        self.assert_output_continues()
        self.pids = self.task_pids()
        self.assertEqual(len(self.pids), 2)

    def task_pids(self) -> set[str]:
        """Returns the tasks' shells, without the copies that they fork."""
        parents = dict(re.findall(r"(\d+) +(\d+) /bin/sh -c trap", self.machine.run("ps -e -o pid,ppid,args")))
        return {pid for pid, parent in parents.items() if parent not in parents}

    def assert_output_continues(self) -> None:
        for alloc in self.allocs:
            seen = len(wait("the task's output", lambda: self.cluster.log(alloc)))
            wait("more output", lambda: len(self.cluster.log(alloc)) > seen)
            lines = self.cluster.log(alloc)
            self.assertEqual(lines, [self.architecture, *map(str, range(len(lines) - 1))])

    def assert_tasks_survive_new_agent(self, command: str) -> None:
        print(command, flush=True)
        old = self.machine.run(AGENT_PID)
        self.machine.run(command)
        wait("a new agent", lambda: self.machine.run(AGENT_PID) not in ("0", old))
        for alloc in self.allocs:
            self.assertEqual(self.cluster.cli("alloc", "exec", "-i=false", alloc, "/bin/uname"), "Linux\n")
            self.assertEqual(self.cluster.task_state(alloc)["Restarts"], 0)
        self.assert_output_continues()
        self.assertEqual(self.task_pids(), self.pids)


class OldSystemd(Booted):
    def test_tasks_survive_without_exit_type_and_stop_at_a_shutdown(self) -> None:
        with self.x86_cluster() as machine:
            self.assertRegex(machine.run("journalctl -u drover-tasks"), "Unknown key.*ExitType")
            self.start_tasks(machine, RHEL_CA_BUNDLE, [busybox_image()])
            for pid in self.pids:
                self.assertIn("/drover-tasks.service/", machine.run(f"cat /proc/{pid}/cgroup"))
            machine.run("systemctl kill --kill-who=main --signal=KILL drover-tasks")
            machine.wait_until("systemctl show -p MainPID drover-tasks | grep -x MainPID=0")
            machine.run("systemctl is-active drover-tasks")
            self.assert_tasks_survive_new_agent("systemctl daemon-reload; systemctl restart drover")
            self.assert_tasks_survive_new_agent("rpm --reinstall --nodeps drover-*.rpm; systemctl is-enabled drover")
            machine.run("rpm --erase drover; test ! -e /usr/lib/drover; ! systemctl is-active drover")
            self.assert_tasks_survive_new_agent("rpm --install --nodeps drover-*.rpm; systemctl is-enabled drover")
            machine.run("systemctl stop drover")  # leaves the shutdown to the tasks' unit
            machine.reboot()
            self.assertEqual(machine.run("tail -qn1 /var/lib/drover/alloc/*/alloc/logs/t.stdout.0"), "stopped\nstopped")


class Arm64Client(Booted):
    def test_it_joins_an_x86_cluster_and_keeps_its_tasks_through_a_restart(self) -> None:
        busybox = file("bin/busybox", (CACHE / ARM64 / "bin/busybox").read_bytes(), mode=0o755)
        image = Image([*busybox_image().layers, layer(busybox)], busybox_image().config, "arm64")
        with self.x86_cluster(), Machine(self.images / ARM64, qemu=True) as machine:
            machine.run("dpkg --install drover_*_arm64.deb")
            machine.wait_until(re.findall(r"drover cluster join .*", self.cluster.init_output)[-1])
            self.start_tasks(machine, DEBIAN_CA_BUNDLE, [busybox_image(), image])
            nodes = [self.cluster.get(f"/v1/node/{node['ID']}") for node in self.cluster.get("/v1/nodes")]
            self.assertCountEqual([node["Attributes"]["cpu.arch"] for node in nodes], ["amd64", "arm64"])
            self.assert_tasks_survive_new_agent("systemctl restart drover")
            self.assert_tasks_survive_new_agent("systemctl kill --kill-who=main -s KILL drover")


if __name__ == "__main__":
    Booted.images = Path(sys.argv.pop(1))
    unittest.main(verbosity=2)
