# SPDX-License-Identifier: Apache-2.0
"""Follows docs/start/production-services.md with the real PostgreSQL and Traefik, under steady requests.

The variants change the shop's job file in ways that are common elsewhere."""
import glob
import http.client
import itertools
import re
import shlex
import shutil
import subprocess
import threading
import time
import unittest
import uuid
from pathlib import Path
from typing import Any

from consul import VERSION_CONSTRAINT
from drover import wait_for
from machine_agent import MachineAgent
from recommended_cluster import RecommendedCluster
from require import SOURCE, require, require_program

GUIDE = Path(SOURCE, "docs/start/production-services.md").read_text()


class Customers(threading.Thread):
    """Sends about ten requests a second to one proxy, and to the next when it cannot connect."""

    def __init__(self, addresses: list[str]) -> None:
        super().__init__(daemon=True)
        self.addresses = addresses
        self.finished = threading.Event()
        self.database_restarts = False
        self.pages: list[str] = []
        self.orders: list[str] = []
        self.lost: list[str] = []
        self.excused = 0

    def get(self, path: str) -> tuple[int, str]:
        for _ in range(len(self.addresses)):
            connection = http.client.HTTPConnection(self.addresses[0], 8080, timeout=10)
            try:
                connection.request("GET", path)
                response = connection.getresponse()
                return response.status, response.read().decode().strip()
            except ConnectionRefusedError:
                self.addresses.append(self.addresses.pop(0))
            except (OSError, http.client.HTTPException) as error:
                return 0, repr(error)
            finally:
                connection.close()
        return 0, "no proxy accepts connections"

    def run(self) -> None:
        for path in itertools.cycle(["/"] * 4 + ["/order"]):
            if self.finished.wait(0.08):
                return
            status, text = self.get(path)
            if status == 200:
                (self.pages if path == "/" else self.orders).append(text)
            elif text == "no database" and self.database_restarts:
                self.excused += 1
            else:
                self.lost.append(f"{time.strftime('%X')} {path}: {status} {text}")


class Shop(unittest.TestCase):
    def setUp(self) -> None:
        require(glob.glob("/usr/lib/postgresql/*/bin/initdb"), "PostgreSQL is not installed")
        programs = Path(require_program("traefik")).resolve().parent
        self.cluster = self.enterContext(RecommendedCluster(servers=1, clients=3))
        self.server = self.cluster.servers[0]
        for client in self.cluster.clients:
            client.machine.ok(f"mount --bind {programs} /usr/local/bin")
        shutil.copytree(f"{SOURCE}/examples/production", self.server.dir, dirs_exist_ok=True)
        self.prepare()
        self.cluster.form()
        self.customers = Customers([client.ip for client in self.cluster.clients])
        self.addCleanup(self.customers.finished.set)
        self.history: list[str] = []
        self.unused = set(re.findall(r"(?m)^## (.*)", GUIDE))

    def prepare(self) -> None:
        """Changes the machines or the job files before the cluster is formed."""

    def edit(self, name: str, pattern: str, replacement: str) -> None:
        path = Path(self.server.dir, f"{name}.nomad.hcl")
        text, count = re.subn(pattern, replacement, path.read_text(), count=1)
        self.assertEqual(count, 1, pattern)
        path.write_text(text)

    def follow(self, title: str, node: str = "client-1") -> str:
        """Runs a section's commands, and returns their output."""
        self.unused.discard(title)
        output = ""
        for line in re.findall(rf"(?s)## {title}\n.*?```sh\n(.*?)```", GUIDE)[0].replace("client-1", node).splitlines():
            print(time.strftime("%X"), line, flush=True)
            done = self.server.cli(*shlex.split(line, comments=True)[1:], ok=False)
            output += done.stdout + done.stderr
            self.assertEqual(done.returncode, int("# exits with 1" in line), done.stdout + done.stderr)
            self.assertEqual(self.customers.lost, [], self.history)
        return output

    def watch_catalog(self) -> None:
        """Records the shop's registrations, which tell whether drover or a proxy has lost a request."""
        last = None
        while not self.customers.finished.wait(0.25):
            instances = sorted(one["Port"] for one in self.server.get("/v1/service/shop"))
            if instances != last:
                self.history.append(f"{time.strftime('%X')} {instances}")
            last = instances

    def running(self, job: str) -> list[Any]:
        return [alloc for alloc in self.server.allocs(job) if alloc["ClientStatus"] == "running"]

    def problems(self) -> set[tuple[str, str]]:
        return {(one["Subject"], one["Kind"]) for one in self.server.get("/v1/problems")["Problems"]}

    def wait_for_page(self, text: str) -> None:
        wait_for(f"all instances show {text!r}", lambda: self.customers.pages[-12:] == [text] * 12)

    def reboot(self, client: MachineAgent) -> None:
        has_database = self.running("postgres")[0]["NodeName"] == client.name
        preview = self.server.cli("node", "drain", "-dry-run", client.name, ok=False)
        self.assertEqual(preview.returncode, 2 if has_database else 0, preview.stdout + preview.stderr)
        self.customers.database_restarts = has_database
        self.assertEqual("Cannot move" in self.follow("Reboot a node", client.name), has_database)
        self.assertEqual(("postgres", "service-down") in self.problems(), has_database)
        client.cli("node", "shutdown", "-yes")
        client.process.wait()
        boot_id = Path(client.dir, "boot_id")
        boot_id.write_text(f"{uuid.uuid4()}\n")
        client.start(env={"DROVER_BOOT_ID_FILE": str(boot_id)})
        self.follow("Return the node", client.name)
        returned = Customers([client.ip])
        wait_for("the node's proxy takes orders", lambda: all(returned.get("/order")[0] == 200 for _ in range(6)),
                 every=0.5)
        self.customers.database_restarts = False

    def open_shop(self) -> str:
        logs = self.follow("Start")
        for client in self.cluster.clients:
            wait_for(f"the shop answers on {client.name}", lambda: Customers([client.ip]).get("/")[0] == 200)
        self.customers.start()
        threading.Thread(target=self.watch_catalog, daemon=True).start()
        self.wait_for_page("release 1, key a")
        return logs

    def deploy(self) -> None:
        self.follow("Deploy")
        failed = self.follow("A failed deploy")
        self.assertIn("The last deployment above is its rollback", failed)
        self.assertIn('job "migrate" had to succeed', failed)
        self.assertIn(("shop", "dependency-failed"), self.problems())
        self.wait_for_page("release 2, key a")
        self.follow("Repair the migration")

    def restart(self) -> None:
        self.follow("A malformed secret")
        wait_for("the error is reported", lambda: ("shop", "template-failing") in self.problems(), every=0.5)
        self.follow("Rotate a secret")
        self.wait_for_page("release 3, key b")
        self.follow("Restart")

    def close_shop(self) -> None:
        self.customers.finished.set()
        self.customers.join()
        self.assertEqual(self.customers.lost, [], self.history)
        print(f"{len(self.customers.pages)} pages and {len(self.customers.orders)} orders succeeded; "
              f"{self.customers.excused} orders failed while the database's node restarted")


class ProductionGuide(Shop):
    def test_routine_work_loses_no_request(self) -> None:
        self.assertEqual(set(re.findall(r'(?m)^\[(\d)\] .*"GET / ', self.open_shop())), set("012"))
        self.deploy()
        self.restart()
        for client in self.cluster.clients:
            self.reboot(client)
        self.follow("Spread the instances again")
        self.assertEqual(len({alloc["NodeID"] for alloc in self.running("shop")}), 3)
        self.close_shop()

        self.follow("Back up")
        dump, = wait_for("the dump exists", lambda: [
            path for client in self.cluster.clients for path in Path(client.data_dir).glob("*volumes/*/shop-*.sql")])
        self.assertLessEqual(set(self.customers.orders), set(re.findall(r"(?m)^(\d+)\t", dump.read_text())))
        self.assertEqual(self.unused, set())
        create = re.findall(r"(?m)^drover (volume create \S+)", GUIDE)[0]
        self.assertIn("2 volumes now have the name", self.server.cli(*create.split()).stderr)


class WithConsul(ProductionGuide):
    def prepare(self) -> None:
        require_program("consul")
        first = self.cluster.clients[0]
        for client in self.cluster.clients:
            role = "-server -bootstrap" if client is first else f"-retry-join={first.ip} -retry-interval=1s"
            program = f"env TMPDIR={client.dir} /usr/local/bin/consul"  # each run of it leaves a directory there
            command = (f"{program} agent {role} -bind={client.ip} -data-dir={client.dir}/consul "
                       "-hcl=disable_update_check=true")
            client.add_config("consul {}")
            consul = subprocess.Popen([*client.machine.enter, *command.split()], stdout=subprocess.DEVNULL)
            self.addCleanup(consul.wait)
            self.addCleanup(consul.kill)
            wait_for("Consul has a leader", lambda: client.machine.run(f"{program} kv put a b").stdout)
        self.edit("shop", r'provider += "nomad"', 'provider = "consul"')
        self.edit("shop", r"passing_only = true", "")
        self.edit("shop", r"network \{", VERSION_CONSTRAINT + "\nnetwork {")
        self.edit("traefik", r'(?s)"--providers.nomad.*watch=true",',
                  '"--providers.consulcatalog.exposedbydefault=false", "--providers.consulcatalog.refreshinterval=1s",')


class OnlyMaxParallel(Shop):
    def prepare(self) -> None:
        self.edit("shop", r"update \{[^}]*\}", "update { max_parallel = 1 }")

    def test_routine_work_loses_no_request(self) -> None:
        self.open_shop()
        self.follow("Deploy")
        # Nothing reverts this release, and its deployment would take ten minutes to fail.
        self.server.cli("job", "run", "-detach", "-var", "release=broken", "shop.nomad.hcl")
        wait_for("the crash is reported", lambda: "shop" in dict(self.problems()), every=0.5)
        self.server.cli("job", "revert", "shop", "1")
        self.follow("Repair the migration")
        self.restart()
        for client in self.cluster.clients:
            self.reboot(client)
        self.close_shop()


class SingleReplica(Shop):
    """A restart interrupts a single replica, so this rotates no secret."""

    def prepare(self) -> None:
        self.edit("shop", r"count += 3", "count = 1")
        self.edit("shop", r"update \{", "update {\ncanary = 1\nauto_promote = true")

    def test_updates_and_drains_lose_no_request(self) -> None:
        self.open_shop()
        self.deploy()
        self.wait_for_page("release 3, key a")
        for client in self.cluster.clients:
            self.reboot(client)
        self.close_shop()


class NodeInMaintenance(Shop):
    def prepare(self) -> None:
        self.edit("shop", r"network \{", "constraint { distinct_hosts = true }\nnetwork {")

    def test_routine_work_loses_no_request(self) -> None:
        self.open_shop()
        database_node = self.running("postgres")[0]["NodeName"]
        node = next(client.name for client in self.cluster.clients if client.name != database_node)
        self.follow("Reboot a node", node)
        self.assertEqual(len(self.running("shop")), 2)
        self.deploy()
        self.restart()
        self.follow("Return the node", node)
        wait_for("the third replica runs", lambda: len(self.running("shop")) == 3)
        self.close_shop()


if __name__ == "__main__":
    unittest.main()
