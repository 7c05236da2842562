# SPDX-License-Identifier: Apache-2.0
"""Runs the Ray, MPI and torchrun examples with the real programs, on the CPUs of two clients."""
import unittest

from drover import wait_for
from framework_cluster import EXAMPLES, NAMESPACE, PATIENCE, FrameworkTest


class GangFrameworks(FrameworkTest):
    def run_example(self, name: str, text: str) -> str:
        """Returns the job's output, after it has succeeded and freed its resources."""
        self.register(text, gpus=2)
        try:
            wait_for(f"{name} ends", lambda: self.get(f"/v1/job/{name}")["Status"] == "dead", PATIENCE, every=0.5)
            wait_for("all members stop", lambda: all(alloc["ClientStatus"] in ("complete", "failed")
                                                     for alloc in self.get(f"/v1/job/{name}/allocations")), every=0.5)
        finally:
            print(self.logs(name), self.logs(name, "-stderr"))
        self.assertEqual(len(self.get(f"/v1/job/{name}/allocations")), 2)
        self.assertEqual(self.get(f"/v1/run/{name}")["Status"], "succeeded")
        return str(self.logs(name))

    def test_torchrun(self) -> None:
        output = self.run_example("training", (EXAMPLES / "gpu/training.nomad.hcl").read_text())
        self.assertEqual([output.count(f"on client-{number}: the sum is 10") for number in (1, 2)], [2, 2])

    def test_mpi(self) -> None:
        output = self.run_example("mpi", (EXAMPLES / "gpu/mpi.nomad.hcl").read_text())
        self.assertIn("processes ran on client-1 client-1 client-2 client-2\n", output)

    def test_ray(self) -> None:
        self.server.cli("var", "put", f"-namespace={NAMESPACE}", "nomad/jobs/ray", "token=-", stdin="0123abcd\n")
        # Even with usage statistics off, Ray calls cloud metadata services and its own. A proxy keeps that local.
        before, env, after = (EXAMPLES / "gpu/ray.nomad.hcl").read_text().partition("env {\n")
        self.assertTrue(env)
        proxies = "".join(f'{scheme}_proxy = "http://127.0.0.1:1"\n' for scheme in ("http", "https"))
        self.assertIn("tasks ran on client-1 client-2\n", self.run_example("ray", before + env + proxies + after))


if __name__ == "__main__":
    unittest.main()
