# SPDX-License-Identifier: Apache-2.0
"""Checks and maintenance of GPU nodes, with the fake NVML."""
import json
import os
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any

from drover import BUILD, DROVER, job, task, wait_for
from gpu_test import Machines

CARD = "nvidia/gpu/NVIDIA H200"


def health(agent: Any) -> str:
    return str(agent.get("/v1/problems"))


def plugin(agent: Any) -> Any:
    return next(one for one in agent.get("/v1/plugins")["Plugins"] if "nvidia" in one["Name"])


def gpu_task(script: str, **device: Any) -> Any:
    return task(command="/bin/sh", args=("-c", script),
                Resources={"CPU": 1, "MemoryMB": 16, "Devices": [{"Name": CARD, **device}]})


class Health(Machines):
    def test_a_check_that_fails_after_a_job_keeps_the_next_one_off_the_node(self) -> None:
        files = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (files / "check").write_text(f"#!/bin/sh\nsleep 0.3; echo bad: $DROVER_FREE_GPUS; test ! -e {files}/broken\n")
        (files / "check").chmod(0o755)
        agent = self.machine(config=f'client {{\n options = {{ "check.program" = "{files}/check" }}\n}}')
        self.submit(agent, "service", Name=CARD)
        service, = agent.wait_running("service", 1)
        agent.run_job(job("sweep", [gpu_task(f"touch {files}/broken", Count=5)], "batch", 2))
        agent.wait_status("sweep", "complete")
        free = {f"GPU-{i}" for i in range(6)} - {self.logs(agent, service).split()[0]}
        self.assertIn("exited with code 1: bad: " + ",".join(sorted(free)), health(agent))
        self.assertRegex(agent.cli("node", "gpus").stdout, r"NVIDIA H200 +0 +1 +0 +5\n")
        self.assertEqual(len(agent.allocs("sweep")), 1)
        agent.kill9()
        (files / "broken").unlink()
        agent.start()
        agent.wait_status("sweep", "complete", 2)
        self.assertEqual([one["ClientStatus"] for one in agent.allocs("service")], ["running"])
        self.assertNotIn("client.options", agent.log())

    def test_release_moves_services_waits_for_batch_work_and_outlasts_the_agent(self) -> None:
        agent = self.machine()
        self.submit(agent, "service", Name=CARD)
        agent.run_job(job("batch", [gpu_task(f"until test -e {agent.dir}/go; do sleep 0.1; done")], "batch"))
        batch, = agent.wait_running("batch", 1)
        agent.wait_running("service", 1)
        other = self.machine(server=False, servers=[f"127.0.0.1:{agent.rpc}"])
        response = agent.cli("operator", "api", "-X", "PUT", "/v1/client/gpus/release", ok=False)
        self.assertIn(batch["ID"][:8], response.stdout + response.stderr)
        agent.wait_status("service", "complete")
        self.assertIn(agent.wait_running("service", 1)[0]["NodeID"], other.node)
        os.mkdir(f"{agent.dir}/go")
        pid = plugin(agent)["PID"]
        other.cli("node", "gpus", "release", "-node-id", batch["NodeID"])
        self.assertFalse(os.path.exists(f"/proc/{pid}/exe"))
        agent.kill9()
        agent.start()
        wait_for("the plugin", lambda: plugin(agent)["State"] == "stopped")
        self.assertIn("released for maintenance", health(agent))
        agent.cli("node", "gpus", "return")
        wait_for("healthy GPUs", lambda: all(use["Device"]["Healthy"] for use in agent.get(agent.node + "/devices")))
        self.assertEqual([one["ClientStatus"] for one in agent.allocs("batch")], ["complete"])
        pid = plugin(other)["PID"]
        other.stop()
        self.assertFalse(os.path.exists(f"/proc/{pid}/exe"))

    def test_shares_leave_a_gpu_that_asks_to_be_drained_although_their_quota_is_full(self) -> None:
        agent = self.machine()
        limit = {"Region": "global", "RegionLimit": {"Devices": [{"Name": "gpu", "Count": 1}]}}
        agent.cli("quota", "apply", "-json", "-", stdin=json.dumps({"Name": "one", "Limits": [limit]}))
        agent.cli("namespace", "apply", "-quota", "one", "default")
        agent.run_job(job("service", [gpu_task("echo $CUDA_VISIBLE_DEVICES; exec sleep 600", Memory="8 GiB")], count=2,
                          Update={"MinHealthyTime": 10**9}, Migrate={"MinHealthyTime": 10**9}))
        gpu, = {self.logs(agent, alloc) for alloc in agent.wait_running("service", 2)}
        self.change(agent, f"uuid={gpu} ", f"uuid={gpu} recovery=4 ")
        agent.wait_status("service", "complete", 2)
        other, = {self.logs(agent, alloc) for alloc in agent.wait_running("service", 2)}
        self.assertNotEqual(other, gpu)
        self.change(agent, "gpu uuid", "gpu recovery=4 uuid")
        wait_for("the cause", lambda: "fits nowhere else" in health(agent))

    def test_a_broken_driver_is_reported_after_a_restart_and_ends_no_task(self) -> None:
        agent = self.machine()
        self.submit(agent, "service", Name=CARD, Count=6)
        agent.wait_running("service", 1)
        self.change(agent, "uuid=GPU-0 ", "uuid=GPU-0 error=10 ")
        wait_for("the error", lambda: "GPU-0" in health(agent))
        self.change(agent, "uuid=GPU-7 ", "uuid=GPU-7 xid=79 ")
        wait_for("the fault", lambda: "Xid 79" in health(agent))
        self.assertIn("Xid 79", agent.cli("doctor", "-config", agent.config, ok=False).stdout)
        agent.stop()
        self.change(agent, r"\A", "driver error=18\n")
        agent.start()
        wait_for("all GPUs", lambda: health(agent).count("failed to fingerprint") == 12)
        self.assertEqual([one["ClientStatus"] for one in agent.allocs("service")], ["running"])

    def test_returned_gpus_are_checked_before_they_take_work(self) -> None:
        check = Path(self.enterContext(tempfile.TemporaryDirectory()), "check")
        check.write_text('#!/bin/sh\nsleep 0.5; test ! -e "$0.broken" || test -z "$DROVER_FREE_GPUS"\n')
        check.chmod(0o755)
        agent = self.machine(config=f'client {{\n options = {{ "check.program" = "{check}" }}\n}}')
        agent.cli("node", "gpus", "release")
        check.with_suffix(".broken").touch()
        agent.run_job(job("next", [gpu_task("true")], "batch"))
        agent.cli("node", "gpus", "return")
        wait_for("the check", lambda: "exited with code 1" in health(agent))
        self.assertEqual(agent.allocs("next"), [])
        self.assertIn("takes no new work", agent.cli("node", "status", "-self").stdout)
        late = agent.cli("operator", "api", "-X", "PUT", "/v1/client/gpus/release?resume=true", ok=False)
        self.assertIn("returned in the meantime", late.stdout + late.stderr)

    def test_a_failure_that_the_check_confirms_uses_no_attempt(self) -> None:
        check = Path(self.enterContext(tempfile.TemporaryDirectory()), "check")
        check.write_text('#!/bin/sh\n! rm "$0.broken"\n')
        check.chmod(0o755)
        options = f'"check.program" = "{check}", "check.interval" = "1h"'
        agent = self.machine(config=f"client {{\n options = {{ {options} }}\n}}")
        agent.run_job(job("train", [gpu_task(f"touch {check}.broken; exit 1")], "batch",
                          RestartPolicy={"Attempts": 0, "Mode": "fail"}, ReschedulePolicy={"Attempts": 0}))
        self.assertIn("check failed afterwards", str(agent.wait_status("train", "failed")))
        wait_for("the requeue", lambda: any(one["JobID"] == "train" for one in agent.get("/v1/queue")["Jobs"]))

    def test_a_sweep_leaves_a_node_that_breaks(self) -> None:
        good = self.machine()
        self.machine(server=False, servers=[f"127.0.0.1:{good.rpc}"])
        script = (f"cd {good.dir}; test /v1/node/${{node.unique.id}} = {good.node} || exec mkdir once;"
                  "until test -e go; do sleep 0.1; done")
        good.run_job(job("sweep", [task(command="/bin/sh", args=("-c", script))], "batch", 20,
                         RestartPolicy={"Attempts": 0, "Mode": "fail"}, ReschedulePolicy={"Attempts": 0},
                         Networks=[{"ReservedPorts": [{"Label": "one_per_node", "Value": 9}]}]))
        wait_for("the problem", lambda: "node-avoided" in health(good))
        os.mkdir(f"{good.dir}/go")
        wait_for("the end", lambda: good.get("/v1/run/sweep")["Status"] == "failed")
        self.assertIn(good.get("/v1/run/sweep")["Counts"]["failed"], (3, 4))  # the node gets another try after a delay

    def test_a_sweep_leaves_a_node_with_one_broken_gpu_even_if_the_good_node_is_closed(self) -> None:
        good = self.machine()
        bad = self.machine(server=False, servers=[f"127.0.0.1:{good.rpc}"])
        script = (f"test /v1/node/${{node.unique.id}} = {bad.node} || exec sleep 600;"
                  "test $CUDA_VISIBLE_DEVICES != GPU-0 && sleep 2")
        good.run_job(job("sweep", [gpu_task(script)], "batch", 200, RestartPolicy={"Attempts": 0, "Mode": "fail"},
                         ReschedulePolicy={"Attempts": 0}))
        wait_for("the placement", lambda: good.allocs("sweep"))
        good.cli("node", "eligibility", "-disable", "-self")
        wait_for("the failures", lambda: good.get("/v1/run/sweep")["Counts"].get("failed", 0) >= 3)
        wait_for("the problem", lambda: "node-avoided" in health(good))
        self.assertEqual(good.get("/v1/run/sweep")["Counts"]["failed"], 3)

    def test_a_batch_task_that_cannot_restart_on_its_gpu_uses_no_attempt(self) -> None:
        agent = self.machine()
        agent.run_job(job("train", [gpu_task("echo $CUDA_VISIBLE_DEVICES; exec sleep 600")], "batch",
                          ReschedulePolicy={"Attempts": 0, "Unlimited": False}))
        first, = agent.wait_running("train", 1)
        gpu = self.logs(agent, first)
        self.change(agent, f"uuid={gpu} ", f"uuid={gpu} recovery=4 ")
        agent.cli("alloc", "restart", first["ID"])
        agent.wait_status("train", "failed")
        self.assertNotEqual(self.logs(agent, agent.wait_running("train", 1)[0]), gpu)

    def test_memory_that_nobody_requested_is_reported(self) -> None:
        agent = self.machine()
        agent.run_job(job("share", [gpu_task("echo $CUDA_VISIBLE_DEVICES $$; exec env -i sleep 600", Memory="10 GiB")]))
        alloc, = agent.wait_running("share", 1)
        gpu, pid = self.logs(agent, alloc).split()
        free = "GPU-1" if gpu == "GPU-0" else "GPU-0"
        self.change(agent, f"(uuid={gpu} .*)", rf"\1 used_mib=90000 utilization=37 processes={pid}:90000")
        self.change(agent, f"(uuid={free} .*)", r"\1 used_mib=80000")
        wait_for("both", lambda: "gpu-overused" in health(agent) and free in health(agent), every=0.3)
        self.assertEqual(health(agent).count("device-unhealthy"), 1)
        status = agent.cli("alloc", "status", alloc["ID"]).stdout
        self.assertIn(f"uses 90000 MiB of {gpu}, but requested 10240 MiB", status)
        for text in (status, agent.cli("node", "status", "-self").stdout):
            self.assertRegex(text, f"{gpu} +37 %")
        self.assertRegex(agent.cli("top").stdout, r" 37 +88 GiB/10 GiB\n")


class Doctor(unittest.TestCase):
    def test_it_runs_a_task_on_each_gpu(self) -> None:
        files = Path(self.enterContext(tempfile.TemporaryDirectory()))
        library = Path(BUILD, "lib/drover/fake-nvml/libnvidia-ml.so.1")
        (files / "gpus").write_text("".join(f"gpu uuid=GPU-{i} name=T4 bus={i} mib=16384\n" for i in range(3)))
        (files / "agent.hcl").write_text(f'data_dir = "{files}"\nclient {{\n enabled = true\n}}')
        mounts = {"/usr/lib/libnvidia-ml.so.1": library, "/usr/lib/libcuda.so.1": library, "/etc/gpus": files / "gpus"}
        specification = Path("/run/cdi/drover-test.json")
        specification.parent.mkdir(exist_ok=True)
        self.addCleanup(specification.unlink)
        specification.write_text(json.dumps({
            "cdiVersion": "0.7.0", "kind": "nvidia.com/gpu",
            "devices": [{"name": f"GPU-{i}", "containerEdits": {"env": [f"DROVER_FAKE_CUDA_ERROR={code}"]}}
                        for i, code in enumerate((0, 802, 0))],
            "containerEdits": {"env": ["DROVER_FAKE_GPUS=/etc/gpus"], "mounts": [
                {"hostPath": str(source), "containerPath": path, "options": ["ro", "bind"]}
                for path, source in mounts.items()]}}))
        self.enterContext(subprocess.Popen(["cat"], stdin=subprocess.PIPE, env={"NVIDIA_VISIBLE_DEVICES": "GPU-2"}))

        def doctor(**env: str) -> str:
            env |= {"LD_LIBRARY_PATH": f"{library.parent}:{files}", "DROVER_FAKE_GPUS": f"{files}/gpus"}
            return subprocess.run([DROVER, "doctor", "-gpus", "-config", files / "agent.hcl"], env=os.environ | env,
                                  stdout=subprocess.PIPE, text=True, check=False).stdout
        report = doctor()
        for driver in ("exec", "oci"):
            self.assertRegex(report, rf"ok +gpus +GPU-0 .* under {driver}: .* initialized NVML and CUDA")
            self.assertRegex(report, rf"error +gpus +GPU-1 .* under {driver}: .* cuInit: error 802")
        self.assertRegex(report, "GPU-2 .* a task has it")
        self.assertIn('"gpu.visible_devices" = "index"', report)
        (files / "libcuda.so.1").symlink_to(library)
        self.assertIn("is the fabric manager running?", doctor(DROVER_FAKE_CUDA_ERROR="802"))


if __name__ == "__main__":
    unittest.main()
