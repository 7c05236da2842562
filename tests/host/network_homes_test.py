# SPDX-License-Identifier: Apache-2.0
"""Two teams with homes on an NFS server that squashes root, under autofs, and with accounts that only NSS knows."""
import json
import unittest
from typing import Any

from host_cluster import Cluster, install, shell_job
from host_image import NFS
from image_builder import busybox_image
from machine import Machine, wait
from network_homes import FILE_SERVER, PEOPLE, WORKER, add_team


class NetworkHomes(unittest.TestCase):
    def setUp(self) -> None:
        self.files, self.worker = self.enterContext(Machine(NFS)), self.enterContext(Machine(NFS))
        self.files.run(FILE_SERVER)
        install(self.worker)
        self.worker.run(WORKER.replace("SERVER", self.files.address))
        self.cluster = Cluster(self.worker, "-isolation baseline")
        image = self.worker.directory / "shell.image"
        image.write_bytes(busybox_image().archive("shell:1"))
        self.worker.copy(image.parent, "/root", image.name)
        self.worker.run("drover image import shell.image")
        self.tokens = {person: add_team(self.cluster, person) for person in PEOPLE}

    def submit(self, person: str, arguments: str) -> str:
        """Runs `drover submit` in the person's project."""
        uid, gid = PEOPLE[person][1].split(":")
        return self.worker.run(f"""
            install -d -o {uid} /tmp/{person}; cp -r ~/.config /tmp/{person}; chown -R {uid} /tmp/{person}
            setpriv --reuid={uid} --regid={gid} --clear-groups env -C /home/{person}/project HOME=/tmp/{person} \
                DROVER_TOKEN={self.tokens[person]} DROVER_NAMESPACE={person} \
                drover submit -memory 64 {arguments}""")

    def statuses(self, person: str, job: str) -> list[str]:
        return [one["ClientStatus"] for one in self.cluster.get(f"/v1/job/{job}/allocations?namespace={person}")]

    def faults(self) -> str:
        node: Any = self.cluster.get("/v1/node/" + self.cluster.get("/v1/nodes")[0]["ID"])
        return json.dumps({key: text for key, text in node["Attributes"].items() if ".unavailable." in key})

    def check_work(self, person: str, options: str) -> None:
        self.worker.run("! grep -q ' /home/lab ' /proc/mounts || umount /home/lab")
        script = f"echo $(whoami) $HOME $(pwd) | tee result /home/lab/{person}; id -Gn"
        self.assertRegex(self.submit(person, f"{options} -- sh -c '{script}'"),
                         rf"^{person} /home/{person} /home/{person}/project\n\w+ lab$")
        owners = self.files.run(f"cd /export; f='{person}/project/result lab/{person}'; stat -c %u:%g $f; rm $f")
        self.assertEqual(owners.split(), 2 * [PEOPLE[person][1]])
        self.assertEqual(self.submit(person, f"{options} -env PATH=/home/{person}/project/bin:/bin -- date"),
                         "own program")
        self.submit(person, f"{options} -output out -- ./train")
        self.assertEqual(self.files.run(f"cd /export/{person}/project; cat out; rm out"), "own program")

    def check_file_server_outage(self) -> None:
        script = "touch began; until test -e end; do ls >list; sleep 1; done"
        runs = [(person, self.submit(person, f"-detach {options} -- sh -c '{script}'"))
                for person, options in (("alice", ""), ("bob", "-image shell:1"))]
        bystander = self.cluster.run_job(shell_job("bystander", "sleep 3600"))
        self.files.wait_until("ls /export/{alice,bob}/project/began")
        alloc, = self.cluster.get(f"/v1/job/{runs[1][1]}/allocations?namespace=bob")
        self.assertEqual(self.cluster.cli("alloc", "exec", "-i=false", "-namespace=bob", alloc["ID"], "./train"),
                         "own program\n")

        self.files.run("systemctl stop nfs-server")
        wait("the fault", lambda: "/home: no response" in self.faults())
        self.worker.run("systemctl restart drover")
        self.cluster.run_job(shell_job("meanwhile", "sleep 3600"))
        queued = shell_job("queued", "sleep 3600", Volumes={"v": {"Name": "v", "Type": "host", "Source": "home"}})
        self.cluster.cli("job", "run", "-detach", "-json", "-", stdin=json.dumps({"Job": queued}))
        self.worker.wait_until("drover health | grep 'volume \"home\"'")
        self.assertEqual(self.statuses("default", "queued"), [])

        self.files.run("systemctl start nfs-server; touch /export/{alice,bob}/project/end")
        wait("the runs to continue", lambda: all(self.statuses(*run) == ["complete"] for run in runs))
        wait("the queued job", lambda: self.statuses("default", "queued") == ["running"])
        self.assertEqual(self.cluster.task_state(bystander)["Events"][-1]["Type"], "Started")

    def check_late_file_server(self) -> None:
        """No home is mounted while the server is down, as after a power cut."""
        def run_in(name: str, directory: str) -> Any:
            spec = shell_job(name, "sleep 3600", Volumes={"v": {"Name": "v", "Type": "host", "Source": "home"}},
                             ReschedulePolicy={"Attempts": 0, "Unlimited": False})
            spec["TaskGroups"][0]["RestartPolicy"] = {"Attempts": 0, "Mode": "fail"}
            task = spec["TaskGroups"][0]["Tasks"][0]
            task.update(User="bob", VolumeMounts=[{"Volume": "v", "Destination": "/home"}])
            task["Config"]["work_dir"] = directory
            return self.cluster.run_job(spec, "pending")

        self.files.run("systemctl stop nfs-server")
        run_in("early", "/home/bob/project")
        wait("the fault", lambda: "unavailable.home" in self.faults())
        self.files.run("systemctl start nfs-server")
        wait("the waiting task", lambda: self.statuses("default", "early") == ["running"])
        mistyped = run_in("mistyped", "/home/bbo")
        wait("the event", lambda: "Check the name" in str(self.cluster.task_state(mistyped)))
        wait("the failure", lambda: self.statuses("default", "mistyped") == ["failed"])
        self.assertEqual(self.faults(), "{}")

    def check_directory_outage(self) -> None:
        self.worker.run("cd /var/lib/extrausers; mv passwd saved; mkfifo passwd")
        spec = shell_job("waiting", "whoami; sleep 3600")
        spec["TaskGroups"][0]["Tasks"][0]["User"] = "bob"
        alloc = self.cluster.run_job(spec, "pending")
        self.cluster.run_job(shell_job("unaffected", "sleep 3600"))
        wait("the event", lambda: "user database: no response" in str(self.cluster.task_state(alloc)))
        self.worker.run("cd /var/lib/extrausers; mv saved passwd")
        wait("the task", lambda: self.cluster.log(alloc) == ["bob"])

    def test_teams_work_through_outages(self) -> None:
        self.assertEqual(self.worker.run("sysctl -n fs.inotify.max_user_instances"), "8192")
        for person in PEOPLE:
            for options in ("", "-image shell:1"):
                with self.subTest(person=person, options=options):
                    self.check_work(person, options)
        self.check_file_server_outage()
        self.check_directory_outage()

        self.worker.run("sync")
        self.worker.cut_power()
        self.worker.boot()
        wait("the missing disk", lambda: "at /srv/disk, found the root file system" in self.faults())
        self.worker.run("mount -o loop /root/disk /srv/disk")
        wait("both volumes", lambda: self.faults() == "{}")
        self.check_late_file_server()


if __name__ == "__main__":
    unittest.main(verbosity=2)
