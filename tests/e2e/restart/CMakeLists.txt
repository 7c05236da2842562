# SPDX-License-Identifier: Apache-2.0
# Things are killed while tasks run.
drover_python_test(NAME survival SLOW LABEL restart SCRIPT survival_test.py TIMEOUT 1200 PROCESSORS 2)
drover_python_test(NAME reboot LABEL restart SCRIPT reboot_test.py TIMEOUT 600)
drover_python_test(NAME node_shutdown LABEL restart SCRIPT node_shutdown_test.py TIMEOUT 600)
drover_python_test(NAME failpoints SLOW LABEL restart SCRIPT failpoint_test.py TIMEOUT 1200 PROCESSORS 2)
drover_python_test(NAME hooks SLOW LABEL restart SCRIPT hooks_test.py TIMEOUT 1200 PROCESSORS 2)
drover_python_test(NAME driver_survival SLOW LABEL restart SCRIPT driver_survival_test.py TIMEOUT 1200 PROCESSORS 3)
drover_python_test(NAME recover SLOW LABEL restart SCRIPT recover_test.py TIMEOUT 600)
drover_python_test(NAME oci_recovery LABEL restart SCRIPT oci_recovery_test.py TIMEOUT 600)
