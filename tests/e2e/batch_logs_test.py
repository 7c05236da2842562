# SPDX-License-Identifier: Apache-2.0
"""Batch logs outlive their allocations' directories, and `logs.output` copies them to a volume."""
import os
import signal
import subprocess
import unittest
from pathlib import Path
from typing import Any

from drover import Agent, ApiError, job, task, wait_for

NOBODY = 65534
COLLECTING = """
client {
  gc_max_allocs            = 0
  gc_interval              = "100ms"
  gc_disk_usage_threshold  = %d
  gc_inode_usage_threshold = 100
}
"""


def shell(script: str, driver: str = "raw_exec", **more: Any) -> Any:
    return task(driver=driver, command="/bin/sh", args=("-c", script), **more)


class Retention(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = self.enterContext(Agent(COLLECTING % 100))

    def logs(self, alloc_id: str) -> str:
        try:
            return str(self.agent.get(f"/v1/client/fs/logs/{alloc_id}?task=t&type=stdout&plain=true").decode())
        except ApiError as error:
            return str(error)

    def run_until_collected(self, spec: Any, count: int = 1) -> list[str]:
        self.agent.run_job(spec)

        def ended() -> list[Any]:
            return [one for one in self.agent.get("/v1/allocations?namespace=*")
                    if one["JobID"] == spec["ID"] and one["ClientStatus"] in ("complete", "failed")]
        wait_for("the end", lambda: len(ended()) == count)
        wait_for("the collection", lambda: not self.agent.left_of_tasks())
        return [alloc_id for _, alloc_id in sorted((one["Name"], one["ID"]) for one in ended())]

    def retained(self) -> list[str]:
        return os.listdir(Path(self.agent.data_dir, "alloc", ".logs"))

    def assert_collected(self, alloc_id: str) -> None:
        wait_for("the logs' removal", lambda: "files and logs were garbage-collected" in self.logs(alloc_id))
        self.assertIn("HTTP 404", self.logs(alloc_id))

    def test_logs_survive_collection_and_restarts_until_an_explicit_collection(self) -> None:
        ids = self.run_until_collected(job("sweep", [shell("echo trial $NOMAD_ALLOC_INDEX")], "batch", 3), 3)
        self.agent.kill9()
        self.agent.start()
        self.assertEqual([self.logs(one) for one in ids], ["trial 0\n", "trial 1\n", "trial 2\n"])
        self.assertEqual(self.agent.cli("alloc", "logs", "-f", ids[1]).stdout, "trial 1\n")
        wait_for("an explanation", lambda: "except its logs" in self.agent.cli("alloc", "fs", ids[1], ok=False).stderr)

        self.agent.put(f"/v1/client/allocation/{ids[0]}/gc")
        self.assert_collected(ids[0])
        self.assertEqual(self.logs(ids[1]), "trial 1\n")
        self.agent.put("/v1/client/gc")
        self.assert_collected(ids[1])
        wait_for("the files' removal", lambda: not self.retained())

    def test_services_keep_no_logs_and_purged_jobs_lose_theirs(self) -> None:
        [service] = self.run_until_collected(job("web", [shell("echo x; exit 1")], RestartPolicy={
            "Attempts": 0, "Mode": "fail"}, ReschedulePolicy={"Attempts": 0, "Unlimited": False}))
        self.assert_collected(service)
        [batch] = self.run_until_collected(job("each", [shell("echo x")], "sysbatch"))
        self.assertEqual(self.logs(batch), "x\n")
        self.agent.delete("/v1/job/each?purge=true")
        wait_for("the files' removal", lambda: self.agent.put("/v1/system/gc") or not self.retained())

    def test_a_restricted_disk_is_unmounted_and_disk_pressure_removes_logs(self) -> None:
        self.agent.cli("namespace", "apply", "-isolation", "restricted", "team")
        spec = job("small", [shell("echo x", "exec")], "batch", Networks=[{"Mode": "none"}])
        [alloc] = self.run_until_collected({**spec, "Namespace": "team"})
        self.assertEqual(self.logs(alloc), "x\n")
        wait_for("the disk's removal", lambda: not os.listdir(Path(self.agent.data_dir, "alloc", ".disks")))

        self.agent.kill9()
        config = Path(self.agent.config)
        config.write_text(config.read_text().replace(COLLECTING % 100, COLLECTING % 0))
        self.agent.start()
        wait_for("the files' removal", lambda: not self.retained())
        self.assert_collected(alloc)


class Output(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = Agent()
        self.addCleanup(self.agent.destroy)
        self.volume = Path(self.agent.dir, "volume")
        self.volume.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m,mode=777", "tmpfs", self.volume], check=True)
        with open(self.agent.config, "a") as config:
            config.write(f'client {{\n  host_volume "data" {{\n    path = "{self.volume}"\n  }}\n}}\n')
        self.agent.start()

    def submit(self, name: str, script: str, output: str, read_only: bool = False) -> None:
        one = shell(script, "exec", LogConfig={"Output": output},
                    VolumeMounts=[{"Volume": "v", "Destination": "/data", "ReadOnly": read_only}])
        self.agent.run_job(job(name, [one], "batch", Volumes={"v": {"Name": "v", "Type": "host", "Source": "data"}},
                               ReschedulePolicy={"Attempts": 0}))

    def events(self, name: str) -> str:
        states = self.agent.allocs(name)[0]["TaskStates"] or {}
        return "\n".join(event["DisplayMessage"] for state in states.values() for event in state["Events"])

    def test_the_file_is_complete_after_restarts_and_belongs_to_the_task(self) -> None:
        script = ("echo one; until [ -e /data/2 ]; do sleep 0.05; done; echo two >&2; "
                  "until [ -e /data/3 ]; do sleep 0.05; done; printf three")
        self.submit("j", script, "/data/runs/out-${NOMAD_ALLOC_INDEX}.log")
        file = self.volume / "runs/out-0.log"
        wait_for("the first line", lambda: file.read_text() == "one\n")
        self.assertEqual((file.stat().st_uid, file.parent.stat().st_uid), (NOBODY, NOBODY))

        self.agent.kill9()
        for pid in self.agent.find_processes("drover-logd (worker|keeper)"):
            os.kill(pid, signal.SIGKILL)
        for pid in self.agent.wait_processes("drover-logd output", 1):
            os.kill(pid, signal.SIGKILL)
        (self.volume / "2").touch()
        self.agent.start()
        wait_for("the second line", lambda: file.read_text() == "one\ntwo\n")
        (self.volume / "3").touch()
        [alloc] = self.agent.wait_status("j", "complete")
        self.assertEqual(file.read_text(), "one\ntwo\nthree")
        self.assertEqual(self.agent.cli("alloc", "logs", alloc["ID"]).stdout, "one\nthree")
        self.assertEqual(self.agent.find_processes("drover-logd output"), [])

    def test_a_full_volume_delays_only_the_file(self) -> None:
        filler = self.volume / "filler"
        filler.write_bytes(b"x" * (1 << 20))
        self.submit("j", "echo one; sleep 3600", "/data/out")
        [alloc] = self.agent.wait_running("j", 1)
        wait_for("an event", lambda: "No space left on device; retrying" in self.events("j"))
        self.assertEqual(self.agent.cli("alloc", "logs", alloc["ID"]).stdout, "one\n")
        filler.unlink()
        wait_for("the line", lambda: (self.volume / "out").read_text() == "one\n")

    def test_a_file_that_cannot_be_opened_fails_the_task(self) -> None:
        (self.volume / "private").mkdir(0o755)
        (self.volume / "link").symlink_to(self.agent.dir)
        cases = {"/data/private/out": "permission denied for the task's user", "/data/link/out": "symbolic link",
                 "/data/../${NOMAD_JOB_ID}": 'without ".."', "/${NOMAD_JOB_ID}/out": "writable volume_mount"}
        for number, output in enumerate(cases):
            self.submit(f"j{number}", "touch /data/ran", output)
        for number, message in enumerate(cases.values()):
            self.agent.wait_status(f"j{number}", "failed")
            self.assertIn(message, self.events(f"j{number}"))
        self.assertFalse((self.volume / "ran").exists())

        for output, read_only in (("/data/out", True), ("/database/out", False), ("/data", False), ("out", False)):
            with self.assertRaisesRegex(ApiError, "logs: output is"):
                self.submit("refused", "true", output, read_only)


if __name__ == "__main__":
    unittest.main()
