#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Updates pull their image before the old task stops. Uses a real registry and dockerd, and both image drivers."""
import contextlib
import unittest
import urllib.request
from typing import Any

from dockerd import Dockerd, missing
from drover import Agent, job, task, wait_for
from image_builder import busybox_image, file
from image_registry import AUTH, ImageRegistry
from ports import free_ports
from require import require

Json = dict[str, Any]


class ImageUpdates(unittest.TestCase):
    registry: ImageRegistry
    daemon: Dockerd
    agent: Agent

    @classmethod
    def setUpClass(cls) -> None:
        require(not missing(), str(missing()))
        stack = contextlib.ExitStack()
        cls.addClassCleanup(stack.close)
        cls.registry = stack.enter_context(ImageRegistry())
        cls.daemon = Dockerd()
        stack.callback(cls.daemon.destroy)
        cls.daemon.start(image=False)
        cls.agent = stack.enter_context(cls.new_agent("first"))

    @classmethod
    def new_agent(cls, name: str, **options: Any) -> Agent:
        return Agent(f"""name = "{name}"
            plugin "docker" {{
              config {{
                endpoint = "unix://{cls.daemon.socket}"
                gc {{ image_delay = "0s" }}
              }}
            }}""", env=cls.registry.env, **options)

    def begin(self, name: str, driver: str, kind: str = "service", auth: Json = AUTH, **more: Any) -> None:
        """Deploys version 1 of a web server on a static port. Its page is the image's tag."""
        self.name, self.port = name, free_ports(1)[0]
        for tag in "12":
            self.registry.push(f"{name}:{tag}", busybox_image().extend(file("www/index.html", tag), file(name)))
        config = {"image": f"{self.registry.host}/{name}:${{NOMAD_META_tag}}", "auth": [auth], "network_mode": "host",
                  "command": "httpd", "args": ["-f", "-p", f"127.0.0.1:{self.port}", "-h", "/www"]}
        self.job = job(name, [task(driver=driver, Config=config, KillSignal="SIGKILL", **more)], kind,
                       Networks=[{"ReservedPorts": [{"Label": "http", "Value": self.port}]}],
                       Update={"MaxParallel": 1, "MinHealthyTime": 1, "AutoRevert": True})
        self.addCleanup(self.agent.delete, f"/v1/job/{name}")
        wait_for(driver, lambda: any(Agent.driver_healthy(node, driver) for node in self.agent.get("/v1/nodes")))
        self.submit("1")
        self.old = self.agent.wait_running(name, 1)[0]["ID"]
        self.deployment(0, "successful")
        self.wait_page("1")

    def submit(self, tag: str) -> None:
        self.agent.run_job(self.job | {"Meta": {"tag": tag}})

    def deployment(self, version: int, status: str) -> str:
        found = wait_for(f"deployment {version}", lambda: [
            one for one in self.agent.get(f"/v1/job/{self.name}/deployments")
            if one["JobVersion"] == version and one["Status"] != "running"])[0]
        self.assertEqual(found["Status"], status, found["StatusDescription"])
        return str(found["StatusDescription"])

    def wait_page(self, text: str) -> None:
        url = f"http://127.0.0.1:{self.port}/"
        wait_for(f"page {text}", lambda: urllib.request.urlopen(url, timeout=10).read().decode() == text)

    def events(self, alloc: str) -> str:
        events = self.agent.get(f"/v1/allocation/{alloc}")["TaskStates"]["t"]["Events"]
        return "\n".join(f"{event['Type']}: {event['DisplayMessage']}" for event in events)

    def assert_old_task_serves(self, event: str) -> None:
        wait_for(f"the event {event!r}", lambda: event in self.events(self.old))
        self.assertEqual([(alloc["ID"], alloc["DesiredStatus"], alloc["TaskStates"]["t"]["Restarts"])
                          for alloc in self.agent.allocs(self.name)], [(self.old, "run", 0)])
        self.wait_page("1")

    def assert_updated_without_a_download(self, version: int) -> Json:
        self.deployment(version, "successful")
        self.wait_page("2")
        new: Json = next(alloc for alloc in self.agent.allocs(self.name) if alloc["ID"] != self.old)
        self.assertNotIn("Downloading", self.events(new["ID"]))
        return new

    def assert_update_defers_the_pull(self, reason: str) -> None:
        self.submit("2")
        self.deployment(1, "successful")
        self.wait_page("2")
        self.assertRegex(self.events(self.old), f'"t" is pulled only when it starts: .*{reason}')

    def test_a_failed_pull_reverts_and_a_good_one_precedes_the_stop(self) -> None:
        for driver in "docker", "oci":
            with self.subTest(driver):
                self.begin(f"web-{driver}", driver)
                self.submit("typo")
                self.assertRegex(self.deployment(1, "failed"),
                                 'Failed to pull an image on node first: task "t": '
                                 '.*:typo.*drover_prefetch.* rolling back')
                self.deployment(2, "successful")
                self.assert_old_task_serves("This task keeps running, because the pull on node first failed: ")
                self.submit("2")
                self.assert_updated_without_a_download(3)
                self.assertRegex(self.events(self.old), "(?s)failed: .*Downloading.*Killing")

    def test_a_system_job_outlasts_a_registry_outage_and_an_agent_crash(self) -> None:
        self.agent.put("/v1/var/nomad/jobs/outage", {"Items": AUTH})
        template = 'PASSWORD={{ with nomadVar "nomad/jobs/outage" }}{{ .password }}{{ end }}'
        self.begin("outage", "oci", "system", {"username": "${secret.login.username}", "password": "${PASSWORD}"},
                   Secrets=[{"Name": "login", "Provider": "nomad", "Path": "nomad/jobs/outage"}],
                   Templates=[{"DestPath": "${NOMAD_SECRETS_DIR}/env", "Envvars": True, "EmbeddedTmpl": template}])
        self.registry.stop()
        try:
            self.submit("2")
            self.assert_old_task_serves("failed and will be retried")
            self.agent.kill9()
        finally:
            self.registry.start()
        self.agent.start()
        self.assert_updated_without_a_download(1)

    def test_credentials_from_a_new_template_defer_the_pull(self) -> None:
        self.begin("late", "oci")
        server = self.job["TaskGroups"][0]["Tasks"][0]
        server["Templates"] = [{"DestPath": "secrets/env", "Envvars": True, "EmbeddedTmpl": f"P={AUTH['password']}"}]
        server["Config"]["auth"] = [AUTH | {"password": "${P}"}]
        self.assert_update_defers_the_pull("only known when the task starts")

    def test_a_new_template_overrides_a_placeholder(self) -> None:
        self.begin("placeholder", "oci", Env={"TAG": "unset"})
        server = self.job["TaskGroups"][0]["Tasks"][0]
        server["Templates"] = [{"DestPath": "local/env", "Envvars": True, "EmbeddedTmpl": "TAG=2"}]
        server["Config"]["image"] = f"{self.registry.host}/placeholder:${{TAG}}"
        self.assert_update_defers_the_pull("a template may change")

    def test_an_expired_secret_defers_the_pull(self) -> None:
        for driver in "docker", "oci":
            with self.subTest(driver):
                path = f"nomad/jobs/expired-{driver}"
                self.agent.put(f"/v1/var/{path}", {"Items": {"password": "outdated"}})
                self.begin(f"expired-{driver}", driver, Secrets=[{"Name": "login", "Provider": "nomad", "Path": path}])
                self.agent.put(f"/v1/var/{path}", {"Items": AUTH})
                config = self.job["TaskGroups"][0]["Tasks"][0]["Config"]
                config["auth"] = [AUTH | {"password": "${secret.login.password}"}]
                self.assert_update_defers_the_pull("may have expired")

    def test_a_sibling_loads_the_image(self) -> None:
        self.begin("loaded", "docker")
        image, archive = f"{self.registry.host}/loaded:local", self.registry.dir / "image.tar"
        archive.write_bytes(busybox_image().extend(file("www/index.html", "2")).archive(image))
        tasks = self.job["TaskGroups"][0]["Tasks"]
        tasks[0]["Config"]["image"] = image
        tasks[0]["Lifecycle"] = {"Hook": "poststart", "Sidecar": True}
        tasks += [task("copy", command="/usr/bin/install", Lifecycle={"Hook": "prestart"},
                       args=["-D", str(archive), "${NOMAD_ALLOC_DIR}/../loader/local/image.tar"]),
                  task("loader", "docker", KillSignal="SIGKILL")]
        tasks[-1]["Config"] |= {"image": image, "load": "image.tar", "network_mode": "host"}
        self.assert_update_defers_the_pull('task "loader" may load it')

    def test_meta_opts_out(self) -> None:
        self.begin("built", "oci")
        self.job["TaskGroups"][0]["Meta"] = {"drover_prefetch": "false"}
        self.assert_update_defers_the_pull("drover_prefetch is false")
        self.assertEqual(self.events(self.old).count("Downloading"), 1)

    def test_the_replacement_lands_on_another_node(self) -> None:
        self.begin("moving", "oci")
        with self.new_agent("second", server=False, servers=[f"127.0.0.1:{self.agent.rpc}"]):
            self.job["Constraints"] = [{"LTarget": "${node.unique.name}", "Operand": "=", "RTarget": "second"}]
            self.submit("typo")
            self.assertIn("on node second", self.deployment(1, "failed"))
            self.assert_old_task_serves("the pull on node second failed")
            self.submit("2")
            new = self.assert_updated_without_a_download(3)
            self.assertEqual(new["NodeName"], "second")
        self.agent.put(f"/v1/node/{new['NodeID']}/purge")

    def test_changing_docker_driver_affects_only_new_allocations(self) -> None:
        def restart_with(plugin: str) -> None:
            self.agent.stop()
            self.agent.flags = ["-config", self.agent.job_file(f'client {{ docker_driver = "{plugin}" }}', "more.hcl")]
            self.agent.start()

        def containers() -> int:
            return sum("flip" in one["Image"] or self.old in one["Names"][0] for one in self.daemon.containers())

        self.begin("flip", "docker")
        restart_with("oci")
        self.assert_old_task_serves("Started")
        self.assertEqual(containers(), 1)
        self.submit("2")
        self.old = self.assert_updated_without_a_download(1)["ID"]
        self.assertEqual(containers(), 0)

        restart_with("docker")
        self.job["Priority"] = 60  # an in-place update sends the allocation again
        self.submit("2")
        self.deployment(2, "successful")
        self.assertEqual(self.agent.cli("alloc", "exec", self.old, "cat", "/www/index.html", stdin="").stdout, "2")
        self.assertEqual(containers(), 0)


if __name__ == "__main__":
    unittest.main()
