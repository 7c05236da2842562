# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_volumes ROOM agent PCH FULL DEPS base proto model oneshot ports SUBS agent_allocdir LIBS
  PkgConfig::ARCHIVE
  SRCS
    disk.cpp
    host_volumes.cpp
    volume_access.cpp
    volume_plugins.cpp
)
drover_test(NAME agent_volumes PCH FULL SRCS disk_test.cpp DEPS agent_volumes)
