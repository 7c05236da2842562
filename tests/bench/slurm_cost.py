# SPDX-License-Identifier: Apache-2.0
"""Times the same Slurm commands on drover and on Debian's Slurm, with the clusters of tests/e2e/slurm.

Both have two nodes with 16 simulated CPUs each. Slurm keeps accounting records, as drover does, but has no cgroups and
no isolation. drover has ACLs, and runs each job in a container.
"""
import argparse
import sys
import time
from pathlib import Path
from statistics import median

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests/e2e/slurm"))
from batch_cluster import CPUS, BatchCluster  # noqa: E402
from drover import wait_for  # noqa: E402
from drover_cluster import DroverCluster  # noqa: E402
from harness import Options, Results, Table, compare  # noqa: E402
from slurm_cluster import SlurmCluster  # noqa: E402

TRIALS, QUEUED, SAMPLES = 1000, 10000, 11
TIMEOUT_SECONDS = 1800


class TunedSlurm(SlurmCluster):
    """Follows Slurm's high-throughput guide, but without scheduling delays, which would slow these measurements."""
    settings = """SchedulerParameters=batch_sched_delay=0,sched_min_interval=0,sched_interval=1
JobAcctGatherType=jobacct_gather/none
JobCompType=jobcomp/none
SchedulerType=sched/builtin
SlurmctldDebug=error
SlurmdDebug=error
MaxJobCount=100000
MinJobAge=10
"""
    accounting_settings = "CommitDelay=1\n"


def wait_for_empty_queue(cluster: BatchCluster) -> None:
    wait_for("an empty queue", lambda: not cluster.output("squeue -h"), TIMEOUT_SECONDS, every=0.1)


def start_ms(cluster: BatchCluster, sample: int) -> float:
    time.sleep(1 + sample / SAMPLES)  # spreads the submissions over a scheduler's one-second cycle
    submitted = cluster.output(f"date +%s%N; sbatch -o start-{sample} --wrap 'date +%s%N' >/dev/null")
    started = wait_for("the job's start", (cluster.home / f"start-{sample}").read_text)
    wait_for_empty_queue(cluster)
    return (int(started) - int(submitted)) / 1e6


def array_seconds(cluster: BatchCluster, trials: int) -> float:
    directory, start = cluster.directory("array"), time.monotonic()
    cluster.output(f"sbatch --array=1-{trials} --wrap 'echo done'", directory)
    # Watching the files puts no load on the scheduler.
    wait_for("all trials start", lambda: len(list(directory.iterdir())) == trials, TIMEOUT_SECONDS, every=0.1)
    wait_for_empty_queue(cluster)
    seconds = time.monotonic() - start
    assert all(path.read_text() == "done\n" for path in directory.iterdir()), "a trial failed"
    return seconds


def squeue_ms(cluster: BatchCluster, queued: int) -> float:
    cluster.output(f"sbatch -N2 -c{CPUS} --wrap 'touch full; exec sleep infinity'")
    wait_for("a full cluster", (cluster.home / "full").exists)
    cluster.output(f"seq {queued} | xargs -P4 -I{{}} sbatch -J job{{}} --wrap true", timeout=TIMEOUT_SECONDS)
    times = []
    for _ in range(SAMPLES):
        time.sleep(1)
        start, *rows, end = cluster.output("date +%s%N; squeue; date +%s%N").splitlines()
        assert sum(" PD " in row for row in rows) == queued, f"expected {queued} pending jobs: {rows[:5]}"
        times.append((int(end) - int(start)) / 1e6)
    return median(times)


def measure(system: type[BatchCluster], trials: int = TRIALS, queued: int = QUEUED) -> Results:
    with system() as cluster:
        results = {"`sbatch` to the script's start, ms": median(start_ms(cluster, i) for i in range(SAMPLES)),
                   f"Array of {trials:,} trivial trials, s": array_seconds(cluster, trials),
                   f"`squeue` with {queued:,} queued jobs, ms": squeue_ms(cluster, queued)}
    return results


def commands(options: Options) -> Table:
    yield "measurement", "drover", "Slurm", "ratio"
    yield from compare(measure, (DroverCluster, TunedSlurm), options.rounds)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description="Measures each system once. Run it with tests/launcher/launch.py.")
    parser.add_argument("systems", nargs="+", choices=("drover", "slurm"))
    parser.add_argument("--trials", type=int, default=TRIALS)
    parser.add_argument("--queued", type=int, default=QUEUED)
    args = parser.parse_args()
    for name in args.systems:
        print(name, measure(TunedSlurm if name == "slurm" else DroverCluster, args.trials, args.queued), flush=True)
