# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_metrics ROOM agent PCH FULL DEPS base cgroup ports SUBS agent_alloc agent_devices agent_host agent_logs
  SRCS
    disk_eviction.cpp
    disk_monitor.cpp
    host_stats.cpp
    node_metrics.cpp
    oom_watcher.cpp
    task_counts.cpp
    task_labels.cpp
    usage_reporter.cpp
    volume_meter.cpp
)
drover_test(NAME agent_metrics PCH FULL SRCS disk_eviction_test.cpp host_stats_test.cpp DEPS agent_metrics)
