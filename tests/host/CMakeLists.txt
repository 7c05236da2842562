# SPDX-License-Identifier: Apache-2.0
# Tests on a Debian 13 machine with systemd and only cgroup v2.
# hypervisors.py compiles xstate_padding.c.
function(drover_host_test name label script)
  drover_python_test(NAME host_${name} LABEL ${label} SCRIPT ${script} TIMEOUT 1200 PROCESSORS 2 ${ARGN})
endfunction()

drover_host_test(cgroup_limits host unified_cgroup_test.py SLOW ARGS UnifiedCgroup.test_limits TIMEOUT 1800)
drover_host_test(isolation host isolation_test.py SLOW)
drover_host_test(power host power_test.py SLOW)
drover_host_test(resources host resources_test.py SLOW)
drover_host_test(service_unit host service_unit_test.py)
drover_host_test(shutdown host shutdown_test.py SLOW)

drover_host_test(archive_setup host-long archive_setup_test.py)
drover_host_test(cgroup_conformance host-long unified_cgroup_test.py ARGS UnifiedCgroup.test_conformance TIMEOUT 3600)
drover_host_test(cgroup_plugin_check host-long unified_cgroup_test.py ARGS UnifiedCgroup.test_plugin_check)
drover_host_test(firewall host-long firewall_test.py TIMEOUT 3600)
drover_host_test(network_homes host-long network_homes_test.py TIMEOUT 3600)
drover_host_test(ordinary_year host-long ordinary_year_test.py TIMEOUT 3600)
drover_host_test(pressure host-long pressure_test.py)

drover_python_test(NAME microvm_firecracker LABEL long SCRIPT nested_kvm.py TIMEOUT 3600 PROCESSORS 4
  ENV DROVER_MICROVM_BACKEND=firecracker ARGS --program firecracker --program jailer tests/e2e/microvm_test.py)

# Runs a test program of another folder in the machine. The arguments are those of in_machine.py.
function(drover_test_in_machine name)
  drover_host_test(${name} host-long in_machine.py TIMEOUT 3600 ARGS ${ARGN})
endfunction()

# Drivers
drover_test_in_machine(container_conformance --qemu tests/conformance/driver_conformance_test --gtest_filter=*/docker:*/oci)
drover_test_in_machine(docker tests/e2e/docker_test.py)
drover_test_in_machine(docker_jobs tests/e2e/docker_jobs_test.py)
drover_test_in_machine(java_conformance tests/conformance/java_conformance_test)
drover_test_in_machine(oci --qemu tests/e2e/oci_test.py)
drover_test_in_machine(process_drivers tests/e2e/process_drivers_test.py)

# Networks
drover_test_in_machine(alloc_network tests/e2e/network_test.py)
drover_test_in_machine(bridge --qemu tests/e2e/bridge_test.py)
drover_test_in_machine(docker_network tests/e2e/docker_network_test.py)
drover_test_in_machine(driver_network tests/e2e/driver_network_test.py)
drover_test_in_machine(qemu_network --qemu-guest tests/e2e/qemu_network_test.py)

# Restarts
drover_test_in_machine(driver_survival --qemu-guest tests/e2e/restart/driver_survival_test.py)
drover_test_in_machine(failpoints tests/e2e/restart/failpoint_test.py)
drover_test_in_machine(hooks --program consul --program vault tests/e2e/restart/hooks_test.py)
drover_test_in_machine(oci_recovery --qemu --program nomad tests/e2e/restart/oci_recovery_test.py)
drover_test_in_machine(reboot tests/e2e/restart/reboot_test.py)
drover_test_in_machine(recover tests/e2e/restart/recover_test.py)
drover_test_in_machine(survival tests/e2e/restart/survival_test.py)
