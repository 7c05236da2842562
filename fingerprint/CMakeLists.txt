# SPDX-License-Identifier: Apache-2.0
drover_room(NAME fingerprint PCH FULL
  SRCS cgroups.cpp check_config.cpp cni.cpp cpu.cpp detector.cpp fingerprint.cpp host.cpp kernel.cpp memory.cpp network.cpp nomad.cpp registry.cpp
       signals.cpp storage.cpp clouds.cpp machine.cpp oneshot_plugins.cpp
  DEPS base proto cgroup http oneshot LIBS PkgConfig::HWLOC nlohmann_json::nlohmann_json)
drover_test(NAME fingerprint PCH FULL SRCS clouds_test.cpp fingerprint_test.cpp machine_test.cpp DEPS fingerprint http_testing)
