# SPDX-License-Identifier: Apache-2.0
# Generated at build into build/<preset>/gen, never committed. Compiled without our warnings and without line numbers.
set(DROVER_GEN ${PROJECT_BINARY_DIR}/gen)
file(MAKE_DIRECTORY ${DROVER_GEN})

# drover_protos(TARGET name FILES proto/model/job.proto ... SERVICES those that have services too): a static library of
# generated code.
function(drover_protos)
  cmake_parse_arguments(A "" "TARGET" "FILES;SERVICES" ${ARGN})
  set(sources "")
  foreach(file ${A_FILES} ${A_SERVICES})
    string(REGEX REPLACE "\\.proto$" "" stem ${file})
    set(outputs ${DROVER_GEN}/${stem}.pb.cc ${DROVER_GEN}/${stem}.pb.h)
    set(flags --cpp_out=${DROVER_GEN})
    if(file IN_LIST A_SERVICES)
      list(APPEND outputs ${DROVER_GEN}/${stem}.grpc.pb.cc ${DROVER_GEN}/${stem}.grpc.pb.h)
      list(APPEND flags --grpc_out=${DROVER_GEN} --plugin=protoc-gen-grpc=${DROVER_GRPC_PLUGIN})
    endif()
    add_custom_command(OUTPUT ${outputs}
      COMMAND ${DROVER_PROTOC} -I ${PROJECT_SOURCE_DIR} ${flags} ${PROJECT_SOURCE_DIR}/${file}
      DEPENDS ${PROJECT_SOURCE_DIR}/${file} VERBATIM)
    list(APPEND sources ${outputs})
  endforeach()
  add_library(${A_TARGET} STATIC ${sources})
  target_include_directories(${A_TARGET} SYSTEM PUBLIC ${DROVER_GEN})
  target_compile_options(${A_TARGET} PRIVATE -w -g0)
  drover_use_pch(${A_TARGET} PROTO)
  # Every generated file has two static tables with the same names, so a unity build renames them.
  set_target_properties(${A_TARGET} PROPERTIES UNITY_BUILD_UNIQUE_ID DROVER_FILE_ID UNITY_BUILD_CODE_BEFORE_INCLUDE
    "#define schemas BOOST_PP_CAT(schemas_, DROVER_FILE_ID)
     #define file_default_instances BOOST_PP_CAT(file_default_instances_, DROVER_FILE_ID)")
  target_link_libraries(${A_TARGET} PUBLIC drover_flags_generated drover_grpc)
endfunction()

# The messages of jobs, nodes and allocations, with all that they import. Release builds optimize them for speed.
drover_protos(TARGET drover_proto_core
  FILES
    proto/cluster/cluster.proto
    proto/cluster/policy.proto
    proto/model/agent_report.proto
    proto/model/allocation.proto
    proto/model/api.proto
    proto/model/csi.proto
    proto/model/deployment.proto
    proto/model/diff.proto
    proto/model/evaluation.proto
    proto/model/event.proto
    proto/model/job.proto
    proto/model/model.proto
    proto/model/node.proto
    proto/model/operator.proto
    proto/model/options.proto
    proto/model/prefetch.proto
    proto/model/queue.proto
    proto/model/resources.proto
    proto/model/service.proto
    proto/model/run_usage.proto
    proto/model/shortage.proto
    proto/model/value.proto
    proto/model/variable.proto
)

# The other messages of the cluster and the agent. Files that are rarely serialized have `optimize_for = CODE_SIZE`, which
# compiles three times faster; lib/model/equal.h describes a limitation.
drover_protos(TARGET drover_proto
  FILES
    proto/agent/config.proto
    proto/cluster/access.proto
    proto/cluster/accounting.proto
    proto/cluster/admission.proto
    proto/cluster/csi.proto
    proto/cluster/dispatch.proto
    proto/cluster/drain_plan.proto
    proto/cluster/enrollment.proto
    proto/cluster/health.proto
    proto/cluster/home.proto
    proto/cluster/identities.proto
    proto/cluster/job_statuses.proto
    proto/cluster/job_versions.proto
    proto/cluster/login.proto
    proto/cluster/migration.proto
    proto/cluster/namespaces.proto
    proto/cluster/node_evals.proto
    proto/cluster/node_identities.proto
    proto/cluster/node_pools.proto
    proto/cluster/operator.proto
    proto/cluster/queue.proto
    proto/cluster/regions.proto
    proto/cluster/replication.proto
    proto/cluster/restart.proto
    proto/cluster/restore.proto
    proto/cluster/rollouts.proto
    proto/cluster/root_keys.proto
    proto/cluster/runs.proto
    proto/cluster/scaling.proto
    proto/cluster/search.proto
    proto/cluster/tunnel.proto
    proto/cluster/volumes.proto
    proto/cluster/workers.proto
    proto/csi/spec.proto
    proto/model/access.proto
    proto/model/admission.proto
    proto/model/autopilot.proto
    proto/model/device_use.proto
    proto/model/host_volume.proto
    proto/model/inventory.proto
    proto/model/login.proto
    proto/model/namespace_file.proto
    proto/model/quota.proto
    proto/model/run.proto
    proto/model/scaling.proto
)
target_link_libraries(drover_proto PUBLIC drover_proto_core)

drover_protos(TARGET drover_proto_client FILES proto/client/csi.proto proto/client/devices.proto proto/client/secrets.proto
  proto/client/state.proto)
target_link_libraries(drover_proto_client PUBLIC drover_proto)
add_dependencies(drover_proto_client drover_proto)

# What servers tell one another about the log.
drover_protos(TARGET drover_proto_peer SERVICES proto/raft/peer.proto)

# A log that is in etcd: etcd's API, and what servers keep there.
drover_protos(TARGET drover_proto_etcd FILES proto/etcd/log.proto SERVICES proto/etcd/rpc.proto)

# Consul's API: what discovery answers, and what the agent asks.
drover_protos(TARGET drover_proto_consul FILES proto/consul/agent.proto proto/consul/catalogue.proto)
target_link_libraries(drover_proto_consul PUBLIC drover_proto)
add_dependencies(drover_proto_consul drover_proto)

# Tasks adopted from Nomad.
drover_protos(TARGET drover_proto_migrate FILES proto/migrate/adopted.proto)

# Vault's API.
drover_protos(TARGET drover_proto_vault FILES proto/vault/api.proto)
target_link_libraries(drover_proto_vault PUBLIC drover_proto)
add_dependencies(drover_proto_vault drover_proto)

# The log's commands and snapshots, of server-lite alone.
drover_protos(TARGET drover_proto_raft FILES proto/raft/access.proto proto/raft/command.proto proto/raft/launch.proto proto/raft/login.proto proto/raft/namespace.proto proto/raft/request.proto proto/raft/signing.proto proto/raft/snapshot.proto
  proto/cluster/scheduling.proto proto/model/forecast.proto
  proto/raft/accounting.proto proto/raft/cluster_ca.proto proto/raft/feature_level.proto proto/raft/variable.proto)
target_link_libraries(drover_proto_raft PUBLIC drover_proto)
add_dependencies(drover_proto_raft drover_proto)

# What servers tell one another, of server-lite alone.
drover_protos(TARGET drover_proto_gossip FILES proto/gossip/gossip.proto)

# The headers alone, for the precompiled header: makes sure they are generated before anything is compiled.
add_custom_target(drover_proto_generated DEPENDS ${DROVER_GEN}/proto/model/model.pb.h ${DROVER_GEN}/proto/cluster/cluster.pb.h
  ${DROVER_GEN}/proto/cluster/policy.pb.h ${DROVER_GEN}/proto/agent/config.pb.h)
add_library(drover_proto_headers INTERFACE)
target_include_directories(drover_proto_headers SYSTEM INTERFACE ${DROVER_GEN})
add_dependencies(drover_proto_headers drover_proto)

# The plugin protocol stands apart: its numbers are Nomad's. Only plugin-sdk/wire, plugin-sdk/server and agent/host see it;
# agent/services takes the health service from there.
set(plugin proto/plugin)
drover_protos(TARGET drover_plugin_proto FILES ${plugin}/hclspec.proto ${plugin}/status.proto ${plugin}/structs.proto
  SERVICES ${plugin}/base.proto ${plugin}/device.proto ${plugin}/driver.proto ${plugin}/goplugin.proto
           ${plugin}/health.proto)
