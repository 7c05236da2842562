# SPDX-License-Identifier: Apache-2.0
# Alerts for a drover cluster, for `rule_files` of Prometheus. They expect the agents in a scrape job named "drover".
groups:
- name: drover
  rules:
  - alert: DroverAgentDown
    expr: up{job="drover"} == 0
    for: 2m
    labels: {severity: critical}
    annotations: {summary: "The agent at {{ $labels.instance }} is unreachable."}
  - alert: DroverNoLeader
    expr: max(nomad_raft_leading) == 0
    for: 1m
    labels: {severity: critical}
    annotations: {summary: "The cluster has no leader: tasks keep running, but nothing is placed."}
  - alert: DroverLeaderChanges
    expr: sum(increase(nomad_raft_state_leader[15m])) > 3
    labels: {severity: warning}
    annotations: {summary: "The leader changes repeatedly. Check the servers' disks and network."}
  - alert: DroverServerUnhealthy
    expr: nomad_nomad_autopilot_healthy == 0
    for: 5m
    labels: {severity: warning}
    annotations: {summary: "A server is down or lagging. See `drover operator autopilot health`."}
  - alert: DroverCertificateExpiring
    expr: nomad_agent_tls_cert_expiration_seconds < nomad_agent_tls_cert_warning_seconds
    for: 1m
    labels: {severity: warning}
    annotations: {summary: "The certificate of {{ $labels.host }} expires in {{ $value | humanizeDuration }}. Run `drover doctor` there."}
  - alert: DroverCAExpiring
    expr: min(nomad_agent_tls_ca_expiration_seconds < nomad_agent_tls_ca_warning_seconds)
    for: 1m
    labels: {severity: warning}
    annotations: {summary: "The agents' CA expires in {{ $value | humanizeDuration }}. Run `drover doctor` on a server."}
  - alert: DroverNodesDown
    expr: max(nomad_nomad_nodes{status="down"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations: {summary: "Nodes that are down: {{ $value }}. See `drover node status`."}
  - alert: DroverProblem
    expr: max by (severity, kind, namespace, subject) (nomad_nomad_problems{severity="warning"}) > 0
    for: 15m
    annotations: {summary: "{{ $labels.subject }}: {{ $labels.kind }}. See `drover health`."}
  - alert: DroverCriticalProblem
    expr: max by (severity, namespace, subject) (nomad_nomad_problems{severity="critical"}) > 0
    for: 1m
    annotations: {summary: "{{ $labels.subject }} is down or has failed. See `drover health`."}
  - alert: DroverJobWaits
    expr: >-
      max by (namespace, exported_job, task_group) (nomad_nomad_job_summary_queued) > 0 and on (namespace, exported_job)
      label_replace(nomad_nomad_problems{severity!="info"}, "exported_job", "$1", "subject", "(.*)")
    for: 15m
    labels: {severity: warning}
    annotations: {summary: "Job {{ $labels.exported_job }} cannot be placed. See `drover job status`."}
  - alert: DroverSchedulerBehind
    expr: nomad_nomad_broker_wait_time{quantile="0.9"} > 10000
    for: 10m
    labels: {severity: warning}
    annotations: {summary: "Evaluations wait for more than ten seconds until a scheduler takes them."}
  - alert: DroverTaskRestarts
    expr: sum by (namespace, exported_job, task) (increase(nomad_client_allocs_restart[15m])) > 5
    labels: {severity: warning}
    annotations: {summary: "Task {{ $labels.task }} of {{ $labels.exported_job }} restarts repeatedly."}
  # A task can end before its counter is first scraped. increase() misses that, so these two also match new series.
  - alert: DroverTaskFailed
    expr: >
      sum by (namespace, exported_job, task) (
        increase(nomad_client_allocs_failed[15m]) > 0
        or (nomad_client_allocs_failed > 0 unless last_over_time(nomad_client_allocs_failed[1h] offset 15m)))
    labels: {severity: warning}
    annotations: {summary: "Task {{ $labels.task }} of {{ $labels.exported_job }} failed. See `drover job status`."}
  - alert: DroverTaskOutOfMemory
    expr: >
      sum by (namespace, exported_job, task) (
        increase(nomad_client_allocs_oom_killed[15m]) > 0
        or (nomad_client_allocs_oom_killed > 0 unless last_over_time(nomad_client_allocs_oom_killed[1h] offset 15m)))
    labels: {severity: warning}
    annotations: {summary: "Task {{ $labels.task }} of {{ $labels.exported_job }} was OOM-killed."}
  - alert: DroverPluginDown
    expr: nomad_client_plugin_up == 0
    for: 5m
    labels: {severity: warning}
    annotations: {summary: "Plugin {{ $labels.plugin }} on {{ $labels.host }} is down. See `drover plugin status`."}
  - alert: DroverPluginRestarts
    expr: increase(nomad_client_plugin_restarts[15m]) > 3
    labels: {severity: warning}
    annotations: {summary: "Plugin {{ $labels.plugin }} on {{ $labels.host }} restarts repeatedly."}
  - alert: DroverLogsBlocked
    expr: nomad_client_logs_blocked_streams > 0 or nomad_client_logs_collector_up == 0
    for: 1m
    labels: {severity: critical}
    annotations: {summary: "Task logs cannot be written on {{ $labels.host }}: tasks that print will block."}
  - alert: DroverDiskFull
    expr: nomad_client_host_disk_used_percent > 90
    for: 10m
    labels: {severity: warning}
    annotations: {summary: "{{ $labels.disk }} on {{ $labels.host }} is more than 90% full."}
