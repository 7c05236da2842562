# SPDX-License-Identifier: Apache-2.0
drover_python_test(NAME launcher SCRIPT launcher_test.py)
