# SPDX-License-Identifier: Apache-2.0
"""What a plugin's author sees of exceptions and crashes (buggy_plugin.cpp), in `plugin run` and under an agent.

The test launcher fails the run if a process, mount, cgroup or temporary file is left behind."""
import os
import re
import resource
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any

from drover import BUILD, DEADLINE, DROVER, Agent, job, task, wait_for
from require import require, require_program

PLUGIN = os.path.abspath(os.path.join(BUILD, "tests", "e2e", "buggy_plugin"))
THROWN = "threw std::runtime_error: private text"
FRAME = r"#\d+ buggy::trigger\(\)"


class PluginRun(unittest.TestCase):
    def setUp(self) -> None:
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def command(self, *flags: str, script: str = "true", more: str = "") -> list[str]:
        path = self.dir / "job.hcl"
        path.write_text(f'''job "j" {{
          group "g" {{
            task "t" {{
              driver = "buggy"
              config {{ script = "{script}" }}
              {more}
            }}
          }}
        }}''')
        return [DROVER, "plugin", "run", *flags, PLUGIN, str(path)]

    def output(self, command: list[str], code: int, bug: str = "", stdin: str = "") -> str:
        done = subprocess.run(command, env={"PATH": os.environ["PATH"], "BUG": bug, "TOKEN": "from the shell"},
                              input=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              timeout=DEADLINE, check=False)
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout

    def interrupt(self, command: list[str], *cues: str, bug: str = "") -> str:
        """Presses Ctrl-C each time that the next cue appears in the output."""
        log = self.dir / "output"
        with log.open("w") as file:
            process = subprocess.Popen(command, env=dict(os.environ, BUG=bug), stdout=file, start_new_session=True)
        self.addCleanup(process.kill)
        for cue in cues:
            wait_for(cue, lambda: cue in log.read_text())
            os.killpg(process.pid, signal.SIGINT)
        self.assertEqual(process.wait(DEADLINE), 130)
        self.assertRegex(log.read_text(), r"response +\| DestroyTask\n")
        return log.read_text()

    def test_shows_rpcs_output_and_ignored_settings(self) -> None:
        text = self.output(self.command(script="echo $WHO ${attr.kernel.name}; printf unfinished >&2; exit 3", more='''
            env { WHO = "${NOMAD_TASK_NAME}" }
            artifact { source = "https://example.invalid/a" }'''), 3)
        for rpc in ("PluginInfo", "SetConfig", "Fingerprint", "StartTask", "WaitTask", "DestroyTask"):
            self.assertRegex(text, rf"(?s)request +\| {rpc}.*response +\| {rpc}")
        for line in ("task stdout   | t linux", "task stderr   | unfinished", "plugin stderr | preparing",
                     "plugin stderr | a library is loading",
                     "plugin stderr | cleaning up", "Not applied: task.artifact"):
            self.assertIn(line + "\n", text)
        self.assertNotIn("from the shell", text)

    def test_a_plugin_that_executes_itself_again_keeps_its_handshake(self) -> None:
        self.assertEqual(self.output(self.command(), 0, bug="main:exec").count("stderr | a library is loading\n"), 2)

    def test_a_plugins_executable_keeps_its_stdout_as_a_helper(self) -> None:
        self.assertIn("helper: a library is loading\n", self.output(self.command(), 0, bug="constructor:helper"))

    def test_configures_the_plugin_and_selects_a_task(self) -> None:
        config, path = self.dir / "plugin.hcl", self.dir / "two.hcl"
        config.write_text("plugin { enabled = true }")
        tasks = "".join(f'task "{name}" {{\ndriver = "raw_exec"\nconfig {{ command = "/bin/{name}" }}\n}}\n'
                        for name in ("false", "true"))
        path.write_text(f'job "j" {{\ngroup "g" {{\n{tasks}}}\n}}')
        run = [DROVER, "plugin", "run"]
        files = [os.path.join(BUILD, "lib/drover/plugins/drover-driver-raw_exec"), str(path)]
        self.assertIn("Select one with -task", self.output(run + files, 1))
        self.assertIn("pass -config", self.output(run + ["-task=true"] + files, 1))
        self.assertIn("Not applied: task g/false", self.output(run + ["-task=true", f"-config={config}"] + files, 0))

    def test_shows_a_device_plugins_fingerprints_and_statistics(self) -> None:
        config = self.dir / "device.hcl"
        config.write_text('plugin "buggy-device" { args = ["device"] }')
        command = [DROVER, "plugin", "run", f"-config={config}", PLUGIN]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
            assert process.stdout
            for expected in (r'response +\| Fingerprint .*vendor: "buggy"', r"response +\| Stats .*no statistics"):
                self.assertTrue(any(re.match(expected, line) for line in process.stdout), expected)
            process.send_signal(signal.SIGINT)
            self.assertIn("The plugin exited with code 0", process.stdout.read())
        self.assertEqual(process.returncode, 130)
        self.assertIn("pass a job file", self.output([DROVER, "plugin", "run", PLUGIN], 1))

    def test_an_exception_fails_the_call(self) -> None:
        for place in ("constructor", "name", "starts_at_once", "config_schema", "set_config", "capabilities", "period",
                      "fingerprint", "prepare", "wait_task", "cleanup"):
            with self.subTest(place):
                text = self.output(self.command(), 1, bug=f"{place}:throw")
                self.assertIn(THROWN, text)
                self.assertNotIn("crashed", text)
        self.assertRegex(self.output(self.command(), 1, bug="prepare:throw-int"),
                         r"cleaning up\n.*prepare\(\) threw an exception of type int")

    def test_the_plugin_survives_an_exception_in_a_stream(self) -> None:
        self.interrupt(self.command(script="exec sleep 999"), "TaskStats " + THROWN, bug="task_stats:throw")

    def test_a_crash_has_a_stack_trace(self) -> None:
        for kind, name in (("null", "SIGSEGV"), ("null-call", "SIGSEGV"), ("overflow", "SIGSEGV"), ("abort", "SIGABRT"),
                           ("thread", "SIGABRT")):
            with self.subTest(kind):
                self.assertRegex(self.output(self.command(), 1, bug=f"prepare:{kind}"),
                                 rf"(?s)crashed with {name}.*{FRAME}.*cleaning up")
        self.assertRegex(self.output(self.command(), 1, bug="constructor:null"), FRAME)

    def test_ctrl_c_stops_and_then_kills_the_task(self) -> None:
        script = "trap 'echo ignored' USR1; echo ready; while :; do sleep 0.1; done"
        self.interrupt(self.command(script=script, more='kill_signal = "SIGUSR1"\nkill_timeout = "9m"'),
                       "| ready", "| ignored")

    def test_ctrl_c_ends_a_hanging_start(self) -> None:
        self.interrupt(self.command(), "| preparing", bug="prepare:hang")

    def test_a_closed_stdout_stops_the_task(self) -> None:
        command = self.command(script="while :; do echo ready; sleep 0.1; done")
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
            assert process.stdout
            self.assertIn("task stdout   | ready\n", process.stdout)
        self.assertEqual(process.returncode, 128 + signal.SIGPIPE)

    def test_gdb_stops_at_a_breakpoint(self) -> None:
        require_program("gdb")
        command = self.command("-gdb", script="echo hello")
        start = "break buggy::Driver::prepare\nrun\n"
        self.assertRegex(self.output(command, 0, stdin=start + "delete\ncontinue\n"),
                         r"(?s)hit Breakpoint 1.*prepare.*task stdout +\| hello")
        self.assertRegex(self.output(command, 1, stdin=start + "quit\n"), r"(?s)hit Breakpoint 1.*cleaning up")


class UnderAnAgent(unittest.TestCase):
    def setUp(self) -> None:
        plugins = self.enterContext(tempfile.TemporaryDirectory())
        for name in ("buggy", "buggy-device"):
            os.symlink(PLUGIN, os.path.join(plugins, name))
        self.agent = self.enterContext(Agent(f'''plugin_dir = "{plugins}"
            plugin "buggy" {{}}
            plugin "buggy-device" {{ args = ["device"] }}'''))

    def submit(self, name: str, **more: Any) -> None:
        self.agent.run_job(job(name, [task(name, driver="buggy", Config={"script": "exec sleep 999"}, **more)], "batch",
                               RestartPolicy={"Attempts": 0, "Mode": "fail"},
                               ReschedulePolicy={"Attempts": 0, "Unlimited": False}))

    def events(self, name: str) -> str:
        return "\n".join(event["DisplayMessage"] for event in self.agent.allocs(name)[0]["TaskStates"][name]["Events"])

    def failure(self, name: str, **more: Any) -> str:
        self.submit(name, **more)
        self.agent.wait_status(name, "failed")
        return self.events(name)

    def test_a_bad_job_does_not_affect_others(self) -> None:
        self.submit("good")
        self.agent.wait_running("good", 1)
        self.assertIn("prepare() " + THROWN, self.failure("throws", Env={"BUG": "prepare:throw"}))
        self.assertNotIn("plugin crashed", self.agent.log())

        self.assertRegex(self.failure("null", Env={"BUG": "prepare:null"}), rf"SIGSEGV in StartTask\n +{FRAME}")
        self.assertIn("starts of this task are refused", self.events("null"))
        self.assertRegex(self.agent.cli("alloc", "status", self.agent.allocs("null")[0]["ID"]).stdout, rf"\n +{FRAME}")
        self.assertIn("WaitTask is disabled for this task", self.failure("crash-in-wait"))
        self.assertNotIn("crashed", self.events("good"))

        # Wait until the latest plugin process has recovered the task.
        good = self.agent.allocs("good")[0]["ID"]
        wait_for("statistics", lambda: self.agent.get(f"/v1/client/allocation/{good}/stats")["Tasks"])
        self.assertIn("died during 3 attempts", self.failure("thread", Env={"BUG": "prepare:thread"}))
        wait_for("the trace", lambda: re.search(rf"(?s)SIGABRT.*{FRAME}", self.events("good")))
        self.assertNotIn("private text", self.events("good"))
        self.assertIn("uncaught exception: std::runtime_error: private text", self.agent.log())

        self.submit("later")
        self.agent.wait_running("later", 1)
        self.assertEqual(self.agent.wait_running("good", 1)[0]["TaskStates"]["good"]["Restarts"], 0)

    def test_bugs_in_a_device_plugin_reach_the_task(self) -> None:
        for kind, expected in (("throw", "Reserve " + THROWN), ("null", rf"SIGSEGV in Reserve\n +{FRAME}")):
            resources = {"CPU": 1, "MemoryMB": 16, "Devices": [{"Name": kind, "Count": 1}]}
            self.assertRegex(self.failure(kind, Resources=resources), expected)


if __name__ == "__main__":
    require(os.geteuid() == 0, "needs root")
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    unittest.main(verbosity=2)
