# SPDX-License-Identifier: Apache-2.0
"""What has no counterpart in the comparison with Slurm: failures of drover's parts, the manual, and `submit`."""
import contextlib
import os
import re
import signal
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from batch_cluster import ACCOUNT
from drover import Agent, wait_for
from drover_cluster import DroverCluster
from image_builder import busybox_image

MANUAL = Path(__file__).resolve().parents[3] / "docs/start/coming-from-slurm.md"
TRAIN = "touch $SLURM_PROCID.${SLURM_RESTART_COUNT:-0}; until [ -e go ]; do sleep 0.1; done; echo done"


class ImpatientCluster(DroverCluster):
    server_config = 'server {\nmin_heartbeat_ttl = "2s"\nheartbeat_grace = "4s"\n}'


class Jobs(unittest.TestCase):
    cluster: DroverCluster

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(ImpatientCluster())

    def setUp(self) -> None:
        self.directory = self.cluster.directory(self.id())
        (self.directory / "train").write_text(TRAIN)

    def shell(self, script: str) -> str:
        return self.cluster.output("set -e\n" + script, self.directory, 90).strip()

    def wait_for_files(self, *names: str) -> None:
        wait_for(names, lambda: all((self.directory / name).exists() for name in names))

    def record(self, number: str) -> Any:
        return self.cluster.server.get(f"/v1/run/{number}?namespace={ACCOUNT}")

    def start_training(self) -> str:
        number = self.shell("sbatch --parsable -N2 -o log --wrap 'srun sh train; true'")
        self.wait_for_files("0.0", "1.0")
        return number

    def finish_training(self, number: str) -> None:
        self.shell(f"touch go; drover job wait {number}")
        self.assertEqual((self.directory / "log").read_text(), "done\ndone\n")

    def test_the_manual(self) -> None:
        script = re.findall(r"```sh\n(.*?)```", MANUAL.read_text(), re.S)[0]
        self.assertRegex(self.shell(script), r"trial 2 of trials\n(?s:.*)_3 +COMPLETED")
        with Agent(dev=True) as dev:
            output = self.shell(f"export DROVER_ADDR={dev.address} DROVER_NAMESPACE=default; rm trial-*\n{script}")
        self.assertIn("trial 2 of trials", output)

    def test_a_step_outlives_its_agents_and_a_disconnect(self) -> None:
        number = self.start_training()
        server, clients = self.cluster.server, list(self.cluster.clients.values())
        clients[0].kill9()
        wait_for("the disconnect", lambda: "disconnected" in {node["Status"] for node in server.get("/v1/nodes")})
        clients[1].kill9()
        server.stop(signal.SIGKILL)
        server.start(ready=False)
        for client in clients:
            client.start()
        self.finish_training(number)
        self.assertEqual([index["Attempts"] for index in self.record(number)["Indexes"]], [1, 1])

    def test_losing_the_second_node_requeues_the_whole_job(self) -> None:
        number = self.start_training()
        node = self.record(number)["Indexes"][1]["NodeName"]
        self.cluster.server.cli("node", "drain", "-enable", "-force", "-yes", node)
        wait_for("the requeue", lambda: self.shell(f"squeue -h -j {number} -o %T") == "PENDING")
        self.cluster.server.cli("node", "eligibility", "-enable", node)
        self.wait_for_files("0.1", "1.1")
        self.finish_training(number)

    def test_a_crash_of_either_node_requeues_the_whole_job(self) -> None:
        number = self.start_training()
        for attempt, rank in ((1, 1), (2, 0)):
            client = self.cluster.clients[self.record(number)["Indexes"][rank]["NodeName"]]
            client.kill9()
            for pid in client.processes():  # so that none records the end of another
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGSTOP)
            client.kill_the_rest()
            client.start()
            self.wait_for_files(f"0.{attempt}", f"1.{attempt}")
        self.finish_training(number)

    def test_a_gang_that_requeues_itself_gets_a_new_limit(self) -> None:
        script = '[ "$SLURM_RESTART_COUNT" ] || { sleep 2; srun -r1 -n1 scontrol requeue $SLURM_JOB_ID; }'
        limits = self.shell(f"sbatch -QW -N2 -t5 --wrap 'echo $DROVER_DEADLINE >>limits; {script}'; cat limits")
        first, second = map(int, limits.split())
        self.assertGreaterEqual(second, first + 2)

    def test_ranks_count_or_are_recorded_as_cancelled(self) -> None:
        script = "sh -c 'sleep $((DROVER_GANG_RANK * 6)); echo rank $DROVER_GANG_RANK'"
        self.assertIn("rank 1", self.shell(f"drover submit -name all -defaults slurm -nodes 2 -gpus 1 {script}"))
        self.assertRegex(self.shell("drover runs all"), r"GPU-node\d-\d +87% +100 MiB")
        self.assertIn("they were stopped", self.shell(f"drover submit -name led -nodes 2 {script.replace('6', '60')}"))
        self.assertRegex(self.shell("drover runs led"), r"= succeeded(?s:.*)1 succeeded, 1 cancelled")

    def test_srun_cancels_its_job_at_sigterm_or_a_closed_output(self) -> None:
        self.shell("""timeout 80 srun -J terminated sh train &
                      until [ -e 0.0 ]; do sleep 0.1; done; kill $!; wait
                      srun -J unread sh -c 'while echo line; do sleep 0.1; done' | head -1""")
        for name in ("terminated", "unread"):
            wait_for(name, lambda name=name: "CANCELLED" in self.shell(f"sacct -nX -o State --name {name}"))

    def test_piped_input_outlives_the_agents_and_the_server(self) -> None:
        script = """{ seq 200000; touch half; until [ -e on ]; do sleep 0.1; done; seq 200001 400000; } |
                    srun %s sh -c 'touch $0; cat; exit 3' %s >%s.copy || [ $? = 3 ]; seq 400000 | cmp - %s.copy"""
        number = self.start_training()
        with ThreadPoolExecutor() as pool:
            results = [pool.submit(self.shell, script % (options, name, name, name))
                       for name, options in (("own", ""), ("joined", f"--jobid {number} --overlap -N1 -n1"))]
            self.wait_for_files("own", "joined", "half")
            agents = [self.cluster.server, *self.cluster.clients.values()]
            for agent in agents:
                agent.stop(signal.SIGKILL)
            (self.directory / "on").touch()
            for agent in agents:
                agent.start(ready=False)
            for done in results:
                done.result()
        self.finish_training(number)

    def test_a_joined_terminal_ends_with_its_job(self) -> None:
        number = self.start_training()
        self.shell(f"""{{ echo 'tty >terminal'; until [ -e ended ]; do sleep 0.1; done; }} |
                           {{ srun --jobid {number} --pty bash || touch ended; }} &
                       until [ -s terminal ]; do sleep 0.1; done; scancel {number}; wait""")
        self.assertRegex((self.directory / "terminal").read_text(), "/dev/pts/")

    def test_a_job_in_an_image(self) -> None:
        archive = self.cluster.write("image.tar", "")
        archive.write_bytes(busybox_image().archive("busybox:1"))
        for client in self.cluster.clients.values():
            client.cli("image", "import", str(archive))
        options = f"--container-image=busybox:1 --container-mounts={self.cluster.home.parent}:/homes:ro"
        output = self.shell(f"""sbatch -QW -o log {options} --wrap 'ls /bin/busybox; ls -d /homes/alice'; cat log
                                echo piped | srun {options} cat""")
        self.assertEqual(output.splitlines()[-3:], ["/bin/busybox", "/homes/alice", "piped"])

    def test_submit_takes_a_whole_node_of_a_partition(self) -> None:
        self.shell("drover submit -name whole -exclusive -partition debug -gpus 1 true")
        self.assertEqual(self.shell("sacct -nPX --name whole -o NodeList,AllocCPUS,Timelimit"), "node2|16|00:30:00")
        self.assertRegex(self.shell("squeue -t all -n whole -o %all"), r"(?s)\bPARTITION\b.*\bdebug\b")

    def test_only_an_operator_extends_a_job_beyond_its_partition(self) -> None:
        number = self.shell("sbatch --parsable -H -p debug --wrap true")
        update = f"scontrol update job={number}"
        self.assertIn('partition "debug" allows at most 30m', self.shell(f"! {update} TimeLimit=60"))
        self.shell(f"DROVER_TOKEN={self.cluster.server.token} {update} TimeLimit=60")
        self.assertIn("it gets 1:00:00", self.shell(f"{update} TimeLimit=UNLIMITED"), "it is never shortened")
        self.assertRegex(self.shell(f"{update} Priority=20; drover runs {number}; scancel {number}"), "set time limit")

    def test_an_ignored_option_does_not_spoil_the_job_number(self) -> None:
        self.assertIn("warning", self.shell("sbatch -QW --mail-type=END --wrap true"))
        self.assertRegex(self.shell("sbatch -W --mail-type=END --wrap true 2>&1 | awk '{ print $NF }'"), r"\A\d+\Z")

    def test_a_memory_kill_on_the_second_node_fails_the_job(self) -> None:
        number = self.shell("sbatch --parsable -N2 --mem=64M --wrap 'srun -r1 -n1 tail /dev/zero | cat'")
        self.assertEqual(self.shell(f"drover job wait {number} >/dev/null 2>&1 || sacct -nPX -j {number} -o State"),
                         "OUT_OF_MEMORY")

    def test_a_request_that_fits_no_node_gets_a_warning_and_a_reason(self) -> None:
        for option, warning in (("-C typo", "typo"), ("-w node9", "node9"), ("-N9", "only 2 can hold it")):
            output = self.shell(f"sbatch --parsable {option} --wrap true")
            self.assertIn(warning, output)
            number = output.split()[-1]
            wait_for("the reason", lambda number=number: self.shell(f"squeue -h -j {number} -o %r") == "BadConstraints")
            self.shell(f"scancel {number}")

    def test_a_job_mounts_only_in_a_user_namespace_of_its_own(self) -> None:
        mount = "mount -t tmpfs none /tmp"
        self.assertEqual(self.shell(f"srun sh -c '! {mount} 2>/dev/null && unshare -Urm {mount} && echo yes'"), "yes")

    def test_an_update_keeps_the_job_file(self) -> None:
        number = self.shell("sbatch --parsable -H -t 5 --wrap true")
        source = self.shell(f"""scontrol update job={number} TimeLimit=+5 Priority=20
                                drover job inspect -hcl {number}; scancel {number}""")
        self.assertRegex(source, r'(?s)\n  priority = 20\n.*\n    max_run_duration = "10m0s"\n')

    def test_a_forwarded_port(self) -> None:
        self.shell("drover submit -port 8888 sh -c 'exec python3 -m http.server -b 127.0.0.1 $PORT' &\n"
                   "until curl -sfo copy 127.0.0.1:8888/train; do sleep 0.2; done; drover job cancel -mine; wait")
        self.assertEqual((self.directory / "copy").read_text(), TRAIN)


class HeldCluster(DroverCluster):
    server_config = 'server {\nheartbeat_grace = "1h"\nhold_feature_level = 4\n}'
    site_policy = ""


class HeldFeatureLevel(unittest.TestCase):
    def test_what_the_previous_release_did_still_works(self) -> None:
        with HeldCluster() as cluster:
            self.assertEqual(cluster.shell("echo piped | srun sh -c 'cat; exit 3'")[0], 3)
            self.assertIn("/dev/pts/", cluster.output("script -qec 'drover submit -tty tty' /dev/null < <(sleep 9)"))
            first, second = (cluster.output("sbatch --parsable -H -d singleton --wrap true").strip() for _ in "12")
            self.assertIn(first, cluster.output(f"squeue -h -j {second} -o %E"))


if __name__ == "__main__":
    unittest.main()
