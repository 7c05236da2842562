# SPDX-License-Identifier: Apache-2.0
drover_server_module(
  SRCS
    batch_queue.cpp
    blocked_evals.cpp
    client_updates.cpp
    covered_jobs.cpp
    eval_broker.cpp
    fair_share.cpp
    forecast_changes.cpp
    freed_capacity.cpp
    plan_check.cpp
    plan_throttle.cpp
    queue_order.cpp
    queue_report.cpp
    rejection_tracker.cpp
    reservation_precedence.cpp
)
