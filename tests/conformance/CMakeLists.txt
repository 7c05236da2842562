# SPDX-License-Identifier: Apache-2.0
# One suite against every driver's binary, as a host sees it.
drover_test(NAME driver_conformance SLOW LABEL e2e DEPS sdk_testing LIBS drover_drivers_docker TIMEOUT 1200 PROCESSORS 2
  SRCS
    cores_test.cpp
    device_test.cpp
    docker_limits_test.cpp
    docker_test.cpp
    dockerd.cpp
    driver_test.cpp
    exec_test.cpp
    limits_test.cpp
    mock_test.cpp
    oci_test.cpp
    process_test.cpp
    shim_crash_test.cpp
)
add_dependencies(driver_conformance_test drover-driver-mock drover-driver-raw_exec drover-driver-exec drover-device-mock
  drover-driver-docker drover-driver-java drover-driver-oci drover-driver-qemu)

# Run by tests/e2e/sdk_test.py, which builds the examples first.
add_executable(example_plugins_test example_plugins_test.cpp)
drover_for_tests(example_plugins_test)
target_link_libraries(example_plugins_test PRIVATE drover_flags GTest::gtest GTest::gtest_main drover_sdk_testing)
drover_use_pch(example_plugins_test STD PRIVATE)

# The table of checks that `drover plugin check` prints, over good plugins and over bad ones.
drover_test(NAME plugin_suite SLOW LABEL e2e SRCS suite_test.cpp test_host_test.cpp DEPS sdk_testing TIMEOUT 1200)
add_dependencies(plugin_suite_test drover-driver-mock drover-driver-raw_exec drover-driver-exec drover-device-mock
  drover-driver-faulty drover-driver-faulty-remote drover-device-faulty)
drover_plugin(NAME drover-driver-faulty ROOM drivers SRCS careless_exec.cpp faulty_driver.cpp invalid_text.cpp
  DEPS base cgroup plugin-sdk LIBS drover_drivers_bundle TEST_ONLY)
drover_plugin(NAME drover-driver-faulty-remote ROOM drivers SRCS faulty_remote_driver.cpp invalid_text.cpp
  DEPS base plugin-sdk TEST_ONLY)
drover_plugin(NAME drover-device-faulty ROOM devices SRCS faulty_device.cpp invalid_text.cpp DEPS base plugin-sdk TEST_ONLY)
# Real JVMs and virtual machines.
drover_test(NAME java_conformance LABEL e2e DEPS sdk_testing LIBS drover_drivers_docker TIMEOUT 600
  SRCS
    dockerd.cpp
    java_test.cpp
)
drover_test(NAME qemu_conformance SLOW LABEL e2e DEPS sdk_testing LIBS drover_drivers_docker TIMEOUT 1200
  SRCS
    dockerd.cpp
    qemu_test.cpp
)
add_dependencies(java_conformance_test drover-driver-java)
add_dependencies(qemu_conformance_test drover-driver-qemu)
