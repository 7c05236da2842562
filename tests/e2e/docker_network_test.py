# SPDX-License-Identifier: Apache-2.0
"""Docker tasks in networks of allocations, which the docker driver makes itself, and their published ports outside of one:
with a real daemon, whose own bridge and rules are in a network namespace of this test, and real connections.
"""
import http.client
import os
import signal
import sys
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "support"))
import dockerd  # noqa: E402
import network_test as net  # noqa: E402
from drover import Agent, job, task, wait_for  # noqa: E402

SERVE = {"image": dockerd.IMAGE, "command": "/bin/httpd", "args": ["-f", "-p", "8000", "-h", "/etc"]}


def setUpModule():
    if reason := dockerd.missing():
        print(f"skipped: {reason}")
        sys.exit(77)
    net.setUpModule()


def tearDownModule():
    net.tearDownModule()


def fetch(address):
    return net.fetch(address + "/passwd")


class Docker(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.daemon = dockerd.Dockerd(bridge="172.29.0.1/16")
        cls.addClassCleanup(cls.daemon.destroy)
        cls.daemon.start()

    def setUp(self):
        self.addCleanup(self.daemon.remove_containers)  # of a test that failed: the next ones would count them
        self.begin()

    def begin(self):
        self.agent = Agent(net.config() + f'\nplugin "docker" {{\n config {{\n  endpoint = "unix://{self.daemon.socket}"\n }}\n}}\n')
        self.addCleanup(self.agent.destroy)
        self.start()

    def start(self, **more):
        self.agent.start(**more)
        wait_for("docker healthy", lambda: self.agent.driver_healthy(self.agent.get("/v1/nodes")[0], "docker"), 60)

    def submit(self, network, *more, **config):
        server = task("server", driver="docker", Config=dict(SERVE, **config), KillTimeout=10**9)
        self.agent.run_job(job("net", [server, *more], Networks=[network], **net.ONCE))

    def running(self):
        alloc = self.agent.wait_running("net", 1, 60)[0]["ID"]
        # An allocation is running as soon as one of its tasks is.
        wait_for("all tasks running", lambda: all(
            t["State"] == "running" for t in self.agent.get(f"/v1/allocation/{alloc}")["TaskStates"].values()))
        return self.agent.get(f"/v1/allocation/{alloc}")

    def left(self):
        """What is left of networks and containers."""
        rules = [line for line in net.left_over(self.agent) if "-d 172.29" not in line]
        return rules + self.daemon.containers()

    def purge(self):
        self.agent.delete("/v1/job/net?purge=true")
        wait_for("nothing left", lambda: not self.left(), every=0.1)

    def inside(self, alloc, script):
        return self.agent.cli("alloc", "exec", "-task", "server", alloc["ID"], "/bin/sh", "-c", script).stdout

    def test_bridge_with_a_task_of_another_driver(self):
        other = task("other", driver="raw_exec", args=["3602"])
        self.submit({"Mode": "bridge", "DynamicPorts": [{"Label": "www", "To": 8000}], "Hostname": "web",
                     "DNS": {"Servers": ["192.0.2.53"]}}, other, extra_hosts=["host.docker.internal:host-gateway"])
        alloc = self.running()
        address = alloc["NetworkStatus"]["Address"]
        port = alloc["AllocatedResources"]["Shared"]["Ports"][0]["Value"]
        everywhere = (f"{address}:8000", f"127.0.0.1:{port}", f"10.99.0.1:{port}")
        for each in everywhere:
            wait_for(f"answer at {each}", lambda a=each: fetch(a) == 200)
        self.assertEqual(self.inside(alloc, "hostname"), "web\n")
        self.assertIn(f"{address} web\n", self.inside(alloc, "cat /etc/hosts"))
        self.assertIn("172.26.64.1 host.docker.internal\n", self.inside(alloc, "cat /etc/hosts"))
        self.assertIn("nameserver 192.0.2.53\n", self.inside(alloc, "cat /etc/resolv.conf"))
        server = next(c["Id"] for c in self.daemon.containers() if "server" in c["Names"][0])
        pid = self.daemon.api("GET", f"/containers/{server}/json")["State"]["Pid"]
        sleeper, = self.agent.find_processes(r"^/bin/sleep 3602")
        self.assertEqual(os.readlink(f"/proc/{pid}/ns/net"), os.readlink(f"/proc/{sleeper}/ns/net"))
        # Agent and plugin are killed; the containers and their network are as they were.
        containers = {c["Id"] for c in self.daemon.containers()}
        self.assertEqual(len(containers), 2)
        os.kill(self.agent.find_processes("drover-driver-docker")[0], signal.SIGKILL)
        self.agent.kill9()
        self.start()
        wait_for("the task recovered", lambda: self.agent.cli(
            "alloc", "exec", "-i=false", "-task", "server", alloc["ID"], "/bin/true", ok=False).returncode == 0)
        self.assertEqual(self.running()["NetworkStatus"], alloc["NetworkStatus"])
        self.assertEqual({c["Id"] for c in self.daemon.containers()}, containers)
        for each in everywhere:
            self.assertEqual(fetch(each), 200)
        # A restarted task joins it again.
        self.agent.cli("alloc", "restart", alloc["ID"], "server")
        wait_for("another container", lambda: {c["Id"] for c in self.daemon.containers()} not in (containers, set()))
        for each in everywhere:
            wait_for(f"answer at {each}", lambda a=each: fetch(a) == 200)
        self.purge()

    def test_killed_between_the_drivers_network_and_its_record(self):
        for failpoint in ("network_intended", "netns_made", "network_made", "network_deleted"):
            with self.subTest(failpoint=failpoint):
                self.agent.stop()
                self.start(env={"DROVER_FAILPOINT": failpoint})
                died = lambda: self.agent.process.poll() is not None  # noqa: E731
                try:
                    self.submit({"Mode": "bridge"})
                    if failpoint == "network_deleted":
                        self.running()
                        self.agent.delete("/v1/job/net")
                except (OSError, http.client.HTTPException):
                    pass
                wait_for("the agent's end at its failpoint", died)
                self.start()
                if failpoint == "network_deleted":
                    self.agent.wait_status("net", "complete")
                else:
                    address = self.running()["NetworkStatus"]["Address"]
                    wait_for("answer", lambda: fetch(f"{address}:8000") == 200)
                    self.assertEqual(len(self.daemon.containers()), 2)
                self.purge()

    def test_what_nobody_knows_any_more_is_removed(self):
        self.submit({"Mode": "bridge"})
        self.running()
        self.agent.kill9()
        self.agent.kill_the_rest()
        for container in self.daemon.containers():
            if "server" in container["Names"][0]:
                self.daemon.api("DELETE", f"/containers/{container['Id']}?force=1")
        self.assertEqual(len(self.daemon.containers()), 1)
        for name in ("server", "client/state.db", "client/state.db-wal", "client/state.db-shm", "client/tasks"):
            net.run("rm", "-rf", os.path.join(self.agent.data_dir, name))
        self.start()
        wait_for("nothing left", lambda: not self.left(), 60, every=0.1)

    def test_the_daemon_takes_the_network_with_it(self):
        """Without live-restore, stopped or killed: the restart policy begins both tasks again, in a network made anew."""
        server = task("server", driver="docker", Config=dict(SERVE), KillTimeout=10**9)
        for end in (self.daemon.stop, self.daemon.kill9):
            with self.subTest(end=end.__name__):
                self.agent.run_job(job("net", [server, task("other", driver="raw_exec", args=["3603"])],
                                       Networks=[{"Mode": "bridge", "DynamicPorts": [{"Label": "www", "To": 8000}]}],
                                       RestartPolicy={"Attempts": 20, "Mode": "fail", "Interval": 600 * 10**9, "Delay": 10**9}))
                alloc = self.running()
                address = f"127.0.0.1:{alloc['AllocatedResources']['Shared']['Ports'][0]['Value']}"
                wait_for("answer", lambda a=address: fetch(a) == 200)
                first, = self.agent.find_processes(r"^/bin/sleep 3603")
                end()
                self.daemon.start(image=False)
                wait_for("answer again", lambda a=address: fetch(a) == 200, 90)
                again = wait_for("both run", lambda i=alloc["ID"]: (a := self.agent.get(f"/v1/allocation/{i}"))
                                 and all(t["State"] == "running" and t["Restarts"] for t in a["TaskStates"].values())
                                 and a)
                self.assertIn("The allocation's network is gone", [
                    e["Details"].get("restart_reason") for e in again["TaskStates"]["other"]["Events"]])
                second, = self.agent.find_processes(r"^/bin/sleep 3603")
                self.assertNotEqual(first, second)
                server_id = next(c["Id"] for c in self.daemon.containers() if "server" in c["Names"][0])
                pid = self.daemon.api("GET", f"/containers/{server_id}/json")["State"]["Pid"]
                self.assertEqual(os.readlink(f"/proc/{pid}/ns/net"), os.readlink(f"/proc/{second}/ns/net"))
                self.assertEqual(len(self.agent.allocs("net")), 1)
                self.purge()

    def test_live_restore_keeps_it(self):
        self.agent.destroy()
        type(self).daemon.stop()  # there is one bridge
        self.addCleanup(type(self).daemon.start, image=False)
        self.daemon = dockerd.Dockerd(live_restore=True, bridge="172.29.0.1/16")
        self.addCleanup(self.daemon.destroy)
        self.daemon.start()
        self.begin()
        self.submit({"Mode": "bridge", "DynamicPorts": [{"Label": "www", "To": 8000}]})
        alloc = self.running()
        address = f"127.0.0.1:{alloc['AllocatedResources']['Shared']['Ports'][0]['Value']}"
        wait_for("answer", lambda: fetch(address) == 200)
        containers = {c["Id"] for c in self.daemon.containers()}
        self.daemon.stop()
        self.assertEqual(fetch(address), 200)
        # The agent and the plugin come back while there is no daemon.
        os.kill(self.agent.find_processes("drover-driver-docker")[0], signal.SIGKILL)
        self.agent.kill9()
        self.agent.start()
        self.assertEqual(self.running()["ID"], alloc["ID"])
        self.daemon.start(image=False)
        wait_for("docker healthy", lambda: self.agent.driver_healthy(self.agent.get("/v1/nodes")[0], "docker"), 60)
        self.assertEqual({c["Id"] for c in self.daemon.containers()}, containers)
        self.assertEqual(fetch(address), 200)
        self.assertEqual(self.running()["NetworkStatus"], alloc["NetworkStatus"])
        self.purge()

    def test_published_ports_outside_of_an_allocations_network(self):
        for network, config in (({"DynamicPorts": [{"Label": "www", "To": 8000}]}, {"ports": ["www"]}),
                                ({"ReservedPorts": [{"Label": "www", "Value": 18090, "To": 8000}]}, {"ports": ["www"]}),
                                ({"ReservedPorts": [{"Label": "www", "Value": 8000}]}, {"network_mode": "host"})):
            with self.subTest(network=network):
                self.submit(network, **config)
                alloc = self.running()
                port = alloc["AllocatedResources"]["Shared"]["Ports"][0]
                address = f"{port['HostIP']}:{port['Value']}"
                wait_for(f"answer at {address}", lambda: fetch(address) == 200)
                if config.get("network_mode") != "host":
                    self.assertRegex(self.inside(alloc, "ip -o -4 address show eth0"), r"inet 172\.29\.")
                self.purge()
                with self.assertRaises(OSError):
                    fetch(address)


if __name__ == "__main__":
    unittest.main(verbosity=2)
