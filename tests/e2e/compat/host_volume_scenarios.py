# SPDX-License-Identifier: Apache-2.0
"""Dynamic host volumes."""
import json
import os
from pathlib import Path

from scenario import Scenario, jobspec

STICKY = 'volume "v" {\n type = "host"\n source = "data"\n sticky = true\n}'


class HostVolumes(Scenario):
    def test_sticky_volume_from_creation_to_deletion(self) -> None:
        volume = self.agent.put("/v1/volume/host/create", {"Volume": {"Name": "data", "PluginID": "mkdir"}})["Volume"]
        self.assertTrue(os.path.isdir(volume["HostPath"]))
        listed = {"data": {"ID": volume["ID"], "Name": "data", "Path": volume["HostPath"], "ReadOnly": False}}
        self.wait_equal(lambda: self.agent.get(f"/v1/node/{volume['NodeID']}")["HostVolumes"], listed)
        self.assertEqual(self.agent.get("/v1/nodes")[0]["HostVolumes"], listed)

        self.submit(jobspec("db", group=STICKY))
        first = self.wait_alloc("db")
        self.agent.put(f"/v1/allocation/{first}/stop")
        self.wait_alloc("db", "complete")
        second = self.wait_alloc("db")
        self.assertEqual([claim["AllocID"] for claim in self.agent.get("/v1/volumes/claims")], [second])

        self.cli("volume", "delete", "-type=host", volume["ID"], code=1, error="in use")
        self.cli("job", "stop", "-purge", "db")
        self.cli("volume", "delete", "-type=host", volume["ID"])
        self.assertFalse(os.path.exists(volume["HostPath"]))
        self.assertEqual(self.agent.status("GET", f"/v1/volume/host/{volume['ID']}"), 404)

        example = Path(self.agent.dir, "volume.json")
        self.cli("volume", "init", "-json", "-type=host", str(example))
        spec = json.loads(example.read_text()) | {"id": "", "name": "logs", "plugin_id": "mkdir",
                                                  "parameters": [{"mode": "0750"}]}
        self.cli("volume", "create", "-detach", "-", stdin=json.dumps(spec))
        self.assertEqual([one["Name"] for one in self.agent.get("/v1/volumes?type=host")], ["logs"])
        self.cli("volume", "init", "-json", "-type=csi", f"{example}.csi")
        self.cli("volume", "create", f"{example}.csi", code=1, error="Error creating volume")  # no such plugin runs
