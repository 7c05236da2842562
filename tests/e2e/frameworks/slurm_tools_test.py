# SPDX-License-Identifier: Apache-2.0
"""Runs unmodified tools that call Slurm's commands, on drover. With DROVER_TEST_SLURM=1, uses the real Slurm."""
import os
import shutil
import sys
import unittest
from pathlib import Path

from framework_cluster import PROGRAMS
from network import BRIDGE_ADDRESS
from require import require

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "slurm"))
from batch_cluster import BatchCluster  # noqa: E402
from drover_cluster import DroverCluster  # noqa: E402
from slurm_cluster import SlurmCluster  # noqa: E402

AWAIT_JOBS = 'while [ -n "$(squeue -h)" ]; do sleep 1; done'


class SlurmTools(unittest.TestCase):
    cluster: BatchCluster

    @classmethod
    def setUpClass(cls) -> None:
        require((PROGRAMS / "installed").exists(),
                "the frameworks are not installed (run tests/e2e/frameworks/install)")
        system = SlurmCluster if os.environ.get("DROVER_TEST_SLURM") else DroverCluster
        cluster = cls.cluster = cls.enterClassContext(system(PROGRAMS))
        require(cluster.shell(f"test -r {PROGRAMS}")[0] == 0, f"other users cannot read {PROGRAMS}")
        cluster.mount("-t", "tmpfs", "tmpfs", "/dev/shm")  # a killed process's OpenMP library leaves a file there
        # JAX must not look for a cloud's metadata service.
        cluster.env |= {"PATH": f"{PROGRAMS}/env/bin:{cluster.env['PATH']}", "TMPDIR": str(cluster.directory("tmp")),
                        "JAX_PLATFORMS": "cpu", "TPU_SKIP_MDS_QUERY": "1", "LOGIN_ADDRESS": BRIDGE_ADDRESS}

    def check(self, script: str, *expected: str) -> None:
        """Runs the script, which must print the expected texts, and whose jobs must end."""
        directory = self.cluster.directory(self.id())
        for source in (HERE / "slurm_tools").iterdir():
            shutil.copy(source, directory)
        self.addCleanup(self.cluster.shell, 'scancel -u "$USER"')
        code, output = self.cluster.shell(f"set -e\n{script}\n{AWAIT_JOBS}", directory)
        if code != 0 or not all(text in output for text in expected):
            logs = "".join(f"--- {path}\n{path.read_text()[-3000:]}" for path in directory.rglob("*")
                           if path.suffix in (".out", ".err", ".log"))
            self.fail(f"expected {expected}; got exit code {code} and:\n{output}{logs}")

    def test_submitit_single(self) -> None:
        self.check("python with_submitit.py single", "(0, 0, 0, True) COMPLETED")

    def test_submitit_array(self) -> None:
        self.check("python with_submitit.py array", "[0, 1, 4, 9]")

    def test_submitit_two_nodes(self) -> None:
        self.check("python with_submitit.py nodes", str([(rank, rank // 2, rank % 2, True) for rank in range(4)]))

    def test_submitit_requeue(self) -> None:
        self.check("python with_submitit.py requeue", "resumed")

    def test_hydra(self) -> None:
        self.check("python with_hydra.py --multirun hydra/launcher=submitit_slurm +size=16,32; cat trial-*",
                   "16:0 32:1")

    def test_dask(self) -> None:
        self.check("python with_dask.py", "sum 45 from 2 jobs")

    def test_snakemake(self) -> None:
        self.check("snakemake --executor slurm --jobs 2 --default-resources mem_mb=1000 runtime=10 "
                   "--slurm-init-seconds-before-status-checks 5 --seconds-between-status-checks 2; cat merged",
                   "a:2 b:2 gpus:1")

    def test_parsl(self) -> None:
        self.check("python with_parsl.py", "16 CPUs")

    def test_reportseff(self) -> None:
        self.check("""sbatch -QW -J measured --mem=200M -t 10 --wrap 'timeout 5 sha256sum /dev/zero; true'
                      until reportseff --no-color -p | grep -q COMPLETED; do sleep 1; done
                      reportseff --no-color -p --format JobName,State,CPUEff | sed -E 's/[0-9.]+%?$/number/'
                      reportseff --no-color -p -u "$USER" --format JobName,Partition""",
                   "measured|COMPLETED|number", f"measured|{self.cluster.env['PARTITION']}")

    def test_apptainer(self) -> None:
        self.check("""mkdir -p root/bin && cp /bin/busybox root/bin && ln -s busybox root/bin/sh
                      apptainer -q build image.sif root
                      sbatch -QW --mem=1G --wrap "srun apptainer -q exec image.sif sh -c 'echo in \\$APPTAINER_NAME'"
                      cat slurm-*.out""", "in image.sif")

    def test_lightning_requeue(self) -> None:
        self.check(f"""job=$(sbatch --parsable --mem=2G --open-mode=append --wrap 'srun python with_lightning.py')
                       until [ -e training ] || [ -z "$(squeue -h)" ]; do sleep 1; done
                       scancel --signal=USR1 $job
                       {AWAIT_JOBS}
                       cat slurm-$job.out
                       squeue -h -t all -j $job -o %T""", "restart 1 resumed", "COMPLETED")

    def test_jax_two_nodes(self) -> None:
        self.check("sbatch --wait -N2 --ntasks-per-node=1 --mem=2G --wrap 'srun python with_jax.py'; cat slurm-*.out",
                   "node1 gathered [1 2]", "node2 gathered [1 2]")


if __name__ == "__main__":
    unittest.main()
