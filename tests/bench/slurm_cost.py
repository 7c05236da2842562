# SPDX-License-Identifier: Apache-2.0
"""Times the same Slurm commands on drover and on Debian's Slurm, with the clusters of tests/e2e/slurm.

Both have two nodes with 16 simulated CPUs each. Slurm keeps accounting records, as drover does, and drover has ACLs.
"""
import argparse
import os
import sys
import time
from pathlib import Path
from statistics import median
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests/e2e/slurm"))
from batch_cluster import ACCOUNT, CPUS, USER, BatchCluster  # noqa: E402
from drover import wait_for  # noqa: E402
from drover_cluster import DroverCluster  # noqa: E402
from harness import Options, Results, Table, compare  # noqa: E402
from network import run  # noqa: E402
from slurm_cluster import PACKAGES, SlurmCluster  # noqa: E402

TRIALS, QUEUED, SAMPLES = 1000, 10000, 11
TIMEOUT_SECONDS = 1800


class TunedSlurm(SlurmCluster):
    """Follows Slurm's high-throughput guide, but without scheduling delays, which would slow these measurements."""
    settings = """SchedulerParameters=batch_sched_delay=0,sched_min_interval=0,sched_interval=1
JobCompType=jobcomp/none
SchedulerType=sched/builtin
SlurmctldDebug=error
SlurmdDebug=error
MaxJobCount=100000
MinJobAge=10
"""
    accounting_settings = "CommitDelay=1\n"


class ConfiningSlurm(TunedSlurm):
    """Confines and measures jobs with cgroups, as GPU sites do."""
    task_plugins = "ProctrackType=proctrack/cgroup\nTaskPlugin=task/cgroup\nJobAcctGatherType=jobacct_gather/cgroup\n"

    def configure(self) -> None:
        super().configure()
        self.write("etc/slurm/cgroup.conf", "ConstrainCores=yes\nConstrainDevices=yes\nConstrainRAMSpace=yes\n")
        self.callback(self.remove_cgroups)

    def remove_cgroups(self) -> None:
        for group in Path("/sys/fs/cgroup").glob("*/slurm_node*"):
            for path, _, _ in group.walk(top_down=False):
                path.rmdir()


class DroverWithCrun(DroverCluster):
    client_config = 'plugin "exec" {\n  config { runtime = "crun" }\n}\n'

    def start(self) -> None:
        self.overlay(PACKAGES / "usr", "/usr")
        unified = "/sys/fs/cgroup/unified"
        if not os.path.ismount(unified):
            return super().start()
        # crun refuses a host with both cgroup versions. It still writes below that path, so the files are discarded.
        run("mount", "-t", "tmpfs", "tmpfs", unified)
        super().start()
        self.callback(run, "umount", "--lazy", unified)


def job_of_sbatch(cluster: DroverCluster, arguments: str, directory: Path | None = None) -> dict[str, Any]:
    """Returns the job that sbatch submits, without running it."""
    number = cluster.output(f"sbatch --parsable --hold {arguments}", directory).strip()
    name = cluster.server.get(f"/v1/run/{number}?namespace={ACCOUNT}")["JobID"]
    job: dict[str, Any] = cluster.server.get(f"/v1/job/{name}?namespace={ACCOUNT}")
    cluster.output(f"scancel {number}")
    return job


def wait_for_empty_queue(cluster: BatchCluster) -> None:
    wait_for("an empty queue", lambda: not cluster.output("squeue -h"), TIMEOUT_SECONDS, every=0.1)


def start_ms(cluster: BatchCluster, sample: int) -> float:
    time.sleep(1 + sample / SAMPLES)  # spreads the submissions over a scheduler's one-second cycle
    submitted = cluster.output(f"date +%s%N; sbatch -o start-{sample} --wrap 'date +%s%N' >/dev/null")
    started = wait_for("the job's start", (cluster.home / f"start-{sample}").read_text)
    wait_for_empty_queue(cluster)
    return (int(started) - int(submitted)) / 1e6


def without_isolation(job: dict[str, Any]) -> dict[str, Any]:
    """Moves the job to raw_exec, which sbatch uses only on a development agent."""
    group = job["TaskGroups"][0] | {"Volumes": None}
    task = group["Tasks"][0]
    config = {key: task["Config"][key] for key in ("command", "args", "work_dir") if key in task["Config"]}
    group["Tasks"] = [task | {"Driver": "raw_exec", "Config": config, "VolumeMounts": None, "User": USER}]
    return job | {"ID": "bare", "Namespace": "default", "TaskGroups": [group]}


def array_seconds(cluster: BatchCluster, trials: int, raw_exec: bool = False) -> float:
    directory, arguments = cluster.directory(f"array-{raw_exec}"), f"--array=1-{trials} --wrap 'echo done'"
    if raw_exec and isinstance(cluster, DroverCluster):
        for client in cluster.clients.values():  # the task's user must reach its directory
            Path(client.config).parent.chmod(0o711)
        job, start = without_isolation(job_of_sbatch(cluster, arguments, directory)), time.monotonic()
        cluster.server.put("/v1/jobs", {"Job": job})
        wait_for("the array's end", lambda: cluster.server.get("/v1/job/bare")["Status"] == "dead", TIMEOUT_SECONDS,
                 every=0.1)
    else:
        start = time.monotonic()
        cluster.output(f"sbatch {arguments}", directory)
    # Watching the files puts no load on the scheduler.
    wait_for("all trials start", lambda: len(list(directory.iterdir())) == trials, TIMEOUT_SECONDS, every=0.1)
    wait_for_empty_queue(cluster)
    seconds = time.monotonic() - start
    assert all(path.read_text() == "done\n" for path in directory.iterdir()), "a trial failed"
    return seconds


def squeue_ms(cluster: BatchCluster, queued: int) -> float:
    cluster.output(f"sbatch -N2 -c{CPUS} --wrap 'touch full; exec sleep infinity'")
    wait_for("a full cluster", (cluster.home / "full").exists)
    if isinstance(cluster, DroverCluster):  # this fills the queue in a fraction of the time
        job = job_of_sbatch(cluster, "--wrap true") | {"Namespace": ACCOUNT}
        for index in range(queued):
            cluster.server.put("/v1/jobs", {"Job": job | {"ID": f"job{index}", "Name": f"job{index}"}})
    else:
        cluster.output(f"seq {queued} | xargs -P4 -I{{}} sbatch -J job{{}} --wrap true", timeout=TIMEOUT_SECONDS)
    times = []
    for _ in range(SAMPLES):
        time.sleep(1)
        start, *rows, end = cluster.output("date +%s%N; squeue; date +%s%N").splitlines()
        assert sum(" PD " in row for row in rows) == queued, f"expected {queued} pending jobs: {rows[:5]}"
        times.append((int(end) - int(start)) / 1e6)
    return median(times)


def measure(system: str, trials: int = TRIALS, queued: int = QUEUED) -> Results:
    """Slurm's one result with cgroups stands beside both of drover's runtimes."""
    is_drover = system == "drover"
    with DroverWithCrun() if is_drover else ConfiningSlurm() as cluster:
        crun = runc = array_seconds(cluster, trials)
    with DroverCluster() if is_drover else TunedSlurm() as cluster:
        start = median(start_ms(cluster, i) for i in range(SAMPLES))
        bare = array_seconds(cluster, trials, raw_exec=True)
        if is_drover:
            runc = array_seconds(cluster, trials)
        return {"`sbatch` to the script's start, ms": start,
                f"Array of {trials:,} trivial trials, with runc or Slurm's cgroups, s": runc,
                "The same array, with crun or Slurm's cgroups, s": crun,
                "The same array, without isolation, s": bare,
                f"`squeue` with {queued:,} queued jobs, ms": squeue_ms(cluster, queued)}


def commands(options: Options) -> Table:
    yield "measurement", "drover", "Slurm", "ratio"
    yield from compare(measure, ("drover", "slurm"), options.rounds)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description="Measures each system once. Run it with tests/launcher/launch.py.")
    parser.add_argument("systems", nargs="+", choices=("drover", "slurm"))
    parser.add_argument("--trials", type=int, default=TRIALS)
    parser.add_argument("--queued", type=int, default=QUEUED)
    args = parser.parse_args()
    for name in args.systems:
        print(name, measure(name, args.trials, args.queued), flush=True)
