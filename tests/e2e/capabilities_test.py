# SPDX-License-Identifier: Apache-2.0
"""What a driver says that it can do, through the whole product, with the mock driver, which says what it is told to: no
signals, no exec, no log collection, a chroot, unveiled paths, users made for tasks."""
import os
import shutil
import signal
import stat
import subprocess
import sys
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "support"))
from drover import BUILD, Agent, job, wait_for  # noqa: E402

MOCK = os.path.join(BUILD, "lib", "drover", "test-plugins", "drover-driver-mock")


def mock_task(**config):
    return {"Name": "t", "Driver": "mock_driver", "Config": dict({"run_for": "1h"}, **config),
            "Resources": {"CPU": 1, "MemoryMB": 16}}


class Capabilities(unittest.TestCase):
    def setUp(self):
        self.agent = Agent()
        folder = os.path.join(self.agent.data_dir, "plugins")
        os.makedirs(folder)
        shutil.copy(MOCK, folder)

    def tearDown(self):
        self.agent.stop()
        self.agent.destroy()

    def start(self, capabilities, client=""):
        with open(self.agent.config) as f:
            text = f.read()
        with open(self.agent.config, "w") as f:
            f.write(text.replace("  gc_max_allocs =", f"  {client}\n  gc_max_allocs =") + f"""
plugin "drover-driver-mock" {{
  config {{
    capabilities {{
      {capabilities}
    }}
  }}
}}
""")
        self.agent.start()
        wait_for("the mock driver", lambda: self.agent.driver_healthy(self.agent.get("/v1/nodes")[0], "mock_driver"))

    def run_one(self, **config):
        self.agent.run_job(job("j", [mock_task(**config)]))
        return self.agent.wait_running("j", 1)[0]["ID"]

    def end(self, alloc):
        """Purges the job: nothing of the allocation is left."""
        self.agent.delete("/v1/job/j?purge=true")
        wait_for("collected", lambda: not os.path.exists(self.agent.alloc_dir(alloc)))
        self.assertEqual([m for m in self.agent.mounts() if alloc in m], [])

    def test_no_signals(self):
        self.start("send_signals = false")
        alloc = self.run_one()
        done = self.agent.cli("alloc", "signal", "-s", "SIGUSR1", alloc, ok=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn('driver "mock_driver" does not support signals', done.stderr)
        self.assertEqual(self.agent.get("/v1/allocation/" + alloc)["ClientStatus"], "running")
        self.agent.cli("alloc", "restart", alloc)  # has no need of them
        wait_for("restarted", lambda: self.agent.get("/v1/allocation/" + alloc)["TaskStates"]["t"]["Restarts"] == 1)
        self.agent.wait_running("j", 1)
        self.agent.cli("alloc", "stop", "-detach", alloc)
        wait_for("stopped", lambda: self.agent.get("/v1/allocation/" + alloc)["ClientStatus"] == "complete")

    def test_no_exec(self):
        self.start("exec = false")
        alloc = self.run_one(exec_command=[{"stdout_string": "it ran"}])
        done = self.agent.cli("alloc", "exec", alloc, "date", ok=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn('driver "mock_driver" does not support exec', done.stderr)
        self.assertNotIn("it ran", done.stdout)

    def test_no_log_collection(self):
        self.start("disable_log_collection = true")
        alloc = self.run_one(stdout_string="to the driver's own place\n")
        self.assertEqual(os.listdir(os.path.join(self.agent.alloc_dir(alloc), "alloc", "logs")), [])
        self.assertNotIn(alloc, " ".join(os.listdir(os.path.join(self.agent.data_dir, "client", "fifos"))))
        self.assertEqual(self.agent.cli("alloc", "logs", alloc, ok=False).stdout, "")
        # Its end and its restart wait for no log.
        self.agent.cli("alloc", "restart", alloc)
        wait_for("restarted", lambda: self.agent.get("/v1/allocation/" + alloc)["TaskStates"]["t"]["Restarts"] == 1)
        self.assertNotIn("log not drained", self.agent.log())
        self.assertNotIn("log streams not removed", self.agent.log())

    def in_chroot(self, alloc, script):
        done = subprocess.run(["chroot", os.path.join(self.agent.alloc_dir(alloc), "t"), "/bin/sh", "-c", script],
                              capture_output=True, text=True)
        return done.returncode, done.stdout + done.stderr

    def test_chroot_hides_the_agents_files(self):
        shown = f'"{self.agent.config}" = "/agent.hcl"\n"{self.agent.data_dir}/server" = "/server"'
        self.start('fs_isolation = "chroot"', f"chroot_env {{\n{shown}\n}}")
        alloc = self.run_one()
        root = os.path.join(self.agent.alloc_dir(alloc), "t")
        self.assertEqual((os.path.getsize(root + "/agent.hcl"), os.listdir(root + "/server")), (0, []))
        self.end(alloc)

    def test_chroot(self):
        self.start('fs_isolation = "chroot"')
        alloc = self.run_one()
        env = "test -d /usr/bin && test -d /local && test -d /secrets && echo x > /alloc/data/x && echo y > /tmp/y"
        self.assertEqual(self.in_chroot(alloc, env), (0, ""))
        with open(os.path.join(self.agent.alloc_dir(alloc), "alloc", "data", "x")) as f:
            self.assertEqual(f.read(), "x\n")
        code, text = self.in_chroot(alloc, "echo spoilt > /etc/hostname")
        self.assertNotEqual(code, 0)
        self.assertIn("Read-only file system", text)
        mounts = [m for m in self.agent.mounts() if alloc in m]
        self.assertIn(os.path.join(self.agent.alloc_dir(alloc), "t", "usr"), mounts)
        # The API shows the task's own files, not this machine's.
        names = self.agent.get(f"/v1/client/fs/ls/{alloc}?path=/t")
        self.assertIn("local", [n["Name"] for n in names])
        done = self.agent.cli("alloc", "fs", alloc, "t/etc/passwd", ok=False)
        self.assertEqual(done.returncode, 1)

        # Neither an agent's death nor the task's makes a second mount or takes one away.
        self.agent.kill9()
        self.agent.start()
        self.agent.wait_running("j", 1)
        self.agent.cli("alloc", "restart", alloc)
        wait_for("restarted", lambda: self.agent.get("/v1/allocation/" + alloc)["TaskStates"]["t"]["Restarts"] == 1)
        self.agent.wait_running("j", 1)
        self.assertEqual([m for m in self.agent.mounts() if alloc in m], mounts)
        self.assertEqual(self.in_chroot(alloc, env)[0], 0)
        # Nor does an agent that dies in between leave one.
        self.agent.kill9()
        self.agent.start()
        self.end(alloc)
        self.assertTrue(os.path.exists("/usr/bin/env"))

    def test_chroot_env(self):
        self.start('fs_isolation = "chroot"', 'chroot_env {\n "/usr/bin/env" = "/bin/env"\n "/no/such" = "/x"\n }')
        alloc = self.run_one()
        root = os.path.join(self.agent.alloc_dir(alloc), "t")
        self.assertTrue(os.access(os.path.join(root, "bin", "env"), os.X_OK))
        self.assertEqual(sorted(os.listdir(root)), ["alloc", "bin", "local", "secrets", "tmp"])
        self.end(alloc)

    def test_a_chroot_env_that_is_refused(self):
        self.start('fs_isolation = "chroot"', 'chroot_env {\n "/" = "/host"\n }')
        self.agent.run_job(job("j", [mock_task()], RestartPolicy={"Attempts": 0, "Mode": "fail"},
                               ReschedulePolicy={"Attempts": 0, "Unlimited": False}))
        alloc = self.agent.wait_status("j", "failed")[0]["ID"]
        events = self.agent.get("/v1/allocation/" + alloc)["TaskStates"]["t"]["Events"]
        self.assertTrue(any("contains the allocation directories" in e["DisplayMessage"] for e in events), events)

    def test_unveiled_paths_and_a_user_made_for_the_task(self):
        self.start('fs_isolation = "unveil"\n dynamic_workload_users = true',
                   "users {\n dynamic_user_min = 81000\n dynamic_user_max = 81001\n }")
        alloc = self.run_one()
        view = os.path.join(self.agent.data_dir, "alloc_mounts", alloc + "-t")
        found = os.stat(view)
        self.assertIn(found.st_uid, (81000, 81001))
        self.assertEqual(stat.S_IMODE(found.st_mode), 0o710)
        self.assertEqual(sorted(os.listdir(view)), ["alloc", "local", "secrets"])

        def as_user(script, uid):
            return subprocess.run(["setpriv", f"--reuid={uid}", f"--regid={uid}", "--clear-groups", "/bin/sh", "-c",
                                   script], capture_output=True, text=True, cwd="/")
        os.chmod(self.agent.dir, 0o711)
        mine = as_user(f"echo 1 > {view}/secrets/s && echo 2 > {view}/local/l && echo 3 > {view}/alloc/data/d", found.st_uid)
        self.assertEqual((mine.returncode, mine.stderr), (0, ""))
        self.assertNotEqual(as_user(f"ls {view}/local", 81002).returncode, 0)
        for name, path in (("s", "t/secrets"), ("l", "t/local"), ("d", "alloc/data")):
            self.assertTrue(os.path.exists(os.path.join(self.agent.alloc_dir(alloc), path, name)), path)

        self.agent.process.send_signal(signal.SIGKILL)
        self.agent.process.wait()
        self.agent.start()
        self.agent.wait_running("j", 1)
        self.end(alloc)
        self.assertFalse(os.path.exists(view))

    def test_a_task_that_is_not_recovered_is_lost_and_started_anew(self):
        self.start("exec = true")
        alloc = self.run_one(rpc=[{"name": "RecoverTask", "error": "my notes are gone", "times": 1}])
        plugin = self.agent.find_processes(r"drover-driver-mock")[0]
        os.kill(plugin, signal.SIGKILL)

        def events():
            state = self.agent.get("/v1/allocation/" + alloc)["TaskStates"]["t"]
            return state["State"] == "running" and {e["Type"]: e["DisplayMessage"] for e in state["Events"]}
        found = wait_for("started anew", lambda: (e := events()) and "Restarting" in e and e, 60)
        self.assertIn("my notes are gone", found["Failed Restoring Task"])


if __name__ == "__main__":
    unittest.main()
