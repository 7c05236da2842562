# SPDX-License-Identifier: Apache-2.0
"""Builds tasks with templates, and inspects their allocation."""
from pathlib import Path
from typing import Any

from drover import Agent, job, task, wait_for

SECOND = 10**9
NO_RETRY: dict[str, Any] = {"RestartPolicy": {"Attempts": 0, "Mode": "fail"},
                            "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}
# Appends a line to alloc/TASK.starts for each start, and to alloc/TASK.signals for each SIGHUP.
RECORDER = ('out=$NOMAD_ALLOC_DIR/$NOMAD_TASK_NAME; trap "echo HUP >> $out.signals" HUP; '
            'echo $(cat $NOMAD_TASK_DIR/value) >> $out.starts; sleep 3600 & while ! wait; do :; done')


def template(text: str, name: str = "value", **fields: object) -> dict[str, object]:
    return {"EmbeddedTmpl": text, "DestPath": f"local/{name}", "Splay": 0, "Wait": {"Min": 0, "Max": 0}, **fields}


def recorder(name: str, *templates: dict[str, object], **fields: object) -> Any:
    return task(name, command="/bin/sh", args=("-c", RECORDER), Templates=list(templates), KillTimeout=SECOND, **fields)


class RunningJob:
    """Runs the job "app" with one allocation on `client`, and waits until its main tasks have started."""

    def __init__(self, client: Agent, *tasks: Any) -> None:
        self.client = client
        client.run_job(job("app", list(tasks), **NO_RETRY))
        self.id: str = client.wait_running("app", 1)[0]["ID"]
        self.dir = Path(client.alloc_dir(self.id))
        self.names = [one["Name"] for one in tasks if "Lifecycle" not in one]
        wait_for("all tasks have started", lambda: all(self.starts(name) for name in self.names))
        # A process can write before the client has recorded its start. Until then the client ignores a restart.
        wait_for("all tasks are reported as running", lambda: all(
            client.allocs("app")[0]["TaskStates"][name]["State"] == "running" for name in self.names))

    def file(self, task_name: str, name: str = "value") -> Path:
        return self.dir / task_name / "local" / name

    def wait_text(self, task_name: str, text: str, name: str = "value") -> None:
        wait_for(f"{text!r} in {task_name}/{name}", lambda: self.file(task_name, name).read_text() == text)

    def lines(self, name: str) -> list[str]:
        path = self.dir / "alloc" / name
        return path.read_text().splitlines() if path.exists() else []

    def starts(self, task_name: str) -> list[str]:
        """Returns the content of local/value at each start."""
        return self.lines(f"{task_name}.starts")

    def restarts(self, task_name: str) -> int:
        """Counts the task's requested restarts. Reads the client's log, which shows them sooner than the API does."""
        lines = self.client.log().splitlines()
        return sum("Restart Signaled" in line and f"task={task_name} " in line for line in lines)
