# SPDX-License-Identifier: Apache-2.0
pkg_check_modules(SNAPPY REQUIRED IMPORTED_TARGET snappy)

drover_room(NAME migrate_codec ROOM migrate PCH FULL
  SRCS
    codec/job.cpp
    codec/messages.cpp
    codec/msgpack.cpp
  DEPS base proto model
  LIBS nlohmann_json::nlohmann_json PkgConfig::SNAPPY)

drover_room(NAME migrate_snapshot ROOM migrate PCH SERVER
  SRCS
    snapshot/data_dir.cpp
    snapshot/import.cpp
    snapshot/preflight.cpp
    snapshot/reader.cpp
    snapshot/secrets.cpp
    snapshot/volumes.cpp
  DEPS acl base crypto jwt model proto server-lite
  SUBS migrate_codec)
drover_fuzz(NAME nomad_snapshot PCH SERVER SRCS snapshot/import_fuzz.cpp DEPS migrate_snapshot
  SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/nomad_snapshot)
