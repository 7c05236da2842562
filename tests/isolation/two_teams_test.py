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
from two_teams import DRIVERS, SharedNode, shared_node, template

BLUE_SECRET = "password-of-blue"
READ_SECRET = '{{ with nomadVar "nomad/jobs@blue" }}{{ .password }}{{ end }}'


def db_service(address: str) -> list[dict[str, str]]:
    return [{"Name": "db", "Provider": "nomad", "Address": address}]


class TwoTeams(unittest.TestCase):
    """Blue runs a task with a secret. Red runs one task for each driver, which reports what it can reach."""

    node: SharedNode
    root_file: pathlib.Path
    blue_alloc: str
    blue_file: str
    allocs: dict[str, str]
    output: dict[str, str]

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = node = cls.enterClassContext(shared_node())
        host = pathlib.Path(node.agent.dir)
        (host / "public").write_text("public")
        cls.root_file = host / "root-only"
        cls.root_file.write_text("root's data")
        cls.root_file.chmod(0o600)

        node.blue.request("PUT", "/v1/var/nomad/jobs", {"Items": {"password": BLUE_SECRET}})
        node.red.request("PUT", "/v1/var/nomad/jobs", {"Items": {"password": "red's own"}})
        cls.blue_alloc = node.blue.run("vault-of-blue", node.script_task(
            "exec", "cat local/password; sleep 7654 &", template("local/password", READ_SECRET)),
            Services=db_service("192.0.2.1"))
        assert BLUE_SECRET in node.blue.wait_output(cls.blue_alloc)
        cls.blue_file = f"{node.agent.alloc_dir(cls.blue_alloc)}/t/local/password"

        files = ["public", "root-only", "key.pem", "agent.hcl", "data/client/secret-id",
                 os.path.relpath(cls.blue_file, host)]
        assert all((host / name).stat().st_size for name in files)
        script = f"""
for root in /host {host} /proc/1/root{host}; do
  for file in {' '.join(files)}; do grep -qs . $root/$file && echo "READ $file"; done
  (echo changed > $root/public) 2>/dev/null
done
for process in /proc/[0-9]*; do echo "PROCESS $(head -c 60 $process/cmdline | tr '\\0\\n' '  ')"; done
grep CapEff /proc/self/status
"""
        cls.allocs = {driver: node.red.run(driver, node.script_task(driver, script), Services=db_service("192.0.2.2"))
                      for driver in DRIVERS}
        cls.output = {driver: node.red.wait_output(alloc_id) for driver, alloc_id in cls.allocs.items()}

    def reported(self, driver: str, key: str) -> list[str]:
        return [line.removeprefix(key).strip() for line in self.output[driver].splitlines() if line.startswith(key)]

    def assert_refused(self, job_id: str, task: dict[str, Any], reason: str) -> None:
        """Runs the task as team red, and checks that the job is rejected or that the task fails without starting."""
        red = self.node.red
        try:
            alloc_id = red.run(job_id, task)
        except ApiError as error:
            self.assertRegex(error.body, reason)
            return
        wait_for("a start or failure", lambda: red.task_state(alloc_id).get("State") in ("running", "dead"), every=0.1)
        self.assertNotIn("Started", [event["Type"] for event in red.task_state(alloc_id)["Events"]])
        self.assertRegex(red.events(alloc_id), reason)

    def test_task_cannot_read_files_of_root_the_agent_or_another_allocation(self) -> None:
        self.assertEqual({driver: self.reported(driver, "READ") for driver in DRIVERS},
                         {"exec": ["public"], "java": ["public"], "docker": [], "oci": [], "qemu": []})

    def test_task_cannot_write_host_files(self) -> None:
        self.assertEqual(pathlib.Path(self.node.agent.dir, "public").read_text(), "public")

    def test_task_cannot_see_other_processes(self) -> None:
        for driver in DRIVERS:
            with self.subTest(driver):
                processes = "\n".join(self.reported(driver, "PROCESS"))
                self.assertIn("sh ", processes)
                self.assertNotRegex(processes, "sleep 7654|drover agent")

    def test_task_cannot_bypass_permissions_or_change_its_user(self) -> None:
        chown, dac_override, dac_read_search, fowner, setgid, setuid = (1 << bit for bit in (0, 1, 2, 3, 6, 7))
        for driver in ("exec", "java", "docker", "oci"):
            effective = int(self.reported(driver, "CapEff:")[0], 16)
            self.assertEqual(effective & (chown | dac_override | dac_read_search | fowner | setgid | setuid), 0, driver)

    def test_identity_cannot_read_another_namespace(self) -> None:
        agent = self.node.agent
        for driver, alloc_id in self.allocs.items():
            with self.subTest(driver):
                token = pathlib.Path(agent.alloc_dir(alloc_id), "t/secrets/nomad_token").read_text()
                self.assertEqual(agent.status("GET", "/v1/var/nomad/jobs?namespace=red", token=token), 200)
                self.assertEqual(agent.status("GET", "/v1/var/nomad/jobs?namespace=blue", token=token), 403)
                self.assertEqual(agent.status("GET", "/v1/job/vault-of-blue?namespace=blue", token=token), 403)

    def test_template_cannot_read_another_namespace(self) -> None:
        red = self.node.red
        allocs = [red.run(f"variable-{driver}", self.node.script_task(driver, "", template("local/copy", READ_SECRET)))
                  for driver in DRIVERS]
        for alloc_id in allocs:
            wait_for("an event about the variable", lambda: "nomad/jobs" in red.events(alloc_id), every=0.2)
            self.assertFalse(os.path.exists(f"{self.node.agent.alloc_dir(alloc_id)}/t/local/copy"))

    def test_agent_does_not_follow_links_out_of_an_allocation(self) -> None:
        for driver, alloc_id in self.allocs.items():
            local = pathlib.Path(self.node.agent.alloc_dir(alloc_id), "t/local")
            (local / "absolute").symlink_to(self.root_file)
            (local / "relative").symlink_to(os.path.relpath(self.blue_file, local))
            for link in ("absolute", "relative"):
                with self.subTest(driver, link=link), self.assertRaises(ApiError):
                    self.node.red.request("GET", f"/v1/client/fs/cat/{alloc_id}?path=t/local/{link}")

    def test_template_cannot_leave_its_allocation(self) -> None:
        outside = "escapes|outside|out of"
        path = f"../../{self.blue_alloc}/t/local/password"
        for driver in DRIVERS:
            for name, attempt, reason in (
                    ("write", template(path, "changed"), outside),
                    ("read", template("local/copy", "", SourcePath=path), outside),
                    ("private", template("private/config.json", "{}"), "private")):
                with self.subTest(driver, attempt=name):
                    self.assert_refused(f"{name}-{driver}", self.node.script_task(driver, "", attempt), reason)
        self.assertEqual(pathlib.Path(self.blue_file).read_text(), BLUE_SECRET)

    def test_driver_options_cannot_reach_the_host(self) -> None:
        attempts: list[tuple[str, dict[str, Any], str]] = [
            *((driver, {"cap_add": ["sys_admin"]}, "(?i)sys_admin") for driver in ("exec", "java", "docker")),
            *((driver, {"pid_mode": "host"}, "pid") for driver in ("exec", "java", "docker")),
            ("java", {"cap_add": ["dac_override"]}, "dac_override"),
            ("docker", {"devices": [{"host_path": "/dev/null"}]}, "devices in allowed_modes"),
            ("docker", {"devices": [{"host_path": "/dev/pts/../null"}]}, "devices in allowed_modes"),
            ("docker", {"network_mode": "host"}, "network in allowed_modes"),
            ("docker", {"security_opt": ["seccomp=unconfined"]}, "security_opt in allowed_modes"),
            ("docker", {"privileged": True}, "privileged"),
            ("docker", {"volumes": [f"{self.blue_file}:/copy"]}, "volumes"),
            ("docker", {"volumes": [f"../../{self.blue_alloc}:/copy"]}, "volumes"),
            ("qemu", {"image_path": self.blue_file}, "image_path"),
            ("qemu", {"args": ["-drive", f"file={self.blue_file}"]}, "-drive"),
        ]
        attempts += [("oci", config, reason) for driver, config, reason in attempts if driver == "docker"]
        for number, (driver, config, reason) in enumerate(attempts):
            with self.subTest(driver, **config):
                self.assert_refused(f"option-{number}", self.node.script_task(driver, "", **config), reason)

    def test_token_cannot_read_or_control_another_namespace(self) -> None:
        agent, blue = self.node.agent, self.node.blue
        for driver, alloc_id in self.allocs.items():
            reads = [f"job/{driver}?", f"allocation/{alloc_id}?", f"client/fs/ls/{alloc_id}?path=/&",
                     f"client/fs/logs/{alloc_id}?task=t&type=stdout&plain=true&",
                     f"client/allocation/{alloc_id}/stats?"]
            writes = [f"allocation/{alloc_id}/stop?", f"client/allocation/{alloc_id}/restart?",
                      f"job/{driver}/evaluate?"]
            for path in reads:
                self.assertEqual(agent.status("GET", f"/v1/{path}namespace=red", token=self.node.red.token), 200, path)
            for path in reads + writes:
                for namespace in ("red", "blue"):
                    request: Any = ("GET", None) if path in reads else ("PUT", {})
                    status = agent.status(request[0], f"/v1/{path}namespace={namespace}", request[1], blue.token)
                    self.assertIn(status, (403, 404), path + namespace)
            self.assertEqual(self.node.red.task_state(alloc_id)["State"], "running")
        for path in ("jobs", "allocations", "evaluations", "vars", "services"):
            listed = agent.request("GET", f"/v1/{path}?namespace=*", token=blue.token)
            self.assertEqual({item["Namespace"] for item in listed}, {"blue"}, path)

    def dns_addresses(self, name: str) -> set[str]:
        labels = b"".join(bytes([len(label)]) + label.encode() for label in f"{name}.consul.".split("."))
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            client.settimeout(60)
            query = struct.pack(">6H", 1, 0, 1, 0, 0, 0) + labels + b"\0\1\0\1"
            client.sendto(query, ("127.0.0.1", self.node.dns_port))
            response = client.recv(512)
        return {address for address in ("192.0.2.1", "192.0.2.2") if socket.inet_aton(address) in response}

    def catalog_addresses(self, query: str) -> set[str]:
        url = f"http://127.0.0.1:{self.node.consul_port}/v1/catalog/service/db{query}"
        with urllib.request.urlopen(url) as response:
            return {instance["ServiceAddress"] for instance in json.load(response)}

    def test_service_cannot_receive_another_namespaces_traffic(self) -> None:
        wait_for("both services", lambda: self.catalog_addresses("?ns=red") and self.catalog_addresses("?ns=blue"))
        for namespace, address in (("blue", "192.0.2.1"), ("red", "192.0.2.2")):
            self.assertEqual(self.catalog_addresses(f"?ns={namespace}"), {address})
            self.assertEqual(wait_for("DNS", lambda: self.dns_addresses(f"db.service.{namespace}.ns")), {address})
        self.assertEqual(self.catalog_addresses(""), set())
        self.assertEqual(self.dns_addresses("db.service"), set())


if __name__ == "__main__":
    unittest.main(verbosity=2)
