# SPDX-License-Identifier: Apache-2.0
"""What a task sees: its files, environment and logs."""
import json
import os
import subprocess
from pathlib import Path

from scenario import TARGET, Scenario, jobspec

# Keeps Nomad's chroot small.
CHROOT = {"/etc/passwd": "/etc/passwd", "/usr/bin/busybox": "/bin/sh"}
CNI_PLUGIN = """#!/bin/sh
[ "$CNI_COMMAND" != ADD ] || echo "$CNI_ARGS" >"${0%/*}/../cni-args"
echo '{"cniVersion":"0.4.0","supportedVersions":["0.4.0"],"interfaces":[{"name":"eth0","sandbox":"'$CNI_NETNS'"}],
       "ips":[{"version":"4","address":"192.0.2.2/24","interface":0}]}'
"""


def template(destination: str, data: str, more: str = "") -> str:
    return f'template {{\n destination = "{destination}"\n data = {json.dumps(data)}\n {more}\n}}\n'


class Tasks(Scenario):
    @classmethod
    def tearDownClass(cls) -> None:
        if TARGET == "nomad":  # which leaves this directory mounted
            subprocess.run(["umount", "--quiet", "/run/netns"], check=False)

    def configure(self, config: str) -> str:
        cni = Path(self.agent.dir, "cni")
        cni.mkdir()
        (cni / "recorder").write_text(CNI_PLUGIN)
        (cni / "recorder").chmod(0o755)
        (cni / "record.conflist").write_text(
            json.dumps({"cniVersion": "0.4.0", "name": "record", "plugins": [{"type": "recorder"}]}))
        chroot = "".join(f'"{source}" = "{target}"\n' for source, target in CHROOT.items())
        more = f'cni_path = "{cni}"\ncni_config_dir = "{cni}"\nchroot_env {{\n{chroot}}}\n'
        return config.replace('= "raw_exec"', '= "raw_exec,exec"').replace("options = {", more + "options = {")

    def test_exec_sees_its_task_directory_and_extends_path(self) -> None:
        self.cli("var", "put", "nomad/jobs/web", "v=one")
        script = '#!/bin/sh\ncase $PATH in /opt/x/bin:*/usr/bin*) echo path;; esac\n' \
                 'show() { read v </app.conf; echo $v; }; trap show HUP; show; while :; do sleep 0.1; done\n'
        task = template("usr/local/bin/app.sh", script, 'perms = "755"') + 'env { PATH = "/opt/x/bin:${PATH}" }\n'
        task += template("app.conf", '{{ with nomadVar "nomad/jobs/web" }}{{ .v }}{{ end }}\n',
                         'change_mode = "signal"\nchange_signal = "SIGHUP"\nsplay = "1ms"\n'
                         'wait {\nmin = "1ms"\nmax = "1ms"\n}')
        self.submit(jobspec("web", "exec /usr/local/bin/app.sh", task=task).replace("raw_exec", "exec"))
        alloc = self.wait_alloc("web")
        self.wait_log(alloc, "path\none\n")
        self.cli("var", "put", "-force", "nomad/jobs/web", "v=two")
        self.wait_log(alloc, "path\none\ntwo\n")

    def test_late_variables_and_empty_logs(self) -> None:
        network = 'network {\n mode = "cni/record"\n cni { args = { D = "${NOMAD_ALLOC_DIR}" } }\n}'
        task = 'identity { env = true }\nenv { NOMAD_ADDR = "${NOMAD_UNIX_ADDR}" }\n'
        task += template("local/number", '{{ parseJSON "12345678901234567890" | toJSON }}')
        self.submit(jobspec("once", "echo $NOMAD_ADDR; cat local/number", kind="batch", group=network, task=task))
        alloc = self.wait_alloc("once", "complete")
        directory = os.path.join(self.agent.data_dir, "alloc", alloc)
        self.wait_log(alloc, f"unix://{directory}/t/secrets/api.sock\n12345678901234567000")
        self.assertIn(f"D={directory}", Path(self.agent.dir, "cni-args").read_text().strip().split(";"))
        self.assertEqual(self.agent.get(f"/v1/client/fs/stat/{alloc}?path=alloc/logs/t.stderr.0")["Size"], 0)
