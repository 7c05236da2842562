# SPDX-License-Identifier: Apache-2.0
"""Templates wait for variables and services, and deliver changes to the task, also after an agent crash."""
import contextlib
import os
import signal
import unittest
from typing import Any

from drover import Agent, wait_for
from files_with import files_with

JOB = """
job "app" {
  group "g" {
    restart {
      attempts = 0
      mode     = "fail"
    }
    task "main" {
      driver       = "raw_exec"
      kill_timeout = "1s"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo began with $PASSWORD; exec sleep 4711"]
      }
      template {
        destination = "secrets/app.env"
        env         = true
        splay       = "0s"
        data        = "PASSWORD={{ with nomadVar `nomad/jobs/app` }}{{ .password }}{{ end }}"
        wait {
          min = "0s"
        }
      }
      template {
        destination = "local/servers"
        splay       = "0s"
        data        = "{{ range nomadServices }}{{ .Name }} {{ .Tags | join `,` }}{{ end }}"
        change_mode = "script"
        change_script {
          command       = "/bin/sh"
          args          = ["-c", "echo ${NOMAD_TASK_NAME} found $(cat $NOMAD_TASK_DIR/servers) > $NOMAD_ALLOC_DIR/told"]
          timeout       = "20s"
          fail_on_error = true
        }
        wait {
          min = "0s"
        }
      }
    }
  }
}
"""

# The task exits unless the variable contains "good".
GROUP = """
job "many" {
  group "g" {
    count = 3
    update {
      max_parallel     = 1
      min_healthy_time = "5s"
    }
    restart {
      attempts = 100
      interval = "1h"
      delay    = "1s"
    }
    task "main" {
      driver       = "raw_exec"
      kill_timeout = "1s"
      config {
        command = "/bin/sh"
        args    = ["-c", "grep good $NOMAD_TASK_DIR/value && exec sleep 4713"]
      }
      template {
        destination = "local/value"
        splay       = "0s"
        data        = "{{ with nomadVar `nomad/jobs/many` }}{{ .value }}{{ end }}"
        wait {
          min = "0s"
        }
      }
    }
  }
}
"""

# One task per driver, since each driver stores launch state differently.
SECRET = """
job "secret" {
  group "g" {
TASKS
  }
}
"""
SECRET_TASK = """
    task "DRIVER" {
      driver       = "DRIVER"
      kill_timeout = "1s"
      template {
        destination = "secrets/app.env"
        env         = true
        data        = "PASSWORD={{ with nomadVar `nomad/jobs/secret` }}{{ .password }}{{ end }}"
      }
      config {
        command = "/bin/sh"
        args    = ["-c", "[ $PASSWORD = $0 ] && exec sleep 4714", "${PASSWORD}"]
      }
    }
"""

OTHER = """
job "other" {
  group "g" {
    service {
      name     = "db"
      provider = "nomad"
      tags     = ["blue", "big"]
    }
    task "main" {
      driver = "raw_exec"
      config {
        command = "/bin/sleep"
        args    = ["4712"]
      }
    }
  }
}
"""


class Templates(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = Agent('log_level = "TRACE"\nclient { network_interface = "lo" }')
        self.addCleanup(self.agent.destroy)
        self.agent.start()

    def alloc(self) -> Any:
        found = self.agent.get("/v1/job/app/allocations")
        return found[0] if found else None

    def events(self) -> list[str]:
        states = (self.alloc() or {}).get("TaskStates") or {}
        return [event["DisplayMessage"] for event in states.get("main", {}).get("Events", [])]

    def put(self, password: str) -> None:
        self.agent.cli("var", "put", "-force", "nomad/jobs/app", f"password={password}")

    def wait_log(self, *passwords: str) -> None:
        text = "".join(f"began with {password}\n" for password in passwords)
        wait_for(text, lambda: self.agent.cli("alloc", "logs", self.alloc()["ID"], ok=False).stdout == text)

    def test_changes_reach_the_task(self) -> None:
        agent = self.agent
        agent.cli("job", "run", "-detach", agent.job_file(JOB))
        wait_for("the task waits", lambda: "Missing: nomad.var.block(nomad/jobs/app@default.global)" in self.events())
        self.assertEqual(agent.find_processes("sleep 4711"), [])
        self.put("one")
        self.wait_log("one")

        before = agent.wait_processes("sleep 4711", 1)
        agent.kill9()
        agent.start()
        agent.cli("job", "run", "-detach", agent.job_file(OTHER))
        told = f"{agent.data_dir}/alloc/{self.alloc()['ID']}/alloc/told"
        wait_for("the script", lambda: os.path.exists(told) and os.path.getsize(told))
        with open(told, encoding="utf-8") as file:
            self.assertEqual(file.read(), "main found db big,blue\n")
        self.assertEqual(agent.find_processes("sleep 4711"), before)

        self.put("two")
        self.wait_log("one", "two")
        wait_for("the restart event", lambda: "Template with change_mode restart re-rendered" in self.events())

    def test_secrets_are_not_written_to_disk(self) -> None:
        agent, drivers = self.agent, ("raw_exec", "exec")
        secret = f"secret-{os.urandom(8).hex()}"
        agent.cli("var", "put", "nomad/jobs/secret", f"password={secret}")
        tasks = "".join(SECRET_TASK.replace("DRIVER", driver) for driver in drivers)
        agent.cli("job", "run", "-detach", agent.job_file(SECRET.replace("TASKS", tasks)))
        agent.wait_running("secret", 1)
        wait_for("both starts are recorded", lambda: all(
            agent.allocs("secret")[0]["TaskStates"][driver]["State"] == "running" for driver in drivers))
        before = agent.wait_processes("^sleep 4714", 2)
        self.assertEqual(files_with(secret, agent.dir), [])

        # The task's environment is still available after the agent and its helper processes restart.
        agent.kill9()
        for pid in agent.find_processes("drover-(shim|driver|logd)"):
            with contextlib.suppress(ProcessLookupError):  # it may have exited since the listing
                os.kill(pid, signal.SIGKILL)
        agent.start()
        alloc = agent.allocs("secret")[0]["ID"]
        for driver in drivers:
            wait_for(f"exec in the task of {driver}", lambda: agent.cli(
                "alloc", "exec", "-task", driver, alloc, "/usr/bin/printenv", "PASSWORD", ok=False
            ).stdout.strip() == secret)
        self.assertEqual(agent.wait_processes("^sleep 4714", 2), before)

        agent.kill9()
        agent.kill_the_rest()
        self.assertEqual(files_with(secret, agent.dir), [])
        self.assertNotEqual(files_with("Task event", agent.dir), [])

    def test_a_group_restarts_one_after_another(self) -> None:
        agent = self.agent

        def put(value: str) -> None:
            agent.cli("var", "put", "-force", "nomad/jobs/many", f"value={value}")

        def tasks() -> list[Any]:
            found = agent.get("/v1/job/many/allocations") or []
            return [(alloc["TaskStates"] or {}).get("main", {}) for alloc in found]

        def waits(task: Any) -> bool:
            return any("of its group is healthy" in event["DisplayMessage"] for event in task["Events"])

        def restarts() -> list[int]:
            return sorted(task.get("Restarts", 0) for task in tasks())

        put("good")
        agent.cli("job", "run", "-detach", agent.job_file(GROUP))
        wait_for("the deployment", lambda: (agent.get("/v1/job/many/deployment") or {}).get("Status") == "successful")
        before = agent.wait_processes("sleep 4713", 3)
        put("bad")
        wait_for("one to fail again and again", lambda: restarts()[2] > 2)
        agent.kill9()
        agent.start()
        wait_for("the others to say whom they wait for", lambda: sum(waits(task) for task in tasks()) == 2)
        self.assertEqual(restarts()[:2], [0, 0])
        self.assertEqual(len(set(agent.find_processes("sleep 4713")) & set(before)), 2)
        put("good again")
        wait_for("all to run with it", lambda: restarts()[0] == 1 and len(agent.find_processes("sleep 4713")) == 3)
        self.assertEqual(restarts()[1], 1)


if __name__ == "__main__":
    unittest.main()
