# SPDX-License-Identifier: Apache-2.0
"""Jobs and GPUs with known problems, for tests and screenshots."""
from pathlib import Path
from typing import Any

from ui_fixture import EIGHT_GPUS, job, shell, task

SECOND = 10**9
HOUR = 3600 * SECOND
NO_RETRY = {"RestartPolicy": {"Attempts": 0, "Mode": "fail"}, "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}
NO_DEPLOYMENT = {"Update": {"MaxParallel": 0}}


def crashing(name: str, stderr: str, kind: str = "batch", **group: Any) -> Any:
    """Returns a job that exits with the code in its `code` metadata, or with 3."""
    script = 'echo started; echo "$TEXT" >&2; exit $(printenv NOMAD_META_code || echo 3)'
    return job(name, [shell(script, "main", Env={"TEXT": stderr})], kind, **(NO_RETRY | group))


def unreachable(name: str, check_name: str) -> Any:
    """Returns a service job that does not listen on the port that its check connects to."""
    check = {"Name": check_name, "Type": "tcp", "Interval": SECOND, "Timeout": SECOND}
    service = {"Name": name, "Provider": "nomad", "PortLabel": "http", "Checks": [check]}
    return job(name, [task()], Services=[service], Networks=[{"DynamicPorts": [{"Label": "http"}]}], **NO_DEPLOYMENT)


def gpu_job(name: str, namespace: str, model: str, count: int) -> Any:
    """Returns a batch job with a time limit of three hours."""
    resources = {"CPU": 8000, "MemoryMB": 16384, "Devices": [{"Name": f"nvidia/gpu/{model}", "Count": count}]}
    spec = job(name, [task(Resources=resources)], "batch", MaxRunDuration=3 * HOUR)
    return spec | {"Namespace": namespace, "Datacenters": ["*"]}


class FakeGpus:
    """Four H200 at 90% utilization, two idle L40S and one T4, for the NVIDIA plugin."""

    def __init__(self, folder: str) -> None:
        self.file = Path(folder, "gpus.txt")
        self.env = {"LD_LIBRARY_PATH": EIGHT_GPUS["LD_LIBRARY_PATH"], "DROVER_FAKE_GPUS": str(self.file)}
        cards = [("H200", 90)] * 4 + [("L40S", 0)] * 2 + [("T4", 1)]
        self.file.write_text("".join(
            f"gpu uuid=GPU-{at} name={model} bus={17 + at} minor={at} mib=49152 used_mib=2048 utilization={percent}\n"
            for at, (model, percent) in enumerate(cards)))

    def change(self, old: str, new: str) -> None:
        draft = self.file.with_suffix(".new")
        draft.write_text(self.file.read_text().replace(old, new))
        draft.replace(self.file)
