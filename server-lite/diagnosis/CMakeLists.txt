# SPDX-License-Identifier: Apache-2.0
drover_server_module(
  SRCS
    job_blockers.cpp
    job_diagnosis.cpp
    job_health.cpp
    job_waits.cpp
    stop_waits.cpp
    unmet.cpp
)
