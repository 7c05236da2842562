# SPDX-License-Identifier: Apache-2.0
# The example LXC driver, built outside the tree against the installed SDK.
drover_python_test(NAME lxc_driver SLOW LABEL compiling SCRIPT lxc_driver_test.py TIMEOUT 1200)
drover_python_test(NAME lxc_cgroup2 LABEL host-long SCRIPT lxc_cgroup2_test.py TIMEOUT 1800 PROCESSORS 2)
