# SPDX-License-Identifier: Apache-2.0
# Things are killed while tasks run.
drover_python_test(NAME survival LABEL restart SCRIPT survival_test.py TIMEOUT 1200 PROCESSORS 2)
drover_python_test(NAME reboot LABEL restart SCRIPT reboot_test.py TIMEOUT 600)
drover_python_test(NAME node_shutdown LABEL restart SCRIPT node_shutdown_test.py TIMEOUT 600)
drover_python_test(NAME failpoints LABEL restart SCRIPT failpoint_test.py TIMEOUT 1200 PROCESSORS 2)
drover_python_test(NAME hooks LABEL restart SCRIPT hooks_test.py TIMEOUT 1200 PROCESSORS 2)
drover_python_test(NAME driver_survival LABEL restart SCRIPT driver_survival_test.py TIMEOUT 1200 PROCESSORS 3)
drover_python_test(NAME recover LABEL restart SCRIPT recover_test.py TIMEOUT 600)
drover_python_test(NAME oci_recovery LABEL restart SCRIPT oci_recovery_test.py TIMEOUT 600)
