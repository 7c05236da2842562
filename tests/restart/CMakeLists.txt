# SPDX-License-Identifier: Apache-2.0
# Things are killed while tasks run. SERIAL: those that use what the machine has only once.
drover_python_test(NAME survival LABEL restart SCRIPT survival_test.py TIMEOUT 600)
drover_python_test(NAME reboot LABEL restart SCRIPT reboot_test.py TIMEOUT 200 SERIAL)
drover_python_test(NAME failpoints LABEL restart SCRIPT failpoint_test.py TIMEOUT 400)
drover_python_test(NAME hooks LABEL restart SCRIPT hooks_test.py TIMEOUT 600)
drover_python_test(NAME driver_survival LABEL restart SCRIPT driver_survival_test.py TIMEOUT 500 SERIAL)
# This one may run beside others: it waits three times 30 s for a plugin that does not answer.
drover_python_test(NAME recover LABEL restart SCRIPT recover_test.py TIMEOUT 500)
drover_python_test(NAME systemd LABEL restart SCRIPT systemd_test.py TIMEOUT 1200)
