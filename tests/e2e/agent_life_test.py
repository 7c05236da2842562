# SPDX-License-Identifier: Apache-2.0
"""-dev leaves nothing behind; a client apart from its server; reload; restarts of tasks; log rotation and its link."""
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import unittest
import urllib.request

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "support"))
from drover import DROVER, Agent, ApiError, event_types, free_ports, job, task, wait_for  # noqa: E402


class AgentLife(unittest.TestCase):
    def test_dev_leaves_nothing(self):
        agent = Agent(dev=True).start()
        try:
            before = set(os.listdir("/tmp"))
            agent.run_job(job("raw", [task()], count=3))
            agent.run_job(job("iso", [task(driver="exec")], count=3))
            agent.wait_running("raw", 3)
            agent.wait_running("iso", 3)
            data_dir = agent.get("/v1/agent/self")["config"]["DataDir"]
            self.assertEqual(agent.stop(signal.SIGINT), 0)
            self.assertEqual(agent.processes(), [])
            self.assertEqual(agent.cgroups(), [])
            self.assertFalse(os.path.exists(data_dir))
            with open("/proc/self/mountinfo") as f:
                self.assertNotIn(data_dir, f.read())
            self.assertFalse({n for n in set(os.listdir("/tmp")) - before if n.startswith("drover-dev")})
        finally:
            agent.destroy()

    def test_dev_ends_what_a_killed_one_left(self):
        agent = Agent(dev=True).start()
        try:
            agent.run_job(job("raw", [task()]))
            agent.wait_running("raw", 1)
            left = agent.get("/v1/agent/self")["config"]["DataDir"]
            agent.kill9()
            self.assertTrue(agent.processes())
            agent.start()
            self.assertEqual(agent.get("/v1/agent/self")["config"]["DataDir"], left)
            wait_for("the killed agent's task is ended", lambda: not os.listdir(f"{left}/alloc"))
            self.assertEqual(agent.stop(signal.SIGINT), 0)
            self.assertEqual((agent.processes(), agent.cgroups()), ([], []))
            self.assertFalse(os.path.exists(left))
        finally:
            agent.destroy()

    def test_client_apart_from_its_server(self):
        server = Agent('region = "eu"', client=False)
        client = None
        try:
            server.start(ready=False)
            wait_for("leader", lambda: server.get("/v1/status/leader"))
            client = Agent('region = "eu"', server=False, servers=[f"127.0.0.1:{server.rpc}"])
            client.start()
            server.run_job(job("there", [task(driver="exec")], count=2))
            server.wait_running("there", 2)
            alloc = client.allocs("there")[0]
            self.assertIn("there.g", alloc["Name"])
            # Each tells about itself; what belongs to the region comes from the server. Nomad's client names the region
            # "global" when it asks a node itself.
            self.assertRegex(client.cli("server", "members").stdout, r"\.eu +127\.0\.0\.1 +\d+ +alive +true ")
            self.assertEqual(set(client.get("/v1/agent/self")["stats"]), {"client", "runtime"})
            self.assertIn("raft", server.get("/v1/agent/self")["stats"])
            path = f"/v1/client/fs/ls/{alloc['ID']}"
            self.assertEqual(server.get(path), client.get(path + "?region=global"))
            names = {gauge["Name"] for gauge in client.get("/v1/metrics")["Gauges"]}
            self.assertIn("nomad.client.allocated.cpu", names)
            self.assertNotIn("nomad.nomad.heartbeat.active", names)
            # A server that goes away does not touch the tasks; when it is back, things go on.
            tasks = client.wait_processes(r"sleep 3600", 2)
            server.kill9()
            server.start(ready=False)
            server.wait_running("there", 2)
            self.assertEqual(client.find_processes(r"sleep 3600"), tasks)
            # What it heard of the servers leads it back when none of those in its configuration is left.
            self.assertEqual(client.get("/v1/agent/servers"), [f"127.0.0.1:{server.rpc}"])
            client.kill9()
            with open(client.config) as f:
                text = f.read()
            with open(client.config, "w") as f:
                f.write(text.replace(f"127.0.0.1:{server.rpc}", "127.0.0.1:1"))
            client.start()
            self.assertEqual(client.find_processes(r"sleep 3600"), tasks)
            server.delete("/v1/job/there")
            wait_for("stopped", lambda: not client.find_processes(r"sleep 3600"))
        finally:
            if client:
                client.stop()
                client.destroy()
            server.stop()
            server.destroy()

    def test_reload_changes_the_log_level_and_survives_a_broken_file(self):
        with Agent() as agent:
            with open(agent.config) as f:
                text = f.read()
            with open(agent.config, "w") as f:
                f.write(text + '\nlog_level = "TRACE"\n')
            agent.process.send_signal(signal.SIGHUP)
            wait_for("reloaded", lambda: "configuration reloaded" in agent.log())
            with open(agent.config, "w") as f:
                f.write("nonsense {")
            agent.process.send_signal(signal.SIGHUP)
            wait_for("refused", lambda: "configuration not reloaded" in agent.log())
            self.assertTrue(agent.get("/v1/status/leader"))
            with open(agent.config, "w") as f:
                f.write(text)

    def test_what_the_configuration_asks_for(self):
        state = tempfile.mkdtemp(prefix="drover-test-state-")
        self.addCleanup(shutil.rmtree, state)
        os.mkdir(f"{state}/log")
        consul, dns = free_ports(2)
        with Agent(f"""
discovery {{
  consul_api = "{consul}"
  dns        = "127.0.0.1:{dns}"
}}
telemetry {{ circonus_api_app = "x" }}
log_file         = "{state}/log/"
log_rotate_bytes = 400
server {{
  default_scheduler_config {{
    reject_job_registration = true
    pause_eval_broker       = true
  }}
}}
client {{
  default_ineligible = true
  state_dir          = "{state}/client"
}}
""") as agent:
            # Oldest first, the active file last. It is missing for a moment during each rotation.
            logs = wait_for("the active log", lambda: "drover.log" in (names := os.listdir(f"{state}/log"))
                            and sorted(names))
            self.assertRegex(" ".join(logs), r"^(drover-\d+\.log )+drover\.log$")
            with open(f"{state}/log/{logs[0]}") as f:
                self.assertIn("have no effect in this version: keys=telemetry.circonus_api_app", f.read())
            self.assertEqual(agent.get("/v1/nodes")[0]["SchedulingEligibility"], "ineligible")

            def found():
                with urllib.request.urlopen(f"http://127.0.0.1:{consul}/v1/catalog/nodes", timeout=30) as answer:
                    return [n["ID"] for n in json.load(answer)]
            wait_for("the node in Consul's API", lambda: found() == [n["ID"] for n in agent.get("/v1/nodes")])
            socket.create_connection(("127.0.0.1", dns)).close()
            scheduler = agent.get("/v1/operator/scheduler/configuration")["SchedulerConfig"]
            self.assertTrue(scheduler["RejectJobRegistration"] and scheduler["PauseEvalBroker"], scheduler)
            with self.assertRaisesRegex(ApiError, "registration, dispatch, and scale are disabled"):
                agent.run_job(job("refused", [task()]))
            self.assertIn("state.db", os.listdir(f"{state}/client"))
            self.assertFalse(os.path.exists(f"{agent.data_dir}/client"))
            node = agent.get("/v1/nodes")[0]["ID"]
            agent.cli("node", "eligibility", "-enable", node)
            agent.put("/v1/operator/scheduler/configuration", {"SchedulerAlgorithm": "binpack"})
            agent.run_job(job("runs", [task()]))
            agent.wait_running("runs", 1)
            # What operators have said since counts more, and the state is found where it was put.
            agent.stop()
            agent.start()
            self.assertEqual([(n["ID"], n["SchedulingEligibility"]) for n in agent.get("/v1/nodes")], [(node, "eligible")])
            agent.wait_running("runs", 1)

    def test_raw_exec_by_the_option_of_older_files(self):
        agent = Agent('client {\n  options = { "driver.raw_exec.enable" = "1" }\n}\n')
        with open(agent.config) as f:
            text = re.sub(r'plugin "raw_exec" {.*?\n}\n', "", f.read(), flags=re.S)
        self.assertNotIn("plugin", text)
        with open(agent.config, "w") as f:
            f.write(text)
        with agent:
            pass  # it is ready when raw_exec is healthy

    def test_a_full_disk_takes_the_directories_of_what_has_ended(self):
        with Agent("client {\n  gc_interval = \"100ms\"\n  gc_disk_usage_threshold = 0.000001\n}\n") as agent:
            agent.run_job(job("ends", [task(command="/bin/true", args=[])], kind="batch"))
            alloc = agent.wait_status("ends", "complete")[0]
            wait_for("no directory", lambda: not os.path.exists(agent.alloc_dir(alloc["ID"])))

    def test_leaving_is_a_matter_of_the_configuration(self):
        """leave_on_interrupt makes an interrupt a success; the tasks go on either way, and are found again."""
        with Agent("leave_on_interrupt = true\n") as agent:
            agent.run_job(job("stays", [task()]))
            agent.wait_running("stays", 1)
            tasks = agent.wait_processes(r"sleep 3600", 1)
            self.assertEqual(agent.stop(signal.SIGTERM), 1)
            agent.start()
            agent.wait_running("stays", 1)
            self.assertEqual(agent.stop(signal.SIGINT), 0)
            self.assertEqual(agent.find_processes(r"sleep 3600"), tasks)
            agent.start()
            agent.wait_running("stays", 1)
            self.assertEqual(agent.find_processes(r"sleep 3600"), tasks)

    def test_leaving_with_a_drain(self):
        """drain_on_shutdown: what ran there runs elsewhere when the agent has ended, and its node stays out of use."""
        drain = 'leave_on_interrupt = true\nclient {\n  drain_on_shutdown {\n    deadline = "20s"\n  }\n}\n'
        with Agent("client {\n  default_ineligible = true\n}\n") as stays, \
                Agent(drain, server=False, servers=[f"127.0.0.1:{stays.rpc}"]) as leaves:
            stays.run_job(job("moves", [task()]))
            node = stays.wait_running("moves", 1)[0]["NodeID"]
            leaves.wait_processes(r"sleep 3600", 1)
            other = next(n["ID"] for n in stays.get("/v1/nodes") if n["ID"] != node)
            self.assertEqual(leaves.stop(signal.SIGTERM), 1)  # not a signal to leave on
            self.assertEqual(len(leaves.find_processes(r"sleep 3600")), 1)
            leaves.start()
            stays.cli("node", "eligibility", "-enable", other)
            self.assertEqual(leaves.stop(signal.SIGINT), 0)
            self.assertEqual(leaves.find_processes(r"sleep 3600"), [])
            self.assertEqual(stays.wait_running("moves", 1)[0]["NodeID"], other)
            leaves.start()
            left = stays.get(f"/v1/node/{node}")
            self.assertEqual((left["SchedulingEligibility"], left["DrainStrategy"]), ("ineligible", None))
            self.assertIn("node-self-drained", stays.cli("health", ok=False).stdout)

    def test_a_drain_names_the_batch_work_that_it_waits_for(self) -> None:
        with Agent() as agent:
            agent.run_job(job("long", [task()], kind="batch"))
            alloc = agent.wait_running("long", 1)[0]
            drain = agent.cli("node", "drain", "-enable", "-deadline", "5s", alloc["NodeID"])
            self.assertRegex(drain.stderr, rf"\AWaiting for batch allocation long.g\[0\] \({alloc['ID'][:8]}\) "
                                           r"to finish; the drain stops it at 2\S+\n\Z")
            self.assertIn("All allocations on node", drain.stdout)

    def test_of_an_ordinary_user(self):
        """What needs root says so, the rest works without control groups."""
        nobody = 65534
        build = tempfile.mkdtemp(prefix="drover-build-")  # the checkout may be in a directory that only root can enter
        self.addCleanup(os.rmdir, build)
        subprocess.run(["mount", "--bind", os.path.dirname(os.path.dirname(DROVER)), build], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", build], check=True)
        agent = Agent(dev=True, user=nobody)
        agent.program = os.path.join(build, "bin", "drover")
        try:
            agent.start(ready=False)
            drivers = wait_for("raw_exec", lambda: (nodes := agent.get("/v1/nodes")) and nodes[0]["Status"] == "ready"
                               and agent.driver_healthy(nodes[0], "raw_exec") and "exec" in nodes[0]["Drivers"]
                               and nodes[0]["Drivers"])
            self.assertEqual((drivers["exec"]["Healthy"], drivers["exec"]["HealthDescription"]),
                             (False, "requires root privileges"))
            self.assertIn("cannot create cgroups", agent.log())
            for name, user in ("mine", ""), ("mine-by-name", "nobody"):
                agent.run_job(job(name, [task(command="/usr/bin/id", args=["-u"], User=user)], kind="batch"))
                alloc = agent.wait_status(name, "complete")[0]
                self.assertEqual(agent.cli("alloc", "logs", alloc["ID"]).stdout, f"{nobody}\n")
            agent.run_job(job("not-mine", [task(User="daemon")], kind="batch", ReschedulePolicy={"Attempts": 0},
                              RestartPolicy={"Attempts": 0, "Mode": "fail"}))
            alloc = agent.wait_status("not-mine", "failed")[0]
            self.assertIn("only root may start a task as user 1;", agent.cli("alloc", "status", alloc["ID"]).stdout)
            self.assertEqual(agent.stop(), 0)
            self.assertEqual(agent.processes(), [])
        finally:
            agent.destroy()

    def test_restart_policy_and_exit_codes(self):
        with Agent() as agent:
            agent.run_job(job("fails", [task(command="/bin/sh", args=["-c", "echo out; echo err >&2; exit 3"])],
                              kind="batch", RestartPolicy={"Attempts": 1, "Mode": "fail", "Interval": 60 * 10**9,
                                                           "Delay": 10**8},
                              ReschedulePolicy={"Attempts": 0, "Unlimited": False}))
            alloc = agent.wait_status("fails", "failed")[0]
            state = agent.get(f"/v1/allocation/{alloc['ID']}")["TaskStates"]["t"]
            self.assertEqual(state["Restarts"], 1)
            self.assertTrue(state["Failed"])
            types = event_types(state)
            self.assertEqual(types, ["Received", "Task Setup", "Started", "Terminated", "Restarting", "Started",
                                     "Terminated", "Not Restarting"])
            self.assertEqual([e["ExitCode"] for e in state["Events"] if e["Type"] == "Terminated"], [3, 3])
            self.assertEqual(agent.cli("alloc", "logs", alloc["ID"][:8]).stdout, "out\nout\n")
            self.assertEqual(agent.cli("alloc", "logs", "-stderr", alloc["ID"][:8]).stdout, "err\nerr\n")

    def test_kill_timeout_and_signal(self):
        with Agent() as agent:
            stubborn = "trap '' INT; echo ready; while :; do sleep 0.1; done"
            agent.run_job(job("stubborn", [task(command="/bin/sh", args=["-c", stubborn], KillTimeout=10**9)]))
            agent.run_job(job("polite", [task(driver="exec", command="/bin/sh", KillSignal="SIGTERM",
                                              args=["-c", "trap 'exit 0' TERM; echo ready; while :; do sleep 0.1; done"])]))
            for name in ("stubborn", "polite"):
                alloc = agent.wait_running(name, 1)[0]
                wait_for(f"the trap of {name}", lambda alloc=alloc: "ready" in agent.cli("alloc", "logs", alloc["ID"]).stdout)
            for name in ("stubborn", "polite"):
                agent.delete(f"/v1/job/{name}")
            for name, code in (("stubborn", 137), ("polite", 0)):
                alloc = agent.wait_status(name, "complete")[0]
                events = agent.get(f"/v1/allocation/{alloc['ID']}")["TaskStates"]["t"]["Events"]
                terminated = [e for e in events if e["Type"] == "Terminated"]
                self.assertEqual([e["ExitCode"] for e in terminated], [code], events)
                self.assertTrue([e for e in events if e["Type"] == "Killed"], events)

    def test_environment_and_ports(self):
        with Agent() as agent:
            agent.run_job(job("env", [task(driver="exec", command="/bin/sh", args=["-c", "env; echo .; sleep 3600"],
                                           Env={"MINE": "${NOMAD_JOB_NAME}-${attr.kernel.name}"})],
                              Networks=[{"Mode": "host", "DynamicPorts": [{"Label": "http"}]}]))
            alloc = agent.wait_running("env", 1)[0]
            text = wait_for("all output", lambda: (
                out := agent.cli("alloc", "logs", alloc["ID"][:8]).stdout).endswith("\n.\n") and out)
            env = dict(line.split("=", 1) for line in text.splitlines() if "=" in line)
            self.assertEqual(env["NOMAD_ALLOC_ID"], alloc["ID"])
            self.assertEqual(env["NOMAD_TASK_NAME"], "t")
            self.assertEqual(env["MINE"], "env-linux")
            self.assertTrue(20000 <= int(env["NOMAD_PORT_http"]) <= 32000)
            self.assertEqual(env["NOMAD_TASK_DIR"], "/local")
            self.assertNotIn(agent.dir, env["NOMAD_ALLOC_DIR"])

    def test_jobs_that_run_again(self):
        """A parameterized job gets its payload and metadata; a periodic one goes on after a kill of the agent."""
        def job_file(name, block, script):
            return agent.job_file(f"""job "{name}" {{
              type = "batch"
              {block}
              group "g" {{
                task "t" {{
                  driver = "raw_exec"
                  dispatch_payload {{ file = "in/song" }}
                  config {{
                    command = "/bin/sh"
                    args    = ["-c", "{script}"]
                  }}
                }}
              }}
            }}""", f"{name}.nomad.hcl")
        with Agent() as agent:
            convert = 'parameterized {\n meta_required = ["format"]\n meta_optional = ["speed"]\n }'
            show = "cat $NOMAD_TASK_DIR/in/song; echo :$NOMAD_META_format:$NOMAD_META_speed:$NOMAD_JOB_PARENT_ID"
            agent.cli("job", "run", job_file("convert", convert, show))
            refused = agent.cli("job", "dispatch", "convert", ok=False)
            self.assertIn("Dispatch did not provide required meta keys: [format]", refused.stderr)
            made = agent.cli("job", "dispatch", "-meta", "format=ogg", "convert", "-", stdin="la la").stdout
            child = re.search(r"Dispatched Job ID = (convert/dispatch-\d+-[0-9a-f]{8})\n", made)[1]
            alloc = agent.wait_status(child, "complete")[0]
            self.assertEqual(agent.cli("alloc", "logs", alloc["ID"]).stdout, "la la:ogg::convert\n")
            ended = rf"(?s)Pending  Running  Dead\n0        0        1\n.*\n{child}  dead"
            wait_for("the end of the job", lambda: re.search(ended, agent.cli("job", "status", "convert").stdout))

            def launched():
                return [one["ID"] for one in agent.get("/v1/jobs?prefix=tick/periodic-")]
            ran = agent.cli("job", "run", job_file("tick", 'periodic {\n crons = ["* * * * * * *"]\n }', "true"))
            self.assertRegex(ran.stdout, r"Approximate next launch time: \S+Z \(1s from now\)")
            wait_for("a launch", launched)
            agent.kill9()
            agent.start()
            before = launched()
            after = wait_for("a launch of the next leader", lambda: [one for one in launched() if one not in before])
            agent.wait_status(after[0], "complete")
            agent.cli("job", "stop", "tick")

    def test_rotation_keeps_the_link_on_the_active_file(self):
        with Agent() as agent:
            line = "x" * 99
            agent.run_job(job("rotate", [task(command="/bin/sh", args=["-c", f"yes {line} | head -n 50000; sleep 3600"],
                                              LogConfig={"MaxFiles": 3, "MaxFileSizeMB": 1})]))
            alloc = agent.wait_running("rotate", 1)[0]
            folder = os.path.join(agent.alloc_dir(alloc["ID"]), "alloc", "logs")

            def rotated():
                names = sorted(n for n in os.listdir(folder) if re.match(r"t\.stdout\.\d+$", n))
                # A rotation makes the new file, moves the link, then removes the oldest.
                return names if "t.stdout.4" in names and len(names) <= 3 else None
            names = wait_for("five megabytes in, in three files", rotated)
            self.assertEqual(os.readlink(os.path.join(folder, "t.stdout")), "t.stdout.4")
            for name in names[:-1]:
                with open(os.path.join(folder, name), "rb") as f:
                    content = f.read()
                self.assertTrue(content.endswith(b"\n"))
                self.assertLessEqual(len(content), 1 << 20)


if __name__ == "__main__":
    unittest.main(verbosity=2)
