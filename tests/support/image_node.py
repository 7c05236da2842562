# SPDX-License-Identifier: Apache-2.0
"""An agent that runs shell scripts in container images, for the tests of the image store."""
import uuid
from pathlib import Path
from typing import Any

from drover import Agent, job, task, wait_for


class ImageJob:
    """A batch job with one task, which is neither restarted nor rescheduled unless `restarts` says so."""

    def __init__(self, agent: Agent, spec: dict[str, Any], restarts: int = 0) -> None:
        self.agent, self.id = agent, str(uuid.uuid4())
        agent.run_job(job(self.id, [spec], "batch", ReschedulePolicy={"Attempts": 0, "Unlimited": False},
                          RestartPolicy={"Attempts": restarts, "Mode": "fail", "Delay": 1}))

    def alloc(self) -> Any:
        return wait_for("an allocation", lambda: self.agent.allocs(self.id))[0]

    def events(self) -> str:
        states = (self.alloc()["TaskStates"] or {}).values()
        return "\n".join(event["DisplayMessage"] for state in states for event in state["Events"] or ())

    def wait_event(self, text: str) -> None:
        wait_for(text, lambda: text in self.events() or self._ended())
        assert text in self.events(), self.events()

    def output(self) -> str:
        """Waits for the task to succeed and to print something."""
        self._wait("complete")
        return str(wait_for("output", lambda: self._log("stdout")))

    def failure(self) -> str:
        """Waits for the task to fail without having started, and returns its events."""
        self._wait("failed")
        assert "Task started" not in self.events(), self.events()
        return self.events()

    def stop(self) -> None:
        self.agent.delete(f"/v1/job/{self.id}")
        self._wait("complete")

    def _ended(self) -> bool:
        return self.alloc()["ClientStatus"] in ("complete", "failed")

    def _wait(self, status: str) -> None:
        wait_for("the end of the task", self._ended)
        assert self.alloc()["ClientStatus"] == status, f"{self.events()}\n{self._log('stderr')}"

    def _log(self, kind: str) -> str:
        return "".join(Path(path).read_text() for path in self.agent.log_files(self.alloc()["ID"], "t", kind)).strip()


class ImageNode(Agent):  # type: ignore[misc]
    def __init__(self, env: dict[str, str], plugin_config: str = "") -> None:
        super().__init__(f'plugin "oci" {{\n config {{\n{plugin_config}\n}}\n}}', env=env)
        self.store = Path(self.data_dir, "client/tasks/.images")

    def run(self, image: str, script: str = "cat /name", restarts: int = 0,
            artifacts: list[dict[str, Any]] | None = None, **config: Any) -> ImageJob:
        config |= {"image": image, "network_mode": "host", "args": ["sh", "-ec", script]}
        return ImageJob(self, task(driver="oci", Config=config, Artifacts=artifacts), restarts)

    def cached(self) -> set[str]:
        """Returns the content of the file /name in each stored layer."""
        return {path.read_text() for path in self.store.glob("layers/*/name")}
