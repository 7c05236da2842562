# SPDX-License-Identifier: Apache-2.0
drover_room(NAME fingerprint PCH FULL DEPS base proto cgroup http model oneshot LIBS PkgConfig::HWLOC
  nlohmann_json::nlohmann_json
  SRCS
    cgroups.cpp
    check_config.cpp
    clouds.cpp
    cni.cpp
    cpu.cpp
    detector.cpp
    fingerprint.cpp
    host.cpp
    isolation.cpp
    kernel.cpp
    machine.cpp
    memory.cpp
    network.cpp
    nomad.cpp
    oneshot_plugins.cpp
    rdma.cpp
    refresher.cpp
    registry.cpp
    retry.cpp
    signals.cpp
    storage.cpp
)
target_link_libraries(drover_fingerprint PRIVATE drover_cloud)
drover_test(NAME fingerprint PCH FULL DEPS fingerprint http_testing
  SRCS
    clouds_test.cpp
    fingerprint_test.cpp
    machine_test.cpp
    rdma_test.cpp
    refresher_test.cpp
)
