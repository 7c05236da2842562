# SPDX-License-Identifier: Apache-2.0
# agent_logs: the agent's side of drover-logd. agent_follow: reading the files it writes.
drover_room(NAME agent_logs ROOM agent PCH STD DEPS base cgroup LIBS drover_cgroup_services Threads::Threads
  SRCS
    log_stream.cpp
    logd_client.cpp
    output_copier.cpp
    retained_logs.cpp
    stream_table.cpp
)
add_dependencies(drover_agent_logs drover-logd)
drover_test(NAME agent_logs DEPS agent_logs cgroup base
  SRCS
    logd_client_test.cpp
    logd_restart_test.cpp
    output_copier_test.cpp
    retained_logs_test.cpp
)
drover_test(NAME log_survival LABEL restart TIMEOUT 400 SRCS log_survival_test.cpp
  DEPS agent_logs sdk_process cgroup base)
drover_fuzz(NAME logd_stream SRCS logd_stream_fuzz.cpp DEPS base)

drover_room(NAME agent_follow ROOM agent PCH FULL DEPS base ports SUBS agent_allocdir
  SRCS
    file_watches.cpp
    follow.cpp
)
drover_test(NAME agent_follow PCH FULL SRCS follow_test.cpp DEPS agent_follow)
