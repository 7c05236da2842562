# SPDX-License-Identifier: Apache-2.0
"""Runs the submitit scenario that the argument names, and prints its result."""
import socket
import sys
import time
from pathlib import Path
from typing import Any

import submitit  # type: ignore[import-not-found]


def placement() -> tuple[int, int, int, bool]:
    job = submitit.JobEnvironment()
    return job.global_rank, job.node, job.local_rank, job.hostnames[job.node] == socket.gethostname()


class Training:
    def __call__(self, state: str) -> str:
        if state == "new":
            time.sleep(600)
        return state

    def checkpoint(self, _: str) -> Any:
        return submitit.helpers.DelayedSubmission(self, "resumed")


executor = submitit.AutoExecutor(Path("logs"))
assert executor.cluster == "slurm", executor.cluster
executor.update_parameters(timeout_min=10, mem_gb=1)
match sys.argv[1]:
    case "single":
        executor.update_parameters(gpus_per_node=1, cpus_per_task=2)
        single = executor.submit(placement)
        while single.get_info(mode="force").get("State") not in ("COMPLETED", "FAILED"):
            time.sleep(1)
        print(single.result(), single.state)
    case "array":
        executor.update_parameters(slurm_array_parallelism=2)
        print([trial.result() for trial in executor.map_array(pow, range(4), [2] * 4)])
    case "nodes":
        executor.update_parameters(nodes=2, tasks_per_node=2)
        print(executor.submit(placement).results())
    case "requeue":
        # Slurm can send the warning a minute early, and it must not arrive before Python handles it.
        executor.update_parameters(timeout_min=2, slurm_signal_delay_s=45)
        print(executor.submit(Training(), "new").result())
