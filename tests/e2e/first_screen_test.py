# SPDX-License-Identifier: Apache-2.0
"""A newcomer's terminal: the first tutorial, the page about Compose, and ordinary mistakes."""
import contextlib
import os
import re
import shlex
import tempfile
import unittest
import urllib.request
from pathlib import Path

from drover import DROVER, Agent, job, task, wait_for
from image_builder import file, nginx_image, redis_image
from image_registry import ImageRegistry
from network import from_hosts
from recommended_cluster import RecommendedCluster
from require import SOURCE
from terminal import Terminal

TUTORIAL = Path(SOURCE, "docs/start/first-job.md").read_text()
COMPOSE = Path(SOURCE, "docs/start/coming-from-compose.md").read_text()
COUNT_VISITS = '#!/bin/sh\necho\nredis-cli -h "$REDIS_HOST" incr visits\n'


def blocks(page: str, language: str) -> list[str]:
    return re.findall(rf"(?ms)^```{language}\n(.*?)^```", page)


def fetch(address: str) -> str:
    with urllib.request.urlopen(f"http://{address}", timeout=30) as response:
        return str(response.read().decode())


EXAMPLE = blocks(TUTORIAL, "hcl")[0]


class DevelopmentAgent(unittest.TestCase):
    agent: Agent

    @classmethod
    def setUpClass(cls) -> None:
        stack = contextlib.ExitStack()
        cls.addClassCleanup(stack.close)
        registry = stack.enter_context(ImageRegistry(password=False))
        registry.mirror()
        registry.push("library/nginx:1.28", nginx_image())
        registry.push("library/redis:7", redis_image())
        registry.push("example/shop:1.4", redis_image().extend(
            file("www/index.html", "shop"), file("www/cgi-bin/visits", COUNT_VISITS, mode=0o755),
            Cmd=["httpd", "-f", "-p", "8000", "-h", "/www"], Volumes={}))
        cls.agent = stack.enter_context(Agent('name = "laptop"', dev=True, env=registry.env))
        wait_for("the driver", lambda: Agent.driver_healthy(cls.agent.get("/v1/nodes")[0], "oci"))

    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def type(self, command: str) -> Terminal:
        """Runs a command line at 80 columns. Its last line of output is its exit code."""
        env = {"PATH": f"{os.path.dirname(DROVER)}:{os.environ['PATH']}", "DROVER_ADDR": self.agent.address,
               "NO_COLOR": "1"}
        script = f'{command}\necho "exit code $?."\nread -r line'
        return Terminal(self, ["sh", "-c", script], env, self.folder, columns=80)

    def screen(self, command: str, code: int = 0) -> str:
        """Returns the command's output, with one space between words."""
        end = self.type(command).until(r"(?s)(.*)exit code (\d+)\.")
        self.assertEqual(int(end[2]), code, end[1])
        return " ".join(end[1].split())

    def save_example(self, name: str, old: str, new: str) -> str:
        self.assertIn(old, EXAMPLE)
        (self.folder / name).write_text(EXAMPLE.replace(old, new).replace('"example"', f'"{name}"'))
        self.addCleanup(self.agent.cli, "job", "stop", "-purge", "-detach", name, ok=False)
        return name

    def test_the_tutorial(self) -> None:
        self.screen("drover job init")
        self.assertEqual((self.folder / "example.nomad.hcl").read_text(), EXAMPLE)
        self.assertIn(f"`{EXAMPLE}`", Path(SOURCE, "app/ui/src/pages/submit.jsx").read_text())
        self.assertEqual(self.screen("drover job validate example.nomad.hcl"), "Job validation successful")
        address = re.findall(r"example is healthy at (\S+) on laptop$", self.screen("drover job run example.nomad.hcl"))
        self.assertEqual(fetch(address[0]), "hello from nginx\n")
        shown = [self.screen(line) for block in blocks(TUTORIAL, "sh") for line in block.splitlines()]
        for text, part in zip(shown, ("example service running 1/1", f"It runs at {address[0]} on laptop", "GET / HTTP",
                                      "nginx.conf", "on laptop, at ")):
            self.assertIn(part, text)
        self.assertIn("= laptop", self.screen("drover status laptop"))

    def test_an_application_from_compose_keeps_its_data(self) -> None:
        (self.folder / "compose.yaml").write_text(blocks(COMPOSE, "yaml")[0])
        self.assertIn("is a Compose file", self.screen("drover job run compose.yaml", 1))
        for name, text in zip(("shop-data.hcl", "shop.nomad.hcl"), blocks(COMPOSE, "hcl"), strict=True):
            (self.folder / name).write_text(text)
        create, run, last_line = (line.removeprefix("$ ") for line in blocks(COMPOSE, "console")[0].splitlines())
        self.screen(create)
        self.assertIn("available: shop-data",
                      self.screen("sed s/shop-data/typo/ shop.nomad.hcl | drover job validate -"))
        for visits in "12":
            self.assertRegex(self.screen(run), f"{last_line}$")
            self.assertEqual(fetch("127.0.0.1:8080/cgi-bin/visits").strip(), visits)
            self.assertIn("shop is stopped.", self.screen("drover job stop shop"))

    def test_a_broken_service_shows_its_cause_at_once(self) -> None:
        for name, old, new, cause in (
                ("tag", "1.28", "9.99", "nginx:9.99"),
                ("path", '"/"', '"/health"', "404"),
                ("memory", "128 #", "9000000 #", "not enough memory"),
                ("killed", 'ports = ["http"]', 'ports = ["http"]\nargs = ["tail", "/dev/zero"]', "raise memory"),
                ("variable", "      resources", 'template {\ndestination = "local/a"\n'
                 'data = "{{ nomadVar \\"nomad/jobs/variable\\" }}"\n}\nresources', None)):
            with self.subTest(name):
                terminal = self.type(f"drover job run {self.save_example(name, old, new)}")
                terminal.until(r"\s+".join((cause or "Missing: nomad.var").split()))
                terminal.until("Ctrl-C stops watching")
                if cause:
                    wait_for("the list", lambda: re.search(rf"{name} service (?!running)\w+ \d/1 .*{cause}",
                                                           self.screen("drover job status")))

    def test_mistakes_in_the_file_are_refused_with_their_line(self) -> None:
        path = self.save_example("ports", 'ports = ["http"]', 'ports = ["8080:80"]')
        for command, code in (("validate", 1), ("plan", 255), ("run", 1)):
            self.assertRegex(self.screen(f"drover job {command} {path}", code), r"ports:32,.* static = 8080 to = 80")
        self.assertIn("no task publishes port",
                      self.screen(f"drover job validate {self.save_example('closed', 'ports = [', 'args = [')}"))
        self.assertIn('device "gpu"', self.screen(f"drover job run {self.save_example('gpu', 'cpu  ', 'gpu')}", 1))
        self.screen("drover job init && drover job run -output example.nomad.hcl >api && drover job validate api")

    def test_logs_have_both_streams_and_a_tail(self) -> None:
        script = "seq 200000; echo problem >&2; while [ ! -e $NOMAD_ALLOC_DIR/go ]; do sleep 0.1; done; echo later"
        spec = job("nightly", [task(command="/bin/sh", args=("-c", script))], "batch")
        self.agent.run_job(spec | {"Periodic": {"Specs": ["0 0 1 1 *"], "Enabled": True}})
        self.assertIn("job periodic force nightly", self.screen("drover job logs nightly", 1))
        self.agent.cli("job", "periodic", "force", "nightly")
        wait_for("the output", lambda: self.screen("drover logs -n 2 nightly").endswith("199999 200000 problem"))
        terminal = self.type("drover job logs -f -n 1 nightly 2>/dev/null")
        terminal.until(r"^200000\s+")
        child = self.agent.get("/v1/jobs?prefix=nightly/")[0]["ID"]
        self.agent.cli("exec", "-i=false", child, "sh", "-c", "touch $NOMAD_ALLOC_DIR/go", ok=False)
        terminal.until(r"^later\s+exit code 0")

    def test_a_runs_name_means_its_latest_run(self) -> None:
        for name, command in (("trial", "false"), ("trial", "echo second"), ("trials", "true")):
            self.agent.cli("submit", "-name", name, "--", *shlex.split(command), ok=False)
        self.assertRegex(self.screen("drover logs trial"), r'Using trial-\w+, your latest run named "trial" second$')
        self.assertIn("third", self.screen("drover submit -after trial -- echo third"))
        self.assertRegex(self.screen("drover job status trial"), r"trial-\w+: succeeded")
        self.assertRegex(self.screen("drover runs trial"), "Command = echo second .*Run Time = ")
        self.assertIn("give the ID of one", self.screen("drover job stop -purge trial", 1))
        self.assertNotIn("trial", self.screen("drover health | grep -v ^info"))


class NewCluster(unittest.TestCase):
    def test_the_tutorial_runs_without_docker(self) -> None:
        cluster = self.enterContext(RecommendedCluster(servers=1, clients=0))
        registry = self.enterContext(ImageRegistry(password=False, tls=False))
        registry.push("library/nginx:1.28", nginx_image())
        server = cluster.servers[0]
        (server.machine.root / "etc/containers").mkdir()
        (server.machine.root / "etc/containers/registries.conf").write_text(
            f'[[registry]]\nprefix = "docker.io"\nlocation = "{from_hosts(registry.host)}"\n'
            "insecure = true\n")
        server.add_config('client { options = { "driver.allowlist" = "oci,docker" } }')
        cluster.init("-client -isolation baseline")
        server.cli("job", "init")
        server.cli("job", "run", "example.nomad.hcl")
        service = server.get("/v1/service/example")[0]
        self.assertEqual(fetch(f"{service['Address']}:{service['Port']}"), "hello from nginx\n")
        server.machine.ok("sed -i s/oci/docker/ example.nomad.hcl")
        server.cli("job", "run", "-detach", "example.nomad.hcl")
        wait_for("the advice", lambda: 'docker_driver = "oci"' in server.cli("job", "status", "example").stdout)
        server.cli("job", "stop", "example")


if __name__ == "__main__":
    unittest.main()
