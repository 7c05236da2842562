# SPDX-License-Identifier: Apache-2.0
drover_test(NAME server PCH SERVER DEPS server-lite simulation jobspec
  SRCS
    server_availability_test.cpp
    server_canaries_test.cpp
    server_deployments_test.cpp
    server_dispatch_test.cpp
    server_events_test.cpp
    server_gang_shutdown_test.cpp
    server_identities_test.cpp
    server_job_health_test.cpp
    server_job_waits_test.cpp
    server_jobs_test.cpp
    server_memory_test.cpp
    server_namespaces_test.cpp
    server_nodes_test.cpp
    server_reads_test.cpp
    server_routine_work_test.cpp
    server_run_access_test.cpp
    server_runs_test.cpp
    server_scaling_test.cpp
    server_services_test.cpp
    server_test.cpp
    server_variables_test.cpp
)
drover_test(NAME generated_requests LABEL sim PCH SERVER DEPS server-lite simulation jobspec SRCS generated_requests_test.cpp)
