# SPDX-License-Identifier: Apache-2.0
"""The trace reader rejects bad input, and the verifier rejects bad placements. trace_placements.py runs this."""
import tempfile
import unittest
from pathlib import Path

from openb import Node, Task, TraceError, read_tasks
from trace_placements import verify

HEADER = b"cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec"
HALF_GPU = Task(cpu_milli=1000, memory_mib=100, gpus=1, gpu_milli=500, models=())


class Reader(unittest.TestCase):
    def read(self, content: bytes) -> list[Task]:
        with tempfile.TemporaryDirectory() as directory:
            path = Path(directory, "tasks.csv")
            path.write_bytes(content)
            return read_tasks(path)

    def test_accepts_bom_crlf_and_empty_rows(self) -> None:
        self.assertEqual(self.read(b"\xef\xbb\xbf" + HEADER + b"\r\n,,,,\r\n1000, 100,1,500,T4|A10\r\n"),
                         [HALF_GPU._replace(models=("T4", "A10"))])

    def test_errors_name_the_line(self) -> None:
        for row, message in ((b"1.5,1,1,1,", "cpu_milli: found '1.5', expected an integer"),
                             (b"1,1,1,1001,", "gpu_milli: found '1001', expected an integer from 1 to 1000"),
                             (b"1,1", "found 2 fields, expected 5"),
                             (b"1,1,1,1,\xe9", "found byte 0xe9, expected UTF-8")):
            with self.subTest(row), self.assertRaisesRegex(TraceError, f"tasks.csv:3: {message}"):
                self.read(HEADER + b"\n\n" + row)


class Verifier(unittest.TestCase):
    def check(self, task: Task, placed: str, blocked: str = "") -> None:
        """Runs verify() on job "a", which needs half a GPU, and job "b", which runs `task`. `placed` and `blocked` are
        strings of job names. Every placed job is on the first GPU of the only node."""
        allocs = [{"JobID": job_id, "NodeID": "node", "DesiredStatus": "run",
                   "AllocatedResources": {"Tasks": {"t": {"Devices": [{"DeviceIDs": ["0"]}]}}}} for job_id in placed]
        verify({"node": Node(2000, 200, 2, "T4")}, {"a": HALF_GPU, "b": task}, allocs, list(blocked))

    def test_accepts_an_exact_fit(self) -> None:
        self.check(HALF_GPU, placed="ab")

    def test_rejects_oversubscription_and_wrong_gpus(self) -> None:
        for task in (HALF_GPU._replace(cpu_milli=1001), HALF_GPU._replace(memory_mib=101), HALF_GPU._replace(gpus=2),
                     HALF_GPU._replace(gpu_milli=501), HALF_GPU._replace(models=("A10",))):
            with self.subTest(task), self.assertRaisesRegex(AssertionError, "was given GPUs"):
                self.check(task, placed="ab")

    def test_rejects_lost_duplicated_and_needlessly_blocked_jobs(self) -> None:
        for placed, blocked, message in (("a", "", "b has 0"), ("abb", "", "b has 2"), ("a", "b", "but fits")):
            with self.subTest(message), self.assertRaisesRegex(AssertionError, message):
                self.check(HALF_GPU, placed, blocked)


if __name__ == "__main__":
    unittest.main()
