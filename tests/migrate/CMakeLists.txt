# SPDX-License-Identifier: Apache-2.0
# Moves from a real Nomad.
drover_python_test(NAME migrate_whole_cluster LABEL e2e SCRIPT whole_cluster_test.py TIMEOUT 900 PROCESSORS 2)
