# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_store ROOM agent PCH FULL SRCS dump.cpp pending_writes.cpp store.cpp DEPS base crypto model sqlite
  LIBS drover_proto_client PkgConfig::SQLITE3)
drover_test(NAME agent_store PCH FULL SRCS store_test.cpp DEPS agent_store)
