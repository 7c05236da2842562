# SPDX-License-Identifier: Apache-2.0
"""What level restricted adds: a network of its own, a user namespace, and a hard limit on the disk."""
import glob
import os
import pathlib
import re
import subprocess
import unittest
from typing import Any

from drover import job, wait_for
from image_builder import VOLUME_SCRIPT, volume_image
from network import BRIDGE_ADDRESS
from two_teams import SharedNode, Team, TeamTest, shared_node, template

SERVE = "mkdir /local/www; echo reached > /local/www/index.html; httpd -h /local/www; httpd -h /local/www -p 81"
PUBLISHED = {"DynamicPorts": [{"Label": "http", "To": 80}]}
LINK_LOCAL = "169.254.7.7"  # given to the test's own machine


class Restricted(TeamTest):
    node: SharedNode
    red: Team
    green: Team
    blue: Team

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = node = cls.enterClassContext(shared_node(("exec", "oci")))
        cls.red, cls.green = (Team(node.agent, name, "-isolation", "restricted") for name in ("red", "green"))
        cls.blue = Team(node.agent, "blue")
        machine = node.client.machine
        machine.ok(f"ip address add {LINK_LOCAL}/32 dev lo")
        (node.files / "index.html").write_text("reached\n")
        server = subprocess.Popen([*machine.enter, "busybox", "httpd", "-f", "-p", "8099", "-h", node.files])
        cls.addClassCleanup(server.wait)
        cls.addClassCleanup(server.kill)

    def start(self, team: Team, name: str, script: str, driver: str = "oci", **group: Any) -> str:
        alloc_id = team.run(name, self.node.script_task(driver, script), **group)
        team.wait_output(alloc_id)
        return alloc_id

    def test_network_reaches_only_published_ports_of_other_namespaces(self) -> None:
        targets = {"outside": self.node.url.removeprefix("http://"), "link-local": f"{LINK_LOCAL}:8099",
                   "host": f"{self.node.client.ip}:8099"}
        for team in (self.red, self.green, self.blue):
            alloc = team.alloc(self.start(team, "web", SERVE, Networks=[{"Mode": "bridge", **PUBLISHED}]))
            port, = alloc["AllocatedResources"]["Shared"]["Ports"]
            targets[f"{team.name}-published"] = f"{port['HostIP']}:{port['Value']}"
            targets[f"{team.name}-private"] = f"{alloc['NetworkStatus']['Address']}:81"
            self.assertNotEqual(self.node.client.machine.run(f"curl -s 127.0.0.1:{port['Value']}").returncode, 0)
        script = "".join(f"(timeout 5 busybox wget -qO- {url} | sed s/reached/{name}/) &\n"
                         for name, url in targets.items()) + "wait"

        def reached(team: Team, name: str, driver: str, **group: Any) -> set[str]:
            alloc_id = team.run(name, self.node.script_task(driver, script), **group)
            return set(team.wait_output(alloc_id).split()) & targets.keys()

        public = {"outside", "host", "red-published", "green-published", "blue-published"}
        for driver in ("exec", "oci"):
            self.assertEqual(reached(self.red, f"probe-{driver}", driver), public | {"red-private"})
        self.assertEqual(reached(self.blue, "probe", "oci"), public | {"blue-private", "link-local"})
        self.assert_refused(self.red, "host", "network.mode.*level restricted", self.node.script_task("exec", ""),
                            Networks=[{"Mode": "host"}])

    def test_artifact_cannot_come_from_the_host(self) -> None:
        def fetching(source: str) -> dict[str, Any]:
            artifact = {"GetterSource": source, "RelativeDest": "local"}
            return self.node.script_task("exec", "") | {"Artifacts": [artifact]}

        self.blue.wait_output(self.blue.run("cached", fetching("http://127.0.0.1:8099/index.html")))
        for number, host in enumerate(("127.0.0.1", "localhost", LINK_LOCAL)):
            self.assert_refused(self.red, f"artifact-{number}", "level restricted may not reach",
                                fetching(f"http://{host}:8099/index.html"))
        self.assert_refused(self.red, "git", "git repository.*level restricted",
                            fetching(f"git::http://{BRIDGE_ADDRESS}/x"))

    def test_root_is_not_the_hosts_and_images_still_work(self) -> None:
        script = """
echo >/bin/new && echo >>/etc/hosts && echo >/local/mine && chown redis /local/mine && echo >/alloc/data/x &&
  cat /secrets/key >/dev/stdout && su redis -c 'echo >>/local/mine' &&
  stat -c 'owner %u' /bin/busybox /etc /local/mine"""
        container = self.node.script_task("oci", script, template("secrets/key", "secret\n", Perms="600"))
        alloc_id = self.red.run("root", container)
        self.assertIn("secret\nowner 0\nowner 0\nowner 999\n", self.red.wait_output(alloc_id))
        self.assertEqual(pathlib.Path(self.node.client.alloc_dir(alloc_id), "t/local/mine").stat().st_uid, 999)
        self.node.client.kill9()
        self.node.client.start()
        mapping = wait_for("a shell", lambda: re.match(r"0\n +0 +(\d+) +65536\n",
                                                       self.red.shell(alloc_id, "id -u; cat /proc/self/uid_map")))
        self.assertGreater(int(mapping[1]), 1 << 30)

    def test_an_images_volume_keeps_its_owners_and_counts_towards_the_disk(self) -> None:
        (self.node.files / "volume.image").write_bytes(volume_image().archive("shell:1"))
        container = self.node.script_task("oci", VOLUME_SCRIPT, load="volume.image")
        alloc_id = self.red.run("volume", container | {
            "User": "redis", "Artifacts": [self.node.artifact("volume.image")]})
        self.assertRegex(self.red.wait_output(alloc_id), r"(?s)^\. 999 7 750 .*\ndb/file 101 0 4644 2 .*\nrenamed\n")
        # The disk is mounted with nosuid, so the file capability has no effect. It must name the container's root.
        copy = glob.glob("/proc/[0-9]*/root/data/old/grep")[0]
        self.assertEqual(int.from_bytes(os.getxattr(copy, "security.capability")[20:], "little"), os.stat(copy).st_uid)
        self.assertIn("No space left", self.red.shell(alloc_id, "dd if=/dev/zero of=/data/big bs=1M count=200"))
        named: list[dict[str, Any]] = [{"mount": [{"source": "data", "target": "/x"}]},
                                       {"volume_driver": '${lower("LOCAL")}', "volumes": ["data:/x"]}]
        for number, config in enumerate(named):
            self.assert_refused(self.red, f"named-{number}", "not allowed at isolation level",
                                self.node.script_task("oci", "", **config))

    def test_disk_size_is_a_hard_limit_everywhere_a_task_can_write(self) -> None:
        for driver, path in (("oci", "/big"), ("oci", "/etc/hosts"), ("exec", "/big"), ("exec", "/alloc/data/big")):
            with self.subTest(driver, path=path):
                name = f"fill-{driver}{path.replace('/', '-')}"
                alloc_id = self.start(self.red, name, "", driver)
                self.assertIn("No space left", self.red.shell(alloc_id, f"dd if=/dev/zero of={path} bs=1M count=200"))
                wait_for("the measurement", lambda: re.search(
                    r"\b(109|11[0-2]) MiB/110 MiB", self.red.cli("alloc", "status", alloc_id).stdout), every=1)
                self.assertEqual(self.red.shell(alloc_id, f": >{path} && echo freed"), "freed\n")

    def test_task_that_has_filled_its_disk_can_restart_and_logs_never_fill_it(self) -> None:
        script = "test -e /local/big || { dd if=/dev/zero of=/local/big bs=64k; exit 1; }; rm /local/big"
        small = {"EphemeralDisk": {"SizeMB": 11}, "RestartPolicy": {"Attempts": 1, "Delay": 1, "Mode": "fail"}}
        for driver in ("exec", "oci"):
            script_task = self.node.script_task(driver, script + "; yes | head -c 30000000; yes | head -c 30000000 >&2")
            script_task["LogConfig"] = {"MaxFiles": 10, "MaxFileSizeMB": 1}
            alloc_id = self.red.run(f"restart-{driver}", script_task, **small)
            wait_for("the script's end", lambda: "script finished" in self.red.cli(
                "alloc", "logs", "-tail", "-c", "100", alloc_id, ok=False).stdout, every=0.5)

    def test_oversized_sticky_disk_is_kept_until_the_size_is_raised(self) -> None:
        team = Team(self.node.agent, "mover")

        def version(script: str, size_mb: int) -> str:
            known = {alloc["ID"] for alloc in team.request("GET", "/v1/allocations")}
            team.submit("db", self.node.script_task("exec", script), EphemeralDisk={"SizeMB": size_mb, "Sticky": True},
                        Update={"MaxParallel": 0})
            return str(wait_for("an allocation", lambda: {alloc["ID"] for alloc in team.allocs("db")} - known).pop())

        team.wait_output(version("yes | head -c 130000000 >/alloc/data/db", 110))
        self.node.agent.cli("namespace", "apply", "-isolation", "restricted", "mover")
        self.assertIn("would not be replaced", team.cli("job", "restart", "-reschedule", "-yes", "db", ok=False).stderr)
        failed = version("", 110)
        wait_for("the refusal", lambda: "exceeds ephemeral_disk.size" in team.events(failed), every=0.2)
        self.assertIn("130000000", team.wait_output(version("wc -c /alloc/data/db", 200)))

    def test_sticky_disk_moves_and_nothing_is_left(self) -> None:
        def version(script: str) -> str:
            known = {alloc["ID"] for alloc in self.green.request("GET", "/v1/allocations")}
            self.green.request("PUT", "/v1/jobs", {"Job": job(
                "sticky", [self.node.script_task("oci", script)], EphemeralDisk={"SizeMB": 110, "Sticky": True})})
            new = wait_for("a new allocation", lambda: {alloc["ID"] for alloc in self.green.allocs("sticky")} - known)
            return str(new.pop())

        first = version("echo kept >/alloc/data/file")
        self.green.wait_output(first)
        second = version("cat /alloc/data/file")
        self.assertIn("kept", self.green.wait_output(second))
        self.green.request("DELETE", "/v1/job/sticky?purge=true")

        def left() -> list[str]:
            self.node.agent.put("/v1/system/gc")
            disks = pathlib.Path(self.node.client.data_dir, "alloc/.disks")
            names = [*self.node.client.mounts(), *map(str, disks.iterdir())]
            return [name for name in names if first in name or second in name]
        wait_for("the disks' removal", lambda: not left(), every=0.5)


if __name__ == "__main__":
    unittest.main(verbosity=2)
