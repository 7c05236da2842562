# SPDX-License-Identifier: Apache-2.0
"""The survival contract: 50 tasks run (half raw_exec, half exec) and write numbered lines; one more writes at full speed
while things are killed. After each: the same task pids, no restart, no event, every line once and in order; tasks that
ended while nobody watched are reported truthfully; at the end nothing is left.
"""
import contextlib
import http.client
import os
import re
import signal
import sys
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../..", "support"))
from drover import Agent, Failure, event_types, job, process_start, stat_fields, task, wait_for  # noqa: E402

TASKS_EACH = 25
# On older kernels, a shim that is not the task's parent gets the status only until init has reaped the task.
PIDFD_HAS_EXIT_STATUS = [int(part) for part in re.findall(r"\d+", os.uname().release)[:2]] >= [6, 15]
# One line per 10 ms. On USR1: a last line and exit code 7; on USR2 die of SIGKILL.
WRITER = r"""
$| = 1; my $i = 0; my $end = 0;
$SIG{USR1} = sub { $end = 1 };
while (1) { print "line $i\n"; $i++; if ($end) { print "last $i\n"; exit 7 } select(undef, undef, undef, 0.01) }
"""
# A burst at the start and for each USR1, as fast as the pipe takes it: 100-byte lines, across some twenty rotations. All of a burst fits
# into the files that are kept, so that the lines around a kill are still there when it is over.
BURST_LINES, LINE_BYTES = 1_000_000, 100
FLOOD_LOGS = {"MaxFiles": 30, "MaxFileSizeMB": 5}
FLOOD = rf"""
my $i = 0; my $go = 1; my $pad = "x" x 84;
$SIG{{USR1}} = sub {{ $go++ }};
while (1) {{
    select(undef, undef, undef, 0.01) until $go;
    $go--;
    for (1..{BURST_LINES // 500}) {{
        my $out = ""; for (1..500) {{ $out .= sprintf("%014d %s\n", $i, $pad); $i++ }}
        syswrite(STDOUT, $out);
    }}
}}
"""


def writer_job(job_id, driver):
    t = task("w", driver, "/usr/bin/perl", ["-e", WRITER])
    return job(job_id, [t], count=TASKS_EACH,
               RestartPolicy={"Attempts": 0, "Mode": "fail", "Interval": 60 * 10**9, "Delay": 10**9},
               ReschedulePolicy={"Attempts": 0, "Unlimited": False})


def read(path):
    with open(path, "rb") as f:
        return f.read()


class Survival(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.agent = Agent().start()
        try:
            cls.agent.run_job(writer_job("raw", "raw_exec"))
            cls.agent.run_job(writer_job("iso", "exec"))
            cls.agent.run_job(job("flood", [task("f", "raw_exec", "/usr/bin/perl", ["-e", FLOOD],
                                                 LogConfig=FLOOD_LOGS)],
                                  EphemeralDisk={"SizeMB": 200}))
            cls.allocs = (cls.agent.wait_running("raw", TASKS_EACH, 60) + cls.agent.wait_running("iso", TASKS_EACH, 60))
            cls.flood = cls.agent.wait_running("flood", 1)[0]
            cls.agent.wait_processes("^/usr/bin/perl ", 2 * TASKS_EACH + 1)
            cls.flooded = BURST_LINES  # when the bursts so far are over
            cls.wait_flooded()
        except BaseException:
            print(cls.agent.log()[-6000:])
            cls.agent.destroy()
            raise

    @classmethod
    def tearDownClass(cls):
        cls.agent.destroy()

    # -- what must not change ------------------------------------------------------------------------------------------

    def pids(self):
        """(pid, start time) of each writer's process, found by its command line: what a restart would change."""
        found = set()
        for pid in self.agent.processes():
            try:
                with open(f"/proc/{pid}/cmdline", "rb") as f:
                    argv = f.read().split(b"\0")
            except OSError:
                continue
            if argv and argv[0].endswith(b"perl"):
                found.add((pid, process_start(pid)))
        return found

    def line_counts(self):
        return {a["ID"]: self.read_lines(a)[-1] for a in self.allocs}

    def read_lines(self, alloc):
        """All numbered lines of a writer, checked to be 0..n exactly once and in order."""
        text = b""
        for path in self.agent.log_files(alloc["ID"], "w"):
            with open(path, "rb") as f:
                text += f.read()
        lines = text.split(b"\n")[:-1]  # the last one may still be growing
        for i, line in enumerate(lines):
            if line != b"line %d" % i:
                raise Failure(f"{alloc['ID']} {self.agent.log_files(alloc['ID'], 'w')}: line {i} is {line!r}, "
                              f"after {lines[max(0, i - 2):i]!r}")
        return list(range(len(lines)))

    def pid_of(self, alloc):
        for pid, _ in self.pids():
            try:
                with open(f"/proc/{pid}/environ", "rb") as f:
                    if f"NOMAD_ALLOC_ID={alloc['ID']}\0".encode() in f.read():
                        return pid
            except OSError:
                continue
        raise Failure(f"no process of {alloc['ID']}")

    def begin(self):
        """Sets off a burst, which is under way when this returns; the pids that must stay."""
        os.kill(self.pid_of(self.flood), signal.SIGUSR1)
        before = type(self).flooded
        type(self).flooded += BURST_LINES
        wait_for("the burst under way", lambda: self.last_flooded() >= before, every=0)
        return self.pids()

    @classmethod
    def wait_flooded(cls):
        wait_for("the end of the burst", lambda: cls.last_flooded() == cls.flooded - 1, 60, every=0.05)

    @classmethod
    def last_flooded(cls):
        """The newest whole line's number, -1 when there is none."""
        for path in reversed(cls.agent.log_files(cls.flood["ID"], "f")):
            with open(path, "rb") as f:
                size = f.seek(0, os.SEEK_END) // LINE_BYTES * LINE_BYTES  # files are cut between lines
                if size:
                    f.seek(size - LINE_BYTES)
                    return int(f.read(14))
        return -1

    def check_flood(self):
        """Every line of the last burst is there once, and in order across the files."""
        self.wait_flooded()
        paths = self.agent.log_files(self.flood["ID"], "f")
        kept = sum(map(os.path.getsize, paths)) // LINE_BYTES
        self.assertGreaterEqual(kept, BURST_LINES)
        # One file at a time, since a process under user-mode Linux can have only about 256 MiB.
        lines = (line for path in paths for line in read(path).splitlines(keepends=True))
        pad = b"x" * 84
        for i, line in enumerate(lines, self.flooded - kept):
            if line != b"%014d %s\n" % (i, pad):
                raise Failure(f"flood: line {i} is {line!r}")

    def check_all_well(self, pids):
        agent = self.agent
        for a in self.allocs + [self.flood]:
            def reported(alloc_id=a["ID"]):
                alloc = agent.get(f"/v1/allocation/{alloc_id}")
                return alloc if alloc["ClientStatus"] == "running" else None
            alloc = wait_for(f"allocation {a['ID']} running", reported)
            for name, state in alloc["TaskStates"].items():
                self.assertEqual(state["State"], "running", name)
                self.assertEqual(state["Restarts"], 0)
                self.assertEqual(event_types(state), ["Received", "Task Setup", "Started"], f"{a['ID']}: events")
        self.assertEqual(self.pids(), pids, "task pids changed")

        before = self.line_counts()

        def all_advanced():
            return all(len(self.read_lines(a)) > before[a["ID"]] + 5 for a in self.allocs)
        wait_for("every writer's log grows again", all_advanced, every=0.1)
        self.check_flood()

    def kill(self, pattern):
        """kill -9 of this agent's processes that match; waits until they are gone."""
        victims = [(pid, process_start(pid)) for pid in self.agent.find_processes(pattern)]
        self.assertTrue(victims, f"nothing matches {pattern}")
        for pid, _ in victims:
            with contextlib.suppress(ProcessLookupError):  # a short-lived fork has the same command line
                os.kill(pid, signal.SIGKILL)
        for pid, start in victims:
            wait_for(f"{pid} gone", lambda: process_start(pid) != start or self.is_zombie(pid))
        return victims

    @staticmethod
    def is_zombie(pid):
        fields = stat_fields(pid)
        return fields is None or fields[0] == "Z"

    # -- the kills -----------------------------------------------------------------------------------------------------

    def test_01_agent(self):
        for _ in range(3):
            pids = self.begin()
            self.agent.kill9()
            self.agent.start()
            self.check_all_well(pids)

    def test_02_each_plugin(self):
        for alloc in self.allocs + [self.flood]:  # only a recovered task has statistics
            wait_for("recovery after the agent's restart",
                     lambda: self.agent.get(f"/v1/client/allocation/{alloc['ID']}/stats")["Tasks"])
        for name in ("raw_exec", "exec"):
            pids = self.begin()
            self.kill(rf"drover-driver-{name}( |$)")
            self.check_all_well(pids)
        self.assertNotIn("was lost while recovering tasks", self.agent.log(), "tasks were blamed for the kill")

    def test_03_logd_worker(self):
        pids = self.begin()
        for _ in range(5):
            self.kill(r"drover-logd.*worker")
            wait_for("a new worker", lambda: self.agent.find_processes(r"drover-logd.*worker"))
        self.check_all_well(pids)

    def test_04_logd_keeper(self):
        pids = self.begin()
        self.kill(r"drover-logd.*keeper")
        wait_for("a new keeper", lambda: self.agent.find_processes(r"drover-logd.*keeper"))
        self.check_all_well(pids)

    def test_05_agent_and_worker(self):
        pids = self.begin()
        self.agent.kill9()
        self.kill(r"drover-logd.*worker")
        wait_for("a new worker while the agent is dead", lambda: self.agent.find_processes(r"drover-logd.*worker"))
        self.agent.start()
        self.check_all_well(pids)

    def test_06_agent_and_plugins(self):
        pids = self.begin()
        self.agent.kill9()
        self.kill(r"drover-driver-")
        self.agent.start()
        self.check_all_well(pids)

    def test_07_shims(self):
        pids = self.begin()
        shims = self.agent.find_processes("drover-shim")
        self.assertGreaterEqual(len(shims), 2 * TASKS_EACH)
        for alloc in self.allocs[:3] + self.allocs[TASKS_EACH:TASKS_EACH + 3]:  # of both drivers
            shim = int(stat_fields(self.pid_of(alloc))[1])  # its parent
            self.assertIn(shim, shims)
            os.kill(shim, signal.SIGKILL)
        self.check_all_well(pids)

    def test_08_orderly(self):
        pids = self.begin()
        self.agent.stop(signal.SIGTERM)
        self.assertEqual(self.pids(), pids, "an orderly stop touched tasks")
        self.agent.start()
        self.check_all_well(pids)

    def test_09_failpoints(self):
        """The agent dies between intent, StartTask and stored handle of one more task: that one is started once."""
        self.agent.stop(signal.SIGTERM)
        for place in ("after_intent", "start_sent", "after_start"):
            for driver in ("raw_exec", "exec"):
                name = f"more-{place}-{driver}"
                self.agent.start(env={"DROVER_FAILPOINT": place})
                pids = self.begin()
                try:
                    self.agent.run_job(job(name, [task(driver=driver)]))
                except (OSError, http.client.HTTPException):
                    pass  # it died before the answer was out; the job is in the log all the same
                wait_for("the agent's end", lambda: self.agent.process.poll() is not None)
                self.agent.start()
                alloc = self.agent.wait_running(name, 1)[0]
                events = event_types(alloc["TaskStates"]["t"])
                self.assertEqual(events, ["Received", "Task Setup", "Started"], name)
                self.agent.wait_processes("^/bin/sleep 3600", 1)
                self.check_all_well(pids)
                self.agent.delete(f"/v1/job/{name}?purge=true")
                wait_for("its end", lambda: not self.agent.find_processes("^/bin/sleep 3600"))
                self.agent.stop(signal.SIGTERM)
        self.agent.start()

    def test_10_ended_while_away(self):
        """Tasks that exit or die of a signal while agent and plugins are dead: their codes, and their last lines."""
        # Of each driver, two tasks whose shims test_07 has replaced, and two that have their first shims.
        adopted = self.allocs[::TASKS_EACH] + self.allocs[1::TASKS_EACH]
        ended = self.allocs[::TASKS_EACH] + self.allocs[3::TASKS_EACH]
        died = self.allocs[1::TASKS_EACH] + self.allocs[4::TASKS_EACH]
        pids = {a["ID"]: self.pid_of(a) for a in ended + died}
        self.agent.kill9()
        self.kill(r"drover-driver-")
        for a in ended + died:
            pid = pids[a["ID"]]
            os.kill(pid, signal.SIGUSR1 if a in ended else signal.SIGKILL)
            wait_for("gone", lambda pid=pid: process_start(pid) is None or self.is_zombie(pid))
        self.agent.start()
        for a in ended + died:
            alloc = wait_for("failed", lambda a=a: (x := self.agent.get(f"/v1/allocation/{a['ID']}"))
                             and x["ClientStatus"] == "failed" and x)
            events = alloc["TaskStates"]["w"]["Events"]
            terminated = [(e["ExitCode"], e["Signal"]) for e in events if e["Type"] == "Terminated"]
            if a in adopted and not PIDFD_HAS_EXIT_STATUS and terminated == [(-1, 0)]:
                self.assertIn("exit status is unknown", str(events))
                continue
            self.assertEqual(terminated, [(7, 0) if a in ended else (137, 9)], events)
        for a in ended:
            text = b"".join(read(path) for path in self.agent.log_files(a["ID"], "w"))
            lines = text.split(b"\n")
            count = len(lines) - 2
            self.assertEqual(lines, [b"line %d" % i for i in range(count)] + [b"last %d" % count, b""])
        type(self).allocs = [a for a in self.allocs if a not in ended + died]

    def test_99_nothing_left(self):
        for name in ("raw", "iso", "flood"):
            self.agent.delete(f"/v1/job/{name}?purge=true")
        wait_for("tasks stopped", lambda: not self.pids())
        self.agent.wait_nothing_left()


if __name__ == "__main__":
    unittest.main(verbosity=2, failfast=True)
