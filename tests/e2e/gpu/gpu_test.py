# SPDX-License-Identifier: Apache-2.0
"""GPUs with the real plugin, agent, scheduler and CLI. `AnyMachine` applies to any NVIDIA GPU, and also runs on real
hardware if present. The other tests use the fake NVML data and topologies in machines/."""
import os
import re
import shutil
import signal
import unittest
from typing import Any

from drover import BUILD, Agent, job, task, wait_for
from require import require

HERE = os.path.dirname(os.path.abspath(__file__))
EXAMPLES = os.path.join(HERE, "../../..", "examples", "gpu")
PLUGINS = os.path.join(BUILD, "lib", "drover", "plugins")
AT_ONCE = {"Attempts": 2, "Interval": 3600 * 10**9, "Delay": 5 * 10**9, "DelayFunction": "constant", "Unlimited": False}


class Machines(unittest.TestCase):
    real = False

    def machine(self, plugin: str = "", config: str = "", **options: Any) -> Any:
        block = f'plugin "nvidia" {{\n config {{\n fingerprint_period = "200ms"\n {plugin}\n }}\n}}'
        agent = Agent(f"{block}\n{config}", **options)
        self.addCleanup(agent.destroy)
        if not self.real:
            agent.env.update(LD_LIBRARY_PATH=os.path.join(BUILD, "lib", "drover", "fake-nvml"),
                             DROVER_FAKE_GPUS=shutil.copy(os.path.join(HERE, "machines", "eight-h200.txt"), agent.dir),
                             HWLOC_XMLFILE=os.path.join(HERE, "machines", "eight-gpus.xml"))
        agent.start(ready=False)
        node = wait_for("its id", lambda: agent.get("/v1/agent/self")["stats"]["client"]["node_id"])
        agent.node = f"/v1/node/{node}"
        wait_for("its GPUs", lambda: agent.get(agent.node + "/devices") and agent.get(agent.node)["Status"] == "ready")
        return agent

    def change(self, agent: Any, pattern: str, new: str) -> None:
        """Edits the file that describes the agent's fake GPUs."""
        path = agent.env["DROVER_FAKE_GPUS"]
        with open(path) as old, open(path + ".new", "w") as changed:
            text, count = re.subn(pattern, new, old.read())
            changed.write(text)
        self.assertGreater(count, 0)
        os.rename(path + ".new", path)

    @staticmethod
    def submit(agent: Any, name: str, count: int = 1, resources: Any = None, **device: Any) -> None:
        wants = {"MemoryMB": 16, "Devices": [{"Name": "nvidia/gpu", **device}], **(resources or {"CPU": 1})}
        asks = task(command="/bin/sh", args=("-c", "echo $CUDA_VISIBLE_DEVICES $$; exec sleep 3600"), Resources=wants)
        agent.run_job(job(name, [asks], count=count, ReschedulePolicy=AT_ONCE))

    @staticmethod
    def logs(agent: Any, alloc: Any, name: str = "") -> str:
        name = name or next(iter(alloc["TaskStates"]))
        text = wait_for("its output", lambda: agent.cli("alloc", "logs", alloc["ID"], name, ok=False).stdout)
        return str(text).strip()

    @staticmethod
    def blocked_status(agent: Any, name: str) -> str:
        wait_for("it waits", lambda: any(e["Status"] == "blocked" for e in agent.get(f"/v1/job/{name}/evaluations")))
        return str(agent.cli("job", "status", name).stdout)


class AnyMachine(Machines):
    def test_two_tasks_share_a_gpu_and_status_shows_it(self) -> None:
        agent = self.machine()
        self.submit(agent, "halves", count=2, Memory="1 GiB")
        allocs = agent.wait_running("halves", 2)
        cards = {self.logs(agent, alloc).split()[0] for alloc in allocs}
        self.assertEqual(len(cards), 1)
        held, = [use for use in agent.get(agent.node + "/devices") if use["Holders"]]
        self.assertEqual(({held["Device"]["ID"]}, [h["MemoryMB"] for h in held["Holders"]]), (cards, [1024, 1024]))
        self.assertEqual(agent.cli("node", "status", "-self").stdout.count("1.0 GiB (not enforced)"), 2)
        self.assertIn("1.0 GiB (not enforced)", agent.cli("alloc", "status", allocs[0]["ID"]).stdout)

    def test_the_plugin_passes_plugin_check(self) -> None:
        report = self.machine().cli("plugin", "check", "-run", "device/", os.path.join(PLUGINS, "drover-device-nvidia"))
        for check in ("health", "locality", "shares"):
            self.assertRegex(report.stdout, rf"(?m)^pass  device/{check} .*devices: \d+")


class ThisMachine(AnyMachine):
    real = True

    @classmethod
    def setUpClass(cls) -> None:
        require(os.path.exists("/dev/nvidiactl"), "needs an NVIDIA GPU")


class EightH200(Machines):
    def test_a_task_without_a_device_sees_no_card_unless_its_job_sets_the_variable(self) -> None:
        agent = self.machine(env={"CUDA_VISIBLE_DEVICES": "0,1"})
        script = ("-c", "printenv CUDA_VISIBLE_DEVICES | sed 's/^/cards:/'; exec sleep 3600")
        agent.run_job(job("plain", [task("none", command="/bin/sh", args=script),
                                    task("own", command="/bin/sh", args=script, Env={"CUDA_VISIBLE_DEVICES": "3"})]))
        alloc, = agent.wait_running("plain", 1)
        self.assertEqual([self.logs(agent, alloc, name) for name in ("none", "own")], ["cards:", "cards:3"])

    def test_the_examples(self) -> None:
        first = self.machine()
        self.machine(server=False, servers=[f"127.0.0.1:{first.rpc}"])
        # tests/e2e/frameworks runs the real torchrun.
        fake = '''command = "/bin/sh"
                  args = ["-c", "echo $* with $CUDA_VISIBLE_DEVICES; exec sleep 600", "torchrun",'''
        for name in ("training", "inference", "notebook"):
            with open(os.path.join(EXAMPLES, name + ".nomad.hcl")) as example:
                text = re.sub(r'command = "torchrun"\s+args = \[', fake, example.read())
            first.cli("job", "run", "-detach", "-", stdin=text)
            first.wait_running(name, 1)
        workers = sorted(first.wait_running("training", 2), key=lambda alloc: str(alloc["Name"]))
        port = first.get("/v1/allocation/" + workers[0]["ID"])["AllocatedResources"]["Shared"]["Ports"][0]
        self.assertEqual([self.logs(first, alloc) for alloc in workers],
                         [f"--nnodes=2 --node-rank={rank} --nproc-per-node=4 --master-addr={port['HostIP']} "
                          f"--master-port={port['Value']} local/train.py with GPU-0,GPU-1,GPU-2,GPU-3"
                          for rank in (0, 1)])
        models, = first.wait_running("inference", 1)
        served = {self.logs(first, models, name) for name in ("chat", "embeddings")}
        self.assertRegex(" and ".join(served), r"^serving with 20480 MiB of MIG-[67]-2$")
        self.assertRegex(self.logs(first, first.wait_running("notebook", 1)[0]), r"notebook on MIG-[67]-[01]$")
        notebook = first.get("/v1/job/notebook")
        self.assertEqual((notebook["Type"], notebook["TaskGroups"][0]["MaxRunDuration"]), ("batch", 8 * 3600 * 10**9))
        drawn = first.cli("node", "status", "-self", "-topology").stdout
        self.assertRegex(drawn, r"socket 0\n.*NUMA node 0, 1.0 TiB, distances 10 21\n(.*\n)+.*PCI switch 0000:10:01.0\n"
                                r".*gpu 0000:11:00.0  nvidia/gpu/NVIDIA H200\[GPU-0\], nvlink0  ← training/train ")
        self.assertRegex(drawn, r"(?s)NUMA node 0, .*\[GPU-3\].*NUMA node 1, .*\[GPU-4\]")

        # When rank 0 is replaced, both members restart with its new address.
        first.cli("alloc", "stop", "-detach", workers[0]["ID"])
        first.wait_status("training", "complete", 2)
        workers = sorted(first.wait_running("training", 2), key=lambda alloc: str(alloc["Name"]))
        port = first.get("/v1/allocation/" + workers[0]["ID"])["AllocatedResources"]["Shared"]["Ports"][0]
        for rank, alloc in enumerate(workers):
            self.assertRegex(self.logs(first, alloc), f"--node-rank={rank} .* --master-port={port['Value']} ")

        first.cli("job", "run", "-wait", os.path.join(EXAMPLES, "sweep.nomad.hcl"))
        self.assertEqual(sorted(self.logs(first, alloc).split()[1] for alloc in first.allocs("sweep")), list("012345"))

    def test_a_gpu_that_fails_moves_its_task_and_gets_no_other(self) -> None:
        agent = self.machine()
        self.submit(agent, "whole", Name="nvidia/gpu/NVIDIA H200")
        self.submit(agent, "slice", Name="nvidia/gpu/NVIDIA H200 MIG 4g.71gb")
        whole, part = (agent.wait_running(name, 1)[0] for name in ("whole", "slice"))
        gpu, instance = (self.logs(agent, alloc).split()[0] for alloc in (whole, part))
        self.change(agent, f"uuid={gpu} ", f"uuid={gpu} xid=79 ")
        self.change(agent, f"uuid={instance} ", "uuid=MIG-new ")
        for name, lost, why in (("whole", gpu, "the driver has reported Xid 79"),
                                ("slice", instance, "the device no longer exists")):
            failed, = agent.wait_status(name, "failed")
            events = {event["Type"]: event["DisplayMessage"] for event in failed["TaskStates"]["t"]["Events"]}
            self.assertIn(f"[{lost}]: {why}", events["Device Failed"])
            self.assertNotEqual(self.logs(agent, agent.wait_running(name, 1)[0]).split()[0], lost)
            self.assertFalse(agent.get("/v1/allocation/" + failed["ID"]).get("FollowupEvalID"), "it was delayed")
        self.assertIn("unhealthy: the driver has reported Xid 79", agent.cli("node", "status", "-self").stdout)

    def test_a_driver_upgrade_spares_tasks_and_a_missing_gpu_is_remembered(self) -> None:
        agent = self.machine()

        def health() -> str:
            return " ".join(agent.cli("health", ok=False).stdout.split())
        self.submit(agent, "all", Count=6)
        agent.wait_running("all", 1)
        self.change(agent, "uuid=GPU-0 ", "uuid=GPU-0 upgraded=1 ")
        wait_for("the probe", lambda: "version mismatch" in health(), every=0.3)
        self.change(agent, "upgraded=1 |gpu uuid=GPU-5 .*\n", "")
        self.assertIn("[GPU-5]: the device is no longer present", str(agent.wait_status("all", "failed")))
        agent.kill9()
        agent.start()
        wait_for("the inventory", lambda: "GPU-0" not in health() and "GPU-5" in health(), every=0.2)
        self.assertRegex(agent.cli("node", "gpus").stdout, r"NVIDIA H200 +5 +0 +1 +0\n")
        self.assertIn("is no longer expected", agent.cli("node", "device", "clear", "GPU-5").stdout)
        wait_for("the node", lambda: "GPU-5" not in str(agent.get(agent.node + "/devices")))

    def test_a_sweep_avoids_only_a_node_that_fails_alone(self) -> None:
        good = self.machine()
        self.machine(server=False, servers=[f"127.0.0.1:{good.rpc}"])
        once = {"RestartPolicy": {"Attempts": 0, "Mode": "fail"}, "ReschedulePolicy": {"Attempts": 0}}
        one_per_node = [{"ReservedPorts": [{"Label": "one_per_node", "Value": 9}]}]
        script = f"test /v1/node/${{node.unique.id}} = {good.node} && until test -e {good.dir}/go; do sleep 0.1; done"
        good.run_job(job("sweep", [task(command="/bin/sh", args=("-c", script))], "batch", 10, Networks=one_per_node,
                         **once))
        wait_for("the problem", lambda: "node-avoided" in good.cli("health", "-json", ok=False).stdout, every=0.2)
        good.run_job(job("broken", [task(command="/bin/false")], "batch", 5, **once))
        good.wait_status("broken", "failed", 5)
        os.mkdir(f"{good.dir}/go")
        wait_for("the end", lambda: good.get("/v1/run/sweep")["Status"] == "failed")
        self.assertIn(good.get("/v1/run/sweep")["Counts"]["failed"], (1, 2))  # the node gets another try after a delay

    def test_a_batch_task_that_dies_of_a_fault_uses_no_attempt(self) -> None:
        agent = self.machine()
        work = task(command="/bin/sh", args=("-c", "echo $CUDA_VISIBLE_DEVICES $$; exec sleep 3600"),
                    Resources={"CPU": 1, "MemoryMB": 16, "Devices": [{"Name": "nvidia/gpu/NVIDIA H200"}]})
        agent.run_job(job("train", [work], "batch", RestartPolicy={"Attempts": 0, "Mode": "fail"},
                          ReschedulePolicy={"Attempts": 0, "Unlimited": False}))
        first, = agent.wait_running("train", 1)
        gpu, pid = self.logs(agent, first).split()

        def events() -> Any:
            return agent.get("/v1/allocation/" + first["ID"])["TaskStates"]["t"]["Events"]
        os.kill(int(pid), signal.SIGKILL)
        wait_for("its exit", lambda: any(event["Type"] == "Terminated" for event in events()))
        self.change(agent, f"uuid={gpu} ", f"uuid={gpu} xid=79 ")  # the plugin reports it only afterwards
        agent.wait_status("train", "failed")
        self.assertIn("true", [(event["Details"] or {}).get("interrupted") for event in events()])
        self.assertNotEqual(self.logs(agent, agent.wait_running("train", 1)[0]).split()[0], gpu)

    def test_a_fault_outlives_the_agent_until_the_operator_clears_it(self) -> None:
        agent = self.machine()

        def unhealthy() -> list[str]:
            return [use["Device"]["ID"] for use in agent.get(agent.node + "/devices") if not use["Device"]["Healthy"]]
        self.submit(agent, "work", Name="nvidia/gpu/NVIDIA H200", Count=6)  # it has nowhere to move
        alloc, = agent.wait_running("work", 1)
        gpu = "GPU-0"
        self.change(agent, f"uuid={gpu} ", f"uuid={gpu} xid=74 ")
        wait_for("the fault", lambda: unhealthy() == [gpu])
        agent.kill9()
        self.change(agent, "xid=74 ", "")
        self.change(agent, "uuid=GPU-7 ", "uuid=GPU-7 remap_failed=1 ")  # proves that the next report is a new one
        agent.start()
        partitions = ["MIG-7-0", "MIG-7-1", "MIG-7-2"]
        wait_for("the fault again", lambda: unhealthy() == [gpu, *partitions])
        for device, error in (("MIG-7-0", "400.*still unhealthy: remapping"), ("GPU-9", "404.*has no device")):
            self.assertRegex(agent.cli("node", "device", "clear", device, ok=False).stderr, error)
        cleared = agent.cli("node", "device", "clear", "-node-id", alloc["NodeID"][:8], gpu)
        self.assertEqual(cleared.stdout, 'Device "GPU-0" is healthy\n')
        wait_for("a healthy GPU", lambda: unhealthy() == partitions)
        self.assertEqual([each["ClientStatus"] for each in agent.allocs("work")], ["running"])

    def test_links_and_the_nvlink_domain_reach_the_server(self) -> None:
        agent = self.machine()
        self.change(agent, "(uuid=GPU-0 .*)nvlink=200", r"\1nvlink=18,18 fabric_state=3 cluster=1 clique=4")
        domain = wait_for("the domain", lambda: agent.get(agent.node)["Attributes"].get("gpu.nvlink_domain"))
        self.assertEqual(domain, "00000000-0000-0000-0000-000000000001.4")
        self.assertEqual(agent.get(agent.node + "/devices")[0]["Device"]["Locality"]["Links"], {"GPU-1": 2})

    def test_a_task_sees_its_own_use_of_a_shared_card(self) -> None:
        agent = self.machine('replicas = 2\n shared_gpu_ids = ["GPU-5"]')
        self.submit(agent, "replicas", count=3, Name="nvidia/gpu/NVIDIA H200 shared")
        allocs = agent.wait_running("replicas", 2)
        self.assertIn("1 requested, 0 free on 1 node", self.blocked_status(agent, "replicas"))
        pids = [self.logs(agent, alloc).split()[1] for alloc in allocs]
        self.change(agent, "uuid=GPU-5 ", f"uuid=GPU-5 processes={pids[0]}:700,{pids[1]}:900 ")

        def summary(alloc: Any) -> tuple[int, int]:
            groups = agent.get(f"/v1/client/allocation/{alloc['ID']}/stats")["ResourceUsage"]["DeviceStats"]
            shown = groups[0]["InstanceStats"]["GPU-5"]["Summary"] if groups else {}
            return shown.get("IntNumeratorVal", 0), shown.get("IntDenominatorVal", 0)
        wait_for("each its own", lambda: [summary(alloc) for alloc in allocs] == [(700, 71885), (900, 71885)])

    def test_placement_failures_are_explained(self) -> None:
        agent = self.machine()
        self.submit(agent, "six", 1, {"Cores": 1, "NUMA": {"Affinity": "require", "Devices": ["nvidia/gpu"]}}, Count=6)
        self.assertRegex(self.blocked_status(agent, "six"),
                         r"6 requested, 4 free on 1 node \(node \S+ has 6 free, but 2 on another NUMA node\)")
        with open(os.path.join(EXAMPLES, "..", "gpu.nomad.hcl")) as example:
            text = example.read()
        done = agent.cli("job", "plan", agent.job_file(text.replace('"16 GiB"', '"16 GHz"')), ok=False)
        self.assertIn('is in MiB, which cannot be compared with "16 GHz"', done.stdout + done.stderr)
        text = text.replace('"nvidia/gpu" {', '"gpu" {\nmemory = 10')
        done = agent.cli("job", "validate", agent.job_file(text), ok=False)
        self.assertIn('memory is "10", expected a size with a unit', done.stderr)


class PciRules(unittest.TestCase):
    def test_a_character_device_reaches_the_task(self) -> None:
        rule = 'plugin "pci" {\n config {\n rule {\n name = "linux/log/kmsg"\n paths = ["/dev/kms?"]\n }\n }\n}'
        with Agent(rule) as agent:
            asks = task(driver="exec", command="/bin/sh", args=("-c", 'test -c "$DROVER_DEVICES_LOG"'),
                        Resources={"CPU": 1, "MemoryMB": 32, "Devices": [{"Name": "log"}]})
            agent.run_job(job("log", [asks], kind="batch"))
            agent.wait_status("log", "complete")


if __name__ == "__main__":
    unittest.main()
