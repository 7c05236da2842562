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
    snapshot/consul_blocks.cpp
    snapshot/data_dir.cpp
    snapshot/import.cpp
    snapshot/preflight.cpp
    snapshot/reader.cpp
    snapshot/secrets.cpp
    snapshot/volumes.cpp
  DEPS acl base crypto hcl jwt model proto server-lite
  SUBS migrate_codec
  LIBS re2)
drover_fuzz(NAME nomad_snapshot PCH SERVER SRCS snapshot/import_fuzz.cpp DEPS migrate_snapshot
  SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/nomad_snapshot)

drover_room(NAME migrate_start ROOM migrate PCH FULL
  SRCS
    start/start_check.cpp
  DEPS base model proto
  LIBS re2 drover_agent_host drover_agent_task drover_sdk_testing)

# Apart from migrate_snapshot, so that its fuzz target need not link the agent.
drover_room(NAME migrate_job_starts ROOM migrate PCH SERVER
  SRCS
    snapshot/job_starts.cpp
  SUBS migrate_snapshot migrate_start)

# A separate target, so that the fuzz target need not link the agent.
drover_room(NAME migrate_node_reader ROOM migrate PCH FULL
  SRCS
    node/bolt.cpp
    node/nomad_client.cpp
  SUBS migrate_codec)
drover_fuzz(NAME nomad_client PCH FULL SRCS node/nomad_client_fuzz.cpp DEPS migrate_node_reader
  SEEDS ${CMAKE_SOURCE_DIR}/tests/fuzz/seeds/nomad_client)

drover_room(NAME migrate_node ROOM migrate PCH FULL
  SRCS
    node/back.cpp
    node/convert.cpp
    node/convert_credentials.cpp
    node/convert_network.cpp
    node/convert_processes.cpp
    node/convert_volumes.cpp
    node/journal.cpp
    node/move.cpp
    node/settings.cpp
    node/task_starts.cpp
    node/teardown.cpp
  DEPS adopt agent net
  SUBS migrate_node_reader migrate_start)
