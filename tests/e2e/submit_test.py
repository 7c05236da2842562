# SPDX-License-Identifier: Apache-2.0
"""`drover submit` and `drover job logs` on a real agent."""
import os
import re
import signal
import subprocess
import tempfile
import time
import unittest
from pathlib import Path
from typing import Any
from unittest import mock

from drover import DEADLINE, DROVER, Agent, wait_for
from exec_test import Terminal
from image_builder import busybox_image
from image_registry import ImageRegistry

AWKWARD = ["${x}", "$${x}", "$$${NOMAD_JOB_ID}", "${NOMAD_JOB_ID}", "${NOMAD_TYPO}", "${1}", "${attr.x", "%{if}", "%%{",
           "${1} %{x} $${y}", "${secret.a.b}", "a\nb\r\t\x1b", '"\\', "", " ", "-gpus", "{{ . }}", "é😀e\u0301"]
# Runs until the test creates the file. The trap lets a cancellation end it at once.
UNTIL_GO = "trap exit INT; until [ -e /alloc/go ]; do sleep 0.05; done"
MOST_MEMORY = ("-memory", "150G")  # only one such run fits


class Attached:
    """A CLI in the background, with its output in files."""

    def __init__(self, agent: Agent, directory: Path, *args: str) -> None:
        folder = Path(tempfile.mkdtemp(dir=agent.dir))
        self.out, self.err = folder / "out", folder / "err"
        with self.out.open("w") as out, self.err.open("w") as err:
            self.process = subprocess.Popen(
                ["env", "--default-signal", DROVER, *args], stdin=subprocess.DEVNULL, stdout=out, stderr=err,
                cwd=directory, env=agent.env | {"DROVER_ADDR": agent.address})

    def reported(self, pattern: str) -> Any:
        return wait_for(pattern, lambda: re.search(pattern, self.err.read_text()))

    def run_id(self) -> str:
        return str(self.reported(r"Submitted run (\S+)\n")[1])

    def printed(self, text: str) -> None:
        wait_for(text, lambda: text in self.out.read_text())

    def result(self) -> tuple[int, str]:
        return self.process.wait(DEADLINE), self.out.read_bytes().decode()


class SubmitCase(unittest.TestCase):
    agent: Any

    def setUp(self) -> None:
        self.directory = Path(tempfile.mkdtemp(dir=self.agent.dir))

    def start(self, *args: str) -> Attached:
        attached = Attached(self.agent, self.directory, *args)
        self.addCleanup(attached.process.wait)
        self.addCleanup(attached.process.kill)
        return attached

    def terminal(self, *args: str) -> tuple[Any, str]:
        terminal = Terminal(self.agent, "submit", "-tty", *args)
        self.addCleanup(terminal.close)
        self.addCleanup(terminal.process.kill)
        return terminal, re.findall(r"Submitted run (\S+)", terminal.until(r"Submitted run \S+\s"))[0]

    def outcome(self, run_id: str) -> str:
        wait_for("the run's end", lambda: self.agent.get(f"/v1/run/{run_id}")["Ended"])
        return str(self.agent.get(f"/v1/run/{run_id}")["Status"])

    def occupy(self) -> str:
        run_id = self.start("submit", "-detach", *MOST_MEMORY, "sh", "-c", UNTIL_GO).result()[1].strip()
        self.agent.wait_running(run_id, 1)
        return run_id

    def cancel(self, run_id: str) -> None:
        self.agent.put(f"/v1/run/{run_id}", {"Action": "cancel"})


class DevAgent(SubmitCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.agent = cls.enterClassContext(Agent(dev=True))

    def test_arguments_variables_streams_and_exit_code(self) -> None:
        script = 'cd && printf "[%s]" "$@" "$TEXT"; printf problem >&2; exit 7'
        run = self.start("submit", "-env", "TEXT=" + "".join(AWKWARD), "--", "sh", "-c", script, "sh", *AWKWARD)
        self.assertEqual(run.result(), (7, "".join(f"[{word}]" for word in [*AWKWARD, "".join(AWKWARD)])))
        self.assertRegex(run.err.read_text(), r"\nproblem==> Run sh-\w+ failed with exit code 7\n$")
        [alloc] = self.agent.allocs(run.run_id())
        self.assertEqual(alloc["TaskStates"]["main"]["Restarts"], 0)

    def test_a_script_is_sent_unchanged(self) -> None:
        text = '#!/bin/sh\ncat "$0"; exit\n<<drover>> ' + " ".join(AWKWARD)
        (self.directory / "bin").mkdir()
        (self.directory / "bin/show").write_bytes(text.encode())
        for command in (["bin/show"], ["sh", str(self.directory / "bin/show")]):
            run = self.start("submit", *command)
            self.assertEqual(run.result(), (0, text))
            run.reported("starts in /local with a copy of (bin/)?show\n")

    def test_the_time_limit(self) -> None:
        run = self.start("submit", "-time", "1s", "sh", "-c", UNTIL_GO)
        self.assertEqual(run.result(), (124, ""))

    def test_failures_are_explained(self) -> None:
        missing = self.start("submit", "no-such-program")
        greedy = self.start("submit", "-memory", "32M", "tail", "/dev/zero")
        no_shell = self.start("submit", "-tty", "no-such-shell")
        self.assertEqual(no_shell.result()[0], 125)
        self.assertIn('"no-such-shell": not found', no_shell.result()[1])
        self.assertEqual((missing.result(), greedy.result()), ((125, ""), (137, "")))
        self.assertRegex(missing.err.read_text(), '"no-such-program": not found')
        self.assertIn("raise -memory", greedy.err.read_text())

    def test_followers_wait_in_the_queue(self) -> None:
        first = self.occupy()
        run = self.start("submit", *MOST_MEMORY, "echo", "at last")
        run.reported("Position 1 of 1 in the queue")
        logs = self.start("job", "logs", "-f", run.run_id())
        logs.reported("Position 1 of 1 in the queue")
        alloc_logs = self.start("alloc", "logs", "-f", "-job", run.run_id())
        alloc_logs.reported("Waiting for job")
        waiter = self.start("job", "wait", run.run_id())
        waiter.reported("Position 1 of 1 in the queue")
        self.cancel(first)
        self.assertEqual(waiter.result()[0], 0)
        for follower in (run, logs, alloc_logs):
            self.assertEqual(follower.result(), (0, "at last\n"))

    def test_only_ctrl_c_cancels(self) -> None:
        script = 'trap "echo stopping; exit" INT; echo ready; while sleep 0.05; do :; done'
        interrupted, hung_up = (self.start("submit", "sh", "-c", script) for _ in range(2))
        for run, number in ((hung_up, signal.SIGHUP), (interrupted, signal.SIGINT)):
            run.printed("ready")
            run.process.send_signal(number)
        self.assertEqual(hung_up.result(), (-signal.SIGHUP, "ready\n"))
        self.assertEqual(interrupted.result(), (-signal.SIGINT, "ready\nstopping\n"))
        self.assertEqual(self.outcome(interrupted.run_id()), "cancelled")
        self.assertEqual(self.agent.get(f"/v1/run/{hung_up.run_id()}")["Status"], "running")
        self.cancel(hung_up.run_id())

    def test_cancelling_signals_the_children_of_a_script_once(self) -> None:
        child = 'trap "echo stopping; left=10" INT; echo ready; until [ $((left -= 1)) = 0 ]; do sleep 0.05; done'
        run = self.start("submit", "sh", "-c", 'sh -c "$0"; echo not reached', child)
        run.printed("ready")
        self.cancel(run.run_id())
        self.assertEqual(run.result(), (125, "ready\nstopping\n"))

    def test_user_is_set(self) -> None:
        with mock.patch.dict(self.agent.env, USER="ada"):
            self.assertEqual(self.start("submit", "printenv", "USER").result(), (0, "ada\n"))

    def test_ctrl_c_cancels_although_it_breaks_the_pipe(self) -> None:
        command = ["env", "--default-signal", DROVER, "submit", "-address", self.agent.address, "sh", "-c",
                   "trap exit INT; echo $NOMAD_JOB_ID; seq 200000; " + UNTIL_GO]
        read_end, write_end = os.pipe()
        with subprocess.Popen(command, stdout=write_end, stderr=subprocess.DEVNULL, env=self.agent.env) as process:
            os.close(write_end)
            with open(read_end) as output:
                run_id = output.readline().strip()
                process.send_signal(signal.SIGINT)
        self.assertEqual(self.outcome(run_id), "cancelled")

    def test_an_array_with_a_retry(self) -> None:
        script = "printf i$NOMAD_ALLOC_INDEX; [ $NOMAD_ALLOC_INDEX != 1 ] || exit 3"
        run = self.start("submit", "-array", "3%2", "-retries", "1", "sh", "-c", script)
        skipped = self.start("submit", "-after", run.run_id(), "echo", "never")
        code, output = run.result()
        self.assertEqual((code, sorted(output.splitlines(True))), (3, [f"[{n}] i{n}\n" for n in (0, 1, 1, 2)]))
        run.reported("Retrying index 1, which failed on node")
        run.reported(r"\(Terminated: Exit Code: ")
        run.reported("failed with exit code 3: index 1 on node")
        self.assertEqual(self.start("job", "logs", f"{run.run_id()}[1]").result(), (0, "i1i1"))
        self.assertEqual(skipped.result(), (125, ""))

    def test_a_terminal_session(self) -> None:
        terminal, run_id = self.terminal("sh")
        terminal.until(r"\$ ")
        terminal.type("sh -c 'echo $TERM $((6 * 7)); exec sleep 600'\n")
        terminal.until("xterm 42")
        terminal.type("\x03")
        terminal.until(r"xterm 42(?s:.*)\$ ")
        terminal.type("exit 5\n")
        self.assertEqual(terminal.process.wait(DEADLINE), 5)
        self.assertEqual((self.outcome(run_id), terminal.is_raw()), ("failed", False))

    def test_a_terminal_that_goes_away_ends_its_run(self) -> None:
        first = self.occupy()
        soon = ("-env", "DROVER_TTY_TIMEOUT=5")
        killed, queued_id = self.terminal(*soon, *MOST_MEMORY, "sh")
        killed.process.kill()
        silent, silent_id = self.terminal(*soon, "sh")
        silent.until(r"\$ ")
        self.cancel(first)
        self.assertEqual(self.outcome(queued_id), "failed")
        self.assertEqual(self.agent.get(f"/v1/run/{silent_id}")["Status"], "running", "it is older than the other")
        silent.process.send_signal(signal.SIGSTOP)  # its connections stay open
        self.assertEqual(self.outcome(silent_id), "failed")
        for run_id in (queued_id, silent_id):
            self.assertIn("no terminal was connected", self.agent.cli("job", "logs", run_id).stderr)


class RestartedAgent(SubmitCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.agent = cls.enterClassContext(Agent())

    def test_output_and_terminals_survive(self) -> None:
        lines = 1_600_000  # more than one log file
        script = f"seq {lines}; echo before >&2; {UNTIL_GO}; echo between; echo after >&2"
        run = self.start("submit", "sh", "-c", script)
        terminal, terminal_id = self.terminal("-env", "DROVER_TTY_TIMEOUT=3", "sh")
        terminal.until(r"\$ ")
        terminal.type("word=kept; echo is $((6 * 7)); sleep 2; echo while $((3 + 4))\n")
        terminal.until("is 42")
        run.printed(f"\n{lines}\n")
        [alloc] = self.agent.allocs(run.run_id())
        self.assertEqual(len(self.agent.log_files(alloc["ID"], "main")), 2)
        self.agent.kill9()
        Path(self.agent.alloc_dir(alloc["ID"]), "alloc/go").touch()
        terminal.until("The connection is lost")
        time.sleep(6)  # longer than the terminal's timeout
        self.agent.start()
        code, output = run.result()
        self.assertEqual(code, 0)
        self.assertTrue(output == "".join(f"{n + 1}\n" for n in range(lines)) + "between\n", output[-100:])
        self.assertEqual(re.findall("(?m)^[^=].*", run.err.read_text()), ["before", "after"])

        terminal.until(r"while 7(?s:.*)\$ ")
        terminal.type("echo it is $word; exit\n")
        terminal.until("it is kept")
        self.assertEqual((terminal.process.wait(DEADLINE), self.outcome(terminal_id)), (0, "succeeded"))

    def test_an_image(self) -> None:
        (self.directory / "hello.sh").write_text('echo "$1"; ls /bin/busybox; df -m /dev/shm | grep -c " 1024 "')
        with ImageRegistry(password=False, tls=False) as registry:
            image = registry.push("app:1", busybox_image().extend(Entrypoint=["false"]))
            run = self.start("submit", "-image", image, "sh", "hello.sh", "${x}")
            self.assertEqual(run.result(), (0, "${x}\n/bin/busybox\n1\n"), run.err.read_text())
            run = self.start("submit", "-defaults", "slurm", "-image", image, "sh", "-c", "touch /tmp/a && ! touch /b")
            self.assertEqual(run.result(), (0, ""), run.err.read_text())


if __name__ == "__main__":
    unittest.main()
