# SPDX-License-Identifier: Apache-2.0
drover_room(NAME sqlite PCH STD SRCS disk_reserve.cpp sqlite.cpp DEPS base LIBS PkgConfig::SQLITE3)
