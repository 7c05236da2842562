# SPDX-License-Identifier: Apache-2.0
"""A gang member's identity lets it run commands in its own gang and nowhere else, across nodes with TLS and ACLs."""
import json
import os
import shutil
import unittest
from typing import Any

from drover import DROVER, ApiError, job, task, wait_for
from recommended_cluster import RecommendedCluster
from two_teams import Team

RESOURCES = {"CPU": 100, "MemoryMB": 128}
LAUNCH = """until [ -x /local/drover ]; do sleep 0.1; done; PATH=/local:$PATH
drover gang hosts
echo input | drover gang exec rank-1 'echo rank $DROVER_GANG_RANK;' cat ';' echo error '>&2;' exit 7 2>&1
echo exit $?
drover gang exec 0 printenv DROVER_GANG_RANK < /dev/null
drover gang exec rank-2 true 2>&1
echo exit $?
echo script finished; sleep 3600"""


def shell(name: str, script: str, **more: Any) -> Any:
    return task(name, "exec", "/bin/sh", ("-c", script), Resources=RESOURCES, KillSignal="SIGKILL", **more)


class GangExec(unittest.TestCase):
    def test_a_member_reaches_only_the_main_tasks_of_its_gang(self) -> None:
        cluster = self.enterContext(RecommendedCluster(servers=1, clients=2))
        cluster.form("-isolation baseline")
        agent = cluster.servers[0]
        red = Team(agent, "red")
        gate = shell("gate", "until [ -e /alloc/data/open ]; do sleep 0.1; done", Lifecycle={"Hook": "prestart"})
        sidecar = shell("side", "sleep 3600", Lifecycle={"Hook": "prestart", "Sidecar": True}, Identity={"Env": True})
        spec = job("mpi", [shell("t", LAUNCH, Identity={"File": True})], "batch", Name="head", Gang="ring")
        for name, gang, tasks in (("worker", "ring", [gate, sidecar, shell("serve", "sleep 3600")]),
                                  ("other", "second", [shell("t", "sleep 3600", Env={"PRIVATE": "unseen"})])):
            spec["TaskGroups"] += job("mpi", tasks, Name=name, Gang=gang)["TaskGroups"]
        for group, client in zip(spec["TaskGroups"], cluster.clients):
            group["Constraints"] = [{"LTarget": "${node.unique.name}", "Operand": "=", "RTarget": client.name}]
        red.request("PUT", "/v1/jobs", {"Job": spec})
        stranger = red.run("stranger", shell("t", "sleep 3600"), Gang="ring")
        wait_for("all allocations", lambda: [alloc["ClientStatus"] for alloc in red.allocs("mpi")] == ["running"] * 3)
        head, other, worker = (alloc["ID"] for alloc in sorted(red.allocs("mpi"), key=lambda each: str(each["Name"])))

        local = cluster.clients[0].machine.path(f"/var/lib/drover/alloc/{head}/t/local")
        os.rename(shutil.copy(DROVER, local / "copy"), local / "drover")

        # Rank 0 waits for rank 1, whose main task has not started.
        wait_for("the host file", lambda: "rank-1" in red.cli("alloc", "logs", head, ok=False).stdout)
        wait_for("the gate", lambda: red.alloc(worker)["TaskStates"]["gate"]["State"] == "running")
        red.cli("alloc", "exec", "-i=false", "-task", "side", worker, "touch", "/alloc/data/open")
        self.assertCountEqual(red.wait_output(head).splitlines(), [
            "rank-0", "rank-1", "rank 1", "input", "error", "exit 7", "0", "exit 255", "script finished",
            'Error running a command in rank-2: no member "rank-2" in this gang: expected rank-0 to rank-1'])

        def get(path: str, token: str) -> Any:
            return agent.request("GET", path + ("&" if "?" in path else "?") + "namespace=red", token=token)
        member = red.shell(head, "cat /secrets/nomad_token").strip()
        side = red.cli("alloc", "exec", "-i=false", "-task", "side", worker, "printenv", "NOMAD_TOKEN").stdout.strip()
        self.assertCountEqual([alloc["ID"] for alloc in get("/v1/job/mpi/allocations", member)], [head, worker])
        self.assertNotIn("unseen", json.dumps(get(f"/v1/allocation/{head}", member)))
        command = "&command=%5B%22true%22%5D"
        for token, path in ((member, f"/v1/client/allocation/{other}/exec?task=t{command}"),
                            (member, f"/v1/client/allocation/{stranger}/exec?task=t{command}"),
                            (member, f"/v1/client/allocation/{worker}/exec?task=side{command}"),
                            (side, f"/v1/client/allocation/{head}/exec?task=t{command}"),
                            (member, f"/v1/client/allocation/{worker}/port-forward?port=1"),
                            (member, f"/v1/client/fs/ls/{worker}"),
                            (member, f"/v1/allocation/{other}"),
                            (member, "/v1/job/stranger/allocations"),
                            (member, "/v1/job/mpi")):
            with self.subTest(path), self.assertRaises(ApiError) as refused:
                get(path, token)
            self.assertEqual(refused.exception.code, 403, path)


if __name__ == "__main__":
    unittest.main(verbosity=2)
