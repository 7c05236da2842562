# SPDX-License-Identifier: Apache-2.0
"""`drover sim` replays traces. They are small enough that each expected figure can be worked out by hand."""
import json
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

from drover import DROVER

JOBS = "team,submitted_s,duration_s,gpus\n"
LIMITED_JOBS = "team,submitted_s,duration_s,gpus,limit_s\n"
NODES = "sn,cpu_milli,memory_mib,gpu,model\na,8000,8000,2,T4\nb,8000,8000,2,V100\nc,8000,8000,0,\n"
TASKS = "cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec\n"
RUNS = "job,team,submitter,status,exit_code,submitted_s,duration_s,gpus,limit_s,priority,count\n"
SACCT = "JobID|Account|Submit|Elapsed|Timelimit|AllocTRES|State\n"
QUOTA = '''name = "%s"
limit {
  region = "west"
  %s {
    device "nvidia/gpu" { count = 8 }
  }
}'''
TWO_NODES = ("-nodes", "2", "-gpus", "8")


class Replay(unittest.TestCase):
    def setUp(self) -> None:
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.dir / "nodes.csv").write_text(NODES)

    def sim(self, csv: str | bytes, *flags: str, code: int = 0) -> str:
        """Writes in.csv and runs the command. Returns standard error if it fails, and otherwise standard output."""
        (self.dir / "in.csv").write_bytes(csv.encode() if isinstance(csv, str) else csv)
        done = subprocess.run([DROVER, "sim", *flags], cwd=self.dir, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stderr if code == 1 else done.stdout

    def trace(self, csv: str | bytes, *flags: str, code: int = 0) -> Any:
        return json.loads(self.sim(csv, *TWO_NODES, "-trace", "in.csv", "-json", *flags, code=code))

    def longest_waits(self, csv: str, *flags: str) -> dict[str, float]:
        return {team: waits["Max"] for team, waits in self.trace(csv, *flags)["WaitHours"]["Teams"].items()}

    def fill(self, rows: str, *flags: str) -> Any:
        return json.loads(self.sim(TASKS + rows, "-node-file", "nodes.csv", "-task-file", "in.csv", "-json", *flags))

    def test_reports_waits_of_jobs_that_run_in_turn(self) -> None:
        csv = JOBS + "b,1700072000,3600,1\n" + "a,1700000000,3600,12\n" * 20
        in_turn = {"Mean": 9.5, "P95": 18, "Max": 19}
        self.assertEqual(self.trace(csv)["WaitHours"],
                         {"All": {"Mean": 190 / 21, "P95": 18, "Max": 19}, "Gangs": in_turn,
                          "Teams": {"a": in_turn, "b": {"Mean": 0, "P95": 0, "Max": 0}}})
        self.assertRegex(self.sim(csv, *TWO_NODES, "-trace", "in.csv"), r"Team a +20 +9.50 +18.00 +19.00")

    def test_queue_order_and_weights_decide_who_goes_first(self) -> None:
        csv = JOBS + "b,0,3600,16\na,3600,7200,16\na,7200,3600,16\nb,7200,3600,16\n"
        self.assertEqual(self.longest_waits(csv), {"a": 2, "b": 1})
        self.assertEqual(self.longest_waits(csv, "-batch-queue-order", "fifo"), {"a": 1, "b": 2})
        self.assertEqual(self.longest_waits(csv, "-weight", "a=10"), {"a": 1, "b": 2})

    def test_time_limits_decide_backfill(self) -> None:
        """A gang has reserved the idle node from hour 3. Without a limit, 2400 s get one hour and 2401 s get four."""
        for duration, limit, backfills in ((2400, "", True), (2401, "", False), (2401, "3600", True), (60, "0", False)):
            with self.subTest(duration=duration, limit=limit):
                csv = LIMITED_JOBS + f"a,0,10800,8,10800\nb,0,3600,16,\na,3600,{duration},1,{limit}\n"
                self.assertEqual(self.longest_waits(csv), {"a": 0 if backfills else 3, "b": 3})

    def test_counts_jobs_that_time_out_or_never_fit(self) -> None:
        result = self.trace(LIMITED_JOBS + "a,0,60,24,\nb,0,7200,1,3600\nb,0,0,1,\n", code=2)
        self.assertEqual([result[key] for key in ("Jobs", "NeverStarted", "TimedOut", "SimulatedHours")], [3, 1, 1, 1])

    def test_priorities_go_first(self) -> None:
        csv = "priority," + JOBS + ",a,0,3600,16\n,b,0,3600,16\n60,c,0,3600,16\n"
        self.assertEqual(self.longest_waits(csv), {"a": 0, "b": 2, "c": 1})

    def test_quotas_limit_and_guarantee(self) -> None:
        (self.dir / "limit.hcl").write_text(QUOTA % ("a", "region_limit"))
        (self.dir / "guarantee.hcl").write_text(QUOTA % ("b", "guaranteed"))
        csv = JOBS + "a,0,14400,8\n" * 2 + "b,3600,3600,8\n"
        self.assertEqual(self.longest_waits(csv), {"a": 0, "b": 3})
        self.assertEqual(self.longest_waits(csv, "-quota", "limit.hcl"), {"a": 4, "b": 0})
        # The preempted job waits for an hour, and then runs for all its four hours again.
        self.assertEqual(self.longest_waits(csv, "-quota", "guarantee.hcl"), {"a": 1, "b": 0})
        result = self.trace(csv, "-quota", "guarantee.hcl")
        self.assertEqual([result[key] for key in ("Jobs", "Preemptions", "SimulatedHours")], [3, 1, 6])
        self.assertEqual((result["LostGPUHours"], result["GuaranteeWaitHours"]), (8, {"b": {"Total": 0, "Longest": 0}}))
        slow = (QUOTA % ("a", "guaranteed")).replace("region =", 'min_run_time = "90m"\n  region =')
        (self.dir / "slow.hcl").write_text(slow)
        result = self.trace(csv, "-quota", "guarantee.hcl", "-quota", "slow.hcl")
        self.assertEqual(result["LostGPUHours"], 12)
        self.assertEqual(result["GuaranteeWaitHours"]["b"], {"Total": 0.5, "Longest": 0.5})
        (self.dir / "slow.hcl").write_text(slow.replace('"90m"', "900"))
        self.assertIn("min_run_time is 900ns, expected 1s",
                      self.sim(csv, *TWO_NODES, "-trace", "in.csv", "-quota", "slow.hcl", code=1))
        self.assertIn('quota "b" has no job in the trace',
                      self.sim(JOBS + "a,0,1,1", *TWO_NODES, "-trace", "in.csv", "-quota", "guarantee.hcl", code=1))

    def test_reads_dates_its_own_history_and_slurms(self) -> None:
        expected = self.trace(LIMITED_JOBS + "a,0,93600,16,0\n" + "b,1800,5400,12,3600\n" * 2)
        for csv in (
                LIMITED_JOBS + "a,2026-02-28 23:30,1-02:00:00,16,0\nb,2026/3/1,1:30:00,12,01:00:00\n"
                "b,2026-03-01T01:00:00+01:00,5400,12,3600\n",
                RUNS + "x,a,al,succeeded,0,0,93600,16,0,50,1\ny,b,bo,timed-out,,1800,5400,12,3600,50,2\n"
                "cpu,c,,succeeded,0,0,60,0,0,50,1\nheld,c,,cancelled,,0,,1,0,50,1\n",
                SACCT + "1|a|2026-02-28T23:30:00|1-02:00:00|UNLIMITED|cpu=2,gres/gpu:h100=16,gres/gpu=16|COMPLETED\n"
                "1.batch|a|2026-02-28T23:30:00|1-02:00:00||cpu=2,gres/gpu=8|COMPLETED\n"
                "2_0|b|2026-03-01T00:00:00|01:30:00|01:00:00|gres/gpu:a=8,gres/gpu:b=4,gres/gpumem=0|TIMEOUT\n"
                "2_1|b|2026-03-01T00:00:00|01:30:00|01:00:00|gres/gpu=12|CANCELLED by 1000\n"
                "3|c|2026-03-01T00:00:00|00:00:00|Partition_Limit||PENDING\n"
                "4|c|2026-03-01T00:00:00|00:10:00|Partition_Limit|gres/gpu=1|RUNNING\n"):
            with self.subTest(csv):
                self.assertEqual(self.trace(csv), expected)
        done = subprocess.run([DROVER, "sim", *TWO_NODES, "-trace", "in.csv"], cwd=self.dir, capture_output=True,
                              text=True, check=True)
        self.assertIn("Skipped 2 rows", done.stderr)

    def test_fractions_share_a_gpu(self) -> None:
        self.assertEqual(self.longest_waits("count," + JOBS + "32,a,0,3600,0.5\n1,b,0,60,0.5\n"), {"a": 0, "b": 1})

    def test_fill_is_bounded_by_shares_cpus_memory_and_models(self) -> None:
        for row, percent in (("0,0,1,250,", 100), ("1,10,1,600,", 60), ("5000,10,1,1000,", 50), ("1,5000,1,500,", 25),
                             ("1,10,1,1000,T4|A10", 50), ("1,10,4,1000,", 0)):
            with self.subTest(row):
                self.assertEqual(self.fill(row)["GPUAllocatedPercent"], percent)
        self.assertEqual(self.fill("1,10,1,250,\n" * 99, "-fill", "50")["Tasks"], 8)

    def test_a_seed_repeats(self) -> None:
        rows = "".join(f"100,10,1,{share},\n" for share in range(50, 1000, 37))
        self.assertEqual(self.fill(rows, "-seed", "2"), self.fill(rows, "-seed", "2"))
        self.assertNotEqual(self.fill(rows, "-seed", "2"), self.fill(rows, "-seed", "3"))

    def test_plots(self) -> None:
        self.fill("1,10,1,600,", "-plot", "fill.svg")
        self.trace(JOBS + "a,0,3600,16\na,0,3600,1\n", "-plot", "trace.svg")
        self.trace(JOBS + "a,0,0,1\n", "-plot", "instant.svg")
        for name, count in (("fill.svg", 2), ("trace.svg", 4), ("instant.svg", 4)):
            lines = ElementTree.parse(self.dir / name).findall(".//{*}polyline")
            self.assertEqual(len(lines), count)
            for line in lines:
                self.assertRegex(line.attrib["points"], r"^([\d.]+,[\d.]+ )+$")

    def test_reads_files_as_spreadsheets_save_them(self) -> None:
        plain = JOBS + "é,0,5400,16\nb,0,60,1\n"
        variants: list[str | bytes] = [
            "\ufeff" + plain.replace("\n", "\r\n"), plain.replace("\n", "\r"),
            plain.replace(",", "\t").encode("utf-16"),
            "sep=;\nMarch\n;;;\n" + plain.replace(",", ";").replace("5400", "5.400,00"),
            plain.replace("5400", '"5,400"'), plain.replace("5400", "5.4E+03"), plain.replace("\n", ",,\n\n"),
            'Note, GPUs ,Team,duration_s,submitted_s\n"two\n""lines""",16.0, "é" ,5400,0\n,1,b,60,0']
        for csv in variants:
            with self.subTest(csv):
                self.assertEqual(self.trace(csv), self.trace(plain))

    def test_names_the_line_and_column_of_a_bad_row(self) -> None:
        for csv, message in (
                (JOBS + "\na,0,soon,1", 'line 3, column 3 (duration_s): found "soon", expected a number from 0 to'),
                (JOBS + "a,nan,1,1", 'line 2, column 2 (submitted_s): found "nan"'),
                ("count," + JOBS + "1.5,a,0,1,1", 'line 2, column 1 (count): found "1.5", expected a whole number'),
                (JOBS + "a,0,1:30,1", 'line 2, column 3 (duration_s): found "1:30", expected HH:MM:SS'),
                (JOBS + "a,01/02/2026,1,1", 'line 2, column 2 (submitted_s): found "01/02/2026", expected seconds, or'),
                (JOBS + "a,2026-02-30,1,1", 'line 2, column 2 (submitted_s): found "2026-02-30"'),
                (JOBS + "a,46082.4167,1,1", "the submission times look like a spreadsheet's day numbers"),
                (JOBS + "a,0,1,0", "found no finished job with GPUs"),
                ("JobID|Account|State\n1|a|COMPLETED", "line 1: found no column submit"),
                (JOBS + "a,0,1", "line 2, column 4 (gpus): found no value"),
                (JOBS + "a,0,1,200,1", "line 2, column 5: found a value"),
                (JOBS + 'a,"0,1,1\n', "line 2, column 2: found an opening quote"),
                ("note," + JOBS + '"x\ny",a,0,1,1\n,,0,1,1', "line 4, column 2 (team): found no value"),
                ("limit," + JOBS + "4,a,0,1,1", 'line 2, column 1 (limit): found "4", expected time limits in seconds'),
                (JOBS.replace(",", ";") + "a;0;1.500;1",
                 'line 2, column 3 (duration_s): found "1.500", expected an unambiguous number'),
                (JOBS + "a,0,1,1\nTotal,0,1,1", "line 3, column 1: found a row of totals"),
                ("gpus," + JOBS, "line 1: found 2 columns named gpus"),
                ("team,submitted_s,gpus\n", "line 1: found no column duration_s"),
                (JOBS, "line 1: found only a header")):
            with self.subTest(csv):
                self.assertIn("in.csv: " + message, self.sim(csv, *TWO_NODES, "-trace", "in.csv", code=1))

    def test_rejects_flags_that_would_mislead(self) -> None:
        for flags, message in (("", "has no GPUs"), ("-fill 50", "-fill works with -task-file"),
                               ("-jobs .", "both name a workload"), ("-gpus 8 -node-file nodes.csv", "both describe"),
                               ("-weight b=2", "no job in the trace"), ("-weight a=0", "a positive number"),
                               ("-batch-queue-order x", "fair-share or fifo"), ("-plot in.csv", "ends in .svg")):
            with self.subTest(flags):
                self.assertIn(message, self.sim(JOBS + "a,0,1,1", "-trace", "in.csv", *flags.split(), code=1))
        self.assertIn("no task requests a GPU",
                      self.sim(TASKS + "1,1,0,0,", *TWO_NODES, "-task-file", "in.csv", code=1))


if __name__ == "__main__":
    unittest.main(verbosity=2)
