# SPDX-License-Identifier: Apache-2.0
drover_room(NAME cli PCH FULL
  SRCS
    acl/acl_commands.cpp
    acl/admission_commands.cpp
    acl/auth_method_commands.cpp
    acl/login.cpp
    acl/login_callback.cpp
    agent/agent_flags.cpp
    agent/config_validate.cpp
    alloc/alloc_copy.cpp
    alloc/alloc_download.cpp
    alloc/alloc_exec.cpp
    alloc/alloc_files.cpp
    alloc/alloc_pick.cpp
    alloc/alloc_port_forward.cpp
    alloc/alloc_status.cpp
    alloc/alloc_verbs.cpp
    alloc/frames.cpp
    alloc/gang_commands.cpp
    alloc/resumable_stream.cpp
    cluster/enrollment_commands.cpp
    framework/browser.cpp
    framework/command.cpp
    framework/complete.cpp
    framework/completion_scripts.cpp
    framework/error_text.cpp
    framework/examples.cpp
    framework/exec_terminal.cpp
    framework/flags.cpp
    framework/follow.cpp
    framework/help.cpp
    framework/man_pages.cpp
    framework/namespace_hint.cpp
    framework/node_lookup.cpp
    framework/own_task.cpp
    framework/resolver.cpp
    framework/spec_file.cpp
    framework/support.cpp
    job/deployment_commands.cpp
    job/deployment_view.cpp
    job/eval_verbs.cpp
    job/health_view.cpp
    job/job_dispatch.cpp
    job/job_file.cpp
    job/job_init.cpp
    job/job_restart.cpp
    job/job_run.cpp
    job/job_run_wait.cpp
    job/job_scale.cpp
    job/job_status.cpp
    job/job_verbs.cpp
    job/job_versions.cpp
    job/monitor.cpp
    job/outage.cpp
    job/plain_error.cpp
    job/queue_command.cpp
    job/restart_pacer.cpp
    job/run_commands.cpp
    job/run_ref.cpp
    job/task_failure.cpp
    job/wait_reporter.cpp
    migrate/migrate_hold.cpp
    namespace/namespace_commands.cpp
    namespace/quota_commands.cpp
    namespace/quota_text.cpp
    namespace/usage_command.cpp
    node/drain_preview.cpp
    node/image_commands.cpp
    node/node_access_commands.cpp
    node/node_config.cpp
    node/node_gpus_command.cpp
    node/node_meta_commands.cpp
    node/node_pool_commands.cpp
    node/node_repair_commands.cpp
    node/node_shutdown.cpp
    node/node_status.cpp
    node/node_verbs.cpp
    operator/autopilot_commands.cpp
    operator/check_command.cpp
    operator/client_state_command.cpp
    operator/debug_command.cpp
    operator/debug_redact.cpp
    operator/debug_sources.cpp
    operator/gossip_commands.cpp
    operator/health_command.cpp
    operator/keyring_commands.cpp
    operator/misc_verbs.cpp
    operator/monitor_commands.cpp
    operator/raft_commands.cpp
    operator/snapshot_commands.cpp
    operator/tls_commands.cpp
    output/diff_text.cpp
    output/format.cpp
    output/go_template.cpp
    output/hardware_text.cpp
    output/run_text.cpp
    output/show.cpp
    output/terminal_table.cpp
    plugin/plugin_check.cpp
    plugin/plugin_check_config.cpp
    plugin/plugin_new.cpp
    plugin/plugin_verbs.cpp
    plugin/run/local_task.cpp
    plugin/run/plugin_run.cpp
    plugin/run/transcript.cpp
    service/service_commands.cpp
    tools/fmt_files.cpp
    tools/replay_command.cpp
    tools/replay_report.cpp
    tools/simulate.cpp
    tools/svg_chart.cpp
    tools/top.cpp
    tools/ui_command.cpp
    var/var_commands.cpp
    var/var_lock.cpp
    var/var_response.cpp
    var/var_spec.cpp
    verbs.cpp
    volume/csi_commands.cpp
    volume/volume_commands.cpp
  DEPS base proto template model hcl jobspec ports api fingerprint server-lite tls
  LIBS re2 drover_daemon_config drover_simulation drover_replay drover_agent_host drover_agent_store drover_agent_task drover_sdk_testing)

# The projects that `plugin new` creates.
file(GLOB plugin_templates CONFIGURE_DEPENDS plugin/templates/*/*)
set(embed_templates ${PROJECT_SOURCE_DIR}/cmake/embed_plugin_templates.cmake)
add_custom_command(OUTPUT plugin_template_files.cpp DEPENDS ${plugin_templates} ${embed_templates} VERBATIM
  COMMAND ${CMAKE_COMMAND} -DTEMPLATES=${CMAKE_CURRENT_SOURCE_DIR}/plugin/templates -DOUTPUT=plugin_template_files.cpp
    -P ${embed_templates})
add_library(drover_plugin_templates STATIC ${CMAKE_CURRENT_BINARY_DIR}/plugin_template_files.cpp)
target_link_libraries(drover_plugin_templates PRIVATE drover_flags_generated)
set_target_properties(drover_plugin_templates PROPERTIES UNITY_BUILD OFF)
target_link_libraries(drover_cli PRIVATE drover_plugin_templates)

# Sets up a machine, its plugins, or a user's CLI for a cluster.
drover_room(NAME cli_setup ROOM cli PCH FULL
  SRCS
    cluster/federate_command.cpp
    cluster/setup_commands.cpp
    cluster/setup_config.cpp
    cluster/setup_init.cpp
    cluster/setup_join.cpp
    cluster/setup_machine.cpp
    cluster/setup_remote.cpp
    cluster/setup_service.cpp
    framework/known_servers.cpp
    framework/profile.cpp
    plugin/plugin_install.cpp
    plugin/plugin_source.cpp
  DEPS base proto crypto model hcl http jobspec tls
  LIBS drover_cli drover_daemon_config drover_agent_common drover_agent_link)
target_link_libraries(drover_cli PUBLIC drover_cli_setup)

# Configures Vault and Consul for workload identities.
drover_room(NAME cli_provision ROOM cli PCH FULL
  SRCS
    setup/provision.cpp
    setup/setup_consul.cpp
    setup/setup_vault.cpp
  DEPS base proto model http
  LIBS drover_cli drover_agent_consul drover_agent_vault)
target_link_libraries(drover_cli PUBLIC drover_cli_provision)

# Submits a command as a batch job, and follows the output of runs.
drover_room(NAME cli_submit ROOM cli PCH FULL
  SRCS
    submit/exec_session.cpp
    submit/interrupt_handler.cpp
    submit/job_logs.cpp
    submit/log_copy.cpp
    submit/node_offer.cpp
    submit/run_gpus.cpp
    submit/run_job_file.cpp
    submit/run_output.cpp
    submit/run_spec.cpp
    submit/run_submission.cpp
    submit/run_watcher.cpp
    submit/session_viewer.cpp
    submit/submit_command.cpp
    submit/terminal_session.cpp
    submit/workspace.cpp
  DEPS base proto model hcl jobspec ports api
  LIBS drover_cli)
target_link_libraries(drover_cli PUBLIC drover_cli_submit)

# Slurm's commands.
drover_room(NAME cli_slurm ROOM cli PCH FULL
  SRCS
    slurm/columns.cpp
    slurm/commands.cpp
    slurm/job_container.cpp
    slurm/job_control.cpp
    slurm/job_dependencies.cpp
    slurm/job_fields.cpp
    slurm/job_lists.cpp
    slurm/job_request.cpp
    slurm/job_resources.cpp
    slurm/job_rows.cpp
    slurm/job_shape.cpp
    slurm/job_update.cpp
    slurm/joined_step.cpp
    slurm/option_table.cpp
    slurm/options.cpp
    slurm/pmi_server.cpp
    slurm/resource_limits.cpp
    slurm/sbatch.cpp
    slurm/sinfo.cpp
    slurm/srun.cpp
    slurm/step.cpp
    slurm/step_channel.cpp
    slurm/step_plan.cpp
    slurm/step_relay.cpp
    slurm/step_worker.cpp
  DEPS base proto model ports api
  LIBS drover_cli)
target_link_libraries(drover_cli PUBLIC drover_cli_slurm)

# Imports Nomad's snapshots.
drover_room(NAME cli_import ROOM cli PCH SERVER
  SRCS
    migrate/migrate_snapshot.cpp
  DEPS base proto jobspec
  LIBS drover_cli drover_daemon_config drover_migrate_job_starts)
target_link_libraries(drover_cli PUBLIC drover_cli_import)

# The commands that need the whole agent, which the CLI tests do not link.
drover_room(NAME cli_agent ROOM cli PCH FULL
  SRCS
    agent/agent_main.cpp
    doctor/bridge_checks.cpp
    doctor/client_checks.cpp
    doctor/doctor.cpp
    doctor/gpu_checks.cpp
    doctor/network_checks.cpp
    doctor/plugin_checks.cpp
    doctor/plugin_probe.cpp
    doctor/trial_task.cpp
  DEPS agent base cgroup cli daemon fingerprint jobspec model net ports proto tls)

if(TARGET drover_agent AND TARGET drover_server-lite)
  add_executable(drover main.cpp migrate/migrate_node.cpp)
  set(revision_header ${CMAKE_CURRENT_BINARY_DIR}/revision/revision.h)
  add_custom_target(drover_revision BYPRODUCTS ${revision_header} VERBATIM
    COMMAND ${CMAKE_COMMAND} -DSOURCE=${PROJECT_SOURCE_DIR} -DOUTPUT=${revision_header} -P ${PROJECT_SOURCE_DIR}/cmake/write_revision.cmake)
  add_dependencies(drover drover_revision)
  target_include_directories(drover PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/revision)
  # The linker keeps the first copy of each inline function, which should be one that is optimized for speed.
  target_link_libraries(drover PRIVATE ${DROVER_HOT_LIBRARIES})
  # drover_cli calls into drover_cli_agent, and GNU ld searches only later libraries.
  target_link_libraries(drover PRIVATE drover_flags drover_cli drover_cli_agent drover_daemon drover_agent drover_server-lite drover_ui)
  # Of what the agent does for a short task, a quarter was malloc(3): protobuf messages are made of many small strings.
  if(NOT DROVER_SANITIZE)
    target_link_libraries(drover PRIVATE PkgConfig::JEMALLOC)
  endif()
  drover_use_pch(drover FULL PRIVATE)
  set_target_properties(drover PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
  install(TARGETS drover RUNTIME DESTINATION bin)
  file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/libexec/drover/slurm)
  foreach(command sacct sacctmgr salloc sbatch scancel scontrol sinfo squeue srun)
    file(CREATE_LINK ../../../bin/drover ${CMAKE_BINARY_DIR}/libexec/drover/slurm/${command} SYMBOLIC)
  endforeach()
  install(DIRECTORY ${CMAKE_BINARY_DIR}/libexec/drover/slurm DESTINATION libexec/drover)
endif()

drover_test(NAME cli_exec_terminal PCH FULL SRCS framework/exec_terminal_test.cpp testing/main.cpp DEPS cli)
drover_test(NAME cli_failover PCH FULL DEPS cli http_testing
  SRCS
    alloc/resumable_stream_test.cpp
    framework/profile_test.cpp
    testing/main.cpp
)
drover_test(NAME cli_flags PCH FULL SRCS flags_test.cpp framework/help_test.cpp testing/main.cpp DEPS cli)
drover_test(NAME cli_status PCH FULL SRCS framework/error_text_test.cpp framework/node_lookup_test.cpp
  framework/resolver_test.cpp job/follow_test.cpp status_test.cpp testing/main.cpp DEPS cli api)
drover_test(NAME cli_submit PCH FULL SRCS slurm/slurm_test.cpp submit/submit_test.cpp testing/main.cpp DEPS cli api)
drover_fuzz(NAME slurm_options DEPS base LIBS re2
  SRCS
    slurm/columns.cpp
    slurm/job_shape.cpp
    slurm/option_table.cpp
    slurm/options.cpp
    slurm/options_fuzz.cpp
    slurm/pmi_server.cpp
)
drover_test(NAME cli_golden PCH FULL LABEL golden SRCS golden_test.cpp output_golden_test.cpp reference_test.cpp testing/main.cpp DEPS cli api)
drover_test(NAME cli_var PCH FULL SRCS var/var_test.cpp testing/main.cpp DEPS cli api server-lite)
drover_test(NAME cli_access PCH FULL LABEL golden SRCS authorization_test.cpp testing/main.cpp ${CMAKE_SOURCE_DIR}/tests/support/golden.cpp DEPS cli api acl server-lite jobspec)
