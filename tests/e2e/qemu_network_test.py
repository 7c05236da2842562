# SPDX-License-Identifier: Apache-2.0
"""A virtual machine in the network of an allocation: qemu's user networking listens inside it, and a port of the machine
is forwarded to there and on into the guest, with a real guest and a real connection.
"""
import os
import socket
import sys
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "support"))
import driver_guest  # noqa: E402
import guest  # noqa: E402
import network_test as net  # noqa: E402
from drover import BUILD, Agent, job, task, wait_for  # noqa: E402

GUEST = """
while :; do echo hello from the guest | nc -l -p 7; done
"""


def setUpModule():
    global KERNEL, INITRD
    try:
        KERNEL, INITRD = driver_guest.make(os.path.join(BUILD, "driver-guest"))
    except guest.Missing as reason:
        print(f"skipped: {reason}")
        sys.exit(77)
    net.setUpModule()


def tearDownModule():
    net.tearDownModule()


class Qemu(unittest.TestCase):
    def test_bridge(self):
        agent = Agent(net.config() + f'\nplugin "qemu" {{\n config {{\n  image_paths = ["{os.path.dirname(KERNEL)}"]\n }}\n}}\n')
        self.addCleanup(agent.destroy)
        agent.start()
        wait_for("qemu healthy", lambda: agent.driver_healthy(agent.get("/v1/nodes")[0], "qemu"), 60)
        vm = task("vm", "qemu", Resources={"CPU": 100, "MemoryMB": 128}, Config={
            "kernel": KERNEL, "initrd": INITRD, "append": driver_guest.append(GUEST), "port_map": {"ctl": 7},
            "args": driver_guest.ARGS})
        agent.run_job(job("net", [vm, task("other", args=["3603"])], **net.ONCE,
                          Networks=[{"Mode": "bridge", "DynamicPorts": [{"Label": "ctl", "To": 7007}]}]))
        alloc = agent.get(f"/v1/allocation/{agent.wait_running('net', 1)[0]['ID']}")
        port = alloc["AllocatedResources"]["Shared"]["Ports"][0]["Value"]

        def hello(address):
            with socket.create_connection(address, timeout=10) as connection:
                return connection.recv(100) == b"hello from the guest\n"
        for address in (("127.0.0.1", port), (alloc["NetworkStatus"]["Address"], 7007)):
            wait_for(f"the guest's word at {address}", lambda a=address: hello(a), 120, every=0.5)
        pids = [agent.find_processes(p)[-1] for p in ("qemu-system", "^/bin/sleep 3603")]
        self.assertEqual(*[os.readlink(f"/proc/{pid}/ns/net") for pid in pids])
        agent.kill9()
        agent.start()
        agent.wait_running("net", 1)
        self.assertTrue(wait_for("the guest's word", lambda: hello(("127.0.0.1", port)), every=0.5))
        agent.delete("/v1/job/net?purge=true")
        wait_for("nothing of the network left", lambda: not net.left_over(agent), 60, every=0.1)


if __name__ == "__main__":
    unittest.main(verbosity=2)
