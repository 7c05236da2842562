# SPDX-License-Identifier: Apache-2.0
"""Runs the commands of docs/start/shared-gpu-cluster.md on two clients with simulated GPUs, with ACLs and a server
crash."""
import csv
import json
import os
import re
import subprocess
import unittest
from datetime import datetime
from pathlib import Path
from typing import Any

from drover import BUILD, DEADLINE, DROVER, job, task, wait_for
from ring_chips import install_ring
from token_agent import TokenAgent

GUIDE = (Path(__file__).resolve().parents[2] / "docs/start/shared-gpu-cluster.md").read_text()
ACL = "acl { enabled = true }"


def code_blocks(guide: str, language: str, home: Path) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```", guide.replace("/home", str(home)), re.M | re.S)


def run_name(job_id: str) -> str:
    return job_id.rpartition("-")[0]


class SharedGpuCluster(unittest.TestCase):
    guide = GUIDE
    visible_devices = "0,1"

    def setUp(self) -> None:
        server = self.server = TokenAgent(ACL, client=False)
        self.addCleanup(server.destroy)
        server.start(ready=False)
        server.token = wait_for("the ACL bootstrap", lambda: server.put("/v1/acl/bootstrap"))["SecretID"]
        self.home = Path(server.dir, "home")
        for person, uid in (("alice", 2001), ("bob", 2002)):
            (self.home / person).mkdir(parents=True)
            os.chown(self.home / person, uid, uid)
        clients = [self.start_client(name) for name in "ab"]
        for client in clients:
            client.wait_ready()
        wait_for("the GPUs", lambda: all(server.get(f"/v1/node/{node['ID']}")["NodeResources"]["Devices"]
                                         for node in server.get("/v1/nodes")))
        wait_for("the feature level", lambda: "raised the feature level" in server.log())
        self.steps = code_blocks(self.guide, "sh", self.home)
        self.variables: dict[str, str] = {}  # the IDs of the runs, by name
        self.functions = self.steps.pop(2)

    def start_client(self, name: str) -> TokenAgent:
        client = TokenAgent(ACL + "\n" + code_blocks(self.guide, "hcl", self.home)[0], server=False,
                            servers=[f"127.0.0.1:{self.server.rpc}"])
        self.addCleanup(client.destroy)
        client.token = self.server.token
        self.start_with_devices(client, name)
        return client

    def start_with_devices(self, client: TokenAgent, name: str) -> None:
        gpus = Path(client.dir, "gpus")
        gpus.write_text("".join(f"gpu uuid=GPU-{name}{i} name=H100 bus={i + 1} minor={i} mib=81920 used_mib=0\n"
                                for i in range(4)))
        client.start(ready=False,
                     env={"LD_LIBRARY_PATH": f"{BUILD}/lib/drover/fake-nvml", "DROVER_FAKE_GPUS": str(gpus)})

    def shell(self, script: str) -> str:
        env = self.server.env | {"DROVER_ADDR": self.server.address, "DROVER_TOKEN": self.server.token,
                                 "PATH": f"{os.path.dirname(DROVER)}:{os.environ['PATH']}"}
        done = subprocess.run(["sh", "-ec", self.functions + script], cwd=self.server.dir, env=env | self.variables,
                              capture_output=True, text=True, timeout=DEADLINE)
        self.assertEqual(done.returncode, 0, script + done.stdout + done.stderr)
        return done.stdout

    def next_step(self) -> str:
        step = self.steps.pop(0)
        names = re.findall(r"(?m)^(\w+)=\$\(", step)
        output = self.shell(step + "".join(f"echo ${name}\n" for name in names))
        self.variables.update(zip(names, output.split()))
        return output

    def allocs(self, name: str = "") -> list[Any]:
        return [one for one in self.server.get("/v1/allocations?namespace=*") if name in ("", run_name(one["JobID"]))]

    def wait_only_running(self, **counts: int) -> None:
        wanted = sorted((name, "running") for name, count in counts.items() for _ in range(count))
        wait_for(f"only {counts} running", lambda: wanted == sorted(
            (run_name(one["JobID"]), one["ClientStatus"]) for one in self.allocs()
            if one["ClientStatus"] != "complete"))

    def expected_start(self, name: str) -> float:
        job_id = self.variables[name]
        text = wait_for(f"an expected start of {job_id}", lambda: next(
            (one.get("ExpectedStart") for one in self.server.get(f"/v1/queue?namespace=*&job={job_id}")["Jobs"]), None))
        return datetime.fromisoformat(text).timestamp()

    def gpu_seconds(self, who: str = "drover") -> dict[str, int]:
        rows = json.loads(self.shell(f"{who} usage -namespace '*' -by job -json"))["Rows"]
        return {run_name(row["JobID"]): round(row["GPUHours"] * 3600) for row in rows}

    def test_guide(self) -> None:
        self.assertEqual(self.next_step().count("ready"), 2)
        self.next_step()
        self.run_as_alice()
        self.borrow_and_reclaim()
        self.backfill_across_a_restart()
        self.report_usage()
        self.assertEqual(self.steps, [])
        self.check_csv_escaping()
        self.check_bad_input()

    def run_as_alice(self) -> None:
        output = self.next_step()
        self.assertRegex(output, rf"^user 2001 in {self.home}/alice with {self.visible_devices}\n$")
        written = self.home / "alice/hello.txt"
        self.assertEqual((written.read_text(), written.stat().st_uid), (output, 2001))

    def borrow_and_reclaim(self) -> None:
        self.next_step()
        self.next_step()
        self.wait_only_running(pretrain=2)
        for line in self.shell("alice quota status vision").splitlines()[-4:-2]:
            self.assertIn(line.split(), [shown.split() for shown in self.guide.splitlines()])
        wait_for("a running job is charged", lambda: self.gpu_seconds().get("pretrain"))
        self.next_step()
        self.wait_only_running(finetune=1)
        for victim in self.allocs("pretrain"):
            self.assertIn("to reclaim guaranteed quota", victim["DesiredDescription"])

    def backfill_across_a_restart(self) -> None:
        start = self.expected_start("pretrain")
        self.assertAlmostEqual(start, self.allocs("finetune")[0]["CreateTime"] / 1e9 + 7200, delta=DEADLINE)
        self.next_step()
        self.wait_only_running(finetune=1, short=1)
        self.assertRegex(self.next_step(), r"(?s)\bpretrain\b.*\blong\b")
        self.assertNotIn("pretrain", self.shell("bob queue -namespace '*'"))
        self.assertIn("Expected start: ", self.shell("alice runs $pretrain"))
        before = wait_for("short is charged", lambda: "short" in (used := self.gpu_seconds()) and used)
        self.server.kill9()
        self.server.start(ready=False)
        self.assertAlmostEqual(self.expected_start("pretrain"), start, delta=DEADLINE)
        self.assertEqual(self.gpu_seconds()["pretrain"], before["pretrain"])
        self.next_step()
        self.wait_only_running(pretrain=2)
        self.assertEqual(self.allocs("long"), [])

    def report_usage(self) -> None:
        used = self.gpu_seconds("bob")
        self.assertEqual(set(used), {"finetune", "short"})

        for name in used:
            self.shell(f"bob job stop -purge -detach ${name}")

        def collected() -> bool:
            self.server.put("/v1/system/gc")
            return not self.allocs("finetune") + self.allocs("short")
        wait_for("garbage collection", collected)
        self.assertEqual(self.gpu_seconds("bob"), used)
        self.assertRegex(self.next_step(), r"speech +finetune-.*\nspeech +short-.*\nvision +pretrain-")
        rows = csv.DictReader(Path(self.server.dir, "speech.csv").read_text().splitlines())
        self.assertEqual(round(sum(float(row["gpu_hours"]) for row in rows) * 3600), sum(used.values()))
        self.assertRegex(self.shell("bob usage -by user"), r"Namespace +User .*\nspeech +bob +[.0-9]+ +[.0-9]+\n$")
        token = Path(self.server.dir, "bob.token").read_text().strip()
        self.assertEqual(self.server.status("GET", "/v1/usage?namespace=vision", token=token), 403)
        self.shell("mkdir vision; drover namespace apply -fair-share-weight 2 vision")
        self.assertRegex(self.shell("alice namespace status vision"), r"(?s)Weight = 2.*alice +2001:2001")

    def check_csv_escaping(self) -> None:
        name = '=SUM(1,"2")\x1b[2J'
        self.server.run_job(job(name, [task()]))
        rows = wait_for("a row", lambda: list(csv.DictReader(
            self.server.cli("usage", "-csv", "-job", name).stdout.splitlines())))
        self.assertEqual([row["job"] for row in rows], ["'" + name.replace("\x1b", "\\u001b")])

    def check_bad_input(self) -> None:
        for command, message in {"usage -period week": "expected hour, day or month",
                                 "usage -by team": "expected namespace or job, or user",
                                 "usage -by user -job x": "covers all jobs",
                                 "usage -start yesterday": "expected YYYY-MM-DD",
                                 "usage -period hour -start 2020-01-01": "kept for 192 hours",
                                 "node drain -enable -yes -at 2030-02-31T22:00:00Z gpu": "-at must be a time",
                                 "usage -csv -json": "cannot be combined",
                                 "namespace apply -fair-share-weight 0 vision": "must be from 0.001",
                                 "namespace apply -fair-share-weight nan vision": "expected a number"}.items():
            self.assertIn(message, self.server.cli(*command.split(), ok=False).stderr)
        for guaranteed, message in (({"CPU": 200}, "must not exceed the limit of 100"), ({"CPU": -1}, "positive"),
                                    ({"Allocations": 1}, "can be guaranteed")):
            limit = {"Region": "global", "RegionLimit": {"CPU": 100}, "Guaranteed": guaranteed}
            spec = json.dumps({"Name": "bad", "Limits": [limit]})
            self.assertIn(message, self.server.cli("quota", "apply", "-json", "-", stdin=spec, ok=False).stderr)


class SharedAcceleratorCluster(SharedGpuCluster):
    """The same guide, with chips of the example plugin in place of the GPUs."""
    guide = re.sub(r"-gpus (\d)", r"-device npu:\1", GUIDE).replace("nvidia/gpu", "example/npu").replace(
        "$CUDA_VISIBLE_DEVICES", "$RING_VISIBLE_DEVICES")
    visible_devices = "chip0,chip1"

    def start_with_devices(self, client: TokenAgent, name: str) -> None:
        install_ring(client, 4)
        client.start(ready=False)

    def run_as_alice(self) -> None:
        super().run_as_alice()
        self.assertEqual(self.shell("alice slurm srun --gres=npu:r1:1 printenv RING_VISIBLE_DEVICES"), "chip0\n")
        self.assertIn("a device type of this cluster: npu",
                      self.shell("alice slurm sbatch --gres=lscratch:1 --wrap=true 2>&1 || true"))


if __name__ == "__main__":
    unittest.main()
