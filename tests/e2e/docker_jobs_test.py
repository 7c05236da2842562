#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What jobs ask of the docker driver, under a real agent with a real daemon and registry: where an image comes from
(registry with and without credentials, archive), how its arrival is shown, health checks, GPUs, and what a start that
fails leaves. Skipped where no dockerd can run, but not on CI.
"""
import contextlib
import os
import shutil
import signal
import socket
import sys
import time
import unittest
import urllib.parse

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "support"))
from docker_test import ONCE, Registry, docker_task, events, log_text, plugin, plugin_pid, run_to, wait_driver  # noqa: E402
from dockerd import IMAGE, Dockerd, Proxy, Relay, busybox_root, missing  # noqa: E402
from drover import BUILD, Agent, job, stat_fields, task, wait_for  # noqa: E402

DEVICES = os.path.join(BUILD, "lib", "drover", "test-plugins", "drover-device-mock")


class SlowLine(Relay):
    """A TCP port that passes everything on to another one, what comes back no faster than `rate` bytes a second."""

    def __init__(self, target, rate):
        self.target, self.rate = target, rate
        super().__init__(socket.create_server(("127.0.0.1", 0)))
        self.port = self.listener.getsockname()[1]

    def connect(self):
        return socket.create_connection(("127.0.0.1", self.target))

    def pump(self, source, target, there):
        while data := source.recv(16384):
            target.sendall(data)
            if there is None:
                time.sleep(len(data) / self.rate)


class DockerJobs(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.daemon = Dockerd(gpus=True).start()
        cls.proxy = cls.agent = cls.registry = None
        try:
            cls.registry = Registry(cls.daemon.dir)
            cls.open_registry = Registry(cls.daemon.dir, user=None)
            cls.proxy = Proxy(cls.daemon)
            cls.agent = Agent(extra=plugin(cls.proxy, """
    auth {
      helper = "of-nobody"
    }
    allow_runtimes = ["runc", "traced"]
    volumes {
      enabled = true
    }
    gc {
      image_delay = "0s"
    }""") + """
plugin "mock" {
  config {
    group {
      name = "h100"
      ids  = ["GPU-1", "GPU-2"]
      env  = { NVIDIA_VISIBLE_DEVICES = "GPU-1,GPU-2" }
    }
  }
}
""")
            folder = os.path.join(cls.agent.data_dir, "plugins")
            os.makedirs(folder)
            shutil.copy(DEVICES, folder)
            cls.agent.start()
            wait_driver(cls.agent, True)
        except BaseException:
            cls.tearDownClass()
            raise

    @classmethod
    def tearDownClass(cls):
        if cls.agent:
            cls.agent.destroy()
        if cls.registry:
            cls.registry.stop()
            cls.open_registry.stop()
        if cls.proxy:
            cls.proxy.close()
        cls.daemon.destroy()

    def setUp(self):
        self.volumes_before = self.volumes()

    def tearDown(self):
        self.proxy.hold = None
        for known in self.agent.get("/v1/jobs"):
            self.agent.delete(f"/v1/job/{known['ID']}?purge=true")
        self.agent.put("/v1/system/gc")
        wait_for("no container left", lambda: self.daemon.containers() == [])

    def volumes(self):
        return sorted(v["Name"] for v in self.daemon.volumes())

    def remove_volume(self, name: str) -> None:
        """The daemon releases a container's volumes after it stops listing the container."""
        unused = "/volumes?filters=" + urllib.parse.quote('{"dangling":["true"]}')
        wait_for(f"volume {name} unused",
                 lambda: any(v["Name"] == name for v in self.daemon.api("GET", unused)["Volumes"] or []))
        self.daemon.api("DELETE", f"/volumes/{name}")

    def inspect(self, job_id):
        alloc = self.agent.wait_running(job_id, 1)[0]["ID"]
        return self.daemon.api("GET", f"/containers/t-{alloc}/json")

    def test_nomad_on_the_same_daemon_is_reported(self) -> None:
        foreign = self.daemon.api("POST", "/containers/create", {
            "Image": IMAGE, "Cmd": ["/bin/true"], "Labels": {"com.hashicorp.nomad.alloc_id": "of-nomad"}})["Id"]
        try:
            self.agent.cli("plugin", "restart", "docker")  # it checks at its first task, then once a minute
            self.agent.run_job(job("reaped", [docker_task(args=["-c", "sleep 3600"])], **ONCE))
            self.daemon.api("DELETE", f"/containers/{self.inspect('reaped')['Id']}?force=1")
            [alloc] = self.agent.wait_status("reaped", "failed")
            self.assertRegex(" ".join(events(self.agent, alloc["ID"])), "removed from outside.*dangling_containers")
            wait_for("the warning", lambda: "Nomad uses this Docker daemon" in self.agent.log())
        finally:
            self.daemon.api("DELETE", f"/containers/{foreign}")

    # -- images --------------------------------------------------------------------------------------------------------

    def test_auth_soft_fail(self):
        tagged, _ = self.open_registry.push(self.daemon, "open/app:1")
        got = run_to(self.agent, "hard", "failed", image=tagged, force_pull=True)
        self.assertTrue(any("docker-credential-of-nobody" in e for e in got), got)
        got = run_to(self.agent, "soft", "complete", image=tagged, force_pull=True, auth_soft_fail=True)
        anonymous = f"No credentials for {self.open_registry.host}, pulling anonymously: "
        self.assertTrue(any(anonymous in e for e in got), got)
        # What the registry itself refuses stays refused.
        closed, _ = self.registry.push(self.daemon, "closed/app:1")
        got = run_to(self.agent, "refused", "failed", image=closed, force_pull=True, auth_soft_fail=True)
        self.assertTrue(any("no basic auth credentials" in e for e in got), got)

    def test_an_image_from_an_archive(self):
        self.daemon.api("POST", f"/images/{IMAGE}/tag?repo=from/archive&tag=1")
        archive = os.path.join(self.agent.dir, "app.tar")
        with open(archive, "wb") as f:
            f.write(self.daemon.api("GET", "/images/from/archive:1/get"))
        self.daemon.api("DELETE", "/images/from/archive:1")
        before = self.daemon.images()
        copy = task("copy", "raw_exec", "/bin/cp", [archive, "${NOMAD_ALLOC_DIR}/data/app.tar"],
                    Lifecycle={"Hook": "prestart", "Sidecar": False})
        loaded = docker_task(image="from/archive:1", load="../alloc/data/app.tar", args=["-c", "echo loaded"])
        self.agent.run_job(job("load", [copy, loaded], kind="batch", **ONCE))
        alloc = self.agent.wait_status("load", "complete", seconds=60)[0]["ID"]
        self.assertEqual(log_text(self.agent, alloc), "loaded\n")
        self.agent.delete("/v1/job/load?purge=true")
        self.agent.put("/v1/system/gc")
        wait_for("the image goes with its last task", lambda: self.daemon.images() == before)
        # An archive that holds another image, and one that is none.
        other = docker_task(image="not/in-there:1", load="../alloc/data/app.tar")
        self.agent.run_job(job("other", [copy, other], kind="batch", **ONCE))
        alloc = self.agent.wait_status("other", "failed", seconds=60)[0]["ID"]
        self.assertIn("load ../alloc/data/app.tar: ", " | ".join(events(self.agent, alloc)))
        self.assertIn("not/in-there:1", " | ".join(events(self.agent, alloc)))
        # The daemon says so when it has read a little of it; the rest it never takes.
        with open(archive, "wb") as f:
            f.write(os.urandom(1 << 20) * 30)
        self.agent.run_job(job("broken", [copy, loaded], kind="batch", **ONCE))
        alloc = self.agent.wait_status("broken", "failed", seconds=60)[0]["ID"]
        self.assertRegex(" | ".join(events(self.agent, alloc)), r"load ../alloc/data/app.tar: .*(tar|header|EOF|format)")

    def test_images_that_lost_their_name_go_too(self):
        def ids():
            return sorted(image["Id"] for image in self.daemon.api("GET", "/images/json"))
        before = ids()
        for release in ("one", "two"):
            self.daemon.api("POST", "/images/create?fromSrc=-&repo=local/app&tag=1",
                            busybox_root({"release": release.encode() + b"\n"}), {"Content-Type": "application/x-tar"})
            name, _ = self.open_registry.push(self.daemon, "moving/app:latest", source="local/app:1")
            self.daemon.api("DELETE", "/images/local/app:1")
            task_ = docker_task(image=name, auth_soft_fail=True, args=["-c", "cat /release; exec sleep 3600"])
            self.agent.run_job(job(release, [task_]))
            alloc = self.agent.wait_running(release, 1, 60)[0]["ID"]
            wait_for("its release", lambda: log_text(self.agent, alloc) == release + "\n")
        self.assertEqual(len(ids()), len(before) + 2)
        for release in ("one", "two"):
            self.agent.delete(f"/v1/job/{release}?purge=true")
        self.agent.put("/v1/system/gc")
        wait_for("both images gone", lambda: ids() == before)

    def test_the_arrival_of_an_image_is_shown(self):
        # Random bytes, so that a layer stays as large as it is; 12 s on the line, with an event after 10.
        name = "big/app:1"
        root = os.urandom(12 << 20)
        self.daemon.api("POST", "/images/create?fromSrc=-&repo=local/big&tag=1", busybox_root({"blob": root}),
                        {"Content-Type": "application/x-tar"})
        tagged, _ = self.open_registry.push(self.daemon, name, source="local/big:1")
        self.daemon.api("DELETE", "/images/local/big:1")
        line = SlowLine(self.open_registry.port, 1 << 20)
        self.addCleanup(line.close)
        image = tagged.replace(str(self.open_registry.port), str(line.port))
        # An impatient search for starts that were cut off: this one is under way.
        gc = """
    gc {
      dangling_containers {
        period         = "1s"
        creation_grace = "2s"
      }
    }"""
        with Agent(extra=plugin(self.daemon, gc)) as agent:
            wait_driver(agent, True)
            run_to(agent, "arrive", "complete", image=image)
            shown = agent.cli("alloc", "status", agent.allocs("arrive")[0]["ID"]).stdout
            agent.delete("/v1/job/arrive?purge=true")
            agent.put("/v1/system/gc")
            wait_for("no container left", lambda: self.daemon.containers() == [])
        self.assertIn("Downloading image", shown)
        self.assertRegex(shown, rf"Pulling image {image}: \d+ of 1[0-9] MiB in \d+ layers")
        self.assertRegex(shown, rf"Image {image} pulled in [1-9]\d(\.\d+)?s")

    def test_a_task_that_is_stopped_while_its_image_arrives_ends_at_once(self):
        self.daemon.api("POST", "/images/create?fromSrc=-&repo=local/huge&tag=1",
                        busybox_root({"blob": os.urandom(20 << 20)}), {"Content-Type": "application/x-tar"})
        tagged, _ = self.open_registry.push(self.daemon, "huge/app:1", source="local/huge:1")
        self.daemon.api("DELETE", "/images/local/huge:1")
        line = SlowLine(self.open_registry.port, 1 << 20)
        self.addCleanup(line.close)
        image = tagged.replace(str(self.open_registry.port), str(line.port))
        # Two that wait for one pull: it ends with the last of them.
        for name in ("first", "second"):
            self.agent.run_job(job(name, [docker_task(image=image, auth_soft_fail=True)]))
        allocs = [wait_for("an allocation", lambda: self.agent.allocs(name))[0]["ID"] for name in ("first", "second")]

        def shown():
            return str([self.agent.get(f"/v1/allocation/{alloc}").get("TaskStates") for alloc in allocs])
        wait_for("the pull", lambda: "Waiting for another task's pull" in shown())
        for name in ("first", "second"):
            self.agent.delete(f"/v1/job/{name}")
        for name in ("first", "second"):
            self.agent.wait_status(name, "complete")
        self.assertNotIn(image, self.daemon.images(), "they ended before the 20 s that their image takes")
        self.assertNotIn("Driver Failure", shown())
        self.assertEqual(self.daemon.containers(), [])
        run_to(self.agent, "third", "complete", image=tagged, auth_soft_fail=True)  # the daemon has given it up, too
        for name in ("first", "second", "third"):
            self.agent.delete(f"/v1/job/{name}?purge=true")
        wait_for("the image removed before the next test lists images", lambda: tagged not in self.daemon.images())

    # -- what a container is made of -----------------------------------------------------------------------------------

    def test_healthchecks_can_be_disabled(self):
        check = urllib.parse.quote("HEALTHCHECK --interval=1s CMD /bin/true")
        self.daemon.api("POST", f"/images/create?fromSrc=-&repo=with/check&tag=1&changes={check}", busybox_root(),
                        {"Content-Type": "application/x-tar"})
        for job_id, more in (("checked", {}), ("unchecked", {"healthchecks": [{"disable": True}]})):
            self.agent.run_job(job(job_id, [docker_task(image="with/check:1", args=["-c", "exec sleep 3600"], **more)]))
        wait_for("a healthy container", lambda: self.inspect("checked")["State"]["Health"]["Status"] == "healthy")
        self.assertNotIn("Health", self.inspect("unchecked")["State"])
        self.daemon.api("DELETE", "/images/with/check:1?force=1")

    def test_gpus_are_requested_of_the_daemon(self):
        asks = docker_task(args=["-c", "echo $NVIDIA_VISIBLE_DEVICES"])
        asks["Resources"] = {"CPU": 1, "MemoryMB": 16, "Devices": [{"Name": "gpu", "Count": 2}]}
        self.agent.run_job(job("gpu", [asks], kind="batch", **ONCE))
        alloc = self.agent.wait_status("gpu", "complete", seconds=60)[0]["ID"]
        body = self.proxy.bodies(b"/containers/create")[-1]
        self.assertEqual(body["HostConfig"]["DeviceRequests"], [
            {"Driver": "nvidia", "DeviceIDs": ["GPU-1", "GPU-2"], "Capabilities": [["gpu"]]}])
        self.assertEqual(self.daemon.given_gpus(), ["GPU-1,GPU-2"])
        self.assertEqual(log_text(self.agent, alloc), "GPU-1,GPU-2\n")

    def test_a_runtime_that_the_agent_allows(self):
        run_to(self.agent, "traced", "complete", runtime="traced")
        with open(os.path.join(self.daemon.toolkit, "traced")) as f:
            self.assertIn(" create ", f.read())

    def test_an_oom_kill_is_reported_if_the_daemon_hears_of_the_exit_first(self) -> None:
        """A containerd shim that gets no CPU finds both events waiting, and sends them in either order."""
        count = 10
        greedy = docker_task(args=["-c", "trap 'exec tail /dev/zero' USR1; echo ready; while :; do sleep 0.2; done"])
        greedy["Resources"] = {"CPU": 1, "MemoryMB": 16}
        self.agent.run_job(job("greedy", [greedy], kind="batch", count=count, **ONCE))
        allocs = [alloc["ID"] for alloc in self.agent.wait_running("greedy", count)]
        wait_for("the signal handlers", lambda: all(log_text(self.agent, alloc) for alloc in allocs))
        pids = [self.daemon.api("GET", f"/containers/t-{alloc}/json")["State"]["Pid"] for alloc in allocs]
        with contextlib.ExitStack() as paused:
            for pid in pids:
                shim = int(stat_fields(pid)[1])
                os.kill(shim, signal.SIGSTOP)
                paused.callback(os.kill, shim, signal.SIGCONT)
                os.kill(pid, signal.SIGUSR1)
            wait_for("the kills", lambda: all(stat_fields(pid)[0] == "Z" for pid in pids))
        ended = self.agent.wait_status("greedy", "failed", count)
        self.assertEqual([event["Details"]["oom_killed"] for alloc in ended
                          for event in alloc["TaskStates"]["t"]["Events"] if event["Type"] == "Terminated"],
                         ["true"] * count)

    # -- what a failed start leaves ------------------------------------------------------------------------------------

    def test_volumes_of_a_failed_start_are_removed(self):
        def mounts(*names):
            return [{"type": "volume", "target": f"/{n}", "source": n} for n in names]
        self.agent.run_job(job("user", [docker_task(args=["-c", "exec sleep 3600"], mount=mounts("used"))]))
        self.agent.wait_running("user", 1)
        before = self.volumes()
        self.assertIn("used", before)
        got = run_to(self.agent, "bad", "failed", command="/no/such/program", mount=mounts("used", "fresh"))
        self.assertTrue(any("/no/such/program" in e for e in got), got)
        self.assertEqual(self.volumes(), before)
        # Those of a start that succeeded stay, also when the task fails.
        run_to(self.agent, "good", "complete", mount=mounts("fresh"))
        self.agent.delete("/v1/job/good?purge=true")
        self.agent.delete("/v1/job/user?purge=true")
        self.agent.put("/v1/system/gc")
        wait_for("no container", lambda: self.daemon.containers() == [])
        self.assertEqual(self.volumes(), sorted(before + ["fresh"]))
        for name in ("used", "fresh"):
            self.remove_volume(name)

    def test_a_plugin_that_is_killed_during_a_start_leaves_nothing(self):
        before = self.volumes()
        self.proxy.held.clear()
        self.proxy.hold = b"/start HTTP"
        held = docker_task(args=["-c", "echo ran; exec sleep 3600"],
                           mount=[{"type": "volume", "target": "/v", "source": "half"}])
        self.agent.run_job(job("half", [held], RestartPolicy={"Attempts": 3, "Interval": 60 * 10**9, "Delay": 10**8,
                                                              "Mode": "fail"}))
        self.assertTrue(self.proxy.held.wait(30), "no start was asked for")
        self.assertIn("half", self.volumes())
        os.kill(plugin_pid(self.agent), signal.SIGKILL)
        self.proxy.hold = None
        alloc = self.agent.wait_running("half", 1, 60)[0]["ID"]
        wait_for("its line", lambda: log_text(self.agent, alloc) == "ran\n")
        self.assertEqual(len(self.daemon.containers()), 1)
        self.agent.delete("/v1/job/half?purge=true")
        self.agent.put("/v1/system/gc")
        wait_for("no container", lambda: self.daemon.containers() == [])
        self.remove_volume("half")
        # And when nobody starts it again.
        self.proxy.held.clear()
        self.proxy.hold = b"/start HTTP"
        held["Config"]["mount"][0]["source"] = "gone"
        self.agent.run_job(job("gone", [held, task("sibling", args=["3604"])], **ONCE))
        self.assertTrue(self.proxy.held.wait(30), "no start was asked for")
        self.agent.wait_processes("^/bin/sleep 3604", 1)
        self.agent.delete("/v1/job/gone?purge=true")
        wait_for("the client stops the allocation", lambda: not self.agent.find_processes("^/bin/sleep 3604"))
        os.kill(plugin_pid(self.agent), signal.SIGKILL)
        self.proxy.hold = None
        wait_for("no container", lambda: self.daemon.containers() == [], 60)
        wait_for("no volume", lambda: self.volumes() == before)


if __name__ == "__main__":
    reason = missing() or (None if shutil.which("docker-registry") else "needs docker-registry (Debian)")
    if reason:
        print(f"skipped: {reason}")
        sys.exit(77)
    unittest.main(verbosity=2)
