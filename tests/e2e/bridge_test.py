# SPDX-License-Identifier: Apache-2.0
"""Tests traffic through the bridge, with both iptables backends and Docker's FORWARD policy. Tasks only sleep: the
test opens sockets in their namespaces. The host and its neighbour are private namespaces too."""
import contextlib
import ctypes
import http.client
import os
import select
import socket
import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from drover import Agent, job, task, wait_for
from require import require

HOST, PEER = "/proc/self/ns/net", "/run/netns/peer"
CONFIG = """client {
  network_interface           = "out0"
  bridge_network_subnet_ipv6  = "fd00:b::/112"
  bridge_network_hairpin_mode = true
  host_network "local" { cidr = "127.0.0.1/32" }
}"""
TOPOLOGY = """
mount --make-rprivate /
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /usr/local/sbin
for tool in iptables ip6tables; do
  for suffix in "" -save -restore; do ln -s /usr/sbin/xtables-{backend}-multi /usr/local/sbin/$tool$suffix; done
  $tool -P FORWARD DROP
done
echo 0 > /proc/sys/net/ipv6/conf/default/accept_dad
ip link set lo up
ip netns add peer
ip link add out0 index 10 up type veth peer eth0 netns peer
ip address add 10.99.0.1/24 dev out0
ip address add fd00:99::1/64 dev out0 nodad
ip -n peer link set eth0 up
ip -n peer address add 10.99.0.2/24 dev eth0
ip -n peer address add fd00:99::2/64 dev eth0 nodad
ip -n peer route add default via 10.99.0.1
"""
FLUSH = "for t in filter nat mangle; do for p in iptables ip6tables; do $p -t $t -F; $p -t $t -X; done; done"


def shell(script: str, netns: str = HOST) -> str:
    return subprocess.check_output(["nsenter", f"-n{netns}", "sh", "-ec", script], text=True,
                                   env={"PATH": "/usr/local/sbin:/usr/sbin:/usr/bin"})


class NftBackend(unittest.TestCase):
    backend = "nft"
    agent: Agent

    @classmethod
    def setUpClass(cls) -> None:
        require(os.geteuid() == 0, "needs root")
        os.unshare(os.CLONE_NEWNS | os.CLONE_NEWNET)
        shell(TOPOLOGY.format(backend=cls.backend))
        cls.agent = Agent(CONFIG)
        cls.addClassCleanup(cls.agent.destroy)
        cls.agent.start()

    def tearDown(self) -> None:
        for each in self.agent.get("/v1/jobs"):
            self.stop(each["ID"])
        self.assertNotRegex(shell("iptables-save; ip6tables-save; ip link; ls /run/cni/nomad /run/drover-net/*"),
                            r"to-destination (?!127)|alloc |veth|\n172\.|\nfd00")

    def submit(self, name: str, port: int, host_network: str = "default") -> None:
        ports = [{"Label": "p", "Value": port, "To": 80, "HostNetwork": host_network}]
        self.agent.run_job(job(name, [task()], Networks=[{"Mode": "bridge", "ReservedPorts": ports}]))

    def start(self, name: str, port: int, host_network: str = "default") -> str:
        """Runs an allocation that publishes its port 80, and returns its namespace."""
        self.submit(name, port, host_network)
        return f"{self.agent.data_dir}/client/netns/{self.agent.wait_running(name, 1)[0]['ID']}"

    def stop(self, name: str) -> None:
        self.agent.delete(f"/v1/job/{name}")
        wait_for(f"the end of {name}", lambda: all(a["ClientStatus"] == "complete" for a in self.agent.allocs(name)))

    def open(self, netns: str, kind: int, port: int = 0) -> socket.socket:
        """Opens a dual-stack socket in the namespace."""
        def inside() -> socket.socket:
            with open(netns) as file:
                self.assertEqual(ctypes.CDLL(None).setns(file.fileno(), 0), 0)
            return socket.socket(socket.AF_INET6, kind)

        with ThreadPoolExecutor(1) as thread:
            opened = thread.submit(inside).result()
        self.addCleanup(opened.close)
        opened.settimeout(20)
        opened.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        opened.bind(("::", port))
        return opened

    def connect(self, source: str, ip: str, port: int, target: str) -> str:
        """Expects the connection at the target's port 80, and returns the source address that the target sees."""
        with self.open(target, socket.SOCK_STREAM, 80) as server, self.open(source, socket.SOCK_STREAM) as client:
            server.listen()
            client.connect((ip if ":" in ip else f"::ffff:{ip}", port))
            accepted, address = server.accept()
            accepted.close()
            return str(address[0]).removeprefix("::ffff:")

    def test_paths(self) -> None:
        web, other = self.start("web", 8001), self.start("other", 8002)
        for host, peer in (("10.99.0.1", "10.99.0.2"), ("fd00:99::1", "fd00:99::2")):
            self.assertEqual(self.connect(PEER, host, 8001, web), peer)
            self.assertEqual(self.connect(web, peer, 80, PEER), host)
            for source in (HOST, other, web):
                self.connect(source, host, 8001, web)
        self.connect(HOST, "127.0.0.1", 8001, web)
        self.assertRaises(ConnectionRefusedError, self.connect, HOST, "::1", 8001, web)
        address = self.agent.get(f"/v1/allocation/{Path(web).name}")["NetworkStatus"]["Address"]
        self.connect(PEER, address, 80, web)
        self.assertEqual(self.connect(other, address, 80, web), self.connect(other, "10.99.0.1", 80, HOST))

    def test_loopback_stays_private(self) -> None:
        local, other = self.start("local", 8003, "local"), self.start("other", 8004)
        self.connect(HOST, "127.0.0.1", 8003, local)
        self.assertRaises(ConnectionRefusedError, self.connect, PEER, "10.99.0.1", 8003, local)
        servers = [self.open(local, socket.SOCK_DGRAM, 80), self.open(HOST, socket.SOCK_DGRAM, 8005)]
        for source in (other, PEER):
            shell("ip address flush dev lo; echo 1 > /proc/sys/net/ipv4/conf/eth0/route_localnet", source)
            for port in (8003, 8005):
                self.open(source, socket.SOCK_DGRAM).sendto(b"x", ("::ffff:127.0.0.1", port))
            self.connect(source, "10.99.0.1", 80, HOST)  # follows the datagrams on the same link
        self.assertEqual(select.select(servers, [], [], 0)[0], [])
        self.assertIn("[2:58] -A DROVER-LOOPBACK", shell("iptables-save -c -t mangle"))

    def test_udp_flows_follow_the_port(self) -> None:
        client = self.open(PEER, socket.SOCK_DGRAM)

        def arrives(netns: str, port: int) -> None:
            with self.open(netns, socket.SOCK_DGRAM, port) as server:
                for ip in ("::ffff:10.99.0.1", "fd00:99::1"):
                    client.sendto(b"x", (ip, 8006))
                    server.sendto(*server.recvfrom(1))
                    self.assertEqual(client.recvfrom(1)[1][:2], (ip, 8006))

        for name in ("first", "second"):
            arrives(self.start(name, 8006), 80)
            self.stop(name)
            arrives(HOST, 8006)

    def test_a_udp_peer_that_the_task_spoke_to_first_reaches_its_successor(self) -> None:
        peer = self.open(PEER, socket.SOCK_DGRAM, 7946)
        for name in ("first", "second"):
            with self.open(self.start(name, 8014), socket.SOCK_DGRAM, 80) as member:
                for ip in ("::ffff:10.99.0.2", "fd00:99::2"):
                    member.sendto(b"x", (ip, 7946))
                    sender = peer.recvfrom(1)[1]
                    self.assertEqual(sender[1], 80, "the predecessor's flow still holds the port")
                    peer.sendto(b"y", sender)
                    self.assertEqual(member.recv(1), b"y")
            self.stop(name)

    def test_a_loopback_resolver_serves_tasks(self) -> None:
        Path("/run/resolv.conf").write_text("nameserver 127.0.0.2\n")
        shell("mount --bind /run/resolv.conf /etc/resolv.conf; iptables -I INPUT -i nomad -j DROP")
        self.addCleanup(shell, "umount /etc/resolv.conf; iptables -D INPUT -i nomad -j DROP")
        web = self.start("web", 8015)
        server, = self.agent.get(f"/v1/allocation/{Path(web).name}")["NetworkStatus"]["DNS"]["Servers"]
        with socket.socket(type=socket.SOCK_DGRAM) as resolver, self.open(web, socket.SOCK_DGRAM) as client:
            resolver.bind(("127.0.0.2", 53))
            resolver.settimeout(20)
            client.connect((f"::ffff:{server}", 53))
            client.send(b"q")
            query, sender = resolver.recvfrom(1)
            self.assertEqual(sender[0], "127.0.0.1")
            resolver.sendto(query, sender)
            self.assertEqual(client.recv(1), b"q")

    def test_node_wide_mtu_and_name_servers(self) -> None:
        with Agent('client {\nbridge_network_name = "other0"\nbridge_network_subnet = "10.98.0.0/24"\n'
                   'bridge_network_mtu = 1400\nbridge_network_dns = ["10.99.0.53"]\n}') as agent:
            script = "echo $(cat /sys/class/net/eth0/mtu /etc/resolv.conf) > /alloc/data/seen"
            agent.run_job(job("seen", [task(driver="exec", command="/bin/sh", args=["-c", script])], kind="batch",
                              Networks=[{"Mode": "bridge", "DNS": {"Searches": ["own.test"]}}]))
            alloc, = wait_for("its end", lambda: [a for a in agent.allocs("seen") if a["ClientStatus"] == "complete"])
            self.assertRegex(Path(agent.data_dir, "alloc", alloc["ID"], "alloc/data/seen").read_text(),
                             "^1400 nameserver 10.99.0.53 search own.test")

    def test_other_udp_flows_survive(self) -> None:
        client, server = self.open(self.start("web", 8013), socket.SOCK_DGRAM), self.open(PEER, socket.SOCK_DGRAM, 53)
        for ip in ("::ffff:10.99.0.2", "fd00:99::2"):
            client.sendto(b"x", (ip, 53))
        queries = [server.recvfrom(1), server.recvfrom(1)]
        self.start("dns", 53)
        for query in queries:
            server.sendto(*query)
            self.assertEqual(client.recv(1), b"x")

    def test_flushed_firewall(self) -> None:
        web = self.start("web", 8007)
        shell(FLUSH + "; iptables -N CNI-FORWARD; iptables -A FORWARD -j CNI-FORWARD"
              "; iptables -I FORWARD -p tcp -d 10.99.0.2 --dport 80 -j REJECT")
        self.start("other", 8008)
        for host in ("10.99.0.1", "fd00:99::1"):
            self.connect(PEER, host, 8007, web)
        self.assertRaises(ConnectionRefusedError, self.connect, web, "10.99.0.2", 80, PEER)

        # The periodic check, which also runs at startup, keeps the operator's rules.
        shell(f"iptables -t nat -F DROVER-PORTS-{8007 % 16}; iptables -A NOMAD-ADMIN -s 10.99.0.2 -j REJECT")
        self.agent.kill9()
        self.agent.start()
        wait_for("the rule", lambda: "8007" in shell("iptables -w -t nat -S"))
        self.connect(HOST, "10.99.0.1", 8007, web)
        self.assertRaises(ConnectionRefusedError, self.connect, PEER, "10.99.0.1", 8007, web)
        self.assertEqual(shell("iptables -w -S FORWARD").count("DROVER"), 1)

        # It has recorded them, so they return after a flush. So do the links.
        self.agent.kill9()
        shell(FLUSH + "; ip link delete nomad")
        self.agent.start()
        wait_for("the rule", lambda: "8007" in shell("iptables -w -t nat -S"))
        self.assertIn("REJECT", shell("iptables -w -S NOMAD-ADMIN"))
        wait_for("the links", lambda: shell("ip -o link show master nomad || :").count("state UP") == 2)
        self.assertRaises(ConnectionRefusedError, self.connect, PEER, "10.99.0.1", 8007, web)
        for source, host in ((HOST, "10.99.0.1"), (PEER, "fd00:99::1")):
            self.connect(source, host, 8007, web)
        shell("iptables -w -F NOMAD-ADMIN")

    def test_intact_rules_are_not_rebuilt(self) -> None:
        self.start("web", 8009)
        before = self.agent.log().count("rebuilt")
        self.start("other", 8010)
        self.stop("other")
        self.assertEqual(self.agent.log().count("rebuilt"), before)

    def test_agent_killed_while_rules_change(self) -> None:
        self.start("web", 8011)
        wrapper = Path("/usr/local/sbin/iptables-restore")
        real = wrapper.readlink()
        for command in ("-A", "-D"):
            staged = wrapper.with_name("staged")
            staged.write_text(f"""#!/bin/sh
rules=$(cat)
case $rules in *"{command} DROVER-PORTS-"*) ln -sf {real} {wrapper}; kill -9 {self.agent.process.pid};; esac
echo "$rules" | {real} iptables-restore "$@"
""")
            staged.chmod(0o755)
            staged.replace(wrapper)
            with contextlib.suppress(OSError, http.client.HTTPException):
                if command == "-A":
                    self.submit("killed", 8012)
                else:
                    self.agent.delete("/v1/job/killed")
            self.agent.process.wait(60)
            self.agent.start()
            if command == "-A":
                self.connect(PEER, "10.99.0.1", 8012, self.start("killed", 8012))


class LegacyBackend(NftBackend):
    backend = "legacy"


if __name__ == "__main__":
    unittest.main(verbosity=2)
