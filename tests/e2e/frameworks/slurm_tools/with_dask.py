# SPDX-License-Identifier: Apache-2.0
"""Computes a sum on two Dask workers, each in its own job."""
import os

from dask_jobqueue import SLURMCluster  # type: ignore[import-not-found]
from distributed import Client  # type: ignore[import-not-found]

# Without explicit interfaces, Dask takes its address from the route to a public DNS server.
with SLURMCluster(cores=1, memory="1GB", walltime="00:10:00", queue=os.environ["PARTITION"], account="team",
                  log_directory="logs", interface="eth0",
                  scheduler_options={"interface": "bridge", "dashboard": False}) as cluster, Client(cluster) as client:
    cluster.scale(jobs=2)
    client.wait_for_workers(2)
    jobs = set(client.run(os.getenv, "SLURM_JOB_ID").values())
    print(f"sum {client.submit(sum, client.map(abs, range(10))).result()} from {len(jobs)} jobs")
