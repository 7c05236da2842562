# SPDX-License-Identifier: Apache-2.0
"""Jobs and commands that worked in 0.3.0, and to which 0.4.0 gave a meaning that lost work."""
import tempfile
import unittest
from pathlib import Path
from typing import Any

from drover import DEADLINE, Agent, wait_for
from require import BUILD

# Ends with 0 once it has been warned.
WORKER = "trap 'sleep 1; echo saved; exit 0' USR1; echo ready; while :; do sleep 0.1; done"
WAITER = ("import signal; signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1]); print('ready');"
          "signal.sigwait([signal.SIGUSR1]); print('saved')")
HOUR = 3600 * 10**9


class ReleasedTasks(unittest.TestCase):
    agent: Any

    @classmethod
    def setUpClass(cls) -> None:
        gpus = Path(cls.enterClassContext(tempfile.TemporaryDirectory()), "gpus")
        gpus.write_text("gpu uuid=GPU-a name=T4 bus=1 mib=16384\ngpu uuid=GPU-b name=T4 bus=2 mib=16384\n")
        cls.agent = cls.enterClassContext(
            Agent(env={"LD_LIBRARY_PATH": f"{BUILD}/lib/drover/fake-nvml", "DROVER_FAKE_GPUS": str(gpus)}))
        wait_for("the feature level", lambda: "raised the feature level" in cls.agent.log())

    def submit(self, *args: str) -> str:
        return str(self.agent.cli("submit", "-detach", "-memory", "64M", *args).stdout.strip())

    def output(self, run: str, kind: str = "stdout") -> str:
        """Returns what all of the run's allocations have printed."""
        return "".join(Path(path).read_text() for alloc in self.agent.allocs(run) if alloc["ClientStatus"] != "pending"
                       for name in alloc["TaskStates"] for path in self.agent.log_files(alloc["ID"], name, kind))

    def wait_output(self, run: str, text: str, kind: str = "stdout") -> None:
        wait_for(f"{run} to print {text!r}", lambda: text in self.output(run, kind), every=0.1)

    def task_state(self, run: str) -> Any:
        (alloc,) = self.agent.allocs(run)
        (state,) = alloc["TaskStates"].values()
        return state

    def events(self, run: str) -> str:
        return "\n".join(event["DisplayMessage"] for event in self.task_state(run)["Events"])

    def outcome(self, run: str) -> str:
        wait_for(f"{run} to end", lambda: self.agent.get(f"/v1/run/{run}")["Ended"], every=0.1)
        return str(self.agent.get(f"/v1/run/{run}")["Status"])

    def warned(self, *command: str, signal: str = "USR1@1h") -> str:
        """Submits a run, and once it is ready, shortens its time limit so that the warning is due."""
        run = self.submit("-time", "2h", "-signal", signal, "--", *command)
        self.wait_output(run, "ready")
        job = self.agent.get(f"/v1/job/{run}")
        job["TaskGroups"][0]["MaxRunDuration"] = HOUR + 1
        self.agent.run_job(job)
        wait_for("the warning", lambda: "SIGUSR1" in self.events(run), every=0.1)
        return run

    def test_a_launcher_without_a_handler_survives_the_warning(self) -> None:
        run = self.warned("bash", "-c", 'sh -c "$0"; echo done', WORKER)
        self.assertEqual(self.outcome(run), "succeeded")
        self.wait_output(run, "saved\ndone\n")
        self.wait_output(run, "no handler for the warning signal", "stderr")

    def test_so_does_a_command_without_children(self) -> None:
        run = self.warned("sh", "-c", "echo ready; exec sleep 600")
        self.wait_output(run, "no handler for the warning signal", "stderr")
        self.agent.cli("alloc", "signal", "-s", "SIGUSR2", self.agent.allocs(run)[0]["ID"])
        self.assertEqual(self.outcome(run), "failed")
        self.assertIn("Exit Code: 140", self.events(run))

    def test_a_command_that_expects_the_warning_gets_it(self) -> None:
        for command in (("sh", "-c", WORKER), ("python3", "-c", WAITER)):
            self.assertEqual(self.outcome(self.warned(*command)), "succeeded")
        self.assertEqual(self.outcome(self.warned("sh", "-c", "echo ready; exec sleep 600", signal="B:USR1@1h")),
                         "failed")

    def test_a_leftover_cuda_visible_devices_hides_no_gpu(self) -> None:
        wait_for("the GPUs", lambda: self.agent.get(f"/v1/node/{self.agent.get('/v1/nodes')[0]['ID']}/devices"))
        for value, kept in (("0", False), ("3", False), ("0,0", False), ("1,0", True)):
            with self.subTest(value):
                run = self.submit("-gpus", "2", "-env", f"CUDA_VISIBLE_DEVICES={value}", "printenv",
                                  "CUDA_VISIBLE_DEVICES")
                self.assertEqual(self.outcome(run), "succeeded")
                self.wait_output(run, "\n")
                self.assertCountEqual(self.output(run).strip().split(","), ["0", "1"] if kept else ["GPU-a", "GPU-b"])
                self.assertEqual(f'CUDA_VISIBLE_DEVICES="{value}" does not name' in self.events(run), not kept)

    def test_a_requeued_run_finds_its_files_after_a_shutdown(self) -> None:
        script = ("echo attempt $DROVER_RESTART_COUNT | tee -a checkpoint >>/alloc/data/checkpoint;"
                  "cat checkpoint /alloc/data/checkpoint | xargs; [ $DROVER_RESTART_COUNT = 1 ] || exec sleep 600")
        run, gang = (self.submit("-requeue", *more, "sh", "-c", script) for more in ((), ("-nodes", "1")))
        for each in (run, gang):
            self.wait_output(each, "attempt 0 attempt 0\n")
        self.agent.cli("node", "shutdown", "-yes")
        self.agent.process.wait(DEADLINE)
        self.agent.start()
        for each in (run, gang):
            self.assertEqual(self.outcome(each), "succeeded")
            self.assertIn("attempt 0 attempt 1 attempt 0 attempt 1\n", self.output(each))
        self.assertEqual(len(self.agent.allocs(run)), 1)
        self.assertIn("the next attempt starts in it", self.events(run))


if __name__ == "__main__":
    unittest.main()
