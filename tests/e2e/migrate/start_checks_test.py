# SPDX-License-Identifier: Apache-2.0
"""The migration's checks name the tasks that Nomad runs but drover would not start, and the settings that help."""
import unittest
from pathlib import Path
from typing import Any

from moving_node import MovingNode, script
from dockerd import IMAGE, Dockerd, missing
from drover import job, task
from nomad_cluster import NomadCluster
from require import require

DOCKER = 'plugin "docker" {\nconfig {\nendpoint = "unix://%s"\ngc { image = false }\n}\n}'
ALLOW = 'allowed_modes { pid = ["host"] }'


def configured(of: Any, **config: Any) -> Any:
    return of | {"Config": of["Config"] | config}


class StartChecks(MovingNode):
    def check(self, *configs: str) -> Any:
        flags = [f"-config={path}" for path in configs or [self.node.config]]
        return self.api.drover("migrate", "check", "-snapshot", self.cluster.snapshot(), *flags, ok=False)

    def run_periodic(self, one: Any) -> None:
        self.api.run_job(job(one["Name"], [one], "batch") | {"Periodic": {"Spec": "0 0 29 2 *", "SpecType": "cron"}})

    def test_running_tasks(self) -> None:
        require(not missing(), str(missing()))
        docker = self.enterContext(Dockerd())
        self.use(NomadCluster(drivers="raw_exec,exec,docker", config=DOCKER % docker.socket))
        template = [{"EmbeddedTmpl": "MODE=host", "DestPath": "local/env", "Envvars": True}]
        tasks = [configured(script("monitor", driver="exec"), pid_mode="host"),
                 configured(script("container", driver="docker"), pid_mode="host", image=IMAGE, network_mode="none"),
                 configured(script("variable", driver="exec", Templates=template), pid_mode="${MODE}"),
                 script("plain", ": ${attr.kernel.name}")]
        for one in tasks:
            self.api.run_job(job(one["Name"], [one], Update={"MaxParallel": 2}))
        for one in tasks:
            self.wait_starts(one["Name"], 1)

        report, dry_run = self.check(), self.migrate("node", "-dry-run", ok=False)
        self.assertEqual((report.returncode, dry_run.returncode), (2, 1), (report, dry_run))
        for output in (report.stdout, dry_run.stderr):
            for name in ("monitor", "container"):
                self.assertRegex(output, f'task "{name}".* could not start.*pid in allowed_modes')
            self.assertNotIn('task "plain"', output)
        self.assertRegex(report.stdout, 'task "variable".* was not fully checked')
        self.assertRegex(dry_run.stderr, 'task "variable" could not start.*pid in allowed_modes')
        self.assertRegex(report.stdout, 'Job "variable".*in turn.*template_deadline')
        self.assertFalse(Path(self.node.drover_dir).exists())

        strict = Path(self.node.config).read_text()
        self.node.replace_config("gc { image = false }", "gc { image = false }\n" + ALLOW)
        self.node.add_config(f'plugin "exec" {{\nconfig {{\n{ALLOW}\n}}\n}}')
        other_kind = self.node.job_file(strict + '\nclient { node_class = "other" }\n', "other.hcl")
        report = self.check(self.node.config, other_kind)
        self.assertEqual(report.returncode, 0, report)
        self.assertNotIn("could not start", report.stdout)
        self.migrate("node", "-dry-run")
        no_runtime = self.node.job_file(f'plugin "exec" {{\nconfig {{\n{ALLOW}\nruntime = "gone"\n}}\n}}', "gone.hcl")
        self.assert_refused("gone is not installed", "node", "-dry-run", "-config", no_runtime)

        self.move_server()
        self.node.stop()
        self.assertRegex(self.migrate("node", "-config", no_runtime).stderr, "Warning: .*gone is not installed")
        self.start_drover()
        for name in ("monitor", "container"):
            self.restart(name)

    def test_jobs_without_allocations(self) -> None:
        self.use(NomadCluster(drivers="raw_exec"))
        refused: list[tuple[str, dict[str, Any], str]] = [
            ("raw_exec", {"command": "/bin/true", "work_dir": "here"}, "work_dir"),
            ("exec", {"command": "/bin/true", "cap_add": ["sys_admin"]}, "allow_caps"),
            ("java", {"jar_path": "local/app.jar", "ipc_mode": "host"}, "ipc in allowed_modes"),
            ("docker", {"image": "app", "volumes": ["/etc:/host"]}, "volumes.enabled"),
            ("oci", {"image": "app", "privileged": True}, "allow_privileged"),
            ("qemu", {"image_path": "/etc/passwd"}, "image_paths")]
        for driver, config, _ in refused:
            self.run_periodic(task(driver, driver) | {"Config": config, "Resources": {"MemoryMB": 256}})
        self.run_periodic(task("root", "exec", User="0"))
        self.run_periodic(configured(task("misspelt"), comand="x"))
        self.run_periodic(task("elsewhere", command="/opt/only/on/the/node"))
        self.run_periodic(task("third-party", "podman"))
        self.assertRegex(self.check().stdout, 'allow the driver "java" in client.options')
        report = self.check(self.node.job_file(
            'client { enabled = true }\nplugin "raw_exec" {\nconfig { enabled = true }\n}', "all.hcl")).stdout
        for name, _, setting in [*refused, ("root", {}, "user.denylist"), ("misspelt", {}, "comand")]:
            self.assertRegex(report.partition("\nRisks\n")[2], f'task "{name}".* could not start.*{setting}')
        self.assertRegex(report, 'task "third-party".* was not fully checked.*external plugin')
        self.assertNotIn("elsewhere", report)


if __name__ == "__main__":
    unittest.main(verbosity=2)
