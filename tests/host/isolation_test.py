# SPDX-License-Identifier: Apache-2.0
"""Two teams at both stricter levels on a systemd host, before and after a power cut. No file is edited."""
import unittest
from typing import Any

from host_cluster import Cluster, install, shell_job
from image_builder import busybox_image
from machine import Machine, wait

SERVE = "echo reached >/local/index.html; busybox httpd -f -p 8000 -h /local & wait"
BRIDGE = [{"Mode": "bridge"}]


class Isolation(unittest.TestCase):
    def test_levels_hold_across_a_power_cut(self) -> None:
        with Machine() as machine:
            install(machine)
            cluster = Cluster(machine, "-isolation baseline")
            cluster.cli("namespace", "apply", "blue")
            cluster.cli("namespace", "apply", "-isolation", "restricted", "red")
            (machine.directory / "shell.image").write_bytes(busybox_image().archive("shell:1"))
            machine.copy(machine.directory, "/srv", "shell.image")
            machine.run("systemd-run busybox httpd -f -p 8001 -h /srv")

            def start(team: str, driver: str) -> str:
                spec: Any = shell_job(driver, SERVE, driver, Networks=BRIDGE) | {"Namespace": team}
                if driver == "oci":
                    container = spec["TaskGroups"][0]["Tasks"][0]
                    container["Config"] |= {"image": "shell:1", "load": "shell.image"}
                    container["Artifacts"] = [{"GetterSource": f"http://{machine.address}:8001/shell.image"}]
                return cluster.run_job(spec)

            def shell(alloc: str, script: str) -> str:
                return cluster.cli("alloc", "exec", "-i=false", "-namespace=red", alloc, "/bin/sh", "-c",
                                   f"({script}) 2>&1; true")

            def fetch(target: str) -> str:
                address = cluster.get(f"/v1/allocation/{target}")["NetworkStatus"]["Address"]
                return f"timeout 3 busybox wget -qO- {address}:8000"

            def check() -> None:
                wait("red's own server", lambda: shell(container, fetch(process)) == "reached\n")
                wait("blue's server", lambda: machine.attempt(fetch(other)).stdout == "reached\n")
                self.assertNotIn("reached", shell(container, fetch(other)))
                self.assertRegex(shell(container, "cat /proc/self/uid_map"), r"0 +\d{10} +65536")
                for alloc in (container, process):
                    self.assertIn("No space left", shell(alloc, "fallocate -l 200M /local/big; rm /local/big"))

            other, process, container = start("blue", "exec"), start("red", "exec"), start("red", "oci")
            with self.assertRaisesRegex(Exception, "raw_exec.*level baseline"):
                start("blue", "raw_exec")
            check()
            shell(container, "echo kept >/alloc/data/file; sync")
            machine.cut_power()
            machine.boot()
            check()
            self.assertEqual(shell(container, "cat /alloc/data/file"), "kept\n")


if __name__ == "__main__":
    unittest.main(verbosity=2)
