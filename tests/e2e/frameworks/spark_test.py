# SPDX-License-Identifier: Apache-2.0
"""Runs an unmodified spark-submit with examples/spark, on a cluster with TLS and ACLs."""
import contextlib
import json
import os
import re
import secrets
import shutil
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any, Callable

from drover import job, task, wait_for
from framework_cluster import EXAMPLES, NAMESPACE, PATIENCE, PROGRAMS, FrameworkTest

SUMS = [[key, sum(range(key, 1000, 3))] for key in range(3)]
# Replaces the CLI on the driver's PATH. The first dispatch takes effect, but the driver gets no response.
DISPATCH_THEN = """#!/bin/sh
case "$*" in */dispatch*)
    if mkdir "$0.once" 2>/dev/null; then /var/lib/opt/bin/drover "$@" >/dev/null 2>&1; %s; fi
esac
exec /var/lib/opt/bin/drover "$@"
"""


class Application:
    """A spark-submit on the server's machine."""

    def __init__(self, command: list[str], env: dict[str, str], directory: Path) -> None:
        self._log, self._output, self._input = directory / "log", directory / "output", directory / "steps"
        self._input.write_text("")
        with self._log.open("w") as log, self._output.open("w") as output:
            self.process = subprocess.Popen([*command, self._input], env=env, stdout=output, stderr=log,
                                            start_new_session=True)
        self._steps = 0

    def log(self) -> str:
        return self._log.read_text() + self._output.read_text()

    def wait(self, what: str, condition: Callable[[], Any]) -> Any:
        def holds() -> Any:
            assert self.process.poll() is None, f"spark-submit exited while waiting for {what}"
            return condition()
        return wait_for(what, holds, PATIENCE, every=0.3)

    def begin(self, step: str) -> None:
        with self._input.open("a") as steps:
            steps.write(step + "\n")
        self._steps += 1

    def results(self) -> list[Any]:
        return [json.loads(text) for text in re.findall(r"(?m)^RESULT (.*)\n", self._output.read_text())]

    def result(self) -> Any:
        return self.wait("the step's result", lambda: self.results()[self._steps - 1:])[0]

    def run(self, step: str) -> Any:
        self.begin(step)
        return self.result()

    def finish(self) -> int:
        self.begin("stop")
        return self.process.wait(PATIENCE)

    def kill(self) -> None:
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


class Spark4(FrameworkTest):
    spark_home = PROGRAMS / "spark-4/pyspark"
    directory: Path
    dispatcher: str

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.server.machine.ok("mount -t tmpfs tmpfs /dev/shm")  # a killed driver's OpenMP library leaves a file there
        cls.directory = Path(tempfile.mkdtemp())
        cls.addClassCleanup(shutil.rmtree, cls.directory)
        cls.run_here("sh", EXAMPLES / "spark/build.sh", cls.directory / "drover.jar", SPARK_HOME=str(cls.spark_home))
        cls.dispatcher = cls.token("dispatcher", 'capabilities = ["dispatch-job", "read-job"]')

    def setUp(self) -> None:
        self.name = self.id().rpartition(".test_")[2]
        self.home = self.directory / self.name
        self.home.mkdir()
        self.secret = secrets.token_hex() + "'$x"
        # Both GPUs of a client, so that the cluster has capacity for two executors.
        self.register_executor(gpus=2)

    def register_executor(self, **variables: object) -> None:
        self.register((EXAMPLES / "spark/executor.nomad.hcl").read_text(),
                      **{"name": self.name, "spark_home": self.spark_home, **variables})

    def submit(self, settings: dict[str, object], **env: str) -> Application:
        """Starts the application. Its address and CA come from the profile that `cluster init` saved."""
        defaults = {"authenticate": "true", "authenticate.secret": self.secret, "ui.enabled": "false",
                    "executor.memory": "512m", "local.dir": self.home,
                    **{f"{role}.extraJavaOptions": "-XX:TieredStopAtLevel=1 -XX:-UsePerfData"
                       for role in ("driver", "executor")}}
        properties = self.home / "spark.conf"
        properties.write_text("".join(f"spark.{key} {value}\n" for key, value in (defaults | settings).items()))
        machine = self.server.machine
        command = [*machine.enter, f"{self.spark_home}/bin/spark-submit", f"--master=spark-drover:{self.name}",
                   f"--driver-class-path={self.directory}/drover.jar", f"--properties-file={properties}",
                   str(Path(__file__).resolve().with_name("spark_application.py"))]
        app = Application(command, machine.env | {
            "SPARK_HOME": str(self.spark_home), "PATH": f"{self.home}:/usr/local/bin:{machine.env['PATH']}",
            "TMPDIR": str(self.home),
            "JAVA_TOOL_OPTIONS": f"-XX:-UsePerfData -Djava.io.tmpdir={self.home}",
            "DROVER_TOKEN": self.dispatcher, "DROVER_NAMESPACE": NAMESPACE, **env}, self.home)
        self.addCleanup(self.clean_up, app)
        return app

    def clean_up(self, app: Application) -> None:
        app.kill()
        print(f"--- {self.name}: driver", app.log()[-8000:], "--- executors",
              self.logs(self.name + "/", "-stderr")[-4000:], sep="\n")
        self.wait_nothing_left()

    def wait_nothing_left(self) -> None:
        wait_for("all executors end", lambda: not self.children("pending", "running") and not any(
            alloc["ClientStatus"] in ("pending", "running") for alloc in self.allocs()), every=0.3)
        wait_for("the watchdog's exit", lambda: not self.watchdogs())

    def watchdogs(self) -> list[int]:
        found = []
        for path in Path("/proc").glob("[0-9]*/cmdline"):
            with contextlib.suppress(OSError):
                if b"WatchdogMain" in (command := path.read_bytes()) and bytes(self.directory) in command:
                    found.append(int(path.parent.name))
        return found

    def children(self, *statuses: str) -> list[str]:
        return [child["ID"] for child in self.get(f"/v1/jobs?prefix={self.name}/")
                if not statuses or child["Status"] in statuses]

    def allocs(self) -> list[Any]:
        return [alloc for alloc in self.get("/v1/allocations") if alloc["JobID"].startswith(self.name + "/")]

    def busy(self) -> dict[str, Path]:
        """Returns the directories of the running executors that have begun a blocking task, by job ID."""
        paths = {alloc["JobID"]: Path(client.alloc_dir(alloc["ID"]), "executor/local")
                 for alloc in self.allocs() if alloc["ClientStatus"] == "running"
                 for client in self.cluster.clients if client.name == alloc["NodeName"]}
        return {child: path for child, path in paths.items() if (path / "task-started").exists()}

    def replace_cli(self, after_first_dispatch: str) -> None:
        (self.home / "drover").write_text(DISPATCH_THEN % after_first_dispatch)
        (self.home / "drover").chmod(0o755)

    def assert_secret_is_private(self) -> None:
        for path in Path("/proc").glob("[0-9]*/cmdline"):
            with contextlib.suppress(OSError):
                self.assertNotIn(self.secret[:64].encode(), path.read_bytes())
        self.assertNotIn(self.secret[:64], self.logs(self.name, "-stderr"))
        self.server.cli("namespace", "apply", "others")
        others = self.token("others", 'policy = "write"', "others")
        alloc = self.allocs()[0]
        for route in (f"job/{alloc['JobID']}?", f"allocation/{alloc['ID']}?",
                      f"client/fs/cat/{alloc['ID']}?path=executor/local/executor.sh&"):
            self.assertEqual(self.server.status("GET", f"/v1/{route}namespace={NAMESPACE}"), 200)
            self.assertIn(self.server.status("GET", f"/v1/{route}namespace={NAMESPACE}", token=others), (403, 404))

    def assert_fails(self, app: Application, message: str) -> None:
        app.begin("shuffle")
        self.assertNotEqual(app.finish(), 0)
        self.assertIn(message, app.log())

    def test_dynamic_allocation(self) -> None:
        app = self.submit({"dynamicAllocation.enabled": "true", "dynamicAllocation.executorIdleTimeout": "3s",
                           "executor.resource.gpu.amount": 2, "task.resource.gpu.amount": 2})
        app.begin("3")
        busy = app.wait("two busy executors", lambda: len(found := self.busy()) == 2 and found)
        app.wait("a queued executor", lambda: self.children("pending"))
        self.assert_secret_is_private()
        for path in busy.values():
            (path / "release").touch()
        self.assertEqual(set(app.result()), set(busy))
        app.wait("no executors are left", lambda: not self.children("pending", "running"))
        self.assertEqual(app.run("shuffle"), SUMS)
        self.assertEqual(app.finish(), 0)
        self.assertEqual(self.children("pending", "running"), [])

    def test_preemption(self) -> None:
        """Also loses the response to a dispatch. With these settings, one counted failure ends the application."""
        self.replace_cli("exit 124")
        app = self.submit({"executor.instances": 2, "task.maxFailures": 1, "executor.maxNumFailures": 1,
                           "executor.resource.gpu.amount": 2, "task.resource.gpu.amount": 2,
                           "executorEnv.NOTE": "it's $HOME"})
        app.begin("2")
        first = app.wait("two busy executors", lambda: len(found := self.busy()) == 2 and found)
        self.assertIn("drover: will retry a request: no response", app.log())
        self.assertEqual(len(self.children()), 2)

        self.server.cli("operator", "scheduler", "set-config", "-preempt-service-scheduler=true")
        urgent = job("urgent", [task(Resources={"Devices": [{"Name": "nvidia/gpu", "Count": 2}]})], count=2)
        self.server.run_job(urgent | {"Priority": 90})
        self.server.wait_running("urgent", 2)
        app.wait("both preemptions are logged", lambda: len(set(
            re.findall(r"drover: executor (\d+) ended \(preempted", app.log()))) == 2)
        self.server.delete("/v1/job/urgent")
        second = app.wait("two busy replacements", lambda: len(found := self.busy()) == 2 and found)
        self.assertFalse(first.keys() & second.keys())
        for path in second.values():
            (path / "release").touch()
        self.assertEqual(set(app.result()), set(second))
        self.assertCountEqual(app.run("everywhere"), [
            {"host": client.name, "gpus": ["0", "1"], "note": "it's $HOME"} for client in self.cluster.clients])
        self.assertEqual(app.run("shuffle"), SUMS)
        self.assertEqual(len(self.children()), 4)

    def test_shared_volumes(self) -> None:
        def set_runs(block: str) -> None:
            self.server.cli("namespace", "apply", "-", stdin=f'name = "{NAMESPACE}"\nruns {{\n{block}\n}}')

        self.shared.chmod(0o777)
        self.server.machine.ok("mkdir /var/lib/shared")
        self.server.machine.ok(f"mount --bind {self.shared} /var/lib/shared")
        set_runs('volume "shared" { path = "/var/lib/shared" }')
        self.addCleanup(set_runs, "")
        app = self.submit({"executor.instances": 1})
        app.begin("save /var/lib/shared/lost")
        self.assertNotEqual(app.finish(), 0)
        self.assertIn("does not mount the shared volume at /var/lib/shared", app.log())

        self.register_executor(namespace=self.server.cli("namespace", "inspect", NAMESPACE).stdout)
        # The driver and the executors are different users here.
        app = self.submit({"executor.instances": 1, "hadoop.fs.permissions.umask-mode": "000"})
        self.assertEqual(app.run("save /var/lib/shared/numbers"), list(range(10)))
        self.assertEqual((self.shared / "numbers/part-00000").read_text().split(), list("01234"))
        app.begin("save /run/unshared")
        self.assertNotEqual(app.finish(), 0)
        self.assertIn("Mkdirs failed to create file:/run/unshared", app.log())

    def test_killed_driver(self) -> None:
        app = self.submit({"executor.instances": 4})
        app.begin("1")
        app.wait("one busy and two queued executors", lambda: self.busy() and len(self.children("pending")) == 2)
        # Otherwise the queued executors could start, and end by themselves.
        for node in self.server.get("/v1/nodes"):
            self.server.cli("node", "eligibility", "-disable", node["ID"])
            self.addCleanup(self.server.cli, "node", "eligibility", "-enable", node["ID"])
        app.kill()
        self.wait_nothing_left()
        self.assertEqual(len(self.allocs()), 2)

    def test_lost_driver_machine(self) -> None:
        """Nothing cancels the executors or closes their connections, and connection attempts get no response."""
        app = self.submit({"executor.instances": 4, "driver.port": 7077, "network.timeout": "60s"})
        app.begin("2")
        busy = app.wait("two busy executors", lambda: len(found := self.busy()) == 2 and found)
        app.wait("two queued executors", lambda: len(self.children("pending")) == 2)
        self.server.machine.ok("ip rule add sport 7077 blackhole")
        self.addCleanup(self.server.machine.ok, "ip rule del sport 7077 blackhole")
        watchdog, = self.watchdogs()
        os.kill(watchdog, signal.SIGKILL)
        app.kill()
        wait_for("the running executors end", lambda: not busy.keys() & self.children("running"), PATIENCE, every=1)
        wait_for("the queued executors end", lambda: not self.children("pending", "running"), PATIENCE, every=1)
        self.assertEqual(len(self.allocs()), 4)
        self.assertRegex(self.logs(self.name + "/", "-stderr"), r"timed out.*\b15000 ms")

    def test_driver_killed_during_a_dispatch(self) -> None:
        self.register_executor(gpus=3)  # never fits
        self.replace_cli("sleep 20")
        app = self.submit({"executor.instances": 1})
        app.wait("a queued executor", self.children)
        app.kill()
        self.wait_nothing_left()
        self.assertEqual(len(self.children()), 1)

    def test_failing_executors(self) -> None:
        self.register_executor(spark_home="/missing")
        app = self.submit({"executor.instances": 1, "executor.maxNumFailures": 2})
        self.assert_fails(app, "stopping the application: 2 executors failed in a row")
        advice = re.findall(r"see `drover (alloc logs .*)`", app.log())[-1]
        logs = self.server.cli(*advice.split(), env={"DROVER_NAMESPACE": NAMESPACE})
        self.assertIn("Could not find or load main class", logs.stdout + logs.stderr)
        self.assertEqual(len(self.children()), 2)

    def test_configuration_errors(self) -> None:
        reader = self.token("reader", 'capabilities = ["read-job"]')
        cases: list[tuple[dict[str, object], dict[str, str], str]] = [
            ({}, {"DROVER_TOKEN": reader}, "The token needs dispatch-job and read-job"),
            ({}, {"DROVER_NAMESPACE": "default"}, "cannot read the executor job"),
            ({"executor.memory": "2g"}, {}, "has 2048 MB of memory; expected more than the 2048 MB")]
        for settings, env, message in cases:
            self.assert_fails(self.submit(settings, **env), message)
        self.server.delete(f"/v1/job/{self.name}?namespace={NAMESPACE}")
        self.assert_fails(self.submit({}), f'cannot dispatch an executor: job "{self.name}" is stopped')
        self.assertEqual(self.children(), [])


class Spark3(Spark4):
    spark_home = PROGRAMS / "spark-3/pyspark"


if __name__ == "__main__":
    unittest.main()
