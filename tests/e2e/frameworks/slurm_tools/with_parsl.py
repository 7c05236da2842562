# SPDX-License-Identifier: Apache-2.0
"""Runs a function on a Parsl worker. By default, Parsl requests a whole node."""
import os

import parsl  # type: ignore[import-not-found]


def describe_node() -> str:
    import os  # the worker has only this function
    return f"{os.environ['SLURM_CPUS_ON_NODE']} CPUs"


provider = parsl.providers.SlurmProvider(partition=os.environ["PARTITION"], account="team", walltime="00:10:00",
                                         launcher=parsl.launchers.SrunLauncher())
# Without an address, Parsl asks a public service for its own.
executor = parsl.HighThroughputExecutor(address=os.environ["LOGIN_ADDRESS"], provider=provider, max_workers_per_node=1)
with parsl.load(parsl.Config(executors=[executor], usage_tracking=0)):
    print(parsl.python_app(describe_node)().result())
