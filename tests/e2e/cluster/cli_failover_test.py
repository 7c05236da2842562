# SPDX-License-Identifier: Apache-2.0
"""The CLI continues through another server when the machine of its profile's server loses power."""
import json
import shlex
import subprocess
import unittest
import uuid
from pathlib import Path

from drover import DEADLINE, job, task, wait_for
from machines import Machine
from network import partitioned
from recommended_cluster import RecommendedCluster

SHARED_PROFILE = "env -C /run XDG_CONFIG_HOME=/run/shared XDG_CACHE_HOME=/run/user"
AS_USER = f"setpriv --reuid=65534 --regid=65534 --clear-groups {SHARED_PROFILE}"


class CliFailover(unittest.TestCase):
    def background(self, machine: Machine, command: str, output: Path) -> "subprocess.Popen[bytes]":
        with open(output, "wb") as file:
            process = subprocess.Popen([*machine.enter, *shlex.split(f"{AS_USER} {command}")], env=machine.env,
                                       stdin=subprocess.DEVNULL, stdout=file, stderr=file)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def test_commands_outlast_the_profiles_server(self) -> None:
        cluster = self.enterContext(RecommendedCluster(clients=1))
        cluster.form()
        lost, others, login = cluster.leader(), cluster.followers(), cluster.clients[0].machine
        fingerprint = cluster.init().connect.split()[-2]
        login.ok(f"{SHARED_PROFILE} drover cluster connect {lost.ip} {fingerprint} {cluster.token}")
        login.ok("chmod -R a+rX /run/shared")
        login.ok("install -d -o 65534 /run/user")

        counter = task(command="/bin/sh", args=["-c", "i=0; while sleep 0.1; do echo $((i += 1)); done"])
        web = job("web", [counter], Update={"HealthCheck": "manual"})
        login.path("/run/web.json").write_text(json.dumps({"Job": web}))
        monitored, log = login.root / "monitor.txt", login.root / "log.txt"
        monitor = self.background(login, "drover job run -json /run/web.json", monitored)
        alloc, = lost.wait_running("web", 1)
        self.background(login, f"drover alloc logs -f {alloc['ID']}", log)
        wait_for("the monitor and the log", lambda: "Deployed" in monitored.read_text() and log.read_text())

        # A duplicate that reaches another server is applied once.
        lost.run_job(job("once", [task()], kind="batch") | {"ParameterizedJob": {}})
        headers = ["-H", f"X-Drover-Request-Id: {uuid.uuid4()}",
                   "-H", f"X-Drover-Request-Time: {lost.get('/v1/status/servers')['Time']}"]
        dispatch = ["operator", "api", "-X", "PUT", *headers, "/v1/job/once/dispatch"]
        first = json.loads(lost.cli(*dispatch, stdin="{}").stdout)["DispatchedJobID"]

        with partitioned({lost.host}, {agent.host for agent in cluster.agents if agent is not lost}):
            lost.kill9()
            cut_at = len(log.read_text().split())
            login.ok(f"{AS_USER} drover var put during/outage key=value")
            self.assertEqual(json.loads(others[0].cli(*dispatch, stdin="{}").stdout)["DispatchedJobID"], first)

            deployment = cluster.leader().get("/v1/job/web/deployment")["ID"]
            cluster.leader().put(f"/v1/deployment/allocation-health/{deployment}",
                                 {"DeploymentID": deployment, "HealthyAllocationIDs": [alloc["ID"]]})
            self.assertEqual(monitor.wait(DEADLINE), 0, monitored.read_text())
            wait_for("the log continues", lambda: len(log.read_text().split()) > cut_at + 20)
            lines = log.read_text().split()
            self.assertEqual(lines, [str(number + 1) for number in range(len(lines))])

            remembered, = login.path("/run/user/drover").iterdir()
            self.assertIn(remembered.read_text().split()[0], [f"https://{server.ip}:4646" for server in others])
            number, = login.ok(f"{AS_USER} drover slurm squeue --noheader --format=%i").split()
            login.ok(f"{AS_USER} drover slurm scancel {number}")
            login.ok(f"{AS_USER} drover node status -address https://{others[1].ip}:4646")
            login.ok(f"{AS_USER} drover node status", DROVER_ADDR=f"https://{lost.ip}:4646,https://{others[0].ip}:4646")


if __name__ == "__main__":
    unittest.main()
