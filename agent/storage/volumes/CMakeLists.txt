# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_volumes ROOM agent PCH FULL DEPS base proto model oneshot ports SUBS agent_allocdir agent_probe LIBS
  PkgConfig::ARCHIVE
  SRCS
    disk.cpp
    host_volumes.cpp
    volume_monitor.cpp
    volume_plugins.cpp
    volume_states.cpp
)
drover_test(NAME agent_volumes PCH FULL DEPS agent_volumes
  SRCS
    disk_test.cpp
    volume_monitor_test.cpp
)
