# SPDX-License-Identifier: Apache-2.0
"""Simulates hosts as network namespaces on one bridge, and drops packets between them on request.

The namespaces are anonymous, so they disappear with their last process.
"""
import contextlib
import os
import subprocess
import threading
from typing import Iterator

BRIDGE_ADDRESS = "10.99.0.254"


def run(*command: str) -> None:
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(command)}: {done.stdout}{done.stderr}")


def new_namespace() -> None:
    """Moves the calling thread, and its future children, into a new network namespace."""
    os.unshare(os.CLONE_NEWNET)


def from_hosts(text: str) -> str:
    """Rewrites the test's loopback addresses in `text` for use on a host. See Network.expose_loopback()."""
    return text.replace("127.0.0.1", BRIDGE_ADDRESS)


class Host:
    def __init__(self, number: int) -> None:
        self.address = f"10.99.0.{number}"
        maker = threading.Thread(target=self.make)
        maker.start()
        maker.join()
        place = f"/proc/{os.getpid()}/fd/{self.namespace}"
        self.enter = ["nsenter", f"--net={place}"]  # prefix for commands that run on this host
        run("ip", "link", "add", f"host{number}", "type", "veth", "peer", "name", "eth0", "netns", place)
        run("ip", "link", "set", f"host{number}", "master", "bridge", "up")
        run(*self.enter, "ip", "link", "set", "lo", "up")
        run(*self.enter, "ip", "address", "add", f"{self.address}/24", "dev", "eth0")
        run(*self.enter, "ip", "link", "set", "eth0", "up")

    def make(self) -> None:
        new_namespace()
        self.namespace = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)

    def renumber(self, number: int) -> None:
        run(*self.enter, "ip", "address", "delete", f"{self.address}/24", "dev", "eth0")
        self.address = f"10.99.0.{number}"
        run(*self.enter, "ip", "address", "add", f"{self.address}/24", "dev", "eth0")

    @contextlib.contextmanager
    def drop_from(self, others: "set[Host]") -> Iterator[None]:
        """Drops incoming packets from these hosts."""
        drop = ["INPUT", "-s", ",".join(sorted(other.address for other in others)), "-j", "DROP"]
        run(*self.enter, "iptables", "-w", "-A", *drop)
        yield
        run(*self.enter, "iptables", "-w", "-D", *drop)


class Network:
    """Creates the hosts. The calling thread moves into the bridge's namespace, which is never partitioned."""

    def __init__(self, hosts: int) -> None:
        new_namespace()
        run("ip", "link", "set", "lo", "up")
        run("ip", "link", "add", "bridge", "type", "bridge")
        run("ip", "address", "add", f"{BRIDGE_ADDRESS}/24", "dev", "bridge")
        run("ip", "link", "set", "bridge", "up")
        self.hosts = [Host(number + 1) for number in range(hosts)]

    def expose_loopback(self) -> None:
        """Forwards the hosts' connections to the bridge's address to 127.0.0.1 in the bridge's namespace."""
        with open("/proc/sys/net/ipv4/conf/bridge/route_localnet", "w", encoding="utf-8") as setting:
            setting.write("1")
        run("iptables", "-w", "-t", "nat", "-A", "PREROUTING", "-d", BRIDGE_ADDRESS, "-j", "DNAT", "--to", "127.0.0.1")


@contextlib.contextmanager
def partitioned(*groups: set[Host]) -> Iterator[None]:
    """Partitions the hosts: two can communicate only if they share a group. Groups may overlap."""
    everybody = set().union(*groups)
    with contextlib.ExitStack() as cuts:
        for host in everybody:
            if blocked := everybody.difference(*(group for group in groups if host in group)):
                cuts.enter_context(host.drop_from(blocked))
        yield
