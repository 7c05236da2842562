# SPDX-License-Identifier: Apache-2.0
"""One team cannot keep a node's memory or disk from another, or go on after losing its token."""
import json
import os
import shutil
import subprocess
import unittest
from pathlib import Path
from typing import Any

from drover import ApiError, job, task, wait_for
from two_teams import SharedNode, Team, TeamTest, shared_node

FOREVER_NS = 1000 * 3600 * 10**9
NODE_MB = 200_000


def sleeper(memory_mb: int, **more: Any) -> dict[str, Any]:
    return dict(task(driver="exec", Resources={"CPU": 1, "MemoryMB": memory_mb}, KillSignal="SIGKILL",
                     LogConfig={"MaxFiles": 1, "MaxFileSizeMB": 1}, **more))


def endless_poststop() -> dict[str, Any]:
    return sleeper(16, name="after", Lifecycle={"Hook": "poststop"})


class SharedResources(TeamTest):
    node: SharedNode

    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(shared_node(("exec", "oci"), disk_mb=400))

    def tearDown(self) -> None:
        agent = self.node.agent
        for each in agent.get("/v1/jobs?namespace=*"):
            agent.delete(f"/v1/job/{each['ID']}?namespace={each['Namespace']}&no_shutdown_delay=true")
        wait_for("the jobs' end", lambda: all(one["ClientStatus"] in ("complete", "failed")
                                              for one in agent.get("/v1/allocations?namespace=*")))
        # Finished allocations keep their files, and a task that starts on a full disk fails.
        node_id = agent.get("/v1/nodes")[0]["ID"]

        def emptied() -> bool:
            agent.put(f"/v1/client/gc?node_id={node_id}", {})
            return not self.node.client.machine.ok("ls /var/lib/drover/alloc").strip()
        wait_for("an empty disk", emptied, every=0.2)

    def team_with_quota(self, name: str, **limit: Any) -> Team:
        self.node.agent.put("/v1/quota", {"Name": name, "Limits": [{"Region": "global", **limit}]})
        return Team(self.node.agent, name, "-quota", name)

    @staticmethod
    def wait_status(team: Team, alloc_id: str, status: str) -> None:
        wait_for(f"{alloc_id} is {status}", lambda: team.alloc(alloc_id)["ClientStatus"] == status, every=0.1)

    def test_stopping_allocation_is_listed_and_counted_until_it_is_forced_to_end(self) -> None:
        red = self.team_with_quota("delay", RegionLimit={"MemoryMB": 120})
        first = red.run("first", sleeper(100, ShutdownDelay=FOREVER_NS), endless_poststop())
        self.wait_status(red, first, "running")
        red.cli("job", "stop", "-purge", "-detach", "first")
        wait_for("the delay", lambda: "shutdown_delay" in red.events(first))
        self.assertIn(first, [alloc["ID"] for alloc in red.request("GET", "/v1/allocations")])
        self.assertIn("memory of quota delay", red.placement_failure("second", sleeper(100)))
        red.cli("alloc", "stop", "-force", "-detach", first)
        self.wait_status(red, wait_for("the second job", lambda: red.allocs("second"))[0]["ID"], "running")
        self.assertEqual(len(self.node.client.wait_processes("^/bin/sleep 3600", 1)), 1)

    def test_update_at_a_full_quota_keeps_its_delay(self) -> None:
        red = self.team_with_quota("full", RegionLimit={"MemoryMB": 100})
        first = red.run("web", sleeper(100, ShutdownDelay=4 * 10**9))
        self.wait_status(red, first, "running")
        red.submit("web", sleeper(100, Env={"VERSION": "2"}))
        wait_for("the update", lambda: sorted(a["ClientStatus"] for a in red.allocs("web")) == ["complete", "running"])
        self.assertNotIn("skipping", red.events(first).lower())

    def test_guarantee_holds_against_a_borrower_that_will_not_stop(self) -> None:
        red = Team(self.node.agent, "borrower")
        blue = self.team_with_quota("owner", RegionLimit={}, Guaranteed={"MemoryMB": NODE_MB // 2})
        for stopped_already in (False, True):
            with self.subTest(stopped_already=stopped_already):
                name = f"job-{stopped_already}"
                borrower = red.run(name, sleeper(NODE_MB - 1000, ShutdownDelay=FOREVER_NS), endless_poststop())
                self.wait_status(red, borrower, "running")
                if stopped_already:
                    red.request("DELETE", f"/v1/job/{name}")
                    wait_for("the delay", lambda: "shutdown_delay" in red.events(borrower))
                owner = blue.run(name, sleeper(NODE_MB // 2))
                self.wait_status(blue, owner, "running")
                self.assertIn("urgent_stop_timeout", red.events(borrower))
                red.request("DELETE", f"/v1/job/{name}")
                blue.request("DELETE", f"/v1/job/{name}")
                self.wait_status(blue, owner, "complete")

    def test_guarantee_holds_against_a_borrower_that_fills_the_disk_within_its_size(self) -> None:
        red = Team(self.node.agent, "hoarder")
        blue = self.team_with_quota("claimant", RegionLimit={}, Guaranteed={"MemoryMB": 100})
        fill = sleeper(16, command="/bin/sh", args=["-c", "fallocate -l 500M /local/big; sleep 3600"])
        red.run("hoard", fill, EphemeralDisk={"SizeMB": 360})
        wait_for("disk pressure", lambda: "storage.nearly_full" in self.node.agent.get(
            f"/v1/node/{self.node.agent.get('/v1/nodes')[0]['ID']}")["Attributes"], every=0.2)
        blue.submit("claim", sleeper(16), EphemeralDisk={"SizeMB": 20},
                    ReschedulePolicy={"Unlimited": True, "Delay": 5 * 10**9, "DelayFunction": "constant"})
        wait_for("the owner", lambda: "running" in [alloc["ClientStatus"] for alloc in blue.allocs("claim")], every=0.2)
        wait_for("free space", lambda: "takes no new work" not in self.node.agent.cli("health", ok=False).stdout)

    def test_time_limit_and_drain_deadline_are_not_postponed(self) -> None:
        red = Team(self.node.agent, "slow")
        limited = job("limited", [sleeper(16, ShutdownDelay=FOREVER_NS)], kind="batch", MaxRunDuration=10**9)
        red.request("PUT", "/v1/jobs", {"Job": limited})
        self.wait_status(red, wait_for("an allocation", lambda: red.allocs("limited"))[0]["ID"], "complete")
        drained = red.run("drained", sleeper(16), endless_poststop(), ShutdownDelay=FOREVER_NS)
        self.wait_status(red, drained, "running")
        node_id = red.alloc(drained)["NodeID"]
        self.node.agent.cli("node", "drain", "-enable", "-force", "-yes", "-detach", node_id)
        self.wait_status(red, drained, "complete")
        red.request("DELETE", "/v1/job/drained")
        self.node.agent.cli("node", "eligibility", "-enable", node_id)

    def test_quota_limits_disk_ports_and_stored_bytes(self) -> None:
        red = self.team_with_quota("small", RegionLimit={"DiskMB": 50, "Ports": 1, "StoredMB": 1})
        self.assertIn("disk of quota small", red.placement_failure("disk", sleeper(16)))
        self.assertIn("ports of quota small", red.placement_failure(
            "ports", sleeper(16), EphemeralDisk={"SizeMB": 10},
            Networks=[{"DynamicPorts": [{"Label": "a"}, {"Label": "b"}]}]))
        with self.assertRaisesRegex(ApiError, "may store 1 MB"):
            for number in range(20):
                red.request("PUT", f"/v1/var/v{number}", {"Items": {"value": "x" * 60_000}})
        with self.assertRaisesRegex(ApiError, 'HTTP 400.*unknown limit "IOPS"'):
            self.team_with_quota("unknown", RegionLimit={"IOPS": 5})

    def test_priority_count_and_size_cannot_be_smuggled_in(self) -> None:
        red = Team(self.node.agent, "smuggler")
        idle = job("idle", [sleeper(16)], kind="batch") | {"ParameterizedJob": {"MetaOptional": ["note"]}}
        for priority, refusal in ((30_000, "HTTP 400"), (100, "priority")):
            with self.assertRaisesRegex(ApiError, refusal):
                red.request("PUT", "/v1/jobs", {"Job": idle, "EvalPriority": priority})
        red.request("PUT", "/v1/jobs", {"Job": idle})
        for note, token in (("x" * (10 << 20), ""), ("x", "x" * 500_000)):
            with self.assertRaisesRegex(ApiError, "but at most"):
                red.request("PUT", f"/v1/job/idle/dispatch?idempotency_token={token}", {"Meta": {"note": note}})
        idle["TaskGroups"][0]["Count"] = 50_000
        red.request("PUT", "/v1/jobs", {"Job": idle})
        idle["TaskGroups"] = [idle["TaskGroups"][0] | {"Count": 0}, idle["TaskGroups"][0] | {"Name": "second"}]
        with self.assertRaisesRegex(ApiError, "count"):
            red.request("PUT", "/v1/jobs", {"Job": idle, "PreserveCounts": True})

    def test_stricter_level_is_previewed_and_applies_to_every_new_start(self) -> None:
        agent = self.node.agent
        red = Team(agent, "legacy", "-isolation", "privileged")
        raw = sleeper(16) | {"Driver": "raw_exec"}
        running = red.run("raw", raw, Update={"MaxParallel": 0})
        red.request("PUT", "/v1/jobs", {"Job": job("batch", [raw], kind="batch") | {"ParameterizedJob": {}}})
        self.wait_status(red, running, "running")
        preview = agent.cli("namespace", "apply", "-isolation", "baseline", "-dry-run", "legacy", ok=False)
        self.assertEqual(preview.returncode, 2)
        self.assertRegex(preview.stdout, r'job "raw": .*raw_exec.*level baseline: use exec')
        self.assertEqual(agent.get("/v1/namespace/legacy")["Isolation"], "privileged")
        self.assertIn('job "batch"', agent.cli("namespace", "apply", "-isolation", "baseline", "legacy").stderr)
        for path, body in (("raw/scale", {"Count": 2, "Target": {"Group": "g"}}), ("batch/dispatch", {})):
            with self.assertRaisesRegex(ApiError, "level baseline"):
                red.request("PUT", f"/v1/job/{path}", body)
        self.assertIn("below its namespace's baseline", agent.cli("health", ok=False).stdout)
        self.assertEqual(red.alloc(running)["ClientStatus"], "running")
        self.assertNotIn("Isolation", agent.get("/v1/namespace/default"))

    def test_namespace_rules_judge_what_a_task_really_gets(self) -> None:
        agent = self.node.agent
        red = self.team_with_quota("confined", RegionLimit={"MemoryMaxMB": 300})
        agent.put("/v1/node/pools", {"Name": "elsewhere"})
        settings = {"Name": "confined", "Quota": "confined", "Isolation": "privileged"}
        agent.put("/v1/namespace", settings | {"Capabilities": {"EnabledNetworkModes": ["bridge"]}})
        for one_task in (sleeper(16), self.node.script_task("oci", "", network_mode="host")):
            self.assert_refused(red, "host", 'task network mode "host" is not allowed', one_task)
        greedy = self.node.script_task("oci", "", memory_hard_limit=20_000)
        self.assertIn("memory_max of quota confined", red.placement_failure("greedy", greedy))
        pools = {"Default": "elsewhere", "Denied": ["default"]}
        agent.put("/v1/namespace", settings | {"NodePoolConfiguration": pools})
        with self.assertRaisesRegex(ApiError, "node pool that the namespace may not use"):
            agent.put("/v1/volume/host/create?namespace=confined",
                      {"Volume": {"Name": "data", "Namespace": "confined", "PluginID": "mkdir"}})

    def test_full_disk_evicts_only_the_baseline_allocation_above_its_size(self) -> None:
        agent = self.node.agent
        red, trusted = Team(agent, "filler"), Team(agent, "trusted", "-isolation", "privileged")
        container = self.node.script_task("oci", "") | {"LogConfig": sleeper(16)["LogConfig"]}
        allocs = {(team, name): team.run(name, container, EphemeralDisk={"SizeMB": size})
                  for team, name, size in ((trusted, "large", 10), (red, "within", 60), (red, "above", 10))}
        for (team, _), alloc_id in allocs.items():
            team.wait_output(alloc_id)
        large, within, above = allocs.values()
        red.shell(within, "dd if=/dev/zero of=/big bs=1M count=50")
        self.assertIn("No space left", trusted.shell(large, "dd if=/dev/zero of=/big bs=1M"))
        wait_for("the warning", lambda: "Largest: trusted/large" in agent.cli("health", ok=False).stdout, every=0.5)
        self.assertIn("disk nearly full", red.placement_failure("new", sleeper(16), EphemeralDisk={"SizeMB": 10}))
        self.assertEqual(trusted.shell(large, "truncate -s 200M /big && echo freed"), "freed\n")
        self.wait_status(red, wait_for("the new job", lambda: red.allocs("new"))[0]["ID"], "running")

        red.shell(above, "sh -c 'rm /hidden; dd if=/dev/zero bs=1M; sleep 3600' >/hidden 2>/dev/null </dev/null &")
        self.wait_status(red, above, "failed")
        self.assertRegex(red.events(above), r"Evicted: .* uses \d+ MB of its 10 MB")
        wait_for("free space", lambda: "takes no new work" not in agent.cli("health", ok=False).stdout, every=0.5)
        self.assertEqual([trusted.alloc(large)["ClientStatus"], red.alloc(within)["ClientStatus"]], ["running"] * 2)
        trusted.shell(large, "rm /big")

    def test_short_disk_spares_a_service_that_did_not_cause_it(self) -> None:
        agent = self.node.agent
        red, blue = Team(agent, "cause"), Team(agent, "bystander")
        service = blue.run("service", sleeper(64), EphemeralDisk={"SizeMB": 30})
        self.wait_status(blue, service, "running")
        self.assertEqual(blue.shell(service, "fallocate -l 32M /local/data"), "")

        def health() -> str:
            return str(agent.cli("health", ok=False).stdout)
        small_logs = {"LogConfig": sleeper(16)["LogConfig"]}
        touch = self.node.script_task("oci", "mkdir /f; cd /f; seq 200000 | xargs touch 2>/dev/null") | small_logs
        files = red.run("files", touch, EphemeralDisk={"SizeMB": 200})
        self.wait_status(red, files, "failed")
        self.assertRegex(red.events(files), r"Evicted: .* out of inodes, and the allocation has \d+ files")
        wait_for("free inodes", lambda: "takes no new work" not in health(), every=0.5)

        agent.put("/v1/volume/host/create?namespace=cause",
                  {"Volume": {"Name": "data", "Namespace": "cause", "PluginID": "mkdir"}})
        volume = wait_for("the volume", lambda: list((self.node.client.machine.data / "host_volumes").glob("*")))[0]
        self.addCleanup((volume / "big").unlink)
        subprocess.run(["fallocate", "-l", str(shutil.disk_usage(volume).free - (4 << 20)), volume / "big"], check=True)
        wait_for("the warning", lambda: "Largest: volume cause/data" in health(), every=0.5)
        self.assertEqual(blue.shell(service, "sleep 3; ls /local"), "data\n")
        os.truncate(volume / "big", 0)
        wait_for("free space", lambda: "takes no new work" not in health(), every=0.5)

    def test_short_memory_kills_the_borrower_and_reports_its_child(self) -> None:
        agent = self.node.agent
        settings = agent.get("/v1/operator/scheduler/configuration")["SchedulerConfig"]
        agent.put("/v1/operator/scheduler/configuration", settings | {"MemoryOversubscriptionEnabled": True})
        self.addCleanup(agent.put, "/v1/operator/scheduler/configuration", settings)
        limit, unlimited = Path("/sys/fs/cgroup/memory", self.node.client.cgroup, "memory.limit_in_bytes"), "-1"
        if not limit.exists():
            limit, unlimited = Path("/sys/fs/cgroup", self.node.client.cgroup, "memory.max"), "max"
        limit.write_text("400M")
        self.addCleanup(limit.write_text, unlimited)

        def holder(held_mb: int, **resources: int) -> dict[str, Any]:
            script = f"dd if=/dev/zero bs={held_mb}M | (head -c 1; echo script finished; sleep 3600)"
            return sleeper(0, command="/bin/sh", args=["-c", script]) | {"Resources": {"CPU": 1000, **resources}}
        red, blue = Team(agent, "lent"), Team(agent, "lender")
        within = blue.run("within", holder(250, MemoryMB=300, MemoryMaxMB=400), EphemeralDisk={"SizeMB": 10})
        blue.wait_output(within)
        above = red.run("above", holder(180, MemoryMB=16, MemoryMaxMB=300), EphemeralDisk={"SizeMB": 10})
        wait_for("the event", lambda: "the node ran out of memory" in red.events(above), every=0.2)
        self.assertNotIn("killed", blue.events(within))
        self.assertEqual(blue.shell(within, "cat /proc/1/oom_score_adj /proc/self/oom_score_adj"), "250\n250\n")

    def test_restricted_disk_is_reserved_or_the_allocation_fails(self) -> None:
        red, green = Team(self.node.agent, "excess"), Team(self.node.agent, "exact", "-isolation", "restricted")
        hog = red.run("hog", sleeper(16), EphemeralDisk={"SizeMB": 10})
        reserved = green.run("reserved", sleeper(16), EphemeralDisk={"SizeMB": 50})
        self.wait_status(red, hog, "running")
        self.wait_status(green, reserved, "running")
        image = self.node.client.machine.data / f"alloc/.disks/{reserved}.img"
        self.assertGreater(image.stat().st_blocks * 512, 50 << 20)
        red.shell(hog, "fallocate -l 200M /local/big")
        self.assert_refused(green, "late", r"reserve ephemeral_disk.size \(200 MB\)", sleeper(16),
                            EphemeralDisk={"SizeMB": 200})
        red.shell(hog, "rm /local/big")

    def test_streams_end_with_their_token(self) -> None:
        agent = self.node.agent
        red = Team(agent, "leaver")
        alloc_id = red.run("talk", sleeper(16, command="/bin/sh", args=["-c", "while sleep 0.2; do echo tick; done"]))
        self.wait_status(red, alloc_id, "running")
        env = agent.machine.env | {"NOMAD_TOKEN": red.token, "NOMAD_NAMESPACE": red.name}
        streams = [subprocess.Popen([*agent.machine.enter, "drover", "alloc", *command], env=env, text=True,
                                    stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
                   for command in (["logs", "-f", "-stdout", alloc_id],
                                   ["exec", alloc_id, "/bin/sh", "-c", "echo tick; sleep 3600"])]
        for stream in streams:
            self.enterContext(stream)
            self.addCleanup(stream.kill)
            assert stream.stdout
            self.assertEqual(stream.stdout.readline(), "tick\n")
        accessor = json.loads(red.cli("operator", "api", "/v1/acl/token/self").stdout)["AccessorID"]
        agent.delete(f"/v1/acl/token/{accessor}")
        wait_for("the streams' end", lambda: all(stream.poll() is not None for stream in streams), every=0.2)


if __name__ == "__main__":
    unittest.main(verbosity=2)
