# SPDX-License-Identifier: Apache-2.0
"""Reserved cores exclude all other tasks, whether started earlier or later, and are released after an agent crash."""
import os
import unittest

from drover import Agent, job, task, wait_for
from require import require


class ReservedCores(unittest.TestCase):
    def test_reserved_cores_are_exclusive(self) -> None:
        require(len(os.sched_getaffinity(0)) >= 2, "needs two cores")
        with Agent() as agent:
            def start(name: str, driver: str, seconds: int, **resources: int) -> int:
                agent.run_job(job(name, [task(driver=driver, args=(str(seconds),),
                                              Resources={"MemoryMB": 32, **(resources or {"CPU": 1})})]))
                return int(agent.wait_processes(rf"^/bin/sleep {seconds}", 1)[0])

            def all_run_on(pids: list[int], cores: set[int]) -> None:
                wait_for(f"they run on {cores}", lambda: all(os.sched_getaffinity(pid) == cores for pid in pids))

            others = [start("raw", "raw_exec", 3601), start("boxed", "exec", 3602)]
            every = os.sched_getaffinity(others[0])
            reserved = os.sched_getaffinity(start("pinned", "exec", 3603, Cores=1))
            self.assertEqual(len(reserved), 1)
            all_run_on(others, every - reserved)
            others.append(start("later", "raw_exec", 3604))
            self.assertEqual(os.sched_getaffinity(others[-1]), every - reserved)
            self.assertRegex(agent.cli("node", "status", "-self", "-topology").stdout,
                             rf"1 core, threads {min(reserved)}(, \w+)?  ← pinned/t ")

            agent.kill9()
            agent.start()
            agent.delete("/v1/job/pinned?purge=true")
            all_run_on(others, every)
            for name in ("raw", "boxed", "later"):
                agent.delete(f"/v1/job/{name}?purge=true")
            agent.wait_nothing_left()


if __name__ == "__main__":
    unittest.main()
