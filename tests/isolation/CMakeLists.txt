# SPDX-License-Identifier: Apache-2.0
# The guarantees of docs/operating/security-model.md.
drover_python_test(NAME api_requests LABEL e2e SCRIPT api_requests_test.py TIMEOUT 600)
drover_python_test(NAME budgets LABEL e2e SCRIPT budgets_limits_test.py TIMEOUT 600)
drover_python_test(NAME drivers_isolation LABEL e2e SCRIPT drivers_isolation_test.py TIMEOUT 600)
drover_python_test(NAME nodes_access LABEL e2e SCRIPT nodes_access_test.py TIMEOUT 600)
drover_python_test(NAME restricted LABEL e2e SCRIPT restricted_test.py TIMEOUT 600)
drover_python_test(NAME secrets_access LABEL e2e SCRIPT secrets_access_test.py TIMEOUT 600)
drover_python_test(NAME settings_enforced LABEL e2e SCRIPT settings_enforced_test.py TIMEOUT 600)
drover_python_test(NAME settings_keystore LABEL e2e SCRIPT settings_keystore_test.py TIMEOUT 600)
drover_python_test(NAME shared_resources LABEL e2e SCRIPT shared_resources_test.py TIMEOUT 900)
drover_python_test(NAME task_files LABEL e2e SCRIPT files_access_test.py TIMEOUT 600)
drover_python_test(NAME two_teams_baseline LABEL e2e SCRIPT two_teams_test.py ARGS Baseline TIMEOUT 900)
drover_python_test(NAME two_teams_restricted LABEL e2e SCRIPT two_teams_test.py ARGS Restricted TIMEOUT 900)
