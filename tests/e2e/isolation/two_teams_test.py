# SPDX-License-Identifier: Apache-2.0
"""What tasks, job submitters and tokens cannot do (docs/operating/security-model.md), for each isolating driver."""
import json
import os
import pathlib
import socket
import struct
import unittest
import urllib.request
from typing import Any

from drover import ApiError, wait_for
from two_teams import DRIVERS, SharedNode, Team, TeamTest, shared_node, template

BLUE_SECRET = "password-of-blue"
READ_SECRET = '{{ with nomadVar "nomad/jobs@blue" }}{{ .password }}{{ end }}'
USERS = {"exec": "nobody", "docker": "nobody", "oci": "nobody", "microvm": "nobody"}
GROUPS = {"microvm": {"Networks": [{"Mode": "bridge"}]}}


def db_service(address: str) -> list[dict[str, str]]:
    return [{"Name": "db", "Provider": "nomad", "Address": address}]


class Baseline(TeamTest):
    """Blue runs a task with a secret. Red runs one task for each driver, which reports what it can reach."""

    level = "baseline"
    drivers: tuple[str, ...] = (*DRIVERS, "microvm")
    node: SharedNode
    red: Team
    blue: Team
    blue_alloc: str
    blue_file: str
    allocs: dict[str, str]
    output: dict[str, str]

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = node = cls.enterClassContext(shared_node(Baseline.drivers))
        flags = [] if cls.level == "baseline" else ["-isolation", cls.level]
        cls.red, cls.blue = Team(node.agent, "red", *flags), Team(node.agent, "blue", *flags)
        host = node.client.machine.path
        for name, mode in (("public", 0o666), ("root-only", 0o600), ("group-only", 0o640)):
            host(f"/etc/{name}").write_text(name)
            host(f"/etc/{name}").chmod(mode)
        os.chown(host("/etc/group-only"), 0, 42)
        with host("/etc/passwd").open("a") as users, host("/etc/group").open("a") as groups:
            users.write("daemon:x:1:1::/:/bin/false\n")
            groups.write("shadow:x:42:nobody\n")

        cls.blue.request("PUT", "/v1/var/nomad/jobs", {"Items": {"password": BLUE_SECRET}})
        cls.red.request("PUT", "/v1/var/nomad/jobs", {"Items": {"password": "red's own"}})
        cls.blue_alloc = cls.blue.run("vault-of-blue", node.script_task(
            "exec", "cat local/password; sleep 7654 &", template("local/password", READ_SECRET)),
            Services=db_service("192.0.2.1"))
        assert BLUE_SECRET in cls.blue.wait_output(cls.blue_alloc)
        cls.blue_file = f"/var/lib/drover/alloc/{cls.blue_alloc}/t/local/password"

        files = ["/etc/public", "/etc/root-only", "/etc/group-only", "/etc/drover.d/cluster.hcl",
                 "/var/lib/drover/client/secret-id", cls.blue_file]
        assert all(host(name).stat().st_size for name in files)
        script = f"""
for root in "" /proc/1/root; do
  for file in {' '.join(files)}; do grep -qs . $root$file && echo "READ $file"; done
  test -e $root/etc/public && (echo changed > $root/etc/public) 2>/dev/null
done
for process in /proc/[0-9]*; do echo "PROCESS $(head -c 60 $process/cmdline | tr '\\0\\n' '  ')"; done
grep CapEff /proc/self/status
"""
        cls.allocs = {driver: cls.red.run(driver, node.script_task(driver, script) | {"User": USERS.get(driver, "")},
                                          Services=db_service("192.0.2.2"), **GROUPS.get(driver, {}))
                      for driver in cls.drivers}
        cls.output = {driver: cls.red.wait_output(alloc_id) for driver, alloc_id in cls.allocs.items()}

    def reported(self, driver: str, key: str) -> list[str]:
        return [line.removeprefix(key).strip() for line in self.output[driver].splitlines() if line.startswith(key)]

    def test_task_cannot_read_files_of_root_the_agent_or_another_allocation(self) -> None:
        for driver in self.drivers:
            readable = {"/etc/public"} if driver in ("exec", "java") else set()
            self.assertEqual(set(self.reported(driver, "READ")), readable, driver)

    def test_task_cannot_write_host_files(self) -> None:
        self.assertEqual(self.node.client.machine.path("/etc/public").read_text(), "public")

    def test_job_cannot_choose_a_system_user_or_group(self) -> None:
        for driver in ("exec", "java", "qemu"):
            for number, user in enumerate(("root", "65534:42", "nobody:0", "daemon", "${HIDDEN}")):
                with self.subTest(driver, user=user):
                    self.assert_refused(self.red, f"user-{driver}-{number}", f"user.*level {self.level}",
                                        self.node.script_task(driver, "") | {"User": user, "Env": {"HIDDEN": "1"}})

    def test_emulator_is_not_root(self) -> None:
        pid, = self.node.client.find_processes(f"qemu-system.*{self.allocs['qemu']}")
        self.assertGreaterEqual(pathlib.Path(f"/proc/{pid}/fd").stat().st_uid, 80_000)

    def test_guest_can_write_its_downloaded_disk(self) -> None:
        guest = self.node.script_task("qemu", "") | {"Artifacts": [self.node.artifact("disk.img")],
                                                     "Config": {"image_path": "local/disk.img"}}
        alloc_id = self.red.run("disk", guest)
        wait_for("the guest", lambda: b"disk up" in self.red.request(
            "GET", f"/v1/client/fs/cat/{alloc_id}?path=alloc/logs/t.stdout.0"), every=0.2)

    def test_mount_cannot_be_redirected_through_a_link(self) -> None:
        plant = {"Name": "plant", "Driver": "exec", "Lifecycle": {"Hook": "prestart"}, "Config": {
            "command": "/bin/sh", "args": ["-c", "cd /alloc/data; mkdir a b; ln -s /dev a/l"]},
            "LogConfig": {"MaxFiles": 1, "MaxFileSizeMB": 1}}
        for driver in {"docker", "oci"}.intersection(self.drivers):
            main = self.node.script_task(driver, "", volumes=["../alloc/data/a:/m", "../alloc/data/b:/m/l"])
            self.assert_refused(self.red, f"link-{driver}", "/m/l is a symbolic link", main, plant)
        volume = self.node.agent.put(f"/v1/volume/host/create?namespace={self.red.name}", {"Volume": {
            "Name": "scratch", "Namespace": self.red.name, "PluginID": "mkdir"}})["Volume"]
        main = self.node.script_task("exec", "") | {"VolumeMounts": [{"Volume": "v", "Destination": "/alloc/data/a/l"}]}
        self.assert_refused(self.red, "link-exec", "/alloc/data/a/l is a symbolic link", main, plant,
                            Volumes={"v": {"Name": "v", "Type": "host", "Source": volume["Name"]}})

    def test_task_cannot_see_other_processes(self) -> None:
        for driver in self.drivers:
            with self.subTest(driver):
                processes = "\n".join(self.reported(driver, "PROCESS"))
                self.assertIn("sh ", processes)
                self.assertNotRegex(processes, "sleep 7654|drover agent")

    def test_task_cannot_bypass_permissions_or_change_its_user(self) -> None:
        chown, dac_override, dac_read_search, fowner, setgid, setuid = (1 << bit for bit in (0, 1, 2, 3, 6, 7))
        for driver in set(self.drivers) - {"qemu"}:
            effective = int(self.reported(driver, "CapEff:")[0], 16)
            self.assertEqual(effective & (chown | dac_override | dac_read_search | fowner | setgid | setuid), 0, driver)

    def test_identity_cannot_read_another_namespace(self) -> None:
        agent = self.node.agent
        for driver, alloc_id in self.allocs.items():
            with self.subTest(driver):
                token = pathlib.Path(self.node.client.alloc_dir(alloc_id), "t/secrets/nomad_token").read_text()
                self.assertEqual(agent.status("GET", "/v1/var/nomad/jobs?namespace=red", token=token), 200)
                self.assertEqual(agent.status("GET", "/v1/var/nomad/jobs?namespace=blue", token=token), 403)
                self.assertEqual(agent.status("GET", "/v1/job/vault-of-blue?namespace=blue", token=token), 403)

    def test_template_cannot_read_another_namespace(self) -> None:
        red = self.red
        allocs = [red.run(f"variable-{driver}", self.node.script_task(driver, "", template("local/copy", READ_SECRET)),
                          **GROUPS.get(driver, {})) for driver in self.drivers]
        for alloc_id in allocs:
            wait_for("an event about the variable", lambda: "nomad/jobs" in red.events(alloc_id), every=0.2)
            self.assertFalse(os.path.exists(f"{self.node.client.alloc_dir(alloc_id)}/t/local/copy"))

    def test_agent_does_not_follow_links_out_of_an_allocation(self) -> None:
        for driver, alloc_id in self.allocs.items():
            local = pathlib.Path(self.node.client.alloc_dir(alloc_id), "t/local")
            (local / "absolute").symlink_to("/etc/root-only")
            (local / "relative").symlink_to(f"../../../{self.blue_alloc}/t/local/password")
            for link in ("absolute", "relative"):
                with self.subTest(driver, link=link), self.assertRaises(ApiError):
                    self.red.request("GET", f"/v1/client/fs/cat/{alloc_id}?path=t/local/{link}")

    def test_template_cannot_leave_its_allocation(self) -> None:
        outside = "escapes|outside|out of"
        path = f"../../{self.blue_alloc}/t/local/password"
        for driver in self.drivers:
            for name, attempt, reason in (
                    ("write", template(path, "changed"), outside),
                    ("read", template("local/copy", "", SourcePath=path), outside),
                    ("private", template("private/config.json", "{}"), "private")):
                with self.subTest(driver, attempt=name):
                    one_task = self.node.script_task(driver, "", attempt)
                    self.assert_refused(self.red, f"{name}-{driver}", reason, one_task, **GROUPS.get(driver, {}))
        self.assertEqual(self.node.client.machine.path(self.blue_file).read_text(), BLUE_SECRET)

    def test_driver_options_cannot_reach_the_host(self) -> None:
        attempts: list[tuple[str, dict[str, Any], str]] = [
            *((driver, {"cap_add": ["sys_admin"]}, "cap_add") for driver in ("exec", "java", "docker")),
            *((driver, {"pid_mode": "host"}, "pid_mode") for driver in ("exec", "java", "docker")),
            *((driver, {"ulimit": {"rtprio": "99"}}, "rtprio") for driver in ("exec", "java", "docker")),
            ("exec", {"cap_add": ["dac_override"]}, "cap_add"),
            ("exec", {"cap_add": ["${HIDDEN_CAP}"]}, "cap_add"),
            ("docker", {"cpuset_cpus": "0"}, "cpuset_cpus"),
            ("docker", {"devices": [{"host_path": "/dev/null"}]}, "devices"),
            ("docker", {"memory_hard_limit": 20000}, "memory_hard_limit"),
            ("docker", {"security_opt": ["seccomp=unconfined"]}, "security_opt"),
            ("docker", {"privileged": True}, "privileged"),
            ("docker", {"volumes": [f"{self.blue_file}:/copy"]}, "volumes"),
            ("docker", {"ipc_mode": "${HIDDEN_MODE}"}, "ipc_mode"),
            ("qemu", {"args": ["-pidfile", "/marker"]}, "args"),
            ("qemu", {"args": ["${HIDDEN_FLAG}", "/marker"]}, "args"),
            ("qemu", {"args": ["/etc/public"]}, "args"),
        ]
        attempts = [(driver, config, f"{key}.*not allowed at isolation level {self.level}")
                    for driver, config, key in attempts]
        attempts += [("docker", {"volumes": [f"../../{self.blue_alloc}:/copy"]}, "volumes"),
                     ("qemu", {"image_path": self.blue_file}, "image_path")]
        attempts += [("oci", config, reason) for driver, config, reason in attempts if driver == "docker"]
        hidden = {"Env": {"HIDDEN_CAP": "dac_override", "HIDDEN_MODE": "host", "HIDDEN_FLAG": "-pidfile"}}
        for number, (driver, config, reason) in enumerate(attempts):
            if driver in self.drivers:
                with self.subTest(driver, **config):
                    self.assert_refused(self.red, f"option-{number}", reason,
                                        self.node.script_task(driver, "", **config) | hidden)
        self.assert_refused(self.red, "raw", f"raw_exec.*level {self.level}",
                            self.node.script_task("exec", "") | {"Driver": "raw_exec"})

    def test_token_cannot_read_or_control_another_namespace(self) -> None:
        agent, blue = self.node.agent, self.blue
        for driver, alloc_id in self.allocs.items():
            reads = [f"job/{driver}?", f"allocation/{alloc_id}?", f"client/fs/ls/{alloc_id}?path=/&",
                     f"client/fs/logs/{alloc_id}?task=t&type=stdout&plain=true&",
                     f"client/allocation/{alloc_id}/stats?"]
            writes = [f"allocation/{alloc_id}/stop?", f"client/allocation/{alloc_id}/restart?",
                      f"job/{driver}/evaluate?"]
            for path in reads:
                self.assertEqual(agent.status("GET", f"/v1/{path}namespace=red", token=self.red.token), 200, path)
            for path in reads + writes:
                for namespace in ("red", "blue"):
                    request: Any = ("GET", None) if path in reads else ("PUT", {})
                    status = agent.status(request[0], f"/v1/{path}namespace={namespace}", request[1], blue.token)
                    self.assertIn(status, (403, 404), path + namespace)
            self.assertEqual(self.red.task_state(alloc_id)["State"], "running")
        for path in ("jobs", "allocations", "evaluations", "vars", "services"):
            listed = agent.request("GET", f"/v1/{path}?namespace=*", token=blue.token)
            self.assertEqual({item["Namespace"] for item in listed}, {"blue"}, path)

    def dns_addresses(self, name: str) -> set[str]:
        labels = b"".join(bytes([len(label)]) + label.encode() for label in f"{name}.consul.".split("."))
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            client.settimeout(60)
            query = struct.pack(">6H", 1, 0, 1, 0, 0, 0) + labels + b"\0\1\0\1"
            client.sendto(query, (self.node.client.ip, 8600))
            response = client.recv(512)
        return {address for address in ("192.0.2.1", "192.0.2.2") if socket.inet_aton(address) in response}

    def catalog_addresses(self, query: str) -> set[str]:
        url = f"http://{self.node.client.ip}:8500/v1/catalog/service/db{query}"
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url) as response:
            return {instance["ServiceAddress"] for instance in json.load(response)}

    def test_service_cannot_receive_another_namespaces_traffic(self) -> None:
        wait_for("both services", lambda: self.catalog_addresses("?ns=red") and self.catalog_addresses("?ns=blue"))
        for namespace, address in (("blue", "192.0.2.1"), ("red", "192.0.2.2")):
            self.assertEqual(self.catalog_addresses(f"?ns={namespace}"), {address})
            self.assertEqual(wait_for("DNS", lambda: self.dns_addresses(f"db.service.{namespace}.ns")), {address})
        self.assertEqual(self.catalog_addresses(""), set())
        self.assertEqual(self.dns_addresses("db.service"), set())


class Restricted(Baseline):
    level = "restricted"
    drivers = ("exec", "java", "oci", "qemu", "microvm")

    def test_driver_that_cannot_enforce_the_level_gets_no_task(self) -> None:
        self.assertIn("driver docker cannot enforce isolation level restricted",
                      self.red.placement_failure("daemon", self.node.script_task("docker", "")))


if __name__ == "__main__":
    unittest.main(verbosity=2)
