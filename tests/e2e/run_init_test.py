# SPDX-License-Identifier: Apache-2.0
"""The wiring of a run's init, private environment and record, and of Slurm's commands."""
import contextlib
import os
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any

from drover import DEADLINE, Agent, wait_for
from require import BUILD

SECRET = "c2VjcmV0LXZhbHVl"


class RunInit(unittest.TestCase):
    agent: Any
    home: Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.home = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.home.chmod(0o777)
        cls.agent = cls.enterClassContext(Agent(f'client {{\nhost_volume "home" {{ path = "{cls.home}" }}\n}}'))
        wait_for("the feature level", lambda: "raised the feature level" in cls.agent.log())
        cls.agent.cli("namespace", "apply", "-", stdin=f'name = "default"\nruns {{\ndefaults = "slurm"\n'
                                                       f'volume "home" {{ path = "{cls.home}" }}\n}}')

    def shell(self, script: str) -> str:
        env = {"PATH": f"{BUILD}/libexec/drover/slurm:{BUILD}/bin:/usr/bin:/bin", "DROVER_ADDR": self.agent.address,
               "KEY": SECRET, "CUDA_VISIBLE_DEVICES": "7", "NOMAD_ALLOC_INDEX": "9"}
        done = subprocess.run(["bash", "-ec", script], cwd=self.home, env=env, stdin=subprocess.DEVNULL, text=True,
                              capture_output=True, timeout=DEADLINE, check=False, umask=0o022)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout.strip()

    def ended(self, name: str) -> Any:
        wait_for("the run's end", lambda: self.agent.get(f"/v1/run/{name}")["Ended"])
        return self.agent.get(f"/v1/run/{name}")

    def test_the_command_is_an_ordinary_process_with_a_read_only_root(self) -> None:
        script = "echo $KEY $NOMAD_ALLOC_INDEX $CUDA_VISIBLE_DEVICES; mkdir /x || touch /var/tmp/x && kill -ALRM $$"
        self.assertEqual(self.shell(f"drover submit sh -c '{script}' || echo $?"), f"{SECRET} 0\n142")
        self.assertIn("Read-only", self.shell("! drover submit mkdir /scratch 2>&1"))
        self.shell("drover submit -defaults drover mkdir /var/x /var/tmp/x")

    def test_a_step_survives_the_agent_and_saves_its_work_when_cancelled(self) -> None:
        (self.home / "train").write_text("trap 'sleep 1; echo saved; exit 0' TERM; touch began; sleep 600 & wait")
        number = self.shell("sbatch --parsable --wrap 'srun sh train; echo unreachable'")
        wait_for("the step", (self.home / "began").exists)
        self.agent.kill9()
        self.agent.start()
        for folder, _, names in os.walk(self.agent.dir):
            for path in (Path(folder, name) for name in names if not folder.endswith("/secrets")):
                with contextlib.suppress(OSError):
                    self.assertFalse(path.is_file() and SECRET.encode() in path.read_bytes(), path)
        self.assertEqual(self.shell(f"squeue -h -j {number} -o %T; scancel {number}"), "RUNNING")
        self.assertEqual(self.ended(number)["Status"], "cancelled")
        self.assertRegex((self.home / f"slurm-{number}.out").read_text(), r"\Asaved\ndrover: .* it was cancelled\n\Z")

    def test_sbatch_explains_a_wait_that_ends_without_an_exit_code(self) -> None:
        waited = self.shell("sbatch -Q --wait --wrap 'scancel $SLURM_JOB_ID; sleep 600' 2>&1 || echo $?")
        self.assertRegex(waited, r"Job \d+ was cancelled.*\n125\Z")

    def test_the_agent_crashes_in_the_hooks(self) -> None:
        self.agent.kill9()
        self.agent.start(env={"DROVER_FAILPOINT": "before_intent"})  # after the init was installed
        self.shell("drover submit -detach -name crash sh -c 'echo $KEY >>crashes'")
        self.agent.process.wait(DEADLINE)
        self.agent.start(ready=False, env={"DROVER_FAILPOINT": "after_exit"})  # before its usage is stored
        self.agent.process.wait(DEADLINE)
        self.agent.start()
        self.assertIn("CPU Time", self.shell("drover job wait crash; drover runs crash"))
        self.assertEqual((self.home / "crashes").read_text(), SECRET + "\n")

    def test_an_index_requeues_itself(self) -> None:
        script = ("case $(echo $DROVER_ARRAY_VALUE.$DROVER_RESTART_COUNT | tee -a log) in 5.0) drover job requeue;;"
                  "*) until grep -q 5.1 log; do sleep 0.1; done; esac")
        self.assertEqual(self.shell(f"drover submit -requeue -array 3,5 sh -c '{script}'; sort log"), "3.0\n5.0\n5.1")

    def test_the_record_keeps_a_memory_kill_that_the_script_survived(self) -> None:
        number = self.shell("sbatch --parsable --mem=64 --wrap 'tail /dev/zero; true'")
        self.agent.delete(f"/v1/job/{self.ended(number)['JobID']}?purge=true")
        self.assertRegex(self.shell(f"drover runs {number}"), r"Memory Kills += 1\nPeak Memory += [56]\d of 64 MB")
        self.assertEqual(self.shell(f"sacct -nP -j {number} -o state"), "OUT_OF_MEMORY")
        self.assertIn("lack of memory", (self.home / f"slurm-{number}.out").read_text())

    def test_scripts_are_inspected(self) -> None:
        (self.home / "windows.sh").write_bytes(b"#!/bin/sh\r\ntrue\r\n")
        (self.home / "batch.sh").write_text("#!/bin/sh\n#SBATCH --gres=gpu:1\n")
        for command in ("drover submit bash", "sbatch"):
            self.assertIn("Windows line ends", self.shell(f"! {command} windows.sh 2>&1"))
        notes = self.shell("VIRTUAL_ENV=/v drover submit -defaults drover -print-hcl sh batch.sh 2>&1 >/dev/null")
        self.assertRegex(notes, r"#SBATCH lines of batch.sh are ignored.*\n.*active environment /v")


if __name__ == "__main__":
    unittest.main()
