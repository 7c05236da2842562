# SPDX-License-Identifier: Apache-2.0
"""Starts Debian's Slurm with accounting, from the packages that tests/e2e/slurm/install unpacks."""
import os
import secrets
import stat
import subprocess
from pathlib import Path

from batch_cluster import CPUS, FEATURES, GPUS, MEMORY_MB, USER, USERS, BatchCluster
from drover import wait_for
from network import run
from require import SOURCE, require

PACKAGES = Path(SOURCE, "build/slurm").resolve()
CONFIG = """ClusterName=test
SlurmctldHost=login
SlurmUser=root
AuthInfo=cred_expire=10
StateSaveLocation={root}/state
SlurmdSpoolDir={root}/spool-%n
SlurmdPidFile=/run/slurmd-%n.pid
SlurmdParameters=config_overrides
MailProg=/bin/true
SelectType=select/cons_tres
SelectTypeParameters=CR_Core_Memory
DefMemPerCPU=1000
EnforcePartLimits=ALL
GresTypes=gpu
AccountingStorageType=accounting_storage/slurmdbd
AccountingStorageEnforce=associations
AccountingStorageTRES=gres/gpu
AccountingStoreFlags=job_comment
"""
ACCOUNTING = "DbdHost=localhost\nSlurmUser=root\nStorageType=accounting_storage/mysql\nStorageHost=127.0.0.1\n"


class SlurmCluster(BatchCluster):
    settings = "SchedulerParameters=batch_sched_delay=0,sched_interval=1,bf_interval=2\n"
    accounting_settings = ""
    task_plugins = "ProctrackType=proctrack/linuxproc\nTaskPlugin=task/none\n"

    def start(self) -> None:
        require((PACKAGES / "installed").exists(), "Slurm is not unpacked (run tests/e2e/slurm/install)")
        self.overlay(PACKAGES / "usr", "/usr")
        self.mount("-t", "tmpfs", "-o", "mode=755", "tmpfs", "/run")
        os.mkdir("/run/munge")
        key = self.write("munge.key", secrets.token_hex(64), 0o600)
        self.daemon("munged", "/usr/sbin/munged", "--foreground", "--force", "--num-threads=10", f"--key-file={key}",
                    "--seed-file=/run/munge/seed")
        self.start_database()
        self.daemon("slurmdbd", "/usr/sbin/slurmdbd", "-D", port=6819)
        accounts = ",".join(sorted({account for _, account in USERS.values()}))
        users = [f"user {name} account={account}" for name, (_, account) in USERS.items()]
        for entity in ("cluster test", f"account {accounts}", *users):
            run("env", "-i", "/usr/bin/sacctmgr", "-i", "add", *entity.split())
        self.schedulers: list[subprocess.Popen[bytes]] = []
        self.start_schedulers()
        idle = "idle\n" * len(self.nodes)
        wait_for("idle nodes", lambda: self.shell("sinfo -hN -p primary -o %t")[1] == idle, every=0.5)
        self.output("sbatch --test-only --wrap true")
        self.end_jobs_at_exit()

    def end_jobs_at_exit(self) -> None:
        self.callback(self.shell, f'scancel -u {USER}; while [ -n "$(squeue -h)" ]; do sleep 1; done', timeout=60)

    def start_schedulers(self) -> None:
        self.schedulers = [self.daemon("slurmctld", "/usr/sbin/slurmctld", "-D", port=6817)]
        for name, host in self.nodes.items():
            self.schedulers.append(self.daemon(name, *host.enter, "/usr/sbin/slurmd", "-D"))

    def restart(self) -> None:
        for process in self.schedulers:
            process.terminate()
            process.wait()
        self.start_schedulers()
        self.end_jobs_at_exit()  # before the new daemons end

    def configure(self) -> None:
        nodes = "".join(f"NodeName={name} CPUs={CPUS} RealMemory={MEMORY_MB} Gres=gpu:a100:{GPUS} Features={features}\n"
                        for name, features in FEATURES.items())
        # Slurm reserves the partition name "default".
        config = CONFIG.format(root=self.root) + self.task_plugins + self.settings + nodes
        config += "PartitionName=primary Nodes=ALL Default=YES\n"
        config += "PartitionName=debug Nodes=node2 MaxTime=30 DefCpuPerGPU=3\nPartitionName=fast Nodes=node1\n"
        self.env["PARTITION"] = "primary"
        self.write("etc/slurm/slurm.conf", config)
        self.write("etc/slurm/slurmdbd.conf", ACCOUNTING + self.accounting_settings, 0o600)
        self.write("etc/slurm/gres.conf", f"Name=gpu Type=a100 File={self.root}/gpu[0-{GPUS - 1}]\n")
        for index in range(GPUS):
            os.mknod(self.root / f"gpu{index}", stat.S_IFCHR | 0o644, os.stat("/dev/full").st_rdev)

    def start_database(self) -> None:
        (self.root / "database").mkdir()
        server = ["/usr/sbin/mariadbd", "--no-defaults", "--user=root", f"--datadir={self.root}/database",
                  "--table-open-cache=400"]
        # slurmdbd's stored procedures need the system tables.
        tables = next(PACKAGES.glob("usr/share/*/*_system_tables.sql")).read_text()
        subprocess.run([*server, "--bootstrap", "--log-error=bootstrap.log"], text=True, check=True,
                       input="create database mysql;\nuse mysql;\n" + tables)
        self.daemon("mariadbd", *server, "--socket=/run/mariadb.sock", "--bind-address=127.0.0.1",
                    "--skip-grant-tables", port=3306)

    def daemon(self, name: str, *command: str, port: int = 0) -> subprocess.Popen[bytes]:
        log = self.root / f"{name}.log"
        process = self.enter_context(subprocess.Popen(command, env=self.env, cwd=self.root, stderr=subprocess.STDOUT,
                                                      stdout=self.enter_context(log.open("w"))))
        self.callback(process.kill)

        def listens() -> bool:
            assert process.poll() is None, f"{name} exited:\n{log.read_text()}"
            return bool(subprocess.check_output(["ss", "-Hltn", f"sport = {port}"]))
        if port:
            wait_for(f"{name} listens", listens, every=0.2)
        return process
