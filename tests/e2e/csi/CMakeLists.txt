# SPDX-License-Identifier: Apache-2.0
drover_python_test(NAME csi SLOW LABEL e2e SCRIPT csi_test.py TIMEOUT 900)
