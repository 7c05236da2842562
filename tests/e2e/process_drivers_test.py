# SPDX-License-Identifier: Apache-2.0
"""raw_exec and exec as a user meets them: the example jobs, and tasks that cannot or will not behave. Each test counts
processes, cgroups, mounts and namespaces before and after."""
import contextlib
import os
import signal
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "support"))
from drover import Agent, job, task, wait_for  # noqa: E402

EXAMPLES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "examples")
ONE_TRY = {"Attempts": 0, "Mode": "fail", "Interval": 6 * 10**10, "Delay": 10**9}
NO_RESCHEDULE = {"Attempts": 0, "Unlimited": False}
SECOND = 10**9


def namespaces(kinds=("mnt", "pid", "ipc", "net", "user")):
    found = set()
    for name in os.listdir("/proc"):
        for kind in kinds if name.isdigit() else ():
            try:
                found.add(os.readlink(f"/proc/{name}/ns/{kind}"))
            except OSError:
                pass
    return found


def memory_peak_mb(pid):
    with open(f"/proc/{pid}/status") as f:
        return next(int(line.split()[1]) for line in f if line.startswith("VmHWM:")) / 1024


class ProcessDrivers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        # What its name has means something in URIs and in lists of mounts.
        cls.agent = Agent(data_dir="a%2Fb:c", extra="""
plugin "exec" {
  config {
    denied_host_uids = "1"
  }
}
""")
        # A shim dies at its failpoint only when the file is there.
        cls.failpoint = os.path.join(cls.agent.dir, "failpoint")
        cls.agent.start(env={"DROVER_SHIM_FAILPOINT": f"cloned:{cls.failpoint}"})
        os.chmod(cls.agent.dir, 0o755)  # tasks of ordinary users have their working directory below it

    @classmethod
    def tearDownClass(cls):
        cls.agent.stop()
        cls.agent.destroy()

    def setUp(self):
        self.before = self.count()

    def tearDown(self):
        for known in self.agent.get("/v1/jobs"):
            self.agent.delete(f"/v1/job/{known['ID']}?purge=true")
        self.agent.put("/v1/system/gc")
        wait_for("nothing to be left", lambda: self.left() == {} or None, 60)

    def left(self):
        """What is there and was not before; namespaces of others may have gone meanwhile."""
        now, before = self.count(), dict(self.before, namespaces=[])
        now["namespaces"] = [one for one in now["namespaces"] if one not in self.before["namespaces"]]
        return {name: value for name, value in now.items() if value != before[name]}

    def count(self):
        """What tasks leave when they leave something; the agent's plugins and logd are there all the time."""
        tasks = os.path.join(self.agent.data_dir, "client", "tasks")
        return {
            "processes": len(self.agent.find_processes("drover-shim|sleep|/bin/sh")),
            "cgroups": [path for path in self.agent.cgroups() if "/t%2F" in path or "%2F" in path],
            "mounts": sorted(self.agent.mounts()),
            # Mount namespaces others make all the time.
            "namespaces": sorted(namespaces(("pid", "ipc"))),
            "tasks": sorted(n for n in os.listdir(tasks) if not n.startswith(".")) if os.path.isdir(tasks) else [],
            "bundles": sorted(os.listdir(os.path.join(tasks, ".exec")))
            if os.path.isdir(os.path.join(tasks, ".exec")) else [],
        }

    def events(self, job_id):
        states = [a["TaskStates"] or {} for a in self.agent.allocs(job_id)]
        return [event["DisplayMessage"] for state in states for t in state.values() for event in t["Events"]]

    def fails_with(self, job_id, text, **how):
        self.agent.run_job(job(job_id, [task(**how)], kind="batch", RestartPolicy=ONE_TRY,
                               ReschedulePolicy=NO_RESCHEDULE))
        self.agent.wait_status(job_id, "failed")
        self.assertIn(text, " | ".join(self.events(job_id)))

    def test_0_short_tasks_are_in_few_groups(self):
        """Drivers that try a container when they start leave no groups that each later task would pay for."""
        wait_for("java healthy", lambda: self.agent.driver_healthy(self.agent.get("/v1/nodes")[0], "java"))
        self.agent.run_job(job("few", [task()]))
        pid = self.agent.wait_processes("^/bin/sleep 3600", 1)[0]
        with open(f"/proc/{pid}/cgroup") as f:
            groups = f.read()
        self.agent.delete("/v1/job/few?purge=true")
        self.assertRegex(groups, rf"(memory|\A0:):/{self.agent.cgroup}")  # cgroup v2 has only one line
        self.assertNotRegex(groups, rf"(cpuset|pids)[\w,]*:/{self.agent.cgroup}")

    def test_examples_run(self):
        for name, job_id, says in (("exec", "exec-example", "hello from uid 65534, no /home here"),
                                   ("raw_exec", "raw-exec-example", "hello from nobody in ")):
            with self.subTest(example=name):
                self.agent.cli("job", "run", "-detach", os.path.join(EXAMPLES, f"{name}.nomad.hcl"))
                alloc = self.agent.wait_running(job_id, 1)[0]["ID"]
                wait_for("its output", lambda: says in self.agent.cli("alloc", "logs", alloc).stdout)
                self.agent.cli("job", "stop", "-detach", job_id)
                self.agent.wait_status(job_id, "complete")

    def test_commands_that_cannot_be_run(self):
        script = os.path.join(self.agent.dir, "plain")
        with open(script, "w") as f:
            f.write("#!/bin/sh\n")
        self.fails_with("notexec", f'command "{script}": is not executable (mode 06', command=script, args=())
        for driver in ("raw_exec", "exec"):
            self.fails_with(f"missing-{driver}", 'command "no-such": not found (looked in ', driver=driver,
                            command="no-such", args=())
            self.fails_with(f"outside-{driver}", "leads out of the task's directory", driver=driver,
                            command="../../../../bin/true", args=())
            self.fails_with(f"user-{driver}", '"no-such-user"', driver=driver,
                            User="no-such-user")
        self.fails_with("denied", "(denied_host_uids) refuses uid 1", driver="exec", User="daemon")
        self.fails_with("workdir", "/usr/nowhere", driver="exec",
                        Config={"command": "/bin/true", "work_dir": "/usr/nowhere"})

    def test_a_task_deaf_to_signals_is_killed_after_its_patience(self):
        for driver in ("raw_exec", "exec"):
            deaf = task(driver=driver, command="/bin/sh", KillTimeout=SECOND,
                        args=("-c", "trap '' INT TERM HUP; setsid sleep 3600 & sleep 3600; sleep 3600"))
            self.agent.run_job(job(f"deaf-{driver}", [deaf]))
            self.agent.wait_running(f"deaf-{driver}", 1)
            self.agent.delete(f"/v1/job/deaf-{driver}")
            self.agent.wait_status(f"deaf-{driver}", "complete")

    def test_a_task_with_too_much_memory_says_so(self):
        for driver in ("raw_exec", "exec"):
            limits = {} if driver == "exec" else {"enforce_limits": True}
            self.fails_with(f"oom-{driver}", 'Exit Code: 137, Signal: 9, Exit Message: "OOM Killed"', driver=driver,
                            Config={"command": "/usr/bin/tail", "args": ["/dev/zero"], **limits})

    def test_a_fork_bomb_is_held_and_stopped(self):
        # A shell exits when a fork is refused, so the task's own shell forks only once, before the bomb starts.
        bomb = "bomb() { bomb | bomb & }; bomb 2>/dev/null & exec sleep 3600"
        for driver in ("raw_exec", "exec"):
            self.agent.run_job(job(f"bomb-{driver}", [task(driver=driver, KillTimeout=SECOND, Config={
                "command": "/bin/sh", "args": ["-c", bomb], "pids_limit": 40})]))
            self.agent.wait_running(f"bomb-{driver}", 1)
            self.agent.delete(f"/v1/job/bomb-{driver}")
            self.agent.wait_status(f"bomb-{driver}", "complete")

    def shim(self):
        """The only one; not the process that starts it and goes."""
        found = [pid for pid in self.agent.find_processes("^drover-shim") if os.getpgid(pid) == pid]
        return found[0] if len(found) == 1 else None

    def test_a_task_whose_shim_is_killed_goes_on_and_ends(self):
        for driver in ("raw_exec", "exec"):
            self.agent.run_job(job(f"orphan-{driver}", [task(driver=driver, KillTimeout=SECOND)]))
            self.agent.wait_running(f"orphan-{driver}", 1)
            for _ in range(3):
                shim = wait_for("one shim", self.shim)
                os.kill(shim, signal.SIGKILL)
                wait_for("another shim", lambda old=shim: self.shim() not in (None, old))
            self.assertEqual(len(self.agent.wait_running(f"orphan-{driver}", 1)), 1)
            self.agent.delete(f"/v1/job/orphan-{driver}")
            self.agent.wait_status(f"orphan-{driver}", "complete")
            wait_for("no shim", lambda: not self.agent.find_processes("^drover-shim"))

    def test_a_gigabyte_in_one_line_takes_no_memory_and_a_closed_stdout_is_nothing(self):
        for driver in ("raw_exec", "exec"):
            job_id = f"longline-{driver}"
            self.agent.run_job(job(job_id, [task(
                driver=driver, command="/bin/sh", args=("-c", "head -c 1000000000 /dev/zero; exec >&- 2>&-; exit 5"),
                LogConfig={"MaxFiles": 2, "MaxFileSizeMB": 10})], kind="batch", RestartPolicy=ONE_TRY,
                ReschedulePolicy=NO_RESCHEDULE))
            alloc = self.agent.wait_status(job_id, "failed", seconds=120)[0]
            self.assertIn("Exit Code: 5", " | ".join(self.events(job_id)))
            logds = self.agent.find_processes("drover-logd")
            self.assertTrue(logds)
            for pid in logds + self.agent.find_processes("drover-driver-(raw_)?exec"):
                self.assertLess(memory_peak_mb(pid), 64, pid)

            def kept(alloc_id=alloc["ID"]):
                return sum(os.path.getsize(path) for path in self.agent.log_files(alloc_id, "t"))
            self.assertLess(kept(), 31 << 20)
            self.assertGreater(kept(), 1 << 20)

    def test_a_start_whose_shim_is_killed_says_so_and_is_tried_again(self):
        for driver in ("raw_exec", "exec"):
            open(self.failpoint, "w").close()
            self.agent.run_job(job(f"lost-{driver}", [task(driver=driver, KillTimeout=SECOND)], RestartPolicy={
                "Attempts": 1, "Mode": "fail", "Interval": 60 * SECOND, "Delay": SECOND}))
            self.agent.wait_running(f"lost-{driver}", 1)
            self.assertFalse(os.path.exists(self.failpoint))
            self.assertIn("the shim closed the connection", " | ".join(self.events(f"lost-{driver}")))
            alloc = self.agent.allocs(f"lost-{driver}")[0]
            self.assertEqual(alloc["TaskStates"]["t"]["Restarts"], 1)

    def test_namespaces_go_with_their_tasks(self):
        self.agent.run_job(job("spaces", [task(driver="exec", KillTimeout=SECOND)], count=5))
        self.agent.wait_running("spaces", 5)
        pids = self.agent.wait_processes("^/bin/sleep 3600", 5)
        spaces = {os.readlink(f"/proc/{pid}/ns/{kind}") for pid in pids for kind in ("mnt", "pid", "ipc")}
        self.assertEqual(len(spaces), 15, spaces)
        self.agent.delete("/v1/job/spaces")
        self.agent.wait_status("spaces", "complete", 5)
        wait_for("their namespaces gone", lambda: not namespaces() & spaces)


@contextlib.contextmanager
def tmpfs(path):
    os.mkdir(path)
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", path], check=True)
    try:
        yield path
    finally:
        subprocess.run(["umount", path], check=True)


class Volumes(unittest.TestCase):
    def test_mount_points_in_the_hosts_directories_with_a_user_namespace(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        os.chmod(folder, 0o755)
        os.mkdir(f"{folder}/content")
        agent = self.enterContext(Agent(f"""client {{\n host_volume "v" {{ path = "{folder}" }}\n}}
            plugin "exec" {{\n config {{ userns_host_ids = "100000-165535" }}\n}}"""))
        paths = ["/lib/drover-test", "/usr/share/drover-test/below", "/etc/drover-test/"]
        lister = task(driver="exec", VolumeMounts=[{"Volume": "v", "Destination": path} for path in paths],
                      Config={"command": "/bin/ls", "args": ["/etc/passwd", *(f"{path}/content" for path in paths)]})
        agent.run_job(job("j", [lister], "batch", Volumes={"v": {"Type": "host", "Source": "v"}},
                          RestartPolicy=ONE_TRY, ReschedulePolicy=NO_RESCHEDULE))
        [alloc] = wait_for("the end", lambda: [each for each in agent.allocs("j")
                                               if each["ClientStatus"] in ("complete", "failed")])
        self.assertEqual(alloc["ClientStatus"], "complete", alloc["TaskStates"]["t"]["Events"])

    def test_tasks_have_the_groups_host_volumes(self):
        with (tempfile.TemporaryDirectory(prefix="drover-volume-") as folder,
              tmpfs(os.path.join(folder, "below")) as below, Agent(extra=f"""
client {{
  host_volume "shared" {{
    path = "{folder}"
  }}
  host_volume "kept" {{
    path      = "{folder}"
    read_only = true
  }}
}}
""") as agent):
            os.chmod(folder, 0o777)
            volumes = {name: {"Name": name, "Type": "host", "Source": name, "ReadOnly": name == "kept"}
                       for name in ("shared", "kept")}
            mounts = [{"Volume": name, "Destination": f"/srv-{name}"} for name in volumes]
            # The host's read-only directories have no such mount points.
            mounts += [{"Volume": "kept", "Destination": path} for path in ("/lib/drover-test", "/etc/drover-test")]
            script = ("echo hi >/srv-shared/x; cmp /lib/drover-test/x /etc/drover-test/x && "
                      "cat /srv-kept/x; touch /srv-kept/y || echo read-only; "
                      "touch /srv-shared/below/a; touch /srv-kept/below/b || echo below too; exec sleep 3600")
            agent.run_job(job("volumes", [task(driver="exec", VolumeMounts=mounts, Config={
                "command": "/bin/sh", "args": ["-c", script]})], Volumes=volumes))
            alloc = agent.wait_running("volumes", 1)[0]["ID"]
            wait_for("its output", lambda: agent.cli("alloc", "logs", alloc).stdout == "hi\nread-only\nbelow too\n")
            self.assertEqual(sorted(os.listdir(folder)), ["below", "x"])
            self.assertEqual(os.listdir(below), ["a"])
            self.assertFalse(os.path.exists("/etc/drover-test"))
            agent.run_job(job("raw", [task(VolumeMounts=mounts)], Volumes=volumes, RestartPolicy=ONE_TRY,
                              ReschedulePolicy=NO_RESCHEDULE))
            events = agent.wait_status("raw", "failed")[0]["TaskStates"]["t"]["Events"]
            self.assertIn('volume_mount "shared": driver "raw_exec" does not support mounts',
                          " | ".join(event["DisplayMessage"] for event in events))


class ChrootEnv(unittest.TestCase):
    def test_the_clients_chroot_env_is_what_exec_tasks_see(self):
        shown = {path: path for path in ("/bin", "/lib", "/lib64", "/usr/bin", "/usr/lib")}
        lines = "\n".join(f'    "{path}" = "{path}"' for path in shown)
        with Agent(extra=f"""
client {{
  options = {{
    "user.denylist" = "somebody"
  }}
  chroot_env {{
{lines}
    "/etc/hostname" = "/opt/name"
  }}
}}
""") as agent:
            for writable in (False, True):
                job_id = f"chroot-{writable}".lower()
                agent.run_job(job(job_id, [task(driver="exec", User="root", Config={
                    "command": "/bin/sh", "readonly_rootfs": not writable,
                    "args": ["-c", "ls /; cat /opt/name; [ -e /etc/passwd ] || echo no passwd; echo x >/bin/drover-test && "
                             "echo wrote; exec sleep 3600"]})]))
                alloc = agent.wait_running(job_id, 1)[0]["ID"]

                def said(alloc_id=alloc, last="wrote" if writable else "no passwd"):
                    text = agent.cli("alloc", "logs", alloc_id).stdout
                    return text if last in text else None
                text = wait_for("its output", said)
                with open("/etc/hostname") as f:
                    self.assertIn(f.read().strip(), text.split())
                self.assertIn("no passwd", text)
                self.assertEqual(set(text.split()) & {"home", "var", "root"}, set())
                self.assertEqual("wrote" in text, writable)
                self.assertFalse(os.path.exists("/bin/drover-test"))
                agent.delete(f"/v1/job/{job_id}")
                agent.wait_status(job_id, "complete")


if __name__ == "__main__":
    unittest.main(verbosity=2)
