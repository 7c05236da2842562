# SPDX-License-Identifier: Apache-2.0
"""The previous release's end-to-end tests that previous_tests.py leaves out, each with its reason.

A test belongs here only if it does not run the build, checks internals, or requires a result that was a fault. Any
other failure is a break of compatibility: fix the product.
"""
PREVIOUS = "e356be77"

_HAS_OWN_CORRECTIONS = "the current copy opens the same data, and lists the corrected values"

# By ctest name.
EXCLUDED_TESTS = {
    # These run nothing of the current build.
    "build_requirements": "tests the release's own tools/setup and CMake files",
    "cluster_histories": "tests the linearizability checker",
    "raft_etcd": "replays the release's Raft scenarios on etcd's Raft",
    # These check internals.
    "failpoints": "crashes the agent at each of the release's internal steps, by name",
    "glibc_version": "links a static library of the build tree",
    "hooks": "requires the agent's hooks to be exactly those in the release's agent/wiring.cpp",
    "image_layers": "calls the oci plugin's private unpacking commands",
    "interop_template": "drives lib/template through a test program",
    "linkage": "lists the libraries that the release's packages bundle",
    "openapi": "rejects every response field that the release's schema lacks, but responses may gain fields",
    # The `e2e` stage repeats these.
    "released_cluster": _HAS_OWN_CORRECTIONS,
    "released_enrolled": _HAS_OWN_CORRECTIONS,
    "released_runs": _HAS_OWN_CORRECTIONS,
}

# By ctest name, then by class and case. The test's other cases run.
EXCLUDED_CASES = {
    "cluster_disks": {
        "Disks.test_data_in_a_newer_format_is_refused": "edits raft.db, and requires the number of its internal format",
    },
    "cluster_machine_setup": {
        "MachineSetup.test_outage_of_the_profiles_server":
            "requires the CLI to give up when the profile's server refuses the connection, although another is up",
    },
    "gpus": {
        "EightH200.test_a_sweep_avoids_only_a_node_that_fails_alone":
            "requires a broken node to fail three indexes at once",
    },
    "gpu_containers": {
        "Containers.test_two_device_blocks_and_shared_memory_as_large_as_the_task":
            "requires a job's CUDA_VISIBLE_DEVICES to hide one of its two assigned GPUs",
    },
    "gpu_health": {
        "Health.test_a_sweep_leaves_a_node_that_breaks_and_later_tries_it_again":
            "requires a broken node to fail a fourth index without a delay",
        "Health.test_a_sweep_leaves_a_node_with_one_broken_gpu_even_if_the_good_node_is_closed":
            "requires three lost indexes before the node is reported",
    },
    "images": {
        "RootArtifacts.test_a_full_disk_fails_the_extraction": "calls the private helper drover-confined",
    },
    "run_settings": {
        "RunSettings.test_revert_and_scale": "requires that teammates can replace and stop a run of another Unix user",
    },
    "submit": {
        "RestartedAgent.test_output_and_terminals_survive": "requires an agent's restart to end a shell",
    },
}
