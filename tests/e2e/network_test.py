# SPDX-License-Identifier: Apache-2.0
"""Networks of allocations with the real CNI plugins: bridge, none and a configured one; forwarded ports, names, what is
shown; the agent killed while they are made and removed; and nothing left: no namespace, interface, rule or address.

The test moves into a network namespace of its own first: bridges and iptables rules stay in there.
"""
import ctypes
import json
import os
import re
import signal
import subprocess
import shutil
import sys
import tempfile
import unittest
import urllib.request
import uuid
from pathlib import Path
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "support"))
from drover import Agent, job, task, wait_for  # noqa: E402
from require import require  # noqa: E402

JAVA = """
import java.net.*;
public class Main {
    public static void main(String[] args) throws Exception {
        for (;; Thread.sleep(100)) try {
            var answer = (HttpURLConnection) new URL("http://127.0.0.1:8000/").openConnection();
            System.out.println("answer " + answer.getResponseCode());
            Thread.sleep(3600_000);
        } catch (ConnectException e) {}
    }
}
"""
REPO = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
CNI_PATH = "/usr/lib/cni"
OWN = tempfile.mkdtemp(prefix="drover-cni-")  # configurations and plugins of the test's own
BRIDGE = f"drt{os.getpid() % 1000000}"
LEASES = "/var/run/cni/nomad"
SERVE = ["-m", "http.server", "8000"]
ONCE = dict(RestartPolicy={"Attempts": 0, "Mode": "fail", "Interval": 60 * 10**9, "Delay": 10**9},
            ReschedulePolicy={"Attempts": 0, "Unlimited": False})


def run(*args):
    return subprocess.run(args, check=True, capture_output=True, text=True).stdout


def setUpModule():
    require(not os.path.exists(LEASES), "this host has bridge leases: use tests/launcher/launch.py")
    missing = [p for p in (f"{CNI_PATH}/bridge", f"{CNI_PATH}/portmap", "/usr/sbin/iptables", "/usr/sbin/ip")
               if not os.path.exists(p)]
    reason = "needs root" if os.geteuid() != 0 else f"needs {missing}" if missing else None
    if not reason and ctypes.CDLL(None, use_errno=True).unshare(0x40000000) != 0:  # CLONE_NEWNET
        reason = "no network namespaces: " + os.strerror(ctypes.get_errno())
    if reason:
        print(f"skipped: {reason}")
        sys.exit(77)
    run("ip", "link", "set", "lo", "up")
    run("ip", "link", "add", "out0", "type", "veth", "peer", "name", "out1")  # "the machine's network"
    run("ip", "address", "add", "10.99.0.1/24", "dev", "out0")
    run("ip", "link", "set", "out0", "up")
    run("ip", "link", "set", "out1", "up")
    run("ip", "route", "add", "default", "via", "10.99.0.2")


def tearDownModule():
    subprocess.run(["rm", "-rf", LEASES, OWN, OWN + "-leases"], check=False)


def config(cni_path=f"{CNI_PATH}:{OWN}"):
    # A second client block is merged into the first.
    return f'client {{\n cni_path = "{cni_path}"\n cni_config_dir = "{OWN}"\n bridge_network_name = "{BRIDGE}"\n}}'


def conflist(name, *plugins):
    with open(os.path.join(OWN, name + ".conflist"), "w") as f:
        json.dump({"cniVersion": "1.0.0", "name": name, "plugins": plugins}, f)


def own_plugin(name, script):
    path = os.path.join(OWN, name)
    with open(path, "w") as f:
        f.write("#!/bin/sh\n" + script)
    os.chmod(path, 0o755)


def left_over(agent):
    """What a network leaves in the machine: namespaces, veths, rules that name one, leased addresses."""
    found = [m for m in agent.mounts() if "/netns/" in m]
    netns = os.path.join(agent.data_dir, "client", "netns")
    found += os.listdir(netns) if os.path.isdir(netns) else []
    found += re.findall(r"veth\w+", run("ip", "-o", "link", "show", "type", "veth").replace("out", ""))
    found += [line for line in (run("iptables-save") + run("ip6tables-save")).splitlines()
              if re.search(rf"CNI-[A-Z]+-[0-9a-f]{{8}}|172\.26\.|(?<! ::1)/128|id: |{BRIDGE}|alloc ", line)
              and not re.match("-A DROVER-(FORWARD|MASQUERADE|LOOPBACK) ", line)]  # these belong to the bridge
    for leases in (LEASES, OWN + "-leases/own", OWN + "-leases/refusing", OWN + "-leases/hangs",
                   OWN + "-leases/unplugged"):
        found += [n for n in (os.listdir(leases) if os.path.isdir(leases) else []) if re.match(r"\d+\.", n)]
    return found


def lose_rules():
    """As a reboot does: no rule, no bridge."""
    for tool in ("iptables", "ip6tables"):
        for table in ("filter", "nat", "mangle"):
            run(tool, "-t", table, "-F")
            run(tool, "-t", table, "-X")
    subprocess.run(["ip", "link", "del", BRIDGE], check=False, capture_output=True)


def fetch(address):
    with urllib.request.urlopen(f"http://{address}" + ("" if "/" in address else "/"), timeout=5) as response:
        return response.status


class Networks(unittest.TestCase):
    def setUp(self):
        for name in os.listdir(OWN):
            os.unlink(os.path.join(OWN, name))
        self.configure()
        self.agent = Agent(config())
        self.addCleanup(subprocess.run, ["rm", "-rf", LEASES, OWN + "-leases"], check=False)
        self.addCleanup(lose_rules)  # one that fails leaves the next ones alone
        self.addCleanup(self.agent.destroy)
        self.agent.start()
        self.assertEqual(left_over(self.agent), [])

    def configure(self):
        """What is in cni_config_dir and cni_path when the agent starts."""
        conflist("own", {"type": "ptp", "ipMasq": False,
                         "ipam": {"type": "host-local", "dataDir": OWN + "-leases", "subnet": "10.77.0.0/24"},
                         "dns": {"nameservers": ["192.0.2.1"], "search": ["own.test"]}})
        conflist("unplugged", {"type": "bridge", "bridge": BRIDGE, 
                               "ipam": {"type": "host-local", "dataDir": OWN + "-leases", "subnet": "10.78.0.0/24"}},
                 {"type": "nosuchplugin"})
        conflist("refusing", {"type": "ptp", "ipam": {"type": "host-local", "dataDir": OWN + "-leases",
                                                      "subnet": "10.79.0.0/24"}}, {"type": "refuses"})
        own_plugin("refuses", """cat > /dev/null; [ "$CNI_COMMAND" = DEL ] && exit 0
echo '{"code": 11, "msg": "out of luck", "details": "every day"}'; exit 1
""")
        # It hangs when something is to be made: with a program of its own, and deaf.
        conflist("hangs", {"type": "ptp", "ipam": {"type": "host-local", "dataDir": OWN + "-leases",
                                                   "subnet": "10.80.0.0/24"}}, {"type": "hangs"})
        own_plugin("hangs", f"""cat > /dev/null; cd {OWN}; echo $CNI_COMMAND >> hangs.log
[ "$CNI_COMMAND" = ADD ] || exit 0
trap '' TERM HUP INT; sleep 3604 & wait; wait
""")
        conflist("later-broken", {"type": "ptp"})
        conflist("slow", {"type": "slow"})
        own_plugin("slow", f"""[ -n "$CNI_COMMAND" ] || exit 0
cat > /dev/null; trap '' PIPE; cd {OWN}; echo $CNI_COMMAND >> slow.log
[ -e quick ] || sleep 3
echo end of $CNI_COMMAND >> slow.log; echo '{{"cniVersion": "1.0.0"}}'
""")
        with open(os.path.join(OWN, "broken.conflist"), "w") as f:
            f.write('{"name": "broken", ')

    def group(self, mode, driver="exec", command="/usr/bin/python3", args=SERVE, **network):
        resources = {"CPU": 1, "MemoryMB": 128}  # `alloc exec` starts a second Python under the same limit
        return job("net", [task(driver=driver, command=command, args=args, Resources=resources)],
                   Networks=[dict({"Mode": mode}, **network)], **ONCE)

    def running(self):
        alloc = self.agent.wait_running("net", 1)[0]["ID"]
        return self.agent.get(f"/v1/allocation/{alloc}")

    def purge(self):
        self.agent.delete("/v1/job/net?purge=true")
        wait_for("nothing of the network left", lambda: not left_over(self.agent), every=0.1)

    def inside(self, alloc, script):
        return self.agent.cli("alloc", "exec", alloc["ID"], "/bin/sh", "-c", script).stdout

    def netns_of(self, pid):
        return os.readlink(f"/proc/{pid}/ns/net")

    def forwarded(self, alloc: Any, label: str) -> Any:
        """What the port answers through `alloc port-forward`."""
        with subprocess.Popen([self.agent.program, "alloc", "port-forward", alloc["ID"], label], text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              env=dict(self.agent.env, NOMAD_ADDR=self.agent.address)) as process:
            try:
                said = next(iter(process.stdout or ()), "")
                self.assertRegex(said, r"Forwarding 127\.0\.0\.1:\d+ to")
                return fetch(said.split()[1])
            finally:
                process.kill()

    def test_bridge(self):
        for driver in ("raw_exec", "exec"):
            with self.subTest(driver=driver):
                self.agent.run_job(self.group("bridge", driver, DynamicPorts=[{"Label": "www", "To": 8000}]))
                alloc = self.running()
                status = wait_for("network status", lambda: self.agent.get(
                    f"/v1/allocation/{alloc['ID']}")["NetworkStatus"])
                self.assertEqual(status["InterfaceName"], "eth0")
                self.assertRegex(status["Address"], r"^172\.26\.\d+\.\d+$")
                port = alloc["AllocatedResources"]["Shared"]["Ports"][0]
                self.assertEqual(port["To"], 8000)
                for address in (f"{status['Address']}:8000", f"127.0.0.1:{port['Value']}", f"10.99.0.1:{port['Value']}"):
                    wait_for(f"answer at {address}", lambda a=address: fetch(a) == 200)
                self.assertEqual(self.forwarded(alloc, "www"), 200)
                devices = self.inside(alloc, "cat /proc/net/dev")
                self.assertEqual(sorted(re.findall(r"^ *(\w+):", devices, re.M)), ["eth0", "lo"])
                env = dict(line.split("=", 1) for line in self.inside(alloc, "env").splitlines() if "=" in line)
                self.assertEqual(env["NOMAD_ALLOC_IP_www"], status["Address"])
                self.assertEqual(env["NOMAD_ALLOC_PORT_www"], "8000")
                self.assertEqual(env["NOMAD_ALLOC_ADDR_www"], f"{status['Address']}:8000")
                self.assertEqual(env["NOMAD_ALLOC_INTERFACE_www"], "eth0")
                self.assertEqual(env["NOMAD_PORT_www"], "8000")
                self.assertEqual(env["NOMAD_HOST_PORT_www"], str(port["Value"]))
                if driver == "exec":
                    self.assertIn(f"{status['Address']} {alloc['ID'][:8]}\n", self.inside(alloc, "cat /etc/hosts"))
                    self.assertEqual(self.inside(alloc, "hostname"), alloc["ID"][:8] + "\n")
                self.assertNotEqual(left_over(self.agent), [])
                self.purge()

    def test_ipv6_beside_ipv4(self):
        self.agent.stop()
        with open(self.agent.config, "a") as f:
            f.write('client {\n bridge_network_subnet_ipv6 = "fd00:a110:c8::/112"\n}\n')
        self.agent.start()
        self.agent.run_job(self.group("bridge", "raw_exec", args=["-m", "http.server", "--bind", "::", "8000"]))
        status = self.running()["NetworkStatus"]
        self.assertRegex(status["Address"], r"^172\.26\.\d+\.\d+$")
        self.assertRegex(status["AddressIPv6"], r"^fd00:a110:c8::")
        for address in (f"[{status['AddressIPv6']}]:8000", f"{status['Address']}:8000"):
            wait_for(f"answer at {address}", lambda a=address: fetch(a) == 200)
        self.purge()

    def test_with_a_user_namespace(self):
        self.agent.stop()
        with open(self.agent.config, "a") as f:
            f.write('plugin "exec" {\n config {\n  userns_host_ids = "100000-165535"\n }\n}\n')
        self.agent.start()
        self.agent.run_job(self.group("bridge", "exec"))
        alloc = self.running()
        wait_for("answer", lambda: fetch(f"{alloc['NetworkStatus']['Address']}:8000") == 200)
        with open(f"/proc/{self.agent.find_processes('http.server')[-1]}/uid_map") as f:
            self.assertEqual(f.read().split(), ["0", "100000", "65536"])
        # A second program is in both namespaces, also when the plugin only knows the task from its directory.
        for _ in range(2):
            self.assertEqual(self.inside(alloc, "cat /proc/self/uid_map").split(), ["0", "100000", "65536"])
            self.assertEqual(sorted(re.findall(r"^ *(\w+):", self.inside(alloc, "cat /proc/net/dev"), re.M)), ["eth0", "lo"])
            plugin, = self.agent.find_processes(r"drover-driver-exec( |$)")
            self.agent.kill9()
            os.kill(plugin, signal.SIGKILL)
            self.agent.start()
            wait_for("the task taken over", lambda: self.agent.cli("alloc", "exec", alloc["ID"], "/bin/true",
                                                                   ok=False).returncode == 0)
        self.purge()

    def test_two_allocations_reach_one_another(self):
        self.agent.run_job(dict(self.group("bridge", "raw_exec"), TaskGroups=[dict(
            self.group("bridge", "raw_exec")["TaskGroups"][0], Count=2)]))
        one, two = (self.agent.get(f"/v1/allocation/{a['ID']}") for a in self.agent.wait_running("net", 2))
        there = two["NetworkStatus"]["Address"]
        self.assertNotEqual(one["NetworkStatus"]["Address"], there)
        wait_for("answer", lambda: self.agent.cli(
            "alloc", "exec", one["ID"], "/usr/bin/python3", "-c",
            f"import urllib.request as r; print(r.urlopen('http://{there}:8000/', timeout=5).status)",
            ok=False).stdout == "200\n")
        self.purge()

    def test_none(self):
        for driver in ("raw_exec", "exec"):
            with self.subTest(driver=driver):
                self.agent.run_job(self.group("none", driver))
                alloc = self.running()
                devices = self.inside(alloc, "cat /proc/net/dev")
                self.assertEqual(re.findall(r"^ *(\w+):", devices, re.M), ["lo"])
                connect = "import socket; socket.create_connection(('127.0.0.1', 8000)); print('up')"
                wait_for("its server", lambda a=alloc: self.agent.cli("alloc", "exec", a["ID"], "/usr/bin/python3", "-c",
                                                                      connect, ok=False).stdout == "up\n")
                self.purge()

    def test_configured_network(self):
        self.agent.run_job(self.group("cni/own"))
        alloc = self.running()
        self.assertRegex(alloc["NetworkStatus"]["Address"], r"^10\.77\.0\.\d+$")
        self.assertEqual(alloc["NetworkStatus"]["DNS"]["Servers"], ["192.0.2.1"])
        self.assertIn("nameserver 192.0.2.1", self.inside(alloc, "cat /etc/resolv.conf"))
        wait_for("answer", lambda: fetch(f"{alloc['NetworkStatus']['Address']}:8000") == 200)
        # The configuration may go while the network is there: it is removed as it was made.
        os.unlink(os.path.join(OWN, "own.conflist"))
        self.purge()

    def test_bridge_network_of_an_earlier_version(self) -> None:
        self.agent.stop()
        ipam = {"type": "host-local", "dataDir": os.path.dirname(LEASES), "subnet": "172.26.64.0/20"}
        conflist("nomad", {"type": "bridge", "bridge": BRIDGE, "isDefaultGateway": True, "ipam": ipam},
                 {"type": "portmap", "capabilities": {"portMappings": True}})
        self.agent.start()
        self.agent.run_job(self.group("cni/nomad", ReservedPorts=[{"Label": "www", "Value": 8000}]))
        alloc = self.running()
        self.agent.kill9()
        path = Path(self.agent.data_dir, "client", "netns", alloc["ID"] + ".json")
        record = dict(json.loads(path.read_text()), mode="bridge")
        del record["builtin"]
        path.write_text(json.dumps(record))
        run("iptables", "-t", "nat", "-A", "POSTROUTING", "-s", alloc["NetworkStatus"]["Address"], "!", "-o", BRIDGE,
            "-j", "MASQUERADE", "-m", "comment", "--comment", f"alloc {alloc['ID']}")
        self.agent.start()
        self.agent.run_job(job("new", [task()], Networks=[{"Mode": "bridge"}]))
        self.agent.wait_running("new", 1)
        wait_for("answer", lambda: fetch("127.0.0.1:8000") == 200)
        self.agent.delete("/v1/job/new?purge=true")
        self.purge()

    def test_tasks_of_a_group_share_it(self):
        self.assertTrue(shutil.which("javac"), "needs default-jdk-headless")
        wait_for("java healthy", lambda: self.agent.driver_healthy(self.agent.get("/v1/nodes")[0], "java"), 60)
        classes = os.path.join(self.agent.dir, "classes")
        with open(os.path.join(self.agent.dir, "Main.java"), "w") as f:
            f.write(JAVA)
        run("javac", "--release", "17", "-d", classes, os.path.join(self.agent.dir, "Main.java"))
        run("chmod", "-R", "a+rX", classes)
        tasks = [task("copy", "raw_exec", "/bin/cp", ["-r", classes, "${NOMAD_ALLOC_DIR}/data/"],
                      Lifecycle={"Hook": "prestart", "Sidecar": False}),
                 task("server", "raw_exec", "/usr/bin/python3", SERVE),
                 task("box", "exec", "/bin/sleep", ["3601"], Resources={"CPU": 1, "MemoryMB": 128}),
                 task("jvm", "java", Resources={"CPU": 100, "MemoryMB": 128},
                      Config={"class": "Main", "class_path": "/alloc/data/classes", "jvm_options": ["-XX:+UseSerialGC"]})]
        self.agent.run_job(job("net", tasks, Networks=[{"Mode": "bridge", "Hostname": "web-${NOMAD_ALLOC_INDEX}",
                                                        "ReservedPorts": [{"Label": "one", "Value": 18080, "To": 8000},
                                                                          {"Label": "same", "Value": 8000}]}], **ONCE))
        alloc = self.running()
        for address in (f"{alloc['NetworkStatus']['Address']}:8000", "127.0.0.1:18080", "10.99.0.1:18080", "127.0.0.1:8000"):
            wait_for(f"answer at {address}", lambda a=address: fetch(a) == 200)
        states = lambda: self.agent.get(f"/v1/allocation/{alloc['ID']}")["TaskStates"]  # noqa: E731
        wait_for("every task runs", lambda: {states()[t]["State"] for t in ("server", "box", "jvm")} == {"running"})
        inside = lambda script: self.agent.cli("alloc", "exec", "-task", "box", alloc["ID"], "/bin/sh", "-c", script).stdout  # noqa: E731
        self.assertEqual(inside("/usr/bin/python3 -c \"import urllib.request as r; "
                                "print(r.urlopen('http://127.0.0.1:8000/', timeout=5).status)\""), "200\n")
        self.assertEqual(inside("hostname"), "web-0\n")
        self.assertIn(f"{alloc['NetworkStatus']['Address']} web-0\n", inside("cat /etc/hosts"))
        wait_for("the JVM's answer", lambda: "answer 200\n" in self.agent.cli("alloc", "logs", alloc["ID"], "jvm").stdout, 60)
        pids = [self.agent.find_processes(p)[-1] for p in ("http.server", "sleep 3601", "java .*Main")]
        self.assertEqual(len({self.netns_of(pid) for pid in pids}), 1, pids)
        self.assertNotEqual(self.netns_of(pids[0]), self.netns_of("self"))
        self.purge()

    def failure(self):
        """Of the only allocation of the job: the text of its setup's failure."""
        alloc = self.agent.get(f"/v1/allocation/{self.agent.wait_status('net', 'failed')[0]['ID']}")
        return [e["DisplayMessage"] for e in alloc["TaskStates"]["t"]["Events"] if e["Type"] == "Setup Failure"][0]

    def test_what_goes_wrong_is_told_and_leaves_nothing(self):
        os.unlink(os.path.join(OWN, "later-broken.conflist"))
        with open(os.path.join(OWN, "later-broken.conflist"), "w") as f:
            f.write("[]")
        broken = os.path.join(OWN, "later-broken.conflist")
        for mode, more, expected in (
                ("cni/unplugged", {}, [f'CNI plugin "nosuchplugin" was not found in {CNI_PATH}:{OWN}']),
                ("cni/refusing", {}, ['CNI network "refusing": plugin "refuses": out of luck; every day']),
                ("cni/later-broken", {}, [f'no CNI configuration named "later-broken" in {OWN}',
                                          f"{broken}: a CNI configuration must be a JSON object"]),
                ("bridge", {"Hostname": "a b${NOMAD_ALLOC_INDEX}"},
                 ['network.hostname: expected a DNS name, found "a b0" (from "a b${NOMAD_ALLOC_INDEX}")'])):
            with self.subTest(mode=mode):
                self.agent.run_job(self.group(mode, "raw_exec", **more))
                text = self.failure()
                for each in ["failed to setup alloc: "] + expected:
                    self.assertIn(each, text)
                self.assertEqual(left_over(self.agent), [])
                self.purge()

    def test_a_plugin_that_outlives_the_agent_is_waited_for(self):
        self.agent.run_job(self.group("cni/slow", "raw_exec"))
        wait_for("ADD under way", lambda: self.slow_log() == ["ADD"])
        self.agent.kill9()
        with open(os.path.join(OWN, "quick"), "w"):
            pass  # the next ones take no time
        self.agent.start()
        self.running()
        self.purge()
        # The first one came to its end before it was undone.
        self.assertEqual(self.slow_log(), ["ADD", "end of ADD", "DEL", "end of DEL"] * 2)

    def test_a_plugin_that_hangs_is_ended_and_named(self):
        self.agent.run_job(self.group("cni/hangs", "raw_exec"))
        hanging = wait_for("the plugin at work", lambda: self.agent.find_processes("^sleep 3604"))
        # Another allocation does not wait for it, nor does the agent.
        self.agent.run_job(dict(self.group("cni/own", "raw_exec"), ID="other", Name="other"))
        self.agent.wait_running("other", 1)
        self.assertEqual(self.agent.find_processes("^sleep 3604"), hanging)
        self.agent.delete("/v1/job/other?purge=true")
        self.agent.wait_status("net", "failed", seconds=60)  # the plugin has half of that
        self.assertRegex(self.failure(), r'CNI network "hangs": plugin "hangs": .*/hangs: timed out after 30s')
        self.assertEqual(self.agent.find_processes("sleep 3604|/hangs"), [])
        with open(os.path.join(OWN, "hangs.log")) as f:
            self.assertEqual(f.read().split()[:2], ["ADD", "DEL"])
        self.purge()

    @staticmethod
    def slow_log():
        with open(os.path.join(OWN, "slow.log")) as f:
            return f.read().splitlines()

    def test_example(self):
        path = os.path.join(REPO, "examples", "bridge.nomad.hcl")
        self.agent.cli("job", "run", path)
        alloc = self.agent.get(f"/v1/allocation/{self.agent.wait_running('bridge', 1)[0]['ID']}")
        shown = self.agent.cli("alloc", "status", alloc["ID"]).stdout
        port = alloc["AllocatedResources"]["Shared"]["Ports"][0]
        self.assertRegex(shown, r"Allocation Addresses \(mode = \"bridge\"\):")
        self.assertRegex(shown, rf"http +yes +\S+:{port['Value']} -> 8000")
        wait_for("answer", lambda: fetch(f"127.0.0.1:{port['Value']}") == 200)
        self.assertIn("nameserver 192.0.2.53", self.inside(alloc, "cat /etc/resolv.conf"))
        self.agent.delete("/v1/job/bridge?purge=true")
        wait_for("nothing of the network left", lambda: not left_over(self.agent), every=0.1)

    def test_kept_across_a_kill_of_the_agent(self):
        self.agent.run_job(self.group("bridge", "raw_exec", DynamicPorts=[{"Label": "www", "To": 8000}]))
        alloc = self.running()
        port = alloc["AllocatedResources"]["Shared"]["Ports"][0]["Value"]
        wait_for("answer", lambda: fetch(f"127.0.0.1:{port}") == 200)
        pid, = self.agent.find_processes("http.server")
        netns = self.netns_of(pid)
        for how in (self.agent.kill9, self.agent.stop):
            how()
            self.assertEqual(fetch(f"127.0.0.1:{port}"), 200)
            self.agent.start()
            again = wait_for("running", lambda: (a := self.agent.get(f"/v1/allocation/{alloc['ID']}"))
                             and a["ClientStatus"] == "running" and a)
            self.assertEqual(again["NetworkStatus"], alloc["NetworkStatus"])
            self.assertEqual(again["TaskStates"]["t"]["Restarts"], 0)
            self.assertEqual(self.agent.find_processes("http.server"), [pid])
            self.assertEqual(self.netns_of(pid), netns)
        # A restarted task joins the same one.
        self.agent.cli("alloc", "restart", alloc["ID"])
        other = wait_for("restarted", lambda: (p := self.agent.find_processes("http.server")) and p != [pid] and p)
        self.assertEqual(self.netns_of(other[0]), netns)
        self.purge()

    def test_a_dead_task_frees_its_network_before_the_end_is_told(self):
        self.agent.run_job(dict(self.group("bridge", "raw_exec", "/bin/true", []), Type="batch"))
        self.agent.wait_status("net", "complete")
        self.assertEqual(left_over(self.agent), [])

    def test_reboot_makes_it_anew(self):
        agent = self.agent
        boot = os.path.join(agent.dir, "boot_id")
        with open(boot, "w") as f:
            f.write(str(uuid.uuid4()) + "\n")
        agent.stop()
        agent.env["DROVER_BOOT_ID_FILE"] = boot
        agent.start()
        agent.run_job(job("net", [task(driver="raw_exec", command="/usr/bin/python3", args=SERVE)],
                          Networks=[{"Mode": "bridge"}],
                          RestartPolicy={"Attempts": 2, "Mode": "fail", "Interval": 60 * 10**9, "Delay": 10**8}))
        alloc = self.running()
        agent.kill9()
        while pids := agent.processes():
            for pid in pids:
                try:
                    os.kill(pid, signal.SIGKILL)
                except ProcessLookupError:
                    pass
        run("umount", os.path.join(agent.data_dir, "client", "netns", alloc["ID"]))
        lose_rules()
        with open(boot, "w") as f:
            f.write(str(uuid.uuid4()) + "\n")
        agent.start()
        pid = wait_for("it runs again", lambda: agent.find_processes("http.server"))[0]
        self.assertNotEqual(self.netns_of(pid), self.netns_of("self"))
        self.purge()

    def test_refusals(self):
        for name in ("nosuch", "broken"):
            self.agent.run_job(self.group(f"cni/{name}"))
            placed = wait_for("an evaluation", lambda: [e for e in self.agent.get("/v1/job/net/evaluations")
                                                        if e.get("FailedTGAllocs")])
            self.assertEqual(placed[0]["FailedTGAllocs"]["g"]["ConstraintFiltered"], {"missing network": 1})
            self.agent.delete("/v1/job/net?purge=true")
        self.assertIn(f"{OWN}/broken.conflist", self.agent.log())
        plain = Agent(config(cni_path="/nosuch"))
        try:
            plain.start()
            plain.run_job(self.group("bridge"))  # needs no CNI plugin
            alloc = plain.wait_running("net", 1)[0]["ID"]
            plain.delete("/v1/job/net")
            wait_for("its end", lambda: plain.get(f"/v1/allocation/{alloc}")["ClientStatus"] == "complete")
        finally:
            plain.destroy()


class Failpoints(Networks):
    """The agent killed at each step of making and removing a network."""
    MAKING = ["network_intended", "netns_made", "network_made", "network_stored"]
    REMOVING = ["network_deleted", "network_removed"]

    def case(self, name):
        agent = self.agent
        agent.stop()
        agent.start(env={"DROVER_FAILPOINT": name})
        try:
            agent.run_job(self.group("bridge", "raw_exec"))
        except (OSError, ConnectionError):
            pass
        died = lambda: agent.process.poll() is not None  # noqa: E731
        if name in self.MAKING:
            wait_for("the agent's end at its failpoint", died)
            agent.start()
        alloc = self.running()
        self.assertEqual(len([x for x in left_over(agent) if re.match(r"\d+\.", x)]), 1, "one leased address")
        wait_for("answer", lambda: fetch(f"{alloc['NetworkStatus']['Address']}:8000") == 200)
        if name in self.REMOVING:
            agent.delete("/v1/job/net")
            wait_for("the agent's end at its failpoint", died)
            agent.start()
            agent.wait_status("net", "complete")
        self.purge()


for each in [n for n in dir(Failpoints) if n.startswith("test_")]:
    setattr(Failpoints, each, None)
for each in Failpoints.MAKING + Failpoints.REMOVING:
    setattr(Failpoints, f"test_{each}", lambda self, name=each: self.case(name))


if __name__ == "__main__":
    unittest.main(verbosity=2)
