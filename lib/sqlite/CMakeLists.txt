# SPDX-License-Identifier: Apache-2.0
drover_room(NAME sqlite PCH STD DEPS base LIBS PkgConfig::SQLITE3
  SRCS
    disk_reserve.cpp
    sqlite.cpp
)
